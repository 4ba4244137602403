#!/usr/bin/env python3
"""Guesses about callers (docs/internals/mount.md) that no test of another subject depends on."""
import concurrent.futures
import ctypes
import errno
import os
import pathlib
import re
import signal
import threading
import time

from support import nodes
from support.checks import wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS, run
from support.remote_mount import RemoteMount, url_of

TOP = pathlib.Path(__file__).resolve().parents[3]
libc = ctypes.CDLL(None, use_errno=True)


def call_me(name):
    pathlib.Path("/proc/thread-self/comm").write_text(name)


class Names(MountTest):
    def setUp(self):
        super().setUp()
        self.addCleanup(call_me, "python3")
        self.mount()
        self.topic = self.mnt / "t"
        self.topic.write_text("one\ntwo\n")

    def open(self, path, flags=os.O_RDONLY):
        return self.enterContext(open(os.open(path, flags), "rb", buffering=0))

    def test_no_program_that_the_manual_lists_consumes_by_accident(self):
        page = (TOP / "docs/man/walrusfs.5.md").read_text()
        listed = re.search(r"^- (tail, .*?)\. The daemon", page, re.M | re.S)[1]
        for name in *re.split(r", | and ", " ".join(listed.split())), "unknown":
            call_me(name)
            self.assertEqual(self.open(self.topic, os.O_RDONLY | os.O_NONBLOCK).read(100), b"one\ntwo\n")
            self.assertEqual((self.mnt / ".cursor/t").read_text(), "2\n" if name == "unknown" else "0\n", name)

    def test_ls_is_told_not_to_ask_for_labels_again(self):
        for name, wanted in ("security.selinux", errno.EOPNOTSUPP), ("user.other", errno.ENODATA):
            with self.assertRaises(OSError) as raised:
                os.getxattr(self.mnt / "t", name)
            self.assertEqual(raised.exception.errno, wanted, name)

    def test_a_multi_call_binary_counts_as_its_command(self):
        (self.work / "t").write_text("other\n")
        run("busybox", "mv", self.work / "t", self.topic, accepted=(1,))
        self.assertEqual(self.topic.read_text(), "one\ntwo\n")
        run("busybox", "rm", self.topic)

    def test_mv_moves_a_trimmed_topic_away_but_does_not_replace_it(self):
        """busybox copies with sendfile(2), which sends no read for an empty file."""
        for mv in ["mv"], ["busybox", "mv"]:
            topics = [self.mnt / f"{mv[0]}-{number}" for number in range(12)]  # more than OPENER_CHECKS_MAX
            for topic in topics:
                topic.write_text("one\n")
                run(WALRUS, "-D", self.mnt, "trim", topic.name, 1)
            (self.work / "other").write_text("other\n")
            run(*mv, self.work / "other", topics[0], accepted=(1,))
            run(*mv, *topics, self.work)
            self.assertEqual([(topic.exists(), (self.work / topic.name).read_text()) for topic in topics],
                             [(False, "")] * len(topics))

    def test_a_compressor_may_delete_what_another_of_its_threads_has_read(self):
        run("cp", self.topic, self.mnt / "other")  # this process must not be the topic's creator
        call_me("zstd")
        file = self.open(self.mnt / "other")
        self.assertRaises(PermissionError, os.unlink, self.mnt / "other")
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            thread.submit(file.read).result()
        os.unlink(self.mnt / "other")

    def test_the_name_of_a_reader_is_read_again(self):
        """A shell keeps its process id and its files through `exec cat`."""
        queue = self.open(self.mnt / ".drain/t")

        def gets_batches():
            """Even cat gets single entries for its first 20 ms, and after each pause."""
            rounds, end = 0, time.monotonic() + 0.1
            while (rounds := rounds + 1) <= 10 or time.monotonic() < end:
                with open(self.topic, "a") as topic:
                    topic.write("entry\n" * 100)
                if any(queue.read(4096).count(b"\n") > 1 for _ in range(50)):
                    return True
            return False

        self.assertFalse(gets_batches())
        call_me("cat")
        wait_until(gets_batches, "a reader that has become cat gets batches")


