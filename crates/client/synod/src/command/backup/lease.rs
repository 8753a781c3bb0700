//! Keeps two backups out of one prefix. Not every storage has conditional writes, so this needs only a consistent listing.
//!
//! ```text
//! leases/<time in seconds>_<machine>_<process>
//! ```
//! A backup first writes its own object, and then lists all. Of two that overlap, at least one sees the other, and gives up. A backup
//! that is killed leaves its object behind. That one no longer counts if its process is known to have ended, or after [`LIFETIME`].

use std::cell::RefCell;
use std::time::{Duration, Instant, SystemTime};
use std::{fs, io, process};

use bytes::Bytes;
use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};
use synod_crypto::{random_bytes, sha256};
use synod_daemon::ledger_files::Folder;
use synod_host::Objects;

use crate::failure::Failure;

/// The right to write to a bucket. A process holds at most one at a time.
pub(super) struct Lease {
    folder: Folder,
    /// The current object, and when it was written.
    renewed: RefCell<(Holder, Instant)>,
}

/// What the name of an object says.
#[derive(Clone, PartialEq, Eq)]
struct Holder {
    /// Seconds since 1970.
    time: u64,
    machine: String,
    process: u32,
}

impl Lease {
    /// Takes the lease of a `folder` in a bucket.
    pub fn take(folder: &Folder) -> Result<Self, Failure> {
        let own = Holder { time: now(), machine: machine(), process: process::id() };
        // If this fails, dropping the lease removes its object.
        let lease = Self { folder: folder.clone(), renewed: RefCell::new((own.clone(), Instant::now())) };
        let place = folder.place().display();
        match lease.announce(&own) {
            Ok(()) => Ok(lease),
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => Err(Failure::new(
                format!("cannot write {place}: {error}"),
                "wait until it has ended; if it was killed on another machine, wait ten minutes, or remove that object",
            )),
            Err(error) => Err(Failure::new(format!("cannot write {place}: {error}"), Folder::BUCKET_HINT)),
        }
    }

    /// Makes one `change` in the bucket. Each attempt begins with a recent lease.
    pub fn change(&self, change: impl Fn(&dyn Objects) -> io::Result<()>) -> io::Result<()> {
        self.folder.change(|bucket| {
            self.renew_if_due()?;
            change(bucket)
        })
    }

    /// A renewal may itself wait for the bucket for minutes, so this checks the age again afterwards.
    fn renew_if_due(&self) -> io::Result<()> {
        let mut renewals = 0;
        loop {
            let (earlier, written) = self.renewed.borrow().clone();
            // The monotonic clock stops while a machine sleeps, and the other one may be set back.
            let age = written.elapsed().max(Duration::from_secs(now().saturating_sub(earlier.time)));
            if age < RENEWAL_INTERVAL {
                return Ok(());
            }
            if renewals == RENEWALS_MAX {
                return Err(io::Error::other("the bucket answers too slowly to keep other backups out"));
            }
            self.renew(&earlier)?;
            renewals += 1;
        }
    }

    fn renew(&self, earlier: &Holder) -> io::Result<()> {
        let own = Holder { time: now().max(earlier.time + 1), ..earlier.clone() };
        let written = Instant::now();
        self.objects().put(&own.name(), CONTENT)?;
        let holders = self.holders()?;
        // A backup that takes over removes the earlier object. It may have changed any file since, even if it has ended.
        if !holders.contains(earlier) || holders.iter().any(|holder| !holder.is_same_process(&own)) {
            let _ = self.objects().delete(&own.name());
            return Err(io::Error::other("another backup has begun to use this prefix"));
        }
        self.renewed.replace((own, written));
        self.objects().delete(&earlier.name())
    }

    /// Writes the first object, and removes those that no longer count.
    fn announce(&self, own: &Holder) -> io::Result<()> {
        self.objects().put(&own.name(), CONTENT)?;
        // A bucket that returns wrong bytes fails here, before the backup relies on any.
        if self.folder.read(&own.name(), 0..CONTENT.len() as u64)? != CONTENT {
            return Err(io::Error::other("the bucket returns other bytes than it has received"));
        }
        let mut others = self.holders()?;
        if !others.contains(own) {
            return Err(io::Error::other("the bucket does not list an object that it has stored"));
        }
        others.retain(|other| other != own);
        if let Some(other) = others.iter().find(|other| other.may_write(own)) {
            let what = format!("another backup uses it, and holds {}", other.name());
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, what));
        }
        others.iter().try_for_each(|other| self.objects().delete(&other.name()))
    }

    fn holders(&self) -> io::Result<Vec<Holder>> {
        Ok(self.objects().list(FOLDER)?.iter().filter_map(|(name, _)| Holder::parse(name)).collect())
    }

    fn objects(&self) -> &dyn Objects {
        self.folder.bucket().expect("only a bucket has a lease")
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        // If this fails, the object expires.
        let _ = self.objects().delete(&self.renewed.borrow().0.name());
    }
}

