// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.30;

// Tests need each kind of call, and the exact output of each.
// solhint-disable avoid-low-level-calls, no-inline-assembly, no-empty-blocks, one-contract-per-file

interface IRegistry {
    function setRules(address target, string calldata rules) external;
}

/// A contract that checks no caller, for tests of access rules. It stores, emits, calls and creates whatever it is told to.
contract Desk {
    enum Scheme { Call, StaticCall, DelegateCall }

    event Offered(address indexed maker, uint256 price, address taker);

    IRegistry private constant REGISTRY = IRegistry(address(0x5052));

    mapping(address owner => uint256) public positionOf;

    /// Sets its own access rules, unless `rules` is empty.
    constructor(string memory rules) {
        if (bytes(rules).length > 0) REGISTRY.setRules(address(this), rules);
    }

    receive() external payable {}

    fallback() external payable {}

    function setPosition(address owner, uint256 position) external payable {
        positionOf[owner] = position;
    }

    function offer(address maker, uint256 price, address taker) external {
        emit Offered(maker, price, taker);
    }

    /// Makes a call, and returns or reverts as that call does.
    function forward(Scheme scheme, address target, bytes calldata input) external payable {
        (bool success, bytes memory output) = run(scheme, target, input);
        assembly {
            if success { return(add(output, 32), mload(output)) }
            revert(add(output, 32), mload(output))
        }
    }

    /// Makes a call, and succeeds even if that call fails. Returns the gas that the call has used.
    function attempt(address target, bytes calldata input) external payable returns (uint256) {
        uint256 before = gasleft();
        run(Scheme.Call, target, input);
        return before - gasleft();
    }

    /// Makes a call, and then reverts.
    function undo(address target, bytes calldata input) external {
        (bool success,) = run(Scheme.Call, target, input);
        require(success, "the call has failed");
        revert("undone");
    }

    /// Creates a contract, or reverts as its creation does.
    function create(bytes memory code) public returns (address created) {
        assembly {
            created := create(0, add(code, 32), mload(code))
            if iszero(created) {
                returndatacopy(0, 0, returndatasize())
                revert(0, returndatasize())
            }
        }
    }

    /// Creates a contract, and reads its own position there.
    function createAndRead(bytes memory code) external returns (uint256) {
        return Desk(payable(create(code))).positionOf(address(this));
    }

    /// Accepts the signature of an account with a position (ERC-1271).
    function isValidSignature(bytes32 digest, bytes calldata signature) external view returns (bytes4) {
        address signer = ecrecover(digest, uint8(signature[64]), bytes32(signature[:32]), bytes32(signature[32:64]));
        return positionOf[signer] > 0 ? msg.sig : bytes4(0);
    }

    function run(Scheme scheme, address target, bytes calldata input) private returns (bool, bytes memory) {
        if (scheme == Scheme.StaticCall) return target.staticcall(input);
        if (scheme == Scheme.DelegateCall) return target.delegatecall(input);
        return target.call{value: msg.value}(input);
    }
}
