#!/usr/bin/env python3
"""In each control file, a last line without a newline runs, or the close fails."""
import errno
import json
import os
import subprocess

from support.plain_mount import MountTest, run_mount_tests


class LastLine(MountTest):
    def setUp(self):
        super().setUp()
        self.mount()
        (self.mnt / "t").write_text("job\n" * 20)

    def begin(self, name, text):
        descriptor = os.open(self.mnt / name, os.O_WRONLY)
        os.write(descriptor, text)
        return descriptor

    def close_fails(self, descriptor, number, reason):
        with self.assertRaises(OSError) as caught:
            os.close(descriptor)
        self.assertEqual(caught.exception.errno, number)
        self.assertIn(reason, (self.mnt / ".walrus/errors").read_text())

    def cancelled(self):
        listed = {json.loads(line)["sequence"] for line in (self.mnt / ".jobs/t").read_text().splitlines()}
        return sorted(set(range(20)) - listed)

    def test_files_that_take_one_command_in_each_write(self):
        os.close(self.begin(".config/t", b"sync=each\nretention=all"))
        self.assertIn("sync=each\nretention=all\n", (self.mnt / ".config/t").read_text())
        os.close(self.begin(".cursor/t", b"5"))
        for name, position in (".work/t", "6\n"), (".consume/t", "7\n"):
            with open(self.mnt / name, "r+b", buffering=0) as file:
                file.read(100)
                file.write(b"ack")
            self.assertEqual((self.mnt / ".cursor/t").read_text(), position)

    def test_jobs_runs_a_command_that_is_complete(self):
        for text in b"cancel 3\ncancel 2", b"\ncancel 19", b"\ncancel 0", b"\ncancel 1\r", b"cancel 4\n  ":
            os.close(self.begin(".jobs/t", text))
        self.assertEqual(self.cancelled(), [0, 1, 2, 3, 4, 19])

    def test_jobs_fails_the_close_for_any_other(self):
        self.close_fails(self.begin(".jobs/t", b"cancel 5\ncancel 1"), errno.EINVAL, "the start of a later job's")
        self.close_fails(self.begin(".jobs/t", b"\ncanc"), errno.EINVAL, "was not run: expected 'cancel SEQUENCE'")
        self.close_fails(self.begin(".jobs/t", b"\ncancel 20"), errno.ERANGE, "ERANGE")
        self.assertEqual(self.cancelled(), [5])

    def test_a_line_can_be_finished_after_a_failed_close(self):
        jobs, batch = self.begin(".jobs/t", b"\ncancel 1"), self.begin(".batch", b"t\tjob\nne")
        for descriptor, rest in (jobs, b"7\n"), (batch, b"w\tentry\nCOMMIT"):
            self.close_fails(os.dup(descriptor), errno.EINVAL, "has no newline and was not run")
            os.write(descriptor, rest)
            os.close(descriptor)
        self.assertEqual((self.cancelled(), (self.mnt / "new").read_text()), ([17], "entry\n"))

    def test_only_the_writer_runs_the_line_also_after_a_restart(self):
        jobs, batch = self.begin(".jobs/t", b"\ncancel 7"), self.begin(".batch", b"new\tentry\nCOMMIT")
        subprocess.run(["true"], pass_fds=[jobs, batch], check=True)
        self.restart()
        self.assertEqual((self.cancelled(), (self.mnt / "new").exists()), ([], False))
        os.close(jobs)
        os.close(batch)
        self.assertEqual((self.cancelled(), (self.mnt / "new").read_text()), ([7], "entry\n"))

    def test_batch_fails_the_close_if_its_last_line_does_not_run(self):
        self.close_fails(self.begin(".batch", b"new\ta\n@key\tk\nCOMMIT"), errno.EINVAL, "no entry follows")
        for text in b"COMMITS\ta\nCOMMIT", b"new\ta\nCOMIT":
            self.close_fails(self.begin(".batch", text), errno.EINVAL, "the start of a topic's name")
        for text in b"new\ta\n# no commit", b"new\ta":
            with self.assertRaises(OSError) as caught:
                os.close(self.begin(".batch", text))
            self.assertEqual(caught.exception.errno, errno.ECANCELED)
        self.close_fails(self.begin(".batch", b"COMMIT"), errno.EINVAL, "COMMIT without an entry")
        os.close(self.begin(".batch", b"new\ta\nABORT"))
        self.assertEqual(os.listdir(self.mnt), ["t"])


if __name__ == "__main__":
    run_mount_tests()
