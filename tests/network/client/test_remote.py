#!/usr/bin/env python3
"""Remote mounts and `walrus -D walrus://...` against real servers. WALRUS_TEST_DELAY_MS delays every round trip."""
import concurrent.futures
import contextlib
import errno
import functools
import itertools
import json
import os
import pathlib
import select
import signal
import subprocess
import sys
import time
import unittest
import unittest.mock

from proxy import Proxy
from released import require_release
from sharded import convert, insist, name_on_each_shard
from support.checks import PATIENCE_SECONDS, wait_until
from support.nodes import Cluster
from support.programs import WALRUS, faketime_library, numbered, run, run_tests
from support.remote_mount import RemoteMount, credential, url_of

APPEND = os.O_WRONLY | os.O_APPEND
DELAY_SECONDS = int(os.environ.get("WALRUS_TEST_DELAY_MS", 0)) / 2000


def is_blocked(process):
    """True once the process sleeps in a call on a FUSE file system."""
    place = pathlib.Path(f"/proc/{process.pid}/wchan").read_text()
    return "request_wait_answer" in place


class Case(unittest.TestCase):
    def begin(self, *flags):
        self.files = self.enterContext(contextlib.ExitStack())  # closed after the mounts, so that no close waits
        self.pool = concurrent.futures.ThreadPoolExecutor(8)
        self.addCleanup(self.pool.shutdown)
        self.cluster = self.enterContext(Cluster(*flags))
        self.cluster.flags += ["--cluster-key", self.cluster.key()]

    def proxy(self, node):
        return self.cluster.enter_context(Proxy(node.port, DELAY_SECONDS))

    def open(self, path, flags):
        descriptor = os.open(path, flags)
        self.files.callback(os.closerange, descriptor, descriptor + 1)
        return descriptor

    def start(self, *command, **options):
        process = subprocess.Popen([str(word) for word in command], **options)
        self.cluster.callback(process.kill)
        return process

    def check_commands_through_mount(self, url, pairs):
        """A credential without `admin` may create topics, but not change their settings or mode afterwards."""
        remote = RemoteMount(self.cluster, url, credential_file=credential(self.cluster, "writer", "read,write"))
        walrus = [WALRUS, "-D", remote.mount]
        for source, target in pairs:
            for line in "1\n", "2\n":
                run(*walrus, "produce", source, input=line)
                run(*walrus, "pipe", source, target, "cat")
            output, record = remote.mount / target, remote.mount / f"pipe:{source}:{target}.record"
            wait_until(lambda: output.read_text() == "1\n2\n" and "binding=1" in record.read_text(),
                       "the results and the record arrive on their shards")
            run(*walrus, "pipe", source, target, "sed", "s/1/x/", accepted=[64])
        remote.stop()

    def assert_fails(self, number, call, *arguments):
        with self.assertRaises(OSError) as caught:
            call(*arguments)
        self.assertEqual(errno.errorcode[caught.exception.errno], errno.errorcode[number])


class Served(Case):
    server_flags = ()

    def setUp(self):
        self.begin(*self.server_flags)
        self.server = self.cluster.prepare_single()
        self.cluster.nodes.append(self.server)
        self.server.start()
        self.way = self.proxy(self.server)
        self.url = url_of(self.way.port)

    def words(self, *words, rights="read,write,admin"):
        path = credential(self.cluster, rights.replace(",", "-"), rights)
        return [WALRUS, "-D", self.url, "--credential", path, *words]

    def walrus(self, *words, rights="read,write,admin", **options):
        return run(*self.words(*words, rights=rights), **options)


