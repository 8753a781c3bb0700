// SPDX-License-Identifier: Apache-2.0
// solhint-disable-next-line one-contract-per-file
pragma solidity ^0.8.24;

import {ERC1155 as OpenZeppelin4ERC1155} from "openzeppelin-4/token/ERC1155/ERC1155.sol";
import {ERC20 as OpenZeppelin4ERC20} from "openzeppelin-4/token/ERC20/ERC20.sol";
import {ERC20Permit as OpenZeppelin4Permit} from "openzeppelin-4/token/ERC20/extensions/ERC20Permit.sol";
import {ERC721 as OpenZeppelin4ERC721} from "openzeppelin-4/token/ERC721/ERC721.sol";
import {ERC1155 as SoladyERC1155} from "solady/src/tokens/ERC1155.sol";
import {ERC20 as SoladyERC20} from "solady/src/tokens/ERC20.sol";
import {ERC721 as SoladyERC721} from "solady/src/tokens/ERC721.sol";
import {ERC1155 as SolmateERC1155} from "solmate/src/tokens/ERC1155.sol";
import {ERC20 as SolmateERC20} from "solmate/src/tokens/ERC20.sol";
import {ERC721 as SolmateERC721} from "solmate/src/tokens/ERC721.sol";

// Share, Deed and Fund of Contracts.sol, on other libraries than OpenZeppelin 5.

contract OpenZeppelin4Share is OpenZeppelin4Permit {
    constructor() OpenZeppelin4ERC20("Share", "SHR") OpenZeppelin4Permit("Share") {}

    function mint(address to, uint256 amount) external {
        _mint(to, amount);
    }
}

contract OpenZeppelin4Deed is OpenZeppelin4ERC721("Deed", "DEED") {
    function mint(address to, uint256 id) external {
        _mint(to, id);
    }
}

contract OpenZeppelin4Fund is OpenZeppelin4ERC1155("https://fund.example/{id}") {
    function mint(address to, uint256 id, uint256 amount) external {
        _mint(to, id, amount, "");
    }
}

contract SoladyShare is SoladyERC20 {
    function mint(address to, uint256 amount) external {
        _mint(to, amount);
    }

    function name() public pure override returns (string memory) {
        return "Share";
    }

    function symbol() public pure override returns (string memory) {
        return "SHR";
    }
}

contract SoladyDeed is SoladyERC721 {
    function mint(address to, uint256 id) external {
        _mint(to, id);
    }

    function name() public pure override returns (string memory) {
        return "Deed";
    }

    function symbol() public pure override returns (string memory) {
        return "DEED";
    }

    function tokenURI(uint256) public pure override returns (string memory) {
        return "";
    }
}

contract SoladyFund is SoladyERC1155 {
    function mint(address to, uint256 id, uint256 amount) external {
        _mint(to, id, amount, "");
    }

    function uri(uint256) public pure override returns (string memory) {
        return "https://fund.example/{id}";
    }
}

contract SolmateShare is SolmateERC20("Share", "SHR", 18) {
    function mint(address to, uint256 amount) external {
        _mint(to, amount);
    }
}

contract SolmateDeed is SolmateERC721("Deed", "DEED") {
    function mint(address to, uint256 id) external {
        _mint(to, id);
    }

    function tokenURI(uint256) public pure override returns (string memory) {
        return "";
    }
}

contract SolmateFund is SolmateERC1155 {
    function mint(address to, uint256 id, uint256 amount) external {
        _mint(to, id, amount, "");
    }

    function uri(uint256) public pure override returns (string memory) {
        return "https://fund.example/{id}";
    }
}
