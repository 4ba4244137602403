"""Writers, readers and consumers on the mounts of a cluster, which record what they see.

Each is a process of its own, because a request to a suspended node blocks its caller.
"""
import contextlib
import functools
import itertools
import multiprocessing
import os
import pickle
import random
import time
import zlib

import steering
import turns
from client_files import opened, timed_write
from history import Delivery, Read, Write
from support.checks import PATIENCE_SECONDS, expect, wait_until
from support.programs import SEED

multiprocessing.set_start_method("fork")  # the clients inherit their actions; Python 3.14 has another default

TOPICS = ("lines", "left", "right", "jobs")
CHURN = "churn"  # large entries under a byte limit, which cause snapshots and free space
GROUP = "workers"
APPEND = os.O_WRONLY | os.O_APPEND


def write_lines(mount, names, record, folder=""):
    topic = random.choice(("lines", "lines", "jobs"))
    with opened(mount / folder / topic, APPEND) as descriptor:
        for name in itertools.islice(names, 4):
            outcome = timed_write(descriptor, f"{name} {'x' * random.randrange(100)}\n")
            record(Write(topic, [name], *outcome))
            if not outcome[-1]:
                break


def write_batch(mount, names, record, folder=""):
    ids = list(itertools.islice(names, random.randint(1, 8)))
    lines = "".join(f"{os.path.join(folder, topic)}\t{name}\n" for name in ids for topic in ("left", "right"))
    with opened(mount / ".batch", os.O_WRONLY) as descriptor:
        outcome = timed_write(descriptor, lines + "COMMIT\n")
    record(Write("left", ids, *outcome))
    record(Write("right", ids, *outcome))


def write_churn(mount, names, _record, folder=""):
    size = 600_000 if random.random() < 0.03 else 20_000  # the large ones span several Raft entries
    with opened(mount / folder / CHURN, APPEND) as descriptor:
        os.write(descriptor, f"{next(names)} {'y' * random.randrange(size)}\n".encode())


def read_tail(mount, _names, record, folder=""):
    topic = random.choice(TOPICS)
    with opened(mount / folder / topic, os.O_RDONLY) as descriptor:
        offset = max(0, os.fstat(descriptor).st_size - 4000)
        seen = os.pread(descriptor, 8000, offset)
    if seen:
        record(Read(topic, offset, len(seen), zlib.crc32(seen)))


def consume(mount, _names, record, folder=""):
    with opened(mount / ".consume" / f"@{GROUP}" / folder / "jobs", os.O_RDWR | os.O_NONBLOCK) as descriptor:
        for _ in range(8):
            start = time.monotonic()
            name = os.read(descriptor, 4096).split(b" ")[0].decode()
            end = time.monotonic()
            time.sleep(random.random() / 100)
            ack = timed_write(descriptor, "ack\n") if random.random() < 0.95 else (0, 0, None)
            record(Delivery(name, start, end, *ack))
            if not ack[-1]:
                break


def client(actions, mount, name, stop, path):
    random.seed(f"{SEED} {name}")
    os.nice(15)  # on a busy machine, the nodes and the faults come first
    names = (f"{name}-{number}" for number in itertools.count())
    parent = os.getppid()
    with open(path, "wb") as events:
        while not stop.is_set() and os.getppid() == parent:
            with contextlib.suppress(OSError):
                random.choice(actions)(mount, names, lambda event: pickle.dump(event, events))
            time.sleep(random.random() / 4)


class Load:
    def __init__(self, cluster):
        first = cluster.nodes[0]
        for topic in TOPICS:
            first.walrus("topic", "create", topic, "--retention", "age:1d" if topic in ("lines", "left") else "all")
        first.walrus("topic", "create", CHURN, "--retention", "bytes:256K")
        first.walrus("group", "create", GROUP)
        self.more_actions = [], [], []
        if turns.create_group(first):
            first.walrus("topic", "create", turns.TOPIC, "--retention", "all")
            self.more_actions = [functools.partial(turns.write_jobs, cluster.root)], [turns.work], [turns.work]
        if steering.create_groups(first):
            first.walrus("topic", "create", steering.TOPIC, "--retention", "all")
            self.more_actions[0].append(steering.work)
            self.more_actions[1].append(steering.operate)
        self.cluster, self.stop, self.clients = cluster, multiprocessing.Event(), []
        for node in cluster.nodes:
            self.add(node)

    def add(self, node, never_fails=False):
        """`node` may be a remote mount. With `never_fails`, only a full disk may fail its writes."""
        common_actions = [write_lines, write_batch], [write_lines, write_churn], [consume, consume, read_tail]
        for actions in map(list.__add__, common_actions, self.more_actions):
            name = f"c{len(self.clients)}"
            path = self.cluster.root / f"events-{name}"
            process = multiprocessing.Process(target=client, args=(actions, node.mount, name, self.stop, path),
                                              daemon=True)
            process.start()
            self.cluster.callback(process.kill)
            self.clients.append((process, path, never_fails))

    def finish(self):
        """Stops the clients and returns their events."""
        cursor = self.cluster.nodes[0].mount / ".cursor" / f"@{GROUP}" / "jobs"
        wait_until(lambda: int(cursor.read_text()) > 10, "the consumers have done some jobs")
        self.stop.set()
        events = []
        for process, path, never_fails in self.clients:
            process.join(PATIENCE_SECONDS)
            expect(process.exitcode == 0, f"a client hangs or has failed: {process.exitcode}")
            with open(path, "rb") as file:
                while file.peek(1):
                    events.append(event := pickle.load(file))
                    if never_fails and isinstance(event, Write):
                        expect(event.ok is not False, f"a write has failed: {event}")
        return events
