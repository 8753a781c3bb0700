// SPDX-License-Identifier: Apache-2.0
// solhint-disable-next-line one-contract-per-file
pragma solidity ^0.8.24;

import {TransparentUpgradeableProxy} from "@openzeppelin/contracts/proxy/transparent/TransparentUpgradeableProxy.sol";
import {UUPSUpgradeable} from "@openzeppelin/contracts/proxy/utils/UUPSUpgradeable.sol";
import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";

/// A transparent proxy. Its constructor creates a ProxyAdmin for `owner`.
contract AdminProxy is TransparentUpgradeableProxy {
    constructor(address implementation, address owner) TransparentUpgradeableProxy(implementation, owner, "") {}

    function _unsafeAllowUninitialized() internal pure override returns (bool) {
        return true;
    }
}

/// A token that upgrades its own proxy.
contract UupsShare is ERC20("Share", "SHR"), UUPSUpgradeable {
    error NotTheUpgrader();

    address private immutable UPGRADER;

    constructor(address upgrader) {
        UPGRADER = upgrader;
    }

    function _authorizeUpgrade(address) internal view override {
        if (msg.sender != UPGRADER) revert NotTheUpgrader();
    }
}

/// A token that records who upgrades it, and lets anyone do that.
contract CarelessShare is ERC20("Share", "SHR"), UUPSUpgradeable {
    event UpgradedBy(address upgrader);

    function _authorizeUpgrade(address) internal override {
        emit UpgradedBy(msg.sender);
    }
}

/// A token that anyone can upgrade, but only to code that it does not have yet.
contract FrozenShare is ERC20("Share", "SHR"), UUPSUpgradeable {
    error SameCode();

    address private immutable SELF = address(this);

    function _authorizeUpgrade(address implementation) internal view override {
        if (implementation == SELF) revert SameCode();
    }
}
