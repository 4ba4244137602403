#!/usr/bin/env python3
"""What the status page shows of damage, a full node, shards, a remote mount and a Kafka group, in Chromium."""
import os
import shutil
import subprocess
import unittest

from advice import advised_by_alerts, paste
from damage import damage_file
from sharded import FLAGS, convert, holders, name_on_each_shard, node_of
from staged import SECRET, StagedTest
from support.checks import wait_until
from support.nodes import Cluster
from support.plain_mount import run_mount_tests
from support.programs import can_unshare, run
from support.remote_mount import RemoteMount, url_of
from viewer import Viewer


class Damage(Viewer, StagedTest):
    def test_a_damaged_entry(self):
        for line in "first", SECRET, "last":
            subprocess.run(["sh", "-c", f"echo {line} >>mnt/app"], cwd=self.work, check=True)
        self.succeed("umount", "mnt")
        self.assertTrue(any(damage_file(path, SECRET) for path in self.log.glob("segment-*")))
        self.mount("-o", f"metrics=127.0.0.1:{self.port}")
        self.assertNotEqual(self.walrus("cat", "app").returncode, 0)
        self.visit()
        note, = self.await_notes("damaged")
        self.assertIn("app has entries that cannot be read; stop the daemon, and run walrus check", note["text"])
        self.assertRegex(paste(note["command"], self.command), r"damages +1")
        self.keep("damage")
        self.succeed("umount", "mnt")
        self.assertRegex(paste(f"{self.command} check", may_fail=True), "damage")


class Servers(Viewer):
    def setUp(self):
        super().setUp()
        self.cluster = self.enterContext(Cluster(*FLAGS, has_mounts=False))

    @unittest.skipUnless(os.geteuid() == 0 and can_unshare("--mount"), "needs to mount file systems")
    def test_a_full_node(self):
        node, = self.cluster.prepare_peers(1)
        node.serve_metrics()
        run("mount", "-t", "tmpfs", "-o", "size=400m", "none", node.disk)
        self.cluster.callback(subprocess.run, ["umount", "-l", node.disk], check=False)
        self.cluster.found(1)
        node.walrus("produce", "jobs", input="1\n")
        self.visit(node.http_port)
        self.browser.await_text("#health", "All is well")
        disk = os.statvfs(node.disk)
        run("fallocate", "-l", disk.f_bavail * disk.f_frsize - (8 << 20), node.disk / "filler")
        wait_until(lambda: node.attempt("produce", "jobs", input="2\n").returncode != 0, "an append is refused")
        self.assertIn("Node 1 has no room", self.await_note("node full")["text"])
        self.assertIn("jobs refuses appends, because the disk is full", self.await_note("refuses appends")["text"])
        self.await_column("#nodes", 1, ["full"])
        self.keep("full")
        self.paste_all(may_fail=True)
        (node.disk / "filler").unlink()
        wait_until(lambda: node.attempt("produce", "jobs", input="3\n").returncode == 0, "an append is accepted")
        self.browser.await_text("#health", "All is well")

    def test_shards_and_a_lost_node(self):
        for node in self.cluster.prepare_peers(3):
            node.serve_metrics()
        first, = self.cluster.found()
        self.cluster.flags = FLAGS.copy()
        self.cluster.add(1, 2)
        layout = convert(self.cluster, 3, "--copies", 1)
        names = name_on_each_shard(first, "jobs")
        for name in names.values():
            first.walrus("produce", name, input=f"{SECRET}\n" * 2)
            first.walrus("consume", "-n", 1, name)
        self.visit(first.http_port)
        self.await_notes(*["no workers"] * 3)
        self.assertEqual([text.split()[0] for text in self.column("#nodes", 0)], ["1", "2", "3"])
        for output in self.paste_all(program=f"walrus -D {first.data}"):
            self.assertIn(SECRET, output)
        for words in advised_by_alerts():
            if words.startswith("cluster"):
                paste(f"walrus -D {first.data} {words}", f"walrus -D {first.data}")
        lost = node_of(self.cluster, 1)
        lost.kill()
        kept = sum(lost.id not in holders(layout, shard) for shard in names)
        self.await_notes("node down", "incomplete", *["no workers"] * kept)
        self.await_column("#nodes", 1, ["down", "up", "up"])
        self.keep("shards")
        self.assertIn("unreachable", paste(self.await_note("node down")["command"], may_fail=True))
        lost.start()
        self.await_notes(*["no workers"] * 3)

    def test_a_remote_mount(self):
        server = self.cluster.prepare_single("--cluster-key", self.cluster.key()).start()
        server.walrus("produce", "jobs", input=f"{SECRET}\n" * 2)
        server.walrus("consume", "-n", 1, "jobs")
        port = self.cluster.reserve_port()
        remote = RemoteMount(self.cluster, url_of(server.port), f"metrics=127.0.0.1:{port}")
        self.visit(port)
        note, = self.await_notes("no workers")
        self.assertIn(SECRET, paste(note["command"], f"walrus -D {remote.mount}"))
        server.kill()
        self.browser.await_text("#health", "Unhealthy")
        note = self.await_note("unhealthy")
        self.await_note("incomplete")
        self.keep("remote")
        self.assertIn(str(server.port), note["text"])
        self.assertNotIn("There is no topic yet", self.browser.text("body"))
        self.assertEqual([note["command"] for note in self.await_notes("unhealthy", "incomplete")], ["", ""])
        server.start()
        self.await_notes("no workers")

    @unittest.skipUnless(shutil.which("kcat"), "no kcat")
    def test_a_kafka_group(self):
        server = self.cluster.prepare_single()
        server.serve_metrics()
        server.serve_kafka()
        server.start().walrus("produce", "orders", input=f"{SECRET}\n" * 2)
        member = self.enterContext(subprocess.Popen(
            ["kcat", "-q", "-b", server.kafka_address, "-X", "auto.offset.reset=earliest", "-X",
             "auto.commit.interval.ms=100", "-G", "billing", "orders"], stdout=subprocess.DEVNULL))
        self.addCleanup(member.kill)
        self.visit(server.http_port)
        self.await_column("#queues", 2, ["Kafka"])
        self.await_column("#queues", 9, ["0"])
        server.walrus("produce", "orders", input=f"{SECRET}\n" * 1000)
        wait_until(lambda: self.browser.value("Math.max(...series.get('out').values)") > 0, "its commits count")
        self.await_column("#queues", 3, ["0"])
        self.assertEqual(self.browser.text("#health"), "All is well")
        member.terminate()
        member.wait()
        server.walrus("produce", "orders", input=f"{SECRET}\n")
        note, = self.await_notes("no workers")
        self.assertIn("orders · billing", note["text"])
        self.assertEqual(paste(note["command"], f"walrus -D {server.data}").count(SECRET), 1)


if __name__ == "__main__":
    run_mount_tests()
