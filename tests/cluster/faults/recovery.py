#!/usr/bin/env python3
"""`walrus cluster recover` after a majority is lost, with interruptions and with an operator's mistakes.

WALRUS_TEST_PAUSE names pause_at_identity.c as a library. WALRUS_TEST_THOROUGH=1 interrupts at every step.
"""
import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import random
import shutil
import signal
import socketserver
import subprocess
import threading
import unittest

from sharded import (await_balanced, await_status, convert, holders, insist, name_on_each_shard, node_of, places,
                     shard_in)
from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, numbered, run, run_tests

FLAGS = ["--election-timeout", "400ms", "--write-timeout", "5s"]


def lose(cluster, *nodes):
    for node in nodes:
        node.kill()
        cluster.nodes.remove(node)


def recover(node, *words):
    return json.loads(node.walrus("cluster", "recover", "--json", *words))


def await_entries(nodes, topics):
    """Waits until each node has applied these entries, and so has them in its Raft log."""
    for node, (topic, content) in itertools.product(nodes, topics.items()):
        wait_until(lambda: node.attempt("cat", topic).stdout == content, f"node {node.id} has all of {topic}")


class Case(unittest.TestCase):
    def fill(self, cluster, shards=0, copies=3):
        first = cluster.nodes[0]
        if shards:
            convert(cluster, shards, "--copies", copies)
        names = name_on_each_shard(first, "t").values() if shards else ["t"]
        self.topics = {name: numbered(name, 20) for name in names}
        for name, content in self.topics.items():
            first.walrus("produce", name, input=content)
        await_entries(cluster.nodes, self.topics)

    def assert_one_cluster(self, cluster):
        """Every survivor votes, has lost nothing, and sees what the others write."""
        for node, name in itertools.product(cluster.nodes, self.topics):
            insist(node, "topic", "create", name, done="exists")  # fails while the node has no majority
            node.walrus("produce", name, input=f"through {node.id}\n")
            self.topics[name] += f"through {node.id}\n"
        for node, (name, content) in itertools.product(cluster.nodes, self.topics.items()):
            self.assertEqual(node.walrus("cat", name), content)
        cluster.await_voters()
        self.assertFalse(recover(cluster.nodes[-1])["needed"])

    def assert_given_up(self, *nodes):
        for node in nodes:
            node.launch()
        for node in nodes:
            self.assertNotEqual(node.process.wait(PATIENCE_SECONDS), 0)
            self.assertIn("was given up", node.messages_of_this_run())
            self.assertNotRegex(node.messages_of_this_run(), r"INFO (shard 0: )?node \d+ is the leader")
            node.kill()


