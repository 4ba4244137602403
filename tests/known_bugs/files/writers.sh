#!/bin/bash
# Everyday programs that write, compress and rotate a topic.
# shellcheck disable=SC2119,SC2317 # start needs no options; run_case calls the functions
# shellcheck source=tests/known_bugs/files/cases.sh
. "$(dirname "$0")/cases.sh"

# Two processes share a descriptor. A full disk refuses a buffer of the first, which ends within a line.
refused_line_spares_another_writer() {
    small_disk 8m
    start
    exec 5>>mnt/t
    echo first >&5
    fill_disk
    require python3 - <<'PYTHON'
import errno, os, subprocess, sys
try:
    os.write(5, b"x" * 900000 + b"\nthe start of ")
    sys.exit("the full disk took the write")
except OSError as error:
    assert error.errno == errno.ENOSPC, error
os.unlink("disk/filler")
subprocess.run(["echo", "second"], stdout=5, check=True)
try:
    os.write(5, b"a refused line\n")
except OSError:
    pass
PYTHON
    expect "the entries" first,second "$(paste -sd, mnt/t)"
}

last_command_needs_no_newline() {
    start
    seq 3 >>mnt/t
    printf 'cancel 0\ncancel 1' >commands
    dd if=commands of=mnt/.jobs/t status=none || return
    expect "jobs after a write and a close that succeeded" 3 "$(xargs <mnt/.peek/t)"
}

# gzip may fail, if it keeps the original. nginx appends compressed members, as the loop does.
gzip_gives_a_valid_archive() {
    local written=0
    start
    seq 1000 >>mnt/t
    if gzip mnt/t; then
        gzip -t mnt/t.gz || fail "gzip has replaced the topic with a damaged archive"
    else
        same "the original" <(seq 1000) mnt/t
    fi
    for _ in 1 2 3; do
        seq 100 | gzip -n >>mnt/access.gz && written=$((written + 100))
    done
    expect "lines in appended members" "$written" "$(zcat mnt/access.gz | wc -l)"
}

rotating_logger_loses_no_line() {
    local folder
    start
    mkdir plain
    for folder in plain mnt; do
        require python3 - "$folder/app.log" <<'PYTHON'
import logging.handlers, sys
logging.raiseExceptions = False
logging.basicConfig(handlers=[logging.handlers.RotatingFileHandler(sys.argv[1], maxBytes=500, backupCount=9)])
for number in range(60):
    logging.error("line %d", number)
PYTHON
    done
    expect "lines after the rotations" 60 "$(count_lines mnt/app.log*)"
    expect "the files" "$(ls plain)" "$(ls mnt)"
}

# Log4j and shutil.move() copy and delete a file that they cannot rename.
moved_topic_keeps_its_state() {
    start
    seq 5 >>mnt/old
    echo retention=age:30d >mnt/.config/old
    require head -n 2 mnt/.drain/old >/dev/null
    require python3 -c 'import shutil; shutil.move("mnt/old", "mnt/new")'
    expect "the retention after the move" retention=age:30d "$(grep ^retention= mnt/.config/new)"
    expect "the unread entries after the move" "3 4 5" "$(xargs <mnt/.drain/new)"
}

run_case "$@"