class Single(Served):
    def test_commands(self):
        self.walrus("produce", "t", input=numbered("a", 3000))
        self.assertEqual(self.walrus("cat", "t"), numbered("a", 3000))
        self.assertEqual(self.walrus("consume", "-n", "2", "t"), numbered("a", 2))
        self.assertEqual(self.walrus("consume", "-n", "1", "--exec", "cat", "t").strip(), "a-002")
        self.assertEqual((self.server.mount / ".cursor" / "t").read_text(), "3\n")
        self.assertEqual(self.walrus("topic", "ls"), self.server.walrus("topic", "ls"))
        follower = self.start(*self.words("tail", "-f", "-n", "1", "t"), stdout=subprocess.PIPE)
        self.assertEqual(follower.stdout.readline(), b"a-2999\n")
        self.server.walrus("produce", "t", input="new\n")
        self.assertEqual(follower.stdout.readline(), b"new\n")
        self.walrus("backup", "--verify", self.cluster.root / "copy")
        self.assertEqual(run(WALRUS, "-D", self.cluster.root / "copy", "cat", "t"), self.server.walrus("cat", "t"))

    def test_mistakes_have_their_exit_codes(self):
        good = ["--credential", credential(self.cluster)]
        foreign = self.cluster.root / "foreign"
        foreign.touch(0o600)
        foreign.write_text(run(WALRUS, "credential", "create", "x", "--cluster-key", self.cluster.key("other"),
                               "--rights", "read"))
        mount = self.cluster.root / "unused"
        mount.mkdir()
        for code, url, options in ((64, self.url, []), (64, "walrus://", good), (64, f"{self.url},x", good),
                                   (64, f"{self.url}/t", good), (64, self.url, [*good, "--remote-timeout", "x"]),
                                   (64, self.url, [*good, "-k", "x"]), (66, self.url, ["--credential", "missing"]),
                                   (77, self.url, ["--credential", foreign]),
                                   (69, url_of(self.cluster.reserve_port()), good)):
            for command in (["topic", "ls"], ["mount", mount]):
                run(WALRUS, "-D", url, *options, *command, accepted=[code], cwd=mount)
        run(WALRUS, "-D", f"{self.url},", *good, "topic", "ls")  # a list may end with a comma
        self.walrus("check", accepted=[64])
        self.walrus("produce", "t", input="x\n", rights="read", accepted=[77])
        self.assertEqual(os.listdir(mount), [])

    def test_an_empty_topic_needs_the_right_to_read(self):
        self.walrus("topic", "create", "empty")
        self.walrus("topic", "create", "--partitions", "2", "parts")
        self.walrus("produce", "trimmed", input="x\n")
        self.walrus("trim", "trimmed", "1")
        for topic in "empty", "parts", "trimmed":
            for command in ["cat"], ["cat", "-o", "-2"], ["tail"]:
                self.walrus(*command, topic, rights="write", accepted=[77])
                self.assertEqual(self.walrus(*command, topic, rights="read"), "")
        self.walrus("tail", "-f", "empty", rights="write", accepted=[77])

    def test_large_reads_and_writes(self):
        remote = RemoteMount(self.cluster, self.url)
        text = b"".join(b"%d %s\n" % (n, b"x" * (n % 997 if n % 5_000 != 2 else 1_200_000)) for n in range(9_000))
        (remote.mount / "t").write_bytes(text)
        self.assertTrue((self.server.mount / "t").read_bytes() == text)
        for size in (100_000, 1 << 19, 1 << 20):
            descriptor = self.open(remote.mount / "t", os.O_RDONLY)
            self.assertTrue(b"".join(iter(lambda: os.read(descriptor, size), b"")) == text)
            for offset in (size, 2 * size, 3 * size, 77, 77 + size, len(text) - 5):
                self.assertTrue(os.pread(descriptor, size, offset) == text[offset:offset + size])
        remote.stop()

    def test_commands_create_topics_through_a_mount(self):
        self.check_commands_through_mount(self.url, [("in", "out")])

    def test_an_append_takes_three_round_trips(self):
        remote = RemoteMount(self.cluster, self.url)
        (remote.mount / "t").write_text("first\n")
        first, second = remote.figure("requests"), remote.figure("requests")
        run("sh", "-c", 'for i in $(seq 50); do echo "$i" >>"$0"; done', remote.mount / "t")
        self.assertLessEqual(remote.figure("requests") - second - (second - first), 3 * 50 + 10)
        remote.stop()

    def test_a_creation_succeeds_while_another_client_creates_and_rotates_the_topic(self):
        """The other client's topic has the name during one or two requests of the open, at each place in turn."""
        remote = RemoteMount(self.cluster, self.url)
        for first, count in itertools.product(range(6), (1, 2)):
            path = self.server.mount / f"t-{first}-{count}"
            steps = {first: path.touch, first + count: functools.partial(path.rename, f"{path}.1")}
            remote.mount.stat()
            self.way.before_request = lambda steps=steps, turn=itertools.count(): steps.get(next(turn), lambda: None)()
            descriptor = os.open(remote.mount / path.name, APPEND | os.O_CREAT)
            self.way.before_request = lambda: None
            os.write(descriptor, b"line\n")
            os.close(descriptor)
            self.assertEqual("".join(each.read_text() for each in path.parent.glob(f"{path.name}*")), "line\n")
        remote.stop()

    def test_followers_share_one_connection(self):
        remote = RemoteMount(self.cluster, self.url)
        (remote.mount / "t").touch()
        followers = [self.open(remote.mount / ".follow" / "t", os.O_RDONLY) for _ in range(200)]
        waiting = select.poll()
        waiting.register(followers[0], select.POLLIN)
        self.assertEqual(waiting.poll(0), [])
        self.server.walrus("produce", "t", input="news\n")
        self.assertTrue(waiting.poll(1000 * PATIENCE_SECONDS))
        self.assertEqual({os.read(descriptor, 100) for descriptor in followers}, {b"news\n"})
        self.assertEqual(remote.figure("connections"), 1)
        remote.stop()

    def test_calls_wait_for_a_restart_and_can_be_interrupted(self):
        remote = RemoteMount(self.cluster, self.url)
        (remote.mount / "t").write_text("before\n")
        writer = self.open(remote.mount / "t", APPEND)
        reader = self.open(remote.mount / "t", os.O_RDONLY)
        following = self.pool.submit(os.read, self.open(remote.mount / ".follow" / "t", os.O_RDONLY), 100)
        self.server.kill()
        wait_until(lambda: "lost" in remote.messages(), "the mount notices")
        writing = self.pool.submit(os.write, writer, b"during\n")
        stuck = [self.start("head", "-c", "7", stdin=reader)]
        stuck += [self.start("stat", remote.mount / f"name-{n}") for n in range(40)]  # more than a pool holds
        wait_until(lambda: all(map(is_blocked, stuck)), "the callers wait")
        for process in reversed(stuck):
            process.terminate()
            self.assertEqual(process.wait(PATIENCE_SECONDS), -signal.SIGTERM)
        self.assertFalse(writing.done())
        self.server.start()
        self.assertEqual(writing.result(PATIENCE_SECONDS), 7)
        self.assertEqual(following.result(PATIENCE_SECONDS), b"during\n")
        self.assertEqual(os.read(reader, 100), b"before\nduring\n")
        self.server.kill()
        remote.stop()

    def test_a_timeout_fails_calls_and_an_unsent_write_is_dropped(self):
        remote = RemoteMount(self.cluster, self.url, "remote_timeout=2s")
        (remote.mount / "t").write_text("before\n")
        writer = self.open(remote.mount / "t", APPEND)
        worker = self.open(remote.mount / ".consume" / "t", os.O_RDWR)
        os.read(worker, 100)
        self.server.kill()
        wait_until(lambda: "lost" in remote.messages(), "the mount notices")
        self.assert_fails(errno.ETIMEDOUT, os.write, writer, b"lost\n")
        self.assert_fails(errno.ETIMEDOUT, os.write, worker, b"nack\n")
        self.assert_fails(errno.EINVAL, os.write, worker, b"ack\n")
        self.server.start()
        wait_until(lambda: "connected to" in remote.messages(), "the mount is back")
        os.write(writer, b"after\n")
        self.assertEqual((remote.mount / "t").read_text(), "before\nafter\n")

    def test_an_interrupted_commit_is_not_repeated(self):
        remote = RemoteMount(self.cluster, self.url)
        program = """import os, signal, sys
signal.signal(signal.SIGHUP, lambda *_: None)
batch = os.open(sys.argv[1], os.O_WRONLY)
os.write(batch, b"t\\tstaged\\n")
print(flush=True)
input()
try:
    os.write(batch, b"COMMIT\\n")
except OSError as error:
    sys.exit(error.errno)"""
        writer = self.start(sys.executable, "-c", program, remote.mount / ".batch", stdin=subprocess.PIPE,
                            stdout=subprocess.PIPE, bufsize=0)
        writer.stdout.readline()
        self.server.kill()
        wait_until(lambda: "lost" in remote.messages(), "the mount notices")
        writer.stdin.write(b"\n")
        wait_until(lambda: is_blocked(writer), "the commit waits")
        writer.send_signal(signal.SIGHUP)
        self.assertEqual(writer.wait(PATIENCE_SECONDS), errno.ETIMEDOUT)

    def test_an_append_is_applied_once_across_a_crash(self):
        remote = RemoteMount(self.cluster, self.url)
        (remote.mount / "t").write_text("before\n")
        writer = self.open(remote.mount / "t", APPEND)
        self.way.loses_replies = True
        writing = self.pool.submit(os.write, writer, b"once\n")
        wait_until(lambda: "once" in (self.server.mount / "t").read_text(), "the append is applied")
        self.server.kill()
        self.way.cut()
        self.server.start()
        self.assertEqual(writing.result(PATIENCE_SECONDS), 5)
        self.assertEqual((remote.mount / "t").read_text(), "before\nonce\n")

    def test_a_killed_writer_leaves_no_half_line_while_the_server_is_silent(self):
        remote = RemoteMount(self.cluster, self.url)
        script = "import sys; f = open(sys.argv[1], 'ab', 0); f.write(b'half'); print(flush=True); input()"
        writers = {}
        for topic in ("early", "late", "elsewhere"):
            (remote.mount / topic).write_text("whole\n")
            if topic == "early":
                (remote.mount / ".config" / topic).write_text("unfinished=drop\n")
            writers[topic] = self.start(sys.executable, "-c", script, remote.mount / topic, stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE)
            writers[topic].stdout.readline()
        (self.server.mount / ".config" / "elsewhere").write_text("unfinished=drop\n")
        (remote.mount / ".config" / "late").write_text("unfinished=drop\n")
        (remote.mount / "other").write_text("The pushes arrive before this is answered.\n")
        self.server.freeze()
        for writer in writers.values():
            writer.kill()
            writer.wait(PATIENCE_SECONDS)
        self.server.process.send_signal(signal.SIGCONT)
        remote.stop()
        self.assertEqual({topic: (self.server.mount / topic).read_text() for topic in writers},
                         dict.fromkeys(writers, "whole\n"))

    def test_revoking_ends_waiting_calls(self):
        remote = RemoteMount(self.cluster, self.url)
        (remote.mount / "t").touch()
        following = self.pool.submit(os.read, self.open(remote.mount / ".follow" / "t", os.O_RDONLY), 100)
        self.server.walrus("credential", "revoke", "app")
        self.assert_fails(errno.EACCES, following.result, PATIENCE_SECONDS)
        self.assert_fails(errno.EACCES, os.stat, remote.mount / "t")
        remote.stop()


