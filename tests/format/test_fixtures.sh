#!/usr/bin/env bash
# Logs written by released versions (fixtures/) pass check, open with the same contents, and accept appends.
# Their backups are restored first.
# WALRUS: the command.
set -euo pipefail

# shellcheck source=tests/format/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
unset WALRUS_COMPRESS # each log keeps the setting that it has stored

# unpack ARCHIVE: creates `log`, and sets `written` to the time at which the release wrote it.
unpack() {
    rm -rf log
    tar -xzf "$1"
    if [[ $1 == *-backup.tar.gz ]]; then
        written=$(stat -c %Y backup)
        # A restore opens the log, and would let the fixture's answers and ids expire.
        local command=$WALRUS
        [ ! -e shifted ] || command=./shifted
        FAKETIME=$(printf %+d $((written + 600 - EPOCHSECONDS))) "$command" -D backup backup --verify log >/dev/null
        rm -r backup
    else
        written=$(stat -c %Y log)
    fi
}

# check_jobs SECONDS ACTION [SCRIPT]: runs job_state.py or SCRIPT, with a command whose clock is that far ahead of the fixture.
check_jobs() {
    checks=$((checks + 1))
    FAKETIME=$(printf %+d $((written + $1 - EPOCHSECONDS))) \
        python3 -B "$here/fixtures/${3:-job_state.py}" "$2" ./shifted log log 2>job.txt || fail "$name: $2: $(cat job.txt)"
}

# Python cannot sleep under libfaketime, so only the command gets the other clock.
if command -v faketime >/dev/null; then
    cat >shifted <<END
#!/bin/sh
LD_PRELOAD='$(faketime -m -f +0 printenv LD_PRELOAD)' FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_FORCE_MONOTONIC_FIX=0 \\
    NO_FAKE_STAT=1 exec "\$WALRUS" "\$@"
END
    chmod +x shifted
fi

