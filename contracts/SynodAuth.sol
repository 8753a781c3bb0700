// SPDX-License-Identifier: Apache-2.0
pragma solidity >=0.8.20 <0.10.0;

/// @title Authenticates readers inside a contract, without a login
/// @notice A view takes a `ReadProof` as an argument and passes it to `_authenticate`. The proof is an EIP-712
/// signature for one contract on one chain.
/// @dev Every holder of a proof can use it repeatedly. So never authorise a change of state with a proof.
abstract contract SynodAuth {
    /// A signature of `reader`. `expiry` is in seconds since 1970.
    struct ReadProof {
        address reader;
        uint64 expiry;
        uint8 v;
        bytes32 r;
        bytes32 s;
    }

    bytes32 private constant DOMAIN_TYPE =
        keccak256("EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)");
    bytes32 private constant PROOF_TYPE = keccak256("ReadProof(address reader,uint64 expiry)");

    /// Proofs cannot be revoked, so they have the same maximum lifetime as logins.
    uint256 private constant LIFETIME_MAX = 24 hours;

    /// The expiry has passed.
    error ProofExpired();

    /// The expiry is more than 24 hours ahead.
    error ProofLifetimeTooLong();

    /// The reader did not sign this proof for this contract and chain.
    error ProofInvalid();

    /// Returns the account that signed `proof`, which is never the zero address. Reverts if the proof is not valid now.
    function _authenticate(ReadProof calldata proof) internal view returns (address reader) {
        if (proof.expiry <= block.timestamp) revert ProofExpired();
        if (proof.expiry > block.timestamp + LIFETIME_MAX) revert ProofLifetimeTooLong();

        bytes32 domain =
            keccak256(abi.encode(DOMAIN_TYPE, keccak256("SynodAuth"), keccak256("1"), block.chainid, address(this)));
        bytes32 message = keccak256(abi.encode(PROOF_TYPE, proof.reader, proof.expiry));
        // Signature malleability is harmless here, because proofs are reusable.
        reader = ecrecover(keccak256(abi.encodePacked("\x19\x01", domain, message)), proof.v, proof.r, proof.s);
        if (reader == address(0) || reader != proof.reader) revert ProofInvalid();
    }
}