class Following(Served):
    def test_a_long_look_that_loses_its_daemon_is_followed_by_no_long_pause(self):
        clock = self.cluster.root / "clock"
        clock.write_text("+0d")
        faked = {"LD_PRELOAD": faketime_library(), "FAKETIME_TIMESTAMP_FILE": str(clock), "FAKETIME_NO_CACHE": "1"}
        self.walrus("produce", "t", input="first\n")
        follower = self.enterContext(subprocess.Popen([WALRUS, "-D", self.server.data, "tail", "-f", "t"],
                                                      stdout=subprocess.PIPE, env=os.environ | faked))
        self.addCleanup(follower.kill)
        self.assertEqual(follower.stdout.readline(), b"first\n")
        # One look gets all of these lines, and the full pipe holds it up.
        (self.server.mount / ".batch").write_text(f"t\t{'x' * 10_000}\n" * 1000 + "COMMIT\n")
        follower.stdout.readline()
        clock.with_suffix(".new").write_text("+1d")
        clock.with_suffix(".new").rename(clock)
        self.server.kill()
        self.server.start()
        self.walrus("produce", "t", input="last\n")
        self.assertTrue(self.pool.submit(lambda: b"last\n" in follower.stdout).result(PATIENCE_SECONDS))


class Replacing(Served):
    """The server comes back with another directory."""

    def come_back_with(self, directory):
        self.server.stop()
        self.server.data = directory
        self.server.start()

    def check_restore(self, copy_log):
        remote = RemoteMount(self.cluster, self.url)
        (remote.mount / "kept").write_text("1\n")
        kept = self.open(remote.mount / "kept", APPEND)
        copy = self.cluster.root / "copy"
        copy_log(copy)
        writers = [self.open(remote.mount / name, APPEND | os.O_CREAT) for name in ("again", "lost")]
        workers = [self.open(remote.mount / ".consume" / name, os.O_RDONLY) for name in ("again", "lost")]
        self.server.stop()
        late = self.pool.submit(os.write, writers[0], b"late\n")
        for name in "again", "other":  # they get the same two ids
            run(WALRUS, "-D", copy, "produce", name, input="new\n")
        self.server.data = copy
        self.server.start()
        self.assertRaises(OSError, late.result, PATIENCE_SECONDS)
        os.write(kept, b"2\n")
        self.assertEqual(os.read(self.open(remote.mount / ".consume" / "other", os.O_RDONLY), 100), b"new\n")
        self.assertEqual((remote.mount / ".peek" / "again").read_text(), "new\n")
        for writer, worker in zip(writers, workers):
            self.assert_fails(errno.ESTALE, os.write, writer, b"stray\n")
            with contextlib.suppress(OSError):
                self.assertEqual(os.read(worker, 100), b"")
        self.assertEqual([(self.server.mount / name).read_text() for name in ("kept", "again", "other")],
                         ["1\n2\n", "new\n", "new\n"])


