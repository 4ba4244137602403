"""Shards without a copy are restored or abandoned, and parts of backups that do not fit are refused."""
import errno
import os
import shutil
import unittest

from backups import EXIT_DAMAGED, attempt
from sharded import (await_balanced, await_status, convert, current_places, holders, insist, name_on_each_shard,
                     node_of, places, read_when_possible, shard_in, status_of)
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run, run_tests
from support.remote_mount import RemoteMount, url_of

FLAGS = ["--election-timeout", "500ms", "--write-timeout", "20s"]


def await_health(node, shard, health):
    return await_status(node, lambda status: shard_in(status, shard)["health"] == health, f"shard {shard} is {health}")


def await_message(node, text):
    wait_until(lambda: text in node.messages_of_this_run(), f"node {node.id} says '{text}'")


def put_part(part, node, shard):
    """As an operator would with cp."""
    shutil.rmtree(node.data / f".shard-{shard}", ignore_errors=True)
    shutil.copytree(part, node.data / f".shard-{shard}" / "log")


def strip_labels(backup):
    """Leaves what version 0.2.2 writes."""
    for label in backup.glob("shard-*/.backup-part"):
        label.unlink()


class ThreeShards(unittest.TestCase):
    """Each of three nodes has one shard. `holder` has shard 2."""

    flags = FLAGS
    check_ms = 50

    def setUp(self):
        self.cluster = self.enterContext(Cluster(*self.flags, WALRUS_MONITOR_CHECK_MS=str(self.check_ms)))
        self.cluster.flags += ["--cluster-key", self.cluster.key()]
        self.cluster.found()
        status = convert(self.cluster, 3, "--copies", 1)
        self.node, self.holder = (node_of(self.cluster, *holders(status, shard)) for shard in (1, 2))
        self.anchors = name_on_each_shard(self.node, "anchor")

    def create_on(self, shard, name, content):
        """Repeats until the reconciler has ended the name's former assignment."""
        insist(self.node, "topic", "create", "--retention", "all", "--with", self.anchors[shard], name)
        self.node.walrus("produce", name, input=content)

    def destroy(self, *names):
        for name in names:
            self.node.walrus("topic", "rm", name)
            self.node.walrus("topic", "purge", name)

    def back_up(self, name="backup"):
        self.node.walrus("backup", self.cluster.root / name)
        return self.cluster.root / name

    def lose_shard(self, part=None):
        """The node stays a member, as after the replacement of a disk."""
        self.holder.kill()
        shutil.rmtree(self.holder.data / ".shard-2")
        if part:
            put_part(part, self.holder, 2)
        self.holder.start()

    def create_partitioned(self, stem):
        """Returns a topic with a partition on each shard, for each of the three homes."""
        for shard in self.anchors:
            self.create_on(shard, f"{stem}{shard}", "its deleted topic keeps the name on this shard\n")
            (self.node.mount / f"{stem}{shard}").unlink()
            self.node.walrus("topic", "create", "--retention", "all", "--partitions", 3, f"{stem}{shard}")
            for number in range(3):
                self.node.walrus("produce", f"{stem}{shard}/{number}", input=f"{stem} {number}\n")
        return {shard: f"{stem}{shard}" for shard in self.anchors}

    def partition_on(self, shard, topic):
        return next(name for name, place in current_places(self.node).items()
                    if name.startswith(f"{topic}/") and place == shard)


