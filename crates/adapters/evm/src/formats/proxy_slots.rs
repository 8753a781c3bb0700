//! The storage slots in which proxies name their code and their admin.

use alloy_primitives::{U256, uint};

/// The slots of ERC-1967 for the implementation and the beacon, and the older one of OpenZeppelin for the implementation.
pub(crate) const IMPLEMENTATION_SLOT: U256 =
    uint!(0x360894a13ba1a3210667c828492db98dca3e2076cc3735a920a3ca505d382bbc_U256);
pub(crate) const BEACON_SLOT: U256 = uint!(0xa3f0ad74e5423aebfd80d3ef4346578335a9a72aeaee59ff6cb3582b35133d50_U256);
pub(crate) const OLD_IMPLEMENTATION_SLOT: U256 =
    uint!(0x7050c9e0f4ca769c69bd3a8ef740bc37934f8e2c036e5a723fd8ee048ed3f8c3_U256);

/// The slot of ERC-1967 for the admin, and the older one of OpenZeppelin.
pub(crate) const ADMIN_SLOTS: [U256; 2] = uint!([
    0xb53127684a568b3173ae13b9f8a6016e243e63b6e8ee1178d6a717850b5d6103_U256,
    0x10d6a54a4754c8869d6886b5f5d7fbfa5b4522237ea5c60d11bc4e7a1ff9390b_U256,
]);

/// Tools need these slots to upgrade a proxy. OpenZeppelin's tools read the older ones if the others are empty.
pub(crate) const PROXY_SLOTS: [U256; 5] =
    [IMPLEMENTATION_SLOT, BEACON_SLOT, OLD_IMPLEMENTATION_SLOT, ADMIN_SLOTS[0], ADMIN_SLOTS[1]];
