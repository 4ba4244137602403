"""The C library, against plain files and other logs. Entries have 500 to 1,024 bytes."""
import os
import time
from typing import Any

from . import servers
from .model import Unfit, Unit
from .place import Place, require, require_count
from .row import Row, Side

AVERAGE_BYTES = 762


def library(place: Place) -> float:
    return place.loop("library-append", place="data", **place.plan()).rate


def files(place: Place) -> float:
    timing = place.loop("file-append", **place.plan())
    lines = place.run("sh", "-c", "cat t* | wc -l")
    require_count("lines", int(lines), timing.done)
    return timing.rate


def rocksdb(place: Place) -> float:
    rate = place.loop("rocksdb-append", place="rocksdb", **place.plan()).rate
    with open("rocksdb/LOG") as log:
        place.around.versions["RocksDB"] = log.readline().split()[-1].rpartition(".")[0]
    return rate


def redis(place: Place) -> float:
    servers.redis(place, syncs_each=place.settings.fsync == "each")
    timing = place.loop("redis-append", place=servers.REDIS_SOCKET, **place.plan())
    held = sum(int(servers.ask_redis(place, "XLEN", f"t{number}")) for number in range(place.settings.threads))
    require_count("entries", held, timing.done)
    return timing.rate


def nats(place: Place) -> float:
    if place.settings.fsync == "each":
        raise Unfit  # it acknowledges before it syncs
    port = servers.nats(place, place.settings.threads)
    timing = place.loop("nats-append", place=port, **place.plan())
    states = (servers.ask_nats(port, f"STREAM.INFO.t{number}")["state"] for number in range(place.settings.threads))
    require_count("entries", sum(state["messages"] for state in states), timing.done)
    return timing.rate


def filled(place: Place, loop: str, where: str) -> int:
    return place.loop(loop, **place.plan() | dict(place=where, threads=1, batch=100, fsync="none")).done


def library_reads(place: Place) -> float:
    return place.loop("library-read", place="data", entries=filled(place, "library-append", "data")).rate


def file_reads(place: Place) -> float:
    count, left = filled(place, "file-append", "."), os.path.getsize("t0")
    buffer = bytearray(1 << 20)
    with open("t0", "rb", buffering=0) as file:
        begin = time.monotonic()
        while length := file.readinto(buffer):
            left -= length
        seconds = time.monotonic() - begin
    require(left == 0, "the file was not read to its end")
    return count / seconds


# ---- large logs

def opening(is_killed: bool) -> Side:
    """A process that dies right after it has written the whole log without a sync is the slow case."""
    def side(place: Place) -> float:
        count = max(place.settings.bytes // AVERAGE_BYTES // 100, 1) * 100
        place.loop("library-append", place="data", entries=count, batch=100, killed=is_killed)
        seconds = place.loop("library-open", place="data", entries=1).seconds
        require_count("entries", servers.entries_in(place, "t0"), count)
        return seconds * 1000
    return side


def create_topics(place: Place) -> float:
    seconds = place.loop("library-topics", place="data", entries=place.settings.topics).seconds
    require_count("topics", len(place.run("walrus", "topic", "ls").split()), place.settings.topics)
    return seconds * 1000


def open_topics(place: Place) -> float:
    create_topics(place)
    return place.loop("library-open", place="data", entries=1).seconds * 1000


def create_groups(place: Place) -> float:
    place.loop("library-append", place="data", entries=1)
    return place.loop("library-groups", place="data", entries=place.settings.groups).seconds * 1000


PEERS = {"RocksDB": rocksdb, "Redis": redis, "NATS": nats}
FILES = {"files": files}
ONE_THREAD: dict[str, Any] = dict(threads=1, duration=5, fsync=("every:200ms", "each"))
# The loads of the Rust crate's benchmarks.
CRATE: dict[str, Any] = dict(fsync="every:1000ms", entries=2_000_000)

ROWS = [
    Row("peer-single", "one entry", library, PEERS, **ONE_THREAD),
    Row("peer-batch", "{batch} entries", library, PEERS, batch=256, **ONE_THREAD),
    Row("library-append", "appends", library, FILES, threads=10, fsync=("none", "each"), entries=500_000),
    Row("library-batch", "batches of {batch}", library, FILES, threads=10, fsync="none", batch=256, entries=500_000),
    Row("library-read", "reads", library_reads, {"a file": file_reads}, entries=500_000),
    Row("crate-writes", "appends", library, threads=(1, 2, 5, 10), **CRATE),
    Row("crate-batch", "batches of {batch}", library, threads=(1, 16), batch=2000, **CRATE),
    Row("crate-reads", "reads of 100 KiB", library_reads, min_size=102_400, max_size=102_400, entries=10_000),
    Row("limit-writes", "a plain file's `write()`, without walrus", files, fsync=("none", "each"), duration=0.3),
    Row("limit-reads", "a plain file's `read()`, without walrus", file_reads, entries=500_000),
    Row("open-closed", "opening a log of 1,000 MiB", opening(is_killed=False), unit=Unit.MILLISECONDS),
    Row("open-killed", "the same after a kill", opening(is_killed=True), unit=Unit.MILLISECONDS),
    Row("create-topics", "creating 100,000 topics with an entry each", create_topics, unit=Unit.MILLISECONDS,
        topics=100_000),
    Row("open-topics", "opening a log of 100,000 topics", open_topics, unit=Unit.MILLISECONDS, topics=100_000),
    Row("create-groups", "creating 1,000 groups that read an entry each", create_groups, unit=Unit.MILLISECONDS),
]
