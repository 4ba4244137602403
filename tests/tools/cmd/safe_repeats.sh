#!/bin/bash
# A write to a unique topic is safe to repeat, by every way in.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA
start -o retention=all,transport=plain

w() { "$WALRUS" "$@"; }
said() { expect "'$1' in: $(cat said)" 1 "$(grep -c -m 1 -F -- "$1" said)"; }
fresh() { w topic create --unique 1h "$@" || fail "create $*"; }
seq -f 'charge-%04.0f 1250' 1000 >all

# ---- the half line of a dead writer, through produce ----
fresh piped
head -c 8191 all | w produce piped 2>said
expect "input that ends within a line" 65 $?
said "takes none after whole lines"
w produce piped <all 2>/dev/null
expect "after the repeat" "" "$(w cat piped | diff - all)"

fresh complete
printf x | w produce complete 2>said
expect "a single line" "0 " "$? $(cat said)"
printf 'y\nz' | w produce complete 2>said
expect "several lines" 65 $?
expect "last lines without an end" "x y" "$(w cat complete | xargs)"
head -c 8192 all >part
fresh growing
w produce --id monday growing part 2>said
expect "a file that is still growing" 65 $?
said "half a line would keep the whole one out"
w produce --id monday growing all 2>/dev/null
expect "after it has grown" "" "$(w cat growing | diff - all)"
head -c 8192 all | w produce plain
expect "a topic that is not unique" "0 $(tail -n 1 part)" "$? $(w cat plain | tail -n 1)"

# ---- the same through the mount ----
fresh appended
refused "Operation canceled" sh -c 'head -c 8192 all >>mnt/appended'
# In a process with threads, any of them can be the one that closes the file.
for threads in 0 0 8 8 8; do
    python3 - $threads >>mnt/appended <<'END' &
import os, sys, threading, time
for _ in range(int(sys.argv[1])):
    threading.Thread(target=time.sleep, args=(600,)).start()
os.write(1, b"charge-0500 125")
os.kill(os.getpid(), 9)
END
    wait $! 2>/dev/null
done
# Here it is never the main thread, because that has exited.
python3 - >>mnt/appended <<'END' &
import ctypes, os, pathlib, threading, time
def die():
    while "State:\tZ" not in pathlib.Path("/proc/self/status").read_text():
        time.sleep(0.01)
    os.write(1, b"charge-0500 125")
    os.kill(os.getpid(), 9)
threading.Thread(target=die).start()
ctypes.CDLL(None).pthread_exit(None)
END
wait $! 2>/dev/null
cat all >>mnt/appended
same "after the repeat" all mnt/appended
cp mnt/.walrus/errors said
said "appended: dropped an unfinished last line of 15 bytes"
printf x >>mnt/appended
sh -c 'printf "y\nz"' >>mnt/appended
expect "last lines without an end" "x y" "$(tail -n 2 mnt/appended | xargs)"

# ---- an empty id ----
fresh ids
echo job >>mnt/jobs
# shellcheck disable=SC2317 # refused calls it
by_emit() { { read -r _ <&5 && printf '@header\twalrus.id=\nemit ids\ta\n' >&5 && echo ack >&5; } 5<>mnt/.work/jobs; }
refused "walrus.id is empty" w produce --header walrus.id= ids <<<a
refused "walrus.id is empty" w batch <<<$'@header\twalrus.id=\nids\ta'
refused "Invalid argument" bash -c "printf '@header\twalrus.id=\nids\ta\nCOMMIT\n' >mnt/.batch"
expect "reasons for .batch" 1 "$(grep -c 'walrus.id is empty' mnt/.walrus/errors)"
refused "Invalid argument" by_emit
expect "reasons for emit" 2 "$(grep -c 'walrus.id is empty' mnt/.walrus/errors)"
expect "nothing is stored, and the job is unfinished" job "$(cat mnt/ids && w consume jobs)"
w produce --header walrus.id= plain <<<a || fail "a topic that is not unique refuses an empty id"

# ---- an id for a topic that is not unique ----
echo job >>mnt/jobs
# shellcheck disable=SC2317 # refused calls it
emit_to() { { read -r _ <&5 && printf '@header\twalrus.id=1\nemit %s\tb\n' "$1" >&5 && echo ack >&5; } 5<>mnt/.work/jobs; }
refused "'plain' stores repeats" w produce --id 1 plain <<<b
refused "'plain' stores repeats" w produce --header walrus.id=1 plain <<<b
refused "'plain' stores repeats" w batch <<<$'plain\tb\n@header\twalrus.id=1\nids\tb\n@header\twalrus.id=1\nplain\tb'
refused "Invalid argument" bash -c "printf '@header\twalrus.id=1\nplain\tb\nCOMMIT\n' >mnt/.batch"
refused "Invalid argument" emit_to plain
refused "Invalid argument" emit_to missing
expect "reasons on the mount" 3 "$(grep -c 'stores repeats' mnt/.walrus/errors)"
expect "nothing is stored, and the job is unfinished" "a job" "$({ cat mnt/ids && tail -n 1 mnt/plain && w consume jobs; } | xargs)"

# ---- a cancel ----
echo job >>mnt/ids
w job cancel --all ids >/dev/null 2>said
said "keeps the id of a cancelled job"
w job cancel --all plain >/dev/null 2>said
expect "a cancel in another topic" "" "$(cat said)"

stop
finish
