#!/bin/bash
# A dead letter reaches no user who could not read its source. The kernel judges who can read what.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
[ "$(id -u)" -eq 0 ] || skip "needs root, to be somebody else"
command -v setpriv >/dev/null || skip "no setpriv"
: "${WALRUS:=walrus}"
setup
chmod 755 "$WORK"
export WALRUS_DATA_DIR=$DATA
start -o allow_other
cd "$MNT" || exit 99

# Of the users 1 to 3, alone and in the groups 10 and 20, those who can read a file.
readers() {
    for user in {1,2,3}:{99,10,20,"10,20"}; do
        setpriv --reuid "${user%:*}" --regid 99 --groups "${user#*:}" sh -c ": <$1" 2>/dev/null && echo "$user"
    done
}
set_rights() { chown "${2#*/}" "$1" && chmod "${2%/*}" "$1"; }

# try EXIT_CODE DIRECTORY SOURCE TARGET: each of the three is MODE/OWNER:GROUP. A TARGET of "new" does not exist yet.
try() {
    mkdir "d$((++n))"
    echo secret >>"d$n/t"
    set_rights "d$n" "$2"
    set_rights "d$n/t" "$3"
    [ "$4" = new ] || { touch "failed$n" && set_rights "failed$n" "$4"; }
    "$WALRUS" consume --exec false --dead-letter "failed$n" "d$n/t" 2>"$WORK/said"
    expect "exit code of $*" "$1" $?
    if [ "$1" = 0 ]; then
        expect "moved by $*" secret "$(cat "failed$n" ".peek/d$n/t")"
        expect "new readers by $*" "" "$(comm -13 <(readers "d$n/t" | sort) <(readers "failed$n" | sort) | xargs)"
    else
        expect "moved by $*" /secret "$(cat "failed$n")/$(cat ".peek/d$n/t")"
        grep -q chmod "$WORK/said" || fail "no advice: $(cat "$WORK/said")"
    fi
}

n=0
try 0 755/0:0 644/1:10 666/2:20
try 0 755/0:0 640/1:10 640/1:10
try 0 755/0:0 640/1:10 600/0:0
try 0 750/1:10 644/2:20 640/1:10
try 77 755/0:0 600/1:10 644/1:10
try 77 755/0:0 600/1:10 600/2:10
try 77 755/0:0 640/1:10 640/1:20
try 77 755/0:0 604/1:10 604/1:20
try 77 700/1:10 644/1:10 644/1:10
try 0 755/0:0 640/1:10 new
expect "attributes of a new topic" 640/1:10 "$(stat -c %a/%u:%g "failed$n")"
try 0 700/1:10 644/2:20 new
try 0 750/1:10 664/2:20 new
expect "attributes from the directory" 640/1:10 "$(stat -c %a/%u:%g "failed$n")"
try 0 750/1:10 640/2:20 new
try 0 705/1:10 644/1:10 new

# A directory that both topics share protects both.
mkdir -m 700 team
echo secret >>team/t
touch team/failed
"$WALRUS" consume --exec false --dead-letter team/failed team/t 2>/dev/null
expect "within a private directory" secret "$(cat team/failed)"

# fail_as USER QUEUE GROUP: the user's worker fails one job.
fail_as() {
    echo "job of $1" >>"$2" && set_rights "$2" "600/$1:$1"
    setpriv --reuid "$1" --regid "$1" --clear-groups bash -c "exec 5<>.work/@$3/$2 && read -r _ <&5 && echo fail >&5"
    expect "exit code of the worker on $2" 0 $?
}

# The first user of root's group does not get its dead-letter topic, unless that user could have created it.
chmod 755 .
mkdir home && chown 1:1 home
"$WALRUS" group create everybody --max-deliveries 1 --dead-letter lost/jobs
"$WALRUS" group create at-home --max-deliveries 1 --dead-letter home/failed
"$WALRUS" group create handed --max-deliveries 1 --dead-letter given
"$WALRUS" group config handed --owner 1
fail_as 1 first everybody
fail_as 2 second everybody
fail_as 1 third at-home
fail_as 1 fourth handed
expect "letters of both users" "job of 1 job of 2" "$(xargs <lost/jobs)"
expect "owners of new topics" "600/0:0 600/1:1 600/1:1" "$(stat -c %a/%u:%g lost/jobs home/failed given | xargs)"

# The group's rule on the mount: the entry waits until the topic is private.
"$WALRUS" group config default --max-deliveries 1 --dead-letter shared
(umask 022 && touch shared && umask 077 && echo secret >>private)
exec 5<>.consume/private
read -r _ <&5 && echo nack >&5
refused "Permission denied" head -n 1 <&5
expect "in the open topic" "" "$(cat shared)"
chmod 600 shared
echo next >>private
read -r entry <&5
exec 5>&-
expect "after chmod" "next secret" "$entry $(cat shared)"
cd /
finish
