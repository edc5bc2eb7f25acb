# Prints the state of Ballast on this machine as JSON. Changes nothing.
# usage: sh -s STATE_DIR PACKAGE CHECKSUM COMMAND_FOR_THE_PROCESS_ID
state_dir=$1
package=$2
checksum=$3
pid_command=$4

installed=""
offered=""
if [ -f "$package" ]; then
    if [ -n "$checksum" ] && ! echo "${checksum#sha256:}  $package" | sha256sum --check --status; then
        echo "ballast_package does not match ballast_package_checksum" >&2
        exit 1
    fi
    case $package in
    *.deb)
        offered=$(dpkg-deb --field "$package" Version) || exit 1
        installed=$(dpkg-query --show --showformat='${db:Status-Status} ${Version}' ballast 2>/dev/null)
        case $installed in
        "installed "*) installed=${installed#* } ;;
        *) installed="" ;;
        esac
        ;;
    *.rpm)
        offered=$(rpm --query --queryformat '%{VERSION}-%{RELEASE}' --package "$package") || exit 1
        installed=$(rpm --query --queryformat '%{VERSION}-%{RELEASE}' ballast) || installed=""
        ;;
    *)
        # The archive's only top-level directory is named ballast-VERSION-MACHINE-linux.
        offered=$(tar -tzf "$package" | head -n 1 | sed -n 's/^ballast-\(.*\)-[^-]*-linux.*/\1/p')
        if [ -z "$offered" ]; then
            echo "ballast_package is not a Ballast archive" >&2
            exit 1
        fi
        installed=$(ballastd --version 2>/dev/null | cut -d ' ' -f 2)
        ;;
    esac
fi

is_member=false
was_damaged=false
[ -e "$state_dir/identity/node.json" ] && is_member=true
ls -d "$state_dir"/quarantine-* >/dev/null 2>&1 && was_damaged=true

pid=$(eval "$pid_command" 2>/dev/null </dev/null)
is_running=false
is_outdated=false
if [ "${pid:-0}" -gt 0 ] 2>/dev/null && [ -d "/proc/$pid" ]; then
    is_running=true
    # The binary was replaced, but the process has not handed over yet.
    case $(readlink "/proc/$pid/exe") in *"(deleted)") is_outdated=true ;; esac
fi

# The node's cluster addresses, from node.toml.
addresses=$(sed -n '/^\[cluster\]/,/^\[[^c]/s/^ *\(listen\|advertise\) *= *"\(.*\)".*/\1=\2/p' \
    /etc/ballast/node.toml 2>/dev/null | sort | tr '\n' ' ')

printf '{"installed": "%s", "offered": "%s", "addresses": "%s", ' "$installed" "$offered" "${addresses% }"
printf '"is_member": %s, "was_damaged": %s, ' $is_member $was_damaged
printf '"is_running": %s, "is_outdated": %s}\n' $is_running $is_outdated
