#!/usr/bin/env python3
"""cat gets many entries for each read of .drain and .consume, and no other reader does."""
import contextlib
import ctypes
import errno
import fcntl
import itertools
import os
import pathlib
import random
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest.mock

import revive_remote
from support.checks import wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS, is_running

SEED = int(os.environ.get("WALRUS_TEST_SEED", random.randrange(1 << 32)))
LINE_BYTES = 100
BUFFER_BYTES = 128 << 10
PR_SET_NAME = 15


def lines(count, first=0):
    return b"".join(b"%099d\n" % number for number in range(first, first + count))


def numbers_in(text):
    assert re.fullmatch(rb"(?:\d{99}\n)*", text), "a line is torn"
    return [int(line) for line in text.splitlines()]


def name_thread(name):
    ctypes.CDLL(None).prctl(PR_SET_NAME, name, 0, 0, 0)


def close(fd):
    with contextlib.suppress(OSError):  # its daemon may be dead
        os.close(fd)


def proc(child, name):
    return pathlib.Path(f"/proc/{child.pid}/{name}").read_text()


class Local(MountTest):
    def start(self, text, *options):
        self.mount(*options)
        self.append(text)

    def log_flags(self):
        return ["-D", "mnt"]

    def append(self, text, topic="t"):
        with open(self.mnt / topic, "ab") as file:
            file.write(text)
            file.flush()
            os.fsync(file.fileno())

    def group(self, name, *flags):
        done = self.walrus(*self.log_flags(), "group", "create", name, *flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        return f"@{name}/t"

    def open(self, name, flags=os.O_RDONLY):
        fd = os.open(self.mnt / name, flags)
        self.addCleanup(close, fd)
        return fd

    def become_cat(self):
        """The daemon knows a cat by the name of its thread, so the test can see what each read of a cat gets."""
        self.addCleanup(name_thread, b"python3")
        name_thread(b"cat")

    def read_until_batch(self, fd):
        got = b""
        while len(part := os.read(fd, BUFFER_BYTES)) < 10 * LINE_BYTES:
            self.assertTrue(part, "no read got a batch")
            got += part
        return got + part

    def read_all(self, fd, size=BUFFER_BYTES):
        return list(iter(lambda: os.read(fd, size), b""))

    def cursor(self, name="t"):
        return int((self.mnt / ".cursor" / name).read_text())

    def cat(self, *command, name="t"):
        """Returns the output and the number of reads."""
        with open(self.work / "out", "wb") as out:
            child = self.spawn(*command, f"mnt/.drain/{name}", stdout=out)
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
        reads = int(re.findall(r"syscr: (\d+)", proc(child, "io"))[0])
        self.assertEqual(child.wait(), 0)
        return (self.work / "out").read_bytes(), reads

    def same(self, got, wanted):
        self.assertTrue(got == wanted, f"got {len(got)} bytes or items, wanted {len(wanted)} other ones")

    def needs_few_reads(self, *commands):
        self.start(text := lines(20000))
        for number, command in enumerate(commands):
            with self.subTest(command):
                got, reads = self.cat(*command, name=self.group(f"g{number}"))
                self.same(got, text)
                self.assertLess(reads, 5000)

    def cats_of(self, name):
        """The two ways to run the cat of a multi-call binary."""
        if not (binary := shutil.which(name)):
            self.skipTest(f"no multi-call binary {name}")
        (link := self.work / "cat").symlink_to(binary)
        return [binary, "cat"], [link]

    def test_cat_needs_few_reads(self):
        self.needs_few_reads(["cat"])

    def test_the_cat_of_busybox_needs_few_reads(self):
        self.needs_few_reads(*self.cats_of("busybox"))

    def test_the_cat_of_uutils_needs_few_reads(self):
        self.needs_few_reads(*self.cats_of("coreutils"))

    def test_other_readers_take_only_what_they_need(self):
        self.start(lines(9000))
        readers = [("head -n 1", 1), ("read -r line", 1), ("sed 5q", 5), ("sed 1500q", 1500), ("head -n 1500", 1500),
                   (f"{sys.executable} -c 'import sys; [sys.stdin.readline() for _ in range(1500)]'", 1500)]
        if shutil.which("busybox"):
            readers.append(("busybox head -n 1500", 1500))
        else:
            print("skipped: no busybox")
        for command, count in readers:
            before = self.cursor()
            subprocess.run(f"{command} <mnt/.drain/t >/dev/null", shell=True, cwd=self.work, check=True)
            self.assertEqual(self.cursor() - before, count, command)

    def test_a_file_that_holds_entries_gives_a_cat_one(self):
        self.start(lines(1500))
        self.become_cat()
        fd = self.open(".consume/t", os.O_RDWR)
        for number in range(1500):
            self.assertEqual(os.read(fd, BUFFER_BYTES), lines(1, number))
            if number % 5 == 0:
                os.write(fd, b"ack\n")

    def test_a_pipe_that_nobody_reads_costs_its_size_and_one_entry(self):
        self.start(lines(20000))
        for size in [64 << 10, 512 << 10]:
            before, (reader, writer) = self.cursor(), os.pipe()
            fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, size)
            child = self.spawn("cat", "mnt/.drain/t", stdout=writer)
            os.close(writer)
            wait_until(lambda child=child: "pipe_w" in proc(child, "wchan"), "cat fills the pipe")
            size = fcntl.fcntl(reader, fcntl.F_GETPIPE_SZ)  # some cats enlarge it
            os.close(reader)
            self.assertEqual(child.wait(), -signal.SIGPIPE)
            self.assertLessEqual((self.cursor() - before) * LINE_BYTES, size + LINE_BYTES)

    def test_a_reader_that_inherits_the_descriptor_gets_one_entry(self):
        self.start(lines(20000))
        fd = self.open(".drain/t")
        self.become_cat()
        count = len(numbers_in(self.read_until_batch(fd)))
        for _ in range(2):
            self.assertEqual(subprocess.check_output(["sed", "1q"], stdin=fd), lines(1, count))
            count += 1
            self.assertEqual(os.lseek(fd, 0, os.SEEK_CUR), count * LINE_BYTES)
        self.assertEqual(subprocess.check_output(["dd", "bs=1M", "count=1", "status=none"], stdin=fd), lines(1, count))

    def test_consume_delivers_a_lone_entry_and_ends_at_a_signal(self):
        self.start(text := lines(20000))
        child = self.spawn("cat", "mnt/.consume/t", stdout=subprocess.PIPE)
        self.same(child.stdout.read(len(text)), text)
        self.assertLess(int(re.findall(r"syscr: (\d+)", proc(child, "io"))[0]), 5000)
        for number in range(20000, 20003):
            self.append(lines(1, number))
            self.assertEqual(child.stdout.read(LINE_BYTES), lines(1, number))
        child.terminate()
        child.wait()
        self.append(lines(1))
        self.assertEqual(self.cursor(), 20003)

    def test_a_batch_never_fills_the_request(self):
        """Else the kernel, which may have split the read, would ask for more before it delivers the batch."""
        self.start(b"%015d\n" % 0 * 20000)
        self.become_cat()
        self.assertEqual(max(map(len, self.read_all(self.open(".drain/t"), 1024))), 1024 - 16)

    def test_a_killed_cat_loses_at_most_one_read(self):
        self.start(lines(40000))
        with open(self.work / "out", "wb") as out:
            child = self.spawn("cat", "mnt/.drain/t", stdout=out)
        wait_until(lambda: (self.work / "out").stat().st_size > 300000, "cat speeds up", longest_pause=0.01)
        child.kill()
        child.wait()
        written = (self.work / "out").stat().st_size
        wait_until(lambda: self.cursor() * LINE_BYTES - written <= select.PIPE_BUF, "the rest is given back")
        rest = self.cat("cat")[0]
        self.same(rest, lines(40000)[40000 * LINE_BYTES - len(rest):])
        self.assertIn(40000 * LINE_BYTES - written - len(rest), range(select.PIPE_BUF + 1))

    def read_into_batch(self, name="t", unread_bytes=1):
        """Returns a descriptor, and what it has read, which is only a part of what it has consumed."""
        self.become_cat()
        fd, got, start = os.open(self.mnt / ".drain" / name, os.O_RDONLY), b"", self.cursor(name)
        while (self.cursor(name) - start) * LINE_BYTES < len(got) + unread_bytes:
            for _ in range(101):  # a look at the cursor after each read would make this a slow reader
                self.assertTrue(part := os.read(fd, 4096), "no batch exceeded a read")
                got += part
        return fd, got

    def test_a_cat_that_ends_gives_back_the_rest_of_its_batch(self):
        self.start(text := lines(40000))
        fd, got = self.read_into_batch()
        os.close(fd)
        wait_until(lambda: self.cursor() * LINE_BYTES == len(got), "the rest is given back")
        self.same(got + self.cat("cat")[0], text)

    def test_a_cat_gives_back_from_any_place_among_joined_lines(self):
        self.start(text := lines(100000))
        source = random.Random(SEED)
        for number in range(8):
            name = self.group(f"g{number}")
            with open(self.work / "out", "wb") as out, self.output(out.fileno()):  # so that batches grow at once
                fd, got = self.read_into_batch(name, unread_bytes=2 * 4096)
            # The end of a line, its first byte, or any other.
            got += os.read(fd, [source.randrange(200, 4096), 1, 99][number % 3])
            os.close(fd)
            begun = -(-len(got) // LINE_BYTES)
            wait_until(lambda name=name, begun=begun: self.cursor(name) == begun, "the rest is given back")
            self.same(got, text[:len(got)])

    def test_a_daemon_that_stops_gives_back_the_rest_of_a_batch(self):
        self.start(text := lines(40000))
        fd, got = self.read_into_batch()
        self.addCleanup(close, fd)
        os.kill(pid := self.daemon(), signal.SIGTERM)
        wait_until(lambda: not is_running(pid), "the daemon stops")
        subprocess.run(["fusermount3", "-u", "-z", "-q", self.mnt], check=False)
        self.mount()
        self.same(got + self.cat("cat")[0], text)

    def test_the_rest_of_a_batch_stays_consumed_once_another_reader_has_gone_on(self):
        self.start(lines(40000))
        fd, _ = self.read_into_batch()
        other, cursor = self.open(".drain/t"), self.cursor()
        self.assertEqual(os.read(other, BUFFER_BYTES), lines(1, cursor))
        os.close(fd)
        rest = numbers_in(self.cat("cat")[0])
        self.same(rest, list(range(cursor + 1, 40000)))

    def test_a_cat_that_was_overtaken_leaves_the_batch_of_another_alone(self):
        self.start(text := lines(60000))
        older, _ = self.read_into_batch()
        start = self.cursor()
        newer, got = self.read_into_batch()
        os.close(older)
        os.close(newer)
        wait_until(lambda: (self.cursor() - start) * LINE_BYTES == len(got), "the newer rest is given back")
        self.same(got + self.cat("cat")[0], text[start * LINE_BYTES:])

    def test_a_cat_gives_nothing_back_behind_walrus_consume(self):
        """Else a kill would repeat all that was consumed in between."""
        self.start(lines(40000))
        fd, _ = self.read_into_batch()
        self.assertEqual(self.walrus(*self.log_flags(), "consume", "-n", "10", "t").returncode, 0)
        cursor = self.cursor()
        os.close(fd)
        self.same(self.cat("cat")[0], lines(40000 - cursor, cursor))

    def test_cats_that_share_a_pipe_tear_no_line(self):
        self.start(lines(20000))
        self.append(lines(20000, 20000), "u")
        self.append(lines(20000, 40000), "v")
        name = self.group("lax", "--consistency", "at-least-once:1000")
        script = f"cat mnt/.drain/{name} & cat mnt/.drain/u & cat mnt/.drain/v & wait"
        child = self.spawn("sh", "-c", script, stdout=subprocess.PIPE, bufsize=0)
        text = b"".join(iter(lambda: child.stdout.read(5000), b""))
        self.same(sorted(numbers_in(text)), list(range(60000)))

    @contextlib.contextmanager
    def output(self, output):
        """Gives the test, as a cat, this standard output."""
        before = os.dup(1)
        os.dup2(output, 1)
        try:
            yield
        finally:
            os.dup2(before, 1)
            os.close(before)

    def each_output(self):
        """The daemon paces a cat that writes to a file in another way than one that writes to a pipe."""
        reader, writer = os.pipe()
        for kind, fd in {"pipe": writer, "file": os.open(self.work / "out", os.O_WRONLY | os.O_CREAT)}.items():
            with self.output(fd):
                yield kind
            os.close(fd)
        os.close(reader)

    def test_a_read_has_at_most_4_kib(self):
        """A signal costs cat one read, and a pipe keeps no larger write in one piece."""
        self.start(lines(20000))
        self.become_cat()
        for kind in self.each_output():
            for consistency in "strict", "at-least-once:1000":
                name = self.group(f"{kind}-{consistency[0]}", "--consistency", consistency)
                largest = max(map(len, self.read_all(self.open(f".drain/{name}"))))
                self.assertEqual(largest, select.PIPE_BUF // LINE_BYTES * LINE_BYTES, name)

    def test_cat_writes_only_whole_lines_to_a_pipe(self):
        """In packet mode, a pipe shows each place at which another writer could get in."""
        self.start(text := b"%02099d\n" % 0 * 4000)
        reader, writer = os.pipe2(os.O_DIRECT)
        self.addCleanup(os.close, reader)
        child = self.spawn("cat", "mnt/.drain/t", stdout=writer)
        os.close(writer)
        wait_until(lambda: self.cursor() > 0, "cat begins")
        time.sleep(0.02)  # until then, cat gets single entries
        self.same(self.read_all(reader, 4096), text.splitlines(keepends=True))
        self.assertEqual(child.wait(), 0)

    def readers(self, topic="t"):
        """What .stat says of the plain readers, the latest first."""
        found = re.findall(r"(?m)^reader\.\d+ first=(\d+) last=(\d+) pid=\d+ program=(.*) group=(.*)$",
                           (self.mnt / ".stat" / topic).read_text())
        return [(program, group, int(first), int(last)) for first, last, program, group in found]

    def test_stat_says_what_a_cat_that_cannot_write_has_taken(self):
        self.start(text := lines(20000))
        name = self.group("g")
        script = 'ulimit -f 1000; trap "" XFSZ; exec cat "$0" >out 2>/dev/null'
        self.assertEqual(self.spawn("bash", "-c", script, f"mnt/.drain/{name}").wait(), 1)
        wait_until(lambda: self.readers() == [("cat", "g", 0, self.cursor(name) - 1)], ".stat names cat")
        (self.mnt / ".cursor" / name).write_text("0\n")
        self.same(self.cat("cat", name=name)[0], text)

    def test_stat_leaves_out_what_a_cat_has_given_back(self):
        self.start(lines(40000))
        fd, got = self.read_into_batch()
        self.assertEqual(self.readers(), [("cat", "default", 0, self.cursor() - 1)])
        os.close(fd)
        wait_until(lambda: self.readers() == [("cat", "default", 0, len(got) // LINE_BYTES - 1)], "the rest goes back")

    def test_stat_names_the_last_eight_readers_of_each_topic(self):
        self.start(lines(100))
        self.append(lines(3), "u")
        script = "sed 2q mnt/.drain/u; for i in $(seq 20); do head -n 2 mnt/.consume/t; done; cat mnt/.peek/u"
        subprocess.run(script, shell=True, cwd=self.work, check=True, stdout=subprocess.DEVNULL)
        self.assertEqual(self.readers(), [("head", "default", first, first + 1) for first in range(38, 22, -2)])
        self.assertEqual(self.readers("u"), [("sed", "default", 0, 1)])
        (self.mnt / "u").unlink()
        self.append(lines(1), "u")
        self.assertEqual(self.readers("u"), [])

    def test_a_cat_gets_one_entry_for_each_read_if_nothing_separates_them(self):
        self.mount()
        (self.mnt / "t").touch()
        (self.mnt / ".config" / "t").write_text("framing=write\n")
        with open(self.mnt / "t", "ab", buffering=0) as file:
            for number in range(3000):
                file.write(lines(1, number))
        self.become_cat()
        self.same(self.read_all(self.open(".drain/t")), [lines(1, number) for number in range(3000)])

    def test_at_least_once_a_batch_fits_one_read(self):
        """Else a kill of the daemon would skip the rest."""
        self.start(lines(20000))
        self.become_cat()
        for kind in self.each_output():
            name = self.group(kind, "--consistency", "at-least-once:1000")
            fd, count = self.open(f".drain/{name}"), 0
            while part := os.read(fd, BUFFER_BYTES):
                count += len(part) // LINE_BYTES
                if len(part) > 3000:
                    self.assertEqual(self.cursor(name), count)

    def test_batches_need_no_new_memory(self):
        # Otherwise malloc would fill the large block that each round of the janitor allocates and hardly touches.
        with unittest.mock.patch.dict(os.environ, MALLOC_PERTURB_="0"):
            self.start(lines(200000), "-o", "compress=off")
        daemon = pathlib.Path(f"/proc/{self.daemon()}")

        def page_faults():
            return int((daemon / "stat").read_text().rpartition(")")[2].split()[7])
        before = page_faults()
        self.assertEqual(len(self.cat("cat")[0]), 200000 * LINE_BYTES)
        if not re.search("lib[at]san", (daemon / "maps").read_text()):
            self.assertLess(page_faults() - before, 2500)  # the entries fill 5,000 pages

    def frees_what_it_has_decoded(self, *readers):
        def own_kib():
            return int(re.findall(r"RssAnon:\s*(\d+)", (daemon / "status").read_text())[0])
        self.start(text := lines(200000))
        self.assertEqual(self.walrus(*self.log_flags(), "compress", "t").returncode, 0)
        self.restart()
        daemon = pathlib.Path(f"/proc/{self.daemon()}")
        before = own_kib()
        for turn in range(2):  # the first may profit from the cleaning after the start
            for read in readers:
                self.same(read(turn), text)
            if not re.search("lib[at]san", (daemon / "maps").read_text()):
                wait_until(lambda: own_kib() < before + 4096, "the daemon frees its frames")

    def test_an_idle_daemon_frees_what_it_has_decoded(self):
        self.frees_what_it_has_decoded(lambda _: (self.mnt / "t").read_bytes(),
                                       lambda turn: self.cat("cat", name=self.group(f"g{turn}"))[0])

    def test_an_idle_daemon_frees_what_it_has_decoded_for_its_socket(self):
        self.frees_what_it_has_decoded(lambda _: self.walrus("-D", "data", "cat", "t").stdout.encode())

    @unittest.skipIf(os.environ.get("WALRUS_HAS_NETWORK") == "0", "this build has no walrus serve")
    def test_an_idle_server_without_a_mount_frees_what_it_has_decoded(self):
        def own_kib():
            return int(re.findall(r"RssAnon:\s*(\d+)", proc(server, "status"))[0])
        self.start(text := lines(200000))
        self.assertEqual(self.walrus(*self.log_flags(), "compress", "t").returncode, 0)
        self.stop_everything()
        server = self.spawn(WALRUS, "serve", "-D", "data", "--port=0", "-o", "config=none")
        wait_until((self.log / "control.sock").exists, "the server listens")
        before = own_kib()
        self.same(self.walrus("-D", "data", "consume", "t").stdout.encode(), text)
        if not re.search("lib[at]san", proc(server, "maps")):
            wait_until(lambda: own_kib() < before + 4096, "the server frees its frames")

    def test_cats_share_a_group(self):
        self.start(lines(30000))
        children = [self.spawn("sh", "-c", f"exec cat mnt/.drain/t >out{number}") for number in range(3)]
        self.assertEqual([child.wait() for child in children], [0] * 3)
        shares = [numbers_in((self.work / f"out{number}").read_bytes()) for number in range(3)]
        self.same(sorted(itertools.chain(*shares)), list(range(30000)))
        self.same(shares, [sorted(share) for share in shares])

    def test_entries_of_any_length_in_each_framing_and_consistency(self):
        self.mount()
        self.group("lax", "--consistency", "at-least-once:1000")
        source = random.Random(SEED)
        for framing, delimiter in {"line": b"\n", "nul": b"\0", "write": b""}.items():
            (self.mnt / framing).touch()
            (self.mnt / ".config" / framing).write_text(f"framing={framing}\n")
            sizes = [source.choice([0, 1, 80, 900]) for _ in range(2500)]
            for size in [65535, 65536, BUFFER_BYTES - 1, BUFFER_BYTES, 600000]:
                sizes.insert(source.randrange(len(sizes)), size)
            entries = [source.randbytes(size).hex()[:size].encode() + delimiter for size in sizes]
            with open(self.mnt / framing, "ab", buffering=0) as file:
                for entry in entries if framing == "write" else [b"".join(entries)]:
                    file.write(entry)
            for name in [framing, f"@lax/{framing}"]:
                self.same(self.cat("cat", name=name)[0], b"".join(entries))

    def test_a_batch_leaves_out_jobs_that_are_not_ready(self):
        self.mount()
        name = self.group("ordered", "--ordered")

        def produce(text, *flags):
            subprocess.run([WALRUS, *self.log_flags(), "produce", *flags, "t"], input=text, cwd=self.work, check=True)
        produce(b"held\n", "--entry-key=a")
        for first in range(0, 12000, 4000):
            produce(lines(4000, first), "--entry-key=b")
            produce(b"later\n", "--delay=1h")
            produce(b"after\n", "--entry-key=a")
        worker = self.open(f".work/{name}", os.O_RDWR)
        self.assertEqual(os.read(worker, 100), b"held\n")
        self.same(self.cat("cat", name=name)[0], lines(12000))
        os.write(worker, b"ack\n")
        self.assertEqual(self.cat("cat", name=name)[0], b"after\n" * 3)

    def test_a_restart_loses_and_repeats_nothing(self):
        self.start(text := lines(20000))
        child = self.spawn("cat", "mnt/.drain/t", stdout=subprocess.PIPE)
        got = b""
        for _ in range(3):
            got += child.stdout.read(400000)
            self.restart()
        self.same(got + child.stdout.read(), text)

    def test_a_batch_can_be_read_again_after_a_restart(self):
        """sendfile(2) seeks back when its output has taken only a part."""
        self.start(text := lines(20000))
        fd = self.open(".drain/t")
        self.become_cat()
        offset = len(self.read_until_batch(fd)) - 5 * LINE_BYTES - 7
        self.restart()
        os.lseek(fd, offset, os.SEEK_SET)
        self.same(b"".join(self.read_all(fd)), text[offset:])

    def test_a_kill_of_the_daemon_loses_at_most_256_kib(self):
        self.start(lines(count := 100000), "-o", "revive=no")
        self.become_cat()
        fd, got, source = self.open(".drain/t"), b"", random.Random(SEED)
        while len(got) < count * LINE_BYTES // 2:
            self.assertTrue(0 < len(part := os.read(fd, 1 << 20)) <= 256 << 10, len(part))
            got += part
        killer = threading.Timer(source.random() / 1000, os.kill, [pid := self.daemon(), signal.SIGKILL])
        killer.start()
        with contextlib.suppress(OSError):
            while part := os.read(fd, 1 << 20):
                got += part
        killer.join()
        wait_until(lambda: not is_running(pid), "the daemon dies")
        subprocess.run(["fusermount3", "-u", "-z", "-q", self.mnt], check=False)
        self.mount()
        self.same(got, lines(len(got) // LINE_BYTES))
        self.assertIn(self.cursor() * LINE_BYTES - len(got), range((256 << 10) + 1))

    def read_through_kills(self, name, count):
        """Returns the numbers of the entries, with None for each read that failed."""
        fd, got, source = self.open(f".drain/{name}"), [], random.Random(SEED)
        marks = list(range(count // 5, count, count // 5))
        killer = None
        while True:
            try:
                if not (part := os.read(fd, BUFFER_BYTES)):
                    break
                got += numbers_in(part)
            except OSError as error:
                self.assertEqual(error.errno, errno.EIO)
                got.append(None)
            if marks and len(got) > marks[0] and (killer is None or not is_running(killer.args[0])):
                marks.pop(0)
                killer = threading.Timer(source.random() / 1000, os.kill, [self.daemon(), signal.SIGKILL])
                killer.start()
        killer.join()
        wait_until(lambda: not is_running(killer.args[0]), "the daemon dies")
        return got

    def test_a_kill_of_the_daemon_loses_at_most_the_read_that_fails(self):
        self.start(lines(count := 60000), "-o", "revive,revive_reset=0")
        self.become_cat()
        for kind in self.each_output():
            expected, failures = 0, 0
            for number in [*self.read_through_kills(self.group(kind), count), count]:
                if number is None:
                    failures += 1
                    continue
                self.assertIn((number - expected) * LINE_BYTES, range(failures * (64 << 10) + 1))
                expected, failures = number + 1, 0

    def test_a_kill_of_the_daemon_skips_nothing_at_least_once(self):
        self.start(lines(count := 60000), "-o", "revive,revive_reset=0")
        self.become_cat()
        for kind in self.each_output():
            name = self.group(kind, "--consistency", "at-least-once:1000")
            got = [number for number in self.read_through_kills(name, count) if number is not None]
            self.same(set(got), set(range(count)))
            self.assertLessEqual(max(before + 1 - after for before, after in itertools.pairwise(got)), 1000)

    def test_a_kill_between_two_reads_of_a_batch_loses_nothing(self):
        self.start(text := lines(40000), "-o", "revive,revive_reset=0")
        fd, got = self.read_into_batch()
        self.addCleanup(close, fd)
        for _ in range(3):
            os.kill(pid := self.daemon(), signal.SIGKILL)
            wait_until(lambda pid=pid: not is_running(pid), "the daemon dies")
            got += b"".join(os.read(fd, 4096) for _ in range(70))
        self.same(got + b"".join(self.read_all(fd)), text)

    def test_cat_drains_a_full_disk(self):
        self.log.mkdir()
        if subprocess.call(["mount", "-t", "tmpfs", "-o", "size=16m,mode=700", "none", self.log]) != 0:
            self.skipTest("needs root, for a small tmpfs")
        self.addCleanup(subprocess.run, ["umount", "-l", self.log], check=True)
        self.addCleanup(self.stop_everything)
        self.start(text := lines(20000), "-o", "compress=off")  # packing would free space on the disk
        with self.assertRaises(OSError):
            (self.log / "filler").write_bytes(bytes(16 << 20))
        self.same(self.cat("cat")[0], text)
        self.assertEqual(self.cursor(), 20000)


class Remote(revive_remote.RemoteMount, Local):
    # These are about the mount's own disk and daemon, or need thousands of round trips.
    test_cat_drains_a_full_disk = test_a_kill_of_the_daemon_skips_nothing_at_least_once = None
    test_other_readers_take_only_what_they_need = test_a_file_that_holds_entries_gives_a_cat_one = None
    test_a_kill_of_the_daemon_loses_at_most_256_kib = test_batches_need_no_new_memory = None
    test_an_idle_daemon_frees_what_it_has_decoded = test_an_idle_daemon_frees_what_it_has_decoded_for_its_socket = None
    test_an_idle_server_without_a_mount_frees_what_it_has_decoded = None

    def log_flags(self):
        return ["-D", self.url, "--credential", "credential"]

    def test_a_slow_network_is_not_taken_for_a_slow_pipeline(self):
        listener = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(listener.close)

        def relay():
            with contextlib.suppress(OSError), listener.accept()[0] as client, \
                    socket.create_connection(("127.0.0.1", self.server.port)) as server:
                while data := (source := select.select([client, server], [], [])[0][0]).recv(1 << 20):
                    if source is client:
                        time.sleep(0.006)
                    (server if source is client else client).sendall(data)
        threading.Thread(target=relay, daemon=True).start()
        self.url = f"walrus://127.0.0.1:{listener.getsockname()[1]}"
        self.start(text := lines(600))
        got, reads = self.cat("cat")
        self.same(got, text)
        self.assertLess(reads, 300)


if __name__ == "__main__":
    print("seed", SEED, file=sys.stderr)
    run_mount_tests()
