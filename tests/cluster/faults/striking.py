"""What the two fault campaigns share: the cluster that a fault gets, the choice of a victim, and common checks."""
import abc
import contextlib
import os
import random
import shutil
import time

from damage import expect_running
from load import TOPICS
from sharded import read_when_possible
from support.checks import expect, wait_until
from support.nodes import Cluster


class CampaignCluster(Cluster, abc.ABC):
    """A fault that uses only this interface works with and without shards."""

    folders = [""]  # each has the topics of load.py and a probe, and each shard has one
    has_shards = False
    recoveries = 0
    clock_offset_seconds = None  # of all nodes; None if they use the machine's clock

    def prepare(self, number):
        node = super().prepare(number)
        # Without a delay each block holds few entries, so some nodes wait for a moment.
        node.environment["WALRUS_COMPRESS_DELAY"] = "0" if number % 2 else "50ms"
        if self.clock_offset_seconds is not None:
            node.set_clock(self.clock_offset_seconds)
        return node

    def shift_clocks(self, seconds):
        start = time.monotonic()
        self.clock_offset_seconds += seconds
        for node in self.nodes:
            node.set_clock(self.clock_offset_seconds)
        (self.root / "new-offset").write_text(str(self.clock_offset_seconds))
        (self.root / "new-offset").replace(self.root / "clock-offset")  # for the clients of turns.py
        self.clock_shifts.append((start, time.monotonic()))

    @abc.abstractmethod
    def settle(self):
        """Waits until every probe takes a write."""

    @abc.abstractmethod
    def await_current(self):
        """Waits until every copy is sound, votes, and has what was committed before this call."""

    @abc.abstractmethod
    def await_healed(self, node):
        """Waits until the node has read all its files and has found no more damage."""

    def await_at_rest(self):
        """Like await_current(), and also waits until no node is leaving and no shard is moving."""
        self.await_current()


def linger():
    time.sleep(random.uniform(0, 0.7))


def victim(cluster):
    return cluster.leader() if random.random() < 0.5 else random.choice(cluster.nodes)


def others_of(node):
    return [other for other in node.cluster.nodes if other is not node]


def note(text):
    print(f"    {text}", flush=True)


def halt(node):
    node.stop() if random.random() < 0.5 else node.kill()


def empty(node, member):
    """Deletes the data of a stopped node. It keeps its flags if they name `member`, and else joins through it."""
    shutil.rmtree(node.data)
    if node.join or member.address not in node.cluster.flags:
        node.join = member.address


def groups_in(status):
    """The Raft groups by their shard. Number 0 is the directory, or the only group. Each has `leader` and `nodes`."""
    return {0: status} | {shard["id"]: shard for shard in status.get("shards", ())}


def read_topics(node, read=read_when_possible):
    paths = (os.path.join(folder, topic) for folder in node.cluster.folders for topic in TOPICS)
    return {path: read(node.mount / path) for path in paths}


@contextlib.contextmanager
def healing(node):
    """After the block, the node may fail reads or lag for a while, but must never show other entries."""
    def shows_everything():
        expect_running(node)
        with contextlib.suppress(OSError):
            seen = read_topics(node, lambda path: path.read_bytes())
            for topic, content in known.items():
                expect(content.startswith(seen[topic][:len(content)]), f"node {node.id} shows other entries in {topic}")
            return all(len(seen[topic]) >= len(content) for topic, content in known.items())

    known = read_topics(node)
    yield
    if random.random() < 0.5:  # otherwise the scrub finds the damage
        wait_until(shows_everything, f"node {node.id} shows all entries")
    node.cluster.await_healed(node)
    wait_until(shows_everything, f"node {node.id} shows all entries")


def print_counts(counts):
    print(", ".join(f"{count} {name}" for name, count in sorted(counts.items())), flush=True)