class Replaced(Replacing):
    def test_a_backup_makes_only_the_files_of_lost_topics_stale(self):
        self.check_restore(lambda copy: self.server.walrus("backup", copy))

    def test_so_does_a_copy_that_has_the_session(self):
        def copy_log(copy):
            self.server.stop()
            run("cp", "-a", "--sparse=always", self.server.data, copy)
            self.server.start()
        self.check_restore(copy_log)

    def test_a_group_that_gets_a_lost_id_is_its_own(self):
        remote = RemoteMount(self.cluster, self.url)
        (remote.mount / "t").write_text("1\n2\n")
        self.server.walrus("backup", self.cluster.root / "copy")
        self.server.walrus("group", "create", "lost")
        self.open(remote.mount / ".consume" / "@lost" / "t", os.O_RDONLY)
        self.come_back_with(self.cluster.root / "copy")
        self.server.walrus("group", "create", "new")
        self.assertEqual(os.read(self.open(remote.mount / ".consume" / "@new" / "t", os.O_RDONLY), 100), b"1\n")
        self.assertEqual(self.server.walrus("consume", "-g", "new", "t"), "2\n")

    def test_removed_directories_return_while_their_old_files_are_open(self):
        remote = RemoteMount(self.cluster, self.url)
        self.server.walrus("topic", "create", "--partitions", "1", "parts")
        self.server.walrus("group", "create", "g")
        for topic in "shop/t", "parts/0":
            self.server.walrus("produce", topic, input="1\n")
        self.server.walrus("backup", self.cluster.root / "copy")
        for name in "shop/t", "parts/0", ".peek/@g/parts/0":
            self.open(remote.mount / name, os.O_RDONLY)
        (remote.mount / ".peek" / "@g").rmdir()
        run("rm", "-r", remote.mount / "shop", remote.mount / "parts")
        self.come_back_with(self.cluster.root / "copy")
        for name in "shop/t", "parts/0", ".peek/@g/shop/t":
            with self.subTest(name=name):
                self.assertEqual((remote.mount / name).read_text(), "1\n")

    def test_a_mount_waits_for_its_own_log(self):
        self.check_foreign_log(node_id=None)

    def test_so_it_does_if_a_cluster_takes_the_address(self):
        self.check_foreign_log(node_id=1)

    def check_foreign_log(self, node_id):
        remote = RemoteMount(self.cluster, self.url)
        (remote.mount / "t").write_text("1\n")
        own = self.server.data
        self.server.stop()
        self.server.data = self.cluster.root / "foreign"
        self.server.id = node_id
        self.server.start()
        writing = self.pool.submit((remote.mount / "u").write_text, "2\n")
        wait_until(lambda: writing.done() or "another log" in remote.messages(), "the mount meets the other log")
        self.assertEqual(self.server.walrus("topic", "ls", "--json"), "")
        self.server.id = None
        self.come_back_with(own)
        writing.result(PATIENCE_SECONDS)
        self.assertEqual((self.server.mount / "u").read_text(), "2\n")


