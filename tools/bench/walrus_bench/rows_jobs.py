"""Jobs, against Redis streams, NATS and BullMQ."""
import dataclasses
import functools
import json
import multiprocessing
import os
import pathlib
import re
import socket
from collections.abc import Callable

from . import servers
from .model import Missing, Settings, Unit
from .place import HERE, Place, Timing, require_count
from .row import Row, Side
from .shell import Plain, Walrus

JOB_BYTES = 100
WORKERS = (1, 8, 64)
RETRIES = "--job-timeout 10m --backoff 1s --max-deliveries 3 --dead-letter failed"


# ---- workers in C

@dataclasses.dataclass(frozen=True)
class Jobs:
    """Each method is a side. A queue that is not live is filled before the clock starts."""
    has_results: bool = False
    is_live: bool = False

    def backlog(self, given: Settings) -> int:
        """A batch for each 8 µs of the run, which is more than any side does."""
        batches = min(int(given.duration * 125_000), 5_000_000 // given.batch) + given.workers
        return 0 if self.is_live else -(-batches * given.batch // 1000) * 1000

    def fill(self, place: Place, loop: str, where: str | int, size: int) -> None:
        if count := self.backlog(place.settings):
            place.loop(loop, place=where, entries=count, batch=1000, min_bytes=size, max_bytes=size)

    def work(self, place: Place, loop: str, where: str | int, size: int) -> Timing:
        given = place.settings
        return place.loop(loop, place=where, threads=given.workers, topics=1, batch=1 if self.is_live else given.batch,
                          entries=self.backlog(given), duration_ms=max(given.duration * 1000, 1), min_bytes=size,
                          max_bytes=size, fsync="each" if given.consistency == "strict" else "none",
                          ack_on_read=given.ack_on_read, results=self.has_results, live=self.is_live)

    def walrus(self, place: Place) -> float:
        given = place.settings
        servers.reach(place, given.via)
        place.run("walrus", "topic", "create", "t0", "results")
        place.run("walrus", "group", "config", "default", "--consistency", given.consistency,
                  *(RETRIES.split() if given.retries else []))
        self.fill(place, "file-append", "mnt", JOB_BYTES)
        place.run("sync", "mnt/t0")
        timing = self.work(place, "mount-jobs", "mnt", JOB_BYTES)
        state = dict(line.split(" ", 1) for line in pathlib.Path("mnt/.stat/t0").read_text().splitlines())
        require_count("jobs left", int(state["group.default.lag"]), self.backlog(given) + timing.added - timing.done)
        require_count("results", servers.entries_in(place, "results"), timing.done * self.has_results)
        return timing.rate

    def redis(self, place: Place) -> float:
        servers.redis(place, syncs_each=place.settings.consistency == "strict")
        servers.ask_redis(place, "XGROUP", "CREATE", "t0", "g", 0, "MKSTREAM")
        self.fill(place, "redis-append", servers.REDIS_SOCKET, JOB_BYTES - 1)
        timing = self.work(place, "redis-jobs", servers.REDIS_SOCKET, JOB_BYTES - 1)
        require_count("unfinished jobs", int(servers.ask_redis(place, "XPENDING", "t0", "g").split()[0]), 0)
        require_count("results", int(servers.ask_redis(place, "XLEN", "results")), timing.done * self.has_results)
        return timing.rate

    def nats(self, place: Place) -> float:
        port = servers.nats(place)
        self.fill(place, "nats-append", port, JOB_BYTES - 1)
        servers.ask_nats(port, "CONSUMER.DURABLE.CREATE.t0.g", stream_name="t0",
                         config={"durable_name": "g", "ack_policy": "explicit"})
        timing = self.work(place, "nats-jobs", port, JOB_BYTES - 1)
        state = servers.ask_nats(port, "CONSUMER.INFO.t0.g")
        left = state["num_pending"] + state["num_ack_pending"]
        require_count("jobs left", left, self.backlog(place.settings) - timing.done)
        return timing.rate


def against_redis(name: str, what: str, jobs: Jobs = Jobs(), **settings: object) -> Row:
    return Row(name, what, jobs.walrus, {"Redis": jobs.redis}, Unit.RATE, None, **({"workers": WORKERS} | settings))


# ---- calls, each from a process of its own

def walrus_answerer() -> None:
    fd = os.open("mnt/.work/@workers/calc", os.O_RDWR)
    while job := os.read(fd, 4096):
        os.write(fd, b"answer =%d\nack\n" % (2 * int(job)))


def redis_answerer() -> None:
    """It sends the answer, the acknowledgement and the next read together."""
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(servers.REDIS_SOCKET)
    request = read = b"XREADGROUP GROUP workers %d COUNT 1 BLOCK 0 STREAMS calc >\r\n" % os.getpid()
    while True:
        connection.sendall(request)
        reply = b""
        while reply.partition(b"$1\r\nn\r\n")[2].count(b"\n") < 2:
            if not (more := connection.recv(4096)):
                return
            reply += more
        job, _, _, _, _, number, _ = reply.split(b"\r\n")[-7:]
        request = (b"MULTI\r\nRPUSH answer:%s =%d\r\nEXPIRE answer:%s 3600\r\nXACK calc workers %s\r\nEXEC\r\n"
                   % (number, 2 * int(number), number, job)) + read


def call(place: Place, answerer: Callable[[], None], command: str) -> float:
    callers = place.settings.workers
    for _ in range(callers):
        process = multiprocessing.get_context("fork").Process(target=answerer)
        process.start()
        place.ending.callback(process.join)
        place.ending.callback(process.kill)
    count = max(min(place.settings.entries, place.settings.lines // 100) // callers, 1) * callers
    return Plain(f"""for ((caller = 0; caller < {callers}; caller++)); do
                         for ((n = caller; n < {count}; n += {callers})); do {command}; done >answers.$caller &
                         PIDS+=($!)
                     done
                     for pid in "${{PIDS[@]}}"; do wait $pid; done; PIDS=() COUNT={count}""",
                 f"grep -h ^= answers.* | tr -d = | sort -n | cmp - <(seq 0 2 {2 * count - 2})")(place)


def walrus_calls(place: Place) -> float:
    servers.mount(place)
    place.run("walrus", "topic", "create", "calc", "retention=consumed", "sync=each")
    place.run("walrus", "group", "create", "workers", *RETRIES.split())
    return call(place, walrus_answerer, "walrus produce --wait -g workers calc <<<$n")


def redis_calls(place: Place) -> float:
    servers.redis(place)
    servers.ask_redis(place, "XGROUP", "CREATE", "calc", "workers", 0, "MKSTREAM")
    return call(place, redis_answerer, 'redis <<<"XADD calc * n $n\nBLPOP answer:$n 0"')


# ---- Node.js

def in_node(place: Place, side: str, row: str) -> float:
    """More jobs at a time are faster, so they get more jobs."""
    given = place.settings
    version = re.findall(r"\d+", place.run("node", "--version"))[0]
    if int(version) < 26:
        raise Missing("Node.js 26 or later")
    place.around.versions["Node.js"] = version
    count = min(given.entries, given.lines // 100) if row == "idle" else round(given.entries * given.workers ** (1 / 3))
    place.settle()
    return float(place.run("node", HERE / "jobs.mjs", side, row, given.workers, max(count, 2)))


def walrus_in_node(row: str, place: Place) -> float:
    place.need("node")
    servers.mount(place)
    if "--queue" not in place.run("walrus", "topic", "create", "--help"):
        raise Missing("a walrus with `topic create --queue`")
    place.run("walrus", "topic", "create", "--queue", "jobs")
    return in_node(place, "walrus", row)


def bullmq(row: str, place: Place) -> float:
    folders = [place.around.started_in / name for name in [*os.environ.get("NODE_PATH", "").split(":"), "node_modules"]]
    found = [folder for folder in folders if (folder / "bullmq/package.json").exists()]
    if not found:
        raise Missing("`npm install bullmq ioredis` in the working directory, or its node_modules in NODE_PATH")
    version = json.loads((found[0] / "bullmq/package.json").read_text())["version"]
    place.around.versions["BullMQ"] = version.rpartition(".")[0]
    place.environment["NODE_PATH"] = str(found[0])
    servers.redis(place)
    return in_node(place, "bullmq", row)


def against_bullmq(row: str, what: str, unit: Unit, entries: int) -> Row:
    return Row(f"node-{row}", what, functools.partial(walrus_in_node, row), {"BullMQ": functools.partial(bullmq, row)},
               unit, workers=WORKERS, entries=entries)


# ---- a command for each job

def commands(group: str) -> Side:
    return Walrus("walrus consume -j 4 t -- true {}", "is_consumed t", f"first $((N / 200)); store t; {group}")


XARGS = {"`xargs -P 4`": Plain("xargs -P 4 -n 1 true <$IN", "", "first $((N / 200))")}
LAX = "at-least-once:1000"

ROWS = [
    # Packing begins after ten seconds.
    against_redis("jobs-single", "take a job and `ack`", duration=15),
    against_redis("jobs-ack-on-read", "no reply", ack_on_read=True, duration=1),
    against_redis("jobs-batch", "ten at a time", ack_on_read=True, batch=10, duration=0.5),
    against_redis("results", "each has a result", Jobs(has_results=True)),
    against_redis("live", "with producers", Jobs(is_live=True)),
    Row("jobs-at-least-once", "no sync", Jobs().walrus, {"Redis": Jobs().redis, "NATS": Jobs().nats},
        workers=WORKERS, consistency=LAX),
    Row("worker", "one worker", Jobs().walrus, {"one Redis": Jobs().redis}, via=("mount", "remote", "cluster"),
        retries=False, duration=1),
    Row("calls", "with an answer", walrus_calls, {"Redis": redis_calls}, workers=WORKERS, entries=192),
    against_bullmq("backlog", "jobs from a backlog", Unit.RATE, 2000),
    against_bullmq("both", "added and worked on at once", Unit.RATE, 2000),
    against_bullmq("idle", "from adding to an idle worker", Unit.MILLISECONDS, 50),
    Row("commands", "`walrus consume -j 4 -- true`", commands(""), XARGS),
    Row("commands-retries", "`consume -j 4 -- true`, with retries", commands(f"walrus group config default {RETRIES}"),
        XARGS),
]
