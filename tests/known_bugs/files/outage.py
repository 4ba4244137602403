#!/usr/bin/env python3
"""Writers share a descriptor of a remote mount. One leaves half a line, and an outage refuses the next line's start."""
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import unittest

from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import run_tests
from support.remote_mount import RemoteMount, url_of

# It runs each line of its input as a statement, and answers with a line.
WRITER = """
import os, signal, sys
signal.signal(signal.SIGINT, signal.default_int_handler)
for statement in sys.stdin:
    try:
        exec(statement)
        print("done", flush=True)
    except (OSError, KeyboardInterrupt):
        print("failed", flush=True)
"""


class Writer:
    def __init__(self, cluster, descriptor):
        self.descriptor = descriptor
        self.process = subprocess.Popen([sys.executable, "-c", WRITER], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        pass_fds=[descriptor], text=True)
        cluster.callback(self.process.kill)
        self.run("pass")

    def begin(self, statement):
        print(statement, file=self.process.stdin, flush=True)

    def run(self, statement):
        self.begin(statement)
        return self.process.stdout.readline().strip()

    def write(self, data):
        return self.run(f"os.write({self.descriptor}, {data})")

    def close_copy(self):
        return self.run(f"os.close(os.dup({self.descriptor}))")

    def write_until_interrupted(self, data):
        self.begin(f"os.write({self.descriptor}, {data})")
        place = pathlib.Path(f"/proc/{self.process.pid}/wchan")
        wait_until(lambda: "request_wait_answer" in place.read_text(), "the write waits")
        self.process.send_signal(signal.SIGINT)
        return self.process.stdout.readline().strip()


class RefusedLine(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.server = self.cluster.prepare_single("--cluster-key", self.cluster.key()).start()
        self.server.walrus("topic", "create", "t")
        self.server.walrus("topic", "config", "t", "unfinished=drop")
        remote = RemoteMount(self.cluster, url_of(self.server.port), "close_waits")
        descriptor = os.open(remote.mount / "t", os.O_WRONLY | os.O_APPEND)
        leaver, self.first, self.second = (Writer(self.cluster, descriptor) for _ in range(3))
        os.close(descriptor)
        self.assertEqual(leaver.write(b"half"), "done")
        leaver.process.communicate(timeout=PATIENCE_SECONDS)

    @contextlib.contextmanager
    def outage(self):
        self.server.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.server.process.pid, os.WSTOPPED)
        yield
        self.server.process.send_signal(signal.SIGCONT)

    def expect_the_rest_to_be_dropped(self):
        self.first.write(b"order\n")
        self.assertEqual(self.first.write(b"last\n"), "done")
        self.assertEqual((self.server.mount / "t").read_text(), "last\n")

    def test_its_writer_closes_a_copy(self):
        """A shell does so after each command."""
        with self.outage():
            self.assertEqual(self.first.write_until_interrupted(b"refund "), "failed")
        self.first.close_copy()
        self.expect_the_rest_to_be_dropped()

    def test_another_writer_is_refused_too(self):
        with self.outage():
            self.assertEqual(self.first.write_until_interrupted(b"refund "), "failed")
            self.assertEqual(self.second.write_until_interrupted(b"other\n"), "failed")
        self.expect_the_rest_to_be_dropped()


run_tests()
