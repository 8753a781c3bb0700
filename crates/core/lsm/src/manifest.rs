//! The list of a node's files, as its snapshots store it.
//!
//! ```text
//! manifest    = 1, own files                                          before the first run
//!             | 2, description: bytes, location*                      if all nodes have this description for the state
//!             | 3, description: bytes, location*, own files, u64      otherwise; the number is the size of converted segments
//! description = complete runs u64, open bytes u64, base u64, segments, merging files; each file has a span and a tree.
//!               After a deletion, the deleted runs u64 follow
//! location    = number u64, key                                       one for each file of the description
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::Arc;

use synod_kv::{AGREED_MANIFEST, Runs, Table};
use synod_types::boundary::SealedFiles;
use synod_types::codec::DecodeReason;
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, Seqno};
use zeroize::Zeroizing;

use crate::file::{Location, Pages, Pointer, SEGMENT_LEVEL, SortedFile, Span, Tree, runs_at};
use crate::segments::Segments;
use crate::writer::{Locations, Writer};

const OWN_MANIFEST: u8 = 1;
const MIXED_MANIFEST: u8 = 3;

/// The highest level. Its files would have petabytes even with the smallest runs.
pub const LEVEL_MAX: u8 = 24;

/// The files of a state.
#[derive(Clone, Default)]
pub struct Manifest {
    pub(crate) segments: Arc<Segments>,
    /// The files from before the first run, oldest first, until they are converted to segments.
    pub(crate) own: Vec<Arc<SortedFile>>,
    /// The indexes and the open segment, oldest first. Together, they span all complete runs.
    pub(crate) merging: Vec<Arc<SortedFile>>,
    /// `None` before the first run has begun.
    pub(crate) runs: Option<Runs>,
    /// The runs up to this one are deleted, except for the entries that calls read.
    pub(crate) deleted_runs: u64,
    /// The last transaction before the first run.
    pub(crate) base: Seqno,
    /// The size of the segments into which `own` is converted, in bytes.
    pub(crate) converted_bytes: u64,
    /// Whether each node has these files once it has completed these runs.
    pub(crate) is_agreed: bool,
}

