#!/usr/bin/env python3
"""Jobs in a cluster that stalls without a change of its leader."""
import contextlib
import signal
import time
import unittest

from support.nodes import Cluster
from support.programs import run_tests

TIMEOUT_SECONDS = 4


@contextlib.contextmanager
def frozen(*nodes):
    try:
        for node in nodes:
            node.freeze()
        yield
    finally:
        for node in nodes:
            node.process.send_signal(signal.SIGCONT)


class Stalls(unittest.TestCase):
    def test_a_job_gets_the_time_of_a_stall_back(self):
        cluster = self.enterContext(Cluster())
        node, = cluster.found(1)
        node.walrus("group", "config", "default", "--job-timeout", f"{TIMEOUT_SECONDS}s")
        node.walrus("produce", "jobs", input="answered\nforgotten\n")
        with (open(node.mount / ".work/jobs", "r+b", buffering=0) as working,
              open(node.mount / ".work/jobs", "r+b", buffering=0) as hanging):
            self.assertEqual((working.read(100), hanging.read(100)), (b"answered\n", b"forgotten\n"))
            with frozen(node):
                time.sleep(TIMEOUT_SECONDS + 1)
            working.write(b"ack\n")
            self.assertEqual(node.walrus("consume", "--follow", "-n1", "jobs"), "forgotten\n")


if __name__ == "__main__":
    run_tests()
