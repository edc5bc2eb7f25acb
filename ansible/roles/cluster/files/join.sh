# Joins through the first node that responds. The token is read from standard input to keep it out of the process list.
# usage: sh -c SCRIPT sh PEER…
read -r BALLAST_JOIN_TOKEN
export BALLAST_JOIN_TOKEN
for peer in "$@"; do
    if said=$(ballastd join --peer "$peer" 2>&1); then
        exit 0
    fi
    echo "$said" >&2
    # The other nodes would refuse too.
    case $said in *refuses:*) exit 1 ;; esac
done
exit 1