class Released(Replacing):
    def setUp(self):
        self.old = require_release()
        super().setUp()

    def test_both_clients_go_on_with_both_servers(self):
        mounts = [RemoteMount(self.cluster, self.url, name=name, program=program).mount
                  for name, program in (("old", self.old), ("new", WALRUS))]
        writers = [self.open(mount / "t", APPEND | os.O_CREAT) for mount in mounts]
        for program in self.old, WALRUS:
            self.server.kill()
            self.server.program = program
            self.server.start()
            for writer in writers:
                os.write(writer, b"x\n")
        self.assertEqual((self.server.mount / "t").read_text(), "x\n" * 4)


class ThreeNodes(Case):
    def setUp(self):
        self.begin("--election-timeout", "300ms", "--write-timeout", "2s")
        self.nodes = self.cluster.found()

    @contextlib.contextmanager
    def outage(self):
        """Only the first node runs. At the end, it can write again."""
        first, *others = self.nodes
        for node in others:
            node.freeze()
        try:
            yield
        finally:
            for node in others:
                node.process.send_signal(signal.SIGCONT)
        insist(first, "topic", "create", "later", done="exists")

    def begin_line(self, descriptor, then="pass"):
        """Returns a process that has written "left" and run the statement `then`. It exits after a line of input."""
        script = f"import os; os.write(2, b'left'); {then}; print(flush=True); input()"
        writer = self.start(sys.executable, "-c", script, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                            stderr=descriptor)
        writer.stdout.readline()
        return writer

    def append_once_served(self, path, line, may_fail_from):
        """From that time on, a shard without a node may fail with EIO, which changes nothing."""
        def appends():
            try:
                return os.write(self.open(path, APPEND), line)
            except OSError as error:
                if error.errno != errno.EIO or time.monotonic() < may_fail_from:
                    raise
                return False

        wait_until(appends, "a node serves the topic")

    def check_given_up_nodes(self, remote, used, unused, waits_seconds=float("inf")):
        """The mount writes to `used` after the recovery, and first opens `unused` while only the given-up nodes run."""
        survivor, *lost = self.nodes
        writer = self.open(remote.mount / used, APPEND | os.O_CREAT)
        (survivor.mount / unused).write_text("1\n")
        for node in lost:
            node.kill()
        insist(survivor, "cluster", "recover", "--yes")
        os.write(writer, b"\n")
        may_fail_from = time.monotonic() + waits_seconds
        survivor.stop()
        self.cluster.start_all(lost)
        wait_until(lambda: lost[0].attempt("topic", "create", "doomed").returncode == 0, "they have a majority")
        writing = self.pool.submit(self.append_once_served, remote.mount / unused, b"2\n", may_fail_from)
        wait_until(lambda: writing.done() or "before a recovery" in remote.messages(), "the mount meets them")
        for node in lost:
            node.kill()
            self.cluster.nodes.remove(node)
        survivor.start()
        writing.result(PATIENCE_SECONDS)
        self.assertEqual(survivor.walrus("cat", unused).split(), ["1", "2"])