class Names(ThreeShards):
    def test_the_directory_decides_about_names_and_groups(self):
        node, mount = self.node, self.node.mount
        for name in "kept", "moved", "moved.restored", "shop/eu/orders", "binned", "dropped":
            self.create_on(2, name, f"old {name}\n")
        (mount / "binned").unlink()
        replaced, living = self.create_partitioned("replaced")[1], self.create_partitioned("living")
        stale = self.partition_on(2, replaced)
        for group in "stays", "deleted", "renewed":
            node.walrus("group", "create", group)
            node.walrus("consume", "-g", group, "kept")
        remote = RemoteMount(self.cluster, url_of(node.port))
        self.assertEqual((remote.mount / "moved").read_text(), "old moved\n")
        backup = self.back_up()

        self.destroy("moved", "shop/eu/orders", "dropped", replaced)
        os.removedirs(mount / "shop" / "eu")
        node.walrus("topic", "purge", "binned")
        for name in "moved", "shop", "binned", replaced:
            self.create_on(1, name, f"new {name}\n")
        self.create_on(2, "young", "lost\n")
        young_inode = (mount / "young").stat().st_ino
        late = self.create_partitioned("late")[2]
        for words in ("rm", "deleted"), ("rm", "renewed"), ("create", "renewed"):
            node.walrus("group", *words)

        def is_restored():
            status = status_of(node)
            return status and places(status).get("kept") == 2  # which fails for a name on two shards

        self.lose_shard(backup / "shard-2")
        wait_until(is_restored, "the shard is back")
        await_balanced(self.cluster)
        expected = {name: f"new {name}\n" for name in ("moved", "shop", "binned", replaced)} | {
            "kept": "old kept\n", "dropped": "old dropped\n", "moved.restored": "old moved.restored\n",
            "moved.restored-2": "old moved\n", "shop.restored/eu/orders": "old shop/eu/orders\n",
            stale.replace("/", ".restored/"): f"replaced {stale[-1]}\n"}
        expected |= {f"{topic}/{number}": f"living {number}\n" for topic in living.values() for number in range(3)}
        for place in remote.mount, *(each.mount for each in self.cluster.nodes):
            self.assertEqual({name: read_when_possible(place / name).decode() for name in expected}, expected)
            self.assertEqual(len(listing := os.listdir(place)), len(set(listing)), listing)
        self.assertIn("set aside as 'moved.restored-2'", self.holder.messages())
        self.assertNotIn("binned.restored", os.listdir(mount))
        node.walrus("topic", "restore", "binned.restored")
        self.assertEqual(node.walrus("cat", "binned.restored"), "old binned\n")
        self.assertEqual(len(node.walrus("cat", late).splitlines()), 2)

        self.assertEqual({path.name for path in (mount / ".cursor").glob("@*")} - {"@default"}, {"@renewed", "@stays"})
        self.assertEqual(node.attempt("consume", "-g", "stays", "kept").stdout, "")
        self.assertEqual(insist(node, "consume", "-g", "renewed", "kept"), "old kept\n")

        # The same backup again: no id comes back, neither from before the first loss nor from after it.
        inodes = {young_inode}
        for again in True, False:
            for name in "young", *(f"filler{number}" for number in range(12)):
                self.create_on(2, name, "anew\n")
                self.assertNotIn(inode := (mount / name).stat().st_ino, inodes, name)
                inodes.add(inode)
            if again:
                self.lose_shard(backup / "shard-2")
                await_balanced(self.cluster)


class Abandoning(ThreeShards):
    def test_a_shard_is_abandoned(self):
        node = self.node
        self.create_on(2, "lost", "old\n")
        spread = self.create_partitioned("spread")[2]
        for shard, reason in (2, f"node {self.holder.id} has a copy"), (4, "no shard 4"), (0, "positive"):
            self.assertIn(reason, node.attempt("cluster", "abandon", shard).stderr)
        self.holder.kill()
        await_health(node, 2, "unavailable")
        self.assertIn(f"node {self.holder.id} may have a copy", node.attempt("cluster", "abandon", 2).stderr)
        self.lose_shard()
        self.assertIn("walrus cluster abandon 2", node.attempt("cluster", "status").stdout)
        insist(self.holder, "cluster", "abandon", 2)
        await_balanced(self.cluster)
        # A listing keeps the names of a shard that this node cannot reach yet.
        wait_until(lambda: "lost" not in os.listdir(node.mount), "the name is gone")
        self.assertFalse((node.mount / "lost").exists())
        insist(node, "produce", "lost", input="new\n")
        self.assertEqual(self.holder.walrus("cat", "lost"), "new\n")
        self.assertEqual(len(node.walrus("cat", spread).splitlines()), 2)
        with self.assertRaises(OSError) as refusal:
            (node.mount / spread).open("x")
        self.assertEqual(refusal.exception.errno, errno.EEXIST)


