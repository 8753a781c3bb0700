"""A client of one node."""

import http.client
import json
import ssl
import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit


class Node:
    """One connection to the first node in a network file, as the identity that the file names."""

    def __init__(self, network_file: Path) -> None:
        network = json.loads(network_file.read_text())
        folder = network_file.parent
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(folder / network["service_certificate"])
        context.load_cert_chain(folder / network["identity"]["certificate"], folder / network["identity"]["key"])
        address = urlsplit(network["nodes"][0]["url"]).netloc
        self.connection = http.client.HTTPSConnection(address, context=context, timeout=60)
        # Each read must reflect the transactions before it.
        self.last_txid: str | None = None

    def request(self, method: str, path: str, body: bytes | dict[str, Any] = b"") -> Any:
        """Returns the JSON of the response. An HTTP error ends the script."""
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        headers = {"synod-at-least": self.last_txid} if self.last_txid else {}
        self.connection.request(method, path, content, headers)
        response = self.connection.getresponse()
        answer = response.read()
        if response.status >= 300:
            sys.exit(f"{method} {path}: {response.status} {answer.decode()[:300]}")
        self.last_txid = response.headers["synod-txid"] or self.last_txid
        return json.loads(answer) if answer else None
