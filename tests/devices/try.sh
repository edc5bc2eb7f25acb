#!/bin/bash
# A node on the devices that servers have, and members that unpack tunnels as docs/packets.md says. It takes the whole
# machine, so `cargo xtask vm` alone runs it. BALLAST_BIN_DIR says where the programs are.
#
#   hub outside: client 192.0.2.31, near member 192.0.2.21, the node's card `outside` 192.0.2.1
#   hub inside:  far member 10.0.0.21, the node's cards `inside1`, `inside2` and `plain`, whose driver has no XDP
set -euo pipefail
grep -qw ballast_vm /proc/cmdline || { echo "this changes all network devices: run it by cargo xtask vm" >&2; exit 2; }
checkout=$(dirname "$(readlink -f "$0")")/../..
PATH=$BALLAST_BIN_DIR:$PATH:/usr/sbin:/sbin
HOME=$(mktemp -d)
export HOME
cd "$HOME"
chmod 755 .
failed=0

on() { ip netns exec "$@"; }

# Until a command succeeds, for so many seconds at most.
wait_for() {
  local end=$((SECONDS + $1))
  until "${@:2}" >said 2>&1; do
    ((SECONDS < end)) || { cat said; return 1; }
    sleep 0.5
  done
}

# Names the cards, in the order in which xtask/src/vm.rs adds them.
name_cards() {
  modprobe -a virtio_net e1000
  local number=0 name device
  for name in outside client near inside1 inside2 far plain; do
    device=$(dirname "$(grep -lx "02:00:00:00:00:0$number" /sys/class/net/*/address)")
    ip link set "${device##*/}" name "$name"
    number=$((number + 1))
  done
  for name in client near far; do
    ip netns add "$name"
    ip link set "$name" netns "$name"
    on "$name" sysctl -qw net.ipv6.conf."$name".accept_dad=0
    on "$name" ip link set lo up
    on "$name" ip link set "$name" up
  done
  sysctl -qw net.ipv6.conf.outside.accept_dad=0
  ip link set outside up
  ip address add 192.0.2.1/24 dev outside
  ip address add 2001:db8::1/64 dev outside
  on client ip address add 192.0.2.31/24 dev client
  on client ip address add 2001:db8::31/64 dev client
  on near ip address add 192.0.2.21/24 dev near
  on near ip address add 2001:db8::21/64 dev near
  # A router would send packets for the address of the tunnels to the node.
  on client ip route add 198.51.100.10 via 192.0.2.1
  on client ip route add 2001:db8:9::10 via 2001:db8::1
}

# A member keeps what it is sent, and says whom it sees.
start_members() {
  for name in near far; do
    cat >"$name.conf" <<END
user root; pid $HOME/$name.pid; events {}
http { access_log off; client_body_temp_path $HOME/$name; server {
  listen 80; listen [::]:80; listen 81; listen [::]:81; listen 82; listen [::]:82; listen 83; listen [::]:83;
  root $HOME/$name; dav_methods PUT; add_header Seen \$remote_addr; } }
END
    on "$name" nginx -e stderr -c "$HOME/$name.conf"
  done
}

# Runs the manual's commands that hold a word on the near member, for the addresses here.
follow_manual() {
  awk -v word="$1" '/^```/ { if (block ~ word) printf "%s", block; block = ""; is_sh = /sh$/; next }
    is_sh { block = block $0 "\n" }' "$checkout/docs/packets.md" |
    sed 's/192.0.2.10/198.51.100.10/; s/2001:db8::10/2001:db8:9::10/; s/10.0.0.21/192.0.2.21/; s/2001:db8:1::21/2001:db8::21/' \
      >commands
  test -s commands && on near sh -e commands >/dev/null
}

