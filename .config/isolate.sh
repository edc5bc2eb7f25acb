#!/bin/sh
# Usage: isolate.sh NICE TEST...
#
# Runs a test in a network namespace of its own, with NICE added to its nice value. No other test can then take one of its
# ports, or reach one of its servers. The namespace needs root, so for other users the test runs without one.
[ "$(id -u)" = 0 ] || exec nice -n "$@"
exec unshare --net sh -c 'ip link set lo up && exec nice -n "$0" "$@"' "$@"
