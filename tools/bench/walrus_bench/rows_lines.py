"""Appending, reading and consuming lines, through a mount's files and with commands."""
import os
import pathlib
import socket
import threading
import time
from typing import Any

from . import servers
from .model import Missing, Unit
from .place import Place, require, require_count
from .row import Row, Side
from .shell import Plain, Walrus, bash

FILE = "a file"
BOTH = ("short", "logs")


# ---- appending

def appends(work: str, before: str = "") -> Side:
    return Walrus(work, "holds t $IN", f"{before}\nwarm")


def to_a_file(ending: str = "") -> dict[str, Side]:
    return {FILE: Plain(f"cat $IN >>t; {ending}", "cmp t $IN", "warm")}


def repeats(name: str, what: str, work: str, **settings: Any) -> Row:
    """`work` appends COUNT lines to the file @."""
    ours = Walrus(work.replace("@", "mnt/t"), "has_lines $COUNT <mnt/t")
    return Row(name, what, ours, {FILE: Plain(work.replace("@", "t"), "has_lines $COUNT <t")}, **settings)


def with_metadata(name: str, what: str, flags: str, before: str = "") -> Row:
    ours = Walrus(f"walrus produce {flags} t $IN", "walrus cat t | has_lines $N", f"{before}\nwarm")
    return Row(f"produce-{name}", what, ours, {"plain `produce`": appends("walrus produce t $IN")}, target=0.4,
               via="daemon")


def batched(count: int, lines: int) -> Row:
    before = f"first $((N / {count} * {count})); batches {count}; walrus topic create t"
    return Row(f"batch-{count}", f"`.batch` with {count:,} lines",
               appends("writes batches mnt/.batch $BATCH_BYTES", before),
               {"plain writes": appends(f"writes $IN mnt/t {count * 24}", before)}, via=("mount",), lines=lines)


def write_loop(place: Place, where: str, topics: int) -> float:
    topics = topics or place.settings.threads
    timing = place.loop("file-append", **place.plan() | dict(place=where, topics=topics, fsync="none"))
    size = sum(os.path.getsize(f"{where}/t{number}") for number in range(topics))
    require_count("bytes", size, timing.done * place.settings.max_size)
    return timing.rate


def writers(options: str = "", topics: int = 0) -> Side:
    """A write() for each line. Without `topics`, each thread has its own."""
    def side(place: Place) -> float:
        switch = pathlib.Path("/sys/module/fuse/parameters/enable_uring")
        if "uring" in options + place.settings.transport and not (switch.exists() and switch.read_text() == "Y\n"):
            raise Missing(f"Linux 6.14 or later, and Y in {switch}")
        servers.mount(place, options=options)
        return write_loop(place, "mnt", topics)
    return side


def writes(name: str, what: str, threads: int, topics: int = 0) -> Row:
    return Row(name, what, writers(topics=topics), {"files": lambda place: write_loop(place, ".", topics)},
               threads=threads, min_size=64, max_size=64, duration=1)


def durable_batches(place: Place) -> float:
    """The write returns the commit's result, so each side has one round trip."""
    servers.reach(place, place.settings.via)
    place.run("walrus", "topic", "create", "--sync", "each", *(f"t{number}" for number in range(10)))
    batch = b"".join(b"t%d\tan entry\n" % number for number in range(10)) + b"COMMIT\n"
    with open("mnt/.batch", "r+b", buffering=0) as file:
        begin = time.monotonic()
        for _ in range(place.settings.entries):
            file.write(batch)
        seconds = time.monotonic() - begin
    require_count("batches", servers.entries_in(place, "t9"), place.settings.entries)
    return place.settings.entries / seconds


def redis_transactions(place: Place) -> float:
    servers.redis(place)
    batch = b"MULTI\r\n" + b"".join(b"XADD t%d * d entry\r\n" % number for number in range(10)) + b"EXEC\r\n"
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(servers.REDIS_SOCKET)
        begin = time.monotonic()
        for _ in range(place.settings.entries):
            connection.sendall(batch)
            require(connection.recv(65536).startswith(b"+OK"), "Redis refuses a transaction")
        seconds = time.monotonic() - begin
    require_count("batches", int(servers.ask_redis(place, "XLEN", "t9")), place.settings.entries)
    return place.settings.entries / seconds


# ---- reading

def reads(command: str, via: str = "", wanted: str = "$IN", packed: bool = True) -> Side:
    return Walrus(f"{command} >/dev/null", f"{command} | cmp - {wanted}", "" if packed else "store t", via=via,
                  packed=packed)


def reads_file(command: str, before: str = "", wanted: str = "$IN") -> Side:
    return Plain(f"{command} >/dev/null", f"{command} | cmp - {wanted}", before)


