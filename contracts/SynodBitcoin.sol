// SPDX-License-Identifier: Apache-2.0
pragma solidity >=0.8.20 <0.10.0;

import {ConfidentialERC20, ERC20} from "./ConfidentialERC20.sol";

/// @title A confidential token for the bitcoin in a network's custody. One unit is a satoshi
/// @notice Deploy it as it is, or derive from it. It is minted once members name it in the settings of the adapter `bitcoin`.
/// @dev Nodes pay out for each `Withdrawal` of that contract, so a derived one must emit the event only when it burns.
contract SynodBitcoin is ConfidentialERC20 {
    /// The sender of the nodes' transactions. It has no key.
    address private constant NODES = address(0x5051);

    /// Each withdrawal is work for the network, even one that comes back.
    uint64 private constant WITHDRAWAL_MIN = 10_000;

    event Withdrawal(address indexed account, bytes script, uint64 amount, uint64 maxFee);

    /// Only the nodes mint.
    error CallerIsNotTheNodes();

    /// The script is not P2PKH, P2SH, P2WPKH, P2WSH or P2TR.
    error ScriptNotStandard();

    /// The amount is below 10,000 satoshis.
    error AmountTooSmall();

    constructor() ERC20("Bitcoin", "BTC") {}

    function decimals() public pure override returns (uint8) {
        return 8;
    }

    /// @notice The nodes call this for a deposit, and for a withdrawal that they cannot pay. If it reverts, they repeat it under a new number.
    function mint(address account, uint64 amount, uint64 /* number */ ) external {
        if (msg.sender != NODES) revert CallerIsNotTheNodes();
        _mint(account, amount);
    }

    /// @notice Burns `amount`, and pays it to `script` on Bitcoin, less the fee. The tokens come back if that would exceed `maxFee`.
    /// @param script The recipient's output script: `synod bitcoin script ADDRESS` prints it.
    function withdraw(bytes calldata script, uint64 amount, uint64 maxFee) external {
        if (!_isStandard(script)) revert ScriptNotStandard();
        if (amount < WITHDRAWAL_MIN) revert AmountTooSmall();
        _burn(msg.sender, amount);
        emit Withdrawal(msg.sender, script, amount, maxFee);
    }

    function _canReadEvent(address reader, bytes32 topic0, bytes32[] calldata topics, bytes32 org)
        internal
        view
        virtual
        override
        returns (bool)
    {
        return (topic0 == Withdrawal.selector && topics[1] == _topic(reader))
            || super._canReadEvent(reader, topic0, topics, org);
    }

    function _isStandard(bytes calldata script) private pure returns (bool) {
        if (script.length == 22) return bytes2(script) == 0x0014;
        if (script.length == 23) return bytes2(script) == 0xa914 && script[22] == 0x87;
        if (script.length == 25) return bytes3(script) == 0x76a914 && bytes2(script[23:]) == 0x88ac;
        return script.length == 34 && (bytes2(script) == 0x0020 || bytes2(script) == 0x5120);
    }
}
