#!/usr/bin/env python3
"""Every setting that a report shows means the same when it is given back."""
import json
import os
import re
import subprocess

from support.plain_mount import MountTest, run_mount_tests


# The lines of .walrus/options that describe the mount and cannot be set.
FACTS = {"data_dir", "mountpoint", "backend_reason", "io_uring", "io_uring_reason", "batch_entries", "segment_bytes",
         "block_bytes_max", "mark_bytes", "journal_bytes", "transport_in_use", "sandbox_in_force",
         "write_bytes_max"}
UNUSUAL = ("sync=every:1.5s,consistency=at-least-once:77,retention=age:90min,undo=36h,undo_bytes=1.5M,backend=mmap,"
           "topics_max=12,topic_bytes_max=3G,free_bytes_min=1K,nonblock=peek,no_busy_poll,sandbox=off,"
           "batch_bytes=2M,batch_io=auto,showctl,key=other")


class Settings(MountTest):
    def command(self, *arguments):
        done = self.walrus("-D", "data", *arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def read(self, path):
        return (self.mnt / path).read_text()

    def options(self):
        pairs = (line.split("=", 1) for line in self.read(".walrus/options").splitlines())
        return {key: value for key, value in pairs if key not in FACTS}

    def unmount(self):
        self.assertEqual(self.walrus("umount", "mnt").returncode, 0)

    def test_the_options_of_the_mount(self):
        for number, given in enumerate(["", "retention=consumed,undo=0,sync=none", "retention=bytes:1.5K,sync",
                                        "retention=all,config=", f"{UNUSUAL},log_file={self.work}/messages"]):
            with self.subTest(given):
                self.mount("-o", given)
                shown = self.options()
                self.unmount()
                # A new log, so that nothing comes from what the first one has stored.
                listed = ",".join(f"{key}={value}" for key, value in shown.items())
                self.log.rename(self.work / f"first{number}")
                subprocess.run(["./walrusfs", "data", "mnt", "-o", listed], cwd=self.work, check=True)
                self.assertEqual(self.options(), shown)
                self.unmount()
                self.log.rename(self.work / f"second{number}")

    def retentions_of_the_log(self):
        return {self.options()["retention"], json.loads(self.read(".walrus/stats.json"))["retention"],
                json.loads(self.command("stat", "--json").splitlines()[0])["retention"]}

    def retentions_of_the_topic(self):
        return {re.findall(r"^retention (.*)", self.read(".stat/t"), re.M)[0],
                os.getxattr(self.mnt / "t", "user.walrus.retention").decode(),
                json.loads(self.command("topic", "config", "t", "--json"))["retention"]}

    def test_default_and_consumed_have_their_own_names(self):
        for rule in "default", "consumed", "default":
            self.mount("-o", f"retention={rule}")
            (self.mnt / "t").touch()
            self.assertEqual(self.retentions_of_the_log() | self.retentions_of_the_topic(), {rule})
            self.unmount()
        self.mount()
        (self.mnt / ".config/t").write_text("retention=consumed\n")
        self.assertEqual(self.retentions_of_the_topic(), {"consumed"})

    def test_a_topic_keeps_its_undo_when_the_shown_retention_is_set(self):
        self.mount()
        (self.mnt / "t").touch()
        shown, = self.retentions_of_the_topic()
        for give_back in (lambda: (self.mnt / ".config/t").write_text(f"retention={shown}\n"),
                          lambda: self.command("topic", "config", "t", f"retention={shown}"),
                          lambda: self.command("topic", "config", "t", f"--retention={shown}")):
            (self.mnt / ".config/t").write_text("retention=all\n")
            give_back()
            self.assertIn("retention=log\n", self.read(".config/t"))

    def test_default_is_refused_where_the_log_would_free_sooner(self):
        self.mount("-o", "retention=consumed")
        (self.mnt / "t").touch()
        (self.mnt / ".config/t").write_text("retention=all\n")
        with self.assertRaises(OSError):
            (self.mnt / ".config/t").write_text("retention=default\n")
        self.assertIn("-o retention=default", self.read(".walrus/errors"))
        self.assertIn("retention=log", self.walrus("-D", "data", "topic", "config", "t", "retention=default").stderr)
        self.assertIn("retention=all\n", self.read(".config/t"))

    def test_the_settings_of_a_topic(self):
        self.mount()
        for number, given in enumerate(["", "sync=each\nretention=consumed\nframing=nul", "sync=1.5s\nretention=all",
                                        "sync=none\nretention=age:36h\nframing=write", "retention=bytes:1.5M"]):
            source = f"source{number}"
            (self.mnt / source).touch()
            (self.mnt / ".config" / source).write_text(given)
            for way, shown in enumerate([self.read(f".config/{source}"), self.command("topic", "config", source)]):
                by_file, by_command = f"file{number}{way}", f"command{number}{way}"
                for copy in by_file, by_command:
                    (self.mnt / copy).touch()
                    (self.mnt / ".config" / copy).write_text("sync=7ms\nretention=age:7ms\n")
                (self.mnt / ".config" / by_file).write_text(shown)
                self.command("topic", "config", by_command, *shown.splitlines())
                for copy in by_file, by_command:
                    self.assertEqual(self.read(f".config/{copy}"), self.read(f".config/{source}"), shown)

    def test_a_number_out_of_range_is_shown_with_its_unit(self):
        done = subprocess.run(self.mount_command("-o", "batch_bytes=99999999999"), cwd=self.work, capture_output=True,
                              text=True, check=False)
        self.assertEqual(done.returncode, 64)
        self.assertIn("a number without a unit means bytes", done.stderr)


run_mount_tests()
