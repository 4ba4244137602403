"""A mount that admits all users, and ways to act as one of them."""
import contextlib
import errno
import os
import signal
import sys

from support.checks import wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import is_running

USER, OTHER_USER = 4242, 4243
OWN_GROUP, EXTRA_GROUP, FOREIGN_GROUP = 5001, 5002, 5003


@contextlib.contextmanager
def as_user(umask=0o022):
    """The calls of this process come from USER, who is in OWN_GROUP and EXTRA_GROUP."""
    old_groups, old_gid, old_umask = os.getgroups(), os.getegid(), os.umask(umask)
    os.setgroups([EXTRA_GROUP])
    os.setegid(OWN_GROUP)
    os.seteuid(USER)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(old_gid)
        os.setgroups(old_groups)
        os.umask(old_umask)


class GuardTest(MountTest):
    options = "allow_other"

    def setUp(self):
        super().setUp()
        self.work.chmod(0o755)
        self.mount("-o", self.options)

    def command(self, *arguments):
        done = self.walrus("-D", "data", *arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def set_rights(self, name, mode, uid=0, gid=0):
        os.chown(self.mnt / name, uid, gid)
        os.chmod(self.mnt / name, mode)

    def create(self, name, mode, uid=0, gid=0, text=""):
        (self.mnt / name).write_text(text)
        self.set_rights(name, mode, uid, gid)

    def read(self, name):
        return (self.mnt / name).read_text()

    def open(self, name, flags):
        fd = os.open(self.mnt / name, flags)
        self.addCleanup(self.close, fd)
        return fd

    @staticmethod
    def close(fd):
        with contextlib.suppress(OSError):  # a close repeats the error of a refused write
            os.close(fd)

    def assert_fails(self, number, call, *arguments):
        with self.assertRaises(OSError) as caught:
            call(*arguments)
        self.assertEqual(errno.errorcode[caught.exception.errno], errno.errorcode[number])

    def crash(self):
        """Needs -o revive. Returns when the next daemon serves the mount."""
        os.kill(pid := self.daemon(), signal.SIGKILL)
        wait_until(lambda: not is_running(pid), "the daemon dies")
        wait_until(lambda: "has revived the mount" in self.read(".walrus/errors"), "the mount is revived")


def run_guard_tests():
    if os.geteuid() != 0:
        print("skipped: needs root, to act as other users", file=sys.stderr)
        sys.exit(77)
    run_mount_tests()
