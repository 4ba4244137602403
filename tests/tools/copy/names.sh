#!/bin/bash
# walrus copy: which topics of a directory it takes and under which names, a damaged source, and long backlogs.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:?}"
setup
cd "$WORK" || exit 99
umask 022
unset WALRUS_DATA_DIR
if is_root; then start -o allow_other; else start; fi

web() { "$WALRUS" -D mnt "$@"; }
hub() { "$WALRUS" -D hub "$@"; }
code_of() { "$@" >out 2>said; echo $?; }
copy() { expect "copy $*" 0 "$(code_of web copy --to hub "$@")"; }
said() { grep -q "$1" said || fail "it did not say '$1': $(<said)"; }
has() { expect "$1 on the hub" "$2" "$(hub cat "$1" | xargs)"; }
lists() { expect "the topics of $1" "$2" "$(hub topic ls "$1" | sed "s|^$1/||" | xargs)"; }

# ---- a rotation into another directory
mkdir -p mnt/any/2027/01
echo 1 >>mnt/any/current
copy any
echo 2 >>mnt/any/current
mv mnt/any/current mnt/any/2027/01/current-05
echo 3 >>mnt/any/current
copy any
lists any current
has any/current "1 2 3"

# ---- other renames: without a successor, from a temporary name, and in a circle
mkdir mnt/moved
echo 1 >>mnt/moved/draft
mv mnt/moved/draft mnt/moved/final
echo 1 >>mnt/moved/report.tmp
mv mnt/moved/report.tmp mnt/moved/report
echo 2 >>mnt/moved/report.tmp
copy moved
has moved/final 1
has moved/report 1
mkdir mnt/circle
for name in a b c; do echo $name >>mnt/circle/$name; done
(cd mnt/circle && mv a x && mv b a && mv c b && mv x c)
copy circle
expect "the lines of a circle" "a b c" "$(hub cat circle | sort -u | xargs)"

# ---- an archive stays out if it has replaced a copied topic, also once the source has forgotten that
mkdir mnt/zipped
echo 1 | tee -a mnt/zipped/day-1 >>mnt/zipped/app.log
copy zipped
echo 2 | tee -a mnt/zipped/day-1 >>mnt/zipped/app.log
mv mnt/zipped/app.log mnt/zipped/app.log.1
echo 3 >>mnt/zipped/app.log
gzip mnt/zipped/app.log.1 mnt/zipped/day-1
echo other | gzip >mnt/zipped/app.log-20270105.gz
echo 1 >>mnt/zipped/scratch.tmp
copy zipped --exclude '*.tmp'
said "app.log.1.gz: left out, because its lines are copied from 'zipped/app.log.1'"
web topic purge --all >/dev/null
mv mnt/zipped/app.log.1.gz mnt/zipped/app.log.2.gz
copy zipped --exclude '*.tmp'
lists zipped "app.log app.log-20270105.gz day-1"
has zipped/app.log "1 2 3"
has zipped/day-1 "1 2"

# ---- an archive whose topic is gone before the copy has seen both is sent as it is
echo 4 >>mnt/zipped/app.log
mv mnt/zipped/app.log mnt/zipped/app.log.1
echo 5 >>mnt/zipped/app.log
gzip mnt/zipped/app.log.1
web topic purge --all >/dev/null
copy zipped --exclude '*.tmp'
said "only in its archive"
lists zipped "app.log app.log-20270105.gz app.log.1.gz day-1"

# ---- logrotate's renamecopy; a topic that is only named like its result is copied
for rule in nocompress compress; do
    mkdir mnt/$rule
    printf '%s {\nsu %s %s\nrotate 3\ncreate\nrenamecopy\n%s\n}\n' "$WORK/mnt/$rule/app" "$(id -un)" "$(id -gn)" $rule >rule
    echo other >>mnt/$rule/app.77
    for day in 1 2 3 4 5; do
        echo $day >>mnt/$rule/app
        logrotate --force --state state rule || fail "logrotate"
        ((day == 2)) || copy $rule
        ((day != 4)) || web topic purge --all >/dev/null
    done
    lists $rule "app app.77"
    has $rule/app "1 2 3 4 5"
done