class Refounded(Case):
    """A mount meets a node of the new cluster that knows nothing of the old one. Then the old one comes back."""

    def setUp(self):
        self.begin("--election-timeout", "300ms")
        self.old, = self.cluster.add(1)
        self.old.walrus("produce", "t", input="1\n")

    def check_old_node(self, new):
        remote = RemoteMount(self.cluster, url_of(new.port, self.old.port))
        writer = self.open(remote.mount / "t", APPEND)
        run(WALRUS, "restart", remote.mount)
        new.stop()
        self.old.start()
        writing = self.pool.submit(os.write, writer, b"2\n")
        wait_until(lambda: writing.done() or "before a recovery" in remote.messages(), "the mount meets the old node")
        new.start()
        writing.result(PATIENCE_SECONDS)
        self.assertEqual([node.walrus("cat", "t") for node in (self.old, new)], ["1\n", "1\n2\n"])

    def prepare_founder(self):
        """Stops the old cluster."""
        self.old.stop()
        self.cluster.nodes.clear()
        self.cluster.nodes.append(self.cluster.prepare(1))
        return self.cluster.nodes[0]

    def restore(self):
        """Returns the founder, which has not started. Its clock is earlier than the founding of the old cluster."""
        backup = self.cluster.root / "backup"
        self.old.walrus("backup", backup)
        founder = self.prepare_founder()
        backup.rename(founder.data)
        if faketime_library():
            founder.set_clock(-86400)
        return founder

    def test_after_a_restore(self):
        self.check_old_node(self.restore().start())

    def test_a_running_mount_follows_a_restore_and_says_why_it_does_not_go_back(self):
        new = self.restore()
        remote = RemoteMount(self.cluster, url_of(self.old.start().port, new.port), "remote_timeout=1s")
        self.old.stop()
        new.start()
        wait_until(lambda: remote.figure("connections") > 1 or "before a recovery" in remote.messages(),
                   "the mount meets the new node")
        self.assertNotIn("before a recovery", remote.messages())
        new.stop()
        self.old.start()
        wait_until(lambda: "mount again" in remote.messages(), "the mount meets the old node")
        self.assert_fails(errno.ETIMEDOUT, os.stat, remote.mount / "t")
        again = RemoteMount(self.cluster, url_of(self.old.port), name="again")
        self.assertEqual((again.mount / "t").read_text(), "1\n")

    def test_after_a_restore_of_shards(self):
        convert(self.cluster, 1, "--copies", 1)
        backup = self.cluster.root / "backup"
        self.old.walrus("backup", backup)
        founder = self.prepare_founder()
        founder.walrus("cluster", "restore", backup)
        insist(founder.start(), "cat", "t")
        self.check_old_node(founder)

    def test_after_the_flag(self):
        cluster_id = self.old.status()["cluster"]
        founder = self.prepare_founder()
        run("cp", "-a", self.old.data, founder.data)
        founder.start("--recover", cluster_id)
        later, = self.cluster.add(2)
        self.check_old_node(later)


