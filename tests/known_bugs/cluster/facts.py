#!/usr/bin/env python3
"""Backups must survive a kill, and work with older clients."""
import itertools
import shutil
import subprocess
import unittest

from released import require_release
from sharded import FLAGS, convert, name_on_each_shard
from support.checks import expect
from support.nodes import Cluster
from support.programs import WALRUS, run, run_tests
from support.remote_mount import credential, url_of


def killed_at_rename(number, *command):
    """The words that run a command, and kill it when its main thread begins that rename."""
    if not shutil.which("strace") or subprocess.call(["strace", "-o", "/dev/null", "true"]) != 0:
        raise unittest.SkipTest("needs strace, and the right to use ptrace")
    return ["strace", "-o", "/dev/null", "-e", "trace=/^rename", "-e", f"inject=/^rename:signal=KILL:when={number}",
            *command]


class Backups(unittest.TestCase):
    def test_killed_backup_of_shards(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            node, = cluster.add(1)
            convert(cluster, 2, "--copies", 1)
            names = name_on_each_shard(node, "t").values()
            previous = cluster.root / "previous"
            node.walrus("backup", previous)
            for name in names:
                node.walrus("produce", name, input="new\n")
            for number in itertools.count(1):
                backup = cluster.root / f"backup-{number}"
                run("cp", "-a", "--sparse=always", previous, backup)
                code = subprocess.call(killed_at_rename(number, WALRUS, "-D", node.data, "backup", backup))
                restore = cluster.prepare(1).attempt("cluster", "restore", backup)
                expect(restore.returncode == 0, f"a killed backup has spoiled the previous one: {restore.stderr}")
                if code == 0:
                    break
            self.assertGreater(number, 1)

    def test_old_client(self):
        old = require_release("0.2.3")
        with Cluster(has_mounts=False) as cluster:
            server = cluster.prepare_single("--cluster-key", cluster.key()).start()
            server.walrus("produce", "t", input="first\n")
            command = [old, "-D", url_of(server.port), "--credential", credential(cluster)]
            self.assertEqual(run(*command, "cat", "t"), "first\n")
            command += ["backup", cluster.root / "backup"]
            if subprocess.call(command) == 0:  # the server may refuse this client
                server.walrus("produce", "t", input="second\n")
                expect(subprocess.call(command) == 0, "a client of 0.2.3 cannot update its own backup")


if __name__ == "__main__":
    run_tests()