impl Manifest {
    /// Decodes the manifest of a snapshot; an empty one lists no files.
    ///
    /// # Errors
    /// If a later version has written it, or two files have one number.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.is_empty() {
            return Ok(Self::default());
        }
        let input = &mut Decoder::new(bytes);
        let manifest = match u8::decode(input.reading("manifest"))? {
            OWN_MANIFEST => Self { own: decode_own(input)?, ..Self::default() },
            AGREED_MANIFEST => Self::described(input.bytes(usize::MAX)?, || Location::decode(input))?,
            MIXED_MANIFEST => {
                let described = Self::described(input.bytes(usize::MAX)?, || Location::decode(input))?;
                Self { own: decode_own(input)?, converted_bytes: u64::decode(input)?, is_agreed: false, ..described }
            }
            _ => return Err(input.error(DecodeReason::ValueNotAllowed)),
        };
        input.clone().finish()?;
        let mut numbers = BTreeSet::new();
        if !manifest.all().filter_map(|file| file.number()).all(|number| numbers.insert(number)) {
            return Err(input.error(DecodeReason::ValueNotAllowed));
        }
        Ok(manifest)
    }

    /// The files with this [description](synod_kv::agreed_part) from another node, which `files` does not have yet. `seed` must be random.
    ///
    /// # Errors
    /// If the description is malformed, or the host cannot list its files.
    pub fn for_copy(description: &[u8], files: &dyn SealedFiles, seed: [u8; 32]) -> io::Result<Self> {
        let last = files.list()?.danger_unchecked("any number will do").into_iter().max().unwrap_or(0);
        let first = u32::try_from(last).map_err(io::Error::other)?;
        let mut locations = Locations::new(u64::from(first) + 1, seed);
        Self::described(description, || Ok(locations.next())).map_err(io::Error::other)
    }

    /// Lets a manifest [for a copy](Self::for_copy) list the `own` files that have the same content, except for the open segment.
    pub fn reuse(&mut self, own: impl IntoIterator<Item = AgreedFile>) {
        let closed = own.into_iter().filter(|file| !file.is_open());
        let mut own: BTreeMap<_, _> = closed.map(|file| (file.digest(), file)).collect();
        let mut reuse = |file: &Arc<SortedFile>| {
            let digest = file.tree.root.and_then(|root| root.digest).filter(|_| file.span.level >= SEGMENT_LEVEL);
            let Some(AgreedFile(same)) = digest.and_then(|digest| own.remove(&digest)) else { return Arc::clone(file) };
            Arc::new(SortedFile::new(same.location.clone(), file.span, file.tree.clone()))
        };
        self.segments = Arc::new(Segments::new(self.segments.files().iter().map(&mut reuse).collect()));
        self.merging = self.merging.iter().map(reuse).collect();
    }

    fn described(
        description: &[u8],
        mut locate: impl FnMut() -> Result<Location, DecodeError>,
    ) -> Result<Self, DecodeError> {
        let input = &mut Decoder::new(description);
        let runs =
            Runs { complete: u64::decode(input.reading("description of history"))?, open_bytes: u64::decode(input)? };
        let base = Seqno::decode(input)?;
        let mut decode_files = || {
            let count = input.count(usize::MAX)?;
            let file = |_| Ok(Arc::new(SortedFile::new(locate()?, Span::decode(input)?, Tree::decode(input)?)));
            (0..count).map(file).collect::<Result<Vec<_>, DecodeError>>()
        };
        let (segments, merging) = (decode_files()?, decode_files()?);
        let deleted_runs = if input.rest().is_empty() { 0 } else { u64::decode(input)? };
        input.clone().finish()?;
        if deleted_runs > 0 && merging.iter().all(|file| file.span.last_run != deleted_runs) {
            return Err(input.error(DecodeReason::ValueNotAllowed));
        }

        let has_digest = |file: &Arc<SortedFile>| file.tree.root.is_none_or(|root| root.digest.is_some());
        let follow = |last_run: u64, file: &Arc<SortedFile>| {
            let count = runs_at(Some(file.span.level).filter(|level| *level <= LEVEL_MAX)?);
            (last_run.is_multiple_of(count) && last_run.checked_add(count)? == file.span.last_run)
                .then_some(last_run + count)
        };
        if !segments.iter().chain(&merging).all(has_digest) || merging.iter().try_fold(0, follow) != Some(runs.complete)
        {
            return Err(input.error(DecodeReason::ValueNotAllowed));
        }
        let segments = Arc::new(Segments::new(segments));
        Ok(Self { segments, merging, runs: Some(runs), deleted_runs, base, is_agreed: true, ..Self::default() })
    }

    /// The bytes for a snapshot. They contain the keys of the files.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Encoder::default();
        let Some(Runs { complete, open_bytes }) = self.runs else {
            OWN_MANIFEST.encode(&mut out);
            encode_own(&self.own, &mut out);
            return out.finish();
        };
        let mut description = Encoder::default();
        complete.encode(&mut description);
        open_bytes.encode(&mut description);
        self.base.encode(&mut description);
        for files in [self.segments.files(), &self.merging] {
            description.count(files.len());
            for file in files {
                file.span.encode(&mut description);
                file.tree.encode(&mut description);
            }
        }
        if self.deleted_runs > 0 {
            self.deleted_runs.encode(&mut description);
        }
        (if self.is_agreed { AGREED_MANIFEST } else { MIXED_MANIFEST }).encode(&mut out);
        out.bytes(&description.finish());
        self.described_files().for_each(|file| file.location.encode(&mut out));
        if !self.is_agreed {
            encode_own(&self.own, &mut out);
            self.converted_bytes.encode(&mut out);
        }
        out.finish()
    }

    /// The files that other nodes have too, newest first.
    pub fn agreed_files(&self) -> impl Iterator<Item = AgreedFile> {
        let mut files: Vec<_> = self.described_files().filter(|file| file.number().is_some()).cloned().collect();
        // An index comes before its segment, because peers keep it only until they have merged it.
        files.sort_by_key(|file| (self.merging.iter().any(|other| Arc::ptr_eq(file, other)), file.span.last_run));
        files.into_iter().rev().map(AgreedFile)
    }

    /// The number of the first agreed file whose root `files` cannot read. The root is the last page, so this finds missing, truncated
    /// and exchanged files. It passes over archived ones.
    pub fn first_without_root(&self, files: Arc<dyn SealedFiles>) -> Option<u64> {
        let pages = Pages::new(files);
        let mut local = self.agreed_files().filter(|file| !pages.files.is_archived(file.number()));
        local.find(|file| pages.read(&file.0, file.root()).is_err()).map(|file| file.number())
    }

    fn described_files(&self) -> impl Iterator<Item = &Arc<SortedFile>> {
        self.segments.files().iter().chain(&self.merging)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<SortedFile>> {
        self.described_files().chain(&self.own)
    }

    /// The number of complete runs.
    pub fn complete_runs(&self) -> u64 {
        self.runs.unwrap_or_default().complete
    }

    /// The last transaction whose entries are included.
    pub fn upto(&self) -> Seqno {
        self.merging.iter().chain(self.own.last()).map(|file| file.span.upto).fold(self.base, Seqno::max)
    }
}

