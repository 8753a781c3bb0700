// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.30;

/// @title Takes the questions of contracts to the outside world
/// @notice `ISources` in the package `@synod/contracts` describes the interface. Nodes read the event of each transaction that succeeds.
contract Sources {
    enum Method { Get, Post, Put, Delete }

    event Asked(
        bytes32 indexed id, address indexed asker, Method method, string source, string path, bytes body, string pointer
    );

    /// For each asker, so that an ID reveals nothing about the others.
    mapping(address => uint256) private counts;

    function ask(string memory source, Method method, string memory path, bytes memory body, string memory pointer)
        external
        returns (bytes32 id)
    {
        require(bytes(source).length <= 256, "the source exceeds 256 bytes");
        require(bytes(path).length <= 2048, "the path exceeds 2048 bytes");
        require(body.length <= 4096, "the body exceeds 4096 bytes");
        require(bytes(pointer).length <= 256, "the pointer exceeds 256 bytes");
        require(bytes(pointer).length == 0 || bytes(pointer)[0] == "/", "the pointer must begin with /");
        id = keccak256(abi.encode(msg.sender, counts[msg.sender]++));
        emit Asked(id, msg.sender, method, source, path, body, pointer);
    }

    /// On a confidential network, only the sender of a transaction and its organisation read the question.
    function canReadEvent(address, bytes32, bytes32[] calldata, bytes32) external pure returns (bytes4) {
        return 0;
    }
}
