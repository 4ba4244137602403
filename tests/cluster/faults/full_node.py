#!/usr/bin/env python3
"""Another program fills the disk of a cluster node, and takes whatever becomes free for a while."""
import contextlib
import hashlib
import os
import shutil
import subprocess
import unittest

from support.checks import poll, wait_until
from support.nodes import Cluster
from support.programs import can_unshare, run, run_tests

MIB = 1 << 20
TOPIC_MIB = 40
WRITING_SECONDS = 20  # at most; a node that keeps its ballast never warns


def take_free_space(disk):
    with open(disk / "other", "ab", buffering=0) as other, contextlib.suppress(OSError):
        while True:
            other.write(bytes(MIB))


def has_stored_everything(node):
    """Then no snapshot is due that would free space later."""
    snapshots = (node.data / ".shard-1" / "raft").glob("snapshot-*.meta")
    return node.own_status()["applied_index"] in (int(path.name.split("-")[2]) for path in snapshots)


@unittest.skipUnless(os.geteuid() == 0 and can_unshare("--mount"), "needs to mount file systems")
class FullNode(unittest.TestCase):
    def test_a_trim_gives_its_space_back(self):
        # With compression the bug shows only in some runs, even if the entries cannot be packed.
        flags = "--election-timeout", "400ms", "--write-timeout", "60s", "-o", "undo=0", "--compress=off"
        with Cluster(*flags) as cluster:
            node, = cluster.prepare_peers(1)
            run("mount", "-t", "tmpfs", "-o", "size=200m", "none", node.disk)
            cluster.callback(subprocess.run, ["umount", "-l", node.disk])
            cluster.found()
            node.walrus("topic", "create", "--retention", "all", "noise")
            with open(node.mount / "noise", "ab", buffering=0) as topic:
                for number in range(TOPIC_MIB):
                    topic.write(hashlib.shake_128(bytes([number])).digest(MIB).replace(b"\n", b" ") + b"\n")
            ballast = node.data / ".shard-1" / "ballast"
            wait_until(lambda: ballast.exists() and has_stored_everything(node), "the node is at rest")

            def fills_after_the_warning():
                has_warned = "uses the space of its ballast" in node.messages()
                take_free_space(node.disk)
                return has_warned
            poll(fills_after_the_warning, WRITING_SECONDS)
            node.walrus("trim", "noise", "end")
            wait_until(lambda: shutil.disk_usage(node.disk).free > TOPIC_MIB * MIB * 3 // 4, "the space comes back")


if __name__ == "__main__":
    run_tests()