class Plain(Case):
    def test_the_longest_log_wins_and_the_old_majority_stays_out(self):
        with Cluster(*FLAGS) as cluster:
            short, long, *lost = cluster.found(5)
            self.fill(cluster)
            cluster_id = long.status()["cluster"]
            self.assertIn("Nothing needs", long.walrus("cluster", "recover", "--yes"))
            short.kill()
            self.assertEqual(recover(long, "--yes")["given_up"], [])
            lost[0].lead()
            lost[0].walrus("produce", "t", input="late\n")
            self.topics["t"] += "late\n"
            await_entries([long], self.topics)
            with open(long.mount / "t") as reader:
                lose(cluster, *lost)
                short.start()
                plan = recover(short)
                self.assertEqual((plan["given_up"], plan["recovered"]), ([3, 4, 5], False))
                self.assertEqual([(group["winner"], group["nodes"]) for group in plan["groups"]], [(long.id, [1, 2])])
                self.assertIsNone(short.status()["leader"])
                self.assertIn("walrus cluster recover", short.walrus("cluster", "status"))
                self.assertTrue(recover(short, "--yes")["recovered"])
                self.assert_one_cluster(cluster)
                self.assertEqual(reader.read(), self.topics["t"])
            self.assertEqual(short.status()["cluster"], cluster_id)

            self.assert_given_up(*lost)
            for node in (short, long):
                node.kill()
            self.assert_given_up(*lost)  # they remember
            self.assertIn("was given up", lost[0].refusal("--recover", cluster_id))
            shutil.rmtree(lost[0].data)
            cluster.nodes.append(lost[0])
            cluster.start_all()
            self.assert_one_cluster(cluster)

    def test_a_given_up_node_keeps_its_entries_through_a_boot_without_an_answer(self):
        with Cluster(*FLAGS) as cluster:
            survivor, lost = cluster.found(2)
            self.fill(cluster)
            lose(cluster, lost)
            recover(survivor, "--yes")
            survivor.stop()
            mode = lost.data.stat().st_mode
            lost.data.chmod(0o777)
            self.assertIn("any user can delete files", lost.refusal())
            lost.data.chmod(mode)
            lost.launch("--write-timeout", "500ms")
            wait_until(lambda: "The cluster has no leader" in lost.attempt("cluster", "status").stdout, "it runs")
            # The scrub ends, and only the comparison of the copies needs a majority.
            self.assertIn("a majority of the cluster did not answer", lost.attempt("cluster", "verify").stderr)
            lost.kill()
            self.assertEqual(lost.walrus("cat", "t"), self.topics["t"])
            survivor.start()
            self.assert_given_up(lost)
            self.assertEqual(lost.walrus("cat", "t"), self.topics["t"])

    def test_an_old_copy_of_the_only_member_learns_of_a_recovery_from_its_flags(self):
        with Cluster(*FLAGS) as cluster:
            one, = cluster.add(1)
            copy = one.disk / "copy"
            one.stop()
            shutil.copytree(one.data, copy)
            one.start()
            two, = cluster.add(2)
            lose(cluster, one)
            recover(two, "--yes")
            shutil.rmtree(one.data)
            copy.rename(one.data)
            self.assertIn("was given up", one.refusal("--join", two.address))
            self.assert_given_up(one)

    def test_a_copy_of_the_only_voter_waits_for_a_lost_learner_until_a_recovery(self):
        with Cluster(*FLAGS) as cluster:
            one, two = cluster.found(2)
            one.lead()
            self.fill(cluster)
            one.walrus("cluster", "move", two.id, f"127.0.0.1:{cluster.reserve_port()}")  # which makes it a learner
            lose(cluster, two)
            one.stop()
            shutil.copytree(one.data.rename(one.disk / "original"), one.data)
            one.start()
            wait_until(lambda: "waiting for node 2" in one.messages_of_this_run(), "node 1 says why it does not lead")
            self.assertIsNone(one.status()["leader"])
            self.assertEqual(recover(one, "--yes")["given_up"], [two.id])
            self.assert_one_cluster(cluster)

    def test_a_suspended_leader_is_shut_out_and_a_second_recovery_works(self):
        with Cluster(*FLAGS) as cluster:
            one, two, *suspended = cluster.found(4)
            self.fill(cluster)
            suspended[0].lead()
            for node in suspended:
                node.freeze()
                cluster.nodes.remove(node)
            self.assertEqual(recover(two, "--yes")["given_up"], [3, 4])
            for node in suspended:
                node.process.send_signal(signal.SIGCONT)
            for node in suspended:
                self.assertNotEqual(node.process.wait(PATIENCE_SECONDS), 0)
                self.assertIn("was given up", node.messages())
            self.assert_one_cluster(cluster)
            lose(cluster, one)
            self.assertEqual(recover(two, "--yes")["given_up"], [1])
            self.assert_given_up(one)
            two.kill()
            two.start()
            self.assert_one_cluster(cluster)

    def test_an_emptied_node_does_not_win_and_a_refusing_one_is_not_given_up(self):
        with Cluster(*FLAGS) as cluster:
            emptied, whole, lost = cluster.found(3)
            self.fill(cluster)
            lose(cluster, lost)
            emptied.kill()
            shutil.rmtree(emptied.data)
            lost.launch("--cluster-key", cluster.key())
            wait_until(lambda: "cluster key" in whole.messages(), "the node with another key runs")
            refusal = whole.attempt("cluster", "recover", "--yes")
            self.assertNotEqual(refusal.returncode, 0)
            self.assertIn("node 3 cannot take part", refusal.stderr)
            lost.kill()
            emptied.launch()  # it serves only once there is a leader
            wait_until(lambda: "has lost its files" in emptied.messages_of_this_run(), "the emptied node runs")
            with closing_connections_at(lost.address):
                self.assertEqual([group["winner"] for group in recover(whole, "--yes")["groups"]], [whole.id])
            emptied.await_start()
            self.assert_one_cluster(cluster)


