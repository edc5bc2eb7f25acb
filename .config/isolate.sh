#!/bin/sh
# Usage: isolate.sh TEST...
#
# Runs a test in a network namespace of its own. No other test can then take one of its ports, or reach one of its servers.
# That needs root, so for other users the test runs as it is.
[ "$(id -u)" = 0 ] || exec "$@"
exec unshare --net sh -c 'ip link set lo up && exec "$0" "$@"' "$@"
