// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.22;

import {Ownable} from "@openzeppelin/contracts/access/Ownable.sol";
import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";

/// A token that knows nothing of Synod.
contract Share is ERC20, Ownable {
    constructor(address registrar) ERC20("Share", "SHR") Ownable(registrar) {
        _mint(registrar, 500);
    }

    function issue(address holder, uint256 amount) external onlyOwner {
        _mint(holder, amount);
    }

    /// Issues one unit to each of the `count` addresses that end with `last`.
    function payCoupon(address last, uint160 count) external onlyOwner {
        for (uint160 left = count; left > 0; --left) {
            _mint(address(uint160(last) - left + 1), 1);
        }
    }

    /// No preset knows this function.
    function votesOf(address holder) external view returns (uint256) {
        return balanceOf(holder);
    }
}