for archive in "$here"/fixtures/*.tar.gz; do
    name=$(basename "$archive" .tar.gz)
    unpack "$archive"
    walrus -D log check >check.txt || fail "$name: check fails: $(cat check.txt)"
    case $name in 0.2.[012]-*) options=() ;; *) options=(--queues) ;; esac
    # From 0.2.4 on, logs have jobs that are due a day after they were written. Their contents were listed before that.
    if [[ $name == 0.2.[0-3]-* ]]; then
        python3 "$here/fixtures/describe.py" "$WALRUS" log "${options[@]}" >found.txt
    elif [ -e shifted ]; then
        FAKETIME=$(printf %+d $((written + 600 - EPOCHSECONDS))) \
            python3 "$here/fixtures/describe.py" ./shifted log "${options[@]}" >found.txt
    else
        continue
    fi
    cp "${archive%.tar.gz}.txt" expected.txt
    # These logs have the default retention, which versions before 0.2.2 showed as "consumed".
    # write_log.c asks for "consumed", which only 0.2.0 did not store.
    case $name in 0.2.0-* | 0.2.1-queue) sed -i 's/"retention":"consumed"/"retention":"default"/' expected.txt ;; esac
    same "$name: contents (< expected, > found)" expected.txt found.txt
    echo appended | walrus -D log produce jobs
    same "$name: append" <(echo appended) <(walrus -D log tail -n 1 jobs)
    walrus -D log check >check.txt || fail "$name: check fails after an append: $(cat check.txt)"
done

# An open for writing moves the acknowledgements of 0.2.0 into the queue file.
unpack "$here/fixtures/0.2.0-closed.tar.gz"
walrus -D log topic create opened >/dev/null
flip log/queue.state 100
same "damage in the queue file" <(echo queue.state) \
    <(walrus -D log check --json | jq -r 'select(.verdict == "damaged") | .file')
walrus -D log check --repair >check.txt || fail "the repair of the queue file fails: $(cat check.txt)"
same "the repair warns of repeats" <(echo 1) <(grep -c 'queue.state.*may be delivered again' check.txt)

if [ ! -e shifted ]; then
    echo "skipped: the packs and jobs of 0.2.4 and later need faketime"
    report
    exit
fi
# To keep this test short, it checks only what is new in the logs of each version. stored_kafka.py checks the rest.
for archive in "$here"/fixtures/{0.2.4-kafka*,0.2.5-kafka,0.2.5-kafka-closed}.tar.gz; do
    name=$(basename "$archive" .tar.gz)
    unpack "$archive"
    if [[ $name == 0.2.4-* ]]; then
        for action in check-packs check-steering check-snoozed; do check_jobs 600 $action; done
        check_jobs $((2 * 86400)) check-woken
    else
        for action in check-ids check-results check-renames; do check_jobs 600 $action; done
        check_jobs $((2 * 86400)) check-expired
    fi
    walrus -D log check >check.txt || fail "$name: check fails after its jobs: $(cat check.txt)"
done

for name in 0.2.6-kafka 0.2.6-kafka-closed; do
    unpack "$here/fixtures/$name.tar.gz"
    # The page cache of the killed server is gone, so the open sees a power cut.
    case $name in *-closed) reserved=check-certain ;; *) reserved=check-uncertain ;; esac
    for action in $reserved check-replaced check-limits check-pipe; do check_jobs 600 "$action"; done
    walrus -D log check >check.txt || fail "$name: check fails after its jobs: $(cat check.txt)"
done

for name in 0.3.0-kafka 0.3.0-kafka-closed; do
    unpack "$here/fixtures/$name.tar.gz"
    compare "$name" log log-turns/twice log-turns/twice.2 log-asked
    same "$name: the reader's turns and losses" \
        <(printf 'log-turns/%s\n' 'twice 3 false' 'twice 1 false' {vacant,zipped}' 3 false' 'anew 3 true' 'lost 2 null') \
        <(grep '"kind": "\(turn\|loss\)", "name": "log-turns/' read.json |
            jq -r '"\(.name) \(.end_sequence // .entries) \(.closed)"')
    for action in check-answer check check-restore check-rate-used; do check_jobs 600 $action topic_state.py; done
    check_jobs $((2 * 86400)) check-consumed topic_state.py
    walrus -D log check >check.txt || fail "$name: check fails after its jobs: $(cat check.txt)"
done

for name in 0.4.0-kafka 0.4.0-kafka-closed; do
    unpack "$here/fixtures/$name.tar.gz"
    compare "$name" log log-runs/plain log-runs/packed log-names/video-4k
    same "$name: the reader's turns" <(printf 'log-names/%s\n' video clip app.log) \
        <(grep '"kind": "turn", "name": "log-names/' read.json | jq -r .name)
    for action in check-answers check check-packs check-deleted check-nonblock check-refusal; do
        check_jobs 600 $action rule_state.py
    done
    walrus -D log check >check.txt || fail "$name: check fails after its jobs: $(cat check.txt)"
done

for name in 0.4.0-kafka-backup 0.4.0-kafka-closed-backup; do
    unpack "$here/fixtures/$name.tar.gz"
    for action in check-answers check-nonblock; do check_jobs 600 $action rule_state.py; done
done

unpack "$here/fixtures/0.3.0-repaired.tar.gz"
walrus -D log job wait -g workers jobs 0 2>wait.txt || true
same "a job whose failure a repair has lost is no success" <(echo 1) <(grep -c 'may have failed' wait.txt)

unpack "$here/fixtures/0.2.6-rounds.tar.gz"
cp -a log bare
truncate -s 0 bare/journal
same "results without the journal" <(seq -f result-%g 30) <(walrus -D bare cat results)
same "jobs after rounds" <(seq -f job-%g 34 35) <(walrus -D log consume inputs)
same "results of rounds" <(seq -f result-%g 33) <(walrus -D log cat results)

# The log remembers an empty id. It still does, but a further one is refused and is no repeat.
unpack "$here/fixtures/0.2.5-remains.tar.gz"
FAKETIME=$(printf %+d $((written + 600 - EPOCHSECONDS)))
export FAKETIME
./shifted -D log produce --header walrus.id= charges <<<second 2>produce.txt || true
same "an empty id is refused" <(echo 1) <(grep -c 'walrus.id is empty' produce.txt)
./shifted -D log produce charges <<<first
same "the stored id is not that of the payload" <(echo first first) <(walrus -D log cat charges | xargs)
same "ids" <(echo 2) <(./shifted -D log topic info --json charges | jq .unique_ids)

for name in 0.2.4-unlinked 0.2.5-unlinked; do
    unpack "$here/fixtures/$name.tar.gz"
    FAKETIME=$(printf %+d $((written + 600 - EPOCHSECONDS)))
    export FAKETIME
    # Only from 0.2.5 on, the count of partitions survives the loss of the highest one.
    case $name in 0.2.4-*) lost=0 ;; *) lost=2 ;; esac
    ./shifted -D log topic purge "orders/$lost"
    ./shifted -D log topic restore orders >restore.txt 2>&1 || fail "$name: the restore fails: $(cat restore.txt)"
    same "$name: partitions" <(echo 3) <(walrus -D log topic info --json orders | jq .partitions)
    same "$name: entries" <(printf 'order-%d\n' 0 1 2 | grep -v $lost) <(walrus -D log cat orders)
done

report
