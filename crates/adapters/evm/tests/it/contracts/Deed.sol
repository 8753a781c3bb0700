// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

// The tests tell a refusal from a leak by its empty revert data.
// solhint-disable reason-string

interface IRecipient {
    function onDeed() external;
}

/// Two secrets whose views refuse the zero address. The other functions assume that no call comes from there.
contract Deed {
    address private owner = msg.sender;
    address private pendingOwner;
    address private holder = msg.sender;
    uint256 private secretPrice = 987654;
    uint256 private secretRate = 4375;

    function price() external view returns (uint256) {
        require(msg.sender != address(0) && msg.sender == owner);
        return secretPrice;
    }

    function rate() external view returns (uint256) {
        require(msg.sender != address(0) && msg.sender == holder);
        return secretRate;
    }

    function proposeOwner(address next) external {
        require(msg.sender == owner);
        pendingOwner = next;
    }

    /// Without a proposal, the pending owner is the zero address.
    function acceptOwnership() external {
        require(msg.sender == pendingOwner);
        owner = msg.sender;
        delete pendingOwner;
    }

    /// The zero address stands for a move that needs no permission.
    function give(address to) public {
        require(msg.sender == address(0) || msg.sender == holder);
        holder = to;
    }

    function giveAndNotify(address to) external {
        give(to);
        IRecipient(to).onDeed();
    }
}
