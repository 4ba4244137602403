#!/usr/bin/env python3
"""No node may destroy entries or expel another node unless a majority of independent voters confirms that."""
import json
import shutil
import subprocess
import unittest

import sharded
from damage import await_sound, copy_directory
from healing import falsify_image
from sharded import FLAGS, insist
from support.checks import expect, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, noise, run, run_tests

WARNS = "takes writes as the cluster's only one"
ANCESTORS_KEPT = 8


def is_falsified(node):
    """Whether a stopped node's image has the bit that falsify_image() sets."""
    image = (node.data / ".shard-1" / "image").read_bytes()[8:]
    start = 24 + int.from_bytes(image[16:24], "little") + 8
    return int.from_bytes(image[start:start + 8], "little") >= 1 << 32


def is_copy(node):
    """Whether the stored identity has the mark of an unconfirmed copy. It follows node_files_write_identity()."""
    def number():
        return int.from_bytes(identity.read(8), "little")

    def skip(number_count, text_count=0):
        identity.read(8 * number_count)
        for _ in range(text_count):
            identity.read(number())

    with (node.data / ".shard-1" / "identity").open("rb") as identity:
        skip(7, 1)
        skip(4)
        for _ in range(number()):  # the members
            skip(2, 2)
        skip(4)
        skip(number() + ANCESTORS_KEPT + 3)  # from the survivors on
        mark = identity.read(8)
    expect(len(mark) == 8, "the identity has another layout")
    return any(mark)


def await_confirmed(*nodes):
    wait_until(lambda: not any(is_copy(node) for node in nodes), "a digest has confirmed each copy")


def replaced_logs(node):
    return sorted(node.data.glob(".shard-1.replaced-*"))


def forget_identity(node):
    """The node then sets its log aside, and copies everything again."""
    node.stop()
    for name in ("identity", "identity.copy"):
        (node.data / ".shard-1" / name).unlink()
    node.start()


def restore(node, copy):
    shutil.rmtree(node.data)
    copy_directory(copy, node.data)


def join_wrong_node(test, cluster):
    """Node 1 differs from node 2. Node 3 copies from node 1, which is its seed and the first of the members."""
    wrong, right = cluster.add(1, 2)
    wrong.walrus("produce", "t", input="entry\n")
    await_sound(wrong, right)
    for node in cluster.nodes:
        node.stop()
    falsify_image(wrong)
    test.assertTrue(is_falsified(wrong))
    cluster.start_all()
    cluster.program = WALRUS
    cluster.add(3)
    verify = right.attempt("cluster", "verify")  # compares the copies, and waits for their repair
    right.stop()
    test.assertFalse(is_falsified(right), "a wrong node and its copy have overwritten the right node")
    test.assertEqual(verify.returncode, 65)
    test.assertTrue(is_copy(cluster.nodes[2]))


