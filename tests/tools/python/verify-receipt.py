"""Verifies with the package ccf, which shares no code with Synod, that a receipt proves a message of the adapter `log`.

Usage: verify-receipt.py RECEIPT SERVICE_FILE KEY MESSAGE [AUTHOR]
Without an author, the message must be a shared one of an older network.
Prints the receipt's protected header; ends with status 1 if anything is wrong.
"""

import re
import sys
from hashlib import sha256

import cbor2
from ccf.cose import key_fingerprint_from_key
from ccf.receipt import verify_cose
from cryptography.hazmat.primitives.serialization import load_pem_public_key
from cryptography.x509 import load_pem_x509_certificate

receipt_file, service_file, key, message, *author = sys.argv[1:]
prefix = b"synod log private message v1" + bytes.fromhex(author[0]) if author else b"synod log message v1"
written = sha256(prefix + int(key).to_bytes(8, "big") + message.encode()).digest()
claims = sha256(b"synod adapter claims v1" + written + b"log").digest()
with open(service_file) as file:
    service = file.read()
with open(receipt_file, "rb") as file:
    receipt = file.read()

blocks = re.findall("-----BEGIN PUBLIC KEY-----.*?-----END PUBLIC KEY-----", service, re.DOTALL)
if blocks:
    keys = {key_fingerprint_from_key(block): block for block in blocks}
    key_id = cbor2.loads(cbor2.loads(receipt).value[0])[4].decode()
    service_key = load_pem_public_key(keys[key_id].encode())
else:
    # The file of a founding has only the first certificate.
    service_key = load_pem_x509_certificate(service.encode()).public_key()
print(verify_cose(receipt, service_key, claims))
