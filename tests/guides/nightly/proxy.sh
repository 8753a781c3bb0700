#!/usr/bin/env bash
# A client reaches a node through nginx, with the guide's configuration.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

# Installing the package would start its system service, so only unpack it.
apt-get download nginx
dpkg-deb --extract nginx_*.deb package

declare proxy_port
take_port proxy_port
start_sandbox --nodes 1
node_url=$(jq -r '.nodes[0].url' "$SYNOD_NODES")

mkdir prefix
new_certificate=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc)
"${new_certificate[@]}" -subj /CN=root -keyout root.key -out root.crt
"${new_certificate[@]}" -subj /CN=proxy -keyout prefix/proxy.key -out prefix/proxy.crt -CA root.crt -CAkey root.key \
    -addext basicConstraints=CA:false -addext subjectAltName=IP:127.0.0.1

block operate/proxies 'proxy_pass' 127.0.0.1:24551 "${node_url#https://}" \
    'listen 443' "listen 127.0.0.1:$proxy_port" >prefix/guide.conf
# nginx runs as one process of this user, and writes only below its prefix.
cat >prefix/nginx.conf <<'CONF'
daemon off;
master_process off;
pid nginx.pid;
error_log stderr;
events {}
http {
    access_log access.log;
    client_body_temp_path temp;
    proxy_temp_path temp;
    fastcgi_temp_path temp;
    scgi_temp_path temp;
    uwsgi_temp_path temp;
    include guide.conf;
}
CONF
nginx=(package/usr/sbin/nginx -p "$PWD/prefix" -c nginx.conf -e stderr)
"${nginx[@]}" -t
"${nginx[@]}" &

jq ".encapsulate = true | .nodes[0].url = \"https://127.0.0.1:$proxy_port/node-1\"" "$SYNOD_NODES" >net/proxied.json
export SYNOD_NODES=$PWD/net/proxied.json SSL_CERT_FILE=$PWD/root.crt
await_voters 1
synod log put --key 1 --message proxied
prints '^proxied$' synod log get --key 1
grep -m1 '"POST /node-1/.*" 200 ' prefix/access.log

# develop/sources.md finds the root of a server in this way.
openssl s_client -connect "127.0.0.1:$proxy_port" </dev/null >chain.txt
grep '^ *i:' chain.txt | tail -n 1 | grep 'CN *= *root'
