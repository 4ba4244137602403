#!/bin/bash
# Everyday programs that read a topic or a control file.
# shellcheck disable=SC2119,SC2317 # start needs no options; run_case calls the functions
# shellcheck source=tests/known_bugs/files/cases.sh
. "$(dirname "$0")/cases.sh"

# True if the process sleeps in one request of the mount, from before another request until after its answer.
waits_for_entry() {
    local before
    before=$(grep ^voluntary "/proc/$1/status")
    grep -q request_wait_answer "/proc/$1/wchan" && cat mnt/.stat/t &&
        grep -q request_wait_answer "/proc/$1/wchan" && [ "$before" = "$(grep ^voluntary "/proc/$1/status")" ]
}

# tail_has_settled PID LINES: it has printed so many lines, has complained, or waits although it has taken them all.
tail_has_settled() {
    [ "$(count_lines out)" -ge "$2" ] || [ -s err ] || { [ "$(<mnt/.cursor/t)" = "$2" ] && waits_for_entry "$1"; }
}

# expect_tail_to_consume VIEW OPTION...
expect_tail_to_consume() {
    local total reader
    start
    seq 30 >>mnt/t
    tail "${@:2}" "mnt/$1/t" >out 2>err &
    reader=$!
    require eventually tail_has_settled "$reader" 30
    seq 31 33 >>mnt/t
    require eventually tail_has_settled "$reader" 33
    total=$(<mnt/.cursor/t)
    expect "the complaints of tail" "" "$(<err)"
    expect "what tail printed of $total consumed entries" "$(seq -s ' ' 33)" "$(xargs <out)"
}

tail_follows_consume() {
    expect_tail_to_consume .consume -f
}

tail_follows_drain() {
    expect_tail_to_consume .drain -n +1 -f
}

tail_reads_a_long_line_once() {
    local before bytes
    [ -e /proc/self/io ] || skip "the kernel has no /proc/self/io"
    start -o compress=off # so that the bytes which the daemon reads show its work
    printf 'first\n%01000000d\n' 0 >lines
    require cp lines mnt/t
    bytes_read() { awk '$1 == "rchar:" { print $2 }' "/proc/$DAEMON/io"; }
    before=$(bytes_read)
    require cmp <(tail -n 1 lines) <(tail -n 1 mnt/t)
    bytes=$(($(bytes_read) - before))
    [ "$bytes" -le 10000000 ] || fail "the daemon read $bytes bytes for a line of 1 MB"
}

ripgrep_searches_control_files() {
    local file
    command -v rg >/dev/null || skip "no ripgrep"
    needs_linux 6.6 "shared mappings"
    start
    seq 20 >>mnt/t
    refused "not permitted" truncate -s 0 mnt/t
    for file in t .walrus/errors .peek/t .records/t .stat/t; do
        expect "lines that rg finds in $file" "$(grep -c . "mnt/$file")" "$(rg --no-config -c . "mnt/$file")"
    done
    expect "lines that rg consumes" 20 "$(rg --no-config -c . mnt/.drain/t)"
}

# Fluent Bit opens a file, looks at its name again, and then watches the path that /proc gives for the descriptor.
open_file_keeps_its_path() {
    local file
    start
    echo first >>mnt/t
    for file in .absolute/t t; do
        exec 5<"mnt/$file"
        require read -r _ <&5
        require stat "mnt/$file" >/dev/null
        expect "the path of the open $file" "$(realpath "mnt/$file")" "$(readlink "/proc/$$/fd/5")"
    done
}

