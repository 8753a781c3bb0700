// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

// Depositors read the reasons, and tokens differ in what they return.
/* solhint-disable reason-string, avoid-low-level-calls */

/// Holds the bonds of nodes. Only governance writes `token`, `amount` and each `payee`, directly into the storage: see `src/live/bonds.rs`.
contract Bonds {
    struct Bond {
        address depositor;
        address token;
        uint256 held;
        /// Zero until the bond is released or forfeited.
        address payee;
    }

    /// The ERC-20 token, and how much of it a node needs.
    address public token;
    uint256 public amount;
    /// The key of each bond, oldest first.
    bytes32[] public keys;
    mapping(bytes32 key => Bond) public bonds;

    event Locked(bytes32 indexed key, address indexed depositor, uint256 held);
    event PaidOut(bytes32 indexed key, address indexed payee, uint256 value);

    /// Locks the amount for the node key with this digest, or what is missing of a raised amount. The sender must have approved it.
    function lock(bytes32 key) external {
        Bond storage bond = bonds[key];
        require(bond.payee == address(0), "the bond of this key has ended");
        require(bond.held < amount, "nothing is missing");
        if (bond.depositor == address(0)) {
            (bond.depositor, bond.token) = (msg.sender, token);
            keys.push(key);
        }
        require(bond.depositor == msg.sender && bond.token == token, "the bond has another depositor or token");
        (uint256 missing, uint256 before) = (amount - bond.held, balance());
        bond.held = amount;
        move(token, abi.encodeWithSignature("transferFrom(address,address,uint256)", msg.sender, address(this), missing));
        // A token with fees, or one that calls back, would leave other bonds short.
        require(balance() == before + missing, "the token has moved another amount");
        emit Locked(key, msg.sender, amount);
    }

    /// Pays a released bond to its depositor, or a forfeited one to the fund. Anyone may call it.
    function payOut(bytes32 key) external {
        Bond storage bond = bonds[key];
        require(bond.payee != address(0), "the bond is neither released nor forfeited");
        uint256 value = bond.held;
        require(value > 0, "the bond is already paid out");
        bond.held = 0;
        move(bond.token, abi.encodeWithSignature("transfer(address,uint256)", bond.payee, value));
        emit PaidOut(key, bond.payee, value);
    }

    function balance() private view returns (uint256) {
        (bool succeeded, bytes memory result) = token.staticcall(abi.encodeWithSignature("balanceOf(address)", address(this)));
        require(succeeded && result.length == 32, "the constitution names no ERC-20 token");
        return abi.decode(result, (uint256));
    }

    /// Some tokens return nothing instead of true.
    function move(address moved, bytes memory call) private {
        (bool succeeded, bytes memory result) = moved.call(call);
        require(succeeded && (result.length == 0 || abi.decode(result, (bool))), "the token has refused the transfer");
    }
}
