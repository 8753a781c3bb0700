//! What a call frame has looked at. That tells a contract which may have refused its reader from one whose data has ended.
//!
//! Transparent proxies compare each caller with their admin. A proxy that *forwards* the call to its implementation has admitted that
//! caller, so only what follows the last forwarding counts.

use alloy_primitives::{Address, B256, Selector};
use revm::bytecode::opcode::{BALANCE, CALLER, NUMBER, ORIGIN, SELFBALANCE, SLOAD, TIMESTAMP};
use revm::context::ContextTr;
use revm::interpreter::interpreter_types::Jumps as _;
use revm::interpreter::{CallInputs, CallScheme, Interpreter};
use revm::precompile::u64_to_address;

use crate::state::predeploys::REGISTRY;

/// The contracts that identify a reader by other means than its call: the registry, and the precompiled contracts that verify signatures.
/// Those are ECRECOVER, MODEXP for RSA, the pairings of BN254 and BLS12-381, and P256VERIFY.
const VERIFIERS: [Address; 6] =
    [REGISTRY, u64_to_address(1), u64_to_address(5), u64_to_address(8), u64_to_address(0x0f), u64_to_address(0x100)];

/// What a frame and its inner frames have looked at.
pub(super) struct FrameReads {
    contract: Address,
    shape: Shape,
    /// The hash of the code behind each forwarding.
    implementations: Vec<B256>,
    /// Whether the contract itself has read its caller. For other contracts, the caller is this one, and not the reader.
    has_read_caller: bool,
    /// Whether any contract has read `tx.origin`, or has asked one of the [`VERIFIERS`].
    has_identified_otherwise: bool,
    /// Whether anything was read that changes between blocks.
    pub(super) has_read_state: bool,
}

/// The size and the selector of an input. To compare all bytes would be work that no gas pays for.
type Shape = (usize, Option<Selector>);

impl FrameReads {
    /// The reads of a frame that has not begun.
    pub(super) fn new(context: &impl ContextTr, inputs: &CallInputs) -> Self {
        Self {
            contract: inputs.target_address,
            shape: shape(context, inputs),
            implementations: Vec::new(),
            has_read_caller: false,
            has_identified_otherwise: false,
            has_read_state: false,
        }
    }

    /// Notes the instruction that is about to run.
    pub(super) fn note_step(&mut self, interpreter: &Interpreter) {
        match interpreter.bytecode.opcode() {
            CALLER => self.has_read_caller |= interpreter.input.target_address == self.contract,
            ORIGIN => self.has_identified_otherwise = true,
            SLOAD | BALANCE | SELFBALANCE | TIMESTAMP | NUMBER => self.has_read_state = true,
            _ => {}
        }
    }

    /// Notes an inner frame that is about to run.
    pub(super) fn note_call(&mut self, context: &impl ContextTr, inputs: &CallInputs) {
        self.has_identified_otherwise |= VERIFIERS.contains(&inputs.bytecode_address);
        let is_delegated = inputs.scheme == CallScheme::DelegateCall && inputs.target_address == self.contract;
        if is_delegated && shape(context, inputs) == self.shape {
            let mut implementations = std::mem::take(&mut self.implementations);
            implementations.push(inputs.known_bytecode.0);
            *self = Self { implementations, ..Self::new(context, inputs) };
        }
    }

    /// Adds the reads of an inner frame that were noted separately.
    pub(super) const fn add_inner(&mut self, inner: &Self) {
        self.has_identified_otherwise |= inner.has_identified_otherwise;
        self.has_read_state |= inner.has_read_state;
    }

    /// Whether the frame may know who its reader is.
    pub(super) const fn has_identified(&self) -> bool {
        self.has_read_caller || self.has_identified_otherwise
    }

    /// Whether this run on an old state may be using a right for whose lack the same frame has failed `today`.
    ///
    /// Code that has failed without reading any state has withdrawn the function from all callers. So has a proxy that no longer forwards it
    /// to the same code: the new code may check its reader, and the caller can make it fail before that check.
    pub(super) fn may_use_lost_right(&self, today: &Self) -> bool {
        let is_in_admitting_proxy = self.implementations.is_empty() && !today.implementations.is_empty();
        if is_in_admitting_proxy {
            return false;
        }
        // A frame ends at its first difference, so all earlier forwardings are equal.
        let last = self.implementations.len().checked_sub(1);
        let is_upgraded = last.is_some_and(|last| self.implementations.get(last) != today.implementations.get(last));
        let is_withdrawn = is_upgraded || self.has_read_state && !today.has_read_state;
        is_withdrawn || self.has_identified()
    }
}

fn shape(context: &impl ContextTr, inputs: &CallInputs) -> Shape {
    let input = inputs.input.as_bytes(context);
    (input.len(), input.first_chunk().copied().map(Selector::new))
}
