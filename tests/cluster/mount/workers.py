#!/usr/bin/env python3
"""The workers of a group share Raft entries, on the leader and on a follower."""
import concurrent.futures
import json
import os
import pathlib
import signal
import threading
import unittest

from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import numbered, run_tests

WORKERS = 200


def waits_in_call(thread_id, descriptor):
    """The file has the number and the arguments of the system call in which the thread sleeps."""
    return pathlib.Path(f"/proc/self/task/{thread_id}/syscall").read_text().split()[1:2] == [hex(descriptor)]


def commit_index(node):
    return max(member.get("commit_index", 0) for member in node.status()["nodes"])


class Workers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster("--write-timeout", "60s"))
        cls.nodes = cls.cluster.found()

    def together(self, node, descriptors, call, argument):
        """Makes the call on each descriptor while the node is stopped, so that the node finds all requests at once.

        Requests that the node serves one at a time need a Raft entry each.
        """
        def work(descriptor):
            threads[descriptor] = threading.get_native_id()
            return call(descriptor, argument)

        threads, before = {}, commit_index(node)
        pool = concurrent.futures.ThreadPoolExecutor(len(descriptors))
        node.freeze()
        try:
            os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
            calls = [pool.submit(work, descriptor) for descriptor in descriptors]
            for descriptor in descriptors:
                wait_until(lambda: descriptor in threads and waits_in_call(threads[descriptor], descriptor),
                           "the worker waits for the node")
        finally:
            node.process.send_signal(signal.SIGCONT)
        results = [each.result(PATIENCE_SECONDS) for each in calls]
        pool.shutdown()
        entries = commit_index(node) - before
        print(f"node {node.id}: {len(calls)} calls of {call.__name__}() took {entries} Raft entries")
        self.assertIn(entries, range(1, len(calls)))
        return results

    def check_sharing(self, node):
        topic, jobs = f"jobs{node.id}", numbered("job", WORKERS)
        node.walrus("produce", topic, input=jobs)
        workers = [self.enterContext(open(node.mount / ".work" / topic, "r+b", buffering=0)).fileno()
                   for _ in range(WORKERS)]
        self.assertEqual(b"".join(sorted(self.together(node, workers, os.read, 4096))).decode(), jobs)
        self.together(node, workers, os.write, b"ack\n")
        self.assertEqual((self.nodes[2].mount / ".cursor" / topic).read_text(), f"{WORKERS}\n")
        self.nodes[2].walrus("cluster", "verify")

    def test_reads_that_acknowledge_batches_share_entries(self):
        node, jobs = self.nodes[1], numbered("job", 6 * WORKERS)
        self.nodes[0].lead()
        node.walrus("produce", "batches", input=jobs)
        workers = [self.enterContext(open(node.mount / ".work/batches", "r+b", buffering=0)).fileno()
                   for _ in range(WORKERS)]
        for worker in workers:
            os.write(worker, b"ack-on-read\nbatch 3\n")
        batches = [os.read(worker, 4096) for worker in workers] + self.together(node, workers, os.read, 4096)
        self.assertCountEqual(b"".join(batches).decode().splitlines(), jobs.splitlines())
        left = [json.loads(line) for line in (self.nodes[2].mount / ".jobs/batches").read_text().splitlines()]
        self.assertEqual([(job["sequence"], job["state"]) for job in left],
                         [(sequence, "held") for sequence in range(3 * WORKERS, 6 * WORKERS)])
        self.nodes[2].walrus("cluster", "verify")

    def test_on_the_leader(self):
        self.nodes[0].lead()
        self.check_sharing(self.nodes[0])

    def test_on_a_follower(self):
        self.nodes[0].lead()
        self.check_sharing(self.nodes[1])

    def test_o_nonblock_reads_past_jobs_that_are_due_later(self):
        """A peek on a replica gives up before it has passed so many."""
        one, two, _ = self.nodes
        one.walrus("produce", "--delay", "1d", "later", input=numbered("later", 17000))
        one.walrus("produce", "later", input="now\n")
        with open(os.open(two.mount / "later", os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as topic:
            self.assertEqual(topic.readall(), b"now\n")
        two.walrus("cluster", "verify")


if __name__ == "__main__":
    run_tests()
