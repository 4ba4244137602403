#!/bin/bash
# walrus copy --files when one file has only lines with which another begins. It may be a copy, or a file of its own.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2317 # rotations are called by name
. "$(dirname "$0")/../../fs/lib.sh"
# shellcheck source=tests/tools/copy/files_lib.sh
. "$(dirname "$0")/files_lib.sh"

# The clock of files may tick only every few milliseconds.
put() { sleep 0.02; printf '%s\n' "${@:2}" >>"$into/$1"; }
now=$(date -u +%FT%TZ)
is_quiet() { expect "what the copy of $into said" "" "$(<said)"; }
renamed() { mv "$into"/app.log{,.1}; }
packed() { renamed; gzip "$into/app.log.1"; }
truncated() { cp "$into"/app.log{,.1}; : >"$into/app.log"; }

# ---- a file that is left out as a copy is named once, and the remedy works
begin others
put a.log banner 1
copy others
put c.log banner
gzip others/c.log
cp others/a.log others/d.log.bak
copy others
said "a.log: '.*/c.log.gz' is taken for a copy.*another --into"
said "a.log: '.*/d.log.bak' is taken for a copy"
lists a.log
copy others
is_quiet
into=remedy
copy others/c.log.gz
has c.log banner

# ---- a rotation's own archive is not named
begin kept
put app.log 1 2
copy kept
renamed
gzip -k kept/app.log.1
put app.log 3
copy kept
is_quiet
has app.log "1 2 3"

# ---- a truncated log has the same lines again, so its archive looks like a backup, also in a directory below
for place in . old; do
    begin "again-${place/./beside}"
    mkdir "$into/old"
    put app.log started
    copy "$into/app.log"
    gzip <"$into/app.log" >"$into/$place/app.log.1.gz"
    : >"$into/app.log"
    put app.log started more
    ends 65 "$into/app.log"
    said "app.log.1.gz' is taken for a snapshot"
done

# ---- that is mentioned however long the log is
begin spinning
yes refused | head -n 20000 >spinning/app.log
copy spinning
truncated
yes refused | head -n 30000 >>spinning/app.log
copy spinning
said "app.log.1' is taken for a copy"

# ---- a longer log that is written again with the same bytes is mentioned
begin rewritten
put app.log $(seq 1000)
copy rewritten
: >rewritten/app.log
put app.log $(seq 1000)
copy rewritten
said "app.log' has a new time and no new lines"
copy rewritten
is_quiet

# ---- rotations in an olddir may have the same lines each day
begin daily
mkdir daily/old
put app.log "done"
copy daily/app.log
for day in 1 2 3; do
    mv daily/app.log daily/old/app.log-2027010$day
    put app.log "done"
done
copy daily/app.log
has app.log "done done done done"

# ---- a rotation with only a banner expires, and an unseen one of another log has that banner
begin expiry
mkdir expiry/old
put a.log banner
put b.log banner 1
copy expiry
mv expiry/{a.log,old/a.log.1}
put a.log banner a
copy expiry
rm expiry/old/a.log.1
for round in 2 3; do
    mv expiry/{b.log,old/b.log-2027010$round}
    put b.log banner $round
done
copy expiry
has a.log "banner banner a"
has b.log "banner 1 banner 2 banner 3"

