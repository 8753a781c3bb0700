//! An exhaustive model of the co-signature protocol.
