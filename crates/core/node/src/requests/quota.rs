//! Quotas for waiting requests: by number and by bytes.

use synod_types::{ActorId, NodeId};

/// Whose share of a quota a request uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Account {
    pub actor: ActorId,
    /// The node that has forwarded the request, if nodes may lie. Otherwise, it could use up the share of any actor that it names.
    pub forwarder: Option<NodeId>,
}

/// How many times the free part of a quota one forwarding node may use: as much as four busy actors.
const FORWARDER_WEIGHT: usize = 4;

/// A limit on the number and the bytes of requests, and the part in use.
#[derive(Debug)]
pub struct Quota {
    requests_max: usize,
    bytes_max: usize,
    requests: usize,
    bytes: usize,
}

impl Quota {
    /// An unused quota.
    pub const fn new(requests_max: usize, bytes_max: usize) -> Self {
        Self { requests_max, bytes_max, requests: 0, bytes: 0 }
    }

    /// Whether a request of `size` bytes fits.
    pub const fn fits(&self, size: usize) -> bool {
        self.requests < self.requests_max && self.bytes + size <= self.bytes_max
    }

    /// Whether `share`, a part of this quota, stays within the free part after one more request of `size` bytes.
    pub const fn allows_share(&self, share: &Self, size: usize) -> bool {
        share.requests < self.requests_max - self.requests && share.bytes + size <= self.bytes_max - self.bytes
    }

    /// Like [`Self::allows_share`], for all requests that one node has forwarded.
    pub const fn allows_forwarder(&self, share: &Self, size: usize) -> bool {
        share.requests < FORWARDER_WEIGHT * (self.requests_max - self.requests)
            && share.bytes + size <= FORWARDER_WEIGHT * (self.bytes_max - self.bytes)
    }

    /// The bytes in use.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Reserves quota for a request of `size` bytes, if it fits.
    #[must_use]
    pub fn reserve(&mut self, size: usize) -> Option<()> {
        self.fits(size).then(|| {
            self.requests += 1;
            self.bytes += size;
        })
    }

    /// Releases the quota of a request.
    pub const fn release(&mut self, size: usize) {
        self.requests -= 1;
        self.bytes -= size;
    }

    /// Whether the quota is unused.
    pub const fn is_unused(&self) -> bool {
        self.requests == 0
    }
}
