#!/usr/bin/env python3
"""What was open on a deleted topic or group never reaches a successor of the same name, also after a restart."""
import contextlib
import os
import subprocess

from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS

READ = os.O_RDONLY | os.O_NONBLOCK
# Path, flags, and what is written. Files without anything to write are read.
OF_THE_GROUP = [(".drain/@g/t", READ, None), (".consume/@g/t", READ, None), (".peek/@g/t", READ, None),
                (".consume/@g/t", os.O_RDWR | os.O_NONBLOCK, None), (".cursor/@g/t", os.O_WRONLY, b"end\n")]
OF_THE_TOPIC = OF_THE_GROUP + [
    ("t", os.O_WRONLY | os.O_APPEND, b"stale\n"), (".config/t", os.O_WRONLY, b"retention=bytes:1\n"),
    ("t", os.O_RDONLY, None), ("t", READ, None), (".absolute/t", READ, None), (".records/t", READ, None),
    (".follow/t", READ, None), (".drain/t", READ, None), (".cursor/t", os.O_WRONLY, b"end\n")]
NEW = "successor-1\nsuccessor-2\n"


class SuccessorNames(MountTest):
    def setUp(self):
        super().setUp()
        self.mount("-o", "sync=none,retention=all")
        (self.mnt / "t").write_text("old\n")
        (self.mnt / ".drain/@g").mkdir()

    def open_all(self, table):
        files = [(path, os.open(self.mnt / path, flags), data) for path, flags, data in table]
        for _, fd, _ in files:
            self.addCleanup(os.close, fd)
        return files

    def replace_topic(self):
        (self.mnt / "t").unlink()
        (self.mnt / "t").write_text(NEW)

    def check_untouched(self, files):
        for path, fd, data in files:
            with self.subTest(path), contextlib.suppress(OSError):
                if data is not None:
                    os.write(fd, data)
                    self.assertIn("cursor", path, "the write succeeded")
                else:
                    self.assertNotIn(b"successor", os.read(fd, 4096))
        self.assertEqual((self.mnt / "t").read_text(), NEW)
        self.assertIn("retention=log", (self.mnt / ".config/t").read_text())
        for group in "@g", "@default":
            self.assertEqual((self.mnt / ".drain" / group / "t").read_text(), NEW)

    def test_a_topic_without_a_restart(self):
        files = self.open_all(OF_THE_TOPIC)
        self.replace_topic()
        self.check_untouched(files)

    def test_a_topic_replaced_before_a_restart(self):
        files = self.open_all(OF_THE_TOPIC)
        self.replace_topic()
        self.restart()
        self.check_untouched(files)

    def test_a_topic_replaced_between_restarts(self):
        files = self.open_all(OF_THE_TOPIC)
        (self.mnt / "t").unlink()
        self.restart()
        (self.mnt / "t").write_text(NEW)
        self.restart()
        self.check_untouched(files)

    def test_an_unfinished_line(self):
        with contextlib.suppress(OSError), open(self.mnt / "t", "ab", buffering=0) as file:
            file.write(b"half of a")
            self.replace_topic()
            self.restart()
        self.check_untouched([])

    def test_a_group(self):
        self.replace_topic()
        files = self.open_all(OF_THE_GROUP)
        (self.mnt / ".drain/@g").rmdir()
        (self.mnt / ".drain/@g").mkdir()
        self.restart()
        self.check_untouched(files)

    def test_a_reader_on_the_socket(self):
        with open(self.mnt / "t", "a", encoding="ascii") as file:
            file.write(("old " * 250 + "\n") * 10000)
        reader = self.spawn(WALRUS, "-D", "data", "cat", "t", stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        os.read(reader.stdout.fileno(), 1)  # the full pipe now stops it in the middle of the topic
        (self.mnt / "t").unlink()
        (self.mnt / "t").write_text(("successor " * 100 + "\n") * 10000)
        self.restart()
        self.assertFalse(b"successor" in reader.communicate()[0])
        self.assertNotEqual(reader.returncode, 0)


run_mount_tests()
