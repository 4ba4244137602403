#!/bin/bash
# walrus pipe beside a daemon: its group, its batches, failures, and its state.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2317 # the filter expands its own command; conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
mkdir tmp
export WALRUS_DATA_DIR=$DATA WALRUS TMPDIR=$WORK/tmp
if is_root; then start -o transport=plain,allow_other; else start -o transport=plain; fi

w() { "$WALRUS" "$@"; }
# fresh NAME COUNT: the lines 1 to COUNT in the topic $in. $out does not exist yet.
fresh() {
    in=$1 out=$1-out group=pipe:$1:$1-out
    rm -f began go
    seq "$2" | w produce "$in"
}
# piped CODE ARGUMENT...
piped() {
    w pipe "${@:2}" 2>said
    local code=$?
    expect "${*:2}: exit code ($(cat said))" "$1" $code
}
said() { grep -qF -- "$1" said || fail "$in: wanted '$1', got: $(cat said)"; }
has() { expect "$in: results" "$1" "$(w cat "$out" | xargs)"; }
is() { [ "$(w cat "$out" 2>/dev/null | xargs)" = "$1" ]; }
state() { w pipe --show-state "$in" "$out"; }
stopped() {
    kill "$1"
    wait "$1"
}

# ---- wrong command lines change nothing ----
fresh usage 1
piped 64 usage
piped 64 usage out
piped 64 usage out --follow cat
said "options must come before"
piped 64 usage usage cat
piped 64 --batch 0 usage out cat
piped 64 --show-state usage out cat
piped 66 missing out cat
piped 66 --show-state usage out
expect "groups after mistakes" default "$(w group ls --json | jq -r .group | xargs)"
piped 69 --each-line usage usage-out no-such-program
piped 0 --each-line ./mnt/usage ./mnt/usage-out -- xargs -L 1 echo {} --follow job-timeout=1 -h
has "{} --follow job-timeout=1 -h 1"

# ---- each pair of topics has a group, which has a cursor from the start ----
fresh own 3
piped 0 own own-out cat
expect "the first run" "" "$(cat said)"
piped 0 own own-out cat
expect "its limit" 1 "$(w group ls --json | jq "select(.group == \"$group\").max_running")"
expect "a second run" "" "$(cat said)"
has "1 2 3"
long=$(printf 'x%.0s' {1..250})
for out in a/b a%2Fb a:b "$long/1" "$long/2"; do
    piped 0 own "$out" cat
    has "1 2 3"
done
out=own-out
piped 0 -g second own own-out sed -n /2/p
has "1 2 3 2"
w topic create --retention all kept
piped 0 kept kept-out cat
expect "a topic that is kept" "" "$(cat said)"
expect "the cursor on an empty topic" kept "$(w group describe --json pipe:kept:kept-out | jq -r .topic)"

in=late out=late-out
"$WALRUS" pipe --follow late late-out cat 2>said &
eventually grep -q "waiting for the topic 'late'" said
w group describe pipe:late:late-out >/dev/null 2>&1 && fail "the group of a missing topic holds back all others"
echo here >>mnt/late
eventually is here
stopped $!

# ---- grep ----
fresh grep 3
printf 'cut\0\0\n2 again\n' >>mnt/grep
piped 0 grep grep-out grep 2
echo none >>mnt/grep
piped 0 --changed --batch 9 grep grep-out env LC_ALL=C grep -c 2
has "2 2 again 0"
echo none >>mnt/grep
piped 69 --changed grep grep-out grep '\('
piped 69 --each-line grep grep-out false
piped 69 --each-line grep grep-out sh -c 'grep 2'
said "sh -c 'grep -a PATTERN"
piped 69 --each-line grep grep-out nice grep 2
said "sh -c 'grep -a PATTERN"

# ---- a bad line loses nothing, and stops nothing if it has a place to go ----
fresh bad 5000
picky=(awk '{ print } $0 == 3333 { exit 1 }')
piped 69 --each-line bad bad-out "${picky[@]}"
has "$(seq 3332 | xargs)"
piped 0 --each-line --dead-letter bad-lines bad bad-out "${picky[@]}"
has "$(seq 5000 | grep -vx 3333 | xargs)"
expect "the dead letter" 3333 "$(w cat bad-lines)"

# ---- keys, formats and framings ----
fresh keys 40
w topic create --partitions 4 keys-out
piped 0 --key-separator : --entry-key other --header a=b keys keys-out awk '{ print ($0 % 4 ? $0 % 4 ":" : "") $0 }'
expect "keys, in order" "$(seq 40 | awk '{ print ($0 % 4 ? $0 % 4 : "other"), $0 }' | sort -s -k1,1)" \
    "$(w cat -f '%k %s\n' keys-out | sort -s -k1,1)"
expect "one partition for each key" 4 "$(w cat -f '%k %p\n' keys-out | sort -u | wc -l)"
fresh long-key 1
piped 69 --each-line --key-separator : long-key long-key-out sh -c 'cat >/dev/null; printf "%070000d:x\n" 1'
said "cannot have its key"
in=raw out=raw-out
w topic create --framing write raw
printf ab >>mnt/raw
printf cde >>mnt/raw
piped 0 raw raw-out wc -c
has "2 3"

