#!/usr/bin/env python3
"""The command of a job outlasts what the cluster goes through, and ends only when its job is taken away."""
import contextlib
import signal
import subprocess
import time
import unittest

from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, is_running, run, run_tests

JOB = 'echo $$ >>"$WALRUS_ENTRY_KEY.$(cat)"; exec sleep 600'
TIMEOUT_SECONDS = 15
GRACE_SECONDS = 10  # from the job timeout to the log's deadline


class Commands(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(
            Cluster("--election-timeout", "500ms", "--write-timeout", "3s", "--claim-timeout", "10m"))
        self.cluster.flags += ["--cluster-key", self.cluster.key()]
        self.witness_count = 0

    def start_worker(self, topic, *log):
        """One slot runs the job that must survive, and one is for witnesses."""
        command = WALRUS, *log, "consume", "--follow", "-j2", "--exec", JOB, topic
        worker = subprocess.Popen([str(word) for word in command], cwd=self.cluster.root)
        self.cluster.callback(worker.wait, PATIENCE_SECONDS)
        self.cluster.callback(worker.kill)

    def add(self, node, topic, name):
        """Returns the pid of the job's command."""
        node.walrus("produce", "--key-separator", ":", topic, input=f"{name}:{topic}\n")
        path = self.cluster.root / f"{name}.{topic}"
        return int(wait_until(lambda: path.exists() and path.read_text(), f"{path.name} runs"))

    @contextlib.contextmanager
    def surviving(self, node, survivors):
        """A worker that notices the cancel of its second job has also asked for its first one."""
        self.witness_count += 1
        witnesses = {topic: self.add(node, topic, f"witness{self.witness_count}") for topic in survivors}
        yield
        wait_until(lambda: node.attempt("produce", "probe", input="x\n").returncode == 0, "the cluster works")
        self.assertEqual([topic for topic, pid in witnesses.items() if not is_running(pid)], [])
        for topic in survivors:
            node.walrus("job", "cancel", topic, self.witness_count)
        wait_until(lambda: not any(map(is_running, witnesses.values())), "the cancelled commands have ended")
        self.assertEqual([topic for topic, pid in survivors.items() if not is_running(pid)], [])

    def test_a_command_outlasts_a_failover_and_an_outage(self):
        one, two, three = self.cluster.found()
        one.lead()
        credential = self.cluster.root / "credential"
        credential.write_text(run(WALRUS, "credential", "create", "worker", "--rights", "read,write",
                                  "--cluster-key", self.cluster.key()))
        credential.chmod(0o600)
        two.walrus("group", "config", "default", "--ordered")
        two.walrus("topic", "create", "local", "remote")
        self.start_worker("local", "-D", two.data)
        self.start_worker("remote", "-D", f"walrus://127.0.0.1:{one.port}", "--credential", credential)
        survivors = {topic: self.add(two, topic, "long") for topic in ("local", "remote")}

        with self.surviving(two, survivors):
            one.kill()
        one.start()
        with self.surviving(two, survivors):
            try:
                for node in one, three:
                    node.freeze()
                self.assertNotEqual(two.attempt("produce", "probe", input="x\n").returncode, 0)
            finally:
                for node in one, three:
                    node.process.send_signal(signal.SIGCONT)
        two.walrus("cluster", "verify")

    def test_an_outage_beyond_the_deadline_costs_no_job_that_has_succeeded(self):
        one, two, three = self.cluster.found()
        two.lead()
        one.walrus("produce", "jobs", input="job\n")
        started, gate = self.cluster.root / "started", self.cluster.root / "gate"
        command = (WALRUS, "-D", two.data, "consume", "--follow", "-n1", "--job-timeout", f"{TIMEOUT_SECONDS}s",
                   "--kill-after", "100ms", "--max-deliveries", "1", "--dead-letter", "dead",
                   "--exec", "touch started; until [ -e gate ]; do sleep 0.05; done", "jobs")
        worker = subprocess.Popen([str(word) for word in command], cwd=self.cluster.root)
        self.cluster.callback(worker.wait, PATIENCE_SECONDS)
        self.cluster.callback(worker.kill)
        wait_until(started.exists, "the job runs")
        past_deadline = time.monotonic() + TIMEOUT_SECONDS + GRACE_SECONDS + 1
        for node in one, three:
            node.kill()
        time.sleep(2)  # a leader that is left alone for so long has stepped down, and stamps no answer
        gate.touch()
        time.sleep(max(0, past_deadline - time.monotonic()))
        for node in one, three:
            node.start()
        self.assertEqual(worker.wait(PATIENCE_SECONDS), 0)
        two.walrus("cluster", "verify")
        self.assertEqual(two.walrus("job", "ls", "--json", "jobs"), "")
        self.assertNotEqual(two.attempt("topic", "info", "dead").returncode, 0)


if __name__ == "__main__":
    run_tests()
