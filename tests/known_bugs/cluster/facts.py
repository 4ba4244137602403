#!/usr/bin/env python3
"""Settings, revocations and backups must survive a restart, a kill, a restore and a conversion."""
import itertools
import json
import shutil
import subprocess
import unittest

from sharded import FLAGS
from support.checks import expect, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run, run_tests
from support.remote_mount import credential, url_of


def log_figures(node):
    return json.loads(node.walrus("stat", "--json").splitlines()[0])


def killed_at_rename(number, *command):
    """The words that run a command, and kill it when its main thread begins that rename."""
    if not shutil.which("strace") or subprocess.call(["strace", "-o", "/dev/null", "true"]) != 0:
        raise unittest.SkipTest("needs strace, and the right to use ptrace")
    return ["strace", "-o", "/dev/null", "-e", "trace=/^rename", "-e", f"inject=/^rename:signal=KILL:when={number}",
            *command]


class Settings(unittest.TestCase):
    def test_restart_with_an_old_option(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            old, new = cluster.prepare(1), cluster.prepare(2)
            old.start("-o", "retention=age:1h")
            wait_until(lambda: log_figures(old)["retention"] == "age:1h", "the first option applies")
            new.start("--join", old.address, "-o", "retention=all")
            wait_until(lambda: log_figures(old)["retention"] == "all", "the second option applies")
            old.stop()
            # A node applies `compress` last, so that change shows that it has dealt with all its options.
            old.start("-o", "retention=age:1h,compress=off")
            wait_until(lambda: not log_figures(new)["compress"], "the changed option applies")
            retention = log_figures(new)["retention"]
            expect(retention == "all", f"a restart has changed the cluster's retention to {retention}")

    def test_killed_founder(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            for number in itertools.count(1):
                node = cluster.prepare(1)
                node.enter = killed_at_rename(number)
                node.enter.insert(1, "-D")  # so that the node is the child of this process
                node.launch()
                wait_until(lambda: not node.is_running() or "serving" in node.messages(), "the node dies or serves")
                if node.is_running():
                    break
                node.enter = []
                node.start()
                expect(log_figures(node)["compress"], f"a founder that was killed at rename {number} does not compress")
                node.stop()
            self.assertGreater(number, 1)


class Revocations(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(has_mounts=False))
        self.server = self.cluster.prepare_single("--cluster-key", self.cluster.key()).start()
        self.server.walrus("produce", "t", input="secret\n")
        self.assertEqual(self.read_as("revoked"), "secret\n")
        self.server.walrus("credential", "revoke", "revoked")
        self.assertEqual(self.read_as("revoked"), "")

    def read_as(self, name):
        return run(WALRUS, "-D", url_of(self.server.port), "--credential", credential(self.cluster, name, "read"),
                   "cat", "t", accepted=(0, 77))

    def check_after(self, event):
        self.server.start()
        self.assertEqual(self.read_as("valid"), "secret\n")
        expect(not self.read_as("revoked"), f"a revoked credential reads after {event}")

    def test_restore(self):
        self.server.walrus("backup", self.cluster.root / "backup")
        self.server.stop()
        self.server.data = self.cluster.root / "backup"
        self.check_after("a restore")

    def test_new_cluster(self):
        self.server.stop()
        self.server.id = 1
        self.check_after("the server has founded a cluster")


if __name__ == "__main__":
    run_tests()
