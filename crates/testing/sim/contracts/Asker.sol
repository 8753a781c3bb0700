// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.30;

/// The predeployed contract for questions. The enumerations of `SynodSources.sol` are numbers here.
interface ISources {
    function ask(string calldata source, uint8 method, string calldata path, bytes calldata body, string calldata pointer)
        external
        returns (bytes32 id);
}

/// Asks the source `prices`, and counts the callbacks of each question.
contract Asker {
    struct Answer {
        bytes32 id;
        uint8 outcome;
        uint16 status;
        uint64 time;
        bytes value;
        bool isNumber;
        int256 number;
    }

    mapping(bytes32 id => uint256 tag) private tags;
    mapping(uint256 tag => uint256) public callbacks;
    mapping(uint256 tag => uint8) public outcomes;
    mapping(uint256 tag => int256) public prices;

    error NotTheNetwork();

    function ask(string calldata path, uint256 tag) external {
        tags[ISources(address(0x5050)).ask("prices", 0, path, "", "/price")] = tag;
    }

    function onAnswer(Answer calldata answer) external {
        if (msg.sender != address(0x5051)) revert NotTheNetwork();
        uint256 tag = tags[answer.id];
        callbacks[tag] += 1;
        outcomes[tag] = answer.outcome;
        prices[tag] = answer.number / 1e18;
    }
}