# ---- batches ----
fresh backlog 400000
piped 0 --state backlog backlog-out wc -l
expect "all lines, in batches beyond 2,000 and within the limit" "400000 1" \
    "$(w cat backlog-out | awk '{ sum += $1; if ($1 > most) most = $1 } END { print sum, (most > 2000 && most <= 131072) }')"
# A slow run limits the size of the next batch.
fresh slow 1000
piped 0 --state slow slow-out sh -c 'wc -l; [ "$WALRUS_ENTRY_SEQUENCE" != 0 ] || sleep 1'
expect "batches after a slow one" "100 1" "$(w cat slow-out | awk 'NR == 1 { first = $1 } NR == 2 { print first, ($1 <= 401) }')"
fresh timed 1000
piped 0 --state --job-timeout 5s timed timed-out sh -c 'wc -l; [ "$WALRUS_ENTRY_SEQUENCE" != 0 ] || sleep 1'
expect "a batch that is to take half of its timeout" 1 "$(w cat timed-out | awk 'NR == 2 { print ($1 <= 251) }')"
seq -f %0999g 10000 >>mnt/wide
piped 0 --batch 10000 wide wide-out wc -c
expect "batches of long lines" "10000000 1" \
    "$(w cat wide-out | awk '{ sum += $1; if ($1 > most) most = $1 } END { print sum, (most < 4200000) }')"
fresh fill 1
"$WALRUS" pipe --follow --batch 3 --batch-wait 1h fill fill-out xargs 2>said &
has_cursors() { [ "$(w group describe --json "$group" | wc -l)" = "$1" ]; }
eventually has_cursors 1 # an unused group would hold back all topics
eventually is 1
for line in 2 3 4 5; do echo $line >>mnt/fill; done
eventually is "1 2 3 4"
stopped $!
expect "a batch that has filled" "2 3 4" "$(w tail -n 1 fill-out)"
"$WALRUS" pipe --follow --batch 9 --batch-wait 300ms fill fill-out xargs &
eventually is "1 2 3 4 5"
echo 6 >>mnt/fill
eventually is "1 2 3 4 5 6"
stopped $!
echo 7 >>mnt/fill
piped 124 --timeout 1s --batch 9 --batch-wait 2s fill fill-out xargs
has "1 2 3 4 5 6 7"

# ---- state ----
echo 'BEGIN { file = ENVIRON["WALRUS_STATE"]; getline count <file; close(file) }
      { print ++count; print count >file; close(file) } $0 == "bad" { exit 1 }' >count.awk
fresh count 5
echo bad >>mnt/count
seq 2 >>mnt/count
piped 0 --state --batch 3 --retries 1 --backoff 1ms --dead-letter bad-lines count count-out awk -f count.awk
has "1 2 3 4 5 6 7"
expect "the state, also as a file" "7 7" "$(state) $(cat "mnt/$group.state")"
echo 1 >>mnt/count
piped 69 --changed --state count count-out sh -c 'cat; rm "$WALRUS_STATE"'
piped 69 --state --dead-letter bad-lines count count-out sh -c 'cat; truncate -s 65M "$WALRUS_STATE"'
said "limit of 64 MiB"
piped 0 --state count count-out sh -c 'cat >/dev/null; echo 70 >"$WALRUS_STATE.new" && mv "$WALRUS_STATE.new" "$WALRUS_STATE"'
expect "a file that was replaced" 70 "$(state)"
echo 1 >>mnt/count
piped 0 --changed --state count count-out sh -c 'cat >/dev/null; : >"$WALRUS_STATE"'
expect "a state that was emptied" "" "$(state)"
seq 2 >>mnt/count
piped 0 --changed --state count count-out awk -f count.awk
piped 0 --reset-state count count-out
echo 1 >>mnt/count
piped 0 --state count count-out awk -f count.awk
has "1 2 3 4 5 6 7 1 2 1"

fresh retried 2
piped 0 --state --batch 1 --retries 1 --backoff 1ms retried retried-out sh -c 'awk -f count.awk; [ "$WALRUS_ENTRY_ATTEMPT" = 2 ]'
has "1 2"

fresh large 8
piped 0 --state --batch 1 large large-out sh -c \
    'cat >/dev/null; cksum <"$WALRUS_STATE"; head -c 5M /dev/urandom >"$WALRUS_STATE"; cksum <"$WALRUS_STATE"'
expect "each batch gets the bytes of the one before" 9 "$(w cat large-out | uniq | wc -l)"
expect "only the latest state is kept" "$(w tail -n 1 large-out)" "$(cksum <"mnt/$group.state")"

