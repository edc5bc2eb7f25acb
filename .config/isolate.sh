#!/bin/sh
# Usage: isolate.sh NICE TEST...
#
# Runs a test in a network namespace of its own, with its nice value changed by NICE. No other test can then take one of its
# ports, or reach one of its servers. Both need root, so for other users the test runs as it is.
nice=$1
shift
[ "$(id -u)" = 0 ] || exec "$@"
exec unshare --net sh -c 'ip link set lo up && exec nice -n "$0" "$@"' "$nice" "$@"
