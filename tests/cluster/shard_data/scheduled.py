#!/usr/bin/env python3
"""Ordered groups and due times on a cluster: through a new leader and a move."""
import os
import time
import unittest

from sharded import FLAGS, await_balanced, convert, holders, insist, node_of, shard_in
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import numbered, run_tests
from support.remote_mount import RemoteMount, url_of

PASSED_COUNT = 40_000  # more than a replica passes over in two mutations


class Worker:
    def __init__(self, cluster, place, topic="jobs"):
        self.file = cluster.enter_context(open(place.mount / ".work" / topic, "r+b", buffering=0))
        os.set_blocking(self.file.fileno(), False)

    def take(self):
        """The job that is ready now, or None."""
        return (self.file.read(100) or b"").decode().strip() or None

    def await_job(self):
        return wait_until(self.take, "a worker gets a job")

    def answer(self, word):
        self.file.write(word.encode())


def produce(node, jobs, *options):
    """A job's first letter is its key."""
    node.walrus("produce", "--key-separator", ":", *options, "jobs",
                input="".join(f"{job[0]}:{job}\n" for job in jobs.split()))


class Faults(unittest.TestCase):
    def test_the_order_and_the_times_outlast_a_leader_and_a_move(self):
        with Cluster(*FLAGS, "--claim-timeout", "1h") as cluster:
            cluster.flags += ["--cluster-key", cluster.key()]
            cluster.found(4)
            cluster.nodes[0].walrus("group", "config", "default", "--ordered")
            status = convert(cluster, 1)
            self.assertIn("ordered=yes", insist(cluster.nodes[0], "group", "ls"))  # the directory has got the setting
            leader = node_of(cluster, shard_in(status, 1)["leader"])
            user = next(node for node in cluster.nodes if node.id in holders(status, 1) and node is not leader)
            remote = RemoteMount(cluster, url_of(*(node.port for node in cluster.nodes)))
            produce(user, "a1 b1 a2 b2 a3 b3")
            produce(user, "c1", "--delay", "1h")
            produce(user, "c2")
            near, far, idle = Worker(cluster, user), Worker(cluster, remote), Worker(cluster, remote)
            self.assertEqual([near.take(), far.take(), idle.take()], ["a1", "b1", None])

            def check_step(number):
                """The held jobs still stop their keys, and each ack lets one job start."""
                self.assertIsNone(idle.take())
                for worker, key in (near, "a"), (far, "b"):
                    worker.answer("ack")
                    self.assertEqual(worker.await_job(), f"{key}{number}")
                self.assertIsNone(idle.take())

            due = time.time() + 1.5
            produce(user, "d1", "--at", f"@{due:.9f}")
            leader.kill()
            self.assertEqual(idle.await_job(), "d1")
            self.assertGreater(time.time(), due - 0.25)  # a node estimates the clocks of the others
            idle.answer("ack")
            check_step(2)
            leader.start()
            insist(leader, "cluster", "drain", user.id)
            self.assertNotIn(user.id, holders(await_balanced(cluster), 1))
            check_step(3)

            produce(user, "a4 b4")
            far.answer("extend 1ms")
            self.assertEqual(idle.await_job(), "b3")
            near.file.close()
            self.assertRaisesRegex(OSError, "out of range", far.answer, "ack")
            self.assertEqual([far.await_job(), Worker(cluster, user).take()], ["a3", None])
            figures = (user.mount / ".stat" / "jobs").read_text()
            self.assertIn("group.default.waiting_for_key 3\n", figures)
            self.assertIn("group.default.due_later 1\n", figures)

            # A long search is not the end of the queue.
            leader.walrus("group", "create", "local", "routed", "remote")
            leader.walrus("produce", "--delay", "1h", "many", input=numbered("later", PASSED_COUNT))
            leader.walrus("produce", "many", input="now\n")
            for name, place in ("local", leader), ("routed", user), ("remote", remote):
                self.assertEqual((place.mount / ".drain" / f"@{name}" / "many").read_text(), "now\n", name)
            refusal = user.attempt("batch", input="@header\twalrus.not-before=soon\njobs\tbad\n")
            self.assertIn("walrus.not-before", refusal.stderr)
            insist(user, "cluster", "verify")


if __name__ == "__main__":
    run_tests()
