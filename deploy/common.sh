# What the scripts for releases share. Builds the program, and sets $synod, $name, $version, $dist and $work.
set -euo pipefail
umask 022
cd "$(dirname "${BASH_SOURCE[0]}")/.."

cargo build --locked --release
target=$(cd "${CARGO_TARGET_DIR:-target}" && pwd)
synod=$target/release/synod
version=$("$synod" --version | cut -d' ' -f2)
name=synod-$version-$(uname -m)-linux
dist=$target/dist
mkdir -p "$dist"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# pack DIRECTORY ENTRY... prints an archive that depends only on the names, modes and content of the files.
pack() {
    tar --create --format=gnu --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --directory "$@"
}

# publish FILE writes the checksum of a file in $dist, and prints its path.
publish() {
    (cd "$dist" && sha256sum "$1" >"$1.sha256")
    echo "$dist/$1"
}
