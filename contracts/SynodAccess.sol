// SPDX-License-Identifier: Apache-2.0
pragma solidity >=0.8.17 <0.10.0;

import {ISynodAccess} from "./ISynodAccess.sol";

/// @title Base for contracts that restrict their events and transactions
/// @notice Implement `_canReadEvent`, and override `_canReadTx` if others may read transactions. These rules do not
/// protect views: each view must check `msg.sender` itself.
abstract contract SynodAccess is ISynodAccess {
    /// The caller when a node evaluates a rule. Users cannot call from this address.
    address private constant NODE = address(0xc0c0);

    /// Only nodes may evaluate the rules.
    error CallerIsNotNode();

    /// The caller may not read this data. Use the same error for data that does not exist.
    error ReadDenied();

    /// Rules depend on confidential state. A user who could call them would learn who has access to what.
    modifier onlyNode() {
        if (msg.sender != NODE) revert CallerIsNotNode();
        _;
    }

    /// @inheritdoc ISynodAccess
    function canReadEvent(address reader, bytes32 topic0, bytes32[] calldata topics, bytes32 org)
        external
        view
        onlyNode
        returns (bytes4)
    {
        return _canReadEvent(reader, topic0, topics, org) ? ISynodAccess.canReadEvent.selector : bytes4(0);
    }

    /// @inheritdoc ISynodAccess
    function canReadTx(address reader, bytes4 selector, address sender, bytes32 org)
        external
        view
        onlyNode
        returns (bytes4)
    {
        return _canReadTx(reader, selector, sender, org) ? ISynodAccess.canReadTx.selector : bytes4(0);
    }

    /// Whether `reader` may read the event. `ISynodAccess` describes the parameters.
    function _canReadEvent(address reader, bytes32 topic0, bytes32[] calldata topics, bytes32 org)
        internal
        view
        virtual
        returns (bool);

    /// Whether the reader may read the transaction. Denies access by default.
    function _canReadTx(address, /* reader */ bytes4, /* selector */ address, /* sender */ bytes32 /* org */ )
        internal
        view
        virtual
        returns (bool)
    {
        return false;
    }

    /// The topic of an `address indexed` parameter with the value `account`.
    function _topic(address account) internal pure returns (bytes32) {
        return bytes32(uint256(uint160(account)));
    }
}
