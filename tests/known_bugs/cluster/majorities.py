#!/usr/bin/env python3
"""No node may destroy entries or expel another node unless a majority of independent voters confirms that."""
import json
import shutil
import unittest

from damage import await_sound, copy_directory
from healing import falsify_image
from sharded import FLAGS, insist
from support.checks import expect, wait_until
from support.nodes import Cluster
from support.programs import run_tests


def settings_version(node):
    """The field of a stopped node's image that falsify_image() changes."""
    image = (node.data / ".shard-1" / "image").read_bytes()[8:]
    start = 24 + int.from_bytes(image[16:24], "little") + 8
    return int.from_bytes(image[start:start + 8], "little")


class Majorities(unittest.TestCase):
    def test_new_node_copies_a_wrong_one(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            wrong, right = cluster.add(1, 2)
            wrong.walrus("produce", "t", input="entry\n")
            await_sound(wrong, right)
            for node in cluster.nodes:
                node.stop()
            version = settings_version(right)
            falsify_image(wrong)
            self.assertNotEqual(settings_version(wrong), version)
            cluster.start_all()
            cluster.add(3)  # it joins through the wrong node, which is also the first of the members
            right.attempt("cluster", "verify")  # compares the copies, and waits for their repair
            right.stop()
            expect(settings_version(right) == version, "a wrong node and its copy have overwritten the right node")

    def test_early_copy_of_the_first_node(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            first, = cluster.add(1)
            first.walrus("produce", "t", input="alone\n")
            first.stop()
            copy_directory(first.data, first.disk / "copy")
            first.start()
            others = cluster.add(2, 3)
            await_sound(*cluster.nodes)
            for node in cluster.nodes:
                node.kill()
            shutil.rmtree(first.data)
            copy_directory(first.disk / "copy", first.data)
            first.launch("--write-timeout", "20s")
            wait_until(lambda: not first.is_running() or "serving" in first.messages_of_this_run(), "the copy starts")
            if first.is_running() and first.attempt("produce", "t", input="acknowledged\n").returncode == 0:
                cluster.start_all(others)
                insist(others[0], "produce", "t", input="later\n")
                entries = others[0].walrus("cat", "t").split()
                expect("acknowledged" in entries, f"the cluster lacks an acknowledged entry: {entries}")

    def test_recovery_during_a_slow_election(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            dead, asked, patient = cluster.add(1, 2, 3)
            asked.kill()
            dead.walrus("produce", "t", input="entry\n")
            for node in (dead, patient):
                node.kill()
            # Node 2 lacks an entry, so it cannot win. Node 3 stands only after its long timeout.
            patient.launch("--election-timeout", "30s")
            patient.await_start()
            cluster.start_all([asked])
            # Without --yes, the command shows whom it would give up. It may also refuse to decide yet.
            plan = json.loads(asked.attempt("cluster", "recover", "--json").stdout or "{}")
            expect(not plan.get("given_up"), f"a recovery gives up {plan.get('given_up')} although a majority runs")

    def test_boot_beside_a_leader_without_a_majority(self):
        """If a recovery has given both nodes up, nothing brings back what the boot takes out of the files."""
        def is_killed_before_a_snapshot():
            if not booting.is_running():
                booting.start()
            before = image.read_bytes()
            booting.walrus("produce", "t", input="entry\n")
            booting.kill()
            return image.read_bytes() == before

        with Cluster("--election-timeout", "30s", "--write-timeout", "60s", has_mounts=False) as cluster:
            _, booting = cluster.add(1, 2)
            image = booting.data / ".shard-1" / "image"
            wait_until(is_killed_before_a_snapshot, "the node has an entry that its snapshot lacks")
            entries = booting.walrus("cat", "t")
            # The node can call the leader, but the leader cannot reach the node.
            booting.launch("--raft-host", "127.0.0.2", "--raft-advertise-host", booting.host)
            booting.await_start()
            booting.kill()
            left = booting.walrus("cat", "t", accepted=(0, 66))
            expect(left == entries, f"a boot has dropped acknowledged entries from the files: {left!r} of {entries!r}")


if __name__ == "__main__":
    run_tests()
