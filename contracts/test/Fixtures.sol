// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.20;

import {ConfidentialERC20, ERC20} from "@synod/contracts/ConfidentialERC20.sol";
import {ISynodRegistry, SYNOD_REGISTRY} from "@synod/contracts/ISynodRegistry.sol";
import {SynodAccess} from "@synod/contracts/SynodAccess.sol";

contract RegulatedToken is ConfidentialERC20 {
    address private regulator;
    bool private supplyPublic;

    constructor() ERC20("Regulated", "REG") {
        _mint(msg.sender, 1000);
    }

    function setRegulator(address account) external {
        regulator = account;
    }

    function publishSupply() external {
        supplyPublic = true;
    }

    function _canReadAll(address reader) internal view override returns (bool) {
        return reader == regulator;
    }

    function _isSupplyPublic() internal view override returns (bool) {
        return supplyPublic;
    }
}

contract PlainToken is ERC20 {
    constructor() ERC20("Plain", "PLN") {
        _mint(msg.sender, 1000);
    }
}

/// Has a view that tells something about a balance, and a function for holders that no preset lists.
contract TellingToken is PlainToken {
    function isLarge(address holder) external view returns (bool) {
        return balanceOf(holder) > 500;
    }

    function retire(uint256 amount) external {
        _burn(msg.sender, amount);
    }
}

/// Sets its own rules in its constructor.
contract SelfProtected {
    uint256 public value = 7;

    constructor(string memory rules) {
        ISynodRegistry registry = SYNOD_REGISTRY;
        registry.setRules(address(this), rules);
    }
}

/// Measures the exact gas of a call, as an attacker would.
contract GasMeter {
    /// Makes the call `earlier` first, which can warm storage slots (EIP-2929).
    function measureAfter(address target, bytes calldata earlier, bytes calldata data) external returns (bool, uint256) {
        (bool success,) = target.call(earlier);
        require(success, "the earlier call failed");
        return measure(target, data, 100_000);
    }

    function measure(address target, bytes calldata data, uint256 limit) public returns (bool success, uint256 used) {
        uint256 start = gasleft();
        (success,) = target.call{gas: limit}(data);
        used = start - gasleft();
    }
}

/// Shows its events, and its owner's calls of `announce`, to one organisation.
contract Bulletin is SynodAccess {
    address private immutable owner = msg.sender;
    bytes32 private immutable partner;

    event Announced();

    constructor(bytes32 org) {
        partner = org;
    }

    function announce() external {
        emit Announced();
    }

    function draft() external {}

    function _canReadEvent(address, bytes32, bytes32[] calldata, bytes32 org) internal view override returns (bool) {
        return org == partner;
    }

    function _canReadTx(address, bytes4 selector, address sender, bytes32 org) internal view override returns (bool) {
        return org == partner && sender == owner && selector == this.announce.selector;
    }
}
