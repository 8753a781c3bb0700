// SPDX-License-Identifier: Apache-2.0
// Published suites such as ERC-3643 require 0.8.17, and must be able to import this file.
// solhint-disable-next-line compiler-version
pragma solidity >=0.8.17;

/// @dev The registry has the same address on every instance that has it.
ISynodRegistry constant SYNOD_REGISTRY = ISynodRegistry(address(0x5052));

/// @title The registry of access rules, their managers, and the readers that accounts have named
/// @notice The node implements this contract. Live instances have it from revision 3 on. Elsewhere its address has no
/// code, so each call through this interface reverts. Nodes enforce the rules only under the confidential policy.
///
/// A change applies from the next transaction on, so a simulated change grants nothing. A refusal is an `Error(string)`
/// that begins with "access rules: ". The registry refuses DELEGATECALL and calls with a value.
/// @dev A manager or a reader is an account or an organisation. Write an account as `bytes32(uint256(uint160(account)))`,
/// and an organisation as its actor ID.
interface ISynodRegistry {
    /// @notice `target` has new rules, or none if `rules` is empty. Every organisation can read this event.
    event RulesSet(address indexed target, string rules);

    /// @notice `target` has a new manager, or none if `manager` is zero. Every organisation can read this event.
    event ManagerSet(address indexed target, bytes32 manager);

    /// @notice `account` has named or removed a reader. Only the account and its named readers can read this event.
    event ReaderSet(address indexed account, bytes32 indexed reader, uint64 until);

    /// @notice Replaces the access rules of `target`. The caller must be its manager, and members must not have set its
    /// rules by vote. A contract manages itself in its constructor, and later if it has not got another manager.
    /// @dev This costs 300,000 gas, and 100 more for each byte of the input. The registry does not compare the rules with
    /// the code of `target`, so check them with the JSON-RPC method `access_prepareRules` first.
    /// @param rules JSON, for example `{"preset": "erc20", "readers": ["0x..."]}`. An empty text removes the rules.
    function setRules(address target, string calldata rules) external;

    /// @notice Hands `target` to another manager. The caller must be its present manager.
    /// @param manager An account or an organisation. With zero, only a vote can change the rules from then on.
    function setManager(address target, bytes32 manager) external;

    /// @notice Lets `reader` stand in for the caller wherever a rule admits the caller as the account in an argument or
    /// an event. If the caller is a contract that manages itself, and members have not set its rules, `reader` also
    /// passes all of that contract's own rules. A named reader cannot pass these rights on. A contract without a
    /// manager can only remove readers.
    /// @param reader An account or an organisation.
    /// @param until When the right expires, in seconds since 1970. Zero removes the reader.
    function setReader(bytes32 reader, uint64 until) external;

    /// @notice Whether `account` has named `tx.origin` or the asking organisation as its reader, or that organisation is
    /// a regulator whose scope includes the calling contract. An account is not its own named reader.
    /// @dev Trust the result only if `msg.sender == tx.origin`. Otherwise, each contract that a reader calls would have
    /// the reader's rights. From revision 4 on, the organisation counts only if the transaction calls the asking contract
    /// directly. The price is the same for both results.
    function mayReadFor(address account) external view returns (bool);
}
