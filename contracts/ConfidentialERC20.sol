// SPDX-License-Identifier: Apache-2.0
pragma solidity >=0.8.20 <0.10.0;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {SYNOD_REGISTRY} from "./ISynodRegistry.sol";
import {SynodAccess} from "./SynodAccess.sol";

/// @title An ERC-20 token whose holders see only their own balances and transfers
/// @notice The views also admit a holder's named readers, and regulators whose scope includes the token (see
/// `ISynodRegistry`). Override `_canReadAll` to give an account full access. The package's README lists what the token
/// does not hide.
abstract contract ConfidentialERC20 is ERC20, SynodAccess {
    /// The BLAKE2 precompile (EIP-152). With empty input, it fails at once and consumes all gas of the call.
    address private constant GAS_SINK = address(9);

    /// Covers the call to `GAS_SINK`, in addition to the gas that the call consumes. The call itself costs 100 gas with
    /// Ethereum's prices, and 700 on an instance with constant gas.
    uint256 private constant PADDING_OVERHEAD_GAS = 1_600;

    /// The gas that a spender's read of a balance is padded to. It covers four cold storage slots, and ERC20 reads one.
    uint256 private constant PADDED_READ_GAS = 10_000;

    /// The node marks its registry with this code. An imported chain may have another contract at the same address.
    bytes32 private constant REGISTRY_CODE_HASH = keccak256(hex"fe");

    /// `mayReadFor` costs about 7,000 gas. A fork in another EVM would run the marker, which consumes all gas of the call.
    uint256 private constant REGISTRY_CALL_GAS = 20_000;

    /// The owner has too few tokens. Unlike `ERC20InsufficientBalance`, this error does not contain the balance.
    error InsufficientBalance();

    /// The call has too little gas for a padded transfer or read.
    error InsufficientGas();

    /// @notice The balance of `account`. A spender gets the smaller of the balance and its allowance, so a settlement
    /// contract can check a payment in advance. Simulated transfers would show the spender as much. Callers without an
    /// allowance are refused, unless they may read for `account`.
    function balanceOf(address account) public view virtual override returns (uint256) {
        if (_callerReadsFor(account, account)) return super.balanceOf(account);

        uint256 allowed = super.allowance(account, _msgSender());
        if (allowed == 0) revert ReadDenied();

        // Without padding, the gas would show whether the balance exceeds the allowance, and whether an earlier call in
        // the transaction has touched it (EIP-2929).
        uint256 target = _beginGasPadding(PADDED_READ_GAS);
        uint256 balance = super.balanceOf(account);
        uint256 spendable = balance < allowed ? balance : allowed;
        _endGasPadding(target);
        return spendable;
    }

    /// @notice The allowance of `spender`. Only the owner, the spender and their readers may read it.
    function allowance(address owner, address spender) public view virtual override returns (uint256) {
        if (!_callerReadsFor(owner, spender)) revert ReadDenied();
        return super.allowance(owner, spender);
    }

    /// @notice The total supply. It is confidential by default, because its changes show the amount of each mint and burn.
    function totalSupply() public view virtual override returns (uint256) {
        // The supply has no holder. The zero address names no readers, so the registry admits only regulators for it.
        if (!_isSupplyPublic() && !_callerReadsFor(address(0), address(0))) revert ReadDenied();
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
        uint256 target = _beginGasPadding(_paddedGas());
        if (from != address(0) && from != _msgSender() && _balanceOf(from) < value) revert InsufficientBalance();
        super._update(from, to, value);
        _endGasPadding(target);
    }

    /// Whether the caller may read data that belongs to two parties. For data of one party, both are the same.
    function _callerReadsFor(address first, address second) private view returns (bool) {
        address reader = _msgSender();
        // Privacy groups can call from the zero address, which would match every address that is not set.
        if (reader == address(0)) revert ReadDenied();
        if (reader == first || reader == second || _canReadAll(reader)) return true;
        return _registryAdmitsCaller(first) || (second != first && _registryAdmitsCaller(second));
    }

    /// Whether the caller is a named reader of `holder`, or a regulator whose scope includes this token.
    function _registryAdmitsCaller(address holder) private view returns (bool) {
        // The registry answers for the sender of the transaction. A contract that the sender calls must not get its rights.
        if (msg.sender != tx.origin) return false;
        if (address(SYNOD_REGISTRY).codehash != REGISTRY_CODE_HASH) return false;
        try SYNOD_REGISTRY.mayReadFor{gas: REGISTRY_CALL_GAS}(holder) returns (bool isAdmitted) {
            return isAdmitted;
        } catch {
            return false;
        }
    }

    /// Begins a section that uses `padded` gas whatever it does. Returns the argument for `_endGasPadding`.
    function _beginGasPadding(uint256 padded) private view returns (uint256 target) {
        // Check first, so that the lowest sufficient gas limit is constant too. A call keeps 1/64 of its gas (EIP-150).
        if (gasleft() < padded + padded / 63 + PADDING_OVERHEAD_GAS) revert InsufficientGas();
        return gasleft() - padded;
    }

    /// Consumes the gas that the section has not used.
    function _endGasPadding(uint256 target) private view {
        // If a later fork makes storage more expensive, the section loses its padding but continues to work.
        uint256 left = gasleft();
        if (left >= target) _consumeGas(left - target);
    }

    /// Consumes exactly `amount` gas plus a constant. A loop would leave a remainder that callers could measure.
    function _consumeGas(uint256 amount) private view {
        address sink = GAS_SINK;
        assembly ("memory-safe") {
            pop(staticcall(amount, sink, 0, 0, 0, 0))
        }
    }
}
