#!/usr/bin/env python3
"""Each request that the daemon refuses leaves its path, its reason and an alternative in .walrus/errors."""
import ctypes
import errno
import fcntl
import os
import subprocess

from support.plain_mount import MountTest, run_mount_tests

LIBC = ctypes.CDLL(None, use_errno=True)
APPEND = os.O_WRONLY | os.O_APPEND
KEEP_SIZE, PUNCH = 1, 3


def fallocate(path, flags, mode, offset):
    with open(os.open(path, flags), "rb") as file:
        if LIBC.fallocate64(file.fileno(), mode, ctypes.c_int64(offset), ctypes.c_int64(4)) != 0:
            raise OSError(ctypes.get_errno(), "fallocate")


def append_to_deleted():
    with open("gone", "ab", buffering=0) as file:
        os.unlink("gone")
        file.write(b"late\n")


def take_too_many_locks():
    with open("t", "ab") as file:
        for byte in range(0, 10000, 2):
            fcntl.lockf(file, fcntl.LOCK_EX, 1, byte)


# The mistake, the errno, the path and a part of the alternative.
MISTAKES = [
    (lambda: os.open("t", os.O_WRONLY | os.O_TRUNC), "EPERM", "t", ">>"),
    (lambda: os.open("dir/t", os.O_RDWR), "EPERM", "dir/t", "O_APPEND"),
    (lambda: os.truncate("t", 0), "EPERM", "t", "walrus trim"),
    (lambda: os.rename("dir", "other"), "EPERM", "dir", "with mv"),
    (lambda: os.link("t", "link"), "EPERM", "t", "outside the mount"),
    (lambda: os.symlink("t", "dir/link"), "EPERM", "dir/link", "elsewhere"),
    (lambda: os.mkfifo("fifo"), "EPERM", "fifo", "elsewhere"),
    (lambda: os.rmdir("dir"), "ENOTEMPTY", "dir", "rm -r"),
    (lambda: os.setxattr("t", "user.x", b"1"), "EPERM", "t", ".config"),
    (lambda: os.removexattr("t", "user.walrus.sync"), "EOPNOTSUPP", ".", ".config"),
    (lambda: fallocate("t", APPEND, 0, 0), "EPERM", "t", "free_bytes_min"),
    (lambda: fallocate("t", APPEND, KEEP_SIZE, 0), "EOPNOTSUPP", "t", "free_bytes_min"),
    (lambda: fallocate("t", APPEND, PUNCH, 4), "EOPNOTSUPP", "t", "offset 0"),
    (lambda: fallocate(".cursor/t", os.O_WRONLY, PUNCH, 0), "EPERM", ".cursor/t", "walrus trim"),
    (append_to_deleted, "ESTALE", "gone", "walrus topic restore"),
    (take_too_many_locks, "ENOLCK", "t", "release"),
    (lambda: os.open(".consume/t", APPEND), "EPERM", ".consume/t", "5<>"),
    (lambda: os.chmod(".peek/t", 0o600), "EPERM", ".peek/t", "of the topic"),
    (lambda: os.mkdir(".drain/billing"), "EPERM", ".drain/billing", "@billing"),
    (lambda: os.mkdir(".drain/@.g"), "EINVAL", ".drain/@.g", "name"),
    (lambda: os.rmdir(".drain/@default"), "EPERM", ".drain/@default", ".cursor"),
    (lambda: os.rmdir(".drain/dir"), "EPERM", ".drain/dir", "outside"),
    (lambda: os.unlink(".drain/t"), "EPERM", ".drain/t", "remove the topic"),
    (lambda: os.unlink(".batch"), "EPERM", ".batch", "control file"),
    (lambda: os.open(".drain/new", os.O_WRONLY | os.O_CREAT), "ENOENT", ".drain/new", "create the topic first"),
]
# The kernel refuses these to other users by the file's mode.
MISTAKES_OF_ROOT = [
    (lambda: os.open(".drain/@default/t", APPEND), "EPERM", ".drain/@default/t", "the topic itself"),
    (lambda: os.open(".stat/t", os.O_WRONLY), "EPERM", ".stat/t", ".config"),
    (lambda: os.truncate(".absolute/t", 0), "EPERM", ".absolute/t", "the topic itself"),
]


class Refusals(MountTest):
    def setUp(self):
        super().setUp()
        self.mount("-o", "sync=none")
        self.addCleanup(os.chdir, "/")
        os.chdir(self.mnt)
        os.mkdir("dir")
        for topic in "t", "dir/t":
            (self.mnt / topic).write_text("one\ntwo\nthree\n")

    def errors(self):
        return (self.mnt / ".walrus/errors").read_text().splitlines()

    def test_each_refusal_is_explained(self):
        self.assertEqual(self.errors(), [])
        if os.getuid() != 0:
            print("skipped: some refusals need root")
        for mistake, name, path, advice in MISTAKES + (MISTAKES_OF_ROOT if os.getuid() == 0 else []):
            with self.subTest(path=path, advice=advice):
                before = self.errors()
                with self.assertRaises(OSError) as caught:
                    mistake()
                self.assertEqual(caught.exception.errno, getattr(errno, name))
                added = self.errors()[len(before):]
                self.assertEqual(len(added), 1, added)
                self.assertIn(f" {name} uid={os.getuid()} {path}: ", added[0])
                self.assertIn(advice, added[0].split(": ", 1)[1])
        self.assertEqual((self.mnt / "t").read_text(), "one\ntwo\nthree\n")
        self.assertNotIn("last_error", (self.mnt / ".stat/t").read_text())

    def test_copying_many_files_does_not_push_other_errors_out(self):
        for number in range(20):
            subprocess.run(["cp", "-a", "t", f"copy{number}"], check=True)
        self.assertLessEqual(len(self.errors()), 1)


if __name__ == "__main__":
    run_mount_tests()
