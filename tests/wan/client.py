"""A small client of one node. Clients are next to their node: only peers use the links."""

import http.client
import json
import os
import socket
import ssl
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Response:
    """If no response arrives, `status` is 0, and `body` has the error."""

    status: int
    body: bytes
    txid: str | None = None

    def is_ok(self) -> bool:
        return self.status == 200

    def json(self) -> Any:
        return json.loads(self.body)


class Client:
    """One connection, which the next request opens again after an error. The client never retries."""

    def __init__(self, port: int, tls: ssl.SSLContext, timeout: float) -> None:
        self.connection = http.client.HTTPSConnection("127.0.0.1", port, context=tls, timeout=timeout)

    def request(
        self, method: str, path: str, body: bytes | None = None, headers: dict[str, str] | None = None
    ) -> Response:
        try:
            if self.connection.sock is None:
                self.connect()
            self.connection.request(method, path, body, headers or {})
            response = self.connection.getresponse()
            return Response(response.status, response.read(), response.getheader("synod-txid"))
        except (OSError, http.client.HTTPException) as error:
            self.close()
            return Response(0, repr(error).encode())

    def put(self, key: int, value: bytes, request_id: str | None = None) -> Response:
        return self.request("PUT", f"/app/log/{key}", value, {"synod-request-id": request_id} if request_id else {})

    def new_request_id(self) -> str | None:
        """None if the node cannot confirm its last transaction."""
        response = self.request("GET", "/node/commit", headers={"synod-consistency": "linearizable"})
        if not response.is_ok() or response.txid is None:
            return None
        return f"{os.urandom(16).hex()}-{response.txid}"

    def get(self, key: int, *, linearizable: bool = True) -> Response:
        headers = {"synod-consistency": "linearizable"} if linearizable else {}
        return self.request("GET", f"/app/log/{key}", headers=headers)

    def ethereum(self, method: str, *parameters: object) -> Response:
        return self.request("POST", "/app/evm/main", json_rpc(method, *parameters).encode())

    def connect(self) -> None:
        self.connection.connect()
        self.connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def close(self) -> None:
        self.connection.close()


def json_rpc(method: str, *parameters: object) -> str:
    return json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters})
