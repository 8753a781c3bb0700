// SPDX-License-Identifier: Apache-2.0
// The tokens that teams usually build from OpenZeppelin 5 and 4.9. `synod contract protect` must need no option for them.
// solhint-disable-next-line one-contract-per-file
pragma solidity ^0.8.24;

import {Ownable} from "@openzeppelin/contracts/access/Ownable.sol";
import {ERC1155} from "@openzeppelin/contracts/token/ERC1155/ERC1155.sol";
import {ERC1155Burnable} from "@openzeppelin/contracts/token/ERC1155/extensions/ERC1155Burnable.sol";
import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {ERC20Burnable} from "@openzeppelin/contracts/token/ERC20/extensions/ERC20Burnable.sol";
import {ERC20Permit} from "@openzeppelin/contracts/token/ERC20/extensions/ERC20Permit.sol";
import {ERC721} from "@openzeppelin/contracts/token/ERC721/ERC721.sol";
import {ERC721Burnable} from "@openzeppelin/contracts/token/ERC721/extensions/ERC721Burnable.sol";
import {Ownable as OldOwnable} from "openzeppelin-4/access/Ownable.sol";
import {ERC1155 as OldERC1155} from "openzeppelin-4/token/ERC1155/ERC1155.sol";
import {ERC1155Burnable as OldERC1155Burnable} from "openzeppelin-4/token/ERC1155/extensions/ERC1155Burnable.sol";
import {ERC20 as OldERC20} from "openzeppelin-4/token/ERC20/ERC20.sol";
import {ERC20Burnable as OldERC20Burnable} from "openzeppelin-4/token/ERC20/extensions/ERC20Burnable.sol";
import {ERC20Permit as OldERC20Permit} from "openzeppelin-4/token/ERC20/extensions/ERC20Permit.sol";
import {ERC721 as OldERC721} from "openzeppelin-4/token/ERC721/ERC721.sol";
import {ERC721Burnable as OldERC721Burnable} from "openzeppelin-4/token/ERC721/extensions/ERC721Burnable.sol";

contract OwnedShare is ERC20Burnable, ERC20Permit, Ownable {
    constructor() ERC20("Share", "SHR") ERC20Permit("Share") Ownable(msg.sender) {}

    function mint(address to, uint256 amount) external onlyOwner {
        _mint(to, amount);
    }
}

contract OwnedDeed is ERC721Burnable, Ownable {
    constructor() ERC721("Deed", "DEED") Ownable(msg.sender) {}

    function mint(address to, uint256 id) external onlyOwner {
        _safeMint(to, id);
    }
}

contract OwnedFund is ERC1155Burnable, Ownable {
    constructor() ERC1155("https://fund.example/{id}") Ownable(msg.sender) {}

    function mint(address to, uint256 id) external onlyOwner {
        _mint(to, id, 1, "");
    }
}

contract OldOwnedShare is OldERC20Burnable, OldERC20Permit, OldOwnable {
    constructor() OldERC20("Share", "SHR") OldERC20Permit("Share") {}

    function mint(address to, uint256 amount) external onlyOwner {
        _mint(to, amount);
    }
}

contract OldOwnedDeed is OldERC721Burnable, OldOwnable {
    constructor() OldERC721("Deed", "DEED") {}

    function mint(address to, uint256 id) external onlyOwner {
        _safeMint(to, id);
    }
}

contract OldOwnedFund is OldERC1155Burnable, OldOwnable {
    constructor() OldERC1155("https://fund.example/{id}") {}

    function mint(address to, uint256 id) external onlyOwner {
        _mint(to, id, 1, "");
    }
}
