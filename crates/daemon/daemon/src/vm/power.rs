//! The power button, and what a VM does after its node has ended.
//!
//! An operator's own VM turns itself off, and its supervisor decides. A cloud has no such supervisor, and may discard the log
//! of a VM that is off.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::process::{Child, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI32};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use rustix::system::{RebootCommand, reboot};

use super::shutdown::{self, Shutdown};
use super::steps::{HALTED, REBOOTING};
use crate::failure::{DISK_FAILED, REFUSED, REMOVED};
use crate::log;

/// What a VM does last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It turns itself off.
    PowerOff,
    /// It restarts after this pause.
    Reboot(Duration),
    /// It stays on.
    Halt,
}

impl Ending {
    /// The ending in a cloud. `status` is `None` if the boot has failed before the node started.
    pub fn in_cloud(status: Option<ExitStatus>, uptime: Duration) -> Self {
        match status.and_then(|status| u8::try_from(status.code()?).ok()) {
            Some(DISK_FAILED | REFUSED) => Self::Halt,
            Some(REMOVED) => Self::Reboot(REMOVED_PAUSE),
            _ => Self::Reboot(REBOOT_INTERVAL_MIN.saturating_sub(uptime).max(REBOOT_PAUSE_MIN)),
        }
    }
}

/// The machine's power button. It stops the node in good order, or the machine at once if no node runs.
#[derive(Debug, Default)]
pub struct Power {
    is_pressed: AtomicBool,
    /// Whether the last request was for a reboot.
    reboots: AtomicBool,
    /// The ID of the node's process, or zero.
    node: AtomicI32,
}

impl Power {
    /// Starts to watch the buttons, whose drivers must be loaded, and the kernel's [requests](shutdown).
    pub fn watch(self: &Arc<Self>) {
        let power = Arc::clone(self);
        if let Err(error) = shutdown::listen(Path::new(shutdown::FOLDER), move |request| power.press(request)) {
            eprintln!("warning: only the power button stops the node in good order: {error}");
        }
        let entries = fs::read_dir("/dev/input").into_iter().flatten();
        for mut button in entries.filter_map(|entry| File::open(entry.ok()?.path()).ok()) {
            let power = Arc::clone(self);
            thread::spawn(move || {
                let mut event = [0; EVENT_SIZE];
                while button.read_exact(&mut event).is_ok() {
                    if event[16..18] == KEY_EVENT && event[18..20] == POWER_KEY {
                        power.press(Shutdown::PowerOff);
                    }
                }
            });
        }
    }

    /// Lets the button stop this process.
    pub fn attach(&self, node: &Child) {
        self.node.store(Pid::from_child(node).as_raw_nonzero().get(), SeqCst);
    }

    /// Ends this boot. A request of the host takes precedence over `ending`.
    pub fn end(&self, ending: Ending) -> ! {
        self.node.store(0, SeqCst);
        match ending {
            _ if self.is_pressed.load(SeqCst) => shut_down(self.requested()),
            Ending::PowerOff => shut_down(RebootCommand::PowerOff),
            Ending::Reboot(pause) => {
                eprintln!("{REBOOTING} {} seconds", pause.as_secs());
                thread::sleep(pause);
                shut_down(RebootCommand::Restart);
            }
            Ending::Halt => eprintln!("{HALTED}"),
        }
        // The kernel panics when its first process ends.
        loop {
            thread::park();
        }
    }

    fn requested(&self) -> RebootCommand {
        if self.reboots.load(SeqCst) { RebootCommand::Restart } else { RebootCommand::PowerOff }
    }

    fn press(&self, request: Shutdown) {
        self.reboots.store(request == Shutdown::Reboot, SeqCst);
        self.is_pressed.store(true, SeqCst);
        match Pid::from_raw(self.node.load(SeqCst)) {
            // If the node has just ended, `end` sees the flag.
            Some(node) => _ = kill_process(node, Signal::TERM),
            None => shut_down(self.requested()),
        }
    }
}

fn shut_down(command: RebootCommand) {
    log::flush();
    rustix::fs::sync();
    let _ = reboot(command);
}

/// The shortest time from a boot to the next. A failure that repeats itself then stays at the end of the log most of the time.
const REBOOT_INTERVAL_MIN: Duration = Duration::from_secs(120);

/// The shortest pause before a reboot, in which the cloud collects the last lines of the log.
const REBOOT_PAUSE_MIN: Duration = Duration::from_secs(5);

/// The pause after peers have reported the node's removal. A starting node cannot authenticate that report, so it asks again.
const REMOVED_PAUSE: Duration = Duration::from_secs(30 * 60);

/// `struct input_event` on 64-bit machines: time (16 bytes), type, code, value. See linux/input.h.
const EVENT_SIZE: usize = 24;
const KEY_EVENT: [u8; 2] = 1_u16.to_ne_bytes();
const POWER_KEY: [u8; 2] = 116_u16.to_ne_bytes();

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    fn a_cloud_vm_reboots_unless_that_cannot_help() {
        let exit = |code: u8| Some(ExitStatus::from_raw(i32::from(code) << 8));
        let killed = Some(ExitStatus::from_raw(9));
        for status in [None, exit(1), killed] {
            assert_eq!(Ending::in_cloud(status, Duration::ZERO), Ending::Reboot(REBOOT_INTERVAL_MIN));
            assert_eq!(Ending::in_cloud(status, Duration::from_secs(3_600)), Ending::Reboot(REBOOT_PAUSE_MIN));
        }
        assert_eq!(Ending::in_cloud(exit(REMOVED), Duration::ZERO), Ending::Reboot(REMOVED_PAUSE));
        for code in [DISK_FAILED, REFUSED] {
            assert_eq!(Ending::in_cloud(exit(code), Duration::ZERO), Ending::Halt);
        }
    }
}
