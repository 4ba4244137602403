#!/usr/bin/env python3
"""Workers keep their jobs when a shard moves, and keep waiting while it is down."""
import os
import subprocess
import unittest

from sharded import FLAGS, await_balanced, convert, holders, insist, node_of
from support.checks import wait_until
from support.nodes import Cluster
from support.programs import numbered, run_tests

HELD_COUNT = 6


class Command:
    """A command in the background, whose output and messages go to files."""

    def __init__(self, node, name, *words):
        self.name = name
        self.output_path, self.messages_path = (node.data.parent / f"{name}.{kind}" for kind in ("out", "err"))
        with self.output_path.open("w") as output, self.messages_path.open("w") as messages:
            self.process = subprocess.Popen([str(word) for word in words], stdout=output, stderr=messages)
        node.cluster.callback(self.process.wait)
        node.cluster.callback(self.process.kill)

    def output(self):
        return self.output_path.read_text()

    def messages(self):
        return self.messages_path.read_text()

    def await_text(self, read, text):
        wait_until(lambda: text in read() or self.process.poll() is not None, f"{self.name} has written {text!r}")
        if self.process.poll() is not None:
            raise AssertionError(f"{self.name} has ended: {self.messages()}")


def start_walrus(node, name, *words):
    return Command(node, name, node.program, "-D", node.data, *words)


class Moves(unittest.TestCase):
    def test_held_jobs_leave_a_node_and_come_back_with_their_shard(self):
        with Cluster(*FLAGS) as cluster:
            cluster.found(4)
            user, other, third = (node_of(cluster, number) for number in holders(convert(cluster, 1), 1))
            user.walrus("produce", "jobs", input=numbered("job", HELD_COUNT))
            queues = [os.open(user.mount / ".work" / "jobs", os.O_RDWR) for _ in range(HELD_COUNT)]
            for queue in queues:
                cluster.callback(os.close, queue)
            self.assertEqual(b"".join(os.read(queue, 100) for queue in queues).decode(), numbered("job", HELD_COUNT))
            rival = Command(other, "rival", "cat", other.mount / ".consume" / "jobs")
            user.walrus("produce", "side", input="start\n")
            user.walrus("group", "create", "worker", "reader", "busy")
            idlers = [start_walrus(user, "worker", "consume", "-g", "worker", "--follow", "--exec", "cat", "side"),
                      start_walrus(user, "tail", "tail", "-f", "side"),
                      Command(user, "reader", "cat", user.mount / ".consume" / "@reader" / "side")]
            go = user.data.parent / "go"
            busy = start_walrus(user, "busy", "consume", "-g", "busy", "-n", 1, "--exec",
                                f"cat; until [ -e {go} ]; do sleep 0.1; done; echo finished", "side")
            busy.await_text(busy.output, "start")

            def check_rival(text):
                """A job that was given back would come before the new one. Those who wait on the node go on."""
                other.walrus("produce", "side", input=text)
                for idler in idlers:
                    idler.await_text(idler.output, text)
                other.walrus("produce", "jobs", input=text)
                rival.await_text(rival.output, text)
                self.assertNotIn("job", rival.output())

            check_rival("before\n")
            other.walrus("cluster", "drain", user.id)
            self.assertNotIn(user.id, holders(await_balanced(cluster), 1))
            check_rival("away\n")
            self.assertEqual(os.write(queues.pop(), b"ack\n"), 4)
            other.walrus("cluster", "drain", user.id, "--cancel")
            other.walrus("cluster", "drain", third.id)
            self.assertIn(user.id, holders(await_balanced(cluster), 1))
            check_rival("back\n")
            self.assertEqual(os.write(queues.pop(), b"nack\n"), 5)
            rival.await_text(rival.output, "job")
            for queue in queues:
                self.assertEqual(os.write(queue, b"ack\n"), 4)
            self.assertEqual(rival.output().count("job"), 1)
            go.touch()
            wait_until(lambda: busy.process.poll() is not None, "the busy worker has ended")
            self.assertEqual((busy.output(), busy.messages()), ("start\nfinished\n", ""))
            for idler in idlers:
                self.assertEqual((idler.output(), idler.messages()), ("start\nbefore\naway\nback\n", ""))


class Outage(unittest.TestCase):
    def test_those_who_wait_outlast_a_shard_without_a_majority(self):
        with Cluster("--election-timeout", "500ms") as cluster:
            cluster.found()
            home = node_of(cluster, *holders(convert(cluster, 1, "--copies", 1), 1))
            user = next(node for node in cluster.nodes if node is not home)
            insist(user, "topic", "create", "--retention", "all", "t", done="exists")
            insist(user, "group", "create", "served", "worker", "printer", "busy", "queue", done="exists")
            files = [Command(user, "queue", "cat", user.mount / ".consume" / "@queue" / "t"),
                     Command(user, "follower", "cat", user.mount / ".follow" / "t")]
            wait_until(lambda: insist(user, "produce", "t", input="before\n") or files[1].output(), "all follow")
            # A read that is taking an entry fails in an outage, on any node. This one must be idle by then.
            # SIGSTOP ends that: it interrupts the read, and cat begins a new one when it continues.
            wait_until(lambda: files[0].output() == user.walrus("cat", "t") and
                       int(user.walrus("cursor", "get", "-g", "queue", "t")) == files[0].output().count("\n"),
                       "the queue is consumed")
            go = user.data.parent / "go"
            commands = [
                start_walrus(user, "served", "consume", "-g", "served", "--follow", "--served", "--exec", "cat", "t"),
                start_walrus(user, "worker", "consume", "-g", "worker", "--follow", "--exec", "cat", "t"),
                start_walrus(user, "printer", "consume", "-g", "printer", "--follow", "--served", "t"),
                start_walrus(user, "peeker", "consume", "--follow", "--peek", "t"),
                start_walrus(user, "tail", "tail", "-f", "t"),
                start_walrus(user, "busy", "consume", "-g", "busy", "--follow", "--served", "--exec",
                             f"cat; until [ -e {go} ]; do sleep 0.1; done", "t")]
            for command in commands + files:
                command.await_text(command.output, "before")
            home.kill()
            go.touch()
            commands.append(start_walrus(user, "late-tail", "tail", "-f", "t"))
            for command in commands:
                command.await_text(command.messages, "waiting")
            home.start()
            insist(user, "produce", "t", input="after\n")
            for command in commands + files:
                command.await_text(command.output, "after")


if __name__ == "__main__":
    run_tests()
