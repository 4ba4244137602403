#!/usr/bin/env python3
"""One node has damaged, old or missing files. It must heal by itself, and never lose or invent an entry."""
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import unittest

import sharded
from damage import (KINDS, await_healed, await_sound, copy_directory, damage_anywhere, damage_file, damage_text,
                    files_of, flip_bit, truncate, zero_page)
from support.checks import wait_until
from support.nodes import Client, Cluster
from support.programs import can_unshare, numbered, run_tests

FLAGS = ["--election-timeout", "300ms", "--write-timeout", "60s", "--raft-log-bytes", "128K"]
THOROUGH = os.environ.get("WALRUS_TEST_THOROUGH") == "1"
JOBS = numbered("job", 20)
TIME_IN_HEADER = 10  # so many bytes before a payload lies a byte that only the header's checksum covers


def fill(node, kib):
    """With 512 KiB, every running node stores an image and shortens its Raft log."""
    with open(node.mount / "filler", "ab", buffering=0) as filler:
        for _ in range(kib // 32):
            filler.write((b"f" * 1023 + b"\n") * 32)


def crc64(data):
    crc = (1 << 64) - 1
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0xC96C5795D7870F42 if crc & 1 else 0)
    return crc ^ (1 << 64) - 1


def falsify_image(node, bit=0, shard=1):
    """Changes the version of the settings in the image, as a bug might. The checksum stays valid."""
    path = node.data / f".shard-{shard}" / "image"
    image = bytearray(path.read_bytes()[8:])
    manifest_bytes = int.from_bytes(image[16:24], "little")
    image[24 + manifest_bytes + 8 + 4] ^= 1 << bit
    path.write_bytes(crc64(image).to_bytes(8, "little") + image)


def metric(node, name):
    return float(re.search(rf"^{name}\S* (\S+)$", node.http("/metrics")[1], re.M)[1])


