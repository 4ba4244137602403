#!/usr/bin/env python3
"""After a restore, every reader that goes on gets each new entry or an error."""
import errno
import os
import shutil
import signal
import subprocess
import unittest

from sharded import FLAGS, await_balanced, convert, insist, name_on_each_shard
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import WALRUS, numbered, run, run_tests
from support.remote_mount import RemoteMount, credential, url_of

LOST = 3
# The restored topic gets fewer entries than it has lost, as many, or more. All entries have the same length.
NEW_COUNTS = {"fewer": 1, "equal": LOST, "more": 5}
BY_POSITION = [("", 0), (".absolute", 0), (".records", 0), (".peek", 0), (".peek", os.O_NONBLOCK),
               (".follow", os.O_NONBLOCK)]
NOTE = "no longer has entries that were already read"


def read_to_end(descriptor):
    text = b""
    try:
        while part := os.read(descriptor, 65536):
            text += part
    except BlockingIOError:
        pass
    return text.decode()


class Program:
    """Runs until the cluster ends, with its output and its messages in files."""

    def __init__(self, cluster, *command):
        cluster.names += 1
        self.command = [str(word) for word in command]
        self.output, self.messages = (cluster.root / f"{kind}-{cluster.names}" for kind in ("output", "messages"))
        with open(self.output, "w") as output, open(self.messages, "w") as messages:
            self.process = subprocess.Popen(self.command, stdout=output, stderr=messages)
        cluster.callback(self.process.wait)
        cluster.callback(self.process.kill)

    def await_text(self, text):
        wait_until(lambda: text in self.output.read_text(), f"{self.command} prints {text!r}")

    def await_error(self, text):
        wait_until(lambda: text in self.messages.read_text(), f"{self.command} says {text!r}")


class Case(unittest.TestCase):
    def begin(self, *flags):
        self.descriptors = []
        self.addCleanup(lambda: [os.closerange(each, each + 1) for each in self.descriptors])
        self.cluster = self.enterContext(Cluster(*flags))
        self.cluster.flags += ["--cluster-key", self.cluster.key()]
        self.copy = self.cluster.root / "copy"

    def begin_server(self, *options, node_id=None):
        self.begin(*FLAGS if node_id else ())
        self.server = self.cluster.prepare(node_id).start()
        self.remote = RemoteMount(self.cluster, url_of(self.server.port), *options)

    def open(self, path, flags=os.O_RDONLY):
        self.descriptors.append(os.open(path, flags))
        return self.descriptors[-1]

    def open_readers(self, mount, topics):
        """Returns a descriptor for each topic and each view that reads by position."""
        return {(view, flags, topic): self.open(mount / view / topic, flags)
                for view, flags in BY_POSITION for topic in topics}

    def command(self, *words):
        return Program(self.cluster, WALRUS, "-D", url_of(self.server.port), "--credential", credential(self.cluster),
                       *words)

    def append(self, prefix, counts):
        for topic, count in counts.items():
            self.server.walrus("produce", topic, input=numbered(prefix, count))

    def back_up_and_go_on(self, topics):
        self.append("old", dict.fromkeys(topics, 1))
        self.server.walrus("backup", self.copy)
        readers = self.open_readers(self.remote.mount, topics)
        self.append("bad", dict.fromkeys(topics, LOST))
        self.read_lost(readers)
        return readers

    def read_lost(self, readers):
        for key, reader in readers.items():
            wait_until(lambda reader=reader: numbered("bad", LOST).split()[-1] in read_to_end(reader), f"{key} is read")

    def restore(self, new_counts, keeps_sessions=False):
        """The new entries are there before any client returns. A command other than tail ends with its session."""
        self.server.stop_if_running()
        if keeps_sessions:
            shutil.copy(self.server.data / ".sessions", self.copy)
        for topic, count in new_counts.items():
            run(WALRUS, "-D", self.copy, "produce", topic, input=numbered("new", count))
        self.server.data = self.copy
        self.server.start()

    def assert_stale(self, readers):
        for key, reader in readers.items():
            try:
                outcome = read_to_end(reader)
            except OSError as error:
                outcome = errno.errorcode[error.errno]
            with self.subTest(key):
                self.assertEqual(outcome, "ESTALE")

    def assert_goes_on(self, readers, text):
        for key, reader in readers.items():
            wait_until(lambda reader=reader: text in read_to_end(reader), f"{key} has {text!r}")


