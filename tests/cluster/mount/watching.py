#!/usr/bin/env python3
"""Reports leave out a worker that is out of reach, and a node says when it refuses appends."""
import json
import os
import signal
import subprocess
import unittest

from support.checks import wait_until
from support.nodes import Cluster
from support.programs import WALRUS, can_unshare, run, run_tests
from support.remote_mount import credential, url_of


def queue_of(node):
    queue = json.loads(node.walrus("group", "describe", "--json", "default") or "{}")
    return queue.get("workers"), len(queue.get("worker_list", ())), queue.get("condition")


class Watching(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster("--claim-timeout", "2s", has_mounts=False))

    def start_worker(self, log, *flags):
        worker = self.enterContext(subprocess.Popen([WALRUS, "-D", log, *flags, "consume", "--follow", "--served",
                                                     "--exec", "true", "jobs"]))
        self.addCleanup(worker.kill)
        return worker

    def check_absence(self, node, process):
        wait_until(lambda: queue_of(node) == (1, 1, "idle"), "the worker waits")
        process.send_signal(signal.SIGSTOP)
        try:
            node.walrus("produce", "jobs", input="2\n")
            wait_until(lambda: queue_of(node) == (0, 0, "no workers"), "the worker is left out")
        finally:
            process.send_signal(signal.SIGCONT)
        wait_until(lambda: queue_of(node) == (1, 1, "idle"), "the worker is back")

    def test_the_worker_of_a_silent_node(self):
        first, second, _ = self.cluster.found()
        first.lead()
        first.walrus("produce", "jobs", input="1\n")
        self.start_worker(second.data)
        self.check_absence(first, second.process)

    def check_silent_client(self, node):
        node.walrus("produce", "jobs", input="1\n")
        os.environ["WALRUS_CREDENTIAL"] = str(credential(self.cluster, "worker", "read,write"))
        self.addCleanup(os.environ.pop, "WALRUS_CREDENTIAL")
        self.check_absence(node, self.start_worker(url_of(node.port)))

    def test_a_silent_client_of_a_server(self):
        self.check_silent_client(self.cluster.prepare_single("--cluster-key", self.cluster.key()).start())

    def test_a_silent_client_of_a_cluster(self):
        self.cluster.flags += ["--cluster-key", self.cluster.key()]
        self.check_silent_client(self.cluster.found(1)[0])

    @unittest.skipUnless(os.geteuid() == 0 and can_unshare("--mount"), "needs to mount file systems")
    def test_a_full_node_says_so(self):
        node, = self.cluster.prepare_peers(1)
        run("mount", "-t", "tmpfs", "-o", "size=400m", "none", node.disk)
        self.cluster.callback(subprocess.run, ["umount", "-l", node.disk], check=False)
        self.cluster.found(1)
        node.walrus("produce", "jobs", input="1\n")
        disk = os.statvfs(node.disk)
        run("fallocate", "-l", disk.f_bavail * disk.f_frsize - (8 << 20), node.disk / "filler")
        wait_until(lambda: node.attempt("produce", "jobs", input="2\n").returncode != 0, "an append is refused")
        self.assertNotEqual(node.attempt("produce", "jobs", input="3\n").returncode, 0)
        self.assertEqual(node.messages_of_this_run().count("topic 'jobs' refuses appends: this node's disk is full"), 1)
        self.assertIn('walrus_topic_attention{topic="jobs",reason="refuses appends"} 1', node.walrus("metrics"))
        (node.disk / "filler").unlink()
        wait_until(lambda: node.attempt("produce", "jobs", input="4\n").returncode == 0, "an append is accepted")
        self.assertIn("topic 'jobs' accepts appends again", node.messages_of_this_run())
        self.assertNotIn("walrus_topic_attention", node.walrus("metrics"))


run_tests(needs_fuse=False)