impl Holder {
    fn name(&self) -> String {
        format!("{FOLDER}/{}_{}_{}", self.time, self.machine, self.process)
    }

    fn parse(name: &str) -> Option<Self> {
        let (time, rest) = name.strip_prefix(FOLDER)?.strip_prefix('/')?.split_once('_')?;
        let (machine, process) = rest.split_once('_')?;
        Some(Self { time: time.parse().ok()?, machine: machine.into(), process: process.parse().ok()? })
    }

    fn is_same_process(&self, other: &Self) -> bool {
        self.machine == other.machine && self.process == other.process
    }

    /// Whether this holder may still be at work when the `own` one begins.
    fn may_write(&self, own: &Self) -> bool {
        let has_expired = own.time.saturating_sub(self.time) > LIFETIME.as_secs();
        // An earlier round of this process could not remove its object.
        let has_ended = self.is_same_process(own) || (self.machine == own.machine && !is_running(self.process));
        !has_expired && !has_ended
    }
}

fn is_running(process: u32) -> bool {
    let pid = i32::try_from(process).ok().and_then(Pid::from_raw);
    pid.is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH))
}

/// Names the space in which process IDs are unique: this boot, and this container. Where that is unknown, the name is random.
fn machine() -> String {
    let digest = match (fs::read("/proc/sys/kernel/random/boot_id"), fs::read_link("/proc/self/ns/pid")) {
        (Ok(boot), Ok(namespace)) => sha256(&[&boot, namespace.as_os_str().as_encoded_bytes()]),
        _ => sha256(&[&random_bytes::<16>()]),
    };
    digest.to_hex()[..16].to_owned()
}

fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

const FOLDER: &str = "leases";

const CONTENT: Bytes = Bytes::from_static(b"synod backup writes to this prefix\n");

/// How long an object counts. It covers the time until the next renewal, one slow write, and clocks that differ by some minutes.
const LIFETIME: Duration = Duration::from_mins(10);

/// The age at which a backup renews its lease before a change. Each renewal takes three requests.
const RENEWAL_INTERVAL: Duration = Duration::from_mins(1);

/// How often in a row a backup renews its lease. One outage of the bucket can delay two renewals.
const RENEWALS_MAX: usize = 3;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::backup::memory_bucket::MemoryBucket;

    #[test]
    fn only_a_recent_and_running_holder_excludes_others() {
        let parent = std::os::unix::process::parent_id();
        for (age, machine, process, is_excluded) in [
            (0, "other".to_owned(), 7, true),
            (0, machine(), parent, true),
            (LIFETIME.as_secs() + 1, "other".to_owned(), 7, false),
            // No process has an ID above 2^22.
            (0, machine(), 1 << 23, false),
            (5, machine(), process::id(), false),
        ] {
            let (bucket, folder) = MemoryBucket::create();
            let other = Holder { time: now() - age, machine, process }.name();
            bucket.put(&other, CONTENT).unwrap();
            assert_eq!(Lease::take(&folder).is_err(), is_excluded, "{other}");
            assert_eq!(bucket.names(), Vec::from_iter(is_excluded.then_some(other)));
        }
    }

    #[test]
    fn a_holder_that_was_replaced_writes_no_more() {
        let (bucket, folder) = MemoryBucket::create();
        let lease = Lease::take(&folder).unwrap();
        let own = || lease.renewed.borrow().0.clone();
        lease.renew(&own()).unwrap();
        assert_eq!(bucket.names(), [own().name()]);

        bucket.delete(&own().name()).unwrap();
        lease.renewed.borrow_mut().0.time -= LIFETIME.as_secs();
        assert!(lease.change(|_| Ok(())).unwrap_err().to_string().contains("another backup"));
        assert!(bucket.names().is_empty());
    }

    #[test]
    fn a_retry_needs_the_lease_too() {
        let (bucket, _) = MemoryBucket::create();
        let lease = Lease::take(&Folder::with_retries("s3://memory/copy", bucket)).unwrap();
        // The first attempt fails so slowly that another backup takes over.
        let result = lease.change(|bucket| {
            assert_eq!(bucket.list(FOLDER)?.len(), 1, "an attempt has begun without the lease");
            bucket.delete(&lease.renewed.borrow().0.name())?;
            lease.renewed.borrow_mut().0.time -= LIFETIME.as_secs();
            Err(io::ErrorKind::TimedOut.into())
        });
        assert!(result.unwrap_err().to_string().contains("another backup"));
    }
}