/// The list of files in the format from before protocol 7.
fn encode_own(files: &[Arc<SortedFile>], out: &mut Encoder) {
    out.count(files.len());
    for file in files {
        file.location.number.encode(out);
        file.span.level.encode(out);
        file.span.upto.encode(out);
        file.tree.root.map(|root| (root.offset, root.size)).encode(out);
        file.tree.height.encode(out);
        out.list(&file.tree.ranges);
        out.raw(&*file.location.secret);
    }
}

fn decode_own(input: &mut Decoder<'_>) -> Result<Vec<Arc<SortedFile>>, DecodeError> {
    let count = input.count(usize::MAX)?;
    let file = |_| {
        let number = u64::decode(input.reading("file in a manifest"))?;
        let span = Span { level: u8::decode(input)?, upto: Seqno::decode(input)?, last_run: 0 };
        let root = Option::decode(input)?.map(|(offset, size)| Pointer { offset, size, digest: None });
        let tree = Tree { root, height: u8::decode(input)?, ranges: input.list(usize::MAX)? };
        Ok(Arc::new(SortedFile::new(Location { number, secret: Zeroizing::new(input.array()?) }, span, tree)))
    };
    (0..count).map(file).collect()
}

/// A file with entries, whose content is the same on all nodes.
#[derive(Clone)]
pub struct AgreedFile(Arc<SortedFile>);

impl AgreedFile {
    fn root(&self) -> Pointer {
        self.0.tree.root.expect("the file has entries")
    }

    /// The digest of its root, by which nodes ask for it. It would confirm a guess of the content, so no host may see it.
    pub fn digest(&self) -> Digest {
        self.root().digest.expect("manifests with other files are refused")
    }

    /// Its number on this node.
    pub fn number(&self) -> u64 {
        self.0.location.number
    }

    /// Its size in bytes.
    pub fn size(&self) -> u64 {
        self.root().offset.saturating_add(self.root().size.into())
    }

    /// Whether it is a part of the open segment.
    pub fn is_open(&self) -> bool {
        self.0.span.level < SEGMENT_LEVEL
    }

    /// Passes each leaf to `visit`. A damaged file is [discarded](SealedFiles::discard).
    ///
    /// # Errors
    /// If the file is unreadable, or `visit` fails. A compromised worker may have written any pages, which only cause an error.
    pub fn read(&self, files: Arc<dyn SealedFiles>, mut visit: impl FnMut(&Table) -> io::Result<()>) -> io::Result<()> {
        let (pages, mut unread_bytes) = (Pages::new(files), self.size());
        // The pages that remain to be read, with their heights. The next one is last.
        let mut next = vec![(self.root(), self.0.tree.height)];
        while let Some((pointer, height)) = next.pop() {
            // Each page has one pointer to it.
            unread_bytes = unread_bytes.checked_sub(pointer.size.into()).ok_or_else(differs)?;
            let page = pages.read(&self.0, pointer).map_err(io::Error::other)?;
            let page = Table::checked(page.as_bytes()).ok_or_else(differs)?;
            if height == 0 {
                visit(&page)?;
                continue;
            }
            for place in (0..page.count()).rev() {
                next.push((Pointer::from_value(page.value(place)).ok_or_else(differs)?, height - 1));
            }
        }
        Ok(())
    }

    /// Begins to write the file again, from the leaves of another node. What remains of it on this node is removed.
    pub fn replace(&self, files: Arc<dyn SealedFiles>) -> FileCopy {
        files.remove(self.number());
        FileCopy { file: self.clone(), writer: Writer::begin(files, self.0.location.clone()) }
    }
}

/// A file that arrives from another node, which may lie. Unless it finishes, the host has no file.
pub struct FileCopy {
    file: AgreedFile,
    writer: Writer,
}

impl FileCopy {
    /// Adds the next leaf.
    ///
    /// # Errors
    /// With [`ErrorKind::InvalidData`] if it cannot belong to the file. Otherwise, the host cannot write.
    pub fn add(&mut self, leaf: &[u8]) -> io::Result<()> {
        let leaf = Table::checked(leaf).ok_or_else(differs)?;
        if self.writer.last_key().is_some_and(|last| *leaf.key(0) <= *last) {
            return Err(differs());
        }
        for place in 0..leaf.count() {
            self.writer.add(&leaf.key(place), leaf.value(place))?;
            if self.writer.size() > self.file.size() || self.writer.maps() > self.file.0.tree.ranges.len() {
                return Err(differs());
            }
        }
        Ok(())
    }

    /// How many bytes of the file have arrived.
    pub const fn size(&self) -> u64 {
        self.writer.size()
    }

    /// Completes the file, if it has the right root.
    ///
    /// # Errors
    /// As [`Self::add`].
    pub fn finish(mut self) -> io::Result<()> {
        let tree = self.writer.end();
        if tree != self.file.0.tree {
            return Err(differs());
        }
        self.writer.complete(self.file.0.span, tree).map(drop)
    }
}

fn differs() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the file differs from the one that the snapshot lists")
}
