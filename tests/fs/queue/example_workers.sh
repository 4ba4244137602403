#!/bin/bash
# example_workers.sh LANGUAGE...: the workers in examples/ run on .work. Each outlives the loss of a job, works off its
# queue, delays the bad job, and exits when the topic is deleted.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
examples=$FS_TESTS/../../examples/workers
setup
start -o retention=all
cd "$MNT" || exit 99

has() { grep -qx "group.default.$2" ".stat/$1"; }

example() {
    local name=$1 worker
    shift
    printf '1\n5\r6\n2\n3\n' >>"$name"
    # Its output is a full pipe, so the worker waits while it holds the first job.
    mkfifo "$WORK/$name.pipe" && exec 7<>"$WORK/$name.pipe"
    dd if=/dev/zero of="$WORK/$name.pipe" oflag=nonblock bs=4096 2>/dev/null
    "$@" ".work/$name" >"$WORK/$name.pipe" 2>"$WORK/$name.err" 7>&- &
    worker=$!
    eventually has "$name" "in_flight 1"
    echo begin >".cursor/$name"
    exec 8<"$WORK/$name.pipe" 7>&-
    stdbuf -o0 tr -d '\0' <&8 >"$WORK/$name.out" &
    exec 8<&-
    eventually has "$name" "lag 1" || cat "$WORK/$name.err" >&2
    echo 4 >>"$name"
    eventually grep -q 8 "$WORK/$name.out"
    eventually has "$name" "lag 1"
    has "$name" "delayed 1" || fail "$name: the bad job is not delayed"
    rm "$name"
    wait "$worker" || fail "$name: the worker failed: $(cat "$WORK/$name.err")"
    expect "$name: results" "2 2 4 6 8" "$(xargs <"$WORK/$name.out")"
}

# The Python worker gives up a job that hangs, here on a full pipe.
hanging_job() {
    echo 1 >>hanging
    mkfifo "$WORK/full.pipe" && exec 7<>"$WORK/full.pipe"
    dd if=/dev/zero of="$WORK/full.pipe" oflag=nonblock bs=4096 2>/dev/null
    python3 "$examples/worker.py" .work/hanging 0.05 >&7 &
    hanging=$!
    eventually has hanging "delayed 1"
    kill "$hanging"
    wait "$hanging"
    exec 7>&-
}

for language; do
    case $language in
    shell) example shell sh "$examples/worker.sh" ;;
    python)
        example python python3 "$examples/worker.py"
        grep -q '^job 1 .* delivery 1: ' "$WORK/python.err" || fail "python: the bad job is not named"
        hanging_job
        ;;
    node) has_tool node && example node node "$examples/worker.js" ;;
    java) has_tool javac && example java java -XX:TieredStopAtLevel=1 "$examples/Worker.java" ;;
    go)
        has_tool go || continue
        (cd "$WORK" && GOCACHE=$WORK/go GOPATH=$WORK/go go build -o go-worker "$examples/worker.go") || fail "go build"
        example go "$WORK/go-worker"
        ;;
    *) fail "no example in $language" ;;
    esac
done
cd /
finish
