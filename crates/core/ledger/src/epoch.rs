//! The public part of the block that begins an epoch: what restores the session keys.

use bytes::Bytes;
use synod_types::codec::field::Blob;
use synod_types::limits::BLOCK_BYTES_MAX;
use synod_types::{Digest, encode_fields};

/// The session keys of a new epoch, for those who may have them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochPublic {
    /// The check value of the new session keys.
    pub check: Digest,
    /// The session keys of the previous epoch, encrypted with the new keys of the network and a link key that nodes forget.
    pub previous: Bytes,
    /// As [`crate::GovernancePublic::recovery`], for the new keys.
    pub recovery: Bytes,
}

/// Whether an encoded recovery record has hybrid keys. A classical one begins with its epoch, which is never 0.
pub(crate) fn is_hybrid_record(record: &[u8]) -> bool {
    record.starts_with(&[0; 4])
}

const EPOCH_FORMAT: u8 = 1;

encode_fields! {
    #[format(EPOCH_FORMAT)]
    EpochPublic as "epoch public part" {
        check,
        previous as "previous session keys": Blob(BLOCK_BYTES_MAX),
        recovery as "recovery record": Blob(BLOCK_BYTES_MAX),
    }
}

#[cfg(test)]
mod tests {
    use synod_types::{Decode, Encode};

    use super::*;

    #[test]
    fn it_reads_back_and_every_truncation_is_refused() {
        let public = EpochPublic { check: Digest([1; 32]), previous: "keys".into(), recovery: "recovery".into() };
        let bytes = public.to_bytes();
        assert_eq!(EpochPublic::from_bytes(&bytes), Ok(public));
        for end in 0..bytes.len() {
            assert!(EpochPublic::from_bytes(&bytes[..end]).is_err(), "cut at {end}");
        }
    }
}
