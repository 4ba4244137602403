#!/usr/bin/env python3
"""-o revive: a close that a kill interrupts neither stores its line later, nor harms the next writer's line."""
import contextlib
import itertools
import os
import subprocess
import sys

from support.plain_mount import MountTest, run_mount_tests

KILL_AT_WORKER = os.path.abspath(sys.argv.pop(1))


class InterruptedClose(MountTest):
    def test_the_line_of_an_exiting_process_is_stored(self):
        armed, topic = self.log / ".armed", self.mnt / "t"
        self.mount("-o", "revive", env=os.environ | {"LD_PRELOAD": KILL_AT_WORKER, "WALRUS_TEST_ARMED": str(armed)})
        if (child := os.fork()) == 0:
            try:
                os.write(os.open(topic, os.O_WRONLY | os.O_APPEND | os.O_CREAT), b"last words")
                armed.touch()
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        self.assertFalse(armed.exists(), "the daemon was not killed")
        self.assertEqual(topic.read_text(), "last words\n")

    def test_the_line_of_a_failed_close_does_not_appear_at_the_last_close(self):
        armed, topic = self.log / ".armed", self.mnt / "t"
        self.mount("-o", "revive", env=os.environ | {"LD_PRELOAD": KILL_AT_WORKER, "WALRUS_TEST_ARMED": str(armed)})
        with open(topic, "ab", buffering=0) as file:
            file.write(b"first")
            # The log has no segment file yet, so only a worker can append the line.
            armed.touch()
            expected = "second\n"
            with contextlib.suppress(OSError):
                os.close(os.dup(file.fileno()))
                expected = "first\nsecond\n"
            self.assertFalse(armed.exists(), "the daemon was not killed")
            with open(topic, "ab") as other:
                other.write(b"second\n")
        self.assertEqual(topic.read_text(), expected)

    def test_the_next_writer_keeps_its_first_line_with_unfinished_drop(self):
        armed, prepared, topic = self.log / ".armed", self.log / ".prepared", self.mnt / "t"
        self.mount("-o", "revive,revive_reset=0,revive_limit=100",
                   env=os.environ | {"LD_PRELOAD": KILL_AT_WORKER, "WALRUS_TEST_ARMED": str(armed)})
        topic.touch()
        (self.mnt / ".config/t").write_text("unfinished=drop\n")
        for lock_count in itertools.count(1):
            prepared.write_bytes(bytes(lock_count))
            with open(topic, "ab", buffering=0) as file:
                file.write(b"unfinished")
                prepared.rename(armed)
                with contextlib.suppress(OSError):
                    os.close(os.dup(file.fileno()))
                try:
                    armed.unlink()
                    has_survived = True
                except FileNotFoundError:
                    has_survived = False
                subprocess.run(["echo", "whole"], stdout=file, check=True)
            self.assertEqual(topic.read_text(), "whole\n" * lock_count)
            if has_survived:
                break
        self.assertGreater(lock_count, 1, "the daemon was not killed")


if __name__ == "__main__":
    run_mount_tests()
