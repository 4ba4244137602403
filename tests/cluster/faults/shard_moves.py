#!/usr/bin/env python3
"""A cluster gets shards, and its shards move, while clients run and nodes die."""
import contextlib
import fcntl
import os
import re
import shutil
import signal
import subprocess
import threading
import unittest

from client_files import opened
from load import APPEND, GROUP
from shard_load import ShardLoad
from sharded import (FLAGS, await_balanced, await_status, convert, fill, folders_of, holders, insist,
                     name_on_each_shard, node_of, places, read_when_possible, shard_in, shards_on, status_of)
from support.checks import PATIENCE_SECONDS, await_step, expect, wait_until
from support.nodes import Cluster
from support.programs import numbered, run_tests
from threads import paused

IS_THOROUGH = bool(os.environ.get("WALRUS_TEST_THOROUGH"))


def in_background(node, *words):
    process = subprocess.Popen([str(word) for word in (node.program, "-D", node.data, *words)],
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    node.cluster.callback(process.wait)
    node.cluster.callback(process.kill)
    return process


def says(nodes, pattern):
    """A condition: one of the nodes has said this since now."""
    starts = [(node, len(node.messages())) for node in nodes]
    return lambda: any(re.search(pattern, node.messages()[start:]) for node, start in starts)


def crash(cluster, nodes):
    for node in nodes:
        node.process.kill()
    for node in nodes:
        node.kill()
    cluster.start_all(nodes)


@contextlib.contextmanager
def copies_stay(cluster, least):
    """No shard may have fewer voters than this during the block, by the word of its leader."""
    def watch():
        while not ended.wait(0.05):
            status = status_of(cluster.nodes[0]) or {"shards": []}
            seen.extend((shard["id"], holders(status, shard["id"])) for shard in status["shards"] if shard["leader"])

    ended, seen = threading.Event(), []
    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        ended.set()
        watcher.join()
    expect(seen, "no status was seen")
    expect(all(len(voters) >= least for _, voters in seen), f"too few: {[s for s in seen if len(s[1]) < least]}")


class Conversion(unittest.TestCase):
    def test_open_files_outlast_the_conversion_and_the_loss_of_the_local_copy(self):
        with Cluster(*FLAGS, "--claim-timeout", "1h") as cluster, contextlib.ExitStack() as files:
            one, *_, user = cluster.found(4)
            one.walrus("produce", "t", input="a\nb\nc\n")
            one.walrus("produce", "gone", input="restorable\n")
            (one.mount / "gone").unlink()
            one.walrus("group", "create", "old", "--job-timeout", "1h")
            load = ShardLoad(cluster)
            load.use("before")
            load.start()
            reader, writer, holder = (files.enter_context(open(user.mount / path, mode, buffering=0))
                                      for path, mode in (("t", "rb"), ("t", "ab"), (".consume/@old/t", "r+b")))
            follower = files.enter_context(open(user.mount / ".follow" / "t", "rb", buffering=0))
            fcntl.fcntl(follower, fcntl.F_SETFL, os.O_NONBLOCK)
            inode, jobs = os.fstat(reader.fileno()).st_ino, iter([b"a\n", b"b\n", b"c\n"])
            self.assertEqual((reader.readall(), holder.read(100)), (b"a\nb\nc\n", next(jobs)))
            for step, words in enumerate((("shards", 3), ("drain", user.id), ("drain", user.id, "--cancel"))):
                one.walrus("cluster", *words)
                status = await_balanced(cluster)
                self.assertTrue(step != 1 or not shards_on(status, user))
                line = f"step {step}\n".encode()
                self.assertEqual(writer.write(line), len(line))
                self.assertEqual(reader.readall(), line)
                self.assertEqual(wait_until(lambda: follower.read(100), "the follower gets the line"), line)
                self.assertEqual((user.mount / "t").stat().st_ino, inode)
                self.assertEqual(holder.write(b"ack\n"), 4, words)
                self.assertEqual(holder.read(100), next(jobs, b"step 0\n"))
            files.close()
            self.assertEqual(one.walrus("consume", "--group", "old", "--follow", "-n", 3, "t"),
                             "step 0\nstep 1\nstep 2\n")
            self.assertEqual({places(status)[topic] for topic in ("t", "before/jobs")}, {1})
            user.walrus("topic", "restore", "gone")
            self.assertEqual(one.walrus("cat", "gone"), "restorable\n")
            for name in name_on_each_shard(user, "new").values():
                one.walrus("produce", name, input="job\n")
                self.assertEqual(user.walrus("consume", "--group", "old", name), "job\n")
            print(load.judge())


class CrashInConversion(unittest.TestCase):
    """Node 1 is asked, and node 2 leads the first shard."""

    STEPS = {
        "founded": lambda nodes: (nodes[0].data / ".shard-0" / "identity").exists,
        "chosen": lambda nodes: lambda: any((node.data / ".shard-0").exists() for node in nodes[1:]),
        "joined": lambda nodes: says(nodes[2:], r"shard 0: node \d+ of cluster \w+ is running"),
        "fenced": lambda nodes: lambda: any((node.data / ".sharded").exists() for node in nodes),
        "ready": lambda nodes: lambda: any((node.data / ".shard-2").exists() for node in nodes),
        "copying": lambda nodes: says(nodes, "shard 2: this node gets a copy"),
    }
    VICTIMS = {"asked": slice(0, 1), "leader": slice(1, 2), "other": slice(2, 3), "all": slice(None)}

    def check(self, step, victims):
        with Cluster(*FLAGS) as cluster:
            nodes = cluster.found(3)
            old = [f"old{number}" for number in range(200)]
            for first in range(0, len(old), 20):  # a batch takes two locks for each topic, and TSan allows 64
                lines = "".join(f"{name}\t{name}\n" for name in old[first:first + 20])
                (nodes[0].mount / ".batch").write_text(lines + "COMMIT\n")
            (nodes[0].mount / old.pop()).unlink()
            load = ShardLoad(cluster)
            load.use("before")
            load.start()
            nodes[1].lead()
            has_come = self.STEPS[step](nodes)
            command = in_background(nodes[0], "cluster", "shards", 2)
            await_step(has_come, f"the conversion is {step}")
            crash(cluster, nodes[self.VICTIMS[victims]])
            if step == "founded":  # the request may not have been stored
                command.wait(PATIENCE_SECONDS)
                convert(cluster, 2)
            status = await_balanced(cluster)
            self.assertEqual(len(status["shards"]), 2)
            self.assertEqual({places(status)[name] for name in old}, {1})
            self.assertEqual([read_when_possible(nodes[2].mount / name).decode() for name in old],
                             [f"{name}\n" for name in old])
            self.assertEqual(nodes[1].walrus("topic", "restore", "old199"), "old199: restored with 1 entry\n")
            nodes[2].walrus("produce", "new", input="job\n")
            self.assertEqual(places(await_balanced(cluster))["new"], 2)
            self.assertEqual(nodes[0].walrus("consume", "--group", GROUP, "new"), "job\n")
            load.judge()

    def test_each_step(self):
        for turn, step in enumerate(self.STEPS):
            for victims in self.VICTIMS if IS_THOROUGH else [list(self.VICTIMS)[turn % len(self.VICTIMS)]]:
                with self.subTest(step=step, victims=victims):
                    self.check(step, victims)


class CrashInMove(unittest.TestCase):
    """One shard goes round four nodes. The rate stretches each copy to about a second."""

    STEPS = {
        "placed": r"placing a copy of shard 1",
        "begun": r"shard 1: this node gets a copy",
        "copied": r"shard 1: catching up from \S+ (\d+) of \1 KiB|shard 1: this node has caught up",
        "voting": r"shard 1: this node has caught up, and can vote",
        "left": r"shard 1: this node has left the shard",
    }
    VICTIMS = ("new", "old", "leader", "directory", "all")

    def move(self, cluster, step, victim):
        status = await_balanced(cluster)
        new, = (node for node in cluster.nodes if node.id not in holders(status, 1))
        old = node_of(cluster, min(holders(status, 1)))
        insist(old, "cluster", "drain", new.id, "--cancel")
        victims = {"new": [new], "old": [old], "leader": [node_of(cluster, shard_in(status, 1)["leader"])],
                   "directory": [node_of(cluster, status["leader"])], "all": cluster.nodes}[victim]
        has_come = says(cluster.nodes, self.STEPS[step]) if step != "copying" else lambda: any(
            path.stat().st_blocks > 400 for path in new.data.glob(".shard-1/log/**/segment-*"))
        cluster.mark(f"node {old.id} to node {new.id}: {step}, {victim}")
        in_background(new, "cluster", "drain", old.id, "--no-wait")
        await_step(has_come, f"the move is {step}")
        crash(cluster, victims)
        insist(new, "cluster", "drain", old.id)
        self.assertEqual(holders(await_balanced(cluster), 1), holders(status, 1) - {old.id} | {new.id})
        self.assertEqual(read_when_possible(new.mount / "bulk"), self.bulk)

    def test_each_step(self):
        with Cluster(*FLAGS, "--move-rate", "1M", "--raft-log-bytes", "128K", "--claim-timeout", "1s") as cluster:
            self.bulk = fill(cluster.found(4)[0], "bulk", 1 << 20)
            convert(cluster, 1)
            load = ShardLoad(cluster)
            load.use("before")
            load.start()
            for turn, step in enumerate((*self.STEPS, "copying")):
                for victim in self.VICTIMS if IS_THOROUGH else [self.VICTIMS[-1 - turn % len(self.VICTIMS)]]:
                    self.move(cluster, step, victim)
            print(load.judge())


class NewNode(unittest.TestCase):
    def test_a_drain_counts_a_node_that_the_balancer_has_not_seen(self):
        with Cluster("--election-timeout", "10s", has_mounts=False) as cluster:
            first, = cluster.add(1)
            convert(cluster, 1, "--copies", 1)
            with paused(first, "walrus-balancer"):
                second, = cluster.add(2)
                first.walrus("cluster", "drain", "--no-wait", first.id)
            await_status(first, lambda status: holders(status, 1) == {second.id}, "the shard has moved")


class LeavingVoter(unittest.TestCase):
    def test_a_shard_is_degraded_while_it_counts_a_voter_that_has_lost_its_copy(self):
        """Nodes 1 and 2 leave. Node 4 is chosen first and copies too slowly to finish. Node 5 votes already."""
        def shows(health, sound, missing):
            def is_shown(status):
                shard = shard_in(status, 1)
                return (holders(status, 1), shard["health"], shard["sound_copies"]) == ({1, 2, 3, 5}, health, sound)

            await_status(stays, is_shown, f"the shard is {health} with {sound} copies")
            wait_until(lambda: f'walrus_shard_missing_copies{{shard="1"}} {missing}\n' in stays.http("/metrics")[1],
                       f"the metrics count {missing} missing copies")

        with Cluster(*FLAGS, "--raft-log-bytes", "128K") as cluster:
            emptied, other, stays = cluster.prepare_peers(1, 2, 3)
            stays.serve_metrics()
            bulk = fill(cluster.found()[0], "bulk", 4 << 20)
            convert(cluster, 1)
            slow, _ = cluster.add(4, 5)
            slow.stop()
            slow.start("--move-rate", "1K")
            await_balanced(cluster)
            for node in (emptied, other):
                insist(stays, "cluster", "drain", node.id, "--no-wait")
            shows("moving", 4, missing=0)
            emptied.kill()
            shutil.rmtree(emptied.data)
            emptied.start()
            cluster.await_voters()
            shows("degraded", 3, missing=1)
            wait_until(lambda: "1 (leaving, no vote), 2 (leaving), 3, 4 (" in stays.walrus("cluster", "status"),
                       "the table names the lost copy")
            self.assertNotIn("Node 1 is empty", stays.walrus("cluster", "status"))
            slow.stop()
            slow.start()
            status = await_balanced(cluster)
            self.assertEqual((holders(status, 1), shard_in(status, 1)["health"]), ({3, 4, 5}, "ok"))
            wait_until(lambda: "Node 1 is empty" in stays.walrus("cluster", "status"), "the status advises a removal")
            self.assertTrue(read_when_possible(emptied.mount / "bulk") == bulk)


class Placement(unittest.TestCase):
    """The tests build on each other."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(*FLAGS, "--move-rate", "1M", "--raft-log-bytes", "128K"))
        for node, zone in zip(cls.cluster.prepare_peers(1, 2, 3, 4), "abcc"):
            node.flags += ["--zone", zone]
        cls.one = cls.cluster.found()[0]
        convert(cls.cluster, 3)
        cls.one.walrus("topic", "create", "orders", "--partitions", 6, "--retention", "all")
        cls.contents = {f"orders/{number}": fill(cls.one, f"orders/{number}", 200_000) for number in range(6)}

    def setUp(self):
        self.cluster.mark(self._testMethodName)

    def tearDown(self):
        for node in self.cluster.nodes:
            for topic, content in self.contents.items():
                self.assertTrue(read_when_possible(node.mount / topic) == content, f"{topic} on node {node.id}")

    def zones(self):
        status = await_balanced(self.cluster)
        zone = {node["id"]: node["zone"] for node in status["nodes"]}
        return {"".join(sorted(zone[number] for number in holders(status, shard["id"]))) for shard in status["shards"]}

    def test_1_copies_are_in_different_zones_and_partitions_on_different_shards(self):
        self.assertEqual(self.zones(), {"abc"})
        status = await_balanced(self.cluster)
        self.assertEqual(sorted(places(status)[topic] for topic in self.contents), [1, 1, 2, 2, 3, 3])
        self.assertEqual(sorted(len(shards_on(status, node)) for node in self.cluster.nodes), [1, 2, 3, 3])

    def test_2_a_drain_goes_before_zones_and_can_be_cancelled(self):
        two = self.cluster.nodes[1]
        with copies_stay(self.cluster, 3):
            self.one.walrus("cluster", "drain", two.id)
            self.assertEqual(self.zones(), {"acc"})
            self.assertEqual(folders_of(two), set())
            self.assertIn("3 copies", two.attempt("cluster", "drain", 3).stderr)
            two.walrus("cluster", "drain", two.id, "--cancel")
            self.assertEqual(self.zones(), {"abc"})
            has_begun = says(self.cluster.nodes, "this node gets a copy")
            two.walrus("cluster", "drain", two.id, "--no-wait")
            await_step(has_begun, "a copy has begun")
            two.walrus("cluster", "drain", two.id, "--cancel")
            self.assertEqual(self.zones(), {"abc"})

    def test_3_a_node_keeps_its_copy_while_its_successor_hangs(self):
        status = await_balanced(self.cluster)
        old, new = sorted(self.cluster.nodes[2:], key=lambda node: -len(shards_on(status, node)))
        new.stop()
        new.start("--move-rate", "1K")  # so that the copy cannot end before the signal
        await_balanced(self.cluster)
        has_begun = says([new], "this node gets a copy")
        in_background(self.one, "cluster", "drain", old.id, "--no-wait")
        await_step(has_begun, "a copy has begun")
        new.freeze()
        try:
            self.assertEqual(self.one.attempt("cluster", "drain", old.id, "--timeout", "2s").returncode, 124)
            status = await_status(self.one, lambda status: all(s["leader"] for s in status["shards"]), "all are led")
            self.assertEqual(folders_of(old), {number for number in (1, 2, 3) if old.id in holders(status, number)})
            self.assertTrue(folders_of(old))
        finally:
            new.process.send_signal(signal.SIGCONT)
        new.stop()
        new.start()
        insist(self.one, "cluster", "drain", old.id, "--cancel")
        self.assertEqual(self.zones(), {"abc"})

    def test_4_a_new_node_takes_shards_and_a_removed_one_hands_them_on(self):
        with copies_stay(self.cluster, 3):
            new = self.cluster.prepare(5)
            new.start("--zone", "b")
            self.cluster.nodes.append(new)
            self.assertEqual(self.zones(), {"abc"})
            self.assertTrue(folders_of(new))
            old = self.cluster.nodes.pop(1)
            self.one.walrus("cluster", "remove", old.id)
            self.assertEqual(old.process.wait(PATIENCE_SECONDS), 0)
            self.assertEqual(self.zones(), {"abc"})
            self.assertEqual(folders_of(new), {1, 2, 3})

    def test_5_a_dead_node_keeps_its_shards_until_it_is_removed(self):
        dead = self.cluster.nodes.pop()
        dead.kill()
        status = await_status(self.one, lambda status: all(s["health"] == "degraded" for s in status["shards"]),
                              "the status shows the missing copies")
        self.assertEqual(shards_on(status, dead), {1, 2, 3})
        with opened(self.one.mount / "orders" / "0", APPEND) as descriptor:
            os.write(descriptor, line := numbered("late", 1).encode())
        self.contents["orders/0"] += line
        self.one.walrus("cluster", "remove", dead.id)
        self.assertEqual(self.zones(), {"acc"})
        dead.launch()
        self.assertEqual(dead.process.wait(PATIENCE_SECONDS), 0)
        self.assertIn("was removed from the cluster", dead.messages_of_this_run())

    def test_6_copies_and_shards_can_be_changed(self):
        self.one.walrus("cluster", "shards", 4, "--copies", 2)
        self.assertEqual(self.zones(), {"ac"})
        self.one.walrus("topic", "grow", "--partitions", 8, "orders")
        status = await_balanced(self.cluster)
        self.assertEqual([places(status)[f"orders/{number}"] for number in (6, 7)], [4, 4])


if __name__ == "__main__":
    run_tests()
