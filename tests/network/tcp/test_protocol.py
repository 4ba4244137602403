#!/usr/bin/env python3
"""The TCP protocol of `walrus serve`, byte for byte, and walrus-cli. WALRUS and WALRUS_CLI name the programs."""
import collections
import contextlib
import itertools
import json
import os
import pty
import random
import re
import select
import signal
import socket
import struct
import subprocess
import unittest

from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import SEED, WALRUS, reserve_port, run_tests

WALRUS_CLI = os.environ["WALRUS_CLI"]


def frame(request):
    return struct.pack("<I", len(request)) + request


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS)
        self.input = self.socket.makefile("rb")

    def reply(self):
        """Returns None when the server has closed the connection."""
        head = self.input.read(4)
        return self.input.read(struct.unpack("<I", head)[0]) if head else None

    def ask(self, request):
        self.socket.sendall(frame(request))
        return self.reply()

    def close(self):
        self.input.close()
        self.socket.close()


class ServerCase(unittest.TestCase):
    """One server for all tests of a class. Each test uses topics of its own."""
    flags = ()

    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster(has_mounts=False, WALRUS_MAX_SEGMENT_ENTRIES="10", RUST_LOG="info"))
        cls.work = cluster.root
        cls.server = cluster.prepare_single(*cls.flags)
        cls.server.port = 0  # the server chooses one, and announces it
        cls.server.start("--log-file", cls.server.log)
        cls.addClassCleanup(cls.server.stop)
        announced = re.compile(r"listening for clients on 127\.0\.0\.1:(\d+)\n")
        cls.port = int(wait_until(lambda: announced.search(cls.server.messages()), "the server names its port")[1])

    def connect(self):
        client = Client(self.port)
        self.addCleanup(client.close)
        return client

    def expect(self, client, *exchanges):
        for request, reply in exchanges:
            self.assertEqual(client.ask(request), reply, request[:50])

    def walrus(self, *arguments, stdin=b""):
        return subprocess.run([WALRUS, "-D", self.server.data, *arguments], input=stdin, stdout=subprocess.PIPE,
                              check=True).stdout


