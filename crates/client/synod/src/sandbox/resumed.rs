//! Compares the options for a new network with a resumed one, whose settings only its members can change.

use serde::Deserialize;
use synod_governance::Constitution;

use crate::cli::{ReadPolicy, SandboxArgs};
use crate::failure::Failure;

/// Whether the command line asks for a setting that [`check`] compares.
pub fn asks_for_settings(args: &SandboxArgs) -> bool {
    args.cosigned || args.signed_requests || wanted_policy(args).is_some()
}

/// Checks that the constitution `in_force` has the settings that the command line asks for.
///
/// # Errors
/// If it lacks one.
pub fn check(args: &SandboxArgs, in_force: &Constitution) -> Result<(), Failure> {
    if args.cosigned && in_force.cosigning != Some(true) {
        return Err(differs("--cosigned", "set_cosigning"));
    }
    if args.signed_requests && in_force.signed_requests != Some(true) {
        return Err(differs("--signed-requests", "set_signed_requests"));
    }
    if wanted_policy(args).is_some_and(|wanted| Some(wanted) != policy_of(in_force)) {
        return Err(differs("--policy", "set_adapter"));
    }
    Ok(())
}

/// With `--dev`, the option is for the development chain, which is new at each start.
fn wanted_policy(args: &SandboxArgs) -> Option<ReadPolicy> {
    args.policy.filter(|_| !args.dev)
}

/// `None` for a network without Ethereum.
fn policy_of(constitution: &Constitution) -> Option<ReadPolicy> {
    #[derive(Deserialize)]
    struct Settings {
        policy: Option<ReadPolicy>,
    }
    let ethereum = constitution.adapters.iter().find(|adapter| adapter.name.as_str() == synod_evm::NAME)?;
    let settings: Settings = serde_json::from_slice(&ethereum.settings).ok()?;
    Some(settings.policy.unwrap_or(ReadPolicy::Confidential))
}

fn differs(option: &str, action: &str) -> Failure {
    Failure::new(
        format!("{option} differs from the settings of the existing network"),
        format!("choose a new --dir; or leave the option out, and let members vote for {action}"),
    )
}
