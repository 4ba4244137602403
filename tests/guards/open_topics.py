"""After a restart or a revival, an open file has the same topic, and its offsets mean the same bytes."""
import errno
import os

from guard_test import GuardTest
from support.plain_mount import run_mount_tests


class AfterRestart(GuardTest):
    options = "retention=all"

    def replace_daemon(self):
        self.restart()

    def test_no_file_passes_to_a_new_topic_with_the_same_name(self):
        (self.mnt / "t").write_text("old\n")
        writer, reader = self.open("t", os.O_WRONLY | os.O_APPEND), self.open("t", os.O_RDONLY)
        consumers = [self.open(".drain/t", os.O_RDONLY), self.open(".work/t", os.O_RDWR | os.O_NONBLOCK)]
        (self.mnt / "t").unlink()
        (self.mnt / "t").write_text("new\n")
        self.replace_daemon()
        self.assert_fails(errno.ESTALE, os.write, writer, b"stray\n")
        for fd in reader, *consumers:
            self.assert_fails(errno.ESTALE, os.read, fd, 100)
        self.assertEqual((self.read("t"), self.read(".peek/t")), ("new\n", "new\n"))

    def test_a_reader_of_a_trimmed_topic_skips_and_repeats_nothing(self):
        (self.mnt / "t").write_text("one\ntwo\nthree\nfour\n")
        self.command("trim", "t", "1")
        reader = self.open("t", os.O_RDONLY)
        self.assertEqual(os.read(reader, 4), b"two\n")
        self.replace_daemon()
        self.assertEqual(os.read(reader, 100), b"three\nfour\n")
        self.assertEqual(os.pread(reader, 100, 0), b"two\nthree\nfour\n")


class AfterRevival(AfterRestart):
    options = "retention=all,revive"

    def replace_daemon(self):
        self.crash()


run_mount_tests()
