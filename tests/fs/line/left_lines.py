#!/usr/bin/env python3
"""The next start appends the closed lines that a killed daemon has left: left_lines.py [CLASS...]

A second descriptor keeps each file open, so the kill always comes between the writer's close and the last one.
"""
import contextlib
import os
import pathlib
import struct
import subprocess
import sys
import unittest

from support.nodes import Cluster
from support.plain_mount import MountTest, run_mount_tests

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "cluster" / "faults"))
from released import require_release  # noqa: E402

APPEND = os.O_WRONLY | os.O_APPEND | os.O_CREAT
FIELD_BYTES, FIELD_COUNT, HEADER_BYTES = 8, 12, 1160  # see fs/views/line_note.c


def close_dead(descriptor):
    with contextlib.suppress(OSError):
        os.close(descriptor)


def crc64(data):
    crc = (1 << 64) - 1
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0xc96c5795d7870f42 if crc & 1 else 0)
    return crc ^ (1 << 64) - 1


def edit_note(note, offset, data):
    content = bytearray(note.read_bytes())
    content[offset:offset + len(data)] = data
    content[:FIELD_BYTES] = struct.pack("<Q", crc64(content[FIELD_BYTES:HEADER_BYTES]) | 1)
    note.write_bytes(content)


class Writer(unittest.TestCase):
    def write(self, name, data):
        self.addCleanup(close_dead, descriptor := os.open(self.mnt / name, APPEND))
        os.write(descriptor, data)
        return descriptor

    def leave(self, name, line):
        os.close(os.dup(descriptor := self.write(name, line)))
        return descriptor

    def assert_has(self, name, content):
        self.assertEqual((self.mnt / name).read_bytes(), content)


class Mounted(Writer, MountTest):
    def setUp(self):
        super().setUp()
        self.start()

    def start(self, options="revive=no"):
        with open(self.work / "messages", "w") as messages:
            self.mount("-o", options, stderr=messages)
        return (self.work / "messages").read_text()

    def crash(self):
        self.crash_for_good()
        return self.start()

    def notes(self):
        return sorted(self.log.glob(".line-*"))


