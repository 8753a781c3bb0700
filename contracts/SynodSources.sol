// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.20;

/// @title The predeployed contract that takes questions to the outside world
interface ISources {
    enum Method { Get, Post, Put, Delete }

    /// @notice How a question has ended. Only `Answered` has a value.
    enum Outcome {
        Answered,
        SourceUnknown,
        NotAllowed,
        Unreachable,
        CertificateRefused,
        CertificateExpired,
        TimedOut,
        TooLarge,
        Interrupted,
        Redirected,
        ServerRefused,
        ValueMissing,
        Disagreed,
        CredentialUnusable,
        CredentialEchoed
    }

    /// @param id What `ask` has returned.
    /// @param status The HTTP status; 0 without a response.
    /// @param time When the response arrived, in seconds since 1970.
    /// @param value A JSON string without its quotes and escapes, or any other value as the server has written it.
    /// @param isNumber Whether `value` is a decimal number whose magnitude is below 1.7e20.
    /// @param number That number times 1e18.
    struct Answer {
        bytes32 id;
        Outcome outcome;
        uint16 status;
        uint64 time;
        bytes value;
        bool isNumber;
        int256 number;
    }

    /// @notice Asks a source once this transaction is committed. A later transaction calls `onAnswer` of the caller.
    /// @param source The name under which members have approved the source.
    /// @param path Path and query, percent-encoded; at most 2,048 bytes.
    /// @param body JSON for `Post` and `Put`; at most 4,096 bytes.
    /// @param pointer Selects a value, such as "/rates/USD" (RFC 6901). The empty one selects the whole body.
    function ask(string calldata source, Method method, string calldata path, bytes calldata body, string calldata pointer)
        external
        returns (bytes32 id);
}

/// @title A base contract for asking sources
abstract contract SynodSources {
    ISources internal constant SOURCES = ISources(address(0x5050));

    /// @dev The sender of answers. It has no key.
    address private constant NETWORK = address(0x5051);

    error NotTheNetwork();

    /// @notice The network calls this once for each question, and does not repeat a call that reverts.
    function onAnswer(ISources.Answer calldata answer) external {
        if (msg.sender != NETWORK) revert NotTheNetwork();
        _onAnswer(answer);
    }

    /// @dev Gets the value at `pointer`: see `ISources.ask`.
    function _get(string memory source, string memory path, string memory pointer) internal returns (bytes32 id) {
        return SOURCES.ask(source, ISources.Method.Get, path, "", pointer);
    }

    /// @dev Check `answer.outcome` first. Answers may arrive in another order than their questions.
    function _onAnswer(ISources.Answer calldata answer) internal virtual;
}
