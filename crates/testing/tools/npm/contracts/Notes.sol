// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

/// Has a function and an event that no standard defines.
contract Notes {
    event Written(address indexed author, string text);

    function write(string calldata text) external {
        emit Written(msg.sender, text);
    }
}
