#!/usr/bin/env python3
"""The retention total:SIZE through a mount: its options and notes, and a disk that is little larger than it."""
import base64
import contextlib
import errno
import json
import os
import re
import signal
import subprocess
import unittest

from support.checks import wait_until
from support.plain_mount import MountTest, request, run_mount_tests
from support.programs import reserve_port

MIB = 1 << 20


def noise(size):
    """Lines that packing shrinks only by a quarter."""
    return base64.encodebytes(os.urandom(size * 3 // 4))


class TotalTest(MountTest):
    def setUp(self):
        super().setUp()
        self.port = reserve_port()

    def serve(self, *options):
        self.mount("-o", ",".join([f"metrics=127.0.0.1:{self.port}", *options]), stderr=subprocess.DEVNULL)

    def succeed(self, *words):
        done = self.walrus(*words)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def append(self, name, data):
        with open(self.mnt / name, "ab", buffering=0) as topic:
            for start in range(0, len(data), 128 << 10):
                topic.write(data[start:start + (128 << 10)])

    def metric(self, name, directory):
        text = (self.mnt / ".walrus/metrics").read_text()
        found = re.search(rf'^walrus_budget_{name}{{directory="{directory}"}} (\d+)$', text, re.M)
        return int(found[1]) if found else None

    def retention_of_log(self):
        return re.search("^retention=(.*)", (self.mnt / ".walrus/options").read_text(), re.M)[1]

    def status(self):
        return json.loads(request(self.port, "/status.json")[1])["log"]


class Options(TotalTest):
    def test_a_directory_tells_what_its_total_does(self):
        self.serve("compress=off")
        (self.mnt / "hub").mkdir()
        self.succeed("topic", "config", "./mnt/hub", "retention=total:2M,age:30d")
        self.append("hub/quiet", b"1\n2\n")
        self.append("hub/flood", noise(5 * MIB) + b"newest\n")
        wait_until(lambda: self.metric("used_bytes", "hub") <= 2 * MIB, "the total is met")
        self.assertEqual(self.metric("limit_bytes", "hub"), 2 * MIB)
        self.assertEqual((self.mnt / "hub/quiet").read_text(), "1\n2\n")
        self.assertTrue((self.mnt / "hub/flood").read_text().endswith("\nnewest\n"))
        note = ("'hub' has reached its total of 2 MiB, so the total and not the age limits its largest topics; "
                "'hub/flood' keeps about")
        self.assertEqual((self.mnt / ".walrus/errors").read_text().count(note), 1)
        wait_until(lambda: (self.status() or {}).get("budget_notes", {}).get("rows"), "the status page has a note")
        self.assertIn(note, self.status()["budget_notes"]["rows"][0]["reason"])
        self.assertEqual(self.status()["budgets"]["rows"][0]["limit_bytes"], 2 * MIB)

        settings = (self.mnt / ".config/hub/quiet").read_text()
        self.assertIn(f"retention=age:30d,total:{2 * MIB} (directory hub)\n", settings)
        (self.mnt / ".config/hub/quiet").write_text(settings)
        self.succeed("topic", "create", "--queue", "./mnt/hub/jobs")
        self.succeed("topic", "config", "./mnt/hub/jobs", "sync=none")
        self.append("hub/jobs", noise(3 * MIB))
        note = ("'hub' exceeds its total of 2 MiB, because unfinished jobs or dead letters stay, most of them in "
                "'hub/jobs'")
        wait_until(lambda: note in (self.mnt / ".walrus/errors").read_text(), "a note names the queue")
        self.assertEqual(json.loads(self.succeed("topic", "info", "--json", "./mnt/hub/jobs"))["first_sequence"], 0)

    def test_a_topic_cannot_have_one(self):
        self.serve()
        self.append("t", b"1\n")
        for words in (["config", "./mnt/t"], ["create", "./mnt/new"], ["create", "--partitions", "2", "./mnt/new"]):
            self.assertIn("set it on the directory", self.walrus("topic", *words, "retention=total:1G").stderr)
        with self.assertRaises(OSError):
            (self.mnt / ".config/t").write_text("retention=age:1d,total:1G\n")
        self.assertEqual(os.listdir(self.mnt), ["t"])
        self.assertIn("retention=log\n", (self.mnt / ".config/t").read_text())

    def test_a_size_without_its_unit_is_refused(self):
        self.serve()
        (self.mnt / "hub").mkdir()
        self.assertIn("at least 1K", self.walrus("topic", "config", "./mnt/hub", "retention=total:100").stderr)
        self.assertIsNone(self.metric("limit_bytes", "hub"))

    def test_the_log_follows_its_option(self):
        self.serve("retention=age:30d,total:1M", "compress=off")
        self.assertEqual(self.retention_of_log(), f"age:30d,total:{MIB}")
        self.append("t", noise(3 * MIB))
        wait_until(lambda: self.metric("used_bytes", "") <= MIB, "the total is met")
        self.restart()
        self.assertEqual(self.retention_of_log(), f"age:30d,total:{MIB}")
        self.succeed("backup", "-D", "mnt", "saved")
        self.succeed("umount", "mnt")
        for log in ("data", "saved"):
            self.assertIn(f"retention=age:30d,total:{MIB} (log)", self.succeed("-D", log, "topic", "config", "t"))

        self.serve()
        self.assertEqual(self.retention_of_log(), "default")
        for line, shown in (("retention = total:2M", f"total:{2 * MIB}"), ("", "default"),
                            ("retention = total:3M", f"total:{3 * MIB}"), ("retention = all", "all")):
            (self.work / "conf").write_text(line + "\n")
            os.kill(self.daemon(), signal.SIGHUP)
            wait_until(lambda shown=shown: self.retention_of_log() == shown, f"the retention is {shown}")


@unittest.skipUnless(os.geteuid() == 0, "needs root, for a small tmpfs")
class SmallDisk(TotalTest):
    def setUp(self):
        super().setUp()
        self.log.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=44m,mode=700", "none", self.log], check=True)
        self.addCleanup(subprocess.run, ["umount", "-l", self.log])
        self.addCleanup(self.stop_everything)

    def test_appends_go_on(self):
        self.serve("retention=total:40M")
        self.append("quiet", b"1\n2\n")
        (self.work / "flood").write_bytes(noise(40 * MIB) + b"newest\n")
        writers = [self.spawn("sh", "-c", f"cat flood >>mnt/web{number}") for number in range(3)]
        self.assertEqual([writer.wait() for writer in writers], [0] * 3)
        self.assertEqual((self.mnt / "quiet").read_text(), "1\n2\n")
        for number in range(3):
            kept = (self.mnt / f"web{number}").read_bytes()
            self.assertGreater(len(kept), 8 * MIB)
            self.assertTrue((self.work / "flood").read_bytes().endswith(kept))
        self.assertEqual(request(self.port, "/healthz")[0], 200)

    def test_a_total_beyond_the_disk_gives_way_and_says_so(self):
        self.serve("retention=total:100G", "compress=off")
        self.append("web", noise(50 * MIB) + b"newest\n")
        kept = (self.mnt / "web").read_bytes()
        self.assertGreater(len(kept), 20 * MIB)
        self.assertTrue(kept.endswith(b"\nnewest\n"))
        errors = (self.mnt / ".walrus/errors").read_text()
        self.assertIn("the log has lost entries within its total of 100 GiB, because the disk was full; 'web'", errors)
        self.assertNotIn("has reached", errors)
        self.assertEqual(self.metric("attention", ""), 1)

        subprocess.run(["mount", "-o", "remount,size=100m", self.log], check=True)
        self.append("web", noise(12 * MIB))
        self.assertEqual(self.metric("attention", ""), 0)

    def test_a_backlog_that_fits_when_packed_stays_whole(self):
        self.serve("retention=total:40M")
        text = b"".join(b"GET /index.html from 192.0.2.%d took %d ms\n" % (n % 200, n % 997) for n in range(250_000))
        for _ in range(12):
            self.append("web", text)
        self.assertEqual((self.mnt / "web").stat().st_size, 12 * len(text))
        self.assertEqual(json.loads(self.succeed("topic", "info", "--json", "./mnt/web"))["first_sequence"], 0)

    def test_health_fails_while_appends_are_refused(self):
        self.serve("retention=all", "compress=off")
        (self.log / "other").write_bytes(bytes(36 * MIB))
        with self.assertRaises(OSError) as refusal:
            self.append("t", noise(10 * MIB))
        self.assertEqual(refusal.exception.errno, errno.ENOSPC)
        with contextlib.suppress(OSError):
            self.append("t", b"a line that may still fit\n")
        with self.assertRaises(OSError):
            self.append("t", noise(MIB))
        status, reason = request(self.port, "/healthz")
        self.assertEqual(status, 503)
        self.assertIn("the disk is full", reason)
        (self.log / "other").unlink()
        self.assertEqual(request(self.port, "/healthz"), (200, "ok\n"))


if __name__ == "__main__":
    run_mount_tests()
