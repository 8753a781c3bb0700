"""Verifies with the package ccf, which shares no code with Synod, that a receipt proves a message of the adapter `log`.

Usage: verify-receipt.py RECEIPT SERVICE_CERTIFICATE KEY MESSAGE [AUTHOR]
Without an author, the message must be a shared one of an older network.
Prints the receipt's protected header; ends with status 1 if anything is wrong.
"""

import sys
from hashlib import sha256

from ccf.cose import verify_receipt
from cryptography.x509 import load_pem_x509_certificate

receipt_file, certificate_file, key, message, *author = sys.argv[1:]
prefix = b"synod log private message v1" + bytes.fromhex(author[0]) if author else b"synod log message v1"
written = sha256(prefix + int(key).to_bytes(8, "big") + message.encode()).digest()
claims = sha256(b"synod adapter claims v1" + written + b"log").digest()
with open(certificate_file, "rb") as file:
    service_key = load_pem_x509_certificate(file.read()).public_key()
with open(receipt_file, "rb") as file:
    receipt = file.read()
print(verify_receipt(receipt, service_key, claims))
