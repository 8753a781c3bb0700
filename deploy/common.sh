# What the scripts for releases share. Builds the program, and sets $synod, $name, $version, $dist and $work.
set -euo pipefail
umask 022
SYNOD_PGO=${SYNOD_PGO:+$(realpath -e "$SYNOD_PGO")}
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# SYNOD_RUSTFLAGS apply to the program. With --target, they leave build scripts and macros alone.
profile=${SYNOD_CARGO_PROFILE:-archive} flags=${SYNOD_RUSTFLAGS:-${SYNOD_PGO:+-Cprofile-use=$SYNOD_PGO}}
triple=${flags:+$(rustc --print host-tuple)}
env ${flags:+"RUSTFLAGS=$flags"} cargo build --locked --profile "$profile" ${triple:+--target "$triple"}
target=$(cd "${CARGO_TARGET_DIR:-target}" && pwd)
synod=$target/$triple/$profile/synod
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
