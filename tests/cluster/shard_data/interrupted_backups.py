#!/usr/bin/env python3
"""However a backup of shards ends, its directory restores to the previous state or to the new one."""
import itertools
import json
import shutil
import subprocess
import unittest

from sharded import FLAGS, convert, name_on_each_shard
from support.nodes import Cluster
from support.programs import WALRUS, run, run_tests

OLD, NEW = {"old\n"}, {"old\nnew\n"}
EXIT_DAMAGED = 65


def attempt(*command):
    return subprocess.run([str(word) for word in command], capture_output=True, text=True)


class TwoShards(unittest.TestCase):
    """`previous` is a backup in which each shard has one entry. The cluster has two."""

    @classmethod
    def setUpClass(cls):
        if not shutil.which("strace") or subprocess.call(["strace", "-o", "/dev/null", "true"]) != 0:
            raise unittest.SkipTest("needs strace, and the right to use ptrace")
        cls.cluster = cls.enterClassContext(Cluster(*FLAGS, has_mounts=False))
        cls.cluster.flags += ["--cluster-key", cls.cluster.key()]
        cls.node, = cls.cluster.add(1)
        convert(cls.cluster, 2, "--copies", 1)
        cls.names = name_on_each_shard(cls.node, "t")
        cls.previous, cls.backup = cls.cluster.root / "previous", cls.cluster.root / "backup"
        for name in cls.names.values():
            cls.node.walrus("produce", name, input="old\n")
        cls.node.walrus("backup", cls.previous)
        for name in cls.names.values():
            cls.node.walrus("produce", name, input="new\n")

    def back_up_with(self, faults, *options):
        """Runs a backup onto a copy of the previous one. `faults` are options of strace."""
        shutil.rmtree(self.backup, ignore_errors=True)
        run("cp", "-a", "--sparse=always", self.previous, self.backup)
        return attempt("strace", "-o", "/dev/null", *faults, WALRUS, "-D", self.node.data, "backup", *options,
                       self.backup)

    def kill_after_commit(self, *options):
        """The first call of the main thread after the commit that names a folder looks whether it is there."""
        self.back_up_with(["-P", self.backup / "shard-2", "-e", "inject=/access:signal=KILL"], *options)
        self.assertFalse(self.is_finished())

    def is_finished(self):
        return json.loads((self.backup / "backup.json").read_text())["finished"]

    def restore(self, *options, program=WALRUS):
        shutil.rmtree(data := self.cluster.root / "restored", ignore_errors=True)
        return attempt(program, "cluster", "restore", self.backup, "-D", data, *options)

    def restored(self, shards=(0, 1, 2), program=WALRUS):
        """Returns the different contents that the restored topics have."""
        done = self.restore("--verify", "--shards", ",".join(map(str, shards)), program=program)
        self.assertEqual(done.returncode, 0, done.stderr)
        return {run(WALRUS, "-D", self.cluster.root / f"restored/.shard-{shard}/log", "cat", name)
                for shard, name in self.names.items() if shard in shards}


class Interrupted(TwoShards):
    def check_each_rename(self, fault, *options):
        """strace counts for each thread, so the threads of the shards and the main thread get a pass each."""
        outcomes = []
        for threads in ["-f"], []:
            for number in itertools.count(1):
                done = self.back_up_with([*threads, "-e", f"inject=/^rename:{fault}:when={number}"], *options)
                outcomes.append(self.restored())
                self.assertIn(outcomes[-1], [NEW] if done.returncode == 0 else [OLD, NEW], (threads, number))
                if done.returncode == 0:
                    break
        self.assertIn(OLD, outcomes)
        self.assertGreater(outcomes.count(NEW), 2)

    def test_a_kill_at_each_rename(self):
        self.check_each_rename("signal=KILL")

    def test_an_error_at_each_rename(self):
        self.check_each_rename("error=EIO")

    def test_a_next_run_that_fails_keeps_the_committed_state(self):
        self.kill_after_commit("--verify")
        failed = attempt("strace", "-f", "-o", "/dev/null", "-P", self.backup / "shard-1" / ".rollback.new", "-e",
                         "inject=/write:error=ENOSPC", WALRUS, "-D", self.node.data, "backup", self.backup)
        self.assertIn("shard 1", failed.stderr)
        self.assertEqual(self.restored(), NEW)
        self.assertEqual(list(self.backup.glob("shard-*/.incoming-*")), [])

    def test_each_machine_finishes_its_own_parts(self):
        self.kill_after_commit()
        (self.backup / "shard-1").rename(aside := self.cluster.root / "aside")
        self.assertEqual(self.restored([0, 2]), NEW)
        aside.rename(self.backup / "shard-1")
        self.assertEqual(self.restored(), NEW)
        self.assertTrue(self.is_finished())

    def test_reading_a_part_does_no_harm_and_writing_is_noticed(self):
        self.kill_after_commit()
        self.assertEqual({run(WALRUS, "-D", self.backup / "shard-1", "cat", self.names[1])}, OLD)
        run(WALRUS, "-D", self.backup / "shard-2", "group", "ls")
        self.assertEqual(self.restored(), NEW)

        self.kill_after_commit()
        run(WALRUS, "-D", self.backup / "shard-2", "consume", self.names[2])
        refused = self.restore()
        self.assertEqual(refused.returncode, EXIT_DAMAGED)
        self.assertIn("unfinished", refused.stderr)
        self.node.walrus("backup", self.backup)
        self.assertEqual(self.restored(), NEW)


if __name__ == "__main__":
    run_tests()
