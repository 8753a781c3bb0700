"""Hooks for schemathesis: the findings that have an explanation, and real values that let requests reach the nodes."""

import atexit
import os
import re
from collections import Counter
from pathlib import Path

import requests
import schemathesis
from schemathesis.openapi.checks import RejectedPositiveData, UseAfterFree

# Refusals of requests that match the document, as "STATUS CODE: MESSAGE". Any other finding fails the run.
EXPLAINED = {
    "actions and rules are free objects, and statements are opaque": r"422 StatementNotValid: ",
    "an expiry must fit the time of the ledger": r"422 ExpiryOutOfRange: ",
    "the generator repeats request IDs": r"422 RequestIdReused: ",
    "with the encoding base64, a message must be base64": r"400 RequestNotValid: expected base64",
    "JSON Schema counts 1.0 as an integer, and the gateway does not": r"400 RequestNotValid: .*floating point",
    "cursors come from the network, and filters name its parts": r"400 QueryNotValid: |409 Cursor",
    "two parameters exclude each other": r"400 RequestNotValid: a shared message has no author",
    "the content of a deleted payload is gone": r"410 PayloadDeleted: ",
    "a name must be that of an actor or a group": (
        r"400 RequestNotValid: (there is no actor |.* does not match ..a-z0-9-)"
    ),
}

CERTIFICATE = Path(os.environ["SYNOD_DIR"], "members/member-1.crt").read_text()
ACTOR = requests.get(f"{os.environ['MEMBER_1_URL']}/v1/constitution", timeout=60).json()["actor"]
counts = Counter()


@schemathesis.hook
def filter_failure(_context, failure, case, response):
    if isinstance(failure, UseAfterFree) and case.path == "/v1/payloads/{id}" and response.json().get("deleted_by"):
        counts["the record of a deleted payload stays"] += 1
        return False
    if isinstance(failure, UseAfterFree) and case.path == "/v1/payloads/{id}/erasure":
        counts["an erasure is confirmed after the deletion"] += 1
        return False
    if isinstance(failure, RejectedPositiveData) and response.content.startswith(b'{"error"'):
        refusal = "{} {code}: {message}".format(response.status_code, **response.json()["error"])
        for explanation, pattern in EXPLAINED.items():
            if re.match(pattern, refusal):
                counts[explanation] += 1
                return False
    return True


def with_current_expiry(request_id: str) -> str:
    """Only the digits of an ID are random. Its expiry must come from the gateway."""
    issued: str = requests.get(f"{os.environ['MEMBER_1_URL']}/v1/expiry", timeout=60).json()["request_id"]
    return request_id[:32] + issued[32:]


@schemathesis.hook
def before_call(_context, case, _options):
    if not case.meta.generation.mode.is_positive:
        return
    for part in (case.query, case.body):
        if isinstance(part, dict) and part.get("request_id"):
            part["request_id"] = with_current_expiry(part["request_id"])
    if case.path == "/v1/events":
        # Otherwise, each of these requests waits for up to 25 s.
        case.query = {"after": "0", **(case.query or {}), "wait": 1}
    elif case.path == "/v1/changes":
        case.query = {**(case.query or {}), "wait": 0}
    elif case.path == "/v1/statements/prepare" and case.body["certificates"]:
        case.body["certificates"] = CERTIFICATE
    elif case.path == "/v1/payloads" and case.method.upper() == "POST" and len(case.body["holders"]) == 1:
        case.body["holders"] = [ACTOR]


@atexit.register
def report():
    for explanation, count in counts.most_common():
        print(f"{count:6} explained: {explanation}")
