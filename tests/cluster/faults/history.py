"""Judges what the clients of a cluster saw against the entries that it ends with.

Times come from one monotonic clock. An operation that failed may or may not have taken effect.
"""
import collections
import zlib

from support.checks import expect


Write = collections.namedtuple("Write", "topic ids start end ok")
Read = collections.namedtuple("Read", "topic offset size checksum")
# `acked` is None if no ack was sent. `ack_start` and `ack_end` then mean nothing.
Delivery = collections.namedtuple("Delivery", "id start end ack_start ack_end acked")
# A job of the ordered group. `key` and `due` may be None. At `start`, before its write, the cluster's time was at most
# `clock`.
Scheduled = collections.namedtuple("Scheduled", "id key due start clock")
Turn = collections.namedtuple("Turn", Delivery._fields)  # a delivery of such a job
CLOCK_SLACK_SECONDS = 0.25  # a node estimates the clocks of the others


def ids_of(content):
    return [line.split(b" ", 1)[0].decode() for line in content.splitlines()]


def check_writes(topic, writes, content):
    """Every acknowledged write is there once, whole and in real-time order, and nothing else is there but failures."""
    ids = ids_of(content)
    place = {name: index for index, name in enumerate(ids)}
    repeated = [name for name, count in collections.Counter(ids).items() if count > 1]
    expect(not repeated, f"{topic}: duplicates {repeated[:5]}")
    unknown = set(ids) - {name for write in writes for name in write.ids}
    expect(not unknown, f"{topic}: entries that nobody wrote: {sorted(unknown)[:5]}")
    present = []
    for write in writes:
        places = [place.get(name) for name in write.ids]
        if places[0] is None:
            expect(not write.ok, f"{topic}: lost the acknowledged {write.ids[0]}")
            expect(set(places) == {None}, f"{topic}: the batch of {write.ids[0]} is not whole")
        else:
            expect(places == list(range(places[0], places[0] + len(places))),
                   f"{topic}: the batch of {write.ids[0]} is not whole")
            present.append((places[0], write))
    latest = None
    for _, write in sorted(present):
        if latest and write.ok:
            expect(latest.start < write.end, f"{topic}: {write.ids[0]} returned before {latest.ids[0]} began, "
                   "but stands after it")
        latest = write if latest is None or write.start > latest.start else latest


def check_reads(topic, reads, content):
    """Every reader saw a prefix of the final order."""
    for read in reads:
        part = content[read.offset:read.offset + read.size]
        expect(len(part) == read.size and zlib.crc32(part) == read.checksum,
               f"{topic}: a reader saw other bytes at offset {read.offset}")


def check_deliveries(deliveries, content, waiting):
    """No two consumers held one entry, an acknowledged entry never came again, and none was dropped."""
    by_id = collections.defaultdict(list)
    for delivery in deliveries:
        by_id[delivery.id].append(delivery)
    ids = set(ids_of(content))
    expect(set(by_id) <= ids, f"delivered what is not in the topic: {sorted(set(by_id) - ids)[:5]}")
    for name in ids:
        done = [delivery for delivery in by_id[name] if delivery.acked]
        expect(len(done) <= 1, f"two consumers acknowledged {name}")
        expect(name in waiting or any(d.acked is not None for d in by_id[name]), f"{name} was consumed without an ack")
        for holder in done:
            expect(name not in waiting, f"{name} is waiting again after its ack")
            expect(all(other.start < holder.end for other in by_id[name]),
                   f"{name} went to another consumer while it was held, or after its ack")


def check_turns(jobs, turns, clock_shifts=()):
    """No job started early, or before the previous job of its key was finished. `jobs` are in their topic's order."""
    by_id = collections.defaultdict(list)
    for turn in turns:
        by_id[turn.id].append(turn)
    acknowledged = {turn.id for turn in turns if turn.acked is not None}
    check_deliveries(turns, "\n".join(job.id for job in jobs).encode(), {job.id for job in jobs} - acknowledged)
    previous = {}
    for job in jobs:
        before, previous[job.key] = previous.get(job.key), job.id
        if not by_id[job.id]:
            continue
        started = min(turn.end for turn in by_id[job.id])
        if job.key is not None and before is not None:
            expect(any(turn.acked is not None and turn.ack_start < started for turn in by_id[before]) and
                   all(turn.start < started for turn in by_id[before]),
                   f"{job.id} started before {before} of the key {job.key} was finished")
        if job.due is not None and not any(job.start < end and start < started for start, end in clock_shifts):
            early_seconds = job.due - (job.clock + started - job.start)
            expect(early_seconds < CLOCK_SLACK_SECONDS, f"{job.id} started {early_seconds:.3f} s before it was due")


def unfinished_jobs(jobs, turns, clock):
    """The jobs that got no ack, and those of them that must be deliverable when the cluster's time is `clock`."""
    acknowledged = {turn.id for turn in turns if turn.acked is not None}
    left = [job for job in jobs if job.id not in acknowledged]
    heads = {job.key or (job.id,): job for job in reversed(left)}
    return left, [job for job in heads.values() if job.due is None or job.due <= clock]


def check_history(events, contents, waiting):
    """`contents` maps each topic to its bytes. `waiting` has the jobs that the group has not finished."""
    for topic, content in contents.items():
        check_writes(topic, [e for e in events if isinstance(e, Write) and e.topic == topic], content)
        check_reads(topic, [e for e in events if isinstance(e, Read) and e.topic == topic], content)
    expect(ids_of(contents["left"]) == ids_of(contents["right"]), "a batch over two topics is in only one of them")
    check_deliveries([e for e in events if isinstance(e, Delivery)], contents["jobs"], waiting)