class Damage(unittest.TestCase):
    """One cluster serves all tests. It scrubs only when a test says so."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(*FLAGS, "-o", "retention=all"))
        for node in cls.cluster.prepare_peers(1, 2, 3):
            node.serve_metrics()
        cls.nodes = cls.cluster.found()

    def setUp(self):
        """Writes jobs that only the image and the entries still hold, and not the Raft log."""
        self.topic = self._testMethodName
        self.cluster.mark(self.topic)
        self.cluster.start_all([node for node in self.nodes if not node.is_running()])  # after a failure
        self.jobs = numbered(self.topic, 20)
        self.nodes[0].walrus("produce", self.topic, input=self.jobs)
        fill(self.nodes[0], 512)
        await_sound(*self.nodes)

    def assert_equal_replicas(self):
        await_sound(*self.nodes)
        records = [(node.mount / ".records" / self.topic).read_text() for node in self.nodes]
        self.assertTrue(records == records[:1] * 3, "the nodes have different entries")
        self.assertEqual((self.nodes[0].mount / self.topic).read_text(), self.jobs)

    def damage_job(self, node, number, **how):
        damage_text(node, "topic_data", f"{self.topic}-{number:03}", **how)

    def test_a_damaged_last_header_is_no_torn_tail(self):
        one, two, _ = self.nodes
        two.stop()
        self.damage_job(two, 19, before=TIME_IN_HEADER)
        two.start()
        one.walrus("produce", self.topic, input="later\n")
        self.jobs += "later\n"
        self.assertEqual(two.walrus("consume", "-n", 20, self.topic) + one.walrus("consume", self.topic), self.jobs)
        self.assert_equal_replicas()

    def test_a_repair_from_a_peer_that_is_ahead_changes_no_time(self):
        one, two, _ = self.nodes
        other = f"other-{self.topic}"
        one.walrus("produce", other, input="unrelated\n")
        (one.mount / ".batch").write_text(f"{self.topic}\tin a batch\nfiller\tin a batch\nCOMMIT\n")
        self.jobs += "in a batch\n"
        one.walrus("cluster", "verify")  # every node stores an image
        two.stop()
        damage_text(two, "topic_data", "unrelated")
        for line in ("soon\n", "x" * 100_000 + "\n"):  # the second one begins a block
            one.walrus("produce", self.topic, input=line)
            self.jobs += line
        fill(one, 32)
        two.start()
        self.assertEqual((two.mount / other).read_text(), "unrelated\n")
        self.assert_equal_replicas()

    def test_consuming_a_damaged_entry_waits_for_the_repair(self):
        one, two, _ = self.nodes
        repairs = one.own_status()["repairs"]
        one.lead()
        self.damage_job(one, 5)
        self.assertEqual(two.walrus("consume", "-n", 10, self.topic) + one.walrus("consume", self.topic), self.jobs)
        self.assertGreater(one.own_status()["repairs"], repairs)
        self.assertGreater(metric(one, "walrus_cluster_repairs_total"), repairs)
        self.assert_equal_replicas()

    def test_reading_a_damaged_entry_waits_for_the_repair(self):
        two = self.nodes[1]
        for number, read in enumerate(((two.mount / self.topic).read_text, lambda: two.walrus("cat", self.topic))):
            repairs = two.own_status()["repairs"]
            self.damage_job(two, 5 + number)
            self.assertEqual(read(), self.jobs)
            self.assertGreater(two.own_status()["repairs"], repairs)
            self.assert_equal_replicas()

    def test_a_copy_from_a_damaged_peer_is_refused(self):
        one, _, three = self.nodes
        one.lead()
        three.stop()
        shutil.rmtree(three.data)
        self.damage_job(one, 5)
        three.start()
        self.assertEqual((three.mount / self.topic).read_text(), self.jobs)
        one.walrus("cluster", "verify")
        self.assert_equal_replicas()

    def test_every_kind_of_file_heals_after_a_stop(self):
        node = self.nodes[1]
        kinds = sorted(KINDS, key=lambda kind: kind != "open_segment")  # that one first, because a scrub closes it
        for kind, harm in zip(kinds, (zero_page, truncate, flip_bit) * 2):
            self.nodes[0].walrus("produce", "filler", input="so that the open segment holds entries\n")
            await_sound(node)
            node.kill()
            self.cluster.mark(what := damage_anywhere(node, kind, harm))
            self.assertTrue(what, kind)
            node.start("--scrub-interval", "100ms")
            await_healed(node)
            self.assert_equal_replicas()
        node.stop()
        self.assertRegex(node.walrus("check"), "^clean")
        node.start()

    def test_the_scrub_finds_what_nobody_reads(self):
        node = self.nodes[2]
        node.stop()
        node.start("--scrub-interval", "100ms")
        await_healed(node)
        self.damage_job(node, 7)
        wait_until(lambda: node.own_status()["repairs"] > 0, "the scrub repairs the entry")
        await_healed(node)
        node.stop()
        self.assertEqual(node.walrus("cat", self.topic), self.jobs)
        node.start()

    def test_verify_repairs_the_files_of_a_running_node(self):
        one, two, _ = self.nodes
        harms = {"an entry": lambda: self.damage_job(two, 3),
                 "the identity": lambda: damage_anywhere(two, "identity", truncate),
                 "the catalog": lambda: damage_file(two.data / "catalog", self.topic, zero_page),
                 "a deleted segment": lambda: files_of(two, "topic_data")[0].unlink()}
        for what, harm in harms.items():
            before = two.own_status()["damages"]
            self.cluster.mark(what)
            harm()
            one.walrus("cluster", "verify")
            self.assertGreater(two.own_status()["damages"], before, what)
            await_sound(two)
        damage_anywhere(two, "image", flip_bit)  # a snapshot may replace it unseen, so only the result counts
        one.walrus("cluster", "verify")
        two.kill()
        two.start()
        one.walrus("cluster", "verify")
        self.assertEqual(two.own_status()["damages"], 0)
        self.assert_equal_replicas()

    def test_a_node_that_differs_from_the_majority_copies_again(self):
        one, _, three = self.nodes
        three.stop()
        falsify_image(three)
        three.start()
        one.walrus("cluster", "verify")
        self.assertIn("differs", three.messages_of_this_run())
        self.assertGreater(three.own_status()["repairs"], 0)
        wait_until(lambda: len({(m["digest_index"], m["digest"]) for m in one.status()["nodes"]}) == 1,
                   "the digests agree")
        self.assert_equal_replicas()

    def test_damage_shows_while_no_peer_can_help(self):
        one, *others = self.nodes
        one.stop()
        one.start("--scrub-interval", "100ms")
        await_healed(one)
        self.assertEqual(one.http("/healthz")[0], 200)
        for node in others:
            node.stop()
        self.damage_job(one, 9)
        wait_until(lambda: one.own_status()["health"] != "ok", "the status shows the damage")
        self.assertRegex(one.walrus("cluster", "status"), "damaged|healing")
        self.assertEqual(one.http("/healthz")[0], 503)
        self.assertGreater(metric(one, "walrus_cluster_damages_total"), 0)
        self.assertRegex(one.http("/metrics")[1], r'walrus_cluster_health\{.*state="(damaged|healing)".*\} 1')
        self.cluster.start_all(others)
        await_healed(one)
        wait_until(lambda: one.http("/healthz")[0] == 200, "the node is healthy again")
        one.stop()
        one.start()
        self.assert_equal_replicas()


class Differences(unittest.TestCase):
    def test_nodes_without_a_majority_report_that_they_differ(self):
        with Cluster(*FLAGS) as cluster:
            for node in cluster.prepare_peers(1, 2, 3):
                node.serve_metrics()
            one, two, three = nodes = cluster.found()
            one.walrus("produce", "jobs", input=JOBS)
            await_sound(*nodes)
            for node in nodes:
                node.stop()
            falsify_image(two, 0)
            falsify_image(three, 1)
            cluster.start_all()
            verify = subprocess.Popen([one.program, "-D", one.data, "cluster", "verify"],
                                      stdout=subprocess.PIPE, text=True)
            cluster.callback(verify.wait)
            cluster.callback(verify.kill)
            wait_until(lambda: one.walrus("cluster", "status").count("differs") == 3, "the status shows the difference")
            for node in nodes:
                self.assertEqual(metric(node, "walrus_cluster_replicas_differ"), 1)
                self.assertIn("differs", node.http("/healthz")[1])
                self.assertIn("no majority agrees", node.messages_of_this_run())
            if THOROUGH:  # it waits 20 seconds for a repair
                self.assertEqual(verify.communicate()[0].count("differs"), 3)
                self.assertEqual(verify.returncode, 65)
            verify.kill()
            # The operator chooses node 1.
            for node in (two, three):
                node.stop()
                shutil.rmtree(node.data)
            one.walrus("cluster", "recover", "--yes")
            cluster.start_all([two, three])
            cluster.await_voters()
            wait_until(lambda: one.attempt("cluster", "verify").returncode == 0, "the nodes agree")
            self.assertEqual([node.walrus("cat", "jobs") for node in nodes], [JOBS] * 3)
            wait_until(lambda: not any(metric(node, "walrus_cluster_replicas_differ") for node in nodes),
                       "the alert ends")


class ShardDifferences(unittest.TestCase):
    def test_the_copies_of_a_shard_report_that_they_differ(self):
        with Cluster(*sharded.FLAGS) as cluster:
            for node in cluster.prepare_peers(1, 2, 3):
                node.serve_metrics()
            one, two, three = nodes = cluster.found()
            sharded.convert(cluster, 2)
            for node in nodes:
                node.stop()
            falsify_image(two, 0, shard=2)
            falsify_image(three, 1, shard=2)
            cluster.start_all()
            sharded.await_status(one, lambda status: all(copy.get("health") == "differs"
                                                         for copy in sharded.shard_in(status, 2)["nodes"]),
                                 "the status shows the difference")
            self.assertIn("differs", one.walrus("cluster", "status"))
            self.assertEqual(metric(one, "walrus_cluster_replicas_differ"), 1)
            self.assertIn("shard 2 differs", one.http("/healthz")[1])
            verify = one.attempt("cluster", "verify")
            self.assertEqual(verify.returncode, 65)
            self.assertIn("shard 2: node 1 differs, node 2 differs, node 3 differs", verify.stdout)


class Votes(unittest.TestCase):
    """Two nodes acknowledge writes, and one of them forgets. With the third it must not outvote the one that knows."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster("--election-timeout", "200ms", "--write-timeout", "2s"))
        cls.knows, cls.forgets, cls.absent = cls.cluster.found()

    def check(self, forget, before=lambda: None):
        topic = self._testMethodName
        self.cluster.mark(topic)
        await_sound(*self.cluster.nodes)
        self.knows.lead()
        client = Client(self.knows)
        wait_until(lambda: client.ask(f"REGISTER {topic}") == "OK", "the topic exists")
        before()
        await_sound(*self.cluster.nodes)
        self.absent.kill()
        paid = [f"{topic}-{number}" for number in range(20)]
        paid = [payload for payload in paid if client.ask(f"PUT {topic} {payload}") == "OK"]
        self.assertGreater(len(paid), 10)
        self.knows.kill()
        self.forgets.kill()
        forget(paid)
        self.forgets.launch()
        self.absent.start()
        # Ten election timeouts, in which the two would elect a leader if they could.
        self.assertRegex(Client(self.absent).ask(f"PUT {topic} outvoted"), "^ERR")
        self.assertIsNone(self.absent.status()["leader"])
        self.knows.start()
        self.forgets.await_start()
        await_sound(*self.cluster.nodes)
        for node in self.cluster.nodes:
            self.assertLessEqual(set(paid), set((node.mount / topic).read_text().split()))

    def test_a_bit_in_the_open_segment(self):
        self.check(lambda paid: damage_text(self.forgets, "open_segment", paid[3]))

    def test_a_shortened_open_segment(self):
        self.check(lambda paid: damage_text(self.forgets, "open_segment", paid[3], harm=truncate))

    def test_an_emptied_directory(self):
        self.check(lambda _: shutil.rmtree(self.forgets.data))

    def test_a_restored_copy(self):
        node, copy = self.forgets, self.forgets.disk / "copy"

        def save():
            node.stop()
            copy_directory(node.data, copy)
            node.start()

        def restore(_):
            shutil.rmtree(node.data)
            copy_directory(copy, node.data)
        self.check(restore, save)