# A copy that has lost its batch stores neither results nor state, and a kill leaves no file behind.
held=(sh -c 'awk -f count.awk; touch began; until [ -e go ]; do sleep 0.02; done')
fresh frozen 4
"$WALRUS" pipe --state --batch 2 --job-timeout 1s --kill-after 100ms frozen frozen-out "${held[@]}" 2>/dev/null &
frozen=$!
eventually test -e began
kill -STOP $frozen
touch go
"$WALRUS" pipe --follow --state frozen frozen-out "${held[@]}" &
eventually is "1 2 3 4"
stopped $!
kill -CONT $frozen
wait $frozen
has "1 2 3 4"
expect "the state after an overlap" 4 "$(state)"
fresh killed 2
"$WALRUS" pipe --state killed killed-out "${held[@]}" 2>/dev/null &
eventually test -e began
kill -9 $!
wait $! 2>/dev/null
piped 0 --state killed killed-out awk -f count.awk
has "1 2"
expect "temporary files" "" "$(ls tmp)"

# Copies take turns on partitions, even without the group's limit.
in=parts out=parts-out
w topic create --partitions 4 parts
w group create unlimited
for part in 0 1 2 3; do seq 50 >>mnt/parts/$part; done
copies=()
for _ in 1 2 3; do
    "$WALRUS" pipe -g unlimited --state --batch 5 parts parts-out sh -c 'sleep 0.01; awk -f count.awk' 2>/dev/null &
    copies+=($!)
done
for copy in "${copies[@]}"; do wait "$copy" || fail "a copy has failed"; done
has "$(seq 200 | xargs)"

# The second copy waits until the first one has finished the former topic.
fresh rotated 1
"$WALRUS" pipe --follow --state rotated rotated-out "${held[@]}" 2>/dev/null &
first=$!
eventually test -e began
mv mnt/rotated mnt/rotated.1
echo 2 >>mnt/rotated
"$WALRUS" pipe --state rotated rotated-out "${held[@]}" 2>/dev/null &
eventually has_cursors 2
touch go
wait $!
eventually is "1 2"
stopped $first

# A pipe that was stopped during rotations first finishes the topics that have had the name.
for wait in "" --timeout=1s; do
    fresh "missed${wait:+-follow}" 2
    number=(awk 'BEGIN { file = ENVIRON["WALRUS_STATE"]; getline n <file; close(file) } { print ++n "=" $0 } END { print n >file }')
    piped 0 --state "$in" "$out" "${number[@]}"
    for day in 3 4 5; do
        echo $day >>"mnt/$in"
        mv "mnt/$in" "mnt/$in-2027010$day"
    done
    echo 6 >>"mnt/$in"
    w pipe --state $wait "$in" "$out" "${number[@]}" 2>said
    eventually is "1=1 2=2 3=3 4=4 5=5 6=6"
    # Nothing is left in the topic that it knows.
    mv "mnt/$in" "mnt/$in.2"
    echo 7 >>"mnt/$in"
    mv "mnt/$in" "mnt/$in.1"
    echo 8 >>"mnt/$in"
    piped 0 --state "$in" "$out" "${number[@]}"
    has "1=1 2=2 3=3 4=4 5=5 6=6 7=7 8=8"
    piped 0 --state "$in" "$out" "${number[@]}"
    expect "a run after that" "" "$(cat said)"
done
fresh named 1
piped 0 -g named named named-out cat
echo 2 >>mnt/named
mv mnt/named mnt/named.1
echo 3 >>mnt/named
piped 0 -g named named named-out cat
has "1 2 3"

# A new group reads the topic from its start, so the state of a removed one would count each line twice.
fresh again 2
piped 0 --state again again-out awk -f count.awk
w group rm "$group"
piped 65 --state again again-out awk -f count.awk
said "--reset-state"
piped 0 --reset-state again again-out
piped 0 --state again again-out awk -f count.awk
has "1 2 1 2"

# A full TMPDIR is not the fault of a line, and a state that it has cut must not be stored.
mkdir small
if mount -t tmpfs -o size=256k small small 2>/dev/null || leave_out "a small TMPDIR needs the right to mount"; then
    fresh cut 2
    for code in 0 1; do
        TMPDIR=$WORK/small piped 69 --state --dead-letter cut-dead cut cut-out sh -c "seq 99999 >\$WALRUS_STATE; exit $code"
        said "cannot write the state"
    done
    umount small
    piped 0 --state cut cut-out awk -f count.awk
    has "1 2"
fi

# ---- a user who has only the mount cannot set the group's limit ----
if is_root || leave_out "another user needs root"; then
    fresh guest 3
    cp "$(command -v "$WALRUS")" walrus
    chmod 755 . && chmod 777 mnt tmp && chmod 666 mnt/guest
    setpriv --reuid 4711 --regid 4711 --clear-groups ./walrus -D mnt pipe --state --batch 2 guest guest-out awk -f count.awk 2>said
    said "--max-running 1"
    has "1 2 3"
    expect "the guest's state" 3 "$(cat "mnt/$group.state")"
fi

# ---- a restored backup goes on from its own state, also without a daemon ----
fresh saved 3
piped 0 --state saved saved-out awk -f count.awk
seq 2 >>mnt/saved
w backup copy >/dev/null
piped 0 --state saved saved-out awk -f count.awk
w -D copy pipe --state saved saved-out awk -f count.awk
expect "after a restore" "1 2 3 4 5" "$(w -D copy cat saved-out | xargs)"
finish
