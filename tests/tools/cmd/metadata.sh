#!/bin/bash
# Keys and headers from produce and .batch to every way of reading them: directly, through a daemon and over a restart.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2119 # jobs expand their own variables; the mount needs no options
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA
walrus() { "$WALRUS" "$@"; }
fields() { jq -c 'del(.sequence, .offset, .time, .time_ns, .length)'; }

produce_and_read() { # TOPIC
    printf 'k1:one\ntwo\n:\n' | walrus produce --key-separator : --header a=1 --header 'a=x,"y"=' --empty-as-null "$1"
    echo four | walrus produce --entry-key $'\xff' --header $'n\xff=\xfe' --producer-time 2026-01-31T12:00:00.5Z "$1"
    echo five | walrus produce "$1"
    expect "$1: cat" "one|two||four|five|" "$(walrus cat "$1" | tr '\n' '|')"
    local both='"headers":[{"key":"a","value":"1"},{"key":"a","value":"x,\"y\"="}]'
    cat >wanted <<END
{$both,"key":"k1","data":"one"}
{$both,"data":"two"}
{$both,"key":"","null":true,"data":""}
{"headers":[{"key_base64":"bv8=","value_base64":"/g=="}],"key_base64":"/w==","producer_time":"2026-01-31T12:00:00.500000000Z","producer_time_ns":1769860800500000000,"data":"four"}
{"data":"five"}
END
    same "$1: cat --json" wanted <(walrus cat --json "$1" | fields)
    same "$1: peek --json" wanted <(walrus peek -n 5 --json "$1" | fields)
    expect "$1: -f" 'k1 2 a=1,a=x\x2c\x22y\x22= x,"y"= -1 one' "$(walrus cat -n 1 -f '%k %K %h %{a}%{b} %P %s' "$1")"
    expect "$1: lengths and times" "2/-1 -1/-1 0/-1 1/1769860800500 -1/-1" "$(walrus consume -f '%K/%P\n' "$1" | xargs)"
}

# Each entry keeps its own fields, also where a batch ends because it is full. The header fills several for each read.
many_batches() { # NAMESPACE
    local pad numbered='{ print "k" $1 ":" ($1 % 7 ? $1 : "") }'
    pad=$(printf '%0300d' 0)
    seq 12000 | awk "$numbered" >many
    walrus produce --entry-key k --header "a=$pad" --at @5 --expires 1h "$1/same" many
    same "$1: the same fields" <(sed "s/^/k $pad 1970-01-01T00:00:05.000000000Z /" many) \
        <(walrus cat -f '%k %{a} %{walrus.not-before} %s\n' "$1/same")
    expect "$1: each header once" 3 "$(walrus cat --json "$1/same" | jq '.headers | length' | sort -u)"
    walrus produce --key-separator : --header "a=$pad" "$1/keys" many
    same "$1: own keys" <(sed "s/^/$pad /" many) <(walrus cat -f '%{a} %k:%s\n' "$1/keys")
    walrus topic create --unique 1h "$1/ids"
    walrus produce --id job --header "a=$pad" "$1/ids" many
    same "$1: own ids" <(awk '{ print "job" (NR > 1 ? "\t" NR : ""), $0 }' many) \
        <(walrus cat -f '%{walrus.id} %s\n' "$1/ids")
    printf 'a\n\nb\n' | walrus produce --empty-as-null "$1/null"
    expect "$1: own null marks" "null true null" "$(walrus cat --json "$1/null" | jq .null | xargs)"
}

produce_and_read direct
same "dump --json" wanted <(walrus dump --json --payload | jq -c 'select(.kind == "entry")' |
    jq -c 'with_entries(select(.key | test("^(headers|key|producer|null|data)")))')
walrus dump --payload | grep -qF 'key="k1" headers="a=1,a=x\x2c\x22y\x22="' || fail "dump shows no key and headers"

