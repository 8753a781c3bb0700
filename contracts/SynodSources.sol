// SPDX-License-Identifier: Apache-2.0
pragma solidity >=0.8.20 <0.10.0;

/// @title The predeployed contract that takes questions to the outside world
interface ISources {
    enum Method { Get, Post, Put, Delete }

    /// @notice How a question has ended. Only `Answered` has a value. Only a write with a key can be `Unknown`.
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
        CredentialEchoed,
        Unknown
    }

    /// @param id What `ask` has returned.
    /// @param status The HTTP status; 0 without a response.
    /// @param time When the response arrived, in seconds since 1970.
    /// @param value A JSON string without its quotes and escapes, or any other value as the server has written it.
    /// @param isNumber Whether `value` is a decimal number whose magnitude is below 5.7e58, or 1.7e20 before revision 3.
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
    /// @param path Path and query, percent-encoded; at most 2,048 bytes. That of a write may end in "#" and a key.
    /// @param body For `Post` and `Put`: JSON, unless the source has another `content_type`; at most 4,096 bytes.
    /// @param pointer Selects a value, such as "/rates/USD" (RFC 6901) or an XPath. The empty one selects the whole body.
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

    /// @dev Posts `body`. If the outcome is `Unknown`, call this in a later transaction with the same arguments: the server then
    /// gets the same `Idempotency-Key`. With another path or body, it is another write. This needs protocol 6.
    /// After half of the source's `idempotency_key_seconds`, nodes send no repetition, and the outcome stays `Unknown`. Before
    /// revision 4, the contract must store the time of the first call, and stop by itself.
    /// @param key Names this write among those of the contract, such as the number of an order.
    function _postWithKey(string memory source, string memory path, bytes memory body, string memory pointer, uint256 key)
        internal
        returns (bytes32 id)
    {
        // A path must be text, so each half of a byte becomes a letter.
        bytes memory letters = new bytes(64);
        for (uint256 place = 0; place < 64; place++) {
            letters[place] = bytes1(uint8(0x61 + ((key >> (4 * place)) & 15)));
        }
        return SOURCES.ask(source, ISources.Method.Post, string.concat(path, "#", string(letters)), body, pointer);
    }

    /// @dev Check `answer.outcome` first. Answers may arrive in another order than their questions.
    function _onAnswer(ISources.Answer calldata answer) internal virtual;
}