class Sharded(Case):
    def test_the_directory_and_the_shards_are_recovered_and_a_shard_is_lost(self):
        with Cluster(*FLAGS) as cluster:
            cluster.found(5)
            self.fill(cluster, shards=3)
            status = await_balanced(cluster)
            lost = [node_of(cluster, number) for number in sorted(holders(status, 2))]
            gone = {shard["id"] for shard in status["shards"] if holders(status, shard["id"]) == holders(status, 2)}
            lose(cluster, *lost)
            first, second = cluster.nodes
            self.assertIn("walrus cluster recover", first.walrus("cluster", "status"))
            plan = recover(second, "--yes")
            self.assertEqual((plan["given_up"], set(plan["lost_shards"])), ([node.id for node in lost], gone))
            self.assertIsInstance(plan["may_be_incomplete"], bool)
            self.assertEqual(shard_in(first.status(), 2)["health"], "missing")
            self.assertEqual(first.status()["directory"], status["directory"])
            everything = self.topics
            self.topics = {name: content for name, content in everything.items() if places(status)[name] not in gone}
            self.assertTrue(self.topics)
            self.assert_one_cluster(cluster)
            self.assert_given_up(*lost)
            shutil.rmtree(lost[0].data / ".shard-0")
            self.assertIn("was given up", lost[0].refusal())
            shutil.rmtree(lost[0].data)
            cluster.nodes.append(lost[0])
            lost[0].start()
            await_status(first, lambda status: all(shard["health"] == "ok" for shard in status["shards"]
                                                   if shard["id"] not in gone), "the shards have three copies again")
            second.stop()
            (second.data / ".shard-2").mkdir()
            run(WALRUS, "-D", lost[1].data / ".shard-2" / "log", "backup", second.data / ".shard-2" / "log")
            second.start()
            await_status(first, lambda status: shard_in(status, 2)["health"] == "ok", "the saved copy is back")
            self.topics |= {name: content for name, content in everything.items() if places(status)[name] == 2}
            self.assert_one_cluster(cluster)

    def test_an_only_copy_replays_its_raft_log_after_a_restart_without_the_directory(self):
        with Cluster(*FLAGS) as cluster:
            first, second = cluster.found(2)
            self.fill(cluster, shards=2, copies=1)
            status = await_balanced(cluster)
            name, = (name for name in self.topics if holders(status, places(status)[name]) == {first.id})
            number = places(status)[name]
            insist(first, "cluster", "verify")  # which takes a snapshot, so that the node knows its shards at a start
            first.walrus("produce", name, input="after the snapshot\n")

            def applied_index(status):
                return shard_in(status, number)["nodes"][0].get("applied_index", 0)

            before = applied_index(first.status())
            lose(cluster, second)
            first.kill()
            first.launch("--write-timeout", "1s")
            await_status(first, lambda status: applied_index(status) > before, "the copy goes on")

    def test_a_copy_that_its_node_does_not_list_is_recovered(self):
        with Cluster(*FLAGS) as cluster:
            survivor, lost = cluster.found(2)
            self.fill(cluster, shards=2, copies=2)
            await_balanced(cluster)
            insist(survivor, "cluster", "verify")  # which takes a snapshot with the layout
            survivor.kill()
            lose(cluster, lost)
            with open(survivor.data / ".sharded", "r+b") as own_copies:  # as if version 0.2.3 had made the copy
                own_copies.seek(2 * 8)
                own_copies.write(bytes(8))
            survivor.launch()
            wait_until(lambda: ".shard-2 stays closed" in survivor.messages_of_this_run(), "the copy waits")
            survivor.await_start()
            self.assertIn("This plan may lack shards", survivor.walrus("cluster", "recover", "--yes"))
            self.assert_one_cluster(cluster)

    def test_a_refusing_node_is_not_removed_and_a_broken_copy_is_not_awaited(self):
        with Cluster(*FLAGS) as cluster:
            whole, broken, refusing = cluster.found(3)
            self.fill(cluster, shards=2)
            await_balanced(cluster)
            lose(cluster, refusing)
            refusing.launch("--cluster-key", cluster.key())
            wait_until(lambda: "cluster key" in whole.messages(), "the node with another key runs")
            self.assertIn("it may be running", whole.attempt("cluster", "remove", "--force", refusing.id).stderr)
            refusing.kill()
            broken.kill()
            (broken.data / ".shard-2" / "log").chmod(0o777)
            broken.launch()
            wait_until(lambda: "any user can delete files" in broken.messages_of_this_run(), "the copy does not open")
            await_status(whole, lambda status: status["leader"] and shard_in(status, 2).get("recover_node") == whole.id,
                         "the node with the usable copy is named")

    def test_one_shard_is_recovered_beside_a_working_directory(self):
        with Cluster(*FLAGS) as cluster:
            cluster.found(3)
            self.fill(cluster, shards=2, copies=2)
            lost = node_of(cluster, max(holders(await_balanced(cluster), 2)))
            lose(cluster, lost)
            plan = recover(cluster.nodes[0], "--yes")
            self.assertEqual((plan["given_up"], plan["lost_shards"]), ([lost.id], []))
            self.assertIn(2, [group["shard"] for group in plan["groups"]])
            self.assert_given_up(lost)
            await_balanced(cluster)
            self.assert_one_cluster(cluster)


