#!/usr/bin/env bash
# An organisation's own CA issues and revokes certificates, and a key stays in an HSM. Members replace a key, and pin leaves.
# shellcheck source=reader.bash
source "$(dirname "$0")/reader.bash"

start_sandbox --nodes 1
copy_identity net/members/member-1 bank

# What the organisation's CA does with a request: issue NAME FILE
issue() {
    openssl x509 -req -in "$1.csr" -CA bank.crt -CAkey bank.key -copy_extensions copy -days 30 -out "$2"
}
answer='issue platform answer.crt; openssl crl2pkcs7 -nocrl -certfile answer.crt -certfile bank.crt -out answer.p7b'
follow operate/pki '--csr' '# writes platform.csr' "; $answer"
issue desk desk.crt
cat bank.crt >>desk.crt
synod log put --key 1 --message signed --identity desk

follow operate/pki 'softhsm2-util'
follow operate/pki '--hsm'
prints signed synod log get --key 1 --identity gateway

touch index.txt
echo 01 >number.txt
printf '[ca]\ndefault_ca = bank\n[bank]\ndatabase = index.txt\ncrlnumber = number.txt\ndefault_md = sha256\n' >ca.cnf
openssl ca -config ca.cnf -cert bank.crt -keyfile bank.key -revoke desk.crt
openssl ca -config ca.cnf -cert bank.crt -keyfile bank.key -gencrl -crldays 30 -out list.crl
follow operate/pki 'synod revoke' echo-desk gateway
synod log get --key 1 --identity desk 2>refusal.txt && exit 1
grep -i revoked refusal.txt

synod identity new --name member-3 --ca --out delta-new
block govern/members 'replace_member' Delta member-3 >replacement.toml
decide replacement.toml
synod proposal list --identity delta-new
synod proposal list --identity net/members/member-3 && exit 1

# Echo's CA issues a leaf with the pinned DNS name to this organisational unit.
issue_for_unit() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj "/OU=$1/CN=desk" \
        -addext basicConstraints=CA:false -addext subjectAltName=DNS:gov.echo.example \
        -CA echo-ca.crt -CAkey echo-ca.key -keyout "$1.key" -out "$1.crt"
    cat echo-ca.crt >>"$1.crt"
}
synod identity new --name Echo --ca --out echo-ca
issue_for_unit Treasury
issue_for_unit Sales
block operate/pki 'pins =' >pins.toml
decide pins.toml
synod proposal list --identity Sales && exit 1
synod proposal list --identity Treasury