# The daemon waits a second for its own touch of the file, which needs the lock that fchown(2) holds.
# Only the fastest call counts, because load can slow any one.
fchown_of_a_spliced_file_does_not_wait() {
    needs_linux 6.6 "splices through the page cache"
    start
    seq 2000 >>mnt/t
    python3 - <<'PYTHON' || fail "fchown by another thread"
import concurrent.futures, os, sys, time
fd, null = os.open("mnt/t", os.O_RDONLY), os.open(os.devnull, os.O_WRONLY)
with concurrent.futures.ThreadPoolExecutor(1) as other_thread:
    for _ in range(3):
        os.sendfile(null, fd, 0, os.fstat(fd).st_size)
        with open("mnt/t", "a") as topic:
            topic.write("entry\n")
        begin = time.monotonic()
        other_thread.submit(os.fchown, fd, os.getuid(), os.getgid()).result()
        if time.monotonic() - begin < 0.9:
            sys.exit(0)
sys.exit("each fchown took a second")
PYTHON
}

# Another writer to the pipe can get in after each 4 KiB of a write. A pipe in packet mode shows those places.
cat_shares_a_pipe() {
    start
    yes "$(printf %02099d 0)" | head -n 4000 >>mnt/t
    python3 - <<'PYTHON' || fail "cat into a pipe"
import os, subprocess, sys, time
out, into = os.pipe2(os.O_DIRECT)
with subprocess.Popen(["cat", "mnt/.drain/t"], stdout=into) as cat:
    os.close(into)
    piece = os.read(out, 4096)
    time.sleep(0.02)  # until then, cat gets single entries
    while piece.endswith(b"\n"):
        piece = os.read(out, 4096)
    cat.kill()
sys.exit("another writer can split a line" if piece else 0)
PYTHON
}

# The daemon sizes the batches of cat by its speed, so a single round may lose no more than one entry.
failed_cat_leaves_a_note() {
    local topic lost total=30000
    start
    is_closed() { [ "$(metric walrus_open_files)" -le 1 ]; }
    for topic in orders-{1..8}; do
        seq -f 'order-%013.0f' "$total" >>"mnt/$topic"
        (ulimit -f 300 && trap '' XFSZ && exec cat "mnt/.drain/$topic" >archive 2>/dev/null)
        require eventually is_closed
        lost=$((total - $(count_lines archive) - $(count_lines "mnt/.peek/$topic")))
        [ "$lost" -le 1 ] || break
    done
    [ "$lost" -le 1 ] || grep -q "$topic" mnt/.walrus/errors || grep -qw cat "mnt/.stat/$topic" ||
        fail "cat has lost $lost entries without a note"
}

# A service with ProtectSystem=strict sees the mount read-only. It may be refused, but must not get repeats in silence.
sandboxed_reader_gets_no_repeats() {
    local poll='dd if=mnt/t iflag=nonblock bs=1M status=none'
    needs_root "a mount namespace"
    start
    seq 3 >>mnt/t
    require unshare --mount mount -o remount,bind,ro mnt
    unshare --mount sh -c "mount -o remount,bind,ro mnt && $poll && $poll" >out || return
    [ -n "$(<mnt/.walrus/errors)" ] || expect "two polls" "1 2 3" "$(xargs <out)"
}

# LXC and systemd-nspawn give a container a new boot_id at each start, although the machine had no power cut.
# Only a fast reader has reserved entries at the kill, so there are several rounds.
container_restart_skips_no_entry() {
    local topic cursor
    needs_root "a mount namespace"
    needs_reservations
    cat /proc/sys/kernel/random/uuid >boot_id
    for topic in t{1..8}; do
        start
        seq 5000 >>"mnt/$topic"
        require python3 - "mnt/.drain/$topic" "$DAEMON" <<'PYTHON'
import os, signal, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
for _ in range(1000):
    os.read(fd, 100)
os.kill(int(sys.argv[2]), signal.SIGKILL)
PYTHON
        crash 2>/dev/null
        cursor=$(unshare --mount sh -c 'mount --bind boot_id /proc/sys/kernel/random/boot_id && exec "$@"' sh \
            "$WALRUS" cursor get "$topic")
        require test -n "$cursor"
        expect "the cursor after the restart" 1000 "$cursor"
        [ "$FAILURES" = 0 ] || break
    done
}

run_case "$@"