# ---- a removed log is finished, unless it went before the copy began or is gone for good
mkdir mnt/removed
echo 1 | tee -a mnt/removed/{early,ended,again} >>mnt/removed/purged
rm mnt/removed/early
copy removed
echo 2 | tee -a mnt/removed/{ended,again} >>mnt/removed/purged
rm mnt/removed/*
web topic purge removed/purged >/dev/null
echo 3 | tee -a mnt/removed/again >>mnt/removed/purged
expect "a loss" 65 "$(code_of web copy --to hub removed)"
said "removed/purged: the source has deleted the topic for good; missed any entries after its first 1"
copy removed
lists removed "again ended purged"
has removed/ended "1 2"
has removed/again "1 2 3"

# ---- three logs in a ring
for log in a b c; do echo $log | "$WALRUS" -D ring-$log produce logs/own 2>/dev/null; done
for _ in 1 2 3 4; do
    for pair in a:b b:c c:a; do
        "$WALRUS" -D "ring-${pair%:*}" copy --to "ring-${pair#*:}" --into "logs/${pair%:*}" logs 2>said || fail "$pair: $(<said)"
    done
done
said "its lines came from the target"
for log in a b c; do expect "the lines of $log" "a b c" "$("$WALRUS" -D ring-$log grep -hx '[abc]' | sort | xargs)"; done

# ---- a new log is private for an instant
mkdir mnt/created
echo 1 >>mnt/created/app
copy created
mv mnt/created/app mnt/created/app.1
(umask 077; : >>mnt/created/app)
copy created
chmod 644 mnt/created/app
echo 2 >>mnt/created/app
copy created
expect "the mode of its copy" 0644 "$(hub topic info --json created/app | jq -r .mode)"

# ---- a backup from before all marks, and then a rotation
mkdir mnt/restored
echo 0 >>mnt/restored/app
web backup saved >/dev/null 2>&1
for i in {1..13}; do mv mnt/restored/app "mnt/restored/app.$i"; echo "$i" >>mnt/restored/app; done
copy restored
"$WALRUS" -D saved topic rename restored/app restored/app.1 >/dev/null
echo new | "$WALRUS" -D saved produce restored/app
expect "a restored source" 65 "$(code_of "$WALRUS" -D saved copy --to hub restored)"
said "was restored"
has restored/app "$(seq 0 13 | xargs)"

# ---- the source has a directory with the name of --into
mkdir -p mnt/sites/shop
echo 1 >>mnt/sites/shop/access
copy --into sites/shop sites
has sites/shop/sites/shop/access 1

# ---- both logs are synced: the source must not reuse a copied sequence, nor free what the target may lose
mkdir mnt/again
for topic in lazy again/lazy; do web topic create --sync none $topic; done
seq 3 >>mnt/lazy
durable() { web topic info --json "$1" | jq .durable_sequence; }
copy lazy
expect "what is durable of the source" 3 "$(durable lazy)"
web copy --to mnt --into again lazy || fail "a copy within the log"
expect "what is durable of the target" 3 "$(durable again/lazy)"

# ---- a user who has only the mount names a directory
if is_root || leave_out "another user needs root"; then
    chmod 755 .
    mkdir -m 777 theirs
    mkdir -m 700 mnt/any/closed
    echo 1 | tee -a mnt/any/closed/inside mnt/any/2027/open >>mnt/any/private
    chmod 600 mnt/any/private
    cp "$WALRUS" walrus
    expect "another user" 77 "$(code_of setpriv --reuid 1001 --regid 1001 --clear-groups ./walrus -D mnt copy --to theirs/log any)"
    said "any/closed: left out"
    said "any/private: .*Permission denied"
    expect "what it got" "any/2027/open:1 any/current:1 any/current:2 any/current:3" "$("$WALRUS" -D theirs/log grep '' | xargs)"
fi

# ---- a backlog of several visits, with damage in its middle
seq -f %01000g 20000 | WALRUS_COMPRESS=off "$WALRUS" -D broken produce big
IFS=: read -r file offset _ < <(grep -Habo 00000000009000 broken/segment-* | tail -n 1)
printf X | dd of="$file" bs=1 seek="$offset" conv=notrunc status=none
expect "a damaged source" 65 "$(code_of "$WALRUS" -D broken copy --json --to hub big)"
said "missed 1 entry that the source cannot read"
expect "its report" '{"copied":19999,"missed":1}' "$(jq -c . out)"
expect "the rest" "$(seq -f %01000g 20000 | sed 9000d | cksum)" "$(hub cat big | cksum)"
expect "the next run" 0 "$(code_of "$WALRUS" -D broken copy --to hub big)"
finish
