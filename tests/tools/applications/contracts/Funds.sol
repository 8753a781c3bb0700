// SPDX-License-Identifier: Apache-2.0
// solhint-disable one-contract-per-file
pragma solidity ^0.8.22;

import {UUPSUpgradeable} from "@openzeppelin/contracts-upgradeable/proxy/utils/UUPSUpgradeable.sol";
import {ERC20Upgradeable} from "@openzeppelin/contracts-upgradeable/token/ERC20/ERC20Upgradeable.sol";

/// A token behind a proxy. Its symbol tells which implementation runs.
contract Fund is ERC20Upgradeable {
    address internal manager;

    function initialize(address account) external initializer {
        __ERC20_init("Fund", "OLD");
        manager = account;
        _mint(account, 500);
    }
}

/// @custom:oz-upgrades-unsafe-allow missing-initializer
contract NextFund is Fund {
    function symbol() public pure override returns (string memory) {
        return "NEW";
    }
}

/// @custom:oz-upgrades-unsafe-allow missing-initializer
contract UupsFund is Fund, UUPSUpgradeable {
    error NotTheManager();

    function _authorizeUpgrade(address) internal view override {
        if (msg.sender != manager) revert NotTheManager();
    }
}

/// @custom:oz-upgrades-unsafe-allow missing-initializer
contract NextUupsFund is UupsFund {
    function symbol() public pure override returns (string memory) {
        return "NEW";
    }
}
