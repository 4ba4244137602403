#!/usr/bin/env python3
"""A power cut behind every write that a real file system sent to its disk.

A script works through the mount while qemu-storage-daemon (blklogwrites) logs each write and flush of the disk. Behind each of its
steps it writes a mark beyond the file system's end, so the block log itself says what had been acknowledged when. Then each prefix
of that log, and subsets of the writes between two flushes, are put on a copy of the empty disk, which is mounted and compared.
"""
import argparse
import collections
import itertools
import os
import pathlib
import struct
import sys
import tempfile
from random import Random

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "support"))
import real_disk
from real_disk import Daemon, append, expect, lines, run

TOPICS = ("a", "b", "c")
POLICIES = ("each", "every:20ms", "none")
MARK_OFFSET = real_disk.DISK_BYTES
# The format of Linux's dm-log-writes: a sector of superblock, then for each request a sector of header and its data.
SECTOR_BYTES = 512
LOG_MAGIC = 0x6A736677736872
FLUSH_FLAG, DISCARD_FLAG = 1, 4

Write = collections.namedtuple("Write", "offset data")
FLUSH, MARK = "flush", "mark"
# What topics (None: there is none) and cursors hold after a step; and for each of them the last step whose outcome is durable.
Moment = collections.namedtuple("Moment", "step values durable")


class Script:
    """Random steps through the mount, each of which is atomic, and the moments between them."""

    def __init__(self, daemon, disk_fd, policy, random):
        self.daemon, self.mnt, self.disk_fd, self.random = daemon, daemon.mnt, disk_fd, random
        self.syncs_each = policy == "each"
        self.values = {name: None for topic in TOPICS + ("passing",) for name in (topic, f".cursor/{topic}")}
        self.moments = [Moment("nothing", dict(self.values), dict.fromkeys(self.values, 0))]
        self.batches = []  # {topic: its part}

    def acknowledged(self, step, durable=()):
        number = len(self.moments)
        self.moments.append(Moment(step, dict(self.values), self.moments[-1].durable | dict.fromkeys(durable, number)))
        os.pwrite(self.disk_fd, bytes(4096), MARK_OFFSET)

    def create(self, topic):
        append(self.mnt / topic, b"")
        self.values |= {topic: b"", f".cursor/{topic}": b"0\n"}
        self.acknowledged(f"create {topic}")

    def produce(self, topic=None):
        topic, sync = topic or self.random.choice(TOPICS), self.random.random() < 0.4
        data = lines(self.random, self.random.choice((1, 1, 5, 40)))
        append(self.mnt / topic, data, sync)
        self.values[topic] += data
        self.acknowledged(f"append to {topic}", [topic] if sync or self.syncs_each else [])

    def batch(self):
        parts = {topic: lines(self.random, self.random.randint(1, 9)) for topic in self.random.sample(TOPICS, self.random.randint(2, 3))}
        staged = [topic.encode() + b"\t" + line for topic, part in parts.items() for line in part.splitlines(True)]
        append(self.mnt / ".batch", b"".join(staged) + b"COMMIT\n")
        self.values |= {topic: self.values[topic] + part for topic, part in parts.items()}
        self.batches.append(parts)
        self.acknowledged("batch", parts if self.syncs_each else [])

    def consume(self):
        topic = self.random.choice(TOPICS)
        cursor = f".cursor/{topic}"
        with open(self.mnt / ".drain" / topic, "rb", buffering=0) as file:
            if file.read(1 << 16):
                self.values[cursor] = b"%d\n" % (int(self.values[cursor]) + 1)
                self.acknowledged(f"consume {topic}", [cursor])

    def come_or_go(self):
        if self.values["passing"] is None:
            self.create("passing")
            self.produce("passing")
        else:
            (self.mnt / "passing").unlink()
            self.values |= {"passing": None, ".cursor/passing": None}
            self.acknowledged("delete", ["passing"])

    def restart(self):
        expect(self.daemon.stop() == 0, "the daemon failed at its end")
        self.acknowledged("close", self.values)
        self.daemon.start()

    def kill(self):
        self.daemon.kill()
        self.daemon.start()
        self.acknowledged("recovery", self.values)  # what a recovery shows survives the next cut

    def play(self, count):
        self.acknowledged("open")
        for topic in TOPICS:
            self.create(topic)
        kinds = [self.produce] * 5 + [self.batch] * 3 + [self.consume, self.come_or_go] * 2 + [self.restart, self.kill]
        steps = list(itertools.islice(itertools.cycle(kinds), count))
        self.random.shuffle(steps)
        for step in steps:
            step()


def read_requests(path):
    """Each is a Write, FLUSH or MARK."""
    with open(path, "rb") as file:
        magic, _, count, sector_bytes = struct.unpack_from("<QQQI", file.read(SECTOR_BYTES))
        assert (magic, sector_bytes) == (LOG_MAGIC, SECTOR_BYTES)
        for _ in range(count):
            sector, sectors, flags = struct.unpack_from("<QQQ", file.read(SECTOR_BYTES))
            if flags & FLUSH_FLAG:
                yield FLUSH
            elif not flags & DISCARD_FLAG:
                write = Write(sector * SECTOR_BYTES, file.read(sectors * SECTOR_BYTES))
                yield MARK if write.offset == MARK_OFFSET else write


