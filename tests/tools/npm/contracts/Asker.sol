// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.20;

import {ISources, SynodSources} from "./SynodSources.sol";

/// Asks what it is told, and logs each answer under the tag of its question.
contract Asker is SynodSources {
    mapping(bytes32 => uint256) private tags;
    bool private waitsAfterUnknown;

    event Got(uint256 indexed tag, ISources.Outcome outcome, uint16 status, int256 number, bytes value);

    function ask(uint256 tag, string memory source, ISources.Method method, string memory path, string memory pointer)
        public
    {
        tags[SOURCES.ask(source, method, path, method == ISources.Method.Post ? bytes("[1]") : bytes(""), pointer)] = tag;
    }

    /// Each answer with the tag 0 reverts.
    function askMany(uint256 firstTag, uint256 count, string memory source, string memory path) external {
        for (uint256 tag = firstTag; tag < firstTag + count; tag++) ask(tag, source, ISources.Method.Get, path, "");
    }

    /// The size of the body is the number of the order, which is also its key and its tag.
    function pay(uint256 firstOrder, uint256 count) public {
        for (uint256 order = firstOrder; order < firstOrder + count; order++) {
            tags[_postWithKey("bank", "/v1/payments", new bytes(order), "", order)] = order;
        }
    }

    /// From now on, only a later transaction repeats a payment.
    function waitAfterUnknown() external {
        waitsAfterUnknown = true;
    }

    function post(uint256 tag, string memory source, string memory body, string memory pointer) external {
        tags[SOURCES.ask(source, ISources.Method.Post, "/v1/", bytes(body), pointer)] = tag;
    }

    function _onAnswer(ISources.Answer calldata answer) internal override {
        require(tags[answer.id] != 0, "as it was told");
        emit Got(tags[answer.id], answer.outcome, answer.status, answer.number, answer.value);
        if (answer.outcome == ISources.Outcome.Unknown && !waitsAfterUnknown) pay(tags[answer.id], 1);
    }
}
