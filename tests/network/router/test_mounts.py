#!/usr/bin/env python3
"""A node's mount and a remote one on a real cluster: through its conversion, the loss of shards, and moves."""
import concurrent.futures
import contextlib
import errno
import itertools
import os
import threading
import unittest

from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run, run_tests
from support.remote_mount import RemoteMount, credential, url_of

APPEND = os.O_WRONLY | os.O_APPEND | os.O_CREAT
SHARD_ID_BITS = 28


def shard_of(path):
    return (path.stat().st_ino >> SHARD_ID_BITS) + 1


def errno_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0


class Mounts(unittest.TestCase):
    def setUp(self):
        self.files = self.enterContext(contextlib.ExitStack())  # closed after the mounts, so that no close waits
        self.pool = concurrent.futures.ThreadPoolExecutor(4)
        self.addCleanup(self.pool.shutdown)
        self.cluster = self.enterContext(Cluster("--election-timeout", "500ms", "--write-timeout", "5s"))
        self.cluster.flags += ["--cluster-key", self.cluster.key()]
        self.nodes = self.cluster.found()
        self.first = self.nodes[0]
        self.remote = RemoteMount(self.cluster, url_of(self.first.port))
        self.mounts = {"node": self.first.mount, "remote": self.remote.mount}

    def open(self, path, flags):
        descriptor = os.open(path, flags)
        self.files.callback(os.closerange, descriptor, descriptor + 1)
        return descriptor

    def write_until(self, stop, name):
        """Appends to one open file, and creates a name now and then. Returns the number of lines."""
        mount = self.mounts[name]
        descriptor = self.open(mount / name, APPEND)
        for number in itertools.count():
            if stop.wait(0.02):
                return number
            os.write(descriptor, b"%d\n" % number)
            if number % 10 == 0:
                (mount / f"{name}-{number}").write_text("new\n")

    def convert_under_load(self):
        stop = threading.Event()
        self.addCleanup(stop.set)
        writers = {name: self.pool.submit(self.write_until, stop, name) for name in self.mounts}
        self.first.walrus("cluster", "shards", "3", "--copies", "1")
        self.first.walrus("cluster", "balance", "--wait")
        stop.set()
        counts = {name: writer.result(PATIENCE_SECONDS) for name, writer in writers.items()}
        names = {*counts, *(f"{name}-{number}" for name, count in counts.items() for number in range(0, count, 10))}
        for mount in self.mounts.values():
            self.assertEqual(set(os.listdir(mount)), names)
            for name, count in counts.items():
                self.assertEqual((mount / name).read_text().split(), [str(number) for number in range(count)])

    def name_on_each_shard(self, mount, count):
        names = {}
        for number in itertools.takewhile(lambda _: len(names) < count, range(200)):
            path = mount / f"t{count}-{number}"
            path.write_text("job-1\njob-2\n")
            names[shard_of(path)] = path.name
        self.assertEqual(sorted(names), list(range(1, count + 1)))
        return names

    def check_batches(self, names):
        for kind, mount in self.mounts.items():
            batch = self.open(mount / ".batch", os.O_RDWR)
            refused = f"{names[1]}\tx\nrefused\tx\n{names[2]}\tx\nCOMMIT\n".encode()
            self.assertEqual(errno_of(os.write, batch, refused), errno.EXDEV)
            self.assertFalse((mount / "refused").exists())
            for shard in (2, 3):
                (mount / ".batch").write_text(f"{kind}-with-{shard}\tx\n{names[shard]}\tbatch\nCOMMIT\n")
                self.assertEqual(shard_of(mount / f"{kind}-with-{shard}"), shard)
        for shard, name in names.items():
            self.first.walrus("topic", "create", "--with", name, f"with-{shard}")
            self.first.walrus("batch", input=f"command-{shard}\tx\nwith-{shard}\tx\n{name}\tbatch\nCOMMIT\n")
        self.assertEqual(self.first.attempt("topic", "create", "--with", "missing", "lonely").returncode, 66)

    def check_loss(self, names):
        """Each node has one shard."""
        impatient = RemoteMount(self.cluster, url_of(self.first.port), "remote_timeout=2s", name="impatient").mount
        listed = sorted(os.listdir(self.first.mount))
        self.nodes[2].kill()
        for mount in (impatient, self.first.mount):
            outcomes = list(self.pool.map(lambda name: errno_of((mount / name).read_text), names.values()))
            self.assertNotIn(errno.ENOENT, outcomes)
            paths = [mount / name for name in names.values()]
            wait_until(lambda: sorted(errno_of(path.read_text) for path in paths) == [0, 0, errno.EIO],
                       "only one shard fails")
        self.assertEqual(sorted(os.listdir(self.first.mount)), listed)
        partial = self.first.attempt("topic", "ls")
        self.assertTrue(partial.returncode != 0 and "incomplete" in partial.stderr, partial)
        self.assertEqual(len(set(partial.stdout.split()) & set(names.values())), 2)
        own_page = (self.first.mount / ".walrus" / "metrics").read_text()
        for page, count in (own_page, 1), (self.first.walrus("metrics"), 2):
            self.assertEqual(sum(f'topic="{name}"' in page for name in names.values()), count)
        self.nodes[2].start()
        wait_until(lambda: not any(errno_of((mount / name).read_text) for name in names.values()
                                   for mount in self.mounts.values()), "the shard is back")

    def check_moves(self, names):
        """The first node loses its replica while jobs are held through both mounts."""
        held = []
        for (kind, mount), name in itertools.product(self.mounts.items(), names.values()):
            (mount / ".consume" / f"@{kind}").mkdir(exist_ok=True)
            worker = self.open(mount / ".consume" / f"@{kind}" / name, os.O_RDWR)
            self.assertEqual(os.read(worker, 100), b"job-1\n")
            follower = self.open(mount / ".follow" / name, os.O_RDONLY)
            held.append((mount / ".cursor" / f"@{kind}" / name, worker, follower, self.open(mount / name, APPEND)))
        self.first.walrus("cluster", "drain", self.first.id)
        self.first.walrus("cluster", "balance", "--wait")
        for number, (cursor, worker, follower, writer) in enumerate(held):
            os.write(worker, b"ack\n")
            self.assertEqual(cursor.read_text(), "1\n")
            line, followed = b"after-%d\n" % number, b""
            os.write(writer, line)
            while line not in followed:
                followed += self.pool.submit(os.read, follower, 1000).result(PATIENCE_SECONDS)

    def check_first_use_without_the_given_node(self):
        self.first.walrus("cluster", "shards", "4")
        other = self.nodes[1]
        path = other.mount / self.name_on_each_shard(other.mount, 4)[4]
        self.first.kill()
        self.first = other
        self.assertIn("job-1", self.pool.submit((self.remote.mount / path.name).read_text).result(PATIENCE_SECONDS))

    def test_both_mounts(self):
        self.convert_under_load()
        names = self.name_on_each_shard(self.remote.mount, 3)
        self.check_batches(names)
        self.check_loss(names)
        self.check_moves(names)
        self.check_first_use_without_the_given_node()
        words = [WALRUS, "-D", url_of(self.first.port), "--credential", credential(self.cluster)]
        self.assertEqual(run(*words, "cat", names[3]), (self.first.mount / names[3]).read_text())
        self.first.walrus("credential", "revoke", "app")
        wait_until(lambda: errno_of((self.remote.mount / names[3]).read_text) == errno.EACCES, "the mount is shut out")


if __name__ == "__main__":
    run_tests()
