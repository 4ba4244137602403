#!/usr/bin/env python3
"""Runs more nodes than the processors can serve, with the default timeouts and a writer on each node.

Every cluster must go on storing writes, must store each of them in its Raft log once, and must be healthy again when
the load has ended. A write may time out. A cluster has at most 15 nodes, so a larger number forms several.
"""
import argparse
import concurrent.futures
import contextlib
import itertools
import os
import subprocess
import threading
import time

from support.checks import expect, wait_until
from support.nodes import Client, Cluster

LABEL_BYTES = 12
DIGEST_SECONDS = 10


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=24, help="in all clusters together")
    parser.add_argument("--cluster-size", type=int, default=12)
    parser.add_argument("--cpus", type=int, default=2, help="that all processes share")
    parser.add_argument("--busy-loops", type=int, default=0, help="that run during the load")
    parser.add_argument("--seconds", type=int, default=60, help="of load")
    parser.add_argument("--entry-bytes", type=int, default=60_000, help="a request has 64 KiB at most")
    parser.add_argument("--writes", type=int, default=1000, help="of each node at most, which limits the disk space")
    return parser.parse_args()


class Writer:
    def __init__(self, node):
        self.node = node
        self.topic = f"t{node.id}"
        self.acknowledged, self.failed = [], []
        self.longest_seconds = 0

    def write(self, client, size):
        label = str(len(self.acknowledged) + len(self.failed)).zfill(LABEL_BYTES)
        began = time.monotonic()
        is_stored = client.ask(f"PUT {self.topic} {label.ljust(size, 'x')}") == "OK"
        self.longest_seconds = max(self.longest_seconds, time.monotonic() - began)
        (self.acknowledged if is_stored else self.failed).append(label)
        return is_stored

    def run(self, options, has_ended):
        client = Client(self.node)
        while len(self.acknowledged) < options.writes and not has_ended.is_set():
            if not self.write(client, options.entry_bytes):
                has_ended.wait(0.1)

    def check_recovery(self):
        client = Client(self.node)
        wait_until(lambda: self.write(client, LABEL_BYTES), f"{self.node} takes a write after the load")
        labels = [line[:LABEL_BYTES] for line in self.node.walrus("cat", self.topic).splitlines()]
        expect(labels == sorted(set(labels)), f"{self.node} has repeated or reordered a write")
        expect(set(self.acknowledged) <= set(labels), f"{self.node} has lost an acknowledged write")


class Group:
    """One cluster with its writers."""

    def __init__(self, cluster, size):
        self.cluster = cluster
        self.writers = [Writer(node) for node in cluster.found(size)]
        for writer in self.writers:
            writer.node.walrus("topic", "create", writer.topic)
        self.before = cluster.leader().own_status()
        self.began = time.monotonic()

    def is_healthy(self):
        return all(node.get("health") == "ok" for node in self.cluster.nodes[0].status()["nodes"])

    def judge(self):
        stored = sum(len(writer.acknowledged) for writer in self.writers)
        failed = sum(len(writer.failed) for writer in self.writers)
        for writer in self.writers:
            writer.check_recovery()
        wait_until(self.is_healthy, "every node is healthy")
        after = self.cluster.leader().own_status()
        terms, entries = (after[key] - self.before[key] for key in ("last_term", "last_index"))
        print(f"{len(self.writers)} nodes: {stored} writes stored, {failed} failed, the longest in "
              f"{max(writer.longest_seconds for writer in self.writers):.1f} s; {entries} Raft entries, {terms} terms")
        expect(stored >= len(self.writers), "the cluster has stored almost nothing under the load")
        attempts = sum(len(writer.acknowledged) + len(writer.failed) for writer in self.writers)
        # A node that has timed out sends a barrier. Any chunk can be followed by an entry that announces its commit.
        chunks = attempts + failed + 4 * len(self.writers)
        chunks += (time.monotonic() - self.began) // DIGEST_SECONDS + 1
        expect(entries <= 2 * chunks + terms, "the cluster has stored writes more than once")


def apply_load(options, writers):
    has_ended = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(len(writers)) as pool, contextlib.ExitStack() as stack:
        stack.callback(has_ended.set)
        for _ in range(options.busy_loops):
            stack.callback(stack.enter_context(subprocess.Popen(["sh", "-c", "while :; do :; done"])).kill)
        runs = [pool.submit(writer.run, options, has_ended) for writer in writers]
        concurrent.futures.wait(runs, options.seconds)
    for run in runs:
        run.result()


def main():
    options = parse_options()
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:options.cpus])
    firsts = range(0, options.nodes, options.cluster_size)
    sizes = [min(options.cluster_size, options.nodes - first) for first in firsts]
    with contextlib.ExitStack() as stack:
        groups = [Group(stack.enter_context(Cluster(has_mounts=False)), size) for size in sizes]
        apply_load(options, list(itertools.chain.from_iterable(group.writers for group in groups)))
        for group in groups:
            group.judge()


if __name__ == "__main__":
    main()
