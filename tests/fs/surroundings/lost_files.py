#!/usr/bin/env python3
"""A daemon whose files were deleted, replaced or moved away refuses changes, says why, and still serves reads."""
import errno
import os
import shutil
import subprocess

from support.checks import wait_until
from support.plain_mount import MountTest, request, run_mount_tests
from support.programs import WALRUS, is_running, reserve_port

REASON = "deleted, replaced or moved away"


class Mount(MountTest):
    def start(self):
        self.mount("-o", "sync=each")
        self.pid = self.daemon()
        self.addCleanup(self.end_daemon)
        self.confirmed = []
        self.assertTrue(self.append())

    def end_daemon(self):
        subprocess.run(["fusermount3", "-u", "-z", self.mnt], check=True)
        wait_until(lambda: not is_running(self.pid), "the daemon exits")

    def append(self):
        line = f"entry {len(self.confirmed)}\n"
        try:
            with open(self.mnt / "t", "ab", buffering=0) as topic:
                topic.write(line.encode())
        except OSError as error:
            self.assertEqual(error.errno, errno.EIO)
            return False
        self.confirmed.append(line)
        return True

    def errors(self):
        return (self.mnt / ".walrus/errors").read_text()

    def expect_refusal(self, reason):
        # Without pauses, the daemon usually notices the loss while an append waits for its sync.
        wait_until(lambda: not self.append(), "appends are refused", longest_pause=0)
        wait_until(lambda: f"{reason}; changes are refused" in self.errors(), "the daemon says why")
        self.assertNotIn("Input/output error", self.errors())
        self.assertFalse(self.append())
        self.assertIn(f"append to 't': the log's files were {REASON}", self.errors())
        with self.assertRaises(OSError):
            (self.mnt / "directory").mkdir()
        self.assertIn('walrus_topic_refuses_appends{topic="t"} 1\n', (self.mnt / ".walrus/metrics").read_text())
        self.assertIn("refuses appends", self.walrus("-D", "mnt", "stat").stdout)
        self.assertEqual((self.mnt / "t").read_text(), "".join(self.confirmed))
        self.assertEqual(self.walrus("-D", "mnt", "cat", "t").stdout, "".join(self.confirmed))

    def test_a_deleted_directory(self):
        """A move to another disk ends in the same way."""
        self.start()
        shutil.rmtree(self.log)
        self.expect_refusal(REASON)

    def test_a_batch_does_not_blame_the_disk(self):
        def is_refused():
            try:
                batch.write(b"t\tentry\nother\tentry\nCOMMIT\n")
            except OSError as error:
                return error.errno == errno.EIO
            return False

        self.start()
        (self.mnt / "other").touch()
        with open(self.mnt / ".batch", "wb", buffering=0) as batch:
            (self.log / "catalog").unlink()
            wait_until(is_refused, "batches are refused", longest_pause=0)
        self.assertIn(f"the log's files were {REASON}", self.errors())

    def test_a_restart_does_not_give_up_a_deleted_file(self):
        self.start()
        segment = max(self.log.glob("*[0-9]*"))
        segment.unlink()
        refused = self.walrus("restart", "mnt")
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn(f"'{segment.name}' was {REASON}", refused.stderr)
        self.expect_refusal(REASON)

    def test_a_renamed_directory_whose_place_a_copy_takes(self):
        self.start()
        renamed = self.log.rename(self.work / "renamed")
        self.assertTrue(self.append())
        shutil.copytree(renamed, self.log, ignore=shutil.ignore_patterns("control.sock"))
        self.expect_refusal("a copy has taken the place of the log's directory")


class Server(MountTest):
    def test_a_server_without_a_mount(self):
        port = reserve_port()
        server = self.spawn(WALRUS, "serve", "-D", "data", "--port", "0", "--log-file", "messages", "-o",
                            f"config=none,metrics=127.0.0.1:{port}")
        messages = self.work / "messages"
        wait_until(lambda: messages.exists() and "serving" in messages.read_text(), "the server starts")

        def produce():
            return subprocess.run([WALRUS, "-D", "data", "produce", "t"], input="entry\n", cwd=self.work, text=True,
                                  capture_output=True, check=False)
        self.assertEqual(produce().returncode, 0)
        self.assertEqual(request(port, "/healthz"), (200, "ok\n"))
        os.unlink(self.log / "catalog")
        wait_until(lambda: request(port, "/healthz")[0] == 503, "the server is unhealthy")
        self.assertIn(f"'catalog' was {REASON}", request(port, "/healthz")[1])
        wait_until(lambda: f"'catalog' was {REASON}" in messages.read_text(), "the server says why")
        self.assertIn('walrus_topic_refuses_appends{topic="t"} 1\n', request(port, "/metrics")[1])
        refused = produce()
        self.assertEqual(refused.returncode, 74)
        self.assertIn(REASON, refused.stderr)
        self.assertNotIn("sync failed", refused.stderr)
        self.assertEqual(self.walrus("-D", "data", "cat", "t").stdout, "entry\n")
        server.terminate()
        self.assertEqual(server.wait(), 74)


run_mount_tests()
