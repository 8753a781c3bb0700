// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.22;

import {Share} from "../contracts/Share.sol";

interface ICheats {
    function startBroadcast() external;
}

contract Scripts {
    ICheats private constant CHEATS = ICheats(address(uint160(uint256(keccak256("hevm cheat code")))));

    function deploy(address registrar) external {
        CHEATS.startBroadcast();
        new Share(registrar);
    }
}
