"""Clients of an ordered group, whose jobs have keys and due times, and the end of their run. They need level 3."""
import contextlib
import itertools
import json
import os
import random
import time

from history import Scheduled, Turn, Write, check_turns, check_writes, unfinished_jobs
from client_files import opened, timed_write
from sharded import insist, read_when_possible
from support.checks import wait_until
from support.programs import WALRUS

TOPIC = GROUP = "turns"
KEY_SECONDS = 5  # keys change, because a job blocks its key for long when all clocks go back


def create_group(node):
    """Returns False if the cluster's level is too low."""
    if node.program != WALRUS or json.loads(insist(node, "cluster", "status", "--json"))["level"] < 3:
        return False
    insist(node, "group", "create", GROUP, done="exists")
    insist(node, "group", "config", GROUP, "--ordered")
    return True


def cluster_clock(root):
    """The time that the nodes' clocks should show."""
    with contextlib.suppress(FileNotFoundError):
        return time.time() + float((root / "clock-offset").read_text())
    return time.time()


def write_jobs(root, mount, names, record, folder=""):
    start, clock = time.monotonic(), cluster_clock(root)
    jobs = [Scheduled(name, random.choice([None, *(f"{start // KEY_SECONDS:.0f}{letter}" for letter in "aab")]),
                      round(clock + random.uniform(0.5, 2), 3) if random.random() < 0.3 else None, start, clock)
            for name in itertools.islice(names, random.randint(1, 3))]
    lines = "".join((f"@key\t{job.key}\n" if job.key else "") +
                    (f"@header\twalrus.not-before=@{job.due:.3f}\n" if job.due else "") +
                    f"{os.path.join(folder, TOPIC)}\t{job.id}\n" for job in jobs)
    with opened(mount / ".batch", os.O_WRONLY) as descriptor:
        record(Write(TOPIC, [job.id for job in jobs], *timed_write(descriptor, lines + "COMMIT\n")))
    for job in jobs:
        record(job)


def work(mount, _names, record, folder="", answers=("ack",) * 12 + ("nack", "nack 300ms", None), count=8):
    """Without an answer, the worker closes its file as if it had died."""
    with opened(mount / ".work" / f"@{GROUP}" / folder / TOPIC, os.O_RDWR | os.O_NONBLOCK) as descriptor:
        for _ in range(count):
            start = time.monotonic()
            name = os.read(descriptor, 4096).decode().strip()
            end, answer = time.monotonic(), random.choice(answers)
            if answer != "ack" or random.random() < 0.1:
                time.sleep(random.random() / 20)  # so that other workers meet a held key
            outcome = timed_write(descriptor, answer + "\n") if answer else (0, 0, None)
            record(Turn(name, start, end, *(outcome if answer == "ack" else (0, 0, None))))
            if not outcome[-1]:
                break


def judge_turns(cluster, events, folder=""):
    """Does the remaining jobs, checks the history, and returns the number of acknowledged jobs."""
    def of_kind(kind):
        return [event for event in events if isinstance(event, kind)]

    def has_finished():
        with contextlib.suppress(OSError):
            work(mount, None, events.append, folder, ["ack"], len(stamps))
            return False
        left, may_start = unfinished_jobs(jobs, of_kind(Turn), cluster_clock(cluster.root))
        figures = read_when_possible(mount / ".stat" / folder / TOPIC).decode()
        return not may_start and f"\ngroup.{GROUP}.lag {len(left)}\n" in figures

    mount, events = cluster.nodes[0].mount, list(events)
    records = map(json.loads, read_when_possible(mount / ".records" / folder / TOPIC).splitlines())
    stamps = {record["data"]: record["time_ns"] / 1e9 for record in records}
    check_writes(TOPIC, [write for write in of_kind(Write) if write.topic == TOPIC],
                 read_when_possible(mount / folder / TOPIC))
    by_id = {job.id: job for job in of_kind(Scheduled)}
    jobs = [by_id[name]._replace(clock=max(by_id[name].clock, stamp)) for name, stamp in stamps.items()]
    check_turns(jobs, of_kind(Turn), cluster.clock_shifts)  # first, because a wrong history may never finish
    wait_until(lambda: not jobs or has_finished(), f"the ordered group has finished {os.path.join(folder, TOPIC)}")
    check_turns(jobs, of_kind(Turn), cluster.clock_shifts)
    return sum(bool(turn.acked) for turn in of_kind(Turn))
