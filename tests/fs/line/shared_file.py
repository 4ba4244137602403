#!/usr/bin/env python3
"""Processes that share one descriptor of a topic, with the kernel's real lock owners and closes."""
import gzip
import os
import pathlib
import signal
import subprocess
import sys
import unittest

from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.plain_mount import MountTest, run_mount_tests
from support.remote_mount import RemoteMount, credential, url_of

APPEND = os.O_WRONLY | os.O_APPEND | os.O_CREAT

# It runs each line of its input in a new thread, or in the main one after a "!", and answers with a line.
WRITER = """
import concurrent.futures, os, signal, sys
signal.signal(signal.SIGINT, signal.default_int_handler)
for statement in sys.stdin:
    try:
        if statement[0] == "!":
            exec(statement[1:])
        else:
            concurrent.futures.ThreadPoolExecutor().submit(exec, statement, globals()).result()
        print("done", flush=True)
    except (OSError, KeyboardInterrupt):
        print("failed", flush=True)
"""


class Writer:
    def __init__(self, test, descriptor):
        self.descriptor = descriptor
        self.process = test.enterContext(subprocess.Popen(
            [sys.executable, "-c", WRITER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, pass_fds=[descriptor],
            text=True))
        test.addCleanup(self.process.kill)
        self.run("pass")

    def run(self, statement):
        print(statement, file=self.process.stdin, flush=True)
        return self.process.stdout.readline().strip()

    def write(self, expression):
        return self.run(f"os.write({self.descriptor}, {expression})")

    def close_copy(self):
        return self.run(f"os.close(os.dup({self.descriptor}))")

    def write_until_interrupted(self, data):
        print(f"!os.write({self.descriptor}, {data})", file=self.process.stdin, flush=True)
        place = pathlib.Path(f"/proc/{self.process.pid}/wchan")
        wait_until(lambda: "request_wait_answer" in place.read_text(), "the write waits")
        self.process.send_signal(signal.SIGINT)
        return self.process.stdout.readline().strip()


class Local(MountTest):
    OVER_QUOTA = r"b'rt\n' + os.urandom(400000).hex().encode() + b'\nthe start of '"

    def setUp(self):
        super().setUp()
        self.mount("-o", "topic_bytes_max=256K")
        self.topic = self.mnt / "t"
        self.descriptor = os.open(self.topic, APPEND)
        self.addCleanup(os.close, self.descriptor)

    def test_processes_and_threads_continue_a_line(self):
        script = "printf a; /bin/echo b; printf c; /bin/echo d"
        subprocess.run(["bash", "-c", script], stdout=self.descriptor, check=True)
        writer = Writer(self, self.descriptor)
        self.assertEqual([writer.write(piece) for piece in (b"e", b"f\ng", b"h\n")], ["done"] * 3)
        self.assertEqual(self.topic.read_text(), "ab\ncd\nef\ngh\n")

    def test_a_refused_line_spares_other_writers_also_across_a_restart(self):
        writer = Writer(self, self.descriptor)
        self.assertEqual([writer.write(b"sta"), writer.write(self.OVER_QUOTA)], ["done", "failed"])
        os.write(self.descriptor, b"one\ntw")
        self.restart()
        self.assertEqual(writer.write(b"a refused line\nthree\n"), "done")
        os.write(self.descriptor, b"o\n")
        self.assertEqual(self.topic.read_text(), "one\nthree\ntwo\n")
        self.assertIn("t: dropped 18 bytes of a line", (self.mnt / ".walrus/errors").read_text())

    def test_a_new_process_with_the_lock_owner_of_a_refused_one_keeps_its_line(self):
        (self.mnt / ".config/t").write_text("unfinished=drop\n")
        writer = Writer(self, self.descriptor)
        self.assertEqual(writer.write(self.OVER_QUOTA), "failed")
        writer.process.communicate(timeout=PATIENCE_SECONDS)
        subprocess.run(["sh", "-c", "for n in $(seq 30); do /bin/echo $n; done"], stdout=self.descriptor, check=True)
        self.assertEqual(self.topic.read_text().split(), [str(number) for number in range(1, 31)])


class Remote(unittest.TestCase):
    def setUp(self):
        cluster = self.cluster = self.enterContext(Cluster())
        self.server = cluster.prepare_single("--cluster-key", cluster.key()).start()
        self.server.walrus("topic", "create", "t")
        self.mount = RemoteMount(cluster, url_of(self.server.port), "close_waits").mount

    def test_the_rest_of_a_refused_line_is_no_entry(self):
        descriptor = os.open(self.mount / "t", APPEND)
        first, second = (Writer(self, descriptor) for _ in range(2))
        os.close(descriptor)
        self.server.freeze()
        try:
            self.assertEqual(first.write_until_interrupted(b"unsure\nrefund "), "failed")
        finally:
            self.server.process.send_signal(signal.SIGCONT)
        self.assertEqual(first.close_copy(), "done")
        self.assertEqual(second.write(b"second\n"), "done")
        self.assertEqual(first.write(b"order\nfirst\n"), "done")
        self.assertEqual((self.server.mount / "t").read_text().removeprefix("unsure\n"), "second\nfirst\n")

    def test_an_archive_is_stored_exactly(self):
        script = "for n in 1 2 3; do seq ${n}0000 | gzip | tee -a ../plain.gz >>a.gz; done; cmp ../plain.gz a.gz"
        subprocess.run(["sh", "-ec", script], cwd=self.mount, check=True)

    def test_an_archive_is_refused_without_the_right_to_change_settings(self):
        remote = RemoteMount(self.cluster, url_of(self.server.port), name="limited",
                             credential_file=credential(self.cluster, "limited", "read,write"))
        with self.assertRaises(PermissionError):
            (remote.mount / "a.gz").write_bytes(gzip.compress(b"line\n"))
        self.assertIn("cannot set framing=write for gzip data", (remote.mount / ".walrus/errors").read_text())
        self.assertEqual((self.server.mount / "a.gz").read_bytes(), b"")


if __name__ == "__main__":
    run_mount_tests()
