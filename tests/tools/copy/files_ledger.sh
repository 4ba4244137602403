#!/bin/bash
# walrus copy --files: what only the ledger knows, what it reports, and the arguments and contents that it takes.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2317 # conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
# shellcheck source=tests/tools/copy/files_lib.sh
. "$(dirname "$0")/files_lib.sh"

# The clock of files may tick only every few milliseconds.
put() { mkdir -p "$(dirname "$into/$1")"; printf '%s\n' "${@:2}" >>"$into/$1"; sleep 0.02; }

# ---- logs that differ by a number keep their lines
begin ports
for day in 1 2 3; do
    for port in 8001 8002; do
        [ $day = 1 ] || mv ports/web.$port.log ports/web.$port-2027-01-0$day.log
        put web.$port.log banner $port:$day
    done
    [ $day = 2 ] || copy ports/web.8001.log
done
has web.8001.log "banner 8001:1 banner 8001:2 banner 8001:3"
lists web.8001.log

# ---- a file keeps its topic under any name and any argument, also if its log has no other file
begin moved
put site/app.log 1
copy moved/site
put site/app.log 2
mv moved/site/{app.log,anything}
copy moved
put site/anything 3
put site/app.log 4
copy moved
has app.log "1 2 3 4"
lists app.log

# ---- a log that is created, and packed or rotated, between two runs is found although the pattern matches no file of it
begin unseen
put older.log.1 0
put day-1.log 1
copy 'unseen/*.log'
put day-2.log 2
put job.log.1 3
put notes.txt.1 4
gzip unseen/day-?.log
copy 'unseen/*.log'
copy 'unseen/*.log'
lists "day-1.log day-2.log job.log"
has day-1.log 1
has day-2.log 2
has job.log 3

# ---- a run ends although the files of two arguments could be rotations of two logs with one topic
begin rivals
mkdir rivals/{a,b}
copy rivals/{a,b}
put a/app-1.log 1
put b/app-2.log 2
timeout -s KILL 20 "$WALRUS" copy --files --to hub --into rivals rivals/{a,b} || fail "two directories"
lists "app-1.log app-2.log"

# ---- svlogd, multilog and s6-log: two rotations between runs, one of them packed, and the oldest pruned
begin stamps
put current 1
copy stamps
for stamp in 2 3; do
    put current $stamp
    mv stamps/current stamps/@400000006b40c00${stamp}1234abcd.s
done
put current 4
gzip <stamps/current >stamps/@400000006b40c0041234abcd.u
rm stamps/current
put current 5
copy stamps
rm stamps/@*.s
copy stamps
has current "1 2 3 4 5"
lists current

# ---- their processors: a run comes after any one step of a rotation, or after each, and has not seen the file before
s6_log=('mv current previous; : >current' ': >processed; : >newstate' 'gzip <previous >processed' 'rm previous'
    'mv newstate state' 'mv processed STAMP.s')
