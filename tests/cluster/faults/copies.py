#!/usr/bin/env python3
"""An operator copies, moves and tidies the directories of nodes. WALRUS_TEST_THOROUGH=1 tries every way."""
import itertools
import os
import random
import re
import shutil
import subprocess
import unittest

import sharded
from damage import await_sound, copy_directory
from support.checks import wait_until
from support.nodes import Client, Cluster
from support.programs import SEED, numbered, run, run_tests

FLAGS = ["--election-timeout", "300ms", "--write-timeout", "60s", "-o", "retention=all"]
THOROUGH = os.environ.get("WALRUS_TEST_THOROUGH") == "1"
# Each copies the directory $0 into the directory $1.
TOOLS = ['cp -a "$0/." "$1"', 'cp -r "$0/." "$1"', 'cp -alf "$0/." "$1"', 'tar -C "$0" -Sc . | tar -C "$1" -x',
         *(f'rsync -a {options} {delete} "$0/" "$1"' for options in ("", "-S", "--inplace")
           for delete in ("", "--delete"))]
CHORES = ['chown -R "$(id -u):$(id -g)" "$0"', 'chmod -R g+rX "$0"', 'find "$0" -exec touch -c {} +',
          'rm -rf "$1" && cp -al "$0" "$1"']
DOUBT = "does not vote"


def shell(script, source, destination, is_live=False):
    """The files of a running node may vanish or change under a tool, which then reports that."""
    destination.mkdir(mode=0o700, exist_ok=True)
    run("sh", "-c", script, source, destination, accepted=(0, 1, 2, 23, 24) if is_live else (0,))


def sample(ways, count):
    return ways if THOROUGH else random.Random(SEED).sample(ways, count)


def ballast_bytes(node):
    """The blocks of a fragmented file include those that list its extents, which do not count."""
    try:
        status = (node.data / ".shard-1" / "ballast").stat()
    except FileNotFoundError:
        return 0
    return min(status.st_blocks * 512, status.st_size) if status.st_nlink == 1 else 0


class OneCluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(*FLAGS))
        cls.one, cls.two, cls.three = cls.nodes = cls.cluster.found()
        cls.entries = []

    def setUp(self):
        self.cluster.mark(self._testMethodName)
        self.cluster.start_all([node for node in self.nodes if not node.is_running()])  # after a failure
        self.copy = self.three.disk / "copy"
        shutil.rmtree(self.copy, ignore_errors=True)

    def write(self):
        lines = numbered(f"entry-{len(self.entries)}", 5).splitlines()
        for line in lines:
            self.one.walrus("produce", "orders", input=line + "\n")
        self.entries += lines

    def assert_whole(self):
        self.write()
        await_sound(*self.nodes)
        for node in self.nodes:
            self.assertEqual((node.mount / "orders").read_text().split(), self.entries, f"node {node.id}")
            self.assertNotIn("differs", node.messages())

    def replace_by_copy(self):
        shutil.rmtree(self.three.data)
        self.copy.rename(self.three.data)


