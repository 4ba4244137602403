#!/usr/bin/env python3
"""Splices and mappings of topics and control files, and what an open file sees of freed entries."""
import concurrent.futures
import errno
import mmap
import os
import subprocess
import tempfile

from support.checks import wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS


def lines(first, end):
    return b"".join(b"%099d\n" % number for number in range(first, end))


def copy(fd):
    """As the cat of busybox: sendfile(2) until it fails, and then read(2)."""
    with tempfile.TemporaryFile(buffering=0) as sink:
        try:
            while os.sendfile(sink.fileno(), fd, None, 1 << 20):
                pass
        except OSError:
            while data := os.read(fd, 4096):
                sink.write(data)
        sink.seek(0)
        return sink.read()


class Case(MountTest):
    def setUp(self):
        super().setUp()
        self.mount()
        self.topic = self.mnt / "t"

    def open(self, name, flags=os.O_RDONLY):
        self.addCleanup(os.close, fd := os.open(self.mnt / name, flags))
        return fd

    def fill(self, count):
        with open(self.topic, "ab", buffering=0) as topic:
            for first in range(0, count, 100):
                topic.write(lines(first, first + 100))

    def trim(self, sequence):
        self.assertEqual(self.walrus("trim", "./mnt/t", str(sequence)).returncode, 0)

    def retain_little(self):
        size = self.topic.stat().st_size
        (self.mnt / ".config/t").write_text("retention=bytes:1\n")
        wait_until(lambda: self.topic.stat().st_size < size, "retention frees a block")


class ControlFiles(Case):
    def test_a_splice_never_ends_before_the_bytes(self):
        self.topic.write_bytes(b"one\ntwo\n")
        for name in ".peek/t", ".records/t", ".config/t", ".cursor/t", ".walrus/version", ".walrus/options":
            wanted = (self.mnt / name).read_bytes()
            self.assertEqual(copy(self.open(name)), wanted, name)
            self.assertEqual(os.fstat(fd := self.open(name)).st_size, 0, name)
            self.assertEqual((self.mnt / name).stat().st_size, 0, name)
            self.assertEqual(copy(fd), wanted, name)
            self.assertEqual(os.lseek(fd, 0, os.SEEK_END), 0, name)

    def test_a_splice_goes_on_after_a_read_and_a_restart(self):
        self.topic.write_bytes(b"one\ntwo\nthree\n")
        self.assertEqual(os.read(fd := self.open(".drain/t"), 100), b"one\n")
        self.restart()
        self.assertEqual(os.fstat(fd).st_size, 0)
        self.assertEqual(copy(fd), b"two\nthree\n")

    def test_a_mapping_consumes_nothing(self):
        self.topic.write_bytes(b"one\n")
        with mmap.mmap(self.open("t", os.O_RDONLY | os.O_NONBLOCK), 0, mmap.MAP_PRIVATE, mmap.PROT_READ) as view:
            self.assertEqual(view[:], b"one\n")
        self.assertEqual((self.mnt / ".peek/t").read_bytes(), b"one\n")


class IoUring(Case):
    def test_reads_give_the_bytes_once_or_fail(self):
        if "URING_CAT" not in os.environ:
            self.skipTest("URING_CAT does not name the build of uring_cat.c")
        self.topic.write_bytes(b"one\ntwo\n")
        for name in ".peek/t", ".records/t", ".config/t", ".drain/t":
            wanted = (self.mnt / name.replace(".drain", ".peek")).read_bytes()
            done = subprocess.run([os.environ["URING_CAT"], self.mnt / name], capture_output=True, check=False)
            if done.returncode == 77:
                self.skipTest("no io_uring")
            self.assertEqual(done.stdout, wanted if done.returncode == 0 else wanted[:len(done.stdout)], name)