class Protocol(ServerCase):
    def test_exact_bytes(self):
        client = self.connect()
        client.socket.sendall(b"\x0a\0\0\0REGISTER a" b"\x08\0\0\0PUT a hi" b"\x05\0\0\0GET a" b"\x05\0\0\0GET a")
        client.socket.shutdown(socket.SHUT_WR)
        self.assertEqual(client.input.read(), b"\x02\0\0\0OK" b"\x02\0\0\0OK" b"\x05\0\0\0OK hi" b"\x05\0\0\0EMPTY")

    def test_errors_keep_the_connection(self):
        self.expect(self.connect(),
                    (b"REGISTER", b"ERR REGISTER requires a topic"),
                    (b"REGISTER  ", b"ERR REGISTER requires a topic"),
                    (b"PUT", b"ERR PUT requires a topic"),
                    (b"PUT none", b"ERR PUT requires a payload"),
                    (b"PUT none  \n", b"ERR PUT requires a payload"),
                    (b"PUT none x", b"ERR unknown topic none"),
                    (b"GET", b"ERR GET requires a topic"),
                    (b"GET none", b"ERR unknown topic none"),
                    (b"GET ../none", b"ERR unknown topic ../none"),
                    (b"GET " + b"n" * 2000, b"ERR unknown topic " + b"n" * 2000),
                    (b"STATE", b"ERR STATE requires a topic"),
                    (b"STATE none", b"ERR unknown topic none"),
                    (b"get none", b"ERR unknown command"),
                    (b" GET none", b"ERR unknown command"),
                    (b"\n", b"ERR unknown command"),
                    (b"PUT none \xff", b"ERR invalid utf-8"),
                    (b"PUT none \xc0\xaf", b"ERR invalid utf-8"),
                    (b"PUT none \xed\xa0\x80", b"ERR invalid utf-8"),
                    (b"", b"ERR invalid frame length"),
                    (b"REGISTER b", b"OK"),
                    (b"REGISTER b", b"OK"))

    def test_invalid_names_create_nothing(self):
        client = self.connect()
        for name in (b".hidden", b"../up", b"nul\0led", b"n" * 1024):
            self.assertRegex(client.ask(b"REGISTER " + name), b"^ERR ")
        self.assertEqual(client.ask(b"GET nul"), b"ERR unknown topic nul")

    def test_payload_is_everything_after_the_second_space(self):
        client = self.connect()
        client.ask(b"REGISTER c/d")
        largest = b"x" * (65536 - len(b"PUT c/d "))
        for sent, stored in ((b" two  words\nline \t\r\n", b" two  words\nline"), ("ä€\u3000".encode(), "ä€".encode()),
                             (b"nul\0led", b"nul\0led"), (largest, largest)):
            self.expect(client, (b"PUT c/d " + sent, b"OK"), (b"GET c/d", b"OK " + stored))

    def test_oversized_frame_ends_the_connection(self):
        for length in (65537, 0xffffffff):
            client = self.connect()
            client.socket.sendall(frame(b"REGISTER e") + struct.pack("<I", length) + frame(b"PUT e smuggled"))
            self.assertEqual([client.reply() for _ in range(3)], [b"OK", b"ERR invalid frame length", None])
        self.assertEqual(self.connect().ask(b"GET e"), b"EMPTY")

    def test_pipelined_requests_keep_their_order(self):
        client = self.connect()
        numbers = [b"%d" % i for i in range(2500)]
        requests = [b"PUT f early", b"REGISTER f"] + [b"PUT f " + n for n in numbers] + [b"PUT none x", b"GET f"]
        client.socket.sendall(b"".join(map(frame, requests)))
        self.assertEqual([client.reply() for _ in requests],
                         [b"ERR unknown topic f"] + [b"OK"] * 2501 + [b"ERR unknown topic none", b"OK 0"])
        self.assertEqual(self.walrus("cat", "f").split(), numbers)

    def test_pipelined_gets_consume_one_entry_each(self):
        """They are more than one read takes, and some of the entries are larger than the replies of one send."""
        entries = [b"%d" % i + b"x" * (300000 if i % 1000 in (7, 8) else i % 5) for i in range(4500)]
        self.walrus("produce", "joined", stdin=b"\n".join(entries))
        client = self.connect()
        client.socket.sendall(frame(b"GET joined") * 4400 + frame(b"GET nosuch") * 2)
        self.assertEqual([client.reply() for _ in range(4402)],
                         [b"OK " + entry for entry in entries[:4400]] + [b"ERR unknown topic nosuch"] * 2)
        self.assertEqual(self.walrus("consume", "-n", "1", "joined").strip(), entries[4400])
        client.socket.sendall(frame(b"GET joined") * 102 + frame(b"PUT joined late") + frame(b"GET joined") * 2)
        self.assertEqual([client.reply() for _ in range(105)],
                         [b"OK " + entry for entry in entries[4401:]] + [b"EMPTY"] * 3 + [b"OK", b"OK late", b"EMPTY"])

    def test_pipelined_requests_reach_their_own_topics(self):
        """The names have equal lengths, are prefixes of each other, and are more than a session keeps open."""
        names = [b"pa", b"pb", b"qa", b"pA", b"p", b"paa", b"pab"] + [b"many/%02d" % i for i in range(20)]
        choices = random.Random(SEED)
        queues = {name: collections.deque() for name in names}
        exchanges = [(b"REGISTER " + name, b"OK") for name in names]

        def put(name):
            queues[name].append(b"%d" % len(exchanges))
            exchanges.append((b"PUT %s %s" % (name, queues[name][-1]), b"OK"))

        def get(name):
            exchanges.append((b"GET " + name, b"OK " + queues[name].popleft() if queues[name] else b"EMPTY"))

        for pair in itertools.permutations(names[:7], 2):
            for name in pair:
                put(name)
        for _ in range(200):
            name = choices.choice(names)
            choices.choice((put, put, get))(name)
            exchanges += [(b"PUT pz lost", b"ERR unknown topic pz")] * choices.choice((0, 0, 0, 2))
        for name in names:
            for _ in range(len(queues[name]) + 1):
                get(name)
        client = self.connect()
        client.socket.sendall(b"".join(frame(request) for request, _ in exchanges))
        self.assertEqual([(request, client.reply()) for request, _ in exchanges], exchanges)

    def test_request_may_arrive_byte_by_byte(self):
        client, other = self.connect(), self.connect()
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in frame(b"REGISTER g"):
            self.assertEqual(other.ask(b"GET g"), b"ERR unknown topic g")
            client.socket.sendall(bytes([byte]))
        self.assertEqual(client.reply(), b"OK")

    def test_clients_share_the_default_group_with_the_command_line(self):
        first, second = self.connect(), self.connect()
        self.walrus("produce", "h", stdin=b"1\n2\nbad\xff\n4\n")
        self.expect(first, (b"GET h", b"OK 1"))
        self.expect(second, (b"GET h", b"OK 2"), (b"GET h", b"OK bad\xef\xbf\xbd"))
        self.assertEqual(self.walrus("consume", "h"), b"4\n")
        self.expect(first, (b"GET h", b"EMPTY"))

    def test_topic_that_was_replaced(self):
        client = self.connect()
        self.expect(client, (b"REGISTER i", b"OK"), (b"PUT i 1", b"OK"), (b"PUT i 2", b"OK"), (b"GET i", b"OK 1"))
        self.walrus("topic", "rm", "i")
        self.expect(client, (b"GET i", b"ERR unknown topic i"), (b"PUT i 3", b"ERR unknown topic i"),
                    (b"REGISTER i", b"OK"), (b"PUT i 4", b"OK"), (b"GET i", b"OK 4"))

    def test_state(self):
        self.walrus("produce", "j", stdin=b"x\n" * 20)
        self.expect(self.connect(), (b"STATE j", b'{"current_segment":3,"leader_node":1,"last_sealed_entry_offset":20,'
                                     b'"sealed_segments":{"1":10,"2":10},"segment_leaders":{"1":1,"2":1,"3":1}}'))

    def test_metrics(self):
        reply = self.connect().ask(b"METRICS")
        self.assertTrue(reply.startswith(b'{\n  "running_state"'), reply)
        metrics = json.loads(reply)
        self.assertLessEqual({"id", "current_term", "vote", "last_log_index", "last_applied", "snapshot", "purged",
                              "millis_since_quorum_ack", "last_quorum_acked", "heartbeat"}, set(metrics))
        self.assertEqual((metrics["state"], metrics["current_leader"], list(metrics["replication"])),
                         ("Leader", 1, ["1"]))
        self.assertEqual(metrics["membership_config"]["membership"]["configs"], [[1]])