class Lagging(Case):
    def recover_with_old(self, cluster, folder):
        """The survivor has this folder from before `moved` left shard 2 for shard 1, and `late` was created there."""
        first, *others = cluster.found(3)
        convert(cluster, 2)
        homes = name_on_each_shard(first, "t")
        moved = {"moved": "old\n", "tree/below/moved": "old below\n"}
        for name in moved:
            first.walrus("topic", "create", name, "--with", homes[2])
            first.walrus("produce", name, input=moved[name])
        first.walrus("group", "create", "gone")
        await_entries([first], moved)
        first.stop()
        shutil.copytree(first.data / folder, first.disk / "old")
        first.start()
        first.walrus("topic", "rm", *moved, "tree/below", "tree")
        first.walrus("topic", "purge", "--all")
        first.walrus("group", "rm", "gone")
        first.walrus("group", "create", "late")
        self.topics = {name: f"new {name}\n" for name in ("moved", "tree/new", "late")}
        for name, content in self.topics.items():
            insist(first, "topic", "create", name, "--with", homes[1])
            first.walrus("produce", name, input=content)
        self.last_id = self.id_of_new(first, "forgotten", homes[2])
        await_entries([first], self.topics)
        lose(cluster, *others)
        first.kill()
        shutil.rmtree(first.data / folder)
        (first.disk / "old").rename(first.data / folder)
        first.environment = {"WALRUS_MONITOR_CHECK_MS": "600000"}  # no regular check comes in time
        first.launch()
        insist(first, "cluster", "recover", "--yes")
        return first, homes

    def id_of_new(self, node, name, beside):
        return json.loads(node.walrus("topic", "create", "--json", name, "--with", beside))["id"]

    def test_an_old_directory_learns_the_names_and_groups_of_the_shards(self):
        with Cluster(*FLAGS, WALRUS_MONITOR_CHECK_MS="100") as cluster:
            node, homes = self.recover_with_old(cluster, ".shard-0")
            for name, content in self.topics.items():
                self.assertNotEqual(node.attempt("topic", "create", name, "--with", homes[2]).returncode, 0)
                self.assertEqual(node.walrus("cat", name), content)
            self.assertIn("late", node.walrus("group", "ls"))
            self.assertNotIn("set aside", node.messages())

    def test_an_old_shard_sets_aside_the_names_that_have_left_it(self):
        with Cluster(*FLAGS, WALRUS_MONITOR_CHECK_MS="100") as cluster:
            node, homes = self.recover_with_old(cluster, ".shard-2")
            await_entries([node], {"moved.recovered": "old\n", "tree.recovered/below/moved": "old below\n"})
            self.assertIn("is set aside as 'moved.recovered'", node.messages())
            self.assertEqual(places(node.status())["moved"], 1)
            self.assertGreater(self.id_of_new(node, "next", homes[2]), self.last_id + 1000)
            self.assertIn("gone", node.walrus("group", "ls"))
            self.assert_one_cluster(cluster)


