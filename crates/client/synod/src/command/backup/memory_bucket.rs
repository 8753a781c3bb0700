//! A bucket in memory, with faults.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use synod_daemon::ledger_files::Folder;
use synod_host::Objects;

#[derive(Debug, Default)]
pub struct MemoryBucket(Mutex<State>);

#[derive(Debug, Default)]
pub struct State {
    pub objects: BTreeMap<String, Bytes>,
    /// The fault, and the numbers of the requests that it affects.
    pub fault: Option<(Fault, Range<usize>)>,
    pub requests: usize,
    /// The names of all objects that were written.
    pub written: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// No request arrives. For the objects, that is the same as a killed backup.
    Down,
    /// Changes take effect, but report an error.
    LostResponse,
    Full,
    WrongBytes,
    ShortBytes,
    /// An object is stored with a wrong byte.
    StoresWrongBytes,
    /// The same for the first affected request, after which the backup is killed.
    StoresWrongBytesBeforeKill,
}

impl MemoryBucket {
    pub fn create() -> (Arc<Self>, Folder) {
        let bucket = Arc::new(Self::default());
        (Arc::clone(&bucket), Folder::in_bucket("s3://memory/copy", bucket))
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    pub fn names(&self) -> Vec<String> {
        self.state().objects.keys().cloned().collect()
    }

    /// Counts a request, and returns its fault.
    fn begin(&self) -> io::Result<Option<Fault>> {
        let state = &mut *self.state();
        let fault = state.fault.as_ref().filter(|(_, requests)| requests.contains(&state.requests));
        state.requests += 1;
        match fault {
            Some((Fault::Down, _)) => Err(ErrorKind::ConnectionRefused.into()),
            Some((Fault::StoresWrongBytesBeforeKill, requests)) if state.requests == requests.start + 1 => {
                Ok(Some(Fault::StoresWrongBytes))
            }
            Some((Fault::StoresWrongBytesBeforeKill, _)) => Err(ErrorKind::ConnectionRefused.into()),
            fault => Ok(fault.map(|(fault, _)| *fault)),
        }
    }
}

fn with_wrong_byte(bytes: &[u8]) -> Bytes {
    let mut bytes = bytes.to_vec();
    let middle = bytes.len() / 2;
    bytes.get_mut(middle).into_iter().for_each(|byte| *byte ^= 1);
    bytes.into()
}

impl Objects for MemoryBucket {
    fn put(&self, name: &str, bytes: Bytes) -> io::Result<()> {
        let fault = self.begin()?;
        if fault == Some(Fault::Full) {
            return Err(ErrorKind::StorageFull.into());
        }
        let bytes = if fault == Some(Fault::StoresWrongBytes) { with_wrong_byte(&bytes) } else { bytes };
        let mut state = self.state();
        state.objects.insert(name.into(), bytes);
        state.written.push(name.into());
        if fault == Some(Fault::LostResponse) { Err(ErrorKind::TimedOut.into()) } else { Ok(()) }
    }

    fn get(&self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        let fault = self.begin()?;
        let whole = self.state().objects.get(name).cloned().ok_or(ErrorKind::NotFound)?;
        let bytes = whole.slice(whole.len().min(range.start as usize)..whole.len().min(range.end as usize));
        Ok(match fault {
            Some(Fault::WrongBytes) => with_wrong_byte(&bytes),
            Some(Fault::ShortBytes) => bytes.slice(..bytes.len() / 2),
            _ => bytes,
        })
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        let fault = self.begin()?;
        self.state().objects.remove(name);
        if fault == Some(Fault::LostResponse) { Err(ErrorKind::TimedOut.into()) } else { Ok(()) }
    }

    fn list(&self, folder: &str) -> io::Result<Vec<(String, u64)>> {
        self.begin()?;
        let state = self.state();
        let objects = state.objects.iter().filter(|(name, _)| name.starts_with(folder));
        Ok(objects.map(|(name, bytes)| (name.clone(), bytes.len() as u64)).collect())
    }
}