class ProtocolOfANode(Protocol):
    @classmethod
    def setUpClass(cls):
        cls.flags = ("--node-id", "1", "--raft-port", reserve_port())
        super().setUpClass()


class IdleTimeout(ServerCase):
    flags = ("--idle-timeout", "300ms")

    def test_idle_client(self):
        client = self.connect()
        self.assertRegex(client.reply(), b"^ERR .*--idle-timeout")
        self.assertIsNone(client.reply())


class RequestTimeout(ServerCase):
    flags = ("--request-timeout", "300ms")

    def test_unfinished_request(self):
        client = self.connect()
        client.socket.sendall(frame(b"REGISTER unfinished")[:-1])
        self.assertRegex(client.reply(), b"^ERR ")
        self.assertIsNone(client.reply())
        self.assertEqual(self.walrus("topic", "ls").count(b"unfinishe"), 0)

    def test_trickling_request(self):
        client = self.connect()
        client.socket.sendall(struct.pack("<I", 65536))
        for _ in range(PATIENCE_SECONDS * 20):
            if select.select([client.socket], [], [], 0.05)[0]:
                return
            with contextlib.suppress(ConnectionError):  # the server may have closed the connection just now
                client.socket.sendall(b"x")
        self.fail("each byte gave the request more time")

    def test_client_that_reads_no_replies(self):
        client = self.connect()
        with self.assertRaises((BrokenPipeError, ConnectionResetError)):
            while True:
                client.socket.sendall(frame(b"GET " + b"n" * 60000))


