// SPDX-License-Identifier: Apache-2.0
pragma solidity 0.8.30;

/// The part of `SynodBitcoin.sol` that nodes rely on. It checks no reader, so the simulation protects it with access rules.
contract Bitcoin {
    mapping(address account => uint256) public balanceOf;
    bool private paused;

    event Withdrawal(address indexed account, bytes script, uint64 amount, uint64 maxFee);

    error CallerIsNotTheNodes();
    error Paused();

    function mint(address account, uint64 amount, uint64) external {
        if (msg.sender != address(0x5051)) revert CallerIsNotTheNodes();
        if (paused) revert Paused();
        balanceOf[account] += amount;
    }

    function pause(bool on) external {
        paused = on;
    }

    function withdraw(bytes calldata script, uint64 amount, uint64 maxFee) external {
        balanceOf[msg.sender] -= amount;
        emit Withdrawal(msg.sender, script, amount, maxFee);
    }
}
