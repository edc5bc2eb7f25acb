# Hands the node over to a new process, or restarts it. Fails if the old process keeps serving.
# usage: sh -s COMMAND COMMAND_FOR_THE_PROCESS_ID always|if-outdated
command=$1
pid_command=$2
when=$3

pid() {
    eval "$pid_command" </dev/null
}
before=$(pid)

if [ "$when" = if-outdated ]; then
    # Installing the package may already have triggered the handover.
    case $(readlink "/proc/$before/exe") in
    *"(deleted)") ;;
    *) exit 0 ;;
    esac
fi
eval "$command" </dev/null || exit 1

# The new process starts and begins serving before the old one stops accepting connections. This takes at most
# data_plane.upgrade_timeout_s.
unchanged=0
tries=0
while [ $unchanged -lt 50 ] && [ $tries -lt 3000 ]; do
    now=$(pid)
    # systemd reports PID 0 if no process is running.
    if [ "$now" = "$before" ] || [ "${now:-0}" = 0 ]; then
        unchanged=$((unchanged + 1))
    elif ! ss -Hltnp | grep -q "pid=$before,"; then
        echo changed
        exit 0
    fi
    tries=$((tries + 1))
    sleep 0.2
done
if [ "${now:-0}" = 0 ]; then
    echo "ballastd is no longer running. See its log for the cause." >&2
else
    echo "The handover failed. Process $before is still serving, so no connections were lost. See its log." >&2
fi
exit 1