class ConnectionLimit(ServerCase):
    flags = ("--max-connections", "2")

    def test_third_client_waits_for_a_place(self):
        first, second = self.connect(), self.connect()
        self.expect(first, (b"REGISTER t", b"OK"))
        self.expect(second, (b"GET t", b"EMPTY"))
        self.assertRegex(self.connect().reply(), b"^ERR too many connections .*--max-connections")
        self.expect(first, (b"GET t", b"EMPTY"))
        second.close()

        def is_served():
            client = Client(self.port)
            try:
                return client.ask(b"GET t") == b"EMPTY"
            except ConnectionError:
                return False
            finally:
                client.close()
        wait_until(is_served, "the third client is served")


class CommandLine(ServerCase):
    def cli(self, *arguments, stdin=b"", port=None):
        done = subprocess.run([WALRUS_CLI, "--addr", f"127.0.0.1:{port or self.port}", *arguments], input=stdin,
                              capture_output=True, timeout=PATIENCE_SECONDS)
        return done.returncode, done.stdout, done.stderr

    def test_subcommands(self):
        self.assertEqual(self.cli("register", "a"), (0, b"", b""))
        self.assertEqual(self.cli("put", "a", "ERR two words"), (0, b"", b""))
        self.assertEqual(self.cli("get", "a"), (0, b"ERR two words\n", b""))
        self.assertEqual(self.cli("get", "a"), (0, b"EMPTY\n", b""))
        self.assertEqual(json.loads(self.cli("state", "a")[1])["current_segment"], 1)
        self.assertEqual(json.loads(self.cli("metrics")[1])["state"], "Leader")

    def test_errors_exit_with_1(self):
        self.assertEqual(self.cli("get", "none"), (1, b"", b"ERR unknown topic none\n"))
        with socket.socket() as deaf:
            deaf.bind(("127.0.0.1", 0))
            failures = [self.cli("metrics", port=deaf.getsockname()[1])]
        self.assertRegex(failures[0][2], b"Connection refused; --addr .* 8080")
        failures += [self.cli(*arguments) for arguments in
                     (["frobnicate"], ["put", "a"], ["put", "a b", "c"], ["put", "a", "x" * 70000])]
        for status, output, message in failures:
            self.assertEqual((status, output), (1, b""))
            self.assertIn(b"walrus-cli: ", message)

    def test_script(self):
        self.assertEqual(self.cli(stdin=b"\xef\xbb\xbfREGISTER b\r\n\nPUT b 1\nGET b\nquit\nPUT b 2\n"),
                         (0, b"OK\nOK\nOK 1\n", b""))
        self.assertEqual(self.cli("repl", stdin=b"nonsense\nGET b"), (1, b"EMPTY\n", b"ERR unknown command\n"))

    def test_terminal(self):
        self.walrus("produce", "c", stdin=b"red\x1b[31m\n")
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        shell = subprocess.Popen([WALRUS_CLI, "--addr", f"127.0.0.1:{self.port}"], stdin=terminal, stdout=terminal,
                                 stderr=terminal, env={**os.environ, "HOME": str(self.work), "TERM": "dumb"},
                                 start_new_session=True)
        os.close(terminal)
        self.addCleanup(shell.kill)

        def read_until(pattern):
            shown = b""
            while not re.search(pattern, shown, re.S):
                self.assertTrue(select.select([screen], [], [], PATIENCE_SECONDS)[0], shown)
                shown += os.read(screen, 1000)
            return shown
        read_until(b"walrus> ")
        os.write(screen, b"GET c\n")
        self.assertNotIn(b"\x1b[31m", read_until(b"OK red.*walrus> "))
        shell.send_signal(signal.SIGINT)
        self.assertEqual(shell.wait(PATIENCE_SECONDS), 0)


if __name__ == "__main__":
    if os.environ.get("WALRUS_HAS_CLUSTER") != "1":
        del ProtocolOfANode
    run_tests(needs_fuse=False)