class Data(unittest.TestCase):
    def test_a_new_node_gives_a_wrong_one_no_majority(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            join_wrong_node(self, cluster)

    def test_each_log_that_is_replaced_stays_readable(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            one, _, three = cluster.found()
            one.walrus("produce", "t", input="entry\n")
            await_sound(*cluster.nodes)
            await_confirmed(*cluster.nodes)
            self.assertEqual(replaced_logs(three), [])
            three.stop()
            falsify_image(three)
            three.start()
            one.walrus("cluster", "verify")
            self.assertIn("stays in .shard-1.replaced-1", three.messages_of_this_run())

            one.walrus("produce", "t", input="later\n")
            await_sound(*cluster.nodes)
            forget_identity(three)
            await_sound(*cluster.nodes)
            self.assertEqual(three.walrus("cat", "t"), "entry\nlater\n")
            self.assertEqual([run(WALRUS, "-D", log, "cat", "t") for log in replaced_logs(three)],
                             ["entry\n", "entry\nlater\n"])

            one.walrus("produce", "t", input="last\n")
            await_sound(*cluster.nodes)
            forget_identity(three)
            await_sound(*cluster.nodes)
            self.assertEqual([run(WALRUS, "-D", log, "cat", "t") for log in replaced_logs(three)],
                             ["entry\n", "entry\nlater\nlast\n"], "only the first and the newest log stay")
            one.walrus("cluster", "verify")
            three.walrus("backup", "--verify", cluster.root / "backup")
            three.stop()
            self.assertRegex(three.walrus("check"), "^clean")

    def test_replaced_logs_give_way_to_the_new_copy(self):
        with Cluster(*FLAGS, "--raft-log-bytes", "128K", has_mounts=False) as cluster:
            one, _, small = cluster.prepare_peers(1, 2, 3)
            if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=96m", "none", small.disk], check=False).returncode:
                self.skipTest("cannot mount a tmpfs")
            cluster.callback(subprocess.run, ["umount", "-l", small.disk])
            cluster.found()
            one.walrus("topic", "create", "t", "--retention", "all")
            entries = b"".join(noise(400_000) for _ in range(100)).replace(b"\r", b" ").decode("latin-1")
            one.attempt("produce", "t", input=entries, encoding="latin-1").check_returncode()
            await_sound(*cluster.nodes)
            one.walrus("cluster", "verify")  # every node stores an image
            # An earlier log takes most of the rest. The operator has deleted those with lower numbers.
            earlier = small.data / ".shard-1.replaced-7"
            earlier.mkdir()
            (earlier / "catalog").write_bytes(bytes(shutil.disk_usage(small.disk).free - (14 << 20)))
            forget_identity(small)
            await_sound(*cluster.nodes)
            self.assertTrue(small.attempt("cat", "t", encoding="latin-1").stdout == entries, "the new copy differs")
            self.assertIn("deleting .shard-1.replaced-8", small.messages_of_this_run())
            self.assertEqual(replaced_logs(small), [earlier], "the node deletes no more than it must")


class OldCopies(unittest.TestCase):
    def restore_early_copy(self, *later_ids):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            first, = cluster.add(1)
            first.walrus("produce", "t", input="alone\n")
            first.stop()
            copy_directory(first.data, first.disk / "copy")
            first.start()
            others = cluster.add(*later_ids)
            first.walrus("produce", "t", input="together\n")
            await_sound(*cluster.nodes)
            for node in cluster.nodes:
                node.kill()
            restore(first, first.disk / "copy")
            first.start("--write-timeout", "1s")
            insist(first, "produce", "other", input="apart\n")
            self.assertIn(WARNS, first.messages_of_this_run())
            cluster.start_all(others)
            if len(others) > 1:
                insist(others[0], "topic", "create", "elected")
            first.kill()
            if len(others) == 1:
                insist(others[0], "cluster", "recover", "--yes")
            shutil.rmtree(first.data)
            first.join = others[0].address
            first.start()
            await_sound(*others, first)
            self.assertEqual(insist(first, "cat", "t"), "alone\ntogether\n")

    def test_an_early_copy_of_the_first_node_does_not_harm_the_others(self):
        self.restore_early_copy(2, 3)

    def test_an_early_copy_does_not_harm_a_node_that_cannot_lead_without_it(self):
        self.restore_early_copy(2)

    def move_only_node(self, shard_count):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            node, = cluster.add(1)
            if shard_count:
                sharded.convert(cluster, shard_count, "--copies", 1)
            node.walrus("produce", "t", input="before\n")
            cluster_id = node.status()["cluster"]
            node.kill()
            copy_directory(node.data, node.disk / "copy")
            restore(node, node.disk / "copy")
            node.raft_port = cluster.reserve_port()
            node.start()
            insist(node, "produce", "t", input="after\n")
            self.assertIn(WARNS, node.messages_of_this_run())
            node.walrus("cluster", "recover", "--yes")  # version 0.2.5 asked for this, so scripts may run it
            node.stop()
            node.start()
            self.assertEqual(node.walrus("cat", "t"), "before\nafter\n")
            self.assertEqual(node.status()["cluster"], cluster_id)

    def test_a_copy_of_the_only_node_takes_writes(self):
        self.move_only_node(0)

    def test_a_copy_of_the_only_node_with_shards_takes_writes(self):
        self.move_only_node(2)


class Leaders(unittest.TestCase):
    def test_a_recovery_waits_for_a_slow_election(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            dead, asked, patient = cluster.add(1, 2, 3)
            asked.kill()
            dead.walrus("produce", "t", input="entry\n")
            for node in (dead, patient):
                node.kill()
            # Node 2 lacks an entry, so it cannot win. Node 3 stands only after its long timeout.
            patient.launch("--election-timeout", "4s")
            patient.await_start()
            cluster.start_all([asked])
            # The command may also refuse to decide yet.
            plan = json.loads(asked.attempt("cluster", "recover", "--yes", "--json").stdout or "{}")
            self.assertFalse(plan.get("given_up"))
            dead.start()
            await_sound(*cluster.nodes)

    def test_a_boot_beside_a_leader_without_a_majority_changes_no_file(self):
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
            self.assertEqual(left, entries)


if __name__ == "__main__":
    run_tests()
