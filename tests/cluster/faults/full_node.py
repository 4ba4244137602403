#!/usr/bin/env python3
"""Another program fills the disk of a cluster node, and the node works itself free."""
import contextlib
import hashlib
import os
import shutil
import subprocess
import unittest

from sharded import convert, name_on_each_shard
from support.checks import poll, wait_until
from support.nodes import Cluster
from support.programs import can_unshare, numbered, run, run_tests

MIB = 1 << 20
TOPIC_MIB = 40
WRITING_SECONDS = 5  # at most


def take_free_space(disk):
    with open(disk / "other", "ab", buffering=0) as other, contextlib.suppress(OSError):
        while True:
            other.write(bytes(MIB))


def has_stored_everything(node):
    """Then no snapshot is due that would free space later."""
    snapshots = (node.data / ".shard-1" / "raft").glob("snapshot-*.meta")
    return node.own_status()["applied_index"] in (int(path.name.split("-")[2]) for path in snapshots)


def ballast_bytes(node):
    return sum(path.stat().st_size for path in node.data.glob(".shard-*/ballast"))


@unittest.skipUnless(os.geteuid() == 0 and can_unshare("--mount"), "needs to mount file systems")
class SmallDisk(unittest.TestCase):
    def found(self, *flags):
        cluster = self.enterContext(Cluster("--election-timeout", "400ms", "--write-timeout", "60s", "--compress=off",
                                            "-o", "retention=all,undo=0", *flags))
        node, = cluster.prepare_peers(1)
        run("mount", "-t", "tmpfs", "-o", "size=200m", "none", node.disk)
        cluster.callback(subprocess.run, ["umount", "-l", node.disk])
        cluster.found()
        wait_until(lambda: ballast_bytes(node), "the node has a ballast")
        return node

    def found_with_noise(self):
        node = self.found()
        with open(node.mount / "noise", "ab", buffering=0) as topic:
            for number in range(TOPIC_MIB):
                topic.write(hashlib.shake_128(bytes([number])).digest(MIB).replace(b"\n", b" ") + b"\n")
        wait_until(lambda: has_stored_everything(node), "the node is at rest")
        return node

    def fill(self, node):
        """The other program also takes what the node releases unasked."""
        def fills_after_the_warning():
            has_warned = "uses the space of its ballast" in node.messages_of_this_run()
            take_free_space(node.disk)
            return has_warned
        poll(fills_after_the_warning, WRITING_SECONDS)

    def reject_last_delivery(self, job_bytes, answer):
        node = self.found()
        node.walrus("group", "create", "--dead-letter", "dead", "--max-deliveries", 1, "workers")
        node.walrus("topic", "create", "dead")
        job = "x" * job_bytes + "\n"
        node.walrus("produce", "jobs", input=job)
        with open(node.mount / ".work/@workers/jobs", "r+b", buffering=0) as worker:
            self.assertEqual(worker.read(job_bytes + 1), job.encode())
            self.fill(node)
            worker.write(answer)
        self.assertEqual(node.walrus("cat", "dead"), job)


class FullNode(SmallDisk):
    def await_space(self, node):
        wait_until(lambda: shutil.disk_usage(node.disk).free > TOPIC_MIB * MIB // 2, "the space comes back")

    def test_a_trim_gives_its_space_back(self):
        node = self.found_with_noise()
        self.fill(node)
        node.walrus("trim", "noise", "end")
        self.await_space(node)

    def test_a_deletion_gives_its_space_back_and_outlasts_a_kill(self):
        node = self.found_with_noise()
        node.walrus("produce", "jobs", input=numbered("job", 4))
        self.fill(node)
        self.assertEqual(node.walrus("consume", "-n", 1, "jobs"), numbered("job", 1))
        (node.mount / "noise").unlink()
        self.await_space(node)
        node.kill()
        node.start()
        self.assertEqual(node.walrus("consume", "jobs").count("\n"), 3)
        self.assertFalse((node.mount / "noise").exists())

    def test_a_restart_costs_less_than_a_segment_of_the_ballast(self):
        node = self.found()
        node.walrus("produce", "jobs", input=numbered("job", 6))
        self.fill(node)
        for end in (node.stop, node.kill) * 2:
            end()
            take_free_space(node.disk)
            node.start()
            self.assertEqual(node.walrus("consume", "-n", 1, "jobs").count("\n"), 1)
            take_free_space(node.disk)
        node.stop()
        self.assertGreater(ballast_bytes(node), 0)

    def test_a_node_that_started_without_a_segment_goes_on_when_there_is_room(self):
        node = self.found()
        node.stop()
        os.truncate(node.data / ".shard-1" / "ballast", 2 * MIB)
        take_free_space(node.disk)
        node.start()
        (node.disk / "other").unlink()
        wait_until(lambda: node.attempt("produce", "t", input="x\n").returncode == 0, "the node takes a write")

    def test_a_dead_letter_does_not_stop_the_node(self):
        self.reject_last_delivery(3 * MIB, b"nack\n")

    def test_a_dead_letter_is_not_lost_after_a_delay(self):
        self.reject_last_delivery(400_000, b"nack 1h\n")

    def test_an_at_least_once_consumer_frees_space_while_it_waits(self):
        node = self.found_with_noise()
        node.walrus("group", "create", "--consistency", "at-least-once:1000", "lagging")
        with open(node.mount / ".drain/@lagging/noise", "rb", buffering=0) as consumer:
            consumer.read(2 * MIB)
            (node.mount / ".config/noise").write_text("retention=consumed\n")
            self.fill(node)
            while consumer.read(2 * MIB):
                pass
            self.await_space(node)

    def test_a_sparse_copy_starts_when_there_is_room(self):
        node = self.found()
        node.walrus("produce", "jobs", input="job\n")
        node.stop()
        original, node.data = node.data, node.disk / "copy"
        run("cp", "-a", "--sparse=always", original, node.data)
        take_free_space(node.disk)
        node.launch()
        wait_until(lambda: not node.is_running(), "the node exits")
        self.assertIn("No space left", node.messages_of_this_run())
        node.kill()
        (node.disk / "other").unlink()
        node.launch()
        node.await_start()
        node.walrus("cluster", "recover", "--yes")
        self.assertEqual(node.walrus("consume", "jobs"), "job\n")

    def test_a_shard_draws_on_the_ballast_of_the_directory(self):
        node = self.found()
        convert(node.cluster, 2, "--copies", 1)
        names = name_on_each_shard(node, "t").values()
        for name in names:
            node.walrus("produce", name, input="x" * 6 * MIB + "\n")
        node.stop()
        node.start()
        wait_until(lambda: ballast_bytes(node), "the directory has a ballast")
        self.fill(node)
        for name in names:
            node.walrus("topic", "rm", name)
        wait_until(lambda: shutil.disk_usage(node.disk).free > 8 * MIB, "the space comes back")


if __name__ == "__main__":
    run_tests()
