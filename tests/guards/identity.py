"""After a restart or a revival, an open file has the rights of the user who opened it: no more and no fewer."""
import errno
import os
import stat

from guard_test import EXTRA_GROUP, OWN_GROUP, USER, GuardTest, as_user, run_guard_tests


class AfterRestart(GuardTest):
    def replace_daemon(self):
        self.restart()

    def open_worker(self, letters, *settings):
        """USER opens a queue with one job. The group and its dead-letter topic are both called `letters`.

        USER owns the group and could have chosen that topic, so a letter needs USER's rights.
        """
        self.set_rights(".", 0o1777)
        self.create(f"{letters}-jobs", 0o666, USER, text="job\n")
        self.command("group", "create", letters, "--owner", str(USER), "--dead-letter", letters, *settings)
        with as_user():
            return self.open(f".work/@{letters}/{letters}-jobs", os.O_RDWR | os.O_NONBLOCK)

    def test_a_worker_gains_no_right_to_the_dead_letter_topic(self):
        self.create("failed", 0o664)
        self.create("exhausted", 0o664)
        failing, rejecting = self.open_worker("failed"), self.open_worker("exhausted", "--max-deliveries", "1")
        self.replace_daemon()
        with as_user():
            self.assertEqual([os.read(worker, 100) for worker in (failing, rejecting)], [b"job\n"] * 2)
            self.assert_fails(errno.EACCES, os.write, failing, b"fail\n")
            os.write(failing, b"nack\n")
            os.write(rejecting, b"nack\n")
            self.assert_fails(errno.EACCES, os.read, rejecting, 100)
        for name in "failed", "exhausted":
            self.assertEqual((self.read(name), self.read(f".peek/@{name}/{name}-jobs")), ("", "job\n"))

    def test_a_worker_keeps_its_rights_to_the_dead_letter_topic(self):
        rights = {"by-owner": (0o600, USER, 0), "by-group": (0o660, 0, OWN_GROUP), "by-extra": (0o660, 0, EXTRA_GROUP)}
        for name, (mode, uid, gid) in rights.items():
            self.create(name, mode, uid, gid)
        workers = {name: self.open_worker(name) for name in rights}
        self.replace_daemon()
        for name, worker in workers.items():
            with self.subTest(name), as_user():
                self.assertEqual(os.read(worker, 100), b"job\n")
                os.write(worker, b"fail\n")
                self.assertEqual(self.read(name), "job\n")

    def test_a_batch_gains_no_right(self):
        self.create("private", 0o664)
        with as_user():
            batches = {name: self.open(".batch", os.O_WRONLY) for name in ("private", "new")}
        self.replace_daemon()
        for name, batch in batches.items():
            with as_user():
                self.assert_fails(errno.EACCES, os.write, batch, f"{name}\tx\nCOMMIT\n".encode())
        self.assertEqual((os.listdir(self.mnt).count("new"), self.read("private")), (0, ""))

    def test_a_batch_keeps_its_groups_and_its_umask(self):
        self.create("shared", 0o660, gid=EXTRA_GROUP)
        self.set_rights(".", 0o777)
        with as_user(umask=0o027):
            batch = self.open(".batch", os.O_WRONLY)
        self.replace_daemon()
        with as_user():
            os.write(batch, b"shared\tx\nnew\ty\nCOMMIT\n")
        created = (self.mnt / "new").stat()
        self.assertEqual((created.st_uid, created.st_gid, stat.S_IMODE(created.st_mode)), (USER, OWN_GROUP, 0o640))
        self.assertEqual(self.read("shared"), "x\n")


class AfterRevival(AfterRestart):
    options = "allow_other,revive"

    def replace_daemon(self):
        self.crash()


class Errors(GuardTest):
    def test_a_user_sees_only_own_errors_after_a_restart(self):
        self.set_rights(".", 0o777)
        self.assert_fails(errno.EPERM, os.mkfifo, self.mnt / "of-root")
        with as_user():
            self.assert_fails(errno.EPERM, os.mkfifo, self.mnt / "of-user")
        self.restart()
        with as_user():
            errors = self.read(".walrus/errors")
        self.assertIn("of-user", errors)
        self.assertNotIn("of-root", errors)


run_guard_tests()
