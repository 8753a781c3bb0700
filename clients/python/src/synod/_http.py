"""Requests to a gateway. Its URL can contain a token, so no error names the URL or keeps an error of urllib3."""

import base64
import dataclasses
import functools
import json
import re
import socket
import ssl
import struct
import sys
import time
import types
import typing
from collections.abc import Callable, Iterator
from secrets import token_hex
from typing import Any, TypeVar
from urllib.parse import urlencode

import urllib3

from ._error import Reason, SynodError

T = TypeVar("T")


class Http:
    def __init__(
        self, url: str, token: str | Callable[[], str] | None, timeout: float, tls: ssl.SSLContext | None
    ) -> None:
        self._url = url.strip().rstrip("/")
        if not re.fullmatch(r"https?://[^/?#@\s]+(/[^?#\s]*)?", self._url, re.IGNORECASE):
            hint = "use a URL such as http://127.0.0.1:8545, without a user or a query"
            raise SynodError("ArgumentNotValid", "the gateway's URL is invalid", hint)
        if not timeout > 0:
            raise SynodError("ArgumentNotValid", "the timeout must be positive")
        self.origin = "/".join(self._url.split("/")[:3])
        self._token = token
        self._timeout = timeout
        # Without urllib3's retries, which would also follow redirects.
        self._pool = urllib3.PoolManager(
            ssl_context=tls, retries=False, maxsize=_IDLE_CONNECTIONS_MAX, socket_options=_socket_options()
        )
        # What follows the random digits in the gateway's last request ID, and when it arrived.
        self._expiry: tuple[str, float] | None = None

    def close(self) -> None:
        self._pool.clear()

    def call(
        self, result: type[T], method: str, path: str, body: object = None, field: str | None = None, **query: Any
    ) -> T:
        """Returns the response, or its `field`, as a `result`. Parameters that are None are left out.

        Any request may be repeated, so a write must have a `request_id`, in its query or its body.
        """
        query = {name: value for name, value in query.items() if value is not None}
        start = time.monotonic()
        token = (self._token() if callable(self._token) else self._token or "").strip()
        if not re.fullmatch(r"[!-~]*", token):
            raise SynodError("ArgumentNotValid", "the token has characters that a header cannot carry")
        request_id = query.get("request_id") or (body.get("request_id") if isinstance(body, dict) else None)
        in_url = [part for part in self._url.split("/")[3:] if len(part) >= _TOKEN_SIZE_MIN]
        # Only JSON-RPC has paths outside the JSON API.
        absolute = path if path.startswith("/") else f"/v1/{path}"
        url = f"{self._url}{absolute}?{urlencode(query)}".removesuffix("?")
        headers = {"authorization": f"Bearer {token}"} if token else {}
        data = None if body is None else json.dumps(body, ensure_ascii=False).encode()
        if data:
            headers["content-type"] = "application/json"
        wait = max(query.get("wait", 0), 0)
        attempts = _Attempts(start, self._timeout, wait, len(data or b""))
        is_uncertain = False
        for limit in attempts:
            try:
                response = self._pool.request(method, url, body=data, headers=headers, timeout=limit, redirect=False)
                if response.status == 200:
                    document = json.loads(response.data)
                    return typing.cast(T, _load(result, document[field] if field else document))
                failure = _refusal(response, [token, query.get("login", ""), *in_url])
            except urllib3.exceptions.HTTPError as error:
                failure = _failure(error)
                # The idle connections are probably dead too.
                self._pool.clear()
            except (ValueError, KeyError, TypeError):
                failure = SynodError("InvalidResponse", "the response is not that of the API", _CHECK_URL, 200)
            # The refusal of a retry says nothing about an earlier attempt.
            is_uncertain |= not 300 <= (failure.status or 0) < 500 or failure.code == "RequestIdReused"
            is_temporary = failure.code == "ConnectionFailed" or failure.status in (502, 503, 504)
            if failure.code == "Timeout":
                attempts.note_silence()
            elif failure.code == "RequestExpired" or not is_temporary:
                break
        if request_id and is_uncertain:
            failure.may_have_run = True
            failure.request_id = request_id
            failure.hint = _MAY_HAVE_RUN + (failure.hint or _CHECK_URL).removeprefix(_MAY_HAVE_RUN)
        raise failure

    def new_request_id(self) -> str:
        """Random digits with the gateway's latest expiry. The clock decides only when to ask the gateway again."""
        known = self._expiry
        # Unlike `time.monotonic`, this clock goes on while the machine sleeps.
        if known is None or not 0 <= time.time() - known[1] <= _EXPIRY_SECONDS_MAX:
            known = self._ask_for_expiry(), time.time()
            self._expiry = known
        return f"{token_hex(16)}-{known[0]}"

    def _ask_for_expiry(self) -> str:
        try:
            issued = self.call(str, "GET", "expiry", field="request_id")
        except SynodError as error:
            if error.status in (200, 404):
                error.hint = "check the gateway's URL, and that the gateway has release 0.4.0 or later"
            raise
        return issued.partition("-")[2]


