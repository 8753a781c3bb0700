#!/usr/bin/env bash
# Runs the image of target/dist with Podman and with Compose. The engine has its own storage, socket, network and mounts.
#
# This needs root, Debian's podman, crun, netavark, aardvark-dns, iptables and iproute2, and the tools of .ci/containers/run.
[ "${1-}" = --isolated ] || exec unshare --net --mount "$0" --isolated
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

ip link set lo up
# A node with a loopback address would listen only inside its container.
ip address add 192.0.2.1/32 dev lo
# The containers stay in the cgroups of this script, but crun refuses to start where it sees both versions of them.
mount --types tmpfs none /sys/fs/cgroup
mount --types cgroup2 none /sys/fs/cgroup
export CONTAINERS_CONF=$PWD/containers.conf CONTAINERS_STORAGE_CONF=$PWD/storage.conf DOCKER_HOST=unix://$PWD/podman.sock
cat >containers.conf <<END
[containers]
cgroups = "disabled"
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "$PWD/networks"
[engine]
runtime = "crun"
cgroup_manager = "cgroupfs"
events_logger = "file"
tmp_dir = "$PWD/tmp"
END
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s"\nrunroot = "%s"\n' "$PWD/storage" "$PWD/run" >storage.conf
trap 'podman rm --all --force --time 0; stop_all' EXIT
version=$(synod --version | cut -d ' ' -f 2)
podman load --input "$REPOSITORY/target/dist/synod-$version"-*.oci.tar
image=$(podman images --format '{{.Repository}}:{{.Tag}}')

mkdir data
in_container() {
    podman run --rm --volume "$PWD/data:/data:U" "$image" "$@"
}
in_container network apply --name north --host 192.0.2.1
in_container network found --name harbours
in_container network accept --yes --no-run harbours.invitation.toml
follow operate/run 'podman run' /srv/synod "$PWD/data" --detach '--detach --restart on-failure:5'
eventually prints leader env -C data synod node status --nodes network.json
podman stop synod
prints '^0$' podman wait synod

# Podman 4.3 loses its name server if one container starts while the last other one ends. So one keeps running.
podman network create names
podman network connect names synod
podman start synod
podman system service --time 0 "$DOCKER_HOST" &
eventually test -S podman.sock
PATH=$REPOSITORY/target/tools/containers/bin:$PATH
cp "$REPOSITORY/deploy/compose/compose.yaml" .
# For a service with limits of its own, Podman ignores the defaults above, and may ask for more than this machine allows.
echo services: >compose.override.yaml
for node in north south east; do
    echo "  $node: {ulimits: {nofile: $(ulimit -Hn), nproc: 4096}}" >>compose.override.yaml
done

# Prints the hash of the first block, with the token that the guide's commands have copied.
first_block() {
    curl --silent --fail "http://127.0.0.1:8545/$(cat gateway.token)" \
        --json '{"jsonrpc": "2.0", "id": 1, "method": "eth_getBlockByNumber", "params": ["0x0", false]}' | grep -o '"hash":"0x[^"]*"'
}

follow operate/kubernetes 'compose up' 'docker compose' docker-compose
follow operate/kubernetes 'compose cp' 'docker compose' 'eventually docker-compose'
founded=$(eventually first_block)
docker-compose down
follow operate/kubernetes 'compose up' 'docker compose' docker-compose
[ "$(eventually first_block)" = "$founded" ]
prints north podman volume ls --quiet
docker-compose down --volumes
volumes=$(podman volume ls --quiet)
[[ $volumes != *north* ]]
