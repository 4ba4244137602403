"""Checks of owners and modes that the daemon must do itself, because the kernel's check of the file is too weak."""
import errno
import os

from guard_test import (EXTRA_GROUP, FOREIGN_GROUP, OTHER_USER, OWN_GROUP, USER, GuardTest, as_user,
                        run_guard_tests)

PARTITIONS = "user.walrus.partitions"


class Modes(GuardTest):
    def test_steering_jobs_needs_the_right_to_read(self):
        self.create("letterbox", 0o622, text="job\n")
        self.create("queue", 0o666, text="job\n")
        with as_user():
            self.assert_fails(errno.EACCES, self.open, ".jobs/letterbox", os.O_WRONLY)
            os.write(self.open(".jobs/queue", os.O_WRONLY), b"cancel 0\n")
        self.assertEqual((self.read(".peek/letterbox"), self.read(".peek/queue")), ("job\n", ""))

    def test_only_the_owner_adds_partitions(self):
        for name, owner in ("own", USER), ("foreign", OTHER_USER):
            (self.mnt / name).mkdir()
            self.set_rights(name, 0o777, owner)
        with as_user():
            self.assert_fails(errno.EPERM, os.setxattr, self.mnt / "foreign", PARTITIONS, b"2")
            os.setxattr(self.mnt / "own", PARTITIONS, b"2")
        self.assertEqual([sorted(os.listdir(self.mnt / name)) for name in ("own", "foreign")], [["0", "1"], []])

    def test_the_first_class_that_matches_decides_who_consumes(self):
        """As for any file, an owner or a group with fewer rights than the others does not get the others' rights."""
        refused = {"owner": (0o466, USER, OWN_GROUP), "group": (0o646, 0, OWN_GROUP), "extra": (0o646, 0, EXTRA_GROUP)}
        for name, (mode, uid, gid) in refused.items():
            self.create(name, mode, uid, gid, text="job\n")
            with self.subTest(name), as_user():
                self.assert_fails(errno.EACCES, self.read, f".drain/{name}")
        self.create("other", 0o646, gid=FOREIGN_GROUP, text="job\n")
        with as_user():
            self.assertEqual(self.read(".drain/other"), "job\n")

    def test_a_batch_gives_a_new_topic_the_group_of_a_setgid_directory(self):
        (self.mnt / "team").mkdir()
        self.set_rights("team", 0o2777, gid=FOREIGN_GROUP)
        with as_user():
            os.write(self.open(".batch", os.O_WRONLY), b"team/new\tx\nCOMMIT\n")
        self.assertEqual((self.mnt / "team/new").stat().st_gid, FOREIGN_GROUP)

    def test_a_dead_letter_does_not_pass_a_closed_directory(self):
        (self.mnt / "closed").mkdir(0o700)
        self.create("closed/failed", 0o666)
        self.create("jobs", 0o666, USER, text="job\n")
        self.set_rights(".", 0o1777)  # so USER could have chosen the target, and it is not root's order
        self.command("group", "create", "g", "--owner", str(USER), "--dead-letter", "closed/failed")
        with as_user():
            worker = self.open(".work/@g/jobs", os.O_RDWR)
            os.read(worker, 100)
            self.assert_fails(errno.EACCES, os.write, worker, b"fail\n")
        self.set_rights("closed", 0o711)
        with as_user():
            os.write(worker, b"fail\n")
        self.assertEqual(self.read("closed/failed"), "job\n")


run_guard_tests()
