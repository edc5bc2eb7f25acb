# Joins through the first node that responds. The token is read from standard input to keep it out of the process list.
# Exits with 4 if the cluster refused the join, and with 1 on any other error.
# usage: sh -c SCRIPT sh PEER…
read -r BALLAST_JOIN_TOKEN
export BALLAST_JOIN_TOKEN
for peer in "$@"; do
    output=$(ballastd join --peer "$peer" 2>&1) && exit 0
    code=$?
    echo "$output" >&2
    # The other nodes would refuse too.
    [ $code = 4 ] && exit 4
    # Ballast 0.2 and older exit with 1 on every error, and report a refusal only in the text.
    case $output in *refuses:*) exit 4 ;; esac
done
exit 1