class CatchUp(unittest.TestCase):
    def test_a_founder_that_receives_the_whole_raft_log_remembers_its_peers(self):
        with Cluster("--election-timeout", "300ms", "--write-timeout", "60s") as cluster:
            one, two, three = cluster.found()
            two.lead()
            one.kill()
            shutil.rmtree(one.data)
            one.start("--raft-log-bytes", "16K")
            wait_until(lambda: fill(one, 128) or not list(one.data.glob(".shard-1/raft/0000000000000001-*")),
                       "only a snapshot has the members")
            fill(one, 512)
            for node in (one, two, three):
                node.kill()
            one.start()
            self.assertEqual([member["voter"] for member in one.status()["nodes"]], [True] * 3)

    @unittest.skipUnless(can_unshare("--net"), "needs a network namespace")
    def test_a_node_fetches_about_what_it_lacks(self):
        # The traffic depends on which node leads, so a busy machine must not cause an election.
        # In packs, a copy of the whole log would stay below the limits too.
        with Cluster(*FLAGS, "--election-timeout", "2s", "-o", "retention=all,compress=off") as cluster:
            enter = cluster.private_loopback()
            for node in cluster.prepare_peers(1, 2, 3):
                node.enter = enter
            one, two, three = cluster.found()

            @contextlib.contextmanager
            def traffic_below(kib):
                def sent_kib():
                    devices = pathlib.Path(f"/proc/{one.process.pid}/net/dev").read_text()
                    return int(re.search(r"lo: *(\d+)", devices)[1]) >> 10
                before = sent_kib()
                yield
                await_sound(three)
                self.assertLess(sent_kib() - before, kib)

            one.walrus("produce", "jobs", input=JOBS)
            fill(one, 12 << 10)
            await_sound(three)
            one.lead()
            three.stop()
            fill(one, 2 << 10)
            # The leader has queued its last messages for node 3, with up to 2 MiB of entries. A restart drops them.
            one.stop()
            one.start()
            two.lead()  # node 1 has read its Raft segment again, so node 3 would need no copy from it
            with traffic_below(4 << 10):
                three.start()
            # The node says this only when it removes the file.
            wait_until(lambda: "have confirmed" in three.messages_of_this_run(), "its peers confirm its entries")
            self.assertFalse((three.data / ".shard-1" / "unchecked").exists())
            self.assertNotIn("differ", three.messages())
            self.assertEqual((three.mount / "filler").read_bytes(), (one.mount / "filler").read_bytes())
            damage_text(three, "topic_data", "job-010")
            with traffic_below(2 << 10):
                self.assertEqual(three.walrus("consume", "jobs"), JOBS)


if __name__ == "__main__":
    run_tests()
