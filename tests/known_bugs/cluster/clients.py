#!/usr/bin/env python3
"""What a cluster tells its clients."""
import contextlib
import subprocess
import time
import unittest

from sharded import FLAGS
from support.checks import expect
from support.nodes import Cluster
from support.programs import WALRUS, run_tests

IDLE_LOOKS = 100


class Clients(unittest.TestCase):
    def test_idle_worker(self):
        """The worker looks for a job with a take, which is a change even if it finds nothing."""
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            node, = cluster.add(1)
            node.walrus("produce", "jobs", input="first\n")
            command = [str(word) for word in (WALRUS, "-D", node.data, "consume", "--follow", "--exec", "cat", "jobs")]
            with subprocess.Popen(command, stdout=subprocess.PIPE) as worker, contextlib.ExitStack() as stack:
                stack.callback(worker.terminate)
                worker.stdout.readline()
                first = node.own_status()["commit_index"]
                for _ in range(IDLE_LOOKS):
                    time.sleep(0.1)
                    expect(node.own_status()["commit_index"] < first + 20, "an idle worker writes to the Raft log")


if __name__ == "__main__":
    run_tests()
