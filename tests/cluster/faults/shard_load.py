"""Clients that use every shard through every mount, and that create and delete names. Also the checks of their history.

Each shard has a namespace with the topics of load.py. An event is recorded with the name of its namespace.
"""
import collections
import contextlib
import functools
import multiprocessing
import os
import pathlib
import pickle
import random
import time

import steering
import turns
from client_files import opened, timed_write
from history import Delivery, Write, check_history, check_writes, ids_of
from load import APPEND, CHURN, GROUP, TOPICS, client, consume, read_tail, write_batch, write_churn, write_lines
from sharded import await_balanced, folders_of, insist, name_on_each_shard, places, read_when_possible
from support.checks import PATIENCE_SECONDS, expect, wait_until

FIRST_LINE = b"first\n"
Wrong = collections.namedtuple("Wrong", "what")


@contextlib.contextmanager
def any_mount(root):
    """A path that stays inside one mount. If its node dies, calls fail and do not reach the directory below."""
    mount = random.choice(list(root.glob("mnt-*")))
    with opened(mount, os.O_PATH) as descriptor:
        if os.fstat(descriptor).st_dev == root.stat().st_dev:
            raise OSError(f"{mount} is not mounted")
        yield mount.name, pathlib.Path(f"/proc/self/fd/{descriptor}")


def on_any_shard(action, folders, root, names, record):
    folder = random.choice(folders)
    with any_mount(root) as (where, mount):
        try:
            action(mount, names, lambda event: record((folder, event)), folder)
        except FileNotFoundError as error:
            record((folder, Wrong(f"{where} says at {time.strftime('%T')} that a topic is missing: {error}")))


def look(mount, _names, record, folder):
    if folder not in os.listdir(mount) or "probe" not in os.listdir(mount / folder):
        record(Wrong(f"a listing lacks {folder}/probe at {time.strftime('%T')}"))
    with opened(mount / folder / "probe", os.O_RDONLY) as descriptor:
        if (seen := os.read(descriptor, len(FIRST_LINE))) != FIRST_LINE:
            record(Wrong(f"{folder}/probe begins with {seen} at {time.strftime('%T')}"))


def create_and_delete(root, names, _record):
    """A name whose deletion has succeeded is offered to create_again(), which races with the end of its assignment."""
    name = f"again-{next(names)}"
    with any_mount(root) as (_, mount):
        with opened(mount / name, APPEND | os.O_CREAT) as descriptor:
            os.write(descriptor, b"deleted\n")
        os.unlink(mount / name)
    (root / "deleted" / name).touch()


def create_again(root, names, record):
    """Several clients create one name through different nodes. If two shards got it, some lines would be lost."""
    newest = sorted((root / "deleted").iterdir(), key=os.path.getmtime)[-4:]
    if newest:
        name, line = random.choice(newest).name, next(names)
        with any_mount(root) as (_, mount), opened(mount / name, APPEND | os.O_CREAT) as descriptor:
            record(("", Write(name, [line], *timed_write(descriptor, f"{line}\n"))))


def append_probe(node, folder, line):
    with contextlib.suppress(OSError), opened(node.mount / folder / "probe", APPEND) as descriptor:
        return os.write(descriptor, line) == len(line)
    return False


