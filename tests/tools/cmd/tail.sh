#!/bin/bash
# tail and peek: what they show, and that they take nothing.
. "$(dirname "$0")/../lib.sh"

seq 30 | expect 0 "$WALRUS" produce t

# ---- the last entries
expect 0 "$WALRUS" tail t
seq 21 30 >"$tmp/wanted"
out_is "$tmp/wanted"
expect 0 "$WALRUS" tail -n 2 --format '%o=%s ' t
[ "$(cat "$tmp/out")" = "28=29 29=30 " ] || fail "--format: $(cat "$tmp/out")"
expect 0 "$WALRUS" tail -n 100 --json t
json '[e["data"] for e in o] == [str(i) for i in range(1, 31)]'
expect 0 "$WALRUS" tail -n 0 t
[ ! -s "$tmp/out" ] || fail "-n 0 printed something"
for first in 0 1 29 31 99; do
    expect 0 "$WALRUS" tail -n +$first t
    seq 30 | tail -n +$first >"$tmp/wanted"
    out_is "$tmp/wanted"
done
expect 66 "$WALRUS" tail nothing
expect 64 "$WALRUS" tail -n some t
expect 64 "$WALRUS" tail

# ---- following a log that nobody serves: producers get at it meanwhile
"$WALRUS" tail -f -n 1 t >"$tmp/followed" 2>"$tmp/tail-err" &
tail=$!
echo 30 >"$tmp/wanted"
until_true cmp "$tmp/followed" "$tmp/wanted" || fail "tail -f shows: $(cat "$tmp/followed")"
for i in 31 32 33; do
    expect 0 "$WALRUS" produce t <<<$i
    echo $i >>"$tmp/wanted"
    until_true cmp "$tmp/followed" "$tmp/wanted" || fail "tail -f shows: $(cat "$tmp/followed")"
done
kill -TERM "$tail"
wait "$tail"
[ $? = 143 ] || fail "tail -f did not end by SIGTERM"
[ ! -s "$tmp/tail-err" ] || fail "tail -f said: $(cat "$tmp/tail-err")"

# while_stopped COMMAND...: stops $tail and runs the command, which fails if $tail has the log at that moment: it goes on then.
while_stopped() {
    kill -STOP "$tail"
    "$@" && return
    kill -CONT "$tail"
    return 1
}

# ---- a topic that was made anew while nobody looked is another one, also when it has more entries than the old one had
for command in "tail -f" "consume --peek --follow"; do
    seq 3 | expect 0 "$WALRUS" produce anew
    # shellcheck disable=SC2086
    "$WALRUS" $command anew >"$tmp/followed" 2>"$tmp/tail-err" &
    tail=$!
    seq 3 >"$tmp/wanted"
    until_true cmp "$tmp/followed" "$tmp/wanted" || fail "$command shows: $(cat "$tmp/followed")"
    until_true while_stopped "$WALRUS" topic rm anew || fail "$command never lets go of the log"
    seq 11 20 | expect 0 "$WALRUS" produce anew
    kill -CONT "$tail"
    seq 11 20 >>"$tmp/wanted"
    until_true cmp "$tmp/followed" "$tmp/wanted" || fail "$command shows: $(xargs <"$tmp/followed")"
    kill -TERM "$tail"
    wait "$tail"
    expect 0 "$WALRUS" topic rm anew
done

# ---- an older copy of the log is put in its place: that is said, and what is appended to it is not passed over, be it
# less than what was lost or more
for trial in "1 tail -f" "1 consume --peek --follow" "7 tail -f" "7 consume --peek --follow"; do
    command=${trial#* }
    export WALRUS_DATA_DIR=$tmp/restored
    seq 2 | expect 0 "$WALRUS" produce t
    cp -a "$tmp/restored" "$tmp/older"
    seq 3 6 | expect 0 "$WALRUS" produce t
    # shellcheck disable=SC2086
    "$WALRUS" $command t >"$tmp/followed" 2>"$tmp/tail-err" &
    tail=$!
    seq 6 >"$tmp/wanted"
    until_true cmp "$tmp/followed" "$tmp/wanted" || fail "$command shows: $(cat "$tmp/followed")"
    until_true while_stopped "$WALRUS" topic ls || fail "$command never lets go of the log"
    rm -r "$tmp/restored"
    mv "$tmp/older" "$tmp/restored"
    seq -f new%g "${trial%% *}" | tee -a "$tmp/wanted" | expect 0 "$WALRUS" produce t
    kill -CONT "$tail"
    until_true cmp "$tmp/followed" "$tmp/wanted" || fail "$command shows: $(xargs <"$tmp/followed")"
    grep -q "no longer has entries" "$tmp/tail-err" || fail "$command said: $(cat "$tmp/tail-err")"
    kill -TERM "$tail"
    wait "$tail"
    rm -r "$tmp/restored"
    export WALRUS_DATA_DIR=$tmp/log
done

# ---- it goes away with its reader
"$WALRUS" tail -f t 2>"$tmp/err" | head -n 2 >"$tmp/part" &
until_true test -s "$tmp/part" || fail "nothing through a pipe"
wait $!
[ "$(wc -l <"$tmp/part")" = 2 ] || fail "not two lines"

# ---- a reader that takes his time is waited for, also where the pipe is made not to wait
lines 5000 >"$tmp/wanted"
expect 0 "$WALRUS" produce slow "$tmp/wanted"
for command in cat consume; do
    expect 0 "$python" - "$WALRUS" "$command" <<'PY'
import os, select, subprocess, sys, time
reader, writer = os.pipe()
os.set_blocking(writer, False)
command = subprocess.Popen([sys.argv[1], sys.argv[2], 'slow'], stdout=writer)
os.close(writer)
# The command has met the full pipe when it waits in poll(2), or has exited.
while command.poll() is None and not (select.select([reader], [], [], 0)[0] and 'poll' in open(f'/proc/{command.pid}/wchan').read()):
    time.sleep(0.02)
with os.fdopen(reader, 'rb') as pipe:
    sys.stdout.buffer.write(pipe.read())
sys.exit(command.wait())
PY
    out_is "$tmp/wanted"
done

# ---- peek
expect 0 "$WALRUS" group create billing
expect 0 "$WALRUS" consume -n 5 -g billing t
for _ in 1 2; do
    expect 0 "$WALRUS" peek -n 2 -g billing t
    printf '6\n7\n' >"$tmp/wanted"
    out_is "$tmp/wanted"
    expect 0 "$WALRUS" peek -n 1 t
    echo 1 >"$tmp/wanted"
    out_is "$tmp/wanted"
done
expect 0 "$WALRUS" consume -n 1 -g billing t
echo 6 >"$tmp/wanted"
out_is "$tmp/wanted"
expect 66 "$WALRUS" peek -g nosuch t
expect 0 "$WALRUS" consume t
expect 1 "$WALRUS" peek t
expect 64 "$WALRUS" peek --ack=manual t

finish
