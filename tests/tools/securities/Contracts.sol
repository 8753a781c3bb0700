// SPDX-License-Identifier: Apache-2.0
// The tests install and compile this one file.
// solhint-disable-next-line one-contract-per-file
pragma solidity ^0.8.24;

import {ERC1155} from "@openzeppelin/contracts/token/ERC1155/ERC1155.sol";
import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {ERC20Pausable} from "@openzeppelin/contracts/token/ERC20/extensions/ERC20Pausable.sol";
import {ERC20Permit} from "@openzeppelin/contracts/token/ERC20/extensions/ERC20Permit.sol";
import {ERC721} from "@openzeppelin/contracts/token/ERC721/ERC721.sol";

// The tokens know nothing of Synod, and `mint` checks no caller: only access rules protect them.

/// OpenZeppelin's ERC-20.
contract Share is ERC20Permit {
    constructor() ERC20("Share", "SHR") ERC20Permit("Share") {}

    function mint(address to, uint256 amount) external {
        _mint(to, amount);
    }
}

/// An ERC-20 that logs the recipient's new total, which the payer must not read.
contract Cash is ERC20 {
    event Credited(address indexed recipient, uint256 total);

    constructor() ERC20("Cash", "CSH") {}

    function mint(address to, uint256 amount) external {
        _mint(to, amount);
    }

    function _update(address from, address to, uint256 amount) internal override {
        super._update(from, to, amount);
        emit Credited(to, balanceOf(to));
    }
}

/// An ERC-20 that starts paused. It checks the allowance before the pause.
contract PausedShare is ERC20Pausable {
    constructor() ERC20("Share", "SHR") {
        _pause();
    }

    function unpause() external {
        _unpause();
    }
}

/// The same, but it returns false during the pause.
contract QuietShare is PausedShare {
    function transferFrom(address from, address to, uint256 amount) public override returns (bool) {
        return !paused() && super.transferFrom(from, to, amount);
    }
}

/// OpenZeppelin's ERC-721.
contract Deed is ERC721 {
    constructor() ERC721("Deed", "DEED") {}

    function mint(address to, uint256 id) external {
        _mint(to, id);
    }
}

/// OpenZeppelin's ERC-1155.
contract Fund is ERC1155 {
    constructor() ERC1155("https://fund.example/{id}") {}

    function mint(address to, uint256 id, uint256 amount) external {
        _mint(to, id, amount, "");
    }
}

/// A paymaster of ERC-4337 that takes its fee in a token. Its data are the token and the fee.
contract TokenPaymaster {
    struct Operation {
        address sender;
        uint256 nonce;
        bytes initCode;
        bytes callData;
        bytes32 accountGasLimits;
        uint256 preVerificationGas;
        bytes32 gasFees;
        bytes paymasterAndData;
        bytes signature;
    }

    function validatePaymasterUserOp(Operation calldata operation, bytes32, uint256)
        external
        returns (bytes memory context, uint256 validationData)
    {
        (ERC20 token, uint256 fee) = abi.decode(operation.paymasterAndData[52:], (ERC20, uint256));
        token.transferFrom(operation.sender, address(this), fee);
        return ("", 0);
    }
}

/// A rival's contract. It makes any call, and reports all that a caller can observe.
contract Prober {
    event Probed(bool success, bytes output, uint256 gasUsed);

    /// Lets the prober hold ERC-1155 tokens.
    function onERC1155Received(address, address, uint256, uint256, bytes calldata) external pure returns (bytes4) {
        return this.onERC1155Received.selector;
    }

    /// Probes a call after another one, which may have warmed the slots that it reads.
    function probeAfter(address firstTarget, bytes calldata firstInput, address target, bytes calldata input)
        external
        returns (bool success, bytes memory output, uint256 gasUsed)
    {
        probe(firstTarget, firstInput);
        return probe(target, input);
    }

    function probe(address target, bytes calldata input)
        public
        returns (bool success, bytes memory output, uint256 gasUsed)
    {
        uint256 gasBefore = gasleft();
        // solhint-disable-next-line avoid-low-level-calls
        (success, output) = target.call(input);
        gasUsed = gasBefore - gasleft();
        emit Probed(success, output, gasUsed);
    }

    function peek(address target, bytes calldata input)
        public
        view
        returns (bool success, bytes memory output, uint256 gasUsed)
    {
        uint256 gasBefore = gasleft();
        (success, output) = target.staticcall(input);
        gasUsed = gasBefore - gasleft();
    }
}

/// A rival's contract whose rule for events makes a call. Whether an event is visible shows one bit of the outcome.
contract RuleProber {
    struct Call {
        address target;
        bytes input;
    }

    Call[] private _calls;

    event Stored(uint256 indexed index);

    function store(address target, bytes calldata input) external {
        emit Stored(_calls.length);
        _calls.push(Call(target, input));
    }

    function canReadEvent(address, bytes32, bytes32[] calldata topics, bytes32) external view returns (bytes4) {
        Call storage stored = _calls[uint256(topics[1])];
        (, bytes memory output) = stored.target.staticcall(stored.input);
        return uint256(keccak256(output)) % 2 == 0 ? this.canReadEvent.selector : bytes4(0);
    }
}
