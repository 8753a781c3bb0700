"""Signs and submits a batch with the Python SDK, and follows its events: client.py REST_URL COMPONENT_URL."""

import hashlib
import json
import sys
from urllib.request import Request, urlopen

import asyncio_compat  # noqa: F401
from sawtooth_sdk.messaging.stream import Stream
from sawtooth_sdk.protobuf import batch_pb2, client_event_pb2, events_pb2, transaction_pb2, transaction_receipt_pb2
from sawtooth_sdk.protobuf.validator_pb2 import Message
from sawtooth_signing import CryptoFactory, create_context

rest, stream = sys.argv[1], Stream(sys.argv[2])
context = create_context("secp256k1")
signer = CryptoFactory(context).new_signer(context.new_random_private_key())
key, address = signer.get_public_key().as_hex(), "5c" + "ee" * 34


def commit(*steps):
    payload = json.dumps(steps).encode()
    header = transaction_pb2.TransactionHeader(
        family_name="script", family_version="python", outputs=[address], signer_public_key=key, batcher_public_key=key,
        payload_sha512=hashlib.sha512(payload).hexdigest()).SerializeToString()
    transaction = transaction_pb2.Transaction(header=header, header_signature=signer.sign(header), payload=payload)
    header = batch_pb2.BatchHeader(signer_public_key=key, transaction_ids=[transaction.header_signature]).SerializeToString()
    batch = batch_pb2.Batch(header=header, header_signature=signer.sign(header), transactions=[transaction])
    body = batch_pb2.BatchList(batches=[batch]).SerializeToString()
    link = json.load(urlopen(Request(f"{rest}/batches", body, {"Content-Type": "application/octet-stream"})))["link"]
    [status] = json.load(urlopen(f"{link}&wait"))["data"]
    assert status["status"] == "COMMITTED", status
    return json.load(urlopen(f"{rest}/blocks?limit=1"))["head"]


def ask(kind, request, response):
    return response.FromString(stream.send(kind, request.SerializeToString()).result(30).content)


def subscribe(subscriptions, known):
    request = client_event_pb2.ClientEventsSubscribeRequest(subscriptions=subscriptions, last_known_block_ids=known)
    return ask(Message.CLIENT_EVENTS_SUBSCRIBE_REQUEST, request, client_event_pb2.ClientEventsSubscribeResponse).status


def receive():
    return events_pb2.EventList.FromString(stream.receive().result(30).content).events


def regex(kind, name, pattern):
    filters = [events_pb2.EventFilter(key=name, match_string=pattern, filter_type=events_pb2.EventFilter.REGEX_ANY)]
    return events_pb2.EventSubscription(event_type=kind, filters=filters)


try:
    Status = client_event_pb2.ClientEventsSubscribeResponse
    assert subscribe([regex("sale", "key", "(")], []) == Status.INVALID_FILTER
    assert subscribe([], ["0" * 128]) == Status.UNKNOWN_BLOCK

    known = commit(["set", address, "known"])
    missed = commit(["set", address, "missed"], ["event", "sale", "tea"], ["event", "sale", "rum"])
    wanted = [events_pb2.EventSubscription(event_type="sawtooth/block-commit"), regex("sale", "key", "^t"),
              regex("sawtooth/state-delta", "address", "^5cee")]
    assert subscribe(wanted, [known]) == Status.OK
    block, sale, delta = events = receive()
    ids = {attribute.key: attribute.value for attribute in block.attributes}
    assert (ids["previous_block_id"], ids["block_id"], sale.data) == (known, missed, b"tea"), events
    [change] = transaction_receipt_pb2.StateChangeList.FromString(delta.data).state_changes
    assert (change.address, change.value, change.type) == (address, b"missed", change.SET), change

    commit(["delete", address])
    [change] = transaction_receipt_pb2.StateChangeList.FromString(receive()[1].data).state_changes
    assert change.type == change.DELETE, change
    request = client_event_pb2.ClientEventsGetRequest(subscriptions=wanted, block_ids=[missed])
    assert list(ask(Message.CLIENT_EVENTS_GET_REQUEST, request, client_event_pb2.ClientEventsGetResponse).events) == list(events)
finally:
    stream.close()