class Parts(ThreeShards):
    def test_parts_that_do_not_fit_are_refused(self):
        root = self.cluster.root
        self.node.walrus("produce", self.anchors[2], input="monday\n")
        monday = self.back_up("monday")
        self.node.walrus("produce", self.anchors[2], input="tuesday\n")
        tuesday = self.back_up("tuesday")
        strip_labels(released := shutil.copytree(monday, root / "released"))

        for backup in monday, released:
            for wrong, slot in (3, 2), (0, 1), (1, 0):
                swapped = shutil.copytree(backup, root / "swapped")
                shutil.rmtree(swapped / f"shard-{slot}")
                shutil.copytree(backup / f"shard-{wrong}", swapped / f"shard-{slot}")
                done = attempt("cluster", "restore", swapped, "-D", root / "never")
                self.assertEqual(done.returncode, EXIT_DAMAGED, done.stderr)
                self.assertIn(f"part of shard {wrong}, not of shard {slot}", done.stderr)
                shutil.rmtree(swapped)
        self.assertFalse((root / "never").exists())

        with Cluster(*FLAGS) as other:
            other.found(1)
            insist(other.nodes[0], "cluster", "shards", 2, "--copies", 1, done="has begun")
            await_balanced(other)
            other.nodes[0].walrus("backup", root / "foreign")

        with Cluster(*FLAGS) as new:
            new.nodes.append(first := new.prepare(11))
            put_part(monday / "shard-1", first, 0)
            self.assertIn("part of shard 1, not of shard 0", first.refusal())
            shutil.rmtree(first.data)
            run(WALRUS, "cluster", "restore", released, "--shards", "0,1,3", "-D", first.data)
            first.start()
            new.nodes.append(second := new.prepare(12))
            run(WALRUS, "cluster", "restore", tuesday, "--shards", 2, "-D", second.data)
            for part, reason in ((None, "from another backup than shard 0"),
                                 (monday / "shard-3", "part of shard 3, not of shard 2"),
                                 (released / "shard-3", "part of shard 3, not of shard 2"),
                                 (root / "foreign" / "shard-2", "another cluster")):
                if part:
                    put_part(part, second, 2)
                second.start()
                await_message(second, reason)
                await_health(first, 2, "missing")
                self.assertIn("has a log of shard 2", second.attempt("cluster", "abandon", 2).stderr)
                second.stop()
            put_part(released / "shard-2", second, 2)
            second.start()
            await_balanced(new)
            self.assertEqual(insist(first, "cat", self.anchors[2]), "monday\n")


class LostNodes(ThreeShards):
    flags = [*FLAGS, "-o", "undo=0"]  # setting a topic aside must not depend on undo

    def test_a_part_waits_for_a_shard_that_a_recovered_directory_has_lost(self):
        node, lost = self.node, self.holder
        third, = (each for each in self.cluster.nodes if each not in (node, lost))
        node.walrus("produce", self.anchors[2], input="saved\n")
        self.create_on(2, "moved", "old\n")
        backup, directory = self.back_up(), node.status()["directory"]
        node.walrus("topic", "rm", "moved")
        self.create_on(1, "moved", "new\n")
        for each in lost, third, node:
            each.kill()
        self.cluster.nodes, node.join = [node], None
        node.start("--recover", directory)
        self.cluster.nodes.append(new := self.cluster.prepare(4))
        run(WALRUS, "cluster", "restore", backup, "--shards", 2, "-D", new.data)
        new.start("--join", node.address)
        await_message(new, f"walrus cluster remove --force {lost.id}")
        for each, shard in (lost, 2), (third, 3):
            done = node.attempt("cluster", "remove", "--force", each.id)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn(f"shard {shard} has no copies left", done.stderr)
        await_health(node, 2, "ok")
        self.assertEqual(insist(node, "cat", self.anchors[2]), "saved\n")
        self.assertEqual([node.walrus("cat", name) for name in ("moved", "moved.restored")], ["new\n", "old\n"])
        self.assertIn("walrus cluster abandon 3", node.attempt("cluster", "status").stdout)
        node.walrus("cluster", "abandon", 3)
        await_balanced(self.cluster)
        insist(new, "produce", self.anchors[3], input="anew\n")
        self.assertEqual(node.walrus("cat", self.anchors[3]), "anew\n")


class Removal(unittest.TestCase):
    def test_a_removal_below_the_copies_is_refused_or_says_its_cost(self):
        with Cluster(*FLAGS) as cluster:
            one, _, three, four = cluster.found(4)
            convert(cluster, 1, "--copies", 4)
            for asked in one, four:
                refusal = asked.attempt("cluster", "remove", four.id)
                self.assertNotEqual(refusal.returncode, 0)
                self.assertIn("4 copies of each shard", refusal.stderr)
            self.assertEqual(len(await_balanced(cluster)["nodes"]), 4)
            self.assertIn("at most 3 of their 4 copies", one.attempt("cluster", "remove", "--force", four.id).stderr)
            await_status(one, lambda status: len(holders(status, 1)) == 3 and status["balanced"],
                         "the shard has dropped the node")
            three.kill()
            await_status(one, lambda status: "shards" not in status["nodes"][2] and shard_in(status, 1)["leader"],
                         "the node is down")

            def is_removed():
                done = one.attempt("cluster", "remove", three.id)
                return done.returncode == 0 and done

            self.assertIn("at most 2 of their 4 copies", wait_until(is_removed, "the node is removed").stderr)
            insist(one, "produce", "still", input="works\n")


if __name__ == "__main__":
    run_tests()