class Moves(OneCluster):
    def move(self, tool, passes, end):
        """`passes` says for each pass whether the node runs."""
        node = self.three
        self.cluster.mark(f"{tool}, {passes}, {end}")
        self.write()
        wait_until(lambda: ballast_bytes(node), "the node has a ballast")
        ballast = (node.data / ".shard-1" / "ballast").stat().st_size
        for is_live in passes:
            if not is_live and node.is_running():
                getattr(node, end)()
            shell(tool, node.data, self.copy, is_live)
            self.write()
        if node.is_running():
            getattr(node, end)()
        self.replace_by_copy()
        self.write()
        node.start()
        self.assert_whole()
        wait_until(lambda: ballast_bytes(node) >= ballast, "the ballast holds its space")

    def test_two_passes_that_delete_nothing(self):
        self.move('rsync -aSI "$0/" "$1"', (True, False), "stop")

    def test_the_usual_tools(self):
        ways = itertools.product(TOOLS, ((False,), (True,), (True, False)), ("stop", "kill"))
        # cp refuses to link a file to itself.
        for way in sample([way for way in ways if "-al" not in way[0] or len(way[1]) == 1], 2):
            with self.subTest(way=way):
                self.move(*way)

    def test_a_renamed_directory_is_no_copy(self):
        self.three.stop()
        self.three.data = self.three.data.rename(self.three.disk / "renamed")
        self.three.start()
        self.assertNotIn(DOUBT, self.three.messages_of_this_run())
        self.assert_whole()

    def test_files_of_another_node_or_cluster(self):
        node = self.three
        with Cluster(*FLAGS) as other:
            stranger, = other.found(1)
            for line in numbered("strange", 8).splitlines():
                stranger.walrus("produce", "orders", input=line + "\n")
            stranger.stop()
            for source, names, is_refused in ((stranger, [".shard-1/witness", ".shard-1/raft"], True),
                                              (stranger, [".shard-1/image", "catalog", "segment-*"], True),
                                              (self.two, [".shard-1/witness", ".shard-1/raft"], True),
                                              (self.two, [".shard-1/raft"], False),
                                              (stranger, [".shard-1/raft"], False)):
                self.cluster.mark(f"{names} of {source.data}")
                self.write()
                node.stop()
                shell(f'cd "$0" && cp -a --parents {" ".join(names)} "$1"', source.data, node.data, source.is_running())
                if is_refused:
                    self.assertIn("mixes the files", node.refusal())
                    shutil.rmtree(node.data)
                node.start()
                self.assert_whole()


class Chores(OneCluster):
    def test_chores_on_a_stopped_node(self):
        for end in (self.three.stop, self.three.kill):
            self.assert_whole()
            # The end of a doubt is stored a moment after it shows.
            self.three.stop()
            self.three.start()
            end()
            for chore in CHORES:
                shell(chore, self.three.data, self.copy)
            self.three.start()
            self.assertNotIn(DOUBT, self.three.messages_of_this_run())
            self.assertEqual(self.three.own_status()["damages"], 0)
        self.assert_whole()

    def test_chores_on_a_running_node(self):
        self.assert_whole()
        self.one.walrus("cluster", "verify")
        damages = self.three.own_status()["damages"]
        for chore in CHORES:
            shell(chore, self.three.data, self.copy, is_live=True)
        self.assertEqual(self.one.walrus("cluster", "verify").count("sound"), 3)
        self.assertEqual(self.three.own_status()["damages"], damages)
        self.assert_whole()

    def start_without_peers(self):
        """Only its files can tell the node that they are old."""
        self.one.stop()
        self.two.stop()
        self.three.launch()
        wait_until(lambda: DOUBT in self.three.messages_of_this_run() or "serving" in self.three.messages_of_this_run(),
                   "the node has checked its files")
        self.assertIn(DOUBT, self.three.messages_of_this_run())
        self.cluster.start_all([self.one, self.two])
        self.three.await_start()
        self.assert_whole()

    def test_an_old_copy_over_the_same_inodes(self):
        for tool in sample(['cp -a "$0/." "$1"', 'cp -r "$0/." "$1"', 'rsync -aI --inplace --delete "$0/" "$1"'], 1):
            self.assert_whole()
            shell('rsync -aS --delete --no-specials "$0/" "$1"', self.three.data, self.copy, is_live=True)
            self.write()
            self.three.kill()
            shell(tool, self.copy, self.three.data)
            self.start_without_peers()

    def test_an_old_copy_made_of_hard_links(self):
        self.assert_whole()
        self.three.stop()
        shell('cp -al "$0/." "$1"', self.three.data, self.copy)
        self.three.start()
        self.assert_whole()
        self.three.stop()
        self.replace_by_copy()
        self.start_without_peers()

    def test_a_cluster_of_copies_starts_and_its_leader_votes(self):
        self.assert_whole()
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            copy_directory(node.data, self.copy)
            shutil.rmtree(node.data)
            self.copy.rename(node.data)
        self.cluster.start_all()
        self.assert_whole()
        leaders = [node for node in self.nodes if "has the best Raft log" in node.messages_of_this_run()]
        self.assertTrue(leaders, "the first leader kept its doubt")

    def test_a_copy_with_the_longest_log_leaves_the_election_to_the_others(self):
        node = self.three
        self.assert_whole()
        node.lead()
        client = Client(node)
        self.assertEqual(client.ask("REGISTER other"), "OK")
        self.one.kill()
        self.two.kill()
        client.submit("PUT other uncommitted")
        wait_until(lambda: node.own_status()["role"] != "leader", "the leader steps down")
        node.kill()
        copy_directory(node.data, self.copy)
        self.replace_by_copy()
        self.cluster.start_all()
        self.assert_whole()
        self.assertRegex(re.search(r"node \d is the leader", node.messages_of_this_run())[0], "node [12]")