class ProbingCp(MountTest):
    """The cp of uutils 0.0.30 reads once to see whether a file of size 0 has data, and then opens it again."""

    def setUp(self):
        self.start()
        self.addCleanup(call_me, "python3")

    def start(self):
        super().setUp()
        self.mount()

    def probe(self, path):
        call_me("cp")
        file = self.enterContext(open(path, "rb", buffering=0))
        file.read(os.fstat(file.fileno()).st_blksize)
        return file

    def test_the_copy_has_every_entry_once(self):
        for group, consistency in ("strict", "strict"), ("repeating", "at-least-once:10"):
            run(WALRUS, "-D", self.log, "group", "create", group, "--consistency", consistency)
            for number, text in enumerate(["only\n", "one\ntwo\n", "x" * 300_000 + "\ntwo\n"]):
                (self.mnt / f"{group}{number}").write_text(text)
                queue = self.mnt / f".drain/@{group}/{group}{number}"
                self.probe(queue).close()
                self.assertTrue(queue.read_text() == text, f"the copy of {queue} differs")
                self.assertEqual(queue.read_text(), "")
                self.assertEqual((self.mnt / f".stat/{group}{number}").read_text().count("\nreader."), 1)

    def test_a_job_that_came_again_goes_back_too(self):
        (self.mnt / "t").write_text("one\ntwo\nthree\n")
        with open(self.mnt / ".work/t", "r+b", buffering=0) as first:
            first.read(100)
            with open(self.mnt / ".work/t", "r+b", buffering=0) as second:
                second.read(100)
                second.write(b"ack\n")
            first.write(b"nack\n")
        self.probe(self.mnt / ".drain/t").close()
        self.assertEqual((self.mnt / ".drain/t").read_text(), "one\nthree\n")

    def test_a_cp_that_has_read_on_gives_nothing_back(self):
        (self.mnt / "t").write_text("one\ntwo\nthree\n")
        with self.probe(self.mnt / ".drain/t") as file:
            self.assertEqual(file.read(100), b"two\n")
        self.assertEqual((self.mnt / ".drain/t").read_text(), "three\n")

    def test_an_entry_that_cannot_go_back_shows_in_stat(self):
        (self.mnt / "t").write_text("one\ntwo\n")
        with self.probe(self.mnt / ".drain/t"):
            self.assertEqual(run("cat", self.mnt / ".drain/t"), "two\n")
        self.assertRegex((self.mnt / ".stat/t").read_text(), r"reader.1 first=0 last=0 pid=\d+ program=cp ")


class RemoteProbingCp(ProbingCp):
    def start(self):
        cluster = self.enterContext(nodes.Cluster(has_mounts=False))
        server = cluster.prepare_single("--cluster-key", cluster.key()).start()
        self.mnt = RemoteMount(cluster, url_of(server.port)).mount
        self.log = server.data


class Remote(MountTest):
    def setUp(self):
        cluster = self.enterContext(nodes.Cluster(has_mounts=False))
        self.server = cluster.prepare_single("--cluster-key", cluster.key()).start()
        self.mnt = RemoteMount(cluster, url_of(self.server.port)).mount
        (self.mnt / "t").touch()

    def test_only_a_signal_that_ends_programs_ends_a_wait_for_a_node(self):
        def read_with_signal(fd, number):
            """Starts a read on a thread, and signals the thread once it waits. The result is the read's errno."""
            result = concurrent.futures.Future()
            thread = threading.Thread(daemon=True, target=lambda: result.set_result(
                ctypes.get_errno() if libc.read(fd, ctypes.create_string_buffer(1), 1) < 0 else 0))
            thread.start()
            wchan = pathlib.Path(f"/proc/self/task/{thread.native_id}/wchan")
            wait_until(lambda: "request_wait" in wchan.read_text(), "the read waits")
            self.addCleanup(signal.signal, number, signal.signal(number, lambda *_: None))
            signal.pthread_kill(thread.ident, number)
            return result

        fds = [self.enterContext(open(self.mnt / "t")).fileno() for _ in range(3)]
        self.server.freeze()
        self.addCleanup(self.server.process.send_signal, signal.SIGCONT)
        wait_until(lambda: "State:\tT" in pathlib.Path(f"/proc/{self.server.process.pid}/status").read_text(),
                   "the server stops")
        routine = read_with_signal(fds[0], signal.SIGCHLD)
        for fd in fds[1:]:  # meanwhile the daemon looks at the first reader too
            ending = read_with_signal(fd, signal.SIGALRM)
            wait_until(ending.done, "SIGALRM ends a read")
            self.assertEqual(ending.result(), errno.EINTR)
        self.server.process.send_signal(signal.SIGCONT)
        wait_until(routine.done, "the first read ends")
        self.assertEqual(routine.result(), 0)


run_mount_tests()
