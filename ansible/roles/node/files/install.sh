# Installs Ballast from a Debian package, an RPM or an archive. A node running under systemd hands over to the new binary.
# usage: sh -s PACKAGE
set -e
case $1 in
*.deb)
    export DEBIAN_FRONTEND=noninteractive
    # The only dependency that a minimal Debian lacks.
    if [ "$(dpkg-query --show --showformat='${db:Status-Status}' ca-certificates 2>/dev/null)" != installed ]; then
        apt-get --quiet update </dev/null
        apt-get --quiet --yes install ca-certificates </dev/null
    fi
    dpkg --install "$1" </dev/null
    ;;
*.rpm)
    rpm --upgrade --oldpackage "$1" </dev/null
    ;;
*)
    folder=$(mktemp -d)
    trap 'rm -rf "$folder"' EXIT
    tar -xzf "$1" -C "$folder" --strip-components=1
    "$folder/install.sh" </dev/null
    ;;
esac
