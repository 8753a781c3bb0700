// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

/// Notes about subjects, with rules that tests can change and break.
contract Notes {
    enum Fault { None, Revert, Loop, ReturnTrue, ReturnTooMuch, Expensive }

    event Noted(uint256 indexed subject, bytes32 text);

    mapping(uint256 subject => bytes32) private texts;
    /// A reader is an account or an organisation. The subject of a transaction is its sender.
    mapping(uint256 subject => mapping(uint256 reader => bool)) private readers;
    Fault private fault;

    function allow(uint256 subject, uint256 reader, bool isAllowed) external {
        readers[subject][reader] = isAllowed;
    }

    function setFault(Fault next) external {
        fault = next;
    }

    /// Writes a note about each subject whose bit is set.
    function note(uint256 subjects, bytes32 secret) external {
        for (uint256 subject = 0; subjects >> subject != 0; subject++) {
            if ((subjects >> subject) & 1 == 1) {
                texts[subject] = keccak256(abi.encode(secret, subject));
                emit Noted(subject, texts[subject]);
            }
        }
    }

    function draw() external {
        emit Noted(0, bytes32(block.prevrandao));
    }

    function read(uint256 subject) external view returns (bytes32) {
        require(readers[subject][uint160(msg.sender)], "no reader");
        return texts[subject];
    }

    function canReadEvent(address reader, bytes32 topic0, bytes32[] calldata topics, bytes32 org) external view returns (bytes4) {
        require(topic0 == Noted.selector && topics[0] == topic0);
        return decide(uint256(topics[1]), reader, org);
    }

    function canReadTx(address reader, bytes4 selector, address sender, bytes32 org) external view returns (bytes4) {
        require(selector == this.note.selector);
        return decide(uint160(sender), reader, org);
    }

    function decide(uint256 subject, address reader, bytes32 org) private view returns (bytes4) {
        require(msg.sender == address(0xc0c0) && fault != Fault.Revert);
        while (fault == Fault.Loop) {}
        while (fault == Fault.Expensive) assembly { mstore(0, keccak256(0, 10000)) }
        bytes4 consent = msg.sig;
        if (fault == Fault.ReturnTrue) assembly { mstore(0, 1) return(0, 32) }
        if (fault == Fault.ReturnTooMuch) assembly { mstore(0, consent) return(0, 64) }
        return readers[subject][uint160(reader)] || readers[subject][uint256(org)] ? consent : bytes4(0);
    }
}