class Mappings(Case):
    def test_a_store_into_a_shared_mapping_reaches_nobody(self):
        self.topic.write_bytes(b"one\n")
        reader = self.open("t")
        writer = os.open(self.topic, os.O_RDWR | os.O_APPEND)
        try:
            with mmap.mmap(writer, 0) as view:
                view[:3] = b"two"
                self.assertEqual(copy(reader), b"one\n")
                view.flush()
            self.fail("msync succeeded")
        except OSError as error:
            self.assertIn(error.errno, (errno.EPERM, errno.EIO, errno.ENODEV))
        finally:
            os.closerange(writer, writer + 1)
        self.assertEqual(self.topic.read_bytes(), b"one\n")

    def test_a_splice_stops_with_an_error_at_damage(self):
        self.assertEqual(self.walrus("-D", "data", "compress", "--off").returncode, 0)  # it damages a plain block
        self.fill(1000)
        self.assertEqual(self.walrus("umount", "mnt").returncode, 0)
        for segment in self.log.glob("segment-*"):
            with open(segment, "r+b") as file:
                if (found := file.read(1 << 20).find(b"%099d" % 500)) >= 0:
                    os.pwrite(file.fileno(), b"X", found)
        self.mount()
        for name in "t", ".absolute/t":
            with self.assertRaises(OSError) as caught:
                copy(self.open(name))
            self.assertEqual(caught.exception.errno, errno.EBADMSG, name)

    def test_a_stat_after_an_inotify_event_gives_the_cache_its_size(self):
        self.fill(100)
        self.assertEqual(copy(fd := self.open("t")), lines(0, 100))
        watcher = self.spawn("inotifywait", "-m", "-e", "modify", f"/proc/{os.getpid()}/fd/{fd}",
                             stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        while b"established" not in (message := watcher.stderr.readline()):
            self.assertTrue(message)
        self.fill(100)
        watcher.stdout.readline()
        self.assertEqual(os.fstat(fd).st_size, 20000)
        self.assertEqual(copy(fd), lines(0, 100))

    def expect_threads_to_reach_their_size(self, after_append):
        self.fill(100)
        copy(fd := self.open("t"))

        def reaches_its_size(_):
            with open(self.topic, "ab") as topic:
                topic.write(b"entry\n")
            after_append(fd)
            return os.sendfile(null.fileno(), fd, os.fstat(fd).st_size - 1, 1) == 1

        with open(os.devnull, "wb") as null, concurrent.futures.ThreadPoolExecutor(4) as pool:
            self.assertTrue(all(pool.map(reaches_its_size, range(1000))))

    def test_threads_that_share_a_file_reach_the_size_that_each_was_told(self):
        self.expect_threads_to_reach_their_size(lambda fd: None)

    def test_threads_that_set_the_times_of_a_shared_file_reach_their_size(self):
        """futimens() holds the inode's lock, so its answer must not wait for a touch."""
        self.expect_threads_to_reach_their_size(os.utime)


class FreedEntries(Case):
    def test_only_files_that_were_open_keep_them(self):
        self.fill(2000)
        before = {name: self.open(name) for name in ("t", ".absolute/t")}
        self.retain_little()
        for name, fd in before.items():
            self.assertEqual(os.pread(fd, 100, 0), lines(0, 1), name)
        self.assertEqual(os.pread(self.open(".absolute/t"), 100, 0), bytes(100))
        self.assertNotEqual(os.pread(self.open("t"), 100, 0), lines(0, 1))

    def test_a_trim_ends_them_at_once(self):
        self.fill(2000)
        fd = self.open("t")
        self.retain_little()
        self.trim(1999)
        with self.assertRaises(OSError) as caught:
            os.pread(fd, 100, 100)
        self.assertEqual(caught.exception.errno, errno.ESTALE)
        self.assertIn("freed after the file was opened", (self.mnt / ".walrus/errors").read_text())

    def test_a_mapping_keeps_them_through_a_trim(self):
        self.fill(20000)
        with mmap.mmap(self.open("t"), 0, mmap.MAP_PRIVATE, mmap.PROT_READ) as view, tempfile.TemporaryFile() as sink:
            self.assertEqual(view[:100], lines(0, 1))
            self.trim(19999)
            self.assertEqual(os.write(sink.fileno(), view), 2000000)  # the kernel copies, so there is no SIGBUS
            self.assertTrue(os.pread(sink.fileno(), 2000000, 0) == lines(0, 20000))

    def test_a_shell_that_is_overtaken_goes_on_with_whole_lines(self):
        self.fill(2000)
        script = 'read -r a; "$0" trim ./mnt/t 1500 >/dev/null; read -r b; read -r c; printf "%s\\n" "$a" "$b" "$c"'
        done = subprocess.run(["bash", "-c", script, WALRUS], stdin=self.open("t"), cwd=self.work,
                              capture_output=True, check=True)
        self.assertEqual(done.stdout, lines(0, 1) + lines(1500, 1502))

    def test_a_reader_that_starts_at_the_end_goes_on(self):
        """As tail -n 0 -f does."""
        self.fill(100)
        os.lseek(fd := self.open("t"), 0, os.SEEK_END)
        self.fill(200)
        self.trim(250)
        self.assertEqual(os.read(fd, 100), lines(150, 151))

    def test_a_seek_into_a_freed_line_is_an_error(self):
        self.fill(2000)
        os.read(fd := self.open("t"), 4096)
        self.trim(1500)
        self.assertRaises(OSError, os.pread, fd, 8192, 150)
        self.assertEqual(os.read(fd, 4096) + os.read(fd, 100), lines(40, 41)[-4:] + lines(1500, 1501))

    def test_a_node_without_lookups_follows_the_head(self):
        """An O_PATH descriptor reaches its node as a bind mount of one file does."""
        self.fill(2000)
        path = f"/proc/self/fd/{self.open('t', os.O_PATH)}"
        self.trim(500)
        wait_until(lambda: os.stat(path).st_size == 150000, "the file has its new size")
        with open(path, "ab"):
            self.trim(1000)
            with open(path, "rb") as topic:
                self.assertEqual(os.fstat(topic.fileno()).st_size, 100000)
                self.assertEqual(os.pread(topic.fileno(), 100, 100), lines(1001, 1002))
                self.trim(1500)
                with concurrent.futures.ThreadPoolExecutor(300) as pool:
                    list(pool.map(lambda _: os.close(os.open(path, os.O_RDONLY)), range(1500)))


run_mount_tests()
