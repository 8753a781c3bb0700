"""A client for the JSON API of a Synod gateway, and an offline verifier of receipts."""

from . import claims, models
from ._certificate import Certification
from ._client import Client
from ._error import Reason, SynodError
from ._receipt import Service
from ._signer import PemSigner, Signer

__all__ = ["Certification", "Client", "PemSigner", "Reason", "Service", "Signer", "SynodError", "claims", "models"]