class Server(Case):
    def test_files_that_read_by_position_fail(self):
        self.begin_server()
        self.append("old", {"unchanged": 1})
        unchanged = self.open_readers(self.remote.mount, ["unchanged"])
        readers = self.back_up_and_go_on(NEW_COUNTS)
        tail = self.command("tail", "-f", "equal")
        tail.await_text("bad")
        writer = self.open(self.remote.mount / "more", os.O_WRONLY | os.O_APPEND)
        at_end = self.open(self.remote.mount / "more")
        os.lseek(at_end, 0, os.SEEK_END)
        self.restore(NEW_COUNTS | {"unchanged": 1})
        self.assert_goes_on(unchanged, "new")
        for _ in range(2):
            self.assert_stale(readers | {"at the end": at_end})
        self.assertIn("gone back to an earlier state", (self.remote.mount / ".walrus" / "errors").read_text())
        tail.await_text(numbered("new", LOST))
        os.write(writer, b"last\n")
        self.assertEqual(run("cat", self.remote.mount / "more"), numbered("old", 1) + numbered("new", 5) + "last\n")

    def test_files_that_have_not_come_to_the_lost_entries_go_on(self):
        self.begin_server()
        self.append("old", dict.fromkeys(NEW_COUNTS, 1))
        self.server.walrus("backup", self.copy)
        followers = {topic: self.open(self.remote.mount / ".follow" / topic, os.O_NONBLOCK) for topic in NEW_COUNTS}
        self.append("bad", dict.fromkeys(NEW_COUNTS, LOST))
        readers = self.open_readers(self.remote.mount, NEW_COUNTS)
        late = {key: readers.pop(key) for key in list(readers) if key[0] == ".follow"}
        self.server.walrus("consume", "more")
        late |= {flags: self.open(self.remote.mount / ".peek" / "more", flags) for flags in (0, os.O_NONBLOCK)}
        self.server.walrus("trim", "more", 1 + LOST)
        late |= {view: self.open(self.remote.mount / view / "more") for view in ("", ".records")}
        late["placed"] = self.open(self.remote.mount / "equal")
        os.lseek(late["placed"], len(numbered("old", 1)) + 1, os.SEEK_SET)
        self.restore(NEW_COUNTS)
        for (view, _, topic), reader in readers.items():
            with self.subTest(view=view, topic=topic):
                self.assertEqual(read_to_end(reader), run("cat", self.remote.mount / view / topic))
        for topic, follower in followers.items():
            self.assertEqual(read_to_end(follower), numbered("new", NEW_COUNTS[topic]))
        self.assert_stale(late)

    def test_a_repair_of_the_last_entry_is_no_new_history(self):
        self.begin_server()
        self.server.walrus("compress", "--off")  # so that the entry can be found in the segment
        self.append("old", {"t": 1})
        self.server.walrus("produce", "t", input="damaged entry\n")
        follower, idle = (self.open(self.remote.mount / ".follow" / "t", os.O_NONBLOCK) for _ in range(2))
        tail = self.command("tail", "-f", "t")
        tail.await_text("damaged entry")
        self.server.stop()
        with open(next(self.server.data.rglob("segment-*1")), "r+b") as segment:
            os.pwrite(segment.fileno(), b"D", segment.read().index(b"damaged entry"))
        self.server.walrus("check", "--repair")
        self.server.start()
        self.assertEqual(read_to_end(follower), "")
        self.append("new", {"t": 1})
        self.assert_goes_on({"the follower": follower, "the idle follower": idle}, "new")
        tail.await_text("new")
        self.assertNotIn(NOTE, tail.messages.read_text())

    def test_a_restart_that_loses_nothing_disturbs_nobody(self):
        self.begin_server()
        readers = self.back_up_and_go_on(["grown", "trimmed"])
        self.server.kill()
        for topic in "grown", "trimmed":
            run(WALRUS, "-D", self.server.data, "produce", topic, input="new\n")
        run(WALRUS, "-D", self.server.data, "trim", "trimmed", 1 + LOST)
        self.server.start()
        self.assert_goes_on(readers, "new")

    def test_programs_that_wait(self):
        self.begin_server()
        mount = self.remote.mount
        self.server.walrus("topic", "create", "--partitions", len(NEW_COUNTS), "parts")
        counts = {f"parts/{index}": count for index, count in enumerate(NEW_COUNTS.values())} | {"t": 1}
        self.server.walrus("group", "create", "file", "command", "work", "peek")
        self.append("old", dict.fromkeys(counts, 1))
        self.server.walrus("backup", self.copy)
        follower = Program(self.cluster, "sh", "-c", f"exec <{mount}/.follow/t; echo open; exec cat")
        follower.await_text("open")
        failing = [follower, Program(self.cluster, "tail", "-s", "0.1", "-f", mount / "t")]
        by_cursor = [Program(self.cluster, "cat", mount / ".consume/@file/t"),
                     Program(self.cluster, "sh", "-c", f"exec 3<>{mount}/.work/@work/t; while read -r job <&3; "
                                                       "do echo ack >&3; echo $job; done")]
        commands = [self.command(*words, "--format", "%p %s\\n", "parts")
                    for words in (["tail", "-f"], ["consume", "--follow", "-g", "command"],
                                  ["consume", "--follow", "--peek", "-g", "peek"])]
        self.append("bad", dict.fromkeys(counts, LOST))
        last = numbered("bad", LOST).split()[-1]
        for program in failing + by_cursor:
            program.await_text(last)
        for program in commands:
            for index in range(len(NEW_COUNTS)):
                program.await_text(f"{index} {last}")

        self.restore(counts, keeps_sessions=True)
        for program in failing:
            program.await_error("Stale file handle")
        for program in by_cursor:
            program.await_text(numbered("new", 1))
        for program in commands:
            for index, count in enumerate(NEW_COUNTS.values()):
                for entry in numbered("new", count).split():
                    program.await_text(f"{index} {entry}")
        commands[0].await_error(NOTE)

    def test_cat_does_not_join_two_histories_in_silence(self):
        self.begin_server()
        self.append("old", {"t": 1})
        self.server.walrus("backup", self.copy)
        self.append("bad", {"t": 50_000})
        cat = subprocess.Popen([WALRUS, "-D", url_of(self.server.port), "--credential", credential(self.cluster), "cat",
                                "--json", "t"], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.cluster.callback(cat.kill)
        cat.stdout.readline()
        self.restore({"t": 50_000}, keeps_sessions=True)
        self.assertIn("gone back to an earlier state", cat.communicate()[1])
        self.assertNotEqual(cat.returncode, 0)


class Daemons(Case):
    def restart(self):
        run(WALRUS, "restart", self.remote.mount)

    def test_the_mark_outlives_a_restart(self):
        self.begin_server()
        readers = self.back_up_and_go_on(["t"])
        self.restart()
        self.restore({"t": 5})
        self.remote.mount.joinpath("t").stat()
        self.restart()
        self.assert_stale(readers)

    def test_and_a_crash_before_the_first_read_of_the_restored_server(self):
        self.begin_server("revive", "transport=plain")
        readers = self.back_up_and_go_on(["t"])
        self.restore({"t": 5})  # before the kill, or each new process would wait to close the files that it inherits
        keeper = self.remote.process.pid
        for child in run("pgrep", "-P", keeper).split():
            os.kill(int(child), signal.SIGKILL)
        wait_until(lambda: "has revived" in self.remote.messages(), "the mount is revived")
        self.assert_stale(readers)


class ClockCase(Case):
    def back_up_at(self, offset_seconds, topics, node_id=None):
        """restore() appends with the true time."""
        self.begin(*FLAGS if node_id else ())
        self.server = self.cluster.prepare(node_id)
        self.server.set_clock(offset_seconds)
        self.server.start()
        self.remote = RemoteMount(self.cluster, url_of(self.server.port))
        self.append("old", dict.fromkeys(topics, 1))
        self.server.walrus("backup", self.copy)


class Clocks(ClockCase):
    def test_new_entries_that_seem_older(self):
        self.back_up_at(0, NEW_COUNTS)
        self.server.set_clock(3600)
        readers = self.open_readers(self.remote.mount, NEW_COUNTS)
        tail = self.command("tail", "-f", "more")
        self.append("bad", dict.fromkeys(NEW_COUNTS, LOST))
        self.read_lost(readers)
        tail.await_text(numbered("bad", LOST))
        self.restore(NEW_COUNTS)
        self.assert_stale(readers)
        tail.await_text(numbered("new", 5))

    def test_files_among_the_lost_entries_fail_and_those_before_them_go_on(self):
        self.back_up_at(0, ["t"])
        self.server.set_clock(3600)
        among = self.open_readers(self.remote.mount, ["t"])
        before = self.open(self.remote.mount / "t")
        for reader in before, *among.values():
            read_to_end(reader)
        self.append("bad", {"t": 20})
        wait_until(lambda: "bad" in run("cat", self.remote.mount / "t"), "the mount has the entries")
        for reader in among.values():
            self.assertTrue(os.read(reader, len(numbered("bad", 1))))
        os.lseek(before, 0, os.SEEK_END)  # so that the file has seen the lost entries
        os.lseek(before, len(numbered("old", 1)), os.SEEK_SET)
        run(WALRUS, "restart", self.remote.mount)
        self.restore({"t": 5})
        self.assert_stale(among)
        self.assertEqual(read_to_end(before), numbered("new", 5))

    def test_a_command_among_the_lost_entries_goes_back(self):
        self.back_up_at(0, ["t"])
        self.server.set_clock(3600)
        self.append("bad", {"t": 50_000})
        peek = subprocess.Popen([WALRUS, "-D", url_of(self.server.port), "--credential", credential(self.cluster),
                                 "consume", "--peek", "--json", "t"], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                text=True)
        self.cluster.callback(peek.kill)
        peek.stdout.readline()
        self.restore({"t": 40_000}, keeps_sessions=True)
        output, messages = peek.communicate()
        self.assertIn(NOTE, messages)
        self.assertEqual(output.count("new"), 40_000)

    def test_commands_go_back_to_the_first_new_entry(self):
        self.back_up_at(0, ["t"])
        self.server.set_clock(3600)
        commands = [self.command("tail", "-f", "t"), self.command("consume", "--peek", "--follow", "t")]
        for prefix in "bad", "worse":
            self.append(prefix, {"t": LOST})
            for program in commands:
                program.await_text(numbered(prefix, LOST))
        self.restore({"t": 1}, keeps_sessions=True)
        self.append("last", {"t": 1})
        for program in commands:
            program.await_text("last")
            self.assertEqual(program.output.read_text().split(numbered("worse", LOST))[1],
                             numbered("new", 1) + numbered("last", 1))

    def test_a_tail_that_began_among_the_lost_entries_starts_again(self):
        self.back_up_at(0, ["t"])
        self.server.set_clock(3600)
        self.append("bad", {"t": LOST})
        tail = self.command("tail", "-f", "-n", 1, "t")
        tail.await_text("bad")
        self.restore({"t": 1})
        self.append("last", {"t": 1})
        tail.await_text(numbered("old", 1) + numbered("new", 1) + numbered("last", 1))
        tail.await_error("may be before the first new entry")

    def test_entries_are_lost_while_the_clock_is_behind(self):
        self.back_up_at(3600, ["t"])
        self.server.stop()
        run(WALRUS, "-D", self.server.data, "produce", "t", input=numbered("bad", LOST))
        self.server.start()
        readers = self.open_readers(self.remote.mount, ["t"])
        for reader in readers.values():
            read_to_end(reader)
        self.restore({"t": 5})
        self.assert_stale(readers)

    def test_a_cluster_loses_entries_while_its_clocks_are_behind(self):
        self.back_up_at(3600, ["t"], node_id=1)
        self.server.stop()
        self.server.set_clock(0)
        self.server.start()
        readers = self.open_readers(self.remote.mount, ["t"])
        self.append("bad", {"t": LOST})
        self.read_lost(readers)
        self.restore({})
        self.append("new", {"t": 5})
        wait_until(lambda: "new" in run("cat", self.remote.mount / "t"), "the mount has the entries")
        self.assert_stale(readers)


class Clusters(Case):
    def test_a_restored_cluster(self):
        self.begin_server(node_id=1)
        readers = self.back_up_and_go_on(["t"])
        self.restore({"t": 5})
        self.assert_stale(readers)

    def test_a_restored_shard_under_a_node(self):
        self.begin(*FLAGS)
        nodes = self.cluster.found(2)
        status = convert(self.cluster, 2, "--copies", 1)
        self.server, holder = sorted(nodes, key=lambda node: node.id == status["shards"][1]["leader"])
        topic = name_on_each_shard(self.server, "t")[2]
        self.remote = self.server
        tail = Program(self.cluster, WALRUS, "-D", self.server.data, "tail", "-f", topic)
        readers = self.back_up_and_go_on([topic])
        idle = self.open_readers(self.server.mount, [topic])
        for reader in idle.values():
            read_to_end(reader)
        tail.await_text(numbered("bad", LOST))
        holder.kill()
        shutil.rmtree(holder.data / ".shard-2")
        (holder.data / ".shard-2").mkdir()
        run("cp", "-a", self.copy / "shard-2", holder.data / ".shard-2" / "log")
        holder.start()
        await_balanced(self.cluster)
        insist(self.server, "produce", topic, input=numbered("new", 5))
        self.assert_stale(readers)
        tail.await_text(numbered("new", 5))

        # A move keeps the history. But the files that have not read since the restore now reach the node's own copy.
        fresh = self.open_readers(self.server.mount, [topic])
        self.server.walrus("cluster", "drain", holder.id)
        insist(self.server, "produce", topic, input="moved\n")
        self.assert_goes_on(fresh, "moved")
        self.assert_stale(idle)


if __name__ == "__main__":
    run_tests()