class RecoveredShards(ThreeNodes):
    def test_a_mount_refuses_given_up_nodes_for_a_shard_that_it_has_not_used(self):
        convert(self.cluster, 2)
        names = name_on_each_shard(self.nodes[0], "s")
        remote = RemoteMount(self.cluster, url_of(*(node.port for node in self.nodes)))
        self.check_given_up_nodes(remote, names[1], names[2], waits_seconds=15)


class Sharded(ThreeNodes):
    def test_a_pipe_remembers_its_command_through_a_mount(self):
        convert(self.cluster, 2)
        names = name_on_each_shard(self.nodes[0], "s").values()
        pairs = [(source, f"{source}-out") for source in names]
        self.check_commands_through_mount(url_of(*(node.port for node in self.nodes)), pairs)


class Failover(ThreeNodes):
    def mount_with_one_address(self, port, **options):
        return RemoteMount(self.cluster, url_of(port), **options)

    def test_the_other_nodes_are_learned(self):
        first, second, third = self.nodes
        remote = self.mount_with_one_address(self.proxy(first).port)
        (remote.mount / "jobs").write_text("job-1\njob-2\n")
        worker = self.open(remote.mount / ".consume" / "jobs", os.O_RDWR)
        self.assertEqual(os.read(worker, 100), b"job-1\n")
        writer = self.open(remote.mount / "t", APPEND | os.O_CREAT)
        first.freeze()
        os.write(writer, b"after\n")
        self.assertEqual(second.walrus("consume", "jobs"), "job-2\n")
        os.write(worker, b"ack\n")
        self.assertEqual((third.mount / ".cursor" / "jobs").read_text(), "2\n")
        self.assertEqual((third.mount / "t").read_text(), "after\n")
        status = run(WALRUS, "-D", url_of(second.port), "--credential", credential(self.cluster), "cluster", "status",
                     "--json")
        self.assertEqual(len(json.loads(status)["nodes"]), 3)

    def test_a_lost_reply_repeats_no_change(self):
        first, second, third = self.nodes
        there = third.mount
        (there / "jobs").write_text("job-1\njob-2\njob-3\n")

        def lose_reply(node, path, is_applied, call, *arguments):
            """Kills the node once it has applied the change. Another node gets the change again."""
            way = self.proxy(node)
            remote = self.mount_with_one_address(way.port, name=f"remote-{node.id}")
            descriptor = self.open(remote.mount / path, os.O_RDWR | os.O_APPEND)
            way.loses_replies = True
            result = self.pool.submit(call, descriptor, *arguments)
            wait_until(is_applied, "the change is applied")
            node.kill()
            way.cut()
            return descriptor, result.result(PATIENCE_SECONDS)

        lose_reply(first, "jobs", lambda: "job-4" in (there / "jobs").read_text(), os.write, b"job-4\n")
        first.start()
        worker, job = lose_reply(second, ".consume/jobs", lambda: "job-1" not in (there / ".peek" / "jobs").read_text(),
                                 os.read, 100)
        self.assertEqual(job, b"job-1\n")
        os.write(worker, b"ack\n")
        self.assertEqual((there / ".drain" / "jobs").read_text(), "job-2\njob-3\njob-4\n")

    def test_a_silent_node_decides_no_unfinished_line_by_an_old_setting(self):
        first, second, _ = self.nodes
        second.lead()
        remote = self.mount_with_one_address(first.port)
        script = ("import os, sys; f = open(sys.argv[1], 'ab', 0); f.write(b'half'); print(flush=True); "
                  "sys.stdin.read(); os._exit(0)")
        second.walrus("topic", "create", "kept")
        second.walrus("topic", "config", "kept", "unfinished=drop")
        writers = [self.start(sys.executable, "-c", script, path, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
                   for path in (remote.mount / "remote", remote.mount / "kept", first.mount / "own")]
        for writer in writers:
            writer.stdout.readline()
        first.freeze()
        for topic, setting in ("remote", "drop"), ("own", "drop"), ("kept", "append"):
            second.walrus("topic", "config", topic, f"unfinished={setting}")
        for writer in writers:
            writer.stdin.close()
        for writer in writers[:2]:
            writer.wait(PATIENCE_SECONDS)
        first.process.send_signal(signal.SIGCONT)

        def is_decided(topic, daemon):
            return (second.mount / topic).read_text() or f"{topic}: dropped" in daemon.messages()
        for topic, daemon in ("remote", remote), ("kept", remote), ("own", first):
            wait_until(functools.partial(is_decided, topic, daemon), f"the line of {topic} is stored or dropped")
        self.assertEqual([(second.mount / topic).read_text() for topic in ("remote", "own", "kept")],
                         ["", "", "half\n"])

        # The end of a line fails on a node's own mount, and its repeat must have the start of the line.
        writer = self.open(first.mount / "own", APPEND)
        os.write(writer, b"o")
        (first.mount / "own").write_text("0\n")
        with self.outage():
            self.assert_fails(errno.ETIMEDOUT, os.write, writer, b"ne\n")
        before = (first.mount / "own").read_text()
        os.write(writer, b"ne\n")
        self.assertEqual((first.mount / "own").read_text(), before + "one\n")

    def test_the_line_of_a_killed_writer_is_dropped_in_an_outage_too(self):
        """The kernel gives the dead writer's lock owner to a new process. Each child closes its copy of the file."""
        path = self.nodes[0].mount / "t"
        shared = self.open(path, APPEND | os.O_CREAT)
        leaver = self.begin_line(shared)
        with self.outage():
            leaver.kill()
            leaver.wait(PATIENCE_SECONDS)
            for _ in range(100):
                self.start("sleep", "600")
        os.write(shared, b"next\n")
        self.assertEqual(path.read_text(), "next\n")

    def test_a_mount_does_not_return_to_nodes_that_were_given_up(self):
        self.check_given_up_nodes(RemoteMount(self.cluster, url_of(*(node.port for node in self.nodes))), "a", "b")

    def test_a_mount_stays_through_a_recovery_and_a_conversion(self):
        first, second, third = self.nodes
        remote = RemoteMount(self.cluster, url_of(*(node.port for node in self.nodes)))
        kept = self.open(remote.mount / "kept", APPEND | os.O_CREAT)
        wait_until(lambda: third.attempt("cat", "kept").returncode == 0, "the third node has the topic")
        third.kill()
        lost = self.open(remote.mount / "t", APPEND | os.O_CREAT)
        os.write(lost, b"lost\n")
        for node in first, second:
            node.kill()
            self.cluster.nodes.remove(node)
        third.start()
        insist(third, "cluster", "recover", "--yes")
        insist(third, "topic", "create", "t", done="exists")
        self.assert_fails(errno.ESTALE, os.write, lost, b"stray\n")
        os.write(kept, b"1\n")
        convert(self.cluster, 2, "--copies", 1)
        for name in name_on_each_shard(third, "s").values():
            os.write(self.open(remote.mount / name, APPEND), b"x\n")
        third.stop()
        third.start()
        os.write(kept, b"2\n")
        self.assertEqual([third.walrus("cat", name) for name in ("t", "kept")], ["", "1\n2\n"])


if __name__ == "__main__":
    run_tests()
