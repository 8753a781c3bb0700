#!/usr/bin/env bash
# Moves a sandbox into QEMU, and prepares an image and settings for each cloud. No command contacts a cloud.
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

# Without KVM, three machines take minutes to boot.
wait_seconds_max=900
follow operate/machines 'image run' --exec '--rpc-port 0 --exec' 'synod log get' 'eventually synod log get' >output.txt
grep -x hello output.txt
network=$(synod constitution show --json --nodes net | jq -r .network)
stop_all

for cloud in azure gcp aws; do
    mkdir "$work/$cloud"
    cd "$work/$cloud"
    cp "$REPOSITORY"/target/tools/kernel/{kernel,stub}.deb .
    synod identity new --ca --name west --out west
    follow operate/clouds 'image build' CLOUD $cloud '--network ID' "--network $network"
    test -s settings.json
done
synod image settings --dir node --cloud aws --blank-disk vol-0123456789abcdef0 --out settings.json
grep --quiet 0123456789abcdef0 settings.json
