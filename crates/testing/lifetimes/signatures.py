"""Signs writes, by the section "Signed requests" of the HTTP reference. Python lacks ECDSA, so openssl computes it."""

import ssl
import subprocess
import time
from hashlib import sha256
from pathlib import Path

P256_SCALAR_BYTES = 32


def signature_header(identity: Path, network: str, request_id: str, request_line: str, body: bytes) -> str:
    """The value of `synod-signature`. `request_line` has the method and the path."""
    certificate = ssl.PEM_cert_to_DER_cert(identity.with_suffix(".crt").read_text())
    now_us = time.time_ns() // 1000
    lines = [
        "synod signed request v1",
        network,
        sha256(certificate).hexdigest(),
        request_id,
        str(now_us),
        request_line,
        sha256(body).hexdigest(),
    ]
    command = ["openssl", "dgst", "-sha256", "-sign", str(identity.with_suffix(".key"))]
    der = subprocess.check_output(command, input="\n".join(lines).encode())
    return f"{now_us}:{fixed_size(der).hex()}"


def fixed_size(der: bytes) -> bytes:
    """Converts SEQUENCE { INTEGER r, INTEGER s } to `r || s`. On P-256, each tag and each length has one byte."""
    r_end = 4 + der[3]
    r = int.from_bytes(der[4:r_end])
    s = int.from_bytes(der[r_end + 2 :])
    return r.to_bytes(P256_SCALAR_BYTES) + s.to_bytes(P256_SCALAR_BYTES)
