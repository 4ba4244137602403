#!/usr/bin/env python3
"""Jobs in a cluster that stalls without a change of its leader."""
import contextlib
import signal
import subprocess
import time
import unittest

from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run_tests

TIMEOUT_SECONDS = 4
# Job 1 runs until the test ends, and job 2 until the gate opens.
JOB = """read -r n; echo "$WALRUS_ENTRY_DELIVERY" >"started$n"
until [ -e end ] || [ "$n" = 3 ] || { [ "$n" = 2 ] && [ -e gate ]; }; do sleep 0.05; done"""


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

    def take_late(self, *options):
        """A worker's take of job 3 times out, and the cluster applies it afterwards."""
        cluster = self.enterContext(Cluster("--election-timeout", "20s", "--write-timeout", "5s"))
        self.root, nodes = cluster.root, cluster.found()
        leader = cluster.leader()
        leader.walrus("produce", "jobs", input="1\n2\n3\n")
        said = self.root / "said"
        with said.open("w") as errors:
            worker = subprocess.Popen([WALRUS, "-D", leader.data, "consume", *options, "-j2", "--exec", JOB, "jobs"],
                                      cwd=self.root, stderr=errors)
        cluster.callback(worker.wait, PATIENCE_SECONDS)
        cluster.callback(worker.kill)
        cluster.callback((self.root / "end").touch)
        wait_until(lambda: all((self.root / f"started{n}").exists() for n in (1, 2)), "two jobs run")
        with frozen(*(node for node in nodes if node is not leader)):
            (self.root / "gate").touch()
            wait_until(said.read_text, "the take has timed out")
        wait_until(lambda: leader.attempt("produce", "probe", input="x\n").returncode == 0, "the cluster works")
        return leader

    def await_first_delivery(self):
        started = self.root / "started3"
        self.assertEqual(wait_until(lambda: started.exists() and started.read_text(), "job 3 runs beside job 1"), "1\n")

    def test_a_worker_runs_the_job_of_a_late_take(self):
        self.take_late("--follow")
        self.await_first_delivery()

    def test_a_worker_that_stops_gives_the_job_of_a_late_take_back(self):
        leader = self.take_late()
        other = subprocess.Popen([WALRUS, "-D", leader.data, "consume", "--follow", "--exec", JOB, "jobs"],
                                 cwd=self.root)
        self.addCleanup(other.wait, PATIENCE_SECONDS)
        self.addCleanup(other.kill)
        self.await_first_delivery()


if __name__ == "__main__":
    run_tests()