def replay(work, writes):
    """The empty file system with these writes on it, as a new file: a loop device may still hold the last one."""
    image = work / "replayed"
    run("cp", "--remove-destination", "--sparse=always", work / "empty", image)
    with open(image, "r+b") as file:
        for write in writes:
            os.pwrite(file.fileno(), write.data, write.offset)
    return image


def record(work, kind, policy, options, random, arguments):
    """The script that ran, and what the disk was asked for meanwhile."""
    image, log, disk = work / "image", work / "requests", work / "disk"
    real_disk.make_image(image, kind)
    os.truncate(image, MARK_OFFSET + (1 << 20))
    run("cp", "--sparse=always", image, work / "empty")
    log.touch()
    server = ["qemu-storage-daemon", "--blockdev", f"blklogwrites,node-name=disk,file.driver=file,file.filename={image},"
              f"log.driver=file,log.filename={log},log-sector-size={SECTOR_BYTES}",
              "--export", f"fuse,id=disk,node-name=disk,mountpoint={disk},writable=on"]
    with real_disk.served(disk, server), open(disk, "r+b") as marks:
        with real_disk.mounted(disk, kind, work / "fs") as place, Daemon(place / "log", work / "mnt", options, arguments.preload) as daemon:
            script = Script(daemon, marks.fileno(), policy, random)
            script.play(arguments.steps)
        os.fsync(marks.fileno())  # the superblock counts requests up to the last flush
    requests = list(read_requests(log))
    assert requests.count(MARK) == len(script.moments) - 1
    run("cmp", image, replay(work, [request for request in requests if isinstance(request, Write)]))
    return script, requests


def cuts(requests, subsets, random):
    """(what it is, the writes that are on the disk, how many steps were acknowledged). The power goes just before a flush, when the most
    was acknowledged that the flushes before it have to answer for."""
    flushed, cached, acknowledged = [], [], 0
    for number, request in enumerate(requests):
        if request == MARK:
            acknowledged += 1
        elif request != FLUSH:
            cached.append(request)
        elif cached:
            kept = {tuple(range(count)) for count in range(len(cached) + 1)}
            kept |= {tuple(i for i in range(len(cached)) if random.random() < share) for share in random.choices((0.2, 0.5, 0.8), k=subsets)}
            for some in sorted(kept):
                yield f"before request {number}, with {some} of {len(cached)} cached writes", flushed + [cached[i] for i in some], acknowledged
            flushed, cached = flushed + cached, []


def compare(mnt, script, acknowledged):
    found = {name: (mnt / name).read_bytes() if (mnt / name).exists() else None for name in script.values}
    for name, value in found.items():
        since = script.moments[acknowledged].durable[name]
        allowed = [moment.values[name] for moment in script.moments[since:acknowledged + 2]]  # the next step was under way
        expect(value in allowed, f"{name} is as at no moment since step {since} ({script.moments[since].step}) made it durable: "
               f"{value and len(value)} bytes, where it had {[one and len(one) for one in allowed]}")
    for parts in script.batches:
        expect(len({part in (found[topic] or b"") for topic, part in parts.items()}) == 1, f"a batch over {list(parts)} is torn")
    for topic in TOPICS:
        content = found[topic] or b""
        expect(int(found[f".cursor/{topic}"] or 0) <= content.count(b"\n"), f"the cursor of {topic} is past its end")
        append(mnt / topic, b"goes on\n")
        expect((mnt / topic).read_bytes() == content + b"goes on\n", f"{topic} does not go on where it ended")


def examine(work, kind, options, script, writes, acknowledged):
    with real_disk.mounted(replay(work, writes), kind, work / "fs") as place:
        if acknowledged > 0:  # else there may be no log yet
            real_disk.expect_clean(place / "log")
        with Daemon(place / "log", work / "mnt", options) as daemon:
            compare(daemon.mnt, script, acknowledged)


def campaign(arguments):
    real_disk.need(["qemu-storage-daemon"], arguments.fs)
    total = 0
    for seed, kind, policy, way in itertools.product(arguments.seeds, arguments.fs, arguments.sync, arguments.way):
        case = f"--seed {seed} --fs {kind} --sync {policy} --way {way}"
        random, options = Random(case), f"retention=all,sync={policy},{real_disk.WAYS[way]}"
        with tempfile.TemporaryDirectory(prefix="block_log.") as folder:
            work = pathlib.Path(folder)
            script, requests = record(work, kind, policy, options, random, arguments)
            states = list(cuts(requests, arguments.subsets, random))
            if arguments.states:
                states = random.sample(states, min(arguments.states, len(states)))
            for what, writes, acknowledged in states:
                try:
                    examine(work, kind, options, script, writes, acknowledged)
                except Exception as trouble:
                    trouble.add_note(f"{case}: {what}, after step {acknowledged} of {[moment.step for moment in script.moments]}")
                    raise
        total += len(states)
        print(f"{case}: {len(requests)} requests, {len(states)} states")
    print(f"{total} states")


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--fs", nargs="+", choices=real_disk.MKFS, default=list(real_disk.MKFS))
parser.add_argument("--sync", nargs="+", choices=POLICIES, default=POLICIES)
parser.add_argument("--steps", type=int, default=28, help="of each script")
parser.add_argument("--subsets", type=int, default=3, help="drawn at each flush, beside all prefixes")
parser.add_argument("--states", type=int, help="only so many of each script's, at random")
real_disk.main(parser, campaign)
