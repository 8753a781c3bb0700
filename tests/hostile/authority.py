"""Creates an organisation's certificate authority with openssl."""

import subprocess
from pathlib import Path

NOT_BEFORE = "20200101000000Z"
NOT_AFTER = "20491231000000Z"

SETTINGS = """\
[ca]
default_ca = acme

[acme]
certificate = acme.crt
private_key = acme.key
new_certs_dir = .
database = issued
serial = serial
crlnumber = crlnumber
default_md = sha256
policy = policy

[policy]
commonName = supplied

[authority]
basicConstraints = critical, CA:true
keyUsage = critical, keyCertSign, cRLSign, digitalSignature
subjectKeyIdentifier = hash

[desk]
basicConstraints = critical, CA:false
keyUsage = critical, digitalSignature
extendedKeyUsage = clientAuth
authorityKeyIdentifier = keyid
crlDistributionPoints = URI:http://www.acme.example/list.crl

[plain]
authorityKeyIdentifier = keyid

[pointed]
authorityKeyIdentifier = keyid
issuingDistributionPoint = critical, @point

[point]
fullname = URI:ldap://directory.acme.example/cn=acme
"""


def create_authority(folder: Path) -> None:
    """Creates `folder` with the identity `acme`, the identity `desk` that it issues, and two lists that revoke `desk`.

    `plain.crl` names no distribution point. `pointed.crl` names a different one than the certificate of `desk` does.
    """
    folder.mkdir()
    (folder / "settings").write_text(SETTINGS)
    (folder / "issued").touch()
    (folder / "serial").write_text("01\n")
    (folder / "crlnumber").write_text("01\n")

    def openssl(arguments: str) -> None:
        subprocess.run(["openssl", *arguments.split()], cwd=folder, check=True)

    for name in ("acme", "desk"):
        openssl(f"genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out {name}.key")
        openssl(f"req -new -key {name}.key -subj /CN={name} -out {name}.csr")

    ca = "ca -batch -notext -config settings"
    validity = f"-startdate {NOT_BEFORE} -enddate {NOT_AFTER}"
    openssl(f"{ca} -in acme.csr -selfsign -extensions authority {validity} -out acme.crt")
    openssl(f"{ca} -in desk.csr -extensions desk {validity} -out desk.crt")
    openssl(f"{ca} -revoke desk.crt")
    for name in ("pointed", "plain"):
        openssl(
            f"{ca} -gencrl -crlexts {name} -crl_lastupdate {NOT_BEFORE} -crl_nextupdate {NOT_AFTER} -out {name}.crl"
        )

    # A client presents its whole chain.
    with (folder / "desk.crt").open("a") as chain:
        chain.write((folder / "acme.crt").read_text())
