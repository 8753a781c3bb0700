// SPDX-License-Identifier: Apache-2.0
pragma solidity >=0.8.20 <0.10.0;

import {SynodAccess} from "@synod/contracts/SynodAccess.sol";
import {ISources, SynodSources} from "@synod/contracts/SynodSources.sol";

/// @title Pays an invoice in euros when the carrier reports delivery, at that day's exchange rate
/// @notice The buyer deploys it with the cover. One ether stands for one dollar.
contract LetterOfCredit is SynodAccess, SynodSources {
    address payable private immutable BUYER;
    address payable private immutable SELLER;
    uint256 private immutable EUROS;
    uint256 private immutable EXPIRY;

    string private shipment;
    /// The day of delivery, once the carrier has reported it.
    string private day;
    /// The open question, if there is one.
    bytes32 private question;
    bool private isClosed;

    event Waiting(ISources.Outcome outcome);
    event Paid(string day, uint256 rate, uint256 dollars);

    error NotAllowed();
    error TransferFailed();

    constructor(address payable seller, string memory shipmentNumber, uint256 euros, uint256 expiry) payable {
        (BUYER, SELLER, shipment, EUROS, EXPIRY) = (payable(msg.sender), seller, shipmentNumber, euros, expiry);
    }

    /// @notice The seller asks for payment, and may do so again after `Waiting`.
    function claim() external {
        if (msg.sender != SELLER || isClosed || block.timestamp > EXPIRY) revert NotAllowed();
        _askNext();
    }

    /// @notice The buyer takes back what is left after the payment, or all after the expiry.
    function reclaim() external {
        if (msg.sender != BUYER || !(isClosed || block.timestamp > EXPIRY + 1 days)) revert NotAllowed();
        isClosed = true;
        _send(BUYER, address(this).balance);
    }

    function _askNext() private {
        question = bytes(day).length == 0
            ? _get("carrier", string.concat("/v1/shipments/", shipment), "/deliveredOn")
            : _get("rates", string.concat("/v1/", day, "?base=EUR"), "/rates/USD");
    }

    function _onAnswer(ISources.Answer calldata answer) internal override {
        if (answer.id != question || isClosed) return;
        // Until the delivery, the carrier has `null` in place of a date.
        if (bytes(day).length == 0 && answer.value.length == bytes("2026-12-28").length) {
            day = string(answer.value);
            _askNext();
        } else if (bytes(day).length > 0 && answer.number > 0) {
            _pay(uint256(answer.number));
        } else {
            delete day;
            emit Waiting(answer.outcome);
        }
    }

    function _pay(uint256 rate) private {
        uint256 dollars = EUROS * rate < address(this).balance ? EUROS * rate : address(this).balance;
        isClosed = true;
        emit Paid(day, rate, dollars);
        _send(SELLER, dollars);
    }

    function _send(address payable to, uint256 amount) private {
        (bool sent,) = to.call{value: amount}("");
        if (!sent) revert TransferFailed();
    }

    function _canReadEvent(address reader, bytes32, bytes32[] calldata, bytes32) internal view override returns (bool) {
        return reader == BUYER || reader == SELLER;
    }
}