class _Attempts:
    """Yields the timeout of each attempt, and pauses between them.

    A dead connection looks like a slow gateway. So silence ends an attempt, and the next one is more patient.
    """

    def __init__(self, start: float, timeout: float, wait: float, body_size: int) -> None:
        self._ends_at = start + timeout + wait
        self._retries_end_at = start + min(timeout, _RETRY_SECONDS_MAX) + wait
        self._wait = wait
        self._sending = body_size / _BYTES_PER_SECOND_MIN
        self._silence = _SILENCE_SECONDS_FIRST

    def note_silence(self) -> None:
        self._silence *= 2

    def __iter__(self) -> Iterator[urllib3.Timeout]:
        for pause in _PAUSES:
            yield self._limit(may_retry=True)
            time.sleep(max(0, min(pause, self._ends_at - time.monotonic())))
            if time.monotonic() >= self._retries_end_at:
                return
        yield self._limit(may_retry=False)

    def _limit(self, may_retry: bool) -> urllib3.Timeout:
        now = time.monotonic()
        remaining = max(self._ends_at - now, _ATTEMPT_SECONDS_MIN)
        patience = self._silence + self._wait + self._sending
        # For urllib3, sending is a part of connecting.
        connect = _CONNECT_SECONDS_MAX + self._sending
        # A slow request must keep most of its time for one attempt.
        if may_retry and now + patience < self._retries_end_at and 4 * self._silence + self._wait <= remaining:
            return urllib3.Timeout(total=patience, connect=connect)
        return urllib3.Timeout(total=remaining, connect=connect)


def _socket_options() -> list[tuple[int, int, int | bytes]]:
    # Closing resets a connection. Otherwise the kernel would go on sending a request that was abandoned.
    no_linger = struct.pack("HH" if sys.platform == "win32" else "ii", 1, 0)
    options: list[tuple[int, int, int | bytes]] = [
        (socket.IPPROTO_TCP, socket.TCP_NODELAY, 1),
        (socket.SOL_SOCKET, socket.SO_LINGER, no_linger),
        (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    ]
    known = [(getattr(socket, name), value) for name, value in _KEEP_ALIVE.items() if hasattr(socket, name)]
    return options + [(socket.IPPROTO_TCP, option, value) for option, value in known]


def _failure(error: urllib3.exceptions.HTTPError) -> SynodError:
    # For urllib3, a refused connection is a kind of timeout.
    is_refused = isinstance(error, urllib3.exceptions.NewConnectionError)
    if isinstance(error, urllib3.exceptions.TimeoutError) and not is_refused:
        return SynodError("Timeout", "the gateway has not responded in time", _CHECK_URL)
    message = f"the connection to the gateway has failed: {type(error).__name__}"
    return SynodError("ConnectionFailed", message, _CHECK_URL)


def _refusal(response: urllib3.BaseHTTPResponse, secrets: list[str]) -> SynodError:
    def redact(text: str) -> str:
        # The error page of a proxy may repeat the request.
        for secret in filter(None, secrets):
            text = text.replace(secret, "<redacted>")
        return text

    text = response.data.decode(errors="replace")
    try:
        error = json.loads(text)["error"]
        hint, reasons = error.get("hint"), _load(list[Reason], error.get("reasons", []))
        return SynodError(error["code"], redact(error["message"]), hint and redact(hint), response.status, reasons)
    except (ValueError, KeyError, TypeError, AttributeError):
        message, _, hint = redact(text)[:_TEXT_SIZE_MAX].strip().partition("\nhint: ")
        return SynodError("HttpError", f"status {response.status}: {message}", hint or _CHECK_URL, response.status)


def _load(kind: Any, value: Any) -> Any:
    """Converts JSON to the annotation `kind`. Fields that a later gateway adds are ignored."""
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin in (types.UnionType, typing.Union):
        return None if value is None else _load(arguments[0], value)
    if origin is list:
        return [_load(arguments[0], item) for item in value]
    if isinstance(kind, type) and dataclasses.is_dataclass(kind):
        # A missing field gets its default. Without one, the constructor raises a TypeError.
        given = {**value}
        return kind(**{name: _load(inner, given[name]) for name, inner in _fields(kind).items() if name in given})
    if kind is bytes:
        return base64.b64decode(value, validate=True)
    if kind in (str, int, bool) and not isinstance(value, kind):
        raise TypeError
    return value


_fields = functools.cache(typing.get_type_hints)

_CHECK_URL = "check the gateway's URL, and that the gateway runs"
_MAY_HAVE_RUN = "the write may have run; "
# Seconds before each retry: enough for a gateway to restart.
_PAUSES = (0.05, 0.25, 1.0, 3.0)
# The gateway's own retries may take 30 s more, and its error explains more than a timeout.
_RETRY_SECONDS_MAX = 30
# How long the first attempt waits for a response: longer than an election.
_SILENCE_SECONDS_FIRST = 5.0
# Enough for three packets that open a connection. Later ones are ever further apart, so a new attempt is quicker.
_CONNECT_SECONDS_MAX = 5.0
# The time of an attempt that begins at the last moment. urllib3 refuses a timeout of zero.
_ATTEMPT_SECONDS_MIN = 0.001
# A large body may take as long as on a line of 256 kbit/s.
_BYTES_PER_SECOND_MIN = 32_000
# Ends a connection after 11 s without a sign of life, even during the last attempt.
_KEEP_ALIVE = {"TCP_KEEPIDLE": 5, "TCP_KEEPINTVL": 2, "TCP_KEEPCNT": 3}
# How long the gateway's expiry serves for new writes, whose lifetime is shorter by as much.
_EXPIRY_SECONDS_MAX = 5
# The gateway accepts no shorter token. Shorter parts of a path are a proxy's prefix.
_TOKEN_SIZE_MIN = 16
# Enough for the gateway's own texts.
_TEXT_SIZE_MAX = 300
# For threads that share a client. More threads work too, with connections that are not kept.
_IDLE_CONNECTIONS_MAX = 32