class Shards(unittest.TestCase):
    def test_chores_and_a_move_in_two_passes(self):
        with Cluster(*sharded.FLAGS) as cluster:
            one, _, three = cluster.found()
            sharded.convert(cluster, 2)
            topics = sharded.name_on_each_shard(one, "topic").values()
            copy = three.disk / "copy"

            def produce(text):
                for topic in topics:
                    one.walrus("produce", topic, input=text)

            produce("first\n")
            three.stop()
            for chore in CHORES:
                shell(chore, three.data, three.disk / "links")
            three.start()
            produce("second\n")
            sharded.await_sound(cluster)
            self.assertNotIn(DOUBT, three.messages_of_this_run())
            shell('rsync -aSI "$0/" "$1"', three.data, copy, is_live=True)
            three.stop()
            shell('rsync -aSI "$0/" "$1"', three.data, copy)
            shutil.rmtree(three.data)
            copy.rename(three.data)
            produce("third\n")
            three.start()
            sharded.await_sound(cluster)
            for topic in topics:
                self.assertEqual(sharded.read_when_possible(three.mount / topic), b"first\nsecond\nthird\n")
            one.walrus("cluster", "verify")
            self.assertNotIn("differs", three.messages())


class Ballast(unittest.TestCase):
    def test_a_linked_ballast_gives_its_space_back(self):
        with Cluster(*FLAGS) as cluster:
            node, = cluster.found(1)
            size = wait_until(lambda: ballast_bytes(node), "the node has a ballast")
            node.stop()
            self.assertTrue((node.data / ".shard-1" / "raft" / "metadata2").exists(), "a later vote needs no space")
            os.link(node.data / ".shard-1" / "ballast", node.disk / "link")
            node.start()
            self.assertGreaterEqual(ballast_bytes(node), size)
            self.assertEqual((node.disk / "link").stat().st_blocks, 0)


@unittest.skipUnless(os.geteuid() == 0 and shutil.which("xfs_fsr"), "needs root and xfsprogs")
class Defragmentation(unittest.TestCase):
    def test_a_defragmented_directory_is_no_copy(self):
        with Cluster(*FLAGS, has_mounts=False) as cluster:
            one, two = cluster.prepare_peers(1, 2)
            image = cluster.root / "xfs"
            run("truncate", "-s", "300M", image)
            run("mkfs.xfs", "-q", image)
            if subprocess.run(["mount", "-o", "loop", image, two.disk], check=False).returncode != 0:
                self.skipTest("cannot mount XFS")
            cluster.callback(subprocess.run, ["umount", "-l", two.disk])
            cluster.found()
            await_sound(one, two)
            two.stop()
            run("xfs_fsr", two.disk)
            shell(CHORES[1], two.data, one.disk / "unused")
            two.start()
            self.assertNotIn(DOUBT, two.messages_of_this_run())


if __name__ == "__main__":
    run_tests()
