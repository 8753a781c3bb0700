//! Chooses the files of a copy that a backup reads, so that its cost does not grow with the age of a large copy.
//!
//! It reads each file that was written since the last complete backup began, by whatever program. Storage can also decay without
//! a write. So each file has its moment in the week, and a backup reads the files whose moments have passed since then.
//! A backup that finds damage is not complete, so the next one reads the same files again.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::time::SystemTime;

use synod_crypto::sha256;
use synod_daemon::ledger_files::versions::Version;

use super::report::LastComplete;
use super::target::Target;

/// The names of the files in `target` that a backup must read at the time `now`. A file in parts has the name of the whole.
pub(super) fn files(target: &Target, now: SystemTime) -> io::Result<BTreeSet<String>> {
    let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
    let listing = target.listing();
    let all = listing.keys().map(|name| whole_name(name));
    // Releases without a list of contents have read nothing again. A time in the future shows that a clock was wrong.
    let last = LastComplete::read(target.folder(), &listing)?.filter(|last| last.has_contents && last.time <= now);
    let Some(last) = last else { return Ok(all.collect()) };

    let mut due: BTreeSet<String> = all.filter(|name| has_moment_between(name, last.time, now)).collect();
    let written = written_since(target, last.time.saturating_sub(CLOCK_SKEW_SECONDS_MAX))?;
    due.extend(written.iter().map(|name| whole_name(name)));
    Ok(due)
}

fn written_since(target: &Target, time: u64) -> io::Result<Vec<String>> {
    if let Some(bucket) = target.folder().bucket() {
        return bucket.written_since(time);
    }
    let mut written = Vec::new();
    for name in target.listing().keys() {
        // Tools such as rsync restore the time of the modification, but no program can set the time of the status change.
        let changed_at = fs::metadata(target.place().join(name))?.ctime();
        if u64::try_from(changed_at).unwrap_or(0) >= time {
            written.push(name.clone());
        }
    }
    Ok(written)
}

fn whole_name(name: &str) -> String {
    match Version::of_file(name, 0) {
        Some(version) => version.kind.file_name(version.number),
        None => name.to_owned(),
    }
}

/// Whether the weekly moment of the file with this `name` is between `start` and `end`, in seconds since 1970.
fn has_moment_between(name: &str, start: u64, end: u64) -> bool {
    let digest = sha256(&[name.as_bytes()]);
    let moment = u64::from_le_bytes(*digest.0.first_chunk().expect("a digest has 32 bytes")) % REREAD_SECONDS;
    let wait = (moment + REREAD_SECONDS - start % REREAD_SECONDS) % REREAD_SECONDS;
    wait <= end - start
}

/// The time in which backups read each file of their copy again: a week. An hourly backup then reads less than a hundredth of the copy.
const REREAD_SECONDS: u64 = 7 * 24 * 3_600;

/// How far the clock of a backup's storage may be behind that of the command.
const CLOCK_SKEW_SECONDS_MAX: u64 = 15 * 60;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use synod_daemon::ledger_files::Folder;

    use super::*;

    #[test]
    fn the_backups_of_a_week_read_each_file() {
        for name in (0..100).map(|id| format!("payloads/{id}.sealed")) {
            let starts = (0..7 * 24).map(|hour| 1_800_000_123 + hour * 3_600);
            let readings = starts.filter(|start| has_moment_between(&name, *start, start + 3_600)).count();
            assert!((1..=2).contains(&readings), "{name}: {readings}");
        }
    }

    #[test]
    fn the_draft_of_a_killed_backup_is_not_due() {
        let copy = tempfile::tempdir().unwrap();
        fs::write(copy.path().join(".backup.draft"), "of a killed backup").unwrap();
        let target = Target::lock(&Folder::directory(copy.path())).unwrap();
        LastComplete { time: 0, last: "1.1".into(), snapshot: None, has_contents: true }.write(&target).unwrap();
        assert!(!files(&target, SystemTime::now()).unwrap().contains(".backup.draft"));
    }

    #[test]
    fn a_file_is_due_after_a_write_or_within_a_week() {
        let copy = tempfile::tempdir().unwrap();
        fs::write(copy.path().join("file"), "content").unwrap();
        let written_at = fs::metadata(copy.path().join("file")).unwrap().ctime().unsigned_abs();
        let target = Target::lock(&Folder::directory(copy.path())).unwrap();
        let is_due =
            |now: u64| files(&target, SystemTime::UNIX_EPOCH + Duration::from_secs(now)).unwrap().contains("file");
        let complete_at = |time: u64| {
            LastComplete { time, last: "1.1".into(), snapshot: None, has_contents: true }.write(&target).unwrap();
        };
        assert!(is_due(written_at), "no backup was complete yet");
        complete_at(written_at);
        assert!(is_due(written_at));

        let later = (written_at + 3_600..).find(|time| !has_moment_between("file", *time, time + 60)).unwrap();
        complete_at(later);
        assert!(!is_due(later + 60));
        assert!(is_due(later + REREAD_SECONDS));
        assert!(is_due(later - 1), "the clock has gone back");
    }
}