def on_many(name: str, what: str, ours: str, theirs: str, check: str, via: tuple[str, ...]) -> Row:
    """Small topics against as many files. The rate counts them."""
    return Row(name, what, Walrus(f"{ours}; COUNT=$TOPICS", check, "store_many 100; sleep 1"),
               {"files": Plain(f"{theirs}; COUNT=$TOPICS", check, "split_many 100")}, via=via)


def wire_bytes(name: str, what: str, command: str, via: str) -> Row:
    on_disk = Walrus("FIGURE=$(divide $(disk_bytes data) 1000000)", "holds t $IN", via="direct", packed=True)
    return Row(name, what, Walrus(f"sent {command}", "cmp out $IN", packed=True), {"the log on disk": on_disk},
               Unit.MEGABYTES, target=0.83, via=via, input=BOTH, runs=1)


# ---- consuming

def consumes(command: str, group: str = "default", before: str = "") -> Side:
    """Into a file, or into a pipe whose reader only counts."""
    check = '[ "$(<out)" = "$(wc -c <$IN)" ]' if "|" in command else "cmp out $IN"
    return Walrus(command, f"{check}; is_consumed -g {group} t", f"{before}\nwarm", packed=True)


def discards(command: str) -> Side:
    return Walrus(f"{command} >/dev/null", "is_consumed t", "store t")


def pipelined(place: Place, port: int, request: bytes, reply_bytes: int) -> float:
    """Sends a request for each line at once. Each reply has the line, and as many bytes as the others."""
    lines = place.input.path.read_bytes().splitlines()
    with socket.create_connection((servers.LOOPBACK, port), 600) as connection, connection.makefile("rb") as file:
        sender = threading.Thread(target=connection.sendall, args=[request * len(lines)], daemon=True)
        begin = time.monotonic()
        sender.start()
        replies = file.read(reply_bytes * len(lines))
        seconds = time.monotonic() - begin
        sender.join()
    require(all(line in replies[number * reply_bytes:(number + 1) * reply_bytes] for number, line in enumerate(lines)),
            "a reply does not have its line")
    return len(lines) / seconds


def gets(place: Place) -> float:
    servers.reach(place, place.settings.via)
    bash(place, "store t")
    return pipelined(place, int(place.environment["PORT"]), servers.frame(b"GET t"), 30)


def pops(place: Place) -> float:
    port = place.port()
    servers.redis(place, port=port)
    bash(place, "sed 's/^/RPUSH t /' $IN | redis --pipe")
    return pipelined(place, port, b"*2\r\n$4\r\nLPOP\r\n$1\r\nt\r\n", 30)


def sed_drains(consistency: str) -> Side:
    return Walrus("sed -n '$=' mnt/.drain/@g/t", '[ "$(<out)" = $N ]',
                  f"store t; walrus group create g --consistency {consistency}")


