//! Which voters certify the receipts of which transactions. Nodes publish these terms, so that verifiers know when to demand a certificate.

use std::sync::Arc;

use synod_governance::Tables;
use synod_governance::protocol::Feature;
use synod_kv::EntryRefused;
use synod_ledger::{Cosigners, VoterTerm};
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, Seqno};

/// The terms up to an entry. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VoterTerms {
    terms: Arc<Vec<VoterTerm>>,
    /// Whether the current term covers transactions from before it began, and has recorded no certificate yet.
    owes_certificate: bool,
}

impl VoterTerms {
    /// The terms, oldest first.
    pub fn all(&self) -> &[VoterTerm] {
        &self.terms
    }

    /// Whether these terms differ from those of the entry before. Takes constant time.
    pub fn differ_from(&self, before: &Self) -> bool {
        !Arc::ptr_eq(&self.terms, &before.terms)
    }

    /// The digest of the voters in the current term.
    pub fn current(&self) -> Option<Digest> {
        self.terms.last().filter(|term| term.last.is_none()).map(|term| term.cosigners)
    }

    /// Whether receipts wait for a certificate even if no transaction follows: that of the genesis block, or of a recovery.
    pub const fn owes_certificate(&self) -> bool {
        self.owes_certificate
    }

    /// Notes that a block has recorded a certificate.
    pub const fn note_record(&mut self) {
        self.owes_certificate = false;
    }

    /// Ends the current term with the transaction `last`. The term of `next` begins with the transaction `first`.
    pub fn change(&mut self, last: Seqno, next: Option<Digest>, mut first: Seqno) {
        let terms = Arc::make_mut(&mut self.terms);
        if let Some(previous) = terms.last_mut() {
            previous.last.get_or_insert(last);
            if self.owes_certificate {
                first = first.min(previous.first);
            }
        }
        terms.pop_if(|ended| ended.last < Some(ended.first));
        if let Some(cosigners) = next {
            terms.push(VoterTerm { first, last: None, cosigners });
            self.owes_certificate = first <= last;
        }
    }
}

/// The digest of these `cosigners`, if receipts carry certificates under `tables`. Clients of earlier protocols would refuse such receipts.
///
/// # Errors
/// If this version cannot decode the tables.
pub fn certifying(cosigners: Option<&Cosigners>, tables: Tables<'_>) -> Result<Option<Digest>, EntryRefused> {
    let Some(cosigners) = cosigners else { return Ok(None) };
    Ok(tables.has(Feature::SignedDecisions)?.then(|| cosigners.digest()))
}

/// Where the term of the founders begins. No transaction has this number, but a forged receipt could name it.
pub const FOUNDING: Seqno = Seqno(0);

impl Encode for VoterTerms {
    fn encode(&self, out: &mut Encoder) {
        out.list(&self.terms);
        self.owes_certificate.encode(out);
    }
}

impl Decode for VoterTerms {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let terms = Arc::new(input.reading("terms of the voters").list(usize::MAX)?);
        Ok(Self { terms, owes_certificate: bool::decode(input)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(terms: &VoterTerms) -> Vec<(u64, Option<u64>)> {
        terms.all().iter().map(|term| (term.first.0, term.last.map(|last| last.0))).collect()
    }

    #[test]
    fn a_term_without_transactions_is_dropped() {
        let mut terms = VoterTerms::default();
        terms.change(Seqno(4), Some(Digest([1; 32])), Seqno(5));
        terms.change(Seqno(4), Some(Digest([2; 32])), Seqno(5));
        terms.change(Seqno(7), None, Seqno(8));
        assert_eq!(ranges(&terms), [(5, Some(7))]);
        assert_eq!((terms.all()[0].cosigners, terms.current()), (Digest([2; 32]), None));
        assert_eq!(VoterTerms::from_bytes(&terms.to_bytes()), Ok(terms));
    }

    #[test]
    fn a_recovery_takes_over_the_certificate_that_is_owed() {
        let mut terms = VoterTerms::default();
        terms.change(Seqno(1), Some(Digest([1; 32])), FOUNDING);
        terms.change(Seqno(2), None, Seqno(3));
        terms.change(Seqno(2), Some(Digest([2; 32])), Seqno(2));
        assert_eq!(ranges(&terms), [(0, Some(2)), (0, None)]);
        assert!(terms.owes_certificate());
    }
}
