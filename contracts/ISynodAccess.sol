// SPDX-License-Identifier: Apache-2.0
pragma solidity >=0.8.17;

/// @title Rules for reading the events and transactions of a contract
/// @notice Nodes call these views at the latest state, with `msg.sender == address(0xc0c0)`. A view allows access by
/// returning its own selector. Any other result, a revert, or more than 100,000 gas denies access.
/// @dev These views do not restrict the sender of a transaction or the organisation that submitted it. Only access rules
/// (see `ISynodRegistry`) can hide an event from them. If a contract has both, other readers need the consent of both.
/// Most contracts inherit `SynodAccess` instead of implementing this interface.
interface ISynodAccess {
    /// @notice Decides whether `reader` may read an event of this contract.
    /// @param reader The account that is logged in. Without a login, the last 20 bytes of `org`.
    /// @param topic0 The first topic, usually the event's selector. Zero if the event has no topics.
    /// @param topics All topics, including the first.
    /// @param org The actor ID of the organisation that sends the request.
    function canReadEvent(address reader, bytes32 topic0, bytes32[] calldata topics, bytes32 org)
        external
        view
        returns (bytes4);

    /// @notice Decides whether `reader` may read a transaction that was sent to this contract, including its input.
    /// @param reader The account that is logged in. Without a login, the last 20 bytes of `org`.
    /// @param selector The function that the transaction called.
    /// @param sender The account that signed the transaction.
    /// @param org The actor ID of the organisation that sends the request.
    function canReadTx(address reader, bytes4 selector, address sender, bytes32 org) external view returns (bytes4);
}
