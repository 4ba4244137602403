#!/usr/bin/env python3
"""On a full disk, every front end of a single server can still connect, read, consume, commit and delete."""
import contextlib
import os
import subprocess
import unittest

from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Client, Node
from support.programs import WALRUS, can_unshare, numbered, run, run_tests
from support.remote_mount import RemoteMount, credential, url_of
from test_remote import APPEND, Case

try:
    import confluent_kafka.admin
except ImportError:
    confluent_kafka = None


@unittest.skipUnless(os.geteuid() == 0 and can_unshare("--mount"), "needs to mount file systems")
class FullDisk(Case):
    def serve(self, flags=lambda cluster: []):
        """Starts a server with the topics `jobs` and `old`, and packs them, so that the packer frees no space later."""
        self.begin()
        self.server = Node(self.cluster, None, "single")
        run("mount", "-t", "tmpfs", "-o", "size=32m", "none", self.server.disk)
        self.cluster.callback(subprocess.run, ["umount", "-l", self.server.disk])
        self.cluster.nodes.append(self.server)
        self.cluster.callback(self.server.kill)
        self.cluster.flags += flags(self.cluster)
        self.server.start()
        self.url = url_of(self.server.port)
        for name in "jobs", "old":
            self.server.walrus("produce", name, input=numbered(name, 300))
        if "--compress=off" not in self.cluster.flags:
            self.server.walrus("compress")

    def fill(self):
        """Also takes the room that the log gives back when it finds the disk full."""
        for _ in range(2):
            with contextlib.suppress(OSError), open(self.server.disk / "filler", "ab", buffering=0) as filler:
                while True:
                    filler.write(bytes(1 << 16))
            self.server.attempt("produce", "jobs", input="x" * (8 << 20) + "\n")
        with contextlib.suppress(OSError), open(self.server.disk / "filler", "ab", buffering=0) as filler:
            while True:
                filler.write(bytes(4096))
        self.assertEqual(os.statvfs(self.server.disk).f_bavail, 0)

    def check_commands(self, *walrus):
        self.assertEqual(run(*walrus, "cat", "jobs"), numbered("jobs", 300))
        for number in range(20):
            self.assertEqual(run(*walrus, "consume", "-n", "1", "jobs"), f"jobs-{number:03}\n")
        run(*walrus, "topic", "rm", "old")
        self.assertNotIn("old", run(*walrus, "topic", "ls"))

    def check_mount(self, mount):
        self.assertEqual((mount / "jobs").read_text(), numbered("jobs", 300))
        worker = self.open(mount / ".work" / "jobs", os.O_RDWR)
        for number in range(100):
            self.assertEqual(os.read(worker, 100), b"jobs-%03d\n" % number)
            os.write(worker, b"ack\n")
        os.fsync(worker)
        self.assertEqual((mount / ".cursor" / "jobs").read_text(), "100\n")
        (mount / "old").unlink()

    def test_the_mount(self):
        self.serve()
        self.fill()
        self.check_mount(self.server.mount)

    def test_the_command_line(self):
        self.serve()
        self.fill()
        self.check_commands(WALRUS, "-D", self.server.data)

    def test_a_remote_mount(self):
        self.serve()
        self.fill()
        self.check_mount(RemoteMount(self.cluster, self.url).mount)

    def test_remote_commands_after_a_restart(self):
        self.serve()
        walrus = [WALRUS, "-D", self.url, "--credential", credential(self.cluster)]
        run(*walrus, "topic", "ls")
        self.fill()
        self.server.kill()
        self.server.start()
        self.check_commands(*walrus)

    def test_remote_commands_if_the_log_belongs_to_another_user(self):
        self.serve()
        self.server.stop()
        run("chown", "-R", "2000:2000", self.server.data)
        self.server.start()
        walrus = [WALRUS, "-D", self.url, "--credential", credential(self.cluster)]
        run(*walrus, "topic", "ls")
        self.fill()
        self.check_commands(*walrus)
        self.assertEqual((self.server.data / ".sessions").stat().st_uid, 2000)

    def test_the_text_protocol(self):
        self.serve()
        self.fill()
        self.assertEqual(Client(self.server).send("GET jobs", "GET jobs"), ["OK jobs-000", "OK jobs-001"])

    @unittest.skipUnless(confluent_kafka, "needs python3-confluent-kafka")
    def test_kafka(self):
        self.serve(lambda cluster: ["--kafka-port", cluster.reserve_port()])
        self.fill()
        settings = {"bootstrap.servers": f"127.0.0.1:{self.cluster.flags[-1]}"}
        consumer = confluent_kafka.Consumer(settings | {"group.id": "new", "auto.offset.reset": "earliest",
                                                        "enable.auto.commit": False})
        self.cluster.callback(consumer.close)
        consumer.subscribe(["jobs"])
        self.assertEqual(consumer.poll(PATIENCE_SECONDS).value(), b"jobs-000")
        self.assertEqual([(each.offset, each.error) for each in consumer.commit(asynchronous=False)], [(1, None)])
        admin = confluent_kafka.admin.AdminClient(settings)
        admin.delete_topics(["old"])["old"].result(PATIENCE_SECONDS)

    def test_a_crash_repeats_no_append_that_the_server_could_not_note(self):
        self.serve(lambda _: ["--compress=off"])  # on the full disk, the append needs room in a plain block
        way = self.proxy(self.server)
        remote = RemoteMount(self.cluster, url_of(way.port))
        writer = self.open(remote.mount / "old", APPEND)
        self.fill()
        wait_until(lambda: os.chmod(remote.mount / "jobs", 0o644) or
                   not (self.server.data / ".sessions").stat().st_mode & 0o200, "the session file is full")
        way.loses_replies = True
        writing = self.pool.submit(os.write, writer, b"once\n")
        wait_until(lambda: "once" in (self.server.mount / "old").read_text(), "the append is applied")
        self.server.kill()
        way.cut()
        self.server.start()
        self.assertRaises(ConnectionResetError, writing.result, PATIENCE_SECONDS)
        self.assertEqual((remote.mount / "old").read_text(), numbered("old", 300) + "once\n")


if __name__ == "__main__":
    run_tests()
