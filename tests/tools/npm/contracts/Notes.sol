// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

/// Has a function, an event and an error that no standard defines.
contract Notes {
    event Written(address indexed author, string text);

    error TooShort(uint256 minimum);

    function write(string calldata text) external {
        if (bytes(text).length == 0) revert TooShort(1);
        emit Written(msg.sender, text);
    }
}