svlogd=('mv current STAMP.u; : >current' ': >STAMP.t' 'gzip <STAMP.u >STAMP.t' 'mv STAMP.t STAMP.s' 'rm STAMP.u')
process() {
    begin "$1"
    local steps=("${@:2}") seen step
    put current 0
    touch "$into"/{lock,state}
    local all=$((${#steps[@]} + 1))
    for seen in $(seq $all); do
        copy "$into"
        mv "$into/current" "$into/@400000006b40c0${seen}01234abcd.s"
        put current "$seen"
        for step in "${!steps[@]}"; do
            (cd "$into" && eval "${steps[step]//STAMP/@400000006b40c0${seen}11234abcd}")
            if ((seen == step + 1 || seen == all)); then copy "$into"; fi
        done
    done
    has current "$(seq 0 $all | xargs)"
    expect "the topics of $into" "current lock state" "$(hub topic ls "$into" | sed '/newstate/d; s|.*/||' | xargs)"
}
process s6-log "${s6_log[@]}"
process svlogd "${svlogd[@]}"
begin words
for name in current previous processed; do put $name 1; done
copy words
lists "current previous processed"

# ---- an empty lock file that is touched, replaced or removed fails no run; a log does, and so does a lock that has had a line
begin locks
locks=(locks/{lock,LOCK,app.lock,app.log.0.lck})
for change in touch 'install -m 644 /dev/null' rm touch; do
    for lock in "${locks[@]}"; do $change "$lock"; done
    put app.log "${change%% *}"
    copy locks
done
touch locks/clock
put app.lock 1
copy locks
rm locks/{clock,app.lock}
ends 65 locks
said "clock: missed"
said "app.lock: missed"

# ---- a file for each weekday is truncated after a week, which fails no run; an edit of an idle log does
begin week
put Mon.log 1 2
touch -d '6 days ago' week/Mon.log
copy week
echo 3 >week/Mon.log
copy week
said "begun anew"
has Mon.log "1 2 3"
put Mon.log 4
touch -d '6 days ago' week/Mon.log
copy week
printf '3\n5\n' >week/Mon.log
ends 65 week

# ---- a file that has room for later lines: they are sent, and the hole is not read
begin room
put app.log 1
truncate -s 1T room/app.log
for line in 2 3; do
    echo $line | dd of=room/app.log bs=2 seek=$((line - 1)) conv=notrunc status=none
    touch -d "$((10 - line)) seconds ago" room/app.log
    timeout -s KILL 60 "$WALRUS" copy --files --to hub --into room room 2>said || fail "a file with a hole: $(<said)"
done
has app.log "1 2 3"
rm room/app.log

# ---- a backup is not sent, also after its original is gone
begin backup
put app.log 1 2
cp backup/app.log{,.bak}
cp backup/app.log{,\~}
copy backup
mv backup/app.log{,.1}
put app.log 3
copy backup
rm backup/app.log.1
copy backup
has app.log "1 2 3"
lists app.log

# ---- logrotate was interrupted after it had written an archive, and has put that aside at its next run
begin interrupted
put app.log 1
copy interrupted
put app.log 2
gzip <interrupted/app.log >interrupted/app.log.1.gz-2027010911.backup
mv interrupted/app.log{,.2}
gzip interrupted/app.log.2
put app.log 3
copy interrupted
has app.log "1 2 3"
lists app.log

# ---- a listing during the renames misses the new archive, so the backup takes the row; a later file may have the same lines
for lines in 1 2; do
    begin missed-$lines
    put app.log 1
    copy "$into"
    seq 2 $lines >>"$into"/app.log
    echo 1 | gzip >"$into"/app.log.1.gz-2027010911.backup
    mv "$into"/app.log renamed
    gzip renamed
    put app.log next
    copy "$into"
    mv renamed.gz "$into"/app.log.3.gz
    copy "$into"
    has app.log "$(seq $lines | sed '1a next' | xargs)"
    mv "$into"/app.log{,.2}
    put app.log.1 1
    gzip "$into"/app.log.[12]
    put app.log last
    copy "$into"
    has app.log "$(seq $lines | sed '1a next' | xargs) 1 last"
done

# ---- a power cut has taken lines from a rotated file, but not from its archive; a copy runs before logrotate, or only after it
for sees in all archive nothing; do
    begin outgrown-$sees
    put app.log 1
    copy "$into"
    mv "$into"/app.log{,.3}
    put app.log.1 2
    put app.log 4
    [ $sees != all ] || copy "$into"
    seq 2 3 | gzip >"$into"/app.log.1.gz
    [ $sees = nothing ] || copy "$into"
    mv "$into"/app.log.1.gz{,-2027010911.backup}
    mv "$into"/app.log.{1,2}
    gzip "$into"/app.log.2
    copy "$into"
    expect "the lines of $into" "1 2 3 4" "$(hub cat "$into" | sort | xargs)"
    lists app.log
done

# ---- the backup is gone for one copier, and comes back for another that still has it open
mv outgrown-nothing/*.backup held
into=outgrown-nothing
copy "$into"
mv held "$into"/app.log.1.gz-2027010911.backup
copy "$into"
has app.log "1 2 3 4"

# ---- only such a backup has the lines; it has their time, or one from after the last line of the next file
for way in timed packed plain; do
    begin aside-$way
    put app.log 1
    copy "$into"
    mv "$into"/app.log{,.5}
    put app.log.4 2
    put lines 3
    put app.log.2 4
    gzip "$into"/app.log.[45]
    sleep 0.02
    backup=$into/app.log.1.gz-2027010911.backup
    gzip <"$into"/lines >"$backup"
    [ $way != timed ] || touch -r "$into"/lines "$backup"
    rm "$into"/lines
    put app.log.1 5
    [ $way = plain ] || gzip "$into"/app.log.2
    put app.log 6
    copy "$into"
    has app.log "1 2 3 4 5 6"
done

# ---- winston packs app.log to app1.log.gz, also after an unseen file has given that name a topic
begin winston
tailable() {
    for number in 3 2 1; do [ ! -e winston/app$number.log.gz ] || mv winston/app{$number,$((number + 1))}.log.gz; done
    gzip <winston/app.log >winston/app1.log.gz
    rm winston/app.log
    put app.log "$1"
}
put app.log 1
copy winston
tailable 2
tailable 3
copy winston
tailable 4
copy winston
has app.log "1 3 4"
has app1.log 2

# ---- copytruncate has copied the log before the last lines that were sent
begin overtaken
put app.log 1 2
cp overtaken/app.log overtaken.copy
put app.log 3
copy overtaken
mv overtaken.copy overtaken/app.log.1
echo 4 >overtaken/app.log
copy overtaken
has app.log "1 2 3 4"

# ---- a change in the middle of a large file is noticed if the file has not grown
begin edited
seq 100000 >edited/app.log
copy edited
sleep 0.02
printf X | dd of=edited/app.log bs=1 seek=200000 conv=notrunc status=none
ends 65 edited
said "may also be repeated"

# ---- if it has also grown, that is noticed once it has doubled, is rotated or is idle; without a change, these fail no run
doubled() { seq 20000 >>"$into/app.log"; }
rotated() { mv "$into"/app.log{,.1}; }
idle() { put app.log last; touch -d '2 days ago' "$into/app.log"; }
for way in doubled rotated idle; do
    for byte in 1 X; do
        begin edited-$way-$byte
        seq 20000 >"$into/app.log"
        copy "$into"
        printf %s $byte | dd of="$into/app.log" bs=1 seek="$(seq 9999 | wc -c)" conv=notrunc status=none
        put app.log more
        copy "$into"
        $way
        if [ $byte = X ]; then ends 65 "$into"; said "may also be repeated"; fi
        copy "$into"
        expect "the edited lines of $into" "$(cat "$into"/* | grep -c X)" "$(hub cat "$into/app.log" | grep -c X)"
        [ $byte = X ] || expect "the lines of $into" "$(cat "$into"/* | cksum)" "$(hub cat "$into/app.log" | cksum)"
    done
done

# ---- what the files do not show is reported
begin unknown
put app.log 1
copy unknown/app.log
mv unknown/{app.log,first}
put app.log 2
mv unknown/{app.log,second}
put app.log 3
ends 65 unknown/app.log
said "unknown/second' may be a rotation"
copy unknown/app.log
echo 3 >unknown/app.log
ends 65 unknown/app.log
said "written again with the same bytes"
begin emptied
: >emptied/app.log
copy emptied
put app.log 1
: >emptied/app.log
ends 65 emptied
said "missed any lines after byte 0"
begin days
put app.log 1
copy days/app.log
for day in 1 2; do
    mkdir days/$day
    mv days/app.log days/$day
    put app.log "day $day"
done
ends 65 days/app.log
said "days/2/app.log' may be a rotation"
begin cut
seq 20000 | gzip | head -c 20000 >cut/app.log.1.gz
put app.log last
ends 65 cut
said "app.log.1.gz', because that archive is cut short"
expect "the lines before the cut" "" "$(hub cat cut/app.log | awk '$0 != NR && $0 != "last"')"
copy cut

# ---- a hint fails no run: a rotation is deleted while its writer was last seen there, and not in the next file
for writer in stays moves; do
    begin $writer
    put app.log 1
    mv $writer/app.log{,.1}
    : >$writer/app.log
    sleep 0.02
    put app.log.1 2
    [ $writer = stays ] || put app.log 3
    copy $writer
    rm $writer/app.log.1
    copy $writer
    if [ $writer = stays ]; then said "still written after its rotation"; copy $writer; fi
    expect "what it says of a writer that $writer" "" "$(<said)"
done

# ---- so do the zeros that a writer leaves in a truncated log, unless a rotation has that many bytes
begin zeros
exec {log}>zeros/app.log
copy zeros
echo lost >&$log
: >zeros/app.log
echo 1 >&$log
copy zeros
said "now begins with zeros"
for line in 2 3; do
    cp zeros/app.log zeros/app.log-2027010$line
    : >zeros/app.log
    copy zeros
    echo $line >&$log
    copy zeros
    expect "what it says after copytruncate" "" "$(<said)"
done
exec {log}>&-
has app.log "1 2 3"

# ---- the source is known by its files, and not by the machine
if is_root || leave_out "another machine needs root"; then
    as_machine() {
        echo "$1" >machine-id
        # shellcheck disable=SC2016 # the inner shell expands them
        unshare --uts --mount sh -c '[ ! -e /etc/machine-id ] || mount --bind machine-id /etc/machine-id
            hostname "$0"; exec "$@"' "$1" "$WALRUS" copy --files --to hub --into "$into" "$into/app.log" 2>said
    }
    begin container
    put app.log 1
    as_machine one
    put app.log 2
    mv container/app.log{,.1}
    gzip container/app.log.1
    put app.log 3
    as_machine two || fail "under another name: $(<said)"
    has app.log "1 2 3"
fi

# ---- patterns, and names that no topic may have
begin deep
for file in a.log web/b.log web/old/c.log web/.hidden/d.log web/e.txt @1.log; do put $file $file; done
ln -s .. deep/web/circle
copy 'deep/**/*.log'
lists "%401.log a.log web/b.log web/old/c.log"
begin sites
put shop/access.log shop
put blog/access.log blog
chmod 700 sites/blog
copy 'sites/*/access.log'
lists "blog/access.log shop/access.log"

# ---- contents
begin contents
{ printf 'start\ncode 49\0\n'; seq 3; } >contents/zero
printf '{"done":1}' >contents/report
touch -d '2 days ago' contents/report
printf 'one\rtwo\r' >contents/mac
printf 'one\ntwo\n' | iconv -t UTF-16 >contents/wide
printf '{"message":"a record of GELF"}\0%.0s' 1 2 >contents/gelf
ends 65 contents
said "gelf' is left out, because its lines seem to end in a zero byte"
said "mac' is left out, because its lines seem to end in CR alone"
said "wide' is left out, because it is UTF-16"
lists "report zero"
expect "a log with a zero byte" "$(cksum <contents/zero)" "$(hub cat contents/zero | cksum)"
expect "a line that has rested" '{"done":1}' "$(hub cat contents/report)"

# ---- a private directory stays private, and a topic on a mount is read, not consumed
mkdir view
"$WALRUSFS" hub view || fail "cannot mount the hub"
copier=
trap 'kill -9 $copier 2>/dev/null; "$WALRUS" umount view; cleanup' EXIT
expect "the modes of directories" "700 755" "$(stat -c %a view/sites/{blog,shop} | xargs)"
into=linked
mkdir links
seq 3 >>view/topic
ln -s ../view/topic links/web.log
copy links
has web.log "1 2 3"
expect "what is left for a consumer" "1 2 3" "$(xargs <view/.peek/topic)"

# ---- zeros that turn into lines, as on NFS
begin late
seq -f 'line %010g' 768 >whole
page() { dd if=whole of=late/app.log bs=4096 skip="$1" seek="$1" count=1 conv=notrunc status=none; }
arrived() { grep -qs "$1" view/late/app.log; }
page 0
"$WALRUS" copy --files --follow --to view --into late late 2>said & copier=$!
eventually arrived 0000256
page 2
sleep 0.1
page 1
eventually arrived 0000768
cmp -s whole view/late/app.log || said "may also be repeated" # if the machine has stalled between the pages

# ---- a follower has yet to read a deleted file, of which logrotate's backup has more; those lines come before the next file
put cut.log 1
eventually grep -qs 1 view/late/cut.log
freeze $copier
put cut.log 2
seq 3 | gzip >late/cut.log.1.gz-2027010911.backup
mv late/cut.log{,.2}
gzip late/cut.log.2
put cut.log 4
kill -CONT $copier
eventually grep -qs 4 view/late/cut.log
put cut.log 5
eventually grep -qs 5 view/late/cut.log
has cut.log "1 2 3 4 5"

# ---- a rotation that begins like a deleted file waits until that is read, and the files after it wait too
put lag.log banner 1
eventually grep -qs 1 view/late/lag.log
freeze $copier
put lag.log 2
mv late/lag.log{,.2}
gzip late/lag.log.2
put lag.log.1 banner 3
put lag.log 4
kill -CONT $copier
eventually grep -qs 3 view/late/lag.log
eventually grep -qs 4 view/late/lag.log
has lag.log "banner 1 2 banner 3 4"

# ---- a deleted file is known as the copy of its archive, however many rotations have the same first line
put many.log banner 1
eventually grep -qs 1 view/late/many.log
freeze $copier
for day in {1..12}; do
    mv late/many.log late/many.log-$((20270100 + day))
    gzip late/many.log-$((20270100 + day))
    put many.log banner $((day + 1))
done
kill -CONT $copier
eventually grep -qs 13 view/late/many.log
has many.log "$(printf 'banner %s\n' {1..13} | xargs)"

# ---- a follower has opened the next file under savelog's name for it; once it is packed, it begins no log of that name
put saved.log 1
eventually grep -qs 1 view/late/saved.log
: >late/saved.log.new
has_opened() { readlink "/proc/$copier/fd"/* | grep -qxF "$(pwd -P)/$1"; }
eventually has_opened late/saved.log.new
ln late/saved.log late/saved.log.0
mv late/saved.log{.new,}
put saved.log 2
eventually grep -qs 2 view/late/saved.log
freeze $copier
mv late/saved.log.{0,1}
mv late/saved.log{,.0}
gzip late/saved.log.0
put saved.log 3
: >late/saved.log.new
kill -CONT $copier
eventually grep -qs 3 view/late/saved.log
put saved.log 4
eventually grep -qs 4 view/late/saved.log
expect "the lines of both names" "1 2 3 4" "$(cat view/late/saved.log* | xargs)"

# ---- the same if the follower has seen the file only under that name, with or without a row for it
for rest in 0 1.5; do
    log=late/missed$rest.log
    put "${log#*/}" 1
    eventually grep -qs 1 "view/$log"
    : >"$log.new"
    eventually has_opened "$log.new"
    sleep $rest
    freeze $copier
    mv "$log" "$log.1"
    mv "$log.new" "$log"
    put "${log#*/}" 2
    mv "$log" "$log.0"
    gzip "$log.0"
    put "${log#*/}" 3
    kill -CONT $copier
    eventually grep -qs 3 "view/$log"
    put "${log#*/}" 4
    eventually grep -qs 4 "view/$log"
    expect "the lines of $log" "1 2 3 4" "$(cat "view/$log"* | xargs)"
done

# ---- logrotate has put a whole archive aside and packed the file again; the backup is not sent when it is deleted
put aside.log 1
eventually grep -qs 1 view/late/aside.log
mv late/aside.log{,.1}
put aside.log 2
gzip --keep late/aside.log.1
sleep 1.5
mv late/aside.log.1.gz{,-2027010920.backup}
gzip late/aside.log.1
eventually has_opened late/aside.log.1.gz-2027010920.backup
sleep 1.5
rm late/aside.log.1.gz-2027010920.backup
for line in 3 4; do
    put aside.log $line
    eventually grep -qs $line view/late/aside.log
done
expect "the lines of aside.log" "1 2 3 4" "$(cat view/late/aside.log* | xargs)"

# ---- a writer stays in a file that is packed and deleted, before and after the follower has found the archive
for when in before after; do
    put $when.log $when
    eventually grep -qs $when view/late/$when.log
    exec 3>>late/$when.log
    freeze $copier
    mv late/$when.log{,.1}
    gzip late/$when.log.1
    : >late/$when.log
    [ $when = after ] || echo 2 >&3
    kill -CONT $copier
    # The copy of another log shows that a plan has been made since.
    sleep 1.2
    put clock.txt $when
    eventually grep -qs $when view/late/clock.txt
    [ $when = before ] || echo 2 >&3
    exec 3>&-
    put $when.log 3
    eventually grep -qs 3 view/late/$when.log
    has $when.log "$when 2 3"
    expect "what the copy said of $when.log" "" "$(grep "$when.log" said)"
done

# ---- a follower notices an edit too when the file has doubled
seq 20000 >late/big.log
eventually grep -qsx 20000 view/late/big.log
freeze $copier
printf X | dd of=late/big.log bs=1 seek=50000 conv=notrunc status=none
seq 20000 >>late/big.log
kill -CONT $copier
eventually grep -q "big.log.*may also be repeated" said

# ---- a follower says that rotations are out of its sight, because it may have missed one
mkdir elsewhere
freeze $copier
for number in 1 2; do
    mv late/app.log elsewhere/$number
    put app.log "after $number"
done
kill -CONT $copier
eventually grep -q "rotated out of sight" said
kill $copier
wait $copier

# ---- files are packed, edited or deleted while a follower waits for its target, and their writer stays in them
begin waiting
now=$(date -u +%FT%TZ)
mkdir blocked
touch blocked/NOT_MOUNTED
for name in packed edited deleted; do put $name.log "$now $name"; done
"$WALRUS" copy --files --follow --to blocked waiting 2>said & copier=$!
for name in packed edited deleted; do eventually has_opened waiting/$name.log; done
exec 3>>waiting/packed.log 4>>waiting/edited.log
freeze $copier
mv waiting/packed.log{,.1}
gzip waiting/packed.log.1
sed -i s/none/other/ waiting/edited.log
rm waiting/deleted.log
echo late >&3
echo late >&4
exec 3>&- 4>&-
for name in packed edited deleted; do put $name.log next; done
rm blocked/NOT_MOUNTED
kill -CONT $copier
has_next() { "$WALRUS" -D blocked cat "$1" 2>/dev/null | grep -q next; }
for name in packed edited deleted; do eventually has_next $name.log; done
kill $copier
wait $copier
expect "the lines of packed.log" "$now packed late next" "$("$WALRUS" -D blocked cat packed.log | xargs)"
expect "what the copy said of packed.log" "" "$(grep packed.log said)"
said "edited.log.*may also be repeated"
said "deleted.log.*rotated out of sight"
finish
