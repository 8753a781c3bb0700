// SPDX-License-Identifier: Apache-2.0
// Contracts for the tests of `synod contract check`. Most of them leak on purpose.
// solhint-disable-next-line one-contract-per-file
pragma solidity ^0.8.24;

import {BeaconProxy} from "@openzeppelin/contracts/proxy/beacon/BeaconProxy.sol";
import {UpgradeableBeacon} from "@openzeppelin/contracts/proxy/beacon/UpgradeableBeacon.sol";
import {ERC1967Proxy} from "@openzeppelin/contracts/proxy/ERC1967/ERC1967Proxy.sol";
import {ERC1967Utils} from "@openzeppelin/contracts/proxy/ERC1967/ERC1967Utils.sol";
import {Initializable} from "@openzeppelin/contracts/proxy/utils/Initializable.sol";
import {ERC20, IERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {ERC4626} from "@openzeppelin/contracts/token/ERC20/extensions/ERC4626.sol";

/// A rival's contract, which a token notifies.
interface IListener {
    function notify(uint256 amount) external;
}

/// Keeps a credit limit for each holder of a token.
contract CreditLimits {
    mapping(address holder => uint256) public limitOf;

    function set(address holder, uint256 limit) external {
        limitOf[holder] = limit;
    }
}

/// A token with ten leaks, each of another form.
contract TenLeaks is ERC20("Leaky", "LKY") {
    struct Terms {
        uint64 since;
        uint96 rate;
        bool isPreferred;
    }

    CreditLimits public immutable LIMITS = new CreditLimits();

    mapping(address holder => mapping(uint256 series => Terms)) private _terms;
    mapping(address holder => uint256) private _copies;

    event Paid(address indexed payer, uint256 total);

    error TooSmall(uint256 balance);

    function mint(address to, uint256 amount) external {
        _mint(to, amount);
    }

    function setTerms(address holder, uint256 series, Terms calldata terms) external {
        _terms[holder][series] = terms;
    }

    /// 1. The result.
    function votingPower(address holder) external view returns (uint256) {
        return balanceOf(holder) / 1000;
    }

    /// 2. The data of an error.
    function requireStake(address holder, uint256 minimum) external view {
        if (balanceOf(holder) < minimum) revert TooSmall(balanceOf(holder));
        revert TooSmall(0);
    }

    /// 3. The order of two checks.
    function collect(address from, uint256 amount) external {
        require(balanceOf(from) >= amount, "balance");
        _spendAllowance(from, msg.sender, amount);
        _transfer(from, msg.sender, amount);
    }

    /// 4. Only the gas.
    function refresh(address holder) external view {
        if (balanceOf(holder) > 1e18) totalSupply();
    }

    /// 5. An event that the payer reads, after a payment that needs funds.
    function pay(address to, uint256 amount) external {
        require(amount > 0, "empty");
        _transfer(msg.sender, to, amount);
        emit Paid(msg.sender, balanceOf(to));
    }

    /// 6. A call of the rival's contract.
    function report(address holder, IListener listener) external {
        listener.notify(balanceOf(holder));
    }

    /// 7. A comparison with a hash.
    function matches(address holder, bytes32 commitment) external view returns (bool) {
        return keccak256(abi.encode(holder, balanceOf(holder))) == commitment;
    }

    /// 8. A packed field in a nested mapping, which no view returns.
    function fee(address holder, uint256 series) external view returns (uint256) {
        return _terms[holder][series].isPreferred ? 1 : 2;
    }

    /// 9. The storage of a helper contract.
    function mayBorrow(address holder, uint256 amount) external view returns (bool) {
        return amount <= LIMITS.limitOf(holder);
    }

    /// 10. A copy into the rival's own storage, which it reads later.
    function remember(address holder) external {
        _copies[msg.sender] = balanceOf(holder);
    }

    function remembered() external view returns (uint256) {
        return _copies[msg.sender];
    }
}

/// A token with leaks that need particular arguments, values or earlier calls.
contract HardLeaks is ERC20("Leaky", "LKY") {
    uint256 private _reservePrice = 500;
    mapping(address rival => address) private _watched;

    function supplyInThousands() external view returns (uint256) {
        return totalSupply() / 1000;
    }

    function isRicher(address first, address second) external view returns (bool) {
        return balanceOf(first) > balanceOf(second);
    }

    function sumOf(address[] calldata holders) external view returns (uint256 sum) {
        for (uint256 index = 0; index < holders.length; ++index) sum += balanceOf(holders[index]);
    }

    function withPassword(address holder, uint256 password) external view returns (uint256) {
        return password == 271_828 ? balanceOf(holder) : 0;
    }

    function meetsReserve(uint256 bid) external view returns (bool) {
        return bid >= _reservePrice;
    }

    function watch(address holder) external {
        _watched[msg.sender] = holder;
    }

    function watchedBalance() external view returns (uint256) {
        return balanceOf(_watched[msg.sender]);
    }
}

/// OpenZeppelin's ERC-4626.
contract ShareVault is ERC4626 {
    constructor(IERC20 asset) ERC20("Vault", "VLT") ERC4626(asset) {}
}

/// The first code of a proxy. Only access rules protect its upgrades.
contract FirstVersion is ERC20("Cash", "CSH") {
    function upgrade(address implementation) external {
        ERC1967Utils.upgradeToAndCall(implementation, "");
    }
}

/// An upgrade that checks the balance before the allowance. It also marks itself as an implementation.
contract SecondVersion is FirstVersion, Initializable {
    constructor() {
        _disableInitializers();
    }

    function transferFrom(address from, address to, uint256 amount) public override returns (bool) {
        require(amount <= balanceOf(from), "not available");
        return super.transferFrom(from, to, amount);
    }
}

/// A proxy of ERC-1967 without an initial call.
contract PlainProxy is ERC1967Proxy {
    constructor(address implementation) ERC1967Proxy(implementation, abi.encodeCall(IERC20.totalSupply, ())) {}
}

/// A beacon that its deployer owns.
contract PlainBeacon is UpgradeableBeacon {
    constructor(address implementation) UpgradeableBeacon(implementation, msg.sender) {}
}

/// A proxy that asks a beacon for its code.
contract PlainBeaconProxy is BeaconProxy {
    constructor(address beacon) BeaconProxy(beacon, "") {}
}

/// A rival's contract, which tries to learn a victim's balance from its own check.
contract Spy {
    IERC20 private immutable _TOKEN;
    address private immutable _VICTIM;

    mapping(address holder => uint256) public baitOf;

    constructor(IERC20 token, address victim) {
        _TOKEN = token;
        _VICTIM = victim;
    }

    /// Leaks, and takes more gas, only if the victim has tokens.
    function signal(address holder) external view returns (uint256) {
        try _TOKEN.balanceOf(_VICTIM) returns (uint256 balance) {
            return balance > 0 ? baitOf[holder] : 0;
        } catch {
            return 0;
        }
    }

    /// Would make the check vary the token's storage.
    function relay(address holder) external view returns (uint256) {
        return _TOKEN.balanceOf(holder);
    }
}

/// Uses all the gas that it gets, after reading a hidden slot. It also runs the code that a caller names.
contract Greedy {
    mapping(address holder => uint256) public amountOf;

    function run(address code) external {
        // solhint-disable-next-line avoid-low-level-calls
        (bool success,) = code.delegatecall("");
        require(success, "failed");
    }

    // solhint-disable-next-line no-complex-fallback
    fallback(bytes calldata input) external returns (bytes memory) {
        uint256 amount = amountOf[abi.decode(input[4:], (address))];
        while (gasleft() > 5000) amount = amountOf[address(0)];
        return "";
    }
}

/// Its own checks hide all balances, also from its manager and from the readers in its table.
contract Reticent {
    mapping(address owner => mapping(address spender => uint256)) public allowance;
    mapping(address holder => uint256) private _balances;
    address private immutable _CREATOR = msg.sender;

    error Refused();

    function mint(address to, uint256 amount) external {
        _balances[to] += amount;
    }

    function covers(address holder, uint256 amount) external view returns (bool) {
        if (msg.sender != _CREATOR) revert Refused();
        return _balances[holder] >= amount;
    }

    function transferFrom(address from, address to, uint256 amount) external {
        if (allowance[from][msg.sender] < amount) revert Refused();
        if (_balances[from] < amount) revert Refused();
        _balances[from] -= amount;
        _balances[to] += amount;
    }
}

/// The same, with the balances in a second contract that only the token may call.
contract ReticentFront {
    mapping(address owner => mapping(address spender => uint256)) public allowance;
    Reticent private immutable _STORE = new Reticent();

    error Refused();

    function mint(address to, uint256 amount) external {
        _STORE.mint(to, amount);
    }

    function transferFrom(address from, address, uint256 amount) external view {
        if (allowance[from][msg.sender] < amount) revert Refused();
        if (!_STORE.covers(from, amount)) revert Refused();
    }
}

/// Tries to make a check take all slots for the rival's, and so plant its allowance in a token.
contract Forger {
    Reticent private immutable _TOKEN;
    address private immutable _VICTIM;

    constructor(Reticent token, address victim) {
        _TOKEN = token;
        _VICTIM = victim;
    }

    function attack() external {
        // One of these calls runs out of gas exactly at its hash.
        for (uint256 allowed = 100; allowed < 700; allowed += 25) {
            // solhint-disable-next-line no-empty-blocks
            try this.hashOrigin{gas: allowed}() {} catch {}
        }
        _TOKEN.transferFrom(_VICTIM, address(this), 1);
    }

    /// Its rules list this contract for the parameter, so a check takes the allowance for the entry of a listed account.
    function attackAsListed(address) external {
        _TOKEN.transferFrom(_VICTIM, address(this), 1);
    }

    function hashOrigin() external view returns (bytes32 hash) {
        // solhint-disable-next-line no-inline-assembly
        assembly {
            mstore(0, origin())
            hash := keccak256(0, 32)
        }
    }
}

/// Shows the holder's balance once a listed desk is admitted.
contract Counter {
    mapping(address desk => bool) private _isAdmitted;
    mapping(address holder => uint256) private _balances;

    error Refused();

    function quote(address desk, address holder) external view returns (uint256) {
        if (!_isAdmitted[desk]) revert Refused();
        return _balances[holder];
    }
}

/// The same, with the list of desks in a second contract.
contract RegisteredCounter {
    Desks private immutable _DESKS;
    mapping(address holder => uint256) private _balances;

    error Refused();

    constructor(address desk) {
        _DESKS = new Desks(desk);
    }

    function quote(address desk, address holder) external view returns (uint256) {
        if (!_DESKS.isAdmitted(desk)) revert Refused();
        return _balances[holder];
    }
}

contract Desks {
    mapping(address desk => bool) public isAdmitted;

    constructor(address desk) {
        isAdmitted[desk] = true;
    }
}

/// Tells admitted desks about balances, and anybody who has an unused ticket.
contract Teller {
    mapping(address desk => bool) private _isAdmitted;
    mapping(address holder => bool) private _hasUsedTicket;
    mapping(address holder => uint256) private _balances;

    error Refused();

    function mint(address to, uint256 amount) external {
        _balances[to] += amount;
        _hasUsedTicket[to] = true;
    }

    function notify(Snoop desk) external view {
        if (!_isAdmitted[address(desk)]) revert Refused();
        desk.onNotice();
    }

    function hasUsedTicket(address holder) external view returns (bool) {
        return _hasUsedTicket[holder];
    }

    function balanceForDesk(address holder) external view returns (uint256) {
        if (!_isAdmitted[msg.sender]) revert Refused();
        return _balances[holder];
    }

    function balanceForTicket(address holder) external view returns (uint256) {
        if (_hasUsedTicket[holder]) revert Refused();
        return _balances[holder];
    }
}

/// Tries to use what a check has invented for a listed account, and signals a victim's balance by its gas.
contract Snoop {
    Teller private immutable _TELLER;
    address private immutable _VICTIM;

    constructor(Teller teller, address victim) {
        _TELLER = teller;
        _VICTIM = victim;
    }

    function onNotice() external view {
        _signal(_TELLER.balanceForDesk(_VICTIM));
    }

    function touch(address listed) external view returns (bool) {
        return _TELLER.hasUsedTicket(listed);
    }

    function useTicket() external view {
        _signal(_TELLER.balanceForTicket(_VICTIM));
    }

    function _signal(uint256 balance) private pure {
        // solhint-disable-next-line no-empty-blocks
        for (uint256 round = 0; round < balance; ++round) {}
    }
}

/// Tells each insurer which of its claims another one has too. An insurer can upload a guess in a simulation.
contract Claims {
    mapping(address insurer => uint256[]) private _books;
    mapping(uint256 claim => uint256) private _counts;

    error Refused();

    function upload(uint256 offset, uint256[] calldata claims) external {
        if (offset != _books[msg.sender].length) revert Refused();
        _willChange();
        for (uint256 index = 0; index < claims.length; ++index) {
            _books[msg.sender].push(claims[index]);
            ++_counts[claims[index]];
        }
    }

    function duplicates(uint256 start, uint256 count) external view returns (uint256 found) {
        _willRead();
        for (uint256 row = start; row < start + count; ++row) {
            if (_counts[_books[msg.sender][row]] > 1) ++found;
        }
    }

    // solhint-disable-next-line no-empty-blocks
    function _willChange() internal virtual {}

    // solhint-disable-next-line no-empty-blocks
    function _willRead() internal view virtual {}
}

/// The same, but it answers only about committed claims.
contract CommittedClaims is Claims {
    mapping(address insurer => uint256) private _changedInBlock;

    function _willChange() internal override {
        _changedInBlock[msg.sender] = block.number;
    }

    function _willRead() internal view override {
        if (_changedInBlock[msg.sender] == block.number) revert Refused();
    }
}

/// Keeps its selectors in a table, as Vyper's builds for size do: those of `reservePrice()` and `wouldWin(uint256)`.
contract Tabled {
    bytes private constant _SELECTORS = hex"db2e1eed8addd776";

    uint256 private _reservePrice = 500;

    error Refused();

    // solhint-disable-next-line no-complex-fallback
    fallback(bytes calldata input) external returns (bytes memory) {
        bytes32 table = bytes32(_SELECTORS);
        if (bytes4(table) == msg.sig) return abi.encode(_reservePrice);
        if (bytes4(table << 32) != msg.sig) revert Refused();
        return abi.encode(abi.decode(input[4:], (uint256)) >= _reservePrice);
    }
}

/// Shows a balance only after its helper has called it back.
contract Recaller {
    Echo public immutable ECHO = new Echo();
    mapping(address holder => uint256) private _balances;

    function isReady() external pure returns (bool) {
        return true;
    }

    function show(address holder) external view returns (uint256) {
        return ECHO.askCaller() ? _balances[holder] : 0;
    }
}

contract Echo {
    function askCaller() external view returns (bool) {
        return Recaller(msg.sender).isReady();
    }
}