# With the rights that the package's service has, and that to read the programs.
run_node() {
  local rights
  rights=$(sed -n 's/^AmbientCapabilities=//p' "$checkout/packaging/systemd/ballast.service")
  rights=${rights,,}
  rights=${rights//cap_/,+}
  setpriv --bounding-set="-all${rights// /},+dac_read_search" ballastd run --config node.toml 2>>node.log &
  node=$!
  disown
  wait_for 120 ballastctl login https://127.0.0.1:7443 --insecure --username admin --password-file password
}

start_node() {
  cat >node.toml <<END
name = "node"
state_dir = "$HOME/state"
[cluster]
listen = "127.0.0.1:7400"
[kernel]
flow_max_count = 65536
END
  head -c 18 /dev/urandom | base64 >password
  BALLAST_ADMIN_PASSWORD_FILE=password ballastd init --config node.toml --cluster-name devices >/dev/null
  mkdir -p /run/ballast/bpf
  mount -t bpf bpf /run/ballast/bpf
  run_node
  local tunnel='mode: tunnel, protocol: tcp, addresses: [198.51.100.10, "2001:db8:9::10"], translate_port: false'
  cat >declaration.yaml <<END
pools:
  - {name: far, spec: {members: [{address: 10.0.0.21, port: 80}]}}
  - {name: near4, spec: {members: [{address: 192.0.2.21, port: 80}]}}
  - {name: near6, spec: {members: [{address: "2001:db8::21", port: 80}]}}
virtual_servers:
  - {name: nat, spec: {mode: nat, protocol: tcp, addresses: [192.0.2.1], ports: [80], pool: far}}
  - {name: cookies, spec: {mode: nat, protocol: tcp, addresses: [192.0.2.1], ports: [81], pool: far,
      packets: {syn_cookies: always}}}
  - {name: named, spec: {mode: nat, protocol: tcp, addresses: [192.0.2.1], ports: [83], pool: far,
      packets: {server_names: {deny: [old.test]}}}}
  - {name: tagged, spec: {mode: nat, protocol: tcp, addresses: [203.0.113.1], ports: [82], pool: far}}
  - {name: ip4, spec: {$tunnel, ports: [80], pool: near4}}
  - {name: ip6, spec: {$tunnel, ports: [81], pool: near6}}
  - {name: gue4, spec: {$tunnel, ports: [82], pool: near4, packets: {tunnel: gue}}}
  - {name: gue6, spec: {$tunnel, ports: [83], pool: near6, packets: {tunnel: gue}}}
END
  ballastctl apply -f declaration.yaml >/dev/null
}

# A file goes to a member and comes back. The member sees the client, or the address that ends in $2.
exchanges() {
  local curl=(on client curl --silent --show-error --fail --max-time 8)
  head -c 200000 /dev/urandom >sent
  "${curl[@]}" --upload-file sent "http://$1/file" || return
  [[ $("${curl[@]}" --output got --write-out '%header{seen}' "http://$1/file") =~ [.:]${2:-31}$ ]] && cmp sent got
}

# curl exits with $1.
fails_with() {
  on client curl --silent --max-time 4 "${@:2}"
  (($? == $1))
}

captures() {
  ballastctl capture nat --count 3 --for 30s >copies.pcap &
  while kill -0 $! 2>/dev/null; do exchanges 192.0.2.1 || true; done
  wait $! && says "Flags [" tcpdump -nr copies.pcap
}

# The program is at just these devices, as `DEVICE:native` or `DEVICE:generic`.
is_attached() {
  ip -json link | jq -r '.[] | select(.xdp) | "\(.ifname):\([null, "native", "generic"][.xdp.mode])"' | sort | xargs |
    tee attached
  grep -qx "$1" attached
}

says() {
  "${@:2}" | tee output
  grep -qF "$1" output
}

expect() {
  if wait_for "${patience:-60}" "${@:2}"; then
    echo "✓ $1"
  else
    echo "✗ $1"
    ballastctl status || true
    failed=1
  fi
}

# The far member is behind this device of the node, and has its address at that one of its own.
inside() {
  ip link set "$1" up
  ip address flush to 10.0.0.0/24
  ip address add 10.0.0.1/24 dev "$1"
  on far ip address flush to 10.0.0.0/24
  on far ip address add 10.0.0.21/24 dev "${2:-far}"
  on far ip route add default via 10.0.0.1
}

expect_nat() {
  expect "$1: the program is at $2" is_attached "$2"
  expect "$1: nat" exchanges 192.0.2.1
}

expect_workers() {
  expect "$1: the status says why workers serve" says "is reached through $2" ballastctl status
  expect "$1: the program is at ${3:-outside:native}" is_attached "${3:-outside:native}"
  expect "$1: nat by workers" exchanges 192.0.2.1 1
}

name_cards
start_members
inside inside1
start_node
patience=300 expect_nat "two cards" "inside1:native outside:native"
expect "an allowed server name" exchanges 192.0.2.1:83
expect "a denied server name is reset" fails_with 56 --header "Host: old.test" http://192.0.2.1:83
ballastctl security ban named 192.0.2.31 >/dev/null
expect "a banned client times out" fails_with 28 http://192.0.2.1:83
ballastctl delete virtual-server named >/dev/null

# Some distributions have this strict default.
on near sysctl -qw net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.default.rp_filter=1
expect "the manual's commands for tunnels" follow_manual "type ipip"
expect "the manual's commands for GUE" follow_manual "fou add"
for tunnel in "80 in IPv4" "81 in IPv6" "82 in GUE by IPv4" "83 in GUE by IPv6"; do
  expect "IPv4 ${tunnel#* }" exchanges "198.51.100.10:${tunnel%% *}"
  expect "IPv6 ${tunnel#* }" exchanges "[2001:db8:9::10]:${tunnel%% *}"
done

on far ip link add link far name far.7 up type vlan id 7
ip link add link inside1 name inside1.7 type vlan id 7
inside inside1.7 far.7
expect_nat "a VLAN" "inside1:native outside:native"
ip link delete inside1.7

inside plain
expect_nat "a card without XDP" "outside:generic plain:generic"

ip link add link plain name plain.7 type vlan id 7
inside plain.7 far.7
expect_nat "a VLAN on it" "outside:generic plain:generic"
expect "the card leaves tags in frames" says "rx-vlan-offload: off" ethtool -k plain

# Answers to clients need the tags that their packets came with.
ip link add link plain name plain.8 up type vlan id 8
ip address add 203.0.113.1/24 dev plain.8
on far ip link add link far name visitor up netns client type vlan id 8
on client ip address add 203.0.113.31/24 dev visitor
expect "clients on a VLAN: nat" exchanges 203.0.113.1:82
ip link delete plain.8
ballastctl delete virtual-server tagged >/dev/null
ip link delete plain.7
ip link set plain down

ip link add bridge0 type bridge
ip link set inside1 master bridge0
inside bridge0
expect_nat "a bridge" "bridge0:generic outside:generic"
ip link add link bridge0 name bridge0.7 type vlan id 7
inside bridge0.7 far.7
expect_workers "a VLAN on a bridge" bridge0.7 "bridge0:generic outside:generic"
ip link delete bridge0

# Its packets come without checksums, as those of containers do.
ip link add containers type bridge
ip link add port up master containers type veth peer name container netns far
on far ip link set container up
inside containers container
expect_workers "a bridge of containers" containers
ip link delete containers

ip link add bond0 type bond mode active-backup miimon 100
ip link set inside1 down master bond0
ip link set inside2 down master bond0
inside bond0
expect_nat "a bond" "bond0:native outside:native"
ip link set "$(cat /sys/class/net/bond0/bonding/active_slave)" down
expect "a bond that has lost a card: nat" exchanges 192.0.2.1

ip link add link bond0 name bond0.7 type vlan id 7
inside bond0.7 far.7
expect_nat "a VLAN on a bond" "bond0:native outside:native"

expect "explain tells of SYN cookies" says "SYN cookie" ballastctl explain cookies --source 192.0.2.31
expect "SYN cookies: nat" exchanges 192.0.2.1:81
expect "capture copies packets" captures
kill -KILL "$node"
expect "the kernel goes on without ballastd" exchanges 192.0.2.1
run_node

ip address add 10.1.0.1/24 dev bond0
on far ip address add 10.1.0.21/24 dev far
ip link add vpn type ipip local 10.1.0.1 remote 10.1.0.21
on far ip link add vpn up type ipip local 10.1.0.21 remote 10.1.0.1
inside vpn vpn
# The bond keeps its native program, because detaching it would reset the NICs.
patience=300 expect_workers "a device without Ethernet" vpn "bond0:native outside:native"

((failed == 0)) || cat node.log
exit "$failed"