class TwoOperators(Case):
    def test_they_get_one_cluster(self):
        with Cluster(*FLAGS) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
            nodes = cluster.found(4)
            self.fill(cluster)
            lose(cluster, *nodes[2:])
            list(pool.map(lambda node: recover(node, "--yes"), cluster.nodes * 2))
            self.assert_one_cluster(cluster)


@contextlib.contextmanager
def closing_connections_at(address):
    """Acts like a proxy in front of a node that is down."""
    host, _, port = address.rpartition(":")

    class Server(socketserver.TCPServer):
        allow_reuse_address = True

    with Server((host, int(port)), socketserver.BaseRequestHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield
        finally:
            server.shutdown()


def launch_without_elections(nodes):
    for node in nodes:
        node.launch("--election-timeout", "60s")
    for node in nodes:
        wait_until(lambda: "is running" in node.messages_of_this_run(), "the node answers its peers")


class Flag(Case):
    def test_the_flag_makes_no_second_directory(self):
        with Cluster(*FLAGS) as cluster:
            first, second, third = cluster.found(3)
            self.fill(cluster, shards=1)
            directory = first.status()["directory"]
            lose(cluster, second, third)
            first.stop()
            first.start("--recover", directory)
            self.assertIn("already belongs to a recovered directory", second.refusal("--recover", directory))
            self.assert_given_up(second)
            shutil.rmtree(second.data / ".shard-0")
            second.start()
            cluster.nodes.append(second)
            cluster.await_voters()
            first.kill()  # the node that joined knows too
            self.assertIn("already belongs to a recovered directory", third.refusal("--recover", directory))
            first.start()
            self.assert_one_cluster(cluster)

    @unittest.skipUnless(os.environ.get("WALRUS_TEST_PAUSE"), "needs WALRUS_TEST_PAUSE")
    def test_a_copy_without_a_state_does_not_wait_for_a_replaced_directory(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            first, member = cluster.add(1, 2)
            self.fill(cluster, shards=1, copies=1)
            directory = first.status()["directory"]
            newcomer = cluster.prepare(3)
            countdown = cluster.root / "countdown"
            countdown.write_bytes(bytes(1))
            newcomer.launch(env=os.environ | {"LD_PRELOAD": os.environ["WALRUS_TEST_PAUSE"],
                                              "WALRUS_TEST_COUNTDOWN": str(countdown)})
            wait_until(lambda: is_stopped(newcomer), "the new node has stored the directory's id")
            newcomer.kill()
            lose(cluster, member)
            (member.data / ".shard-0" / "image").unlink()
            first.stop()
            first.start("--recover", directory)
            self.assert_given_up(member)
            cluster.nodes.append(newcomer.start())
            cluster.await_voters()
            self.assertEqual(newcomer.status()["directory"], first.status()["directory"])

    def test_the_flag_is_refused_beside_a_majority_without_a_leader_and_beside_a_successor(self):
        with Cluster(*FLAGS) as cluster:
            *majority, mistaken = cluster.found(3)
            self.fill(cluster)
            group = mistaken.status()["cluster"]
            for node in cluster.nodes:
                node.kill()
            launch_without_elections(majority)
            self.assertIn("still has a majority, 2 of its 3 voters", mistaken.refusal("--recover", group))
            refusal = mistaken.refusal("--recover", group, "--cluster-key", cluster.key())
            self.assertRegex(refusal, "may be running the cluster .*refused the cluster key")
            lose(cluster, majority[0])
            with closing_connections_at(majority[0].address):
                mistaken.start("--recover", group)  # one running survivor is no majority
            await_entries([mistaken], self.topics)
            self.assertIn("has recovered this cluster already", majority[0].refusal("--recover", group))

    def test_the_flag_is_refused_if_new_members_lead(self):
        with Cluster(*FLAGS) as cluster:
            known, replaced, mistaken = cluster.found(3)
            group = mistaken.status()["cluster"]
            lose(cluster, mistaken)
            insist(known, "cluster", "remove", mistaken.id, done="has no node")
            new, _ = cluster.add(4, 5)
            new.lead()
            lose(cluster, replaced)
            self.assertIn("the cluster still has a", mistaken.refusal("--recover", group))

    def test_the_flag_is_refused_on_an_old_copy_of_a_shard_that_has_moved_to_a_new_node(self):
        with Cluster(*FLAGS) as cluster:
            old = cluster.found(2)
            status = convert(cluster, 2, "--copies", 1)
            mistaken = node_of(cluster, *holders(status, 2))
            mistaken.stop()
            run("cp", "-a", mistaken.data, mistaken.disk / "copy")
            mistaken.start()
            new, = cluster.add(3)
            for node in old:
                insist(new, "cluster", "drain", node.id)
            await_status(new, lambda now: holders(now, 2) == {new.id}, "the shard has moved")
            await_balanced(cluster)
            for node in cluster.nodes:
                node.kill()
            shutil.rmtree(mistaken.data)
            (mistaken.disk / "copy").rename(mistaken.data)
            launch_without_elections([node for node in cluster.nodes if node is not mistaken])
            wait_until(lambda: "shard 2: node 3 is the leader" in new.messages_of_this_run(), "the shard runs")
            self.assertIn("the cluster still has a", mistaken.refusal("--recover", shard_in(status, 2)["group"]))

    def test_a_shard_is_recovered_beside_one_survivor_without_a_warning_about_it(self):
        with Cluster(*FLAGS) as cluster:
            first, second, third = cluster.found(3)
            self.fill(cluster, shards=1)
            group = shard_in(first.status(), 1)["group"]
            lose(cluster, third)
            first.stop()
            await_status(second, lambda status: shard_in(status, 1)["leader"] is None, "the shard has no leader")
            first.start("--recover", group)
            await_status(first, lambda status: shard_in(status, 1)["group"] != group and holders(status, 1) == {1, 2},
                         "both survivors have the recovered shard")
            await_entries(cluster.nodes, self.topics)
            self.assertNotIn("ignoring the peer", first.messages_of_this_run())

    def test_the_flag_on_one_node_stops_no_majority(self):
        with Cluster(*FLAGS) as cluster:
            *majority, mistaken = cluster.found(3)
            self.fill(cluster, shards=1)
            directory = mistaken.status()["directory"]
            lose(cluster, mistaken)
            for node in majority:
                node.freeze()
            mistaken.launch("--recover", directory)
            wait_until(lambda: "founds a new one" in mistaken.messages_of_this_run(), "the node recovers")
            for node in majority:
                node.process.send_signal(signal.SIGCONT)
            for node in majority:
                wait_until(lambda: "has replaced this directory" in node.messages(), "the majority warns")
            mistaken.kill()
            insist(majority[0], "cluster", "remove", mistaken.id)
            self.assert_one_cluster(cluster)


def is_stopped(node):
    return pathlib.Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(") ")[2].startswith("T")


@unittest.skipUnless(os.environ.get("WALRUS_TEST_PAUSE"), "needs WALRUS_TEST_PAUSE")
class Interrupted(Case):
    """A survivor stops after one of its steps. Then that node is killed, or the one that was asked, or both."""

    def interrupt(self, shards, paused_id, step, victim_ids):
        with Cluster(*FLAGS) as cluster:
            nodes = cluster.prepare_peers(1, 2, 3, 4)
            asked, paused = nodes[0], nodes[paused_id - 1]
            countdown = paused.data / "countdown"
            paused.environment = {"LD_PRELOAD": os.environ["WALRUS_TEST_PAUSE"], "WALRUS_TEST_COUNTDOWN": countdown}
            cluster.found()
            self.fill(cluster, shards, copies=4)
            lose(cluster, *nodes[2:])
            countdown.write_bytes(bytes(step))
            command = subprocess.Popen([asked.program, "-D", asked.data, "cluster", "recover", "--yes"],
                                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            wait_until(lambda: is_stopped(paused) or command.poll() is not None, "the node reaches its step")
            was_stopped = is_stopped(paused)
            countdown.unlink()
            victims = [node_of(cluster, number) for number in victim_ids]
            for node in victims:
                node.kill()
            paused.process.send_signal(signal.SIGCONT)
            command.wait(PATIENCE_SECONDS)
            cluster.start_all(victims)
            insist(nodes[1], "cluster", "recover", "--yes")
            self.assert_one_cluster(cluster)
            self.assert_given_up(*nodes[2:])
            return was_stopped

    def test_a_survivor_that_drops_out_is_not_given_up(self):
        with Cluster(*FLAGS) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
            asked, paused, *lost = cluster.prepare_peers(1, 2, 3, 4)
            countdown = paused.data / "countdown"
            paused.environment = {"LD_PRELOAD": os.environ["WALRUS_TEST_PAUSE"], "WALRUS_TEST_COUNTDOWN": countdown}
            cluster.found()
            self.fill(cluster)
            lose(cluster, *lost)
            countdown.write_bytes(bytes(1))
            command = pool.submit(asked.attempt, "cluster", "recover", "--yes")
            wait_until(lambda: is_stopped(paused), "the node reaches its step")
            countdown.unlink()
            paused.kill()
            self.assertIn("node 2 has dropped out", command.result().stderr)
            cluster.start_all([paused])
            self.assertEqual(recover(asked, "--yes")["given_up"], [3, 4])
            self.assert_one_cluster(cluster)

    def test_the_recovery_goes_on(self):
        """A node freezes and stores the generation, once for each group. It also stores each list of members."""
        cases = [(shards, paused, step, victims) for shards, steps in ((0, 4), (1, 8)) for paused in (1, 2)
                 for step in range(1, steps + 1) for victims in ([1], [2], [1, 2])]
        if not os.environ.get("WALRUS_TEST_THOROUGH"):
            draw = random.Random(os.environ.get("WALRUS_TEST_SEED"))
            cases = [draw.choice([case for case in cases if case[0] == shards and case[2] in steps])
                     for shards, steps in ((0, [1]), (0, [2]), (1, range(3, 7)))]
        for case in cases:
            print("shards, paused node, step, killed nodes:", case, flush=True)
            with self.subTest(case=case):
                self.assertTrue(self.interrupt(*case) or case[2] > 2 + 2 * case[0], "the node never reached its step")


if __name__ == "__main__":
    run_tests()
