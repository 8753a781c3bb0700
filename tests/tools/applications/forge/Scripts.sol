// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.22;

import {Share} from "../contracts/Share.sol";

interface ICheats {
    function startBroadcast() external;
}

contract Scripts {
    ICheats private constant CHEATS = ICheats(address(uint160(uint256(keccak256("hevm cheat code")))));

    function deployAndIssue(address registrar, address holder) external {
        CHEATS.startBroadcast();
        new Share(registrar).issue(holder, 20);
    }

    function issue(Share share, address holder) external {
        CHEATS.startBroadcast();
        share.issue(holder, 20);
    }
}
