//! The order of a network's keys, which both formats of records have.

use p256::Scalar;
use zeroize::Zeroizing;

/// The places of the keys: application, administration, the nodes' key or the service key, and history.
pub const APPLICATION: usize = 0;
pub const ADMINISTRATION: usize = 1;
pub const THIRD: usize = 2;
pub const HISTORY: usize = 3;

/// The shares of consecutive keys.
pub type Values = Zeroizing<Vec<Scalar>>;
