//! Which part of a ledger stays secret if elliptic curves are broken.

/// One sentence. `protected_from` is the seqno of the first transaction that hybrid keys protect.
pub fn sentence(protected_from: Option<u64>) -> String {
    match protected_from {
        None => "The ledger has no hybrid keys: a copy can be read once elliptic curves are broken.".into(),
        Some(1) => "Hybrid keys protect the whole ledger, from transaction 1 on.".into(),
        Some(first) => format!(
            "Hybrid keys protect the ledger from transaction {first} on. Earlier ones can be read once elliptic curves are broken."
        ),
    }
}
