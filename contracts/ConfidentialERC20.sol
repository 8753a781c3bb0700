// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.20;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {SynodAccess} from "./SynodAccess.sol";

/// @title An ERC-20 token whose holders see only their own balances and transfers
/// @notice Override `_canReadAll` to give an issuer or a regulator full access. The package's README lists what the
/// token does not hide.
abstract contract ConfidentialERC20 is ERC20, SynodAccess {
    /// The BLAKE2 precompile (EIP-152). With empty input, it fails at once and consumes all gas of the call.
    address private constant GAS_SINK = address(9);

    /// Covers the call to `GAS_SINK`, in addition to the gas that the call consumes.
    uint256 private constant PADDING_OVERHEAD_GAS = 1_000;

    /// The owner has too few tokens. Unlike `ERC20InsufficientBalance`, this error does not contain the balance.
    error InsufficientBalance();

    /// The call has too little gas for a padded transfer.
    error InsufficientGas();

    /// @notice The balance of `account`. Only that account may read it.
    function balanceOf(address account) public view virtual override returns (uint256) {
        _checkReader(_msgSender() == account);
        return super.balanceOf(account);
    }

    /// @notice The allowance of `spender`. Only the owner and the spender may read it.
    function allowance(address owner, address spender) public view virtual override returns (uint256) {
        _checkReader(_msgSender() == owner || _msgSender() == spender);
        return super.allowance(owner, spender);
    }

    /// @notice The total supply. It is confidential by default, because its changes show the amount of each mint and burn.
    function totalSupply() public view virtual override returns (uint256) {
        if (!_isSupplyPublic()) _checkReader(false);
        return super.totalSupply();
    }

    /// Whether the reader may read all balances, allowances, events and transactions, and the total supply.
    function _canReadAll(address /* reader */ ) internal view virtual returns (bool) {
        return false;
    }

    /// Whether every caller may read the total supply.
    function _isSupplyPublic() internal view virtual returns (bool) {
        return false;
    }

    /// The gas that each change of balances is padded to. The most expensive change, the first mint, needs about 47,000.
    function _paddedGas() internal view virtual returns (uint256) {
        return 50_000;
    }

    /// The balance of `account` without an access check, for derived contracts.
    function _balanceOf(address account) internal view returns (uint256) {
        return super.balanceOf(account);
    }

    /// Both parties read a `Transfer` or an `Approval`. Events of derived contracts need their own rules.
    function _canReadEvent(address reader, bytes32 topic0, bytes32[] calldata topics, bytes32)
        internal
        view
        virtual
        override
        returns (bool)
    {
        bool hasParties = topic0 == Transfer.selector || topic0 == Approval.selector;
        return (hasParties && (topics[1] == _topic(reader) || topics[2] == _topic(reader))) || _canReadAll(reader);
    }

    function _canReadTx(address reader, bytes4, address, bytes32) internal view virtual override returns (bool) {
        return _canReadAll(reader);
    }

    /// Changes balances with constant gas. Writing to an empty storage slot costs 17,100 gas more than to a used one.
    /// Without padding, a simulated transfer would therefore show whether the recipient holds tokens.
    function _update(address from, address to, uint256 value) internal virtual override {
        // Check first, so that the lowest sufficient gas limit is constant too. A call keeps 1/64 of its gas (EIP-150).
        uint256 padded = _paddedGas();
        if (gasleft() < padded + padded / 63 + PADDING_OVERHEAD_GAS) revert InsufficientGas();
        uint256 target = gasleft() - padded;

        if (from != address(0) && from != _msgSender() && _balanceOf(from) < value) revert InsufficientBalance();
        super._update(from, to, value);

        // If a later fork makes storage more expensive, transfers lose their padding but continue to work.
        uint256 left = gasleft();
        if (left >= target) _consumeGas(left - target);
    }

    /// Privacy groups can call from the zero address, which would match every address that is not set.
    function _checkReader(bool isParty) private view {
        address reader = _msgSender();
        if (reader == address(0) || !(isParty || _canReadAll(reader))) revert ReadDenied();
    }

    /// Consumes exactly `amount` gas plus a constant. A loop would leave a remainder that callers could measure.
    function _consumeGas(uint256 amount) private view {
        address sink = GAS_SINK;
        assembly ("memory-safe") {
            pop(staticcall(amount, sink, 0, 0, 0, 0))
        }
    }
}
