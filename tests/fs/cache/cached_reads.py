#!/usr/bin/env python3
"""Which readers use the page cache, and that they get the topic's bytes. open_file.py has random steps for them."""
import contextlib
import ctypes
import errno
import mmap
import os
import subprocess
import sys
import threading

from support.checks import wait_until
from support.plain_mount import MountTest, open_as, run_mount_tests

TEXT = b"".join(b"line %d\n" % number for number in range(120_000))
LINES = TEXT.count(b"\n")
LIBC = ctypes.CDLL(None, use_errno=True)


def has_first_page(fd):
    resident = ctypes.create_string_buffer(1)
    with mmap.mmap(fd, 1, access=mmap.ACCESS_COPY) as mapping:
        if LIBC.mincore(ctypes.byref(ctypes.c_char.from_buffer(mapping)), ctypes.c_size_t(1), resident) != 0:
            raise OSError(ctypes.get_errno(), "mincore")
    return resident.raw[0] & 1 == 1


def read_rest(fd):
    return b"".join(iter(lambda: os.read(fd, 5000), b""))


class CachedReads(MountTest):
    def setUp(self):
        super().setUp()
        self.mount()
        self.path = self.mnt / "t"
        self.append(TEXT)

    def append(self, data):
        with open(self.path, "ab") as topic:
            topic.write(data)

    def run_command(self, *arguments):
        done = self.walrus(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)

    def assert_bytes(self, got, wanted):
        self.assertTrue(got == wanted, f"{len(got)} bytes for {len(wanted)}, with {got.count(0)} zeros: {got[-40:]}")

    @contextlib.contextmanager
    def opened(self, program):
        fd = open_as(program, self.path)
        try:
            yield fd
        finally:
            os.close(fd)

    def read_as(self, program, wanted=TEXT):
        """Returns whether the open found pages, and whether the reads left some."""
        with self.opened(program) as fd:
            found = has_first_page(fd)
            self.assert_bytes(read_rest(fd), wanted)
            return found, has_first_page(fd)

    def await_way(self, program, way, wanted=TEXT):
        """The daemon learns of a close a moment later, and until then an open gets another node."""
        wait_until(lambda: self.read_as(program, wanted) == way, f"{program} finds and leaves pages as in {way}")

    @contextlib.contextmanager
    def cached_reader(self):
        """It has read nothing yet, and the cache has the whole topic."""
        with contextlib.ExitStack() as stack:
            def attempt():
                stack.close()
                self.read_as("sed")
                self.reader = stack.enter_context(self.opened("sed"))
                return has_first_page(self.reader)

            wait_until(attempt, "an open keeps the pages")
            yield self.reader

    def test_who_uses_the_cache(self):
        self.assertEqual(self.read_as("cat"), (False, False))
        self.await_way("cat", (True, True))
        self.assertEqual(self.read_as("other"), (False, False))
        self.await_way("sed", (True, True))

    def test_a_topic_that_may_free_entries_is_not_cached(self):
        for retention in "consumed", "age:1d", "bytes:1G", "age:1d,bytes:1G":
            (self.mnt / ".config/t").write_text(f"retention={retention}\n")
            self.assertEqual(self.read_as("sed"), (False, False), retention)
        (self.mnt / ".config/t").write_text("retention=inherit\n")
        self.await_way("sed", (True, True))
        with open(self.mnt / ".work/t", "r+b", buffering=0) as worker:
            worker.read(100)
            worker.write(b"ack\n")
        self.assertEqual(self.read_as("sed"), (False, False))
        (self.mnt / ".config/t").write_text("retention=all\n")
        self.await_way("sed", (True, True))

    def test_later_opens_see_appends_and_trims(self):
        text = TEXT
        for more in b"short\n", b"x" * ((-len(TEXT) - 6) % mmap.PAGESIZE) + b"\n", b"y" * 9000 + b"\n":
            self.await_way("sed", (True, True), text)
            self.append(more)
            self.read_as("sed", text := text + more)
        self.await_way("sed", (True, True), text)
        self.run_command("trim", str(self.path), "1")
        self.append(b"line 0\n")  # the size is as before
        self.assertEqual(self.read_as("sed", text[7:] + b"line 0\n"), (False, False))

    def test_another_reader_gets_another_inode(self):
        """On the same one, its open would drop the pages, and its calls would change the size under the reader."""
        with self.cached_reader() as fd, self.opened("other") as other:
            self.assertTrue(has_first_page(fd))
            self.assertFalse(has_first_page(other))

    def test_a_new_topic_of_the_same_name_and_size(self):
        with self.cached_reader() as fd:
            self.path.rename(self.mnt / "t.1")
            self.append(TEXT.upper())
            self.read_as("sed", TEXT.upper())
            with open(self.mnt / "t.1", "ab") as renamed:
                renamed.write(b"more\n")
            self.assert_bytes(read_rest(fd), TEXT + b"more\n")
        self.await_way("cat", (True, True), TEXT.upper())
        self.path.unlink()
        self.append(TEXT)
        self.read_as("cat")

    def test_a_reader_at_the_end_gets_each_whole_line_at_once(self):
        with self.cached_reader() as fd:
            self.assert_bytes(read_rest(fd), TEXT)
            for restarts in False, True:
                if restarts:
                    self.restart()
                with open(self.path, "ab", buffering=0) as writer:
                    for length in 1, 100, mmap.PAGESIZE, 3:
                        writer.write(b"x" * length)
                        self.assertEqual(read_rest(fd), b"")
                        writer.write(b"\n")
                        self.assert_bytes(read_rest(fd), b"x" * length + b"\n")

    def test_a_writer_on_the_inode_of_the_reader(self):
        """An open through /proc or a bind mount of the file cannot move to another inode."""
        with self.cached_reader() as fd, open(f"/proc/self/fd/{fd}", "ab", buffering=0) as writer:
            self.assert_bytes(read_rest(fd), TEXT)
            for length in 1, 100, mmap.PAGESIZE, 3:
                writer.write(b"x" * length)
                self.assertEqual(read_rest(fd), b"")
                writer.write(b"\n")
                self.assert_bytes(read_rest(fd), b"x" * length + b"\n")

    def test_a_reader_follows_a_busy_topic(self):
        """Another thread asks for the size all the time, as lsof or a progress meter would."""
        more = b"".join(b"more %d\n" % number for number in range(1500))

        def write():
            with open(self.path, "ab", buffering=0) as writer:
                for at in range(0, len(more), 7):
                    writer.write(more[at:at + 7])
                    os.fstat(fd)

        with self.cached_reader() as fd:
            got = read_rest(fd)
            (writer := threading.Thread(target=write)).start()
            try:
                while writer.is_alive():
                    got += read_rest(fd)
            finally:
                writer.join()
            self.assert_bytes(got + read_rest(fd), TEXT + more)

    def test_a_trim_behind_a_reader_changes_nothing(self):
        with self.cached_reader() as fd:
            got = os.read(fd, 100_000)
            self.run_command("trim", str(self.path), "1000")
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            self.assert_bytes(got + read_rest(fd), TEXT)

    def test_the_daemon_gives_no_trimmed_entry_to_a_cached_reader(self):
        with self.cached_reader() as fd:
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            self.assertEqual(os.read(fd, 7), b"line 0\n")
            self.run_command("trim", str(self.path), str(LINES - 1))
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            with self.assertRaises(OSError) as caught:
                read_rest(fd)
            self.assertIn(caught.exception.errno, (errno.ESTALE, errno.EIO))
        self.assertIn("entries were freed after the file was opened", (self.mnt / ".walrus/errors").read_text())

    def test_an_edited_copy_is_refused_although_no_read_came(self):
        self.await_way("sed", (True, True))
        edit = ("import os; open('/proc/self/comm', 'w').write('awk'); text = open('t', 'rb', 0).read(7);"
                "open('copy', 'wb').write(text); os.rename('copy', 't')")
        done = subprocess.run([sys.executable, "-c", edit], cwd=self.mnt, capture_output=True, text=True, check=False)
        self.assertIn("PermissionError", done.stderr)


run_mount_tests()