class ShardLoad:
    """Call use() for a cluster without shards yet, or else spread(). Then call start()."""

    def __init__(self, cluster):
        self.cluster, self.folders, self.clients, self.stop = cluster, [], [], multiprocessing.Event()
        (cluster.root / "deleted").mkdir()
        insist(cluster.nodes[0], "group", "create", GROUP, done="exists")
        self.has_turns = turns.create_group(cluster.nodes[0])
        self.has_steering = steering.create_groups(cluster.nodes[0])

    def use(self, folder):
        node = self.cluster.nodes[0]
        for topic in ("probe", *TOPICS, CHURN, turns.TOPIC, steering.TOPIC):
            insist(node, "topic", "create", f"{folder}/{topic}", "--retention",
                   "bytes:256K" if topic == CHURN else "all", done="exists")
        wait_until(lambda: append_probe(node, folder, FIRST_LINE), "the probe has its first line")
        self.folders.append(folder)

    def spread(self):
        for folder in name_on_each_shard(self.cluster.nodes[0], "space", "probe").values():
            self.use(folder)

    def start(self):
        def anywhere(*actions):
            return [functools.partial(on_any_shard, action, self.folders) for action in actions]

        write_jobs = [functools.partial(turns.write_jobs, self.cluster.root)] if self.has_turns else []
        work = [turns.work] if self.has_turns else []
        steer = [steering.work, steering.work, steering.operate] if self.has_steering else []
        for actions in (anywhere(write_lines, write_batch, *write_jobs),
                        anywhere(write_lines, write_churn, look, *steer),
                        anywhere(consume, read_tail, *work), anywhere(consume, write_lines, look, *work),
                        [create_and_delete, create_again, create_again], [create_again, *anywhere(write_batch)]):
            name = f"c{len(self.clients)}"
            path = self.cluster.root / f"events-{name}"
            process = multiprocessing.Process(target=client, args=(actions, self.cluster.root, name, self.stop, path),
                                              daemon=True)
            process.start()
            self.cluster.callback(process.kill)
            self.clients.append((process, path))

    def settle(self):
        """Waits until every shard takes a write, each through another node."""
        for folder in self.folders:
            node = random.choice(self.cluster.nodes)
            wait_until(lambda: append_probe(node, folder, b"probe\n"), f"{folder} takes a write on node {node.id}")

    def cursor(self, folder):
        return int(read_when_possible(self.cluster.nodes[0].mount / ".cursor" / f"@{GROUP}" / folder / "jobs"))

    def finish(self):
        """Stops the clients, and returns their events by namespace."""
        wait_until(lambda: all(map(self.cursor, self.folders)) and any((self.cluster.root / "deleted").iterdir()),
                   "the clients have done a job on every shard, and have deleted a name")
        self.stop.set()
        events = collections.defaultdict(list)
        for process, path in self.clients:
            process.join(PATIENCE_SECONDS)
            expect(process.exitcode == 0, f"a client hangs or has failed: {process.exitcode}")
            with open(path, "rb") as file:
                while file.peek(1):
                    folder, event = pickle.load(file)
                    events[folder].append(event)
        return events

    def agreed(self, path):
        """The content of a file, once all nodes show the same."""
        def equal():
            contents = {read_when_possible(node.mount / path) for node in self.cluster.nodes}
            return len(contents) == 1 and list(contents)
        return wait_until(equal, f"all nodes show the same {path}")[0]

    def check_folder(self, folder, events):
        def drained():
            taken = self.cluster.nodes[0].attempt("consume", "--group", GROUP, f"{folder}/jobs").stdout
            waiting.update(ids_of(taken.encode()))
            return self.cursor(folder) == contents["jobs"].count(b"\n")

        wrong = [event.what for event in events if isinstance(event, Wrong)]
        expect(not wrong, "\n".join(wrong[:10]))
        contents, waiting = {topic: self.agreed(f"{folder}/{topic}") for topic in TOPICS}, set()
        wait_until(drained, f"the group has finished {folder}/jobs")
        check_history(events, contents, waiting)

    def check_names(self, writes, existing):
        for name in {write.topic for write in writes}:
            own = [write for write in writes if write.topic == name]
            expect(name in existing, f"{name} was opened after its deletion, but does not exist")
            check_writes(name, own, read_when_possible(random.choice(self.cluster.nodes).mount / name))

    def judge(self):
        """Checks the history and the replicas, stops the nodes, and returns a summary."""
        events = self.finish()
        await_balanced(self.cluster)
        self.settle()
        for folder in self.folders:
            self.check_folder(folder, events[folder])
        in_order = sum(turns.judge_turns(self.cluster, events[folder], folder) for folder in self.folders)
        redriven = sum(steering.judge_steering(self.cluster, events[folder], folder)
                       for folder in self.folders if self.has_steering)
        self.check_names(events[""], places(await_balanced(self.cluster)))
        insist(self.cluster.nodes[0], "cluster", "verify")
        for node in self.cluster.nodes:
            expect("is on two shards" not in node.messages(), f"node {node.id} has found a name on two shards")
            node.stop()
        for node in self.cluster.nodes:
            for log in (node.data / f".shard-{number}" / "log" for number in {0} | folders_of(node)):
                expect(node.walrus("-D", log if log.exists() else node.data, "check").startswith("clean"),
                       f"{log} is not clean")
        writes = [event for each in events.values() for event in each if isinstance(event, Write)]
        acks = sum(isinstance(event, Delivery) and bool(event.acked) for each in events.values() for event in each)
        written = sum(bool(write.ok) for write in writes)
        expect(written > 0 and acks > 0, "the clients got nothing done")
        return (f"{written} writes acknowledged, {len(writes) - written} failed, {acks} jobs done, "
                f"{in_order} ordered ones, {redriven} redriven ones, "
                f"{len({write.topic for write in events['']})} names created again")
