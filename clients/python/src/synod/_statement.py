"""Checks a statement that a gateway has prepared, and derives the bytes to sign from it.

    18([ << {1: algorithm, 3: content type, 33: certificates, "synod.network": ID, "synod.created_at": seconds} >>,
         {}, payload, signature ])

The payload is a version byte and the fields of the body, with integers in little-endian.
"""

import cbor2

from ._error import SynodError
from ._values import digest_bytes, u64
from .models import NewStatement, PreparedStatement


def check(statement: bytes, asked: NewStatement, network: bytes | None) -> PreparedStatement:
    """Refuses a statement that differs from `asked`. The actions of a proposal and the text of a rule are not read."""
    try:
        protected, _, payload, _ = cbor2.loads(statement).value
        found = cbor2.loads(protected)
        header = {label: found[label] for label in (1, 3, 33, "synod.network", "synod.created_at")}
        algorithm = _ALGORITHMS[header[1]]
        is_canonical = cbor2.dumps(cbor2.CBORTag(18, [cbor2.dumps(header), {}, payload, b""])) == statement
    # The kinds of errors for malformed input differ between the versions of cbor2.
    except Exception:
        is_canonical = False
    if not is_canonical or not isinstance(payload, bytes):
        raise _refused("is malformed")

    kind, start, rest_size = _expected(asked)
    if header[3] != f"application/vnd.synod.{kind}":
        raise _refused(f"is not a {kind}")
    if network is not None and header["synod.network"] != network:
        raise _refused("is for another network")
    if not payload.startswith(_VERSION + start) or rest_size not in (None, len(payload) - len(_VERSION + start)):
        raise _refused(f"is not the {kind} that was asked for")
    return PreparedStatement(statement, cbor2.dumps(["Signature1", protected, b"", payload]), algorithm)


def _expected(asked: NewStatement) -> tuple[str, bytes, int | None]:
    """The kind of the statement, the start of its body, and the size of the rest if that is fixed."""
    if ballot := asked.get("ballot"):
        proposal = u64(ballot["proposal"]).to_bytes(8, "little")
        choice = b"\0" if ballot["choice"] == "accept" else b"\1"
        return "ballot", proposal + digest_bytes(ballot["digest"]) + choice, _COUNTER_SIZE
    if (withdrawal := asked.get("withdrawal")) is not None:
        return "withdrawal", u64(withdrawal).to_bytes(8, "little"), _DIGEST_SIZE
    if rule := asked.get("rule_removal"):
        return "standing-rule-removal", digest_bytes(rule), _COUNTER_SIZE
    return "proposal" if asked.get("proposal") else "standing-rule", b"", None


def _refused(reason: str) -> SynodError:
    hint = "nothing was signed; check the gateway's URL and version, and tell its operator"
    return SynodError("OtherStatement", f"the statement that the gateway has prepared {reason}", hint)


_ALGORITHMS = {-7: "ES256", -35: "ES384", -8: "EdDSA"}
_VERSION = b"\1"
_COUNTER_SIZE = 8
_DIGEST_SIZE = 32
