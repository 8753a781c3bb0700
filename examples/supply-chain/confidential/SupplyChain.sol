// SPDX-License-Identifier: Apache-2.0
pragma solidity >=0.8.28 <0.10.0;

import {SynodAccess} from "@synod/contracts/SynodAccess.sol";

/// Tracks shipments from the supplier's booking through customs to delivery.
contract SupplyChain is SynodAccess {
    enum Status { Unknown, Booked, InTransit, Cleared, Delivered }

    struct Route { string number; string origin; string destination; }
    struct Freight { uint256 weightKg; uint256 chargeEur; }
    struct Declaration { string goods; string tariffCode; }
    struct Sale { string buyer; uint256 priceEur; }

    struct Shipment {
        address supplier;
        address carrier;
        Status status;
        Route route;
        Freight freight;
        Declaration declaration;
        Sale sale;
    }

    address public immutable customs;
    mapping(bytes32 id => Shipment) private shipments;

    event StatusChanged(bytes32 indexed id, address indexed by, Status status);

    constructor(address customsOffice) {
        customs = customsOffice;
    }

    /// Books a shipment with the caller as its supplier. Each supplier chooses its own shipment numbers.
    function book(address carrier, Route memory route, Freight memory freight, Declaration memory declaration, Sale memory sale)
        external
    {
        bytes32 id = keccak256(abi.encode(msg.sender, route.number));
        require(shipments[id].status == Status.Unknown, "this shipment number is already in use");
        shipments[id] = Shipment(msg.sender, carrier, Status.Booked, route, freight, declaration, sale);
        emit StatusChanged(id, msg.sender, Status.Booked);
    }

    function pickUp(bytes32 id) external {
        advance(id, shipments[id].carrier, Status.Booked, Status.InTransit);
    }

    function clear(bytes32 id) external {
        advance(id, customs, Status.InTransit, Status.Cleared);
    }

    function deliver(bytes32 id) external {
        advance(id, shipments[id].carrier, Status.Cleared, Status.Delivered);
    }

    function routeOf(bytes32 id) external view returns (Route memory) {
        require(isParty(id, caller()), ReadDenied());
        return shipments[id].route;
    }

    function freightOf(bytes32 id) external view returns (Freight memory) {
        require(caller() == shipments[id].supplier || caller() == shipments[id].carrier, ReadDenied());
        return shipments[id].freight;
    }

    function declarationOf(bytes32 id) external view returns (Declaration memory) {
        require(caller() == shipments[id].supplier || caller() == customs, ReadDenied());
        return shipments[id].declaration;
    }

    function saleOf(bytes32 id) external view returns (Sale memory) {
        require(caller() == shipments[id].supplier, ReadDenied());
        return shipments[id].sale;
    }

    function advance(bytes32 id, address responsible, Status from, Status to) private {
        require(isParty(id, caller()), ReadDenied()); // Errors must not show that a shipment exists.
        require(msg.sender == responsible, "another party is responsible for this step");
        require(shipments[id].status == from, "the shipment is not ready for this step");
        shipments[id].status = to;
        emit StatusChanged(id, msg.sender, to);
    }

    /// Nodes call this rule before they show an event. The second topic is the shipment's ID.
    function _canReadEvent(address reader, bytes32, bytes32[] calldata topics, bytes32)
        internal view override returns (bool)
    {
        return isParty(topics[1], reader);
    }

    function isParty(bytes32 id, address account) private view returns (bool) {
        return account == shipments[id].supplier || account == shipments[id].carrier || account == customs;
    }

    /// Privacy groups can call from the zero address, which would match the parties of an unused ID.
    function caller() private view returns (address) {
        require(msg.sender != address(0), ReadDenied());
        return msg.sender;
    }
}