# Bad options create nothing. A key that is too long stops produce after the entries before it.
refused "expected NAME=VALUE" walrus produce --header name none
refused "limit of 61440" walrus produce --entry-key "$(printf '%61438s' k)" none
refused "--producer-time" walrus produce --producer-time soon none
refused "invalid token" walrus cat -f '%{a' direct
refused "no entry follows" walrus batch <<<$'none\tx\n@key\tk'
expect "topics after refusals" direct "$(walrus topic ls)"
printf 'a:1\n%70000s:2\nc:3\n' k >long
refused "limit of 61440" walrus produce --key-separator : stopped long
expect "before the long key" a1 "$(walrus cat -f '%k%s' stopped)"
yes "$(printf '%60000s:x' k)" | head -n 40 | walrus produce --key-separator : large
many_batches alone

# Whatever a producer writes, a job gets it as text, under names of ours, and only for its own entry.
{
    printf '@key\t$(touch pwned)\n@header\tPATH=/nowhere\n@header =10\nx-y.z=a\nb;\n@time\t@5\njobs\t1\n'
    printf '@key =3\na\0b\n@header\tn=1\n@header\tn\n@null\njobs\t\njobs\t3\n'
    yes $'@header\th=' | head -n 10000
    printf 'jobs\t4\n'
} | walrus batch
WALRUS_ENTRY_KEY=stale WALRUS_ENTRY_HEADER_OLD=stale walrus consume jobs \
    --exec 'env -0 | grep -zE "^WALRUS_ENTRY_(KEY|HEADER|PRODUCER|NULL)" | LC_ALL=C sort -z | tr "\0" "|"; echo' >got
cat >wanted.jobs <<'END'
WALRUS_ENTRY_HEADER_PATH=/nowhere|WALRUS_ENTRY_HEADER_X_Y_Z=a
b;|WALRUS_ENTRY_KEY=$(touch pwned)|WALRUS_ENTRY_PRODUCER_TIME=1970-01-01T00:00:05.000000000Z|
WALRUS_ENTRY_NULL=1|

WALRUS_ENTRY_HEADER_H=|
END
same "the environment of jobs" wanted.jobs got
[ ! -e pwned ] || fail "a key was executed"

start -o transport=plain
produce_and_read served
many_batches daemon
same ".records" wanted <(fields <"$MNT/.records/served")
expect "size" 19 "$(stat -c %s "$MNT/served")"
expect "large keys through the daemon" 40 "$(walrus consume -f '%K\n' large | grep -cx 60000)"

# A restart keeps a batch's staged metadata, and a field that is half written.
exec 5<>"$MNT/.batch"
printf '@key\tk\na\t1\nb\t2\n@header\th=v\n@key\tha' >&5
walrus restart "$MNT" >/dev/null || fail "restart"
printf 'lf\nb\t3\nCOMMIT\n' >&5
expect "the batch" "k//1 //2 half/h=v/3" "$(for t in a b; do walrus cat -f '%k/%h/%s\n' $t; done | xargs)"
printf '@null\na\tx\n' >&5 2>/dev/null
read -r _ <&5
read -r reply <&5
expect "a null entry with a payload" ERR "${reply%% *}"
exec 5>&-

echo poison | walrus produce --entry-key k --header trace=t1 work
walrus consume --exec false --max-deliveries 2 --dead-letter failed work 2>/dev/null
dead="k trace=t1,walrus.topic=work,walrus.group=default,walrus.sequence=0,walrus.deliveries=2,walrus.reason=max-deliveries"
dead+=",walrus.detail=the command exited with code 1,walrus.appended=$(walrus cat -f '%{walrus.appended}' failed)"
expect "a dead letter" "$dead" "$(walrus cat -f '%k %h' failed)"
walrus backup copy >/dev/null || fail "backup"
expect "in a backup" "$dead" "$(walrus -D copy cat -f '%k %h' failed)"
stop
walrus check >/dev/null || fail "check"
finish
