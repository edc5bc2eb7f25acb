#!/usr/bin/env bash
# Installs a Debian package of Ballast in a bare Debian, starts the node as its unit does, and sends it a request.
# usage, as root in namespaces of its own (cargo xtask dist --try): try.sh PACKAGE ROOT_OF_THE_BARE_DEBIAN
set -euo pipefail

package=$1
root=$2

fail() {
    echo "✗ $*" >&2
    tail -n 20 "$root/tmp/ballastd.log" >&2 || true
    exit 1
}

mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
for device in null random urandom; do
    touch "$root/dev/$device"
    mount --bind "/dev/$device" "$root/dev/$device"
done
ip link set lo up

# As on many servers: the log has a disk of its own, and documents are left out.
mkdir -p "$root/var/log/ballast"
mount -t tmpfs tmpfs "$root/var/log/ballast"
install_package() { chroot "$root" dpkg --path-exclude='/usr/share/doc/*' --install /tmp/ballast.deb; }

cp "$package" "$root/tmp/ballast.deb"
install_package
for file in bash-completion/completions/ballastctl zsh/vendor-completions/_ballastctl man/man1/ballastctl.1; do
    [ "$(stat --format '%U %a' "$root/usr/share/$file")" = "root 644" ] || fail "not everybody can read $file"
done
code=$(chroot "$root" ballastd init --cluster-name trial --json | sed -n 's/.*"setup_code":"\([^"]*\)".*/\1/p')
[ -n "$code" ] || fail "ballastd init gave no setup code"
[ -s "$root/usr/share/ballast/alerts.yaml" ] || fail "there are no alerts for Prometheus"

# Root runs it with the account and the rights that the unit gives it.
start=$(sed -n 's/^ExecStart=//p' "$root/usr/lib/systemd/system/ballast.service")
# shellcheck disable=SC2086 # a command with its arguments
chroot "$root" $start >"$root/tmp/ballastd.log" 2>&1 &
node=$!
api=https://127.0.0.1:7443
ask() { curl --silent --show-error --insecure --fail-with-body --header 'Content-Type: application/json' "$@"; }
ask --retry 60 --retry-delay 1 --retry-connrefused --output /dev/null "$api/" || fail "no console is served"
[ "$(stat --format %u "$root/proc/$node")" != 0 ] || fail "the node runs as root"
ask "$api/" | grep '\.js' >/dev/null || fail "the console is not part of the package"

session=$(ask --dump-header - --output /dev/null "$api/api/v1/setup" \
    --data "{\"code\":\"$code\",\"username\":\"ada\",\"password\":\"a long passphrase\"}" |
    sed -n 's/^set-cookie: __Host-ballast-session=\([^;]*\).*/\1/ip')
mkdir "$root/tmp/site"
echo served >"$root/tmp/site/index.html"
python3 -m http.server 8001 --bind 127.0.0.1 --directory "$root/tmp/site" >/dev/null 2>&1 &
ask --retry 60 --retry-delay 1 --retry-connrefused --output /dev/null http://127.0.0.1:8001/
put() { ask --header "Authorization: Bearer $session" --output /dev/null --request PUT "$api/api/v1/$1" --data "$2"; }
put pools/web '{"spec":{"members":[{"address":"127.0.0.1","port":8001}]}}'
put 'virtual-servers/web?wait=applied' \
    '{"spec":{"protocol":"http","addresses":["0.0.0.0"],"ports":[80],"pool":"web"}}'
[ "$(ask http://127.0.0.1/)" = served ] || fail "port 80 does not serve"

kill -TERM "$node"
wait "$node" || fail "the node ended with status $?"
echo "# edited" >>"$root/etc/ballast/node.toml"
chroot "$root" dpkg --remove ballast
install_package
grep --quiet '^# edited' "$root/etc/ballast/node.toml" || fail "installing again has replaced the node's file"
[ -d "$root/var/lib/ballast/identity" ] || fail "removing has taken the node's identity"
touch "$root/var/log/ballast/access.log"
chroot "$root" dpkg --purge ballast
[ -z "$(ls -A "$root/var/log/ballast")" ] || fail "a purge leaves the logs"
[ ! -e "$root/var/lib/ballast" ] || fail "a purge leaves the node's keys"
echo "✓ installed, served and removed in a bare Debian"
