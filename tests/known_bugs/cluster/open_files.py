#!/usr/bin/env python3
"""Files that stay open while a topic or a server is restored, or through an outage."""
import os
import subprocess
import sys
import unittest

from sharded import FLAGS, insist
from support.checks import PATIENCE_SECONDS, expect, wait_until
from support.nodes import Cluster
from support.programs import run_tests
from support.remote_mount import RemoteMount, url_of


class Restores(unittest.TestCase):
    def test_appender_after_a_restore_under_another_name(self):
        with Cluster(*FLAGS) as cluster:
            node, = cluster.add(1)
            with open(node.mount / "old", "ab", buffering=0) as appender:
                appender.write(b"before\n")
                (node.mount / "old").unlink()
                node.walrus("topic", "restore", "old", "--as", "new")
                try:
                    appender.write(b"after\n")
                except OSError as error:
                    expect(False, f"a file cannot append to its restored topic: {error}")
            self.assertEqual(node.walrus("cat", "new"), "before\nafter\n")

    def test_follower_after_a_restore_of_the_server(self):
        def has_last_entry():
            got.extend(follower.read(100) or b"")
            return got.endswith(b"new 2\n")

        with Cluster(has_mounts=False) as cluster:
            server = cluster.prepare_single("--cluster-key", cluster.key()).start()
            server.walrus("topic", "create", "t")
            server.walrus("backup", cluster.root / "backup")
            remote = RemoteMount(cluster, url_of(server.port))
            with open(remote.mount / ".follow" / "t", "rb", buffering=0) as follower:
                server.walrus("produce", "t", input="old 1\n")
                self.assertEqual(follower.read(100), b"old 1\n")
                server.stop()
                server.data = cluster.root / "backup"
                server.start()
                server.walrus("produce", "t", input="new 1\nnew 2\n")
                os.set_blocking(follower.fileno(), False)
                got = bytearray()
                try:
                    wait_until(has_last_entry, "the follower has the last entry")
                except OSError:
                    return  # an error tells the reader that the log has changed
            expect(got == b"new 1\nnew 2\n", f"a follower skips entries in silence: {bytes(got)}")


class Writer:
    """A process that shares a descriptor with others."""

    PROGRAM = """import errno, os, sys
for line in sys.stdin:
    try:
        os.close(os.dup(2)) if line == "close\\n" else os.write(2, bytes.fromhex(line))
        print("ok", flush=True)
    except OSError as error:
        print(errno.errorcode[error.errno], flush=True)"""

    def __init__(self, cluster, file):
        self.process = subprocess.Popen([sys.executable, "-c", self.PROGRAM], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=file, text=True)
        cluster.callback(self.process.kill)
        self.write(b"")  # by now it has closed what it does not inherit

    def ask(self, line):
        print(line, file=self.process.stdin, flush=True)
        return self.process.stdout.readline().strip()

    def write(self, data):
        return self.ask(data.hex())

    def close_a_copy(self):
        return self.ask("close")

    def kill(self):
        self.process.kill()
        self.process.wait(PATIENCE_SECONDS)


class RefusedLines(unittest.TestCase):
    """One writer dies within a line during an outage. The start of the next writer's line is refused."""

    def refuse_a_line(self, unfinished):
        cluster = self.enterContext(Cluster("--election-timeout", "500ms", "--write-timeout", "5s"))
        self.node, self.absent = cluster.add(1, 2)
        insist(self.node, "topic", "create", "t", done="exists")
        insist(self.node, "topic", "config", "t", f"unfinished={unfinished}")
        with open(self.node.mount / "t", "ab") as shared:
            dying, self.refused, self.other = (Writer(cluster, shared) for _ in range(3))
        self.assertEqual(dying.write(b"left"), "ok")
        self.absent.kill()
        self.assertNotEqual(self.node.attempt("topic", "create", "late").returncode, 0)  # the node notices the outage
        dying.kill()
        self.assertEqual(self.refused.write(b"start "), "ETIMEDOUT")

    def finish_the_line(self):
        self.absent.start()
        insist(self.node, "topic", "create", "later", done="exists")
        self.refused.write(b"rest\n")
        self.assertEqual(self.refused.write(b"next\n"), "ok")
        entries = self.node.walrus("cat", "t").splitlines()
        expect("rest" not in entries, f"the rest of a refused line is an entry: {entries}")

    def test_second_refused_writer(self):
        self.refuse_a_line("append")
        self.assertEqual(self.other.write(b"other\n"), "ETIMEDOUT")
        self.finish_the_line()

    def test_close_of_a_copy(self):
        self.refuse_a_line("drop")
        self.refused.close_a_copy()
        self.finish_the_line()


if __name__ == "__main__":
    run_tests()
