#!/usr/bin/env python3
"""A line ends at its newline or at the last close of its file, so a topic gets the bytes that a plain file gets."""
import errno
import os
import random
import signal
import subprocess
import sys
import unittest

from support.checks import wait_until
from support.nodes import Cluster
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS, is_running
from support.remote_mount import RemoteMount, url_of

SEED = int(os.environ.get("WALRUS_TEST_SEED", random.randrange(1 << 32)))
APPEND = os.O_WRONLY | os.O_APPEND | os.O_CREAT
SIZES = [1, 2, 7, 40, 300, 4095, 4096, 8192]


def random_text(source):
    newline_share = source.choice([0, 0, 0.01, 0.3])
    return bytes(source.choices(b"\nabc", [newline_share, 1, 1, 1], k=source.choice(SIZES)))


def write_at_random(path, seed, disturb=lambda: None):
    """One open file, with the same calls for each seed. `disturb` is called now and then."""
    source = random.Random(seed)
    copies = [os.open(path, APPEND, 0o644)]
    for _ in range(source.randrange(1, 25)):
        fd, text = source.choice(copies), random_text(source)
        match source.choice(["write"] * 5 + ["copy", "close", "sync", "child", "idle child", "shell", "disturb"]):
            case "write":
                os.write(fd, text)
            case "copy":
                copies.append(os.dup(fd))
            case "close":
                copies.append(os.dup(fd))
                os.close(copies.pop(source.randrange(len(copies))))
            case "sync":
                source.choice([os.fsync, os.fdatasync])(fd)
            case "child":
                subprocess.run([source.choice(["cat", "tee"])], input=text, stdout=fd, check=True)
            case "idle child":  # another process's death is nothing to the line
                subprocess.run(["sh", "-c", source.choice(["true", "kill -9 $$"])], stdout=fd, check=False)
            case "shell":
                subprocess.run(["bash", "-c", 'printf %s "$0"; echo >&2; env printf %s "$0"; printf x', text],
                               stdout=fd, stderr=subprocess.DEVNULL, check=True)
            case "disturb":
                disturb()
    for fd in copies:
        os.close(fd)


class LikeAFile:
    """Needs `mnt`, `work`, and `log_names`: what -D can be."""
    rounds = 25

    def compare_with_a_file(self, rounds, disturb=lambda: None):
        plain, topic = self.work / "plain", self.mnt / "t"
        for number in range(rounds):
            seed = f"{SEED} {number}"
            write_at_random(plain, seed)
            if plain.read_bytes()[-1:] not in (b"", b"\n"):
                with open(plain, "ab") as file:
                    file.write(b"\n")
            write_at_random(topic, seed, disturb)
            self.assertTrue(topic.read_bytes() == plain.read_bytes(), f"round {number} of seed {SEED} differs")

    def test_random_writers(self):
        self.compare_with_a_file(self.rounds)

    def test_the_next_command_sees_the_last_line(self):
        """With sync=each the last close takes long enough to be overtaken."""
        subprocess.run([WALRUS, "-D", self.mnt, "topic", "create", "t", "sync=each"], check=True, capture_output=True)
        looks = ["cat t", "cat .peek/t", "mv t u; cat u; mv u t", "head -c $(stat -c %s t) .absolute/t",
                 *(f"{WALRUS} -D {name} cat t" for name in self.log_names)]
        for number, look in enumerate(looks * 4):
            seen = subprocess.check_output(["bash", "-c", f"printf {number} >>t; {look}"], cwd=self.mnt, text=True)
            self.assertEqual(seen, "".join(f"{line}\n" for line in range(number + 1)), look)
        script = "for n in $(seq 100); do printf $n >>t; echo whole >>t; done; tail -n 200 t"
        self.assertEqual(subprocess.check_output(["bash", "-c", script], cwd=self.mnt, text=True),
                         "".join(f"{line}\nwhole\n" for line in range(1, 101)))


class Local(LikeAFile, MountTest):
    def setUp(self):
        super().setUp()
        self.log_names = [self.mnt, self.log]
        self.mount("-o", "revive,revive_reset=0,topic_bytes_max=8M,compress=off")

    def kill_daemon(self):
        os.kill(pid := self.daemon(), signal.SIGKILL)
        wait_until(lambda: not is_running(pid), "the daemon dies")
        os.statvfs(self.mnt)

    def test_random_writers_across_restarts(self):
        self.compare_with_a_file(8, self.restart)

    def test_random_writers_across_revivals(self):
        self.compare_with_a_file(8, self.kill_daemon)

    def test_the_close_tells_of_a_deleted_topic(self):
        os.write(fd := os.open(self.mnt / "t", APPEND), b"last")
        (self.mnt / "t").unlink()
        with self.assertRaises(OSError) as caught:
            os.close(fd)
        self.assertEqual(caught.exception.errno, errno.ESTALE)

    def expect_close_to_fail(self, topic, number):
        before = topic.read_bytes()
        os.write(fd := os.open(topic, APPEND), b"x" * (9 << 20))
        with self.assertRaises(OSError) as caught:
            os.close(fd)
        self.assertEqual((caught.exception.errno, topic.read_bytes()), (number, before))

    def test_the_close_tells_of_the_quota(self):
        (self.mnt / "t").write_text("first\n")
        self.expect_close_to_fail(self.mnt / "t", errno.EDQUOT)

    def test_the_close_tells_of_a_full_disk(self):
        self.stop_everything()
        if subprocess.call(["mount", "-t", "tmpfs", "-o", "size=8m,mode=700", "none", self.log]) != 0:
            self.skipTest("needs root, for a small tmpfs")
        self.addCleanup(subprocess.run, ["umount", "-l", self.log], check=True)
        self.addCleanup(self.stop_everything)
        self.mount()
        (self.mnt / "t").write_text("first\n")
        self.expect_close_to_fail(self.mnt / "t", errno.ENOSPC)

    def test_an_unmount_keeps_the_last_line(self):
        subprocess.run(["bash", "-c", f"printf last >>mnt/t; {WALRUS} umount mnt"], cwd=self.work, check=True)
        self.assertEqual(self.walrus("-D", self.log, "cat", "t").stdout, "last\n")


class Remote(LikeAFile, unittest.TestCase):
    rounds = 10

    def setUp(self):
        cluster = self.enterContext(Cluster())
        server = cluster.prepare_single("--cluster-key", cluster.key()).start()
        self.mnt = RemoteMount(cluster, url_of(server.port)).mount
        self.work, self.log_names = self.mnt.parent, [self.mnt]


class Node(LikeAFile, unittest.TestCase):
    rounds = 10

    def setUp(self):
        cluster = self.enterContext(Cluster())
        node = cluster.found(1)[0]
        self.mnt, self.work, self.log_names = node.mount, node.mount.parent, [node.mount, node.data]


if __name__ == "__main__":
    print("seed", SEED, file=sys.stderr)
    run_mount_tests()
