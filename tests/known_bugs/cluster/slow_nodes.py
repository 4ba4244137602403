#!/usr/bin/env python3
"""A slow node may delay a request. It must not repeat work, lose a result or give a wrong answer."""
import concurrent.futures
import os
import select
import unittest

from support.checks import PATIENCE_SECONDS, expect, poll
from support.nodes import Cluster
from support.programs import run_tests
from support.remote_mount import RemoteMount, url_of
from threads import paused

PAUSE_SECONDS = 20  # how long a thread stands still, unless the harm shows earlier
CHUNKS_IN_FLIGHT = 4


def last_index(node):
    return node.own_status()["last_index"]


class SlowNodes(unittest.TestCase):
    def setUp(self):
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())  # its calls end with the cluster

    def test_repeated_write(self):
        with Cluster("--election-timeout", "100ms", "--write-timeout", "60s") as cluster:
            node, = cluster.add(1)
            with open(node.mount / "t", "ab", buffering=0) as topic:
                with paused(node, "walrus-apply"):
                    most = last_index(node) + CHUNKS_IN_FLIGHT
                    writing = self.pool.submit(topic.write, b"entry\n")
                    has_repeated = poll(lambda: last_index(node) > most, PAUSE_SECONDS)
                writing.result(PATIENCE_SECONDS)
            self.assertEqual(node.walrus("cat", "t"), "entry\n")
            expect(not has_repeated, "a slow node stores a write in its Raft log again and again")

    def test_lost_result(self):
        # Both entries fit into the leader's Raft log, so only their repeats can push the writer out of it.
        with Cluster("--election-timeout", "2s", "--write-timeout", "60s", "--raft-log-bytes", "1M") as cluster:
            leader, _ = cluster.add(1, 2)
            cluster.nodes.append(slow := cluster.prepare(3).start("--election-timeout", "500ms"))
            cluster.await_voters()
            leader.lead()
            with open(slow.mount / "large", "ab", 0) as large, open(slow.mount / "small", "ab", 0) as small:
                with paused(slow, "walrus-apply"):
                    writings = []
                    # The first entry's repeats fill the follower, so it does not take the second from the leader.
                    for file, entry, repeats in (large, b"x" * 500_000 + b"\n", 12), (small, b"entry\n", 24):
                        most = last_index(leader) + repeats
                        writings.append(self.pool.submit(file.write, entry))
                        poll(lambda: last_index(leader) > most, PAUSE_SECONDS)
                errors = [writing.exception(PATIENCE_SECONDS) for writing in writings]
            self.assertEqual(leader.walrus("cat", "small"), "entry\n")
            expect(not any(errors), f"a slow follower reports a stored entry as failed: {errors}")

    def test_short_read_of_follow(self):
        with Cluster("--election-timeout", "10s", "--write-timeout", "60s") as cluster:
            cluster.flags += ["--cluster-key", cluster.key()]
            leader, slow = cluster.add(1, 2)
            remote = RemoteMount(cluster, url_of(slow.port))
            leader.walrus("topic", "create", "t")
            with open(remote.mount / ".follow" / "t", "rb", buffering=0) as follower:
                leader.walrus("produce", "t", input="first\n")
                self.assertTrue(select.select([follower], [], [], PATIENCE_SECONDS)[0])
                with paused(slow, "walrus-apply"):
                    leader.walrus("produce", "t", input="second\n")
                    reading = self.pool.submit(os.read, follower.fileno(), 100)
                    poll(reading.done, PAUSE_SECONDS)
                got = reading.result(PATIENCE_SECONDS)
            expect(got == b"first\nsecond\n", f"a read misses an acknowledged entry: {got}")


if __name__ == "__main__":
    run_tests()
