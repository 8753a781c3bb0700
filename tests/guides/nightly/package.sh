#!/usr/bin/env bash
# Installs the Debian package of target/dist. This needs root, but changes only overlays that no other process sees.
[ "${1-}" = --isolated ] || exec unshare --net --mount "$0" --isolated
# shellcheck source=../reader.bash
source "$(dirname "$0")/../reader.bash"

version=$(synod --version | cut -d ' ' -f 2)
cp "$REPOSITORY/target/dist/synod-$version"-*.deb synod.deb
for folder in etc usr var; do
    mkdir -p $folder/{upper,work}
    mount --types overlay overlay --options "lowerdir=/$folder,upperdir=$PWD/$folder/upper,workdir=$PWD/$folder/work" /$folder
done
# The package's scripts must not find the systemd of this machine.
mount --types tmpfs none /run

apt install --yes ./synod.deb
prints '^synod ' /usr/bin/synod --version
apt-mark hold synod
prints '^synod$' apt-mark showhold
