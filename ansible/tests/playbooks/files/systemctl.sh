#!/usr/bin/env bash
# Stands in for systemctl on a test machine without systemd. It runs instances of the installed ballast-sidecar@.service
# without privileges, but does not apply the unit's sandbox.
words=()
for argument in "$@"; do
    [[ $argument == -* ]] || words+=("$argument")
done
instance=${words[1]#*@}
instance=${instance%.service}
run=/run/sidecars/$instance

setting() {
    sed -n "s/%i/$instance/g; s/^$1=//p" /usr/lib/systemd/system/ballast-sidecar@.service
}

main_pid() {
    pid=$(cat "$run/pid" 2>/dev/null) && [ -e "/proc/$pid/exe" ] && echo "$pid"
}

start() {
    state=/var/lib/$(setting StateDirectory)
    token=$(setting LoadCredential)
    install -d -o nobody -m 0700 "$state" "$run"
    cat "${token#*:}" >"$run/token" 2>/dev/null
    set -a
    # shellcheck disable=SC1090 # the instance's options
    . "$(setting EnvironmentFile)"
    CREDENTIALS_DIRECTORY=$run
    eval "setsid setpriv --reuid=nobody --clear-groups $(setting ExecStart) </dev/null >>$run/log 2>&1 &"
    echo $! >"$run/pid"
}

stop() {
    pid=$(main_pid) && kill "$pid"
    while main_pid >/dev/null; do sleep 0.1; done
}

case "${words[0]}" in
show)
    if [[ $* == *MainPID* ]]; then
        main_pid || echo 0
    else
        printf 'LoadState=loaded\nActiveState=%s\n' "$(main_pid >/dev/null && echo active || echo inactive)"
    fi
    ;;
is-enabled) [ -e "/run/sidecar-$instance.enabled" ] && echo enabled ;;
enable) touch "/run/sidecar-$instance.enabled" ;;
start) start ;;
stop) stop ;;
restart) stop && start ;;
*)
    echo "systemctl: this stand-in does not support: $*" >&2
    exit 1
    ;;
esac
