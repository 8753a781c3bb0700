//! Traces on a confidential instance, for readers other than auditors.
//!
//! Steps and inner calls show the storage of contracts, and what contracts tell each other. So such a trace is the outermost
//! call in the form of `callTracer`. It adds to the receipt only what the contract has told its caller.

use alloy_primitives::{Bytes, Log, TxKind, U256};
use alloy_rpc_types_trace::geth::{
    CallFrame, CallLogFrame, GethDebugBuiltInTracerType as BuiltIn, GethDebugTracerType, GethDebugTracingOptions,
};
use revm::context::TxEnv;
use revm::context::result::ExecutionResult;

use super::error::{RpcError, too_large};
use super::json::{ANSWER_BYTES_MAX, Json};

/// The options of such a trace.
#[derive(Clone, Copy)]
pub(super) struct OuterCall {
    with_logs: bool,
}

impl OuterCall {
    /// Refuses options that ask for more.
    pub(super) fn new(options: &GethDebugTracingOptions) -> Result<Self, RpcError> {
        if options.tracer != Some(GethDebugTracerType::BuiltInTracer(BuiltIn::CallTracer)) {
            return Err(RpcError::unauthorized(
                r#"on a confidential network, only auditors may use this tracer; ask for {"tracer": "callTracer"}"#,
            ));
        }
        let config = options.tracer_config.clone().into_call_config();
        let config = config.map_err(|error| RpcError::invalid_params(error.to_string()))?;
        Ok(Self { with_logs: config.with_log == Some(true) })
    }

    /// Writes the call `tx`, with the `logs` that the reader may see. Only its caller may see the output.
    pub(super) fn write(
        self,
        json: &mut Json,
        (tx, result): (&TxEnv, &ExecutionResult),
        logs: &[Log],
        is_caller: bool,
    ) -> Result<(), RpcError> {
        let output = result.output().filter(|output| is_caller && !output.is_empty()).cloned();
        let error = match result {
            ExecutionResult::Success { .. } => None,
            ExecutionResult::Revert { .. } => Some("execution reverted".to_owned()),
            ExecutionResult::Halt { reason, .. } => Some(RpcError::halted(reason).message),
        };
        let (typ, to) = match tx.kind {
            TxKind::Call(to) => ("CALL", Some(to)),
            TxKind::Create => ("CREATE", result.created_address()),
        };
        let log = |log: &Log| CallLogFrame {
            address: Some(log.address),
            topics: Some(log.topics().to_vec()),
            data: Some(log.data.data.clone()),
            ..CallLogFrame::default()
        };
        let frame = CallFrame {
            typ: typ.into(),
            from: tx.caller,
            to,
            value: Some(tx.value),
            input: tx.data.clone(),
            gas: U256::from(tx.gas_limit),
            gas_used: U256::from(result.tx_gas_used()),
            revert_reason: output.as_ref().filter(|_| error.is_some()).and_then(reason),
            logs: logs.iter().filter(|_| self.with_logs).map(log).collect(),
            output,
            error,
            ..CallFrame::default()
        };
        json.serialized(&frame, ANSWER_BYTES_MAX).ok_or_else(too_large)
    }
}

fn reason(output: &Bytes) -> Option<String> {
    RpcError::reverted(output.clone()).message.strip_prefix("execution reverted: ").map(str::to_owned)
}
