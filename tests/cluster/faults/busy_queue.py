#!/usr/bin/env python3
"""A queue without settings runs through five times the size of its disk, and no append fails."""
import hashlib
import os
import subprocess
import unittest

from sharded import FLAGS, convert, name_on_each_shard
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import can_unshare, run, run_tests

MIB = 1 << 20
JOB_BYTES = MIB // 4
ROUND_JOBS = 16
NOISE = hashlib.shake_128(b"").digest(JOB_BYTES * ROUND_JOBS).replace(b"\n", b" ")  # it does not compress
NOTICE = "gives up entries that its workers have finished"


@unittest.skipUnless(os.geteuid() == 0 and can_unshare("--mount"), "needs to mount file systems")
class SmallDisks(unittest.TestCase):
    def give_disk(self, node, mib):
        run("mount", "-t", "tmpfs", "-o", f"size={mib}m", "none", node.disk)
        node.cluster.callback(subprocess.run, ["umount", "-l", node.disk])

    def run_through(self, nodes, topics, mib):
        """Each round appends through one node, and consumes through the next. The topics take turns."""
        rounds = mib * MIB // len(NOISE)
        for turn in range(rounds):
            topic = topics[turn * len(topics) // rounds]
            jobs = [b"%09d" % turn + NOISE[at + 10:at + JOB_BYTES] + b"\n" for at in range(0, len(NOISE), JOB_BYTES)]
            with open(nodes[turn % len(nodes)].mount / topic, "ab", buffering=0) as queue:
                for job in jobs:
                    self.assertEqual(queue.write(job), len(job))
            taken = subprocess.check_output(["cat", nodes[(turn + 1) % len(nodes)].mount / ".drain" / topic])
            self.assertTrue(taken == b"".join(jobs), f"round {turn} gets other jobs")
        self.assertIn(NOTICE, "".join(node.messages() for node in nodes))


class OneMachine(SmallDisks):
    def start(self, mib, *flags):
        server = self.enterContext(Cluster()).prepare_single(*flags)
        self.give_disk(server, mib)
        return server.start()

    def test_no_append_fails(self):
        server = self.start(40)
        self.run_through([server], ["jobs"], 5 * 40)
        self.assertEqual(server.messages().count(NOTICE), 1)

    def test_other_programs_get_their_share(self):
        def is_free(percent):
            disk = os.statvfs(server.disk)
            return disk.f_bavail * 100 >= disk.f_blocks * percent

        server = self.start(100, "-o", "undo_bytes=8M")
        self.run_through([server], ["jobs"], 120)
        wait_until(lambda: is_free(15), "the disk is no longer low")
        (server.disk / "other").write_bytes(bytes(12 * MIB))
        wait_until(lambda: is_free(15), "the idle log has made room")
        self.assertGreater((server.mount / "jobs").stat().st_size, 30 * MIB)


class ThreeNodes(SmallDisks):
    def found(self, mib):
        cluster = self.enterContext(Cluster(*FLAGS))
        for node in cluster.prepare_peers(1, 2, 3):
            self.give_disk(node, mib)
        cluster.found()
        return cluster

    def test_no_append_fails(self):
        """Twenty queues need each other's last blocks. A log that a pipe has read keeps its lines."""
        nodes = self.found(100).nodes
        lines = (NOISE[:999] + b"\n") * 5000
        with open(nodes[0].mount / "log", "ab") as log:
            log.write(lines)
        nodes[1].walrus("pipe", "-g", "search", "log", "hits", "sed", "d")
        self.run_through(nodes, [f"jobs{number}" for number in range(20)], 5 * 100)
        self.assertTrue((nodes[2].mount / "log").read_bytes() == lines, "the log has lost lines")


class Shards(ThreeNodes):
    def test_no_append_fails(self):
        """The second queue needs the room that the first one has left on another shard."""
        cluster = self.found(160)
        convert(cluster, 2)
        topics = list(name_on_each_shard(cluster.nodes[0], "jobs").values())
        for topic in topics:
            cluster.nodes[0].walrus("topic", "config", topic, "retention=log")
        self.run_through(cluster.nodes, topics, 2 * 160)


if __name__ == "__main__":
    run_tests()
