#!/usr/bin/env python3
"""-o revive: a close that a kill interrupts does not store its line later, after other lines."""
import contextlib
import os
import sys

from support.plain_mount import MountTest, run_mount_tests

KILL_AT_WORKER = os.path.abspath(sys.argv.pop(1))


class InterruptedClose(MountTest):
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


if __name__ == "__main__":
    run_mount_tests()
