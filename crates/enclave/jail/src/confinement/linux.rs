//! The filter of system calls, and the Landlock domain.

use std::collections::BTreeMap;
use std::os::fd::RawFd;

use landlock::{ABI, Access, AccessFs, AccessNet, Ruleset, RulesetAttr, RulesetError, RulesetStatus, Scope};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

use super::Confinement;

/// Applies `wanted` to this process for good. Returns the mechanisms that the kernel has accepted.
pub(super) fn enter(wanted: Confinement, pipes: &[RawFd]) -> Confinement {
    // First, because the filter forbids Landlock's own calls.
    let landlock = wanted.landlock && enter_landlock().is_ok_and(|status| status != RulesetStatus::NotEnforced);
    let seccomp =
        wanted.seccomp && filter(pipes).is_ok_and(|filter| seccompiler::apply_filter_all_threads(&filter).is_ok());
    Confinement { seccomp, landlock }
}

fn enter_landlock() -> Result<RulesetStatus, RulesetError> {
    // The first version with scopes. Older kernels enforce what they know of it.
    let abi = ABI::V6;
    let denied = Ruleset::default()
        .handle_access(AccessFs::from_all(abi))?
        .handle_access(AccessNet::from_all(abi))?
        .scope(Scope::from_all(abi))?;
    Ok(denied.create()?.restrict_self()?.ruleset)
}

fn filter(pipes: &[RawFd]) -> Result<BpfProgram, BackendError> {
    let condition = |argument, comparison, value: i32| {
        SeccompCondition::new(argument, SeccompCmpArgLen::Dword, comparison, value.cast_unsigned().into())
    };
    let equals = |argument, value| condition(argument, SeccompCmpOp::Eq, value);
    let masked =
        |argument, mask: i32, value| condition(argument, SeccompCmpOp::MaskedEq(mask.cast_unsigned().into()), value);
    let only_if = |conditions| SeccompRule::new(conditions).map(|rule| vec![rule]);
    // By number, because the node's own supervisor may have left other descriptors open.
    let only_on = |descriptors: &[RawFd]| -> Result<Vec<_>, _> {
        descriptors.iter().map(|descriptor| SeccompRule::new(vec![equals(0, *descriptor)?])).collect()
    };
    let not_executable = masked(2, libc::PROT_EXEC, 0)?;
    let anonymous = masked(3, libc::MAP_ANONYMOUS, libc::MAP_ANONYMOUS)?;
    let advice = [libc::MADV_DONTNEED, libc::MADV_FREE, libc::MADV_NOHUGEPAGE, libc::MADV_WIPEONFORK];

    let mut rules = BTreeMap::from([
        (libc::SYS_read, only_on(pipes)?),
        (libc::SYS_write, only_on(&[pipes, &[libc::STDOUT_FILENO, libc::STDERR_FILENO]].concat())?),
        (libc::SYS_mmap, only_if(vec![not_executable.clone(), anonymous])?),
        (libc::SYS_mprotect, only_if(vec![not_executable])?),
        // Other advice lets root poison pages that the manager shares.
        (
            libc::SYS_madvise,
            advice.iter().map(|advice| SeccompRule::new(vec![equals(2, *advice)?])).collect::<Result<_, _>>()?,
        ),
        (libc::SYS_clone, only_if(vec![masked(0, libc::CLONE_THREAD | NEW_NAMESPACES, libc::CLONE_THREAD)?])?),
        (libc::SYS_prctl, only_if(vec![equals(0, libc::PR_SET_NAME)?])?),
        // `PRIO_PROCESS` of the calling thread, and no negative niceness.
        (
            libc::SYS_setpriority,
            only_if(vec![equals(0, 0)?, equals(1, 0)?, condition(2, SeccompCmpOp::Le, i32::MAX)?])?,
        ),
        // For `abort`.
        (libc::SYS_tgkill, only_if(vec![equals(0, std::process::id().cast_signed())?])?),
    ]);
    rules.extend(ALWAYS_ALLOWED.map(|call| (call, Vec::new())));
    // With this error, libraries fall back to older calls: glibc from `clone3`, whose flags no filter can read, to `clone`.
    let refusal = SeccompAction::Errno(libc::ENOSYS.cast_unsigned());
    SeccompFilter::new(rules, refusal, SeccompAction::Allow, std::env::consts::ARCH.try_into()?)?.try_into()
}

/// The namespaces that a new thread of root could ask for.
const NEW_NAMESPACES: i32 =
    libc::CLONE_NEWCGROUP | libc::CLONE_NEWIPC | libc::CLONE_NEWNET | libc::CLONE_NEWNS | libc::CLONE_NEWUTS;

/// System calls that change nothing outside the process, whatever their arguments.
const ALWAYS_ALLOWED: [libc::c_long; 23] = [
    libc::SYS_brk,
    libc::SYS_mremap,
    libc::SYS_munmap,
    libc::SYS_futex,
    libc::SYS_rseq,
    libc::SYS_set_robust_list,
    libc::SYS_sched_getaffinity,
    libc::SYS_sched_yield,
    libc::SYS_getpriority,
    libc::SYS_getpid,
    libc::SYS_gettid,
    libc::SYS_getrandom,
    libc::SYS_clock_gettime,
    libc::SYS_clock_nanosleep,
    libc::SYS_nanosleep,
    libc::SYS_restart_syscall,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
    libc::SYS_close,
    libc::SYS_exit,
    libc::SYS_exit_group,
];
