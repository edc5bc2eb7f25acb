# Prints the state of a sidecar as JSON, after waiting up to WAIT_S seconds for it to become ready or exit. Changes nothing.
# usage: bash -s INSTANCE WORKLOAD ADMIN_PORT WAIT_S
instance=$1
workload=$2
port=$3
deadline=$((SECONDS + $4))

main_pid() {
    systemctl show --property=MainPID --value "ballast-sidecar@$instance.service" 2>/dev/null </dev/null
}

# Minimal systems have no curl.
get() (
    exec 3<>"/dev/tcp/127.0.0.1/$port" && printf 'GET %s HTTP/1.0\r\n\r\n' "$1" >&3 && timeout 5 cat <&3
) 2>/dev/null

options() {
    grep '^BALLAST_SIDECAR_' | sort
}

is_ready=false
while pid=$(main_pid) && [ "${pid:-0}" != 0 ] && [ $SECONDS -lt $deadline ]; do
    # The port may belong to another sidecar. /ready alone also succeeds with a stored identity that has been revoked.
    if ss -Hltnp "sport = :$port" | grep -q "pid=$pid," && get /ready | grep -q '^ready' &&
        get /metrics | grep -q '^ballast_mesh_sidecars_connected{.*} 1$'; then
        is_ready=true
        break
    fi
    sleep 0.2
done

is_running=false
is_outdated=false
if [ "${pid:-0}" != 0 ]; then
    is_running=true
    # Comparing with the process also finds a change that an interrupted run has left unapplied.
    case $(readlink "/proc/$pid/exe") in *"(deleted)") is_outdated=true ;; esac
    running=$(tr '\0' '\n' <"/proc/$pid/environ" | options)
    [ "$running" = "$(options <"/etc/ballast-sidecar/$instance.env")" ] || is_outdated=true
fi

# A revoked sidecar deletes its identity. One with another name comes from a cloned machine or a renamed host.
is_enrolled=false
grep -qsF "\"name\":\"$workload\"" "/var/lib/ballast-sidecar/$instance/identity.json" && is_enrolled=true

printf '{"is_enrolled": %s, "is_running": %s, "is_outdated": %s, "is_ready": %s}\n' \
    $is_enrolled $is_running $is_outdated $is_ready