# ---- a snapshot has a rotation's name, and a run has seen it before the log is rotated
for way in renamed packed truncated; do
    for later in "" 3; do
        begin "seen-$way$later"
        put app.log 1
        copy "$into"
        put app.log 2
        cp "$into"/app.log{,.old}
        # A run waits for a file that has changed within a second, and would then look again anyway.
        sleep 1.1
        [ -z "$later" ] || put app.log "$later"
        # A short log that was written after its copy may have been truncated.
        ends $((${#later} ? 65 : 0)) "$into"
        put app.log 4
        $way
        put app.log 5
        copy "$into"
        has app.log "1 2 ${later:+3 }4 5"
    done
done

# ---- no run has seen it. The times show what it is while its original is a plain file; otherwise it is sent and named
for way in renamed packed truncated; do
    begin unseen-$way
    put app.log 1 2
    copy "$into"
    cp "$into"/app.log{,.old}
    put app.log 3
    $way
    put app.log 4
    copy "$into"
    if [ $way = renamed ]; then
        has app.log "1 2 3 4"
    else
        said "app.log.old' may be a snapshot.*repeated"
        has app.log "1 2 1 2 3 4"
    fi
done

# A long one is named too, but a rotation that only shares a long banner is not.
begin long
put app.log $(seq 20) first $(seq 100)
mv long/app.log{,.2}
put app.log $(seq 20) second $(seq 100)
cp long/app.log{,.old}
put app.log last
packed
put app.log next
copy long
expect "the files that were named" app.log.old "$(grep -o "app.log[.0-9a-z]*' may be a snapshot" said | cut -d"'" -f1)"

# ---- a snapshot is written over the one of the day before
begin overwritten
for day in 1 2 3; do
    put app.log "$day"a "$day"b
    cp overwritten/app.log{,.old}
    copy overwritten
    said "app.log.old' is taken for a copy"
    mv overwritten/app.log{,.2027010$day}
done
has app.log "1a 1b 2a 2b 3a 3b"

# ---- so is a backup that serves as the rotation
begin backed
for day in 1 2 3; do
    put app.log "$day"a
    copy backed
    is_quiet
    put app.log "$day"b
    cp backed/app.log{,.bak}
    : >backed/app.log
done
copy backed
has app.log "1a 1b 2a 2b 3a 3b"
lists app.log

# ---- an editor renames the log to a backup, in which its writer goes on
for ending in .bak '~'; do
    begin "edited${ending/\~/-tilde}"
    put app.log $(seq 1000)
    copy "$into/app.log"
    sed -i"$ending" '$a added' "$into/app.log"
    copy "$into/app.log"
    said "app.log' has replaced a file that is now a backup.*repeated"
    put "app.log$ending" late
    copy "$into/app.log"
    has app.log "$(seq 1000 | xargs) $(seq 1000 | xargs) added late"

    sed -i"$ending" 's/^1$/one/' "$into/app.log"
    copy "$into/app.log"
    said "app.log' has replaced a file that is now a backup.*repeated"
done

# ---- a job that rotates to such a name loses nothing if it prints the same each time
begin moved-aside
for _ in 1 2 3; do
    put app.log $(seq 1000)
    copy "$into/app.log"
    mv "$into"/app.log{,.bak}
done
expect "the lines of $into" 3000 "$(hub cat "$into/app.log" | wc -l)"

# ---- a log that was missing, empty or only a banner is rotated to a name that no rule knows and no argument matches
for start in missing empty banner; do
    begin namesake-$start
    put app.log "$now"
    renamed
    case $start in
    empty) : >"$into/app.log" ;;
    banner) put app.log banner ;;
    esac
    copy "$into"/app.log{,.1}
    put app.log unseen
    cp "$into"/app.log{,.prev}
    : >"$into/app.log"
    put app.log banner next
    cp -a hub saved
    copy "$into"/app.log{,.1}
    said "app.log.prev' may be a rotation of this log.*missing"
    rm -r hub
    mv saved hub
    copy "$into"/app.log{,.1} --exclude '*.prev'
    is_quiet
done

# A backup that is a log of its own is not mentioned at a first start, and neither is a log beside a late rotation.
begin beside
put app.log 1
put app.log.bak other
copy beside --from-end
is_quiet
into=beside-named
copy beside/app.log
echo late >beside/app.log.1
echo error >beside/app.log.err
copy beside/app.log
sleep 0.02
echo error >>beside/app.log.err
copy beside/app.log
is_quiet

# ---- an archive that the ledger does not have is restored beside its log, with or without its time
for copier in "cp -p" cp; do
    begin "restored-${copier// /}"
    echo 1 | gzip >saved.gz
    put app.log-20270102 2
    put app.log 3
    copy "$into"
    $copier saved.gz "$into/app.log-20270101.gz"
    mv "$into"/app.log{,-20270103}
    put app.log 4
    copy "$into"
    said "app.log-20270101.gz' seems older than files that were sent.*repeated"
    has app.log "2 3 1 4"
done

# ---- an archive from before the first start is written over by one of the same size
begin same-size
echo 1 | gzip >same-size/app.log.1.gz
put app.log 2
copy same-size/app.log
gzip <same-size/app.log >same-size/app.log.1.gz
: >same-size/app.log
copy same-size/app.log
put app.log 3
gzip <same-size/app.log >same-size/app.log.1.gz
: >same-size/app.log
copy same-size/app.log
is_quiet
has app.log "2 3"

# ---- a mirror loses the times of its files. That needs no message if the lines have times
for line in "$now" untimed; do
    begin "mirror-${line:0:4}"
    put app.log "$line"
    renamed
    put app.log next
    copy "$into"
    sleep 0.02
    cp "$into"/app.log.{1,2}
    rm "$into/app.log.1"
    renamed
    copy "$into"
    if [ "$line" = untimed ]; then said "app.log.2' begins like a rotation that is gone"; else is_quiet; fi
    has app.log "$line next"
done

# ---- logrotate's `copy` needs none either, and neither does another log with the same lines
begin copied
seq -f "$now %g" 100 >copied/app.log
cp copied/app.log{,.err}
copy copied/app.log
cp copied/app.log{,.1}
put app.log "$now"
copy copied/app.log
is_quiet
put app.log.err "$now"
mv copied/app.log{,.2}
put app.log next
copy copied/app.log
is_quiet

# ---- a rotation with only a banner is packed while the next one has the same
begin headers
for day in 1 2 3; do
    put app.log banner
    copy headers
    is_quiet
    mv headers/app.log{,-2027010$day}
    [ $day = 1 ] || gzip headers/app.log-2027010$((day - 1))
done

# ---- a snapshot of one line is mentioned if that has a time
begin one-line
put app.log "$now"
sleep 0.02
cp one-line/app.log{,.old}
packed
put app.log next
copy one-line
said "may be a snapshot"

# ---- an archive that has lost its time shows no late writer when it expires
begin timeless
put app.log 1
renamed
put app.log 2
sleep 0.02
gzip <timeless/app.log.1 >timeless/app.log.1.gz
rm timeless/app.log.1
copy timeless
rm timeless/app.log.1.gz
copy timeless
is_quiet

# ---- a job writes the same lines each day, and each rotation deletes the oldest file
for way in "create compress" "copytruncate" "copytruncate compress" "create compress delaycompress"; do
    begin "expiring-${way// /-}"
    printf '%s\n' "$PWD/$into/app.log {" "rotate 3" "${way// /$'\n'}" "}" >rules
    : >"$into/app.log"
    copy "$into"
    for day in 1 2 3 4 5 6; do
        put app.log started ok
        logrotate -f -s state rules
        copy "$into"
        [ $day -le 2 ] || is_quiet
    done
    expect "the lines of $into" 12 "$(hub cat "$into/app.log" | wc -l)"
done
# The oldest ones are from before the first start, or only one is kept.
for case in "3 1 create compress" "3 2 create compress delaycompress" "3 1 copytruncate" "1 1 create compress"; do
    read -r kept rotations way <<<"$case"
    begin "inherited-${case// /-}"
    printf '%s\n' "$PWD/$into/app.log {" "rotate $kept" "${way// /$'\n'}" "}" >rules
    for day in 1 2 3 4 5 6 7 8 9; do
        put app.log ok
        # A truncated log with the same bytes is reported, so the run comes when it is empty.
        [ "$way" = copytruncate ] || [ $day -le 3 ] || [ $((day % rotations)) != 0 ] || copy "$into/app.log"
        logrotate -f -s state rules
        [ "$way" != copytruncate ] || [ $day -lt 3 ] || copy "$into/app.log"
    done
    copy "$into/app.log"
    has app.log "ok ok ok ok ok ok"
done

begin from-end
printf '%s\n' "$PWD/$into/app.log {" "rotate 4" create compress "}" >rules
for day in $(seq 11); do
    put app.log ok
    [ "$day" -lt 5 ] || [ $((day % 2)) = 0 ] || copy "$into" --from-end
    logrotate -f -s state rules
done
has app.log "ok ok ok ok ok ok"

# The one archive has lost its time, but the live file's lines must have gone somewhere.
begin needed
for _ in 1 2 3; do
    put app.log ok
    copy needed
    gzip <needed/app.log >new.gz
    rm needed/app.log
    mv new.gz needed/app.log.1.gz
    : >needed/app.log
    copy needed
    is_quiet
done
has app.log "ok ok ok"

# No other file shows that the lines repeat, so the new archive is taken for a copy of the old one.
begin expiring-alone
: >"$into/app.log"
for day in 1 2; do
    put app.log ok
    gzip <"$into/app.log" >new.gz
    mv new.gz "$into/app.log.1.gz"
    : >"$into/app.log"
    copy "$into"
done
said "app.log.1.gz' begins like a rotation that is gone"

# A compressor that keeps the times shows that the archive is a new one.
begin weekly
put app.log $(seq 1000)
for _ in 1 2; do
    sleep 0.02
    packed
    : >weekly/app.log
    copy weekly
    put app.log $(seq 1000)
    rm weekly/app.log.1.gz
done
is_quiet
expect "the lines of $into" 2000 "$(hub cat "$into/app.log" | wc -l)"

# ---- a rotation with only a long banner expires, and the new live file has that banner
begin long-banner
for _ in 1 2 3; do
    put app.log $(seq 1000)
    copy "$into"
    renamed
done
expect "the lines of $into" 3000 "$(hub cat "$into/app.log" | wc -l)"

# ---- one with a banner expires, and a snapshot of an earlier day has that banner too
begin stale
put app.log banner 1
cp -p stale/app.log{,.old}
copy stale
mv stale/app.log{,-20270101}
put app.log banner
copy stale
mv stale/app.log{,-20270102}
copy stale
rm stale/app.log-20270102
copy stale
has app.log "banner 1 banner"

# ---- the archive of an empty day does not make the numbers look like a ring
begin gap
: >gap/app.log.1
put app.log 1
copy gap
for line in 2 3 4; do
    for number in 3 2 1; do
        [ ! -e gap/app.log.$number.gz ] || mv gap/app.log.{$number,$((number + 1))}.gz
    done
    sleep 0.02
    gzip <gap/app.log.1 >gap/app.log.2.gz
    renamed
    put app.log $line
done
copy gap
has app.log "1 2 3 4"

# ---- the oldest archive is packed anew or restored with a later time, which does not make it a new rotation
repacked() { zcat "$1" | zstd -q >"${1%.gz}.zst"; rm "$1"; }
restored() { cp "$1" saved; rm "$1"; sleep 0.02; cp -p saved "$1"; rm saved; }
for case in "repacked 1 - 3" "restored 1 - 3" "restored 1 2 3" "repacked ok ok ok"; do
    read -r way first second third <<<"$case"
    begin "${case// /_}"
    day=0
    for line in "$first" "$second" "$third"; do
        put app.log banner
        [ "$line" = - ] || put app.log "$line"
        copy "$into"
        mv "$into"/app.log{,-2027010$((++day))}
        gzip "$into/app.log-2027010$day"
        : >"$into/app.log"
    done
    copy "$into"
    $way "$into/app.log-20270101.gz"
    put app.log last
    copy "$into"
    has app.log "$(echo banner "$first" banner "${second#-}" banner "$third" last | xargs)"
done

# ---- each rotation is written over the last one. It has the same banner, and is shorter or has the same size
copied_over() { cp "$into"/app.log{,.old}; }
packed_over() { gzip <"$into/app.log" >"$into/app.log.1.gz"; }
for way in copied_over packed_over; do
    begin $way
    : >"$into/app.log"
    copy "$into"
    for line in 54321 321 123 1; do
        put app.log banner $line
        $way
        : >"$into/app.log"
        copy "$into"
    done
    has app.log "banner 54321 banner 321 banner 123 banner 1"
done
# With the same bytes it is named.
put app.log banner 1
packed_over
put app.log more
mv "$into"/app.log{,.2}
put app.log next
copy "$into"
said "app.log.1.gz' begins like a rotation that is gone"

# ---- a new time alone sends no archive, neither one that was sent nor one from before the first start
begin touched
echo old | gzip >touched/app.log.2.gz
put app.log 1
copy touched/app.log
packed
put app.log 2
copy touched/app.log
touch touched/*.gz
copy touched/app.log
is_quiet
has app.log "1 2"

# ---- a chain of cp writes a rotation over that of a day without lines
begin chain
: >chain/app.log.1
for line in 1 2 3; do
    put app.log $line
    copy chain/app.log
    cp chain/app.log.{1,2}
    truncated
done
copy chain/app.log
has app.log "1 2 3"

# ---- a hard link has been switched twice, and the file in between has the same lines
begin skipped
for day in 1 2 3; do
    put app.log.2027-01-0$day ok
    ln -f skipped/app.log.2027-01-0$day skipped/current.log
    [ $day = 2 ] || copy skipped/current.log
done
said "app.log.2027-01-02' is taken for a copy"

# ---- it has gone round a ring of files, as with rotatelogs -n
begin ring
day=0
for name in one two one three; do
    : >ring/$name
    put $name $((++day))
    ln -f ring/{$name,current.log}
    [ $day -gt 2 ] || copy ring/current.log
done
ends 65 ring/current.log
said "ring/one' may be a rotation"

# ---- a job alternates between two texts, so the older rotation's row fits the newer one in a chain of cp
begin alternating
: >alternating/app.log
day=0
for line in ok failed ok; do
    put app.log $line
    [ ! -e alternating/app.log.1 ] || cp -p alternating/app.log.{1,2}
    cp -p alternating/app.log{,.1}
    : >alternating/app.log
    [ $((++day)) = 3 ] || copy alternating
done
ends 65 alternating
said "app.log.1' begins like a rotation that is gone"

# ---- of two hard links, the name without a date gives the topic, in whatever order the directory has them
begin lasting
for log in a b c d e f g h; do
    put $log-20270101.log 1
    ln lasting/$log{-20270101.log,-current}
done
copy lasting
lists "$(echo {a,b,c,d,e,f,g,h}-current)"

# ---- a link is switched to a file with the same banner, and the old file is packed under a name that no rule knows
begin linked
for day in 1 2 3; do
    put app-2027010$day.log a long banner
    ln -sf app-2027010$day.log linked/current.log
    [ $day = 1 ] || gzip linked/app-2027010$((day - 1)).log
    copy linked/current.log
    put app-2027010$day.log $day
done
copy linked/current.log
has current.log "a long banner 1 a long banner 2 a long banner 3"

# ---- a quiet day leaves a file with only a banner, which is no snapshot
for way in renamed packed; do
    begin quiet-$way
    put app.log banner of three
    copy "$into"
    $way
    put app.log banner of three 1
    copy "$into"
    is_quiet
    has app.log "banner of three banner of three 1"
done
finish