class Local(Mounted):
    def test_lines_come_once_and_in_the_order_of_their_closes(self):
        files = [self.write("t", line) for line in (b"third", b"same", b"first", b"same")]
        for number in 2, 1, 0, 3:
            os.close(os.dup(files[number]))
        for _ in range(2):
            self.crash()
            self.assert_has("t", b"first\nsame\nthird\nsame\n")
        self.stop_everything()
        self.assertEqual(self.notes(), [])

    def test_no_half_line_is_stored(self):
        self.write("t", b"never closed")
        os.write(self.leave("t", b"goes "), b"on")
        os.write(self.leave("t", b"has "), b"ended\n")
        self.spawn("sh", "-c", "exec 3>>mnt/t; printf killed >&3; kill -9 $$").wait()
        self.walrus("topic", "create", "mnt/drops", "unfinished=drop").check_returncode()
        self.leave("drops", b"unwanted")
        self.crash()
        self.assert_has("t", b"has ended\n")
        self.assert_has("drops", b"")

    def test_a_line_of_many_closes_is_whole(self):
        descriptor = self.leave("t", b"a")
        for part in b"b" * 100_000, b"c":
            os.write(descriptor, part)
            os.close(os.dup(descriptor))
        self.crash()
        self.assert_has("t", b"a" + b"b" * 100_000 + b"c\n")

    def test_a_line_follows_its_topic(self):
        self.leave("t", b"rotated")
        self.leave("gone", b"deleted")
        (self.mnt / "t").rename(self.mnt / "t.1")
        (self.mnt / "gone").unlink()
        for name in "t", "gone":
            (self.mnt / name).touch()
        self.assertIn("gone: a crash has left a closed line of 7 bytes", self.crash())
        for name, content in {"t.1": b"rotated\n", "t": b"", "gone": b""}.items():
            self.assert_has(name, content)

    def test_a_kill_after_the_append_stores_the_line_once(self):
        for later_lines in range(2):  # a later line reuses the producer
            descriptor = self.leave(name := f"t{later_lines}", b"line")
            notes = {note: note.read_bytes() for note in self.notes()}
            os.close(descriptor)
            for _ in range(later_lines):
                self.assert_has(name, b"line\n")
                subprocess.run(["sh", "-c", f"printf line >>{name}"], cwd=self.mnt, check=True)
            self.assert_has(name, content := b"line\n" * (1 + later_lines))
            self.crash_for_good()
            for note, stored in notes.items():
                note.write_bytes(stored)
            self.assertEqual(self.start(), "")
            self.assert_has(name, content)

    def test_an_equal_line_of_another_writer_does_not_count(self):
        self.leave("t", b"line")
        self.crash_for_good()
        (self.work / "input").write_text("line\n")
        self.walrus("-D", "data", "produce", "t", "input").check_returncode()
        self.start()
        self.assert_has("t", b"line\nline\n")

    def test_only_a_synced_note_counts_after_a_reboot(self):
        self.walrus("topic", "create", "mnt/each", "sync=each").check_returncode()
        self.leave("each", b"line")
        os.fsync(self.leave("fsynced", b"line"))
        self.leave("t", b"line")
        self.crash_for_good()
        for note in self.notes():
            edit_note(note, FIELD_COUNT * FIELD_BYTES, b"another boot")
        self.assertIn("t: a crash has left a closed line of 4 bytes, which may be lost", self.start())
        for name, content in {"each": b"line\n", "fsynced": b"line\n", "t": b""}.items():
            self.assert_has(name, content)

    def test_a_damaged_note_is_not_stored(self):
        self.leave("t", b"line")
        self.crash_for_good()
        edit_note(self.notes()[0], HEADER_BYTES, b"LINE")
        self.assertIn("cannot read its note", self.start())
        self.assert_has("t", b"")

    def test_checks_backups_and_a_read_only_mount_leave_the_note(self):
        self.leave("t", b"line")
        self.crash_for_good()
        for command in ["check"], ["backup", "copy"]:
            self.assertEqual((done := self.walrus("-D", "data", *command)).returncode, 0, done.stdout + done.stderr)
        self.start("ro")
        self.assert_has("t", b"")
        self.stop_everything()
        self.start()
        self.assert_has("t", b"line\n")

    def test_a_restart_passes_the_note_on(self):
        self.leave("t", b"waits")
        descriptor = self.leave("t", b"goes ")
        self.restart()
        os.write(descriptor, b"on\n")
        self.crash()
        self.assert_has("t", b"goes on\nwaits\n")


class Released(Mounted):
    def test_restarts_to_and_from_the_last_release(self):
        release = pathlib.Path(require_release()).parents[1]
        present, descriptor = self.program.readlink(), self.leave("t", b"once")
        for program in f"{release}/fs/walrusfs", present:
            self.program.unlink()
            self.program.symlink_to(program)
            self.restart()
            if program != present:
                os.close(descriptor)
                self.assertEqual(self.notes(), [])
                self.leave("t", b"from the release")
        self.crash()
        self.assert_has("t", b"once\nfrom the release\n")


class Node(Writer):
    def test_a_node_starts_without_a_majority_and_keeps_the_order(self):
        cluster = self.enterContext(Cluster())
        first, *others = cluster.found()
        self.mnt = first.mount
        self.leave("t", b"closed")
        for node in cluster.nodes:
            node.kill()
        first.start()
        first.stop()
        first.start()
        with subprocess.Popen(["sh", "-c", "until echo later >>t; do :; done"], cwd=self.mnt) as later:
            self.addCleanup(later.kill)
            cluster.start_all(others)
        self.assert_has("t", b"closed\nlater\n")

    def test_the_cluster_knows_which_of_two_equal_lines_it_has(self):
        cluster = self.enterContext(Cluster())
        first, second, _ = cluster.found()
        self.mnt = first.mount
        self.leave("missing", b"line")
        descriptor = self.leave("stored", b"line")
        notes = {note: note.read_bytes() for note in first.data.glob(".line-*")}
        self.assertEqual(len(notes), 2)
        os.close(descriptor)
        self.assert_has("stored", b"line\n")
        first.kill()
        for note, stored in notes.items():
            note.write_bytes(stored)
        for name in "missing", "stored":
            subprocess.run(["sh", "-c", f"printf line >>{name} && cat {name} >/dev/null"], cwd=second.mount, check=True)
        first.start()
        for name in "missing", "stored":
            self.assert_has(name, b"line\nline\n")


if __name__ == "__main__":
    run_mount_tests()
