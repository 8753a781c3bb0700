// SPDX-License-Identifier: Apache-2.0
// Wallets of published suites require 0.8.17, and must be able to import this file.
// solhint-disable-next-line compiler-version
pragma solidity >=0.8.17;

/// @dev This is the address of the registry: see `ISynodRegistry`.
ISynodLogins constant SYNOD_LOGINS = ISynodLogins(address(0x5052));

/// @title The part of the registry with which an account ends its logins
/// @notice Live instances have it from revision 4 on.
interface ISynodLogins {
    /// @notice `account` has ended its logins. Only auditors can read this event.
    event LoginsEnded(address indexed account);

    /// @notice Ends all present logins of the caller on this instance, whichever organisation holds their tokens.
    /// @dev The login of a contract also ends by itself once `isValidSignature` no longer accepts its signature.
    function endLogins() external;
}
