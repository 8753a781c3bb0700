//! [`Mode`]: which formats and checks members require of the next block.
//!
//! Code that needs to know the mode asks a question that is named after its purpose, so that each rule is decided only here. The
//! checks of governance's own requests ask the tables for a [`Feature`].

use crate::protocol::Feature;

/// The decisions that select formats and checks, at one position of the log.
///
/// Only [`Tables::mode`](crate::Tables::mode) creates one. There is no default on purpose: a caller that cannot read the tables
/// must stop or refuse, and must not continue with fewer checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mode {
    pub(crate) protocol: u32,
    pub(crate) is_cosigned: bool,
    pub(crate) requires_signatures: bool,
    pub(crate) speculation_gas_min: Option<u64>,
}

impl Mode {
    /// The [protocol number](crate::protocol).
    pub const fn protocol(self) -> u32 {
        self.protocol
    }

    /// Whether the protocol has `feature`.
    pub const fn has(self, feature: Feature) -> bool {
        feature.is_in(self.protocol)
    }

    /// Whether blocks may be packed, and have abridged write sets.
    pub const fn packs_blocks(self) -> bool {
        self.has(Feature::PackedBlocks)
    }

    /// Whether application blocks must be salted, so that neither a receipt nor a proof of misbehaviour confirms a guess.
    pub const fn salts_digests(self) -> bool {
        self.has(Feature::SaltedDigests)
    }

    /// Whether a follower tells the leader when a forwarded request expires.
    pub const fn forwards_expiries(self) -> bool {
        self.has(Feature::RequestExpiry)
    }

    /// Whether all nodes can pass on the messages of other nodes.
    pub const fn relays_messages(self) -> bool {
        self.has(Feature::Relays)
    }

    /// Whether all nodes can decode a forwarded request with its actor's signature.
    pub const fn forwards_signatures(self) -> bool {
        self.has(Feature::SignedRequests)
    }

    /// Whether an actor may sign several requests at once.
    pub const fn allows_signed_batches(self) -> bool {
        self.has(Feature::SignedBatches)
    }

    /// Whether a follower may store a block before it has checked its signatures. Earlier releases cannot start after an invalid one.
    /// Co-signatures and signed requests add checks that a start would not repeat.
    pub const fn writes_ahead(self) -> bool {
        self.has(Feature::WriteAhead) && !self.is_cosigned && !self.requires_signatures
    }

    /// Whether calls can be reports of nodes. In earlier protocols, a call that looks like a report is an input like any other.
    pub const fn has_reports(self) -> bool {
        self.has(Feature::Reports)
    }

    /// Whether a node selects the value in a source's response, and reports only that. Otherwise, it reports the whole body.
    pub const fn reports_selected_values(self) -> bool {
        self.has(Feature::SelectedValues)
    }

    /// Whether a node reports a decimal such as `.50` as `0.50`, if the answer is a median.
    pub const fn normalises_decimals(self) -> bool {
        self.has(Feature::NormalisedDecimals)
    }

    /// Whether a write to a source may have a key that its asker has chosen.
    pub const fn has_keyed_writes(self) -> bool {
        self.has(Feature::KeyedWrites)
    }

    /// Whether nodes report on the open questions of an actor that members have removed.
    pub const fn answers_removed_actors(self) -> bool {
        self.has(Feature::AnswersToRemovedActors)
    }

    /// Whether nodes pass convictions and the orders of members to the adapter `bitcoin`, which then follows its second revision.
    pub const fn has_mandates(self) -> bool {
        self.has(Feature::BitcoinRevision2)
    }

    /// Whether members have decided that voters co-sign.
    ///
    /// This is the decision. Around a switch and during a recovery, only the log shows whether an entry needs a certificate.
    pub const fn is_cosigned(self) -> bool {
        self.is_cosigned
    }

    /// Whether the voters may hold and use the key of a bitcoin vault. Otherwise, one lying leader could have any payment signed.
    pub const fn allows_custody(self) -> bool {
        self.is_cosigned
    }

    /// Whether every voter fetches the response of a source. Otherwise, only the leader does.
    pub const fn voters_fetch(self) -> bool {
        self.is_cosigned
    }

    /// Whether the response of a source needs no report of a listed voter that does not co-sign yet.
    pub const fn excuses_joining_voters(self) -> bool {
        self.is_cosigned && self.has(Feature::ExcusedJoiners)
    }

    /// Whether a new node accepts a snapshot from one peer, because a leader has announced its digest.
    pub const fn trusts_announced_snapshots(self) -> bool {
        !self.is_cosigned
    }

    /// Whether new nodes can ask the co-signers to certify a snapshot.
    pub const fn certifies_snapshots(self) -> bool {
        self.is_cosigned() && self.has(Feature::CertifiedSnapshots)
    }

    /// Whether leaders take turns of [`crate::Tables::turn_seconds`]. Otherwise, a leader stays until it fails or hands over.
    pub const fn takes_turns(self) -> bool {
        self.is_cosigned && self.has(Feature::Turns)
    }

    /// Whether voters co-sign only blocks whose time is at most a few seconds ahead of theirs.
    pub const fn certifies_only_close_times(self) -> bool {
        self.is_cosigned && self.has(Feature::CloseTimes)
    }

    /// Whether the protocol knows turns, so that leaders may have taken them earlier.
    pub const fn knows_turns(self) -> bool {
        self.has(Feature::Turns)
    }

    /// Whether all nodes can decode the announcement of a node's [copies](crate::gate::Copies).
    pub const fn announces_copies(self) -> bool {
        self.has(Feature::AnnouncedCopies)
    }

    /// Whether every leader expects that a restart may cost a node its key, even on a platform that seals keys.
    pub const fn distrusts_sealing(self) -> bool {
        self.has(Feature::CautiousLeases)
    }

    /// Whether actors must sign the requests with which they write.
    pub const fn requires_signatures(self) -> bool {
        self.requires_signatures
    }

    /// The least gas of a call whose result a follower may compute; `None` if only the leader executes.
    pub const fn speculation_gas_min(self) -> Option<u64> {
        // With co-signatures, a wrong result of a follower would stop an honest leader.
        if self.is_cosigned {
            return None;
        }
        // The message that forwards a signed request cannot carry results.
        if self.requires_signatures {
            return None;
        }
        self.speculation_gas_min
    }
}