ROWS = [
    repeats("sustained-cat-in", "`cat >>` of logs, again and again", "sustain $N add_input @; sync @", input="logs",
            size=139_000_000, duration=15),
    Row("append-short", "`cat >>` of short lines", appends("cat $IN >>mnt/t"), to_a_file(), via=("mount",), runs=7),
    Row("append-synced", "`cat >>` and `sync`", appends("cat $IN >>mnt/t; sync mnt/t"), to_a_file("sync t"),
        via=("mount", "cluster"), runs=5),
    Row("produce-short", "`walrus produce`", appends("walrus produce t $IN"), to_a_file(), via=("daemon",), runs=7),
    Row("produce-synced", "`walrus produce --sync`", appends("walrus produce --sync t $IN"), to_a_file("sync t"),
        via=("daemon",), runs=7),
    with_metadata("key", "`produce` with keys", "--key-separator ,"),
    with_metadata("header", "`produce` with a header", "--header a=b"),
    with_metadata("id", "`produce` with ids", "--id a", "walrus topic create --unique 24h t"),
    repeats("sustained-descriptor", "a shell echoes to an open topic", "sustain 1000 say_often >>@"),
    repeats("sustained-echo", "`echo >>` opens it for each line",
            "sustain 100 eval 'for _ in {1..100}; do say_to @; done'"),
    repeats("echo", "`echo >>`", "repeat $((N / 2000)) say_to @", via=("mount", "remote", "cluster")),
    writes("write", "one thread writes lines", 1),
    writes("write10", "ten threads, ten topics", 10),
    writes("write10x1", "ten threads, one topic", 10, topics=1),
    Row("each10x1", "ten writers with `sync=each`", writers("sync=each", topics=1), threads=10, min_size=64,
        max_size=64),
    Row("uring", "writing threads: {threads}", writers("transport=uring"), {"/dev/fuse": writers("transport=plain")},
        threads=(1, 10), min_size=64, max_size=64, duration=1),
    batched(10, 10_000),
    batched(2000, 1_000_000),
    Row("batch-durable", "a synced batch for ten topics", durable_batches, {"Redis `MULTI`": redis_transactions},
        via=("mount",), entries=1000),

    Row("cat-packed", "`cat` of a compressed access log", reads("cat mnt/t"), {FILE: reads_file("cat $IN")},
        Unit.MEGABYTE_RATE, via=("mount",), input="access", size=47_400_000, runs=7),
    Row("sed-packed", "`sed` on a compressed access log", reads("sed -n /POST/p mnt/t", wanted="<(sed -n /POST/p $IN)"),
        {FILE: reads_file("sed -n /POST/p $IN", wanted="<(sed -n /POST/p $IN)")}, Unit.MEGABYTE_RATE, via=("mount",),
        input="access", size=47_400_000),
    Row("sustained-cat-out", "`cat` of compressed logs, again and again",
        Walrus("sustain $N cat mnt/t >/dev/null", "cmp mnt/t $IN", packed=True),
        {FILE: Plain("sustain $N cat $IN >/dev/null", "")}, input="logs"),
    Row("cat-json", "`walrus cat --json`",
        Walrus("walrus cat --json t >/dev/null", "walrus cat --json t | has_lines $N", "store t"),
        {"awk": Plain("as_json >/dev/null", "as_json | has_lines $N")}, via=("daemon",)),
    on_many("cat-many", "`walrus cat` of 1,000 topics", "walrus cat many/*", "cat many/*", "cat many/* | cmp - out",
            ("daemon",)),
    on_many("grep-many", "`walrus grep` in 1,000 topics", "or_none walrus grep ,no many/*", "or_none grep ,no many/*",
            "or_none grep ,no many/* | cmp - out", ("daemon",)),
    on_many("grep-r", "`grep -r` in 1,000 topics", "(cd mnt; or_none grep -rc ,no many)", "or_none grep -rc ,no many",
            "or_none grep -c ,no many/* | sort | cmp - <(sort out)", ("mount", "remote")),
    on_many("ls-l", "`ls -l` of 1,000 topics", "ls -l mnt/many", "ls -l many", "grep ' 2400 ' out | has_lines $TOPICS",
            ("mount", "remote")),
    Row("command", "starts of `walrus tail -n 1`",
        Walrus("repeat 20 walrus tail -n 1 t", "grep -x line out | has_lines 20", "walrus produce t <<<line"),
        {"`redis-cli`": Plain("repeat 20 redis lindex t -1", "grep -x line out | has_lines 20", "redis rpush t line",
                              server=servers.redis)}, via=("daemon",)),
    Row("cat-url", "`walrus cat` over `walrus://`", reads("walrus cat t"),
        {"a local one": reads("walrus cat t", "daemon")},
        Unit.MEGABYTE_RATE, target=0.6, via="url", input=BOTH),
    Row("cat-remote", "`cat` on a remote mount", reads("cat mnt/t"), {"a local one": reads("cat mnt/t", "mount")},
        Unit.MEGABYTE_RATE, target=0.5, via="remote", input=BOTH),
    wire_bytes("cat-url-bytes", "the traffic of `cat-url`", "walrus cat t", "url"),
    wire_bytes("cat-remote-bytes", "the traffic of `cat-remote`", "cat mnt/t", "remote"),

    Row("consume", "`walrus consume`", discards("walrus consume t"),
        {"`walrus cat`": reads("walrus cat t", packed=False)},
        target=0.5, via=("daemon", "cluster"), runs=5),
    Row("drain", "`cat .drain/t`", discards("cat mnt/.drain/t"), {"`cat t`": reads("cat mnt/t", packed=False)},
        via=("mount",), runs=5),
    Row("cat-drain", "`cat .drain/t` into a file", consumes("cat mnt/.drain/t"),
        {"`walrus consume`": consumes("walrus consume t")}, target=0.7, input=BOTH),
    Row("cat-drain-pipe", "`cat .drain/t` into a pipe", consumes("cat mnt/.drain/t | wc -c"),
        {"`walrus consume`": consumes("walrus consume t | wc -c")}, target=0.5, input=BOTH),
    Row("cat-drain-lax", "into a file, at-least-once",
        consumes("cat mnt/.drain/@g/t", "g", "walrus group create g --consistency at-least-once:1000"),
        {"a strict group": consumes("cat mnt/.drain/t")}, target=1, input=BOTH),
    Row("sed-drain", "`sed` on `.drain/t`", sed_drains("strict"), {"at-least-once": sed_drains("at-least-once:1000")},
        input="logs", size=10_000_000),
    Row("get", "pipelined `GET`", gets, {"Redis `LPOP`": pops}, via="url", lines=100_000),
]
