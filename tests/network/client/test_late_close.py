#!/usr/bin/env python3
"""A remote mount before Linux 6.16, where the daemon hears only of the last close of a file.

On a newer kernel, a preloaded library lowers the protocol version that the daemon sees.
"""
import itertools
import os
import shutil
import subprocess
import threading
import unittest.mock

from support.checks import wait_until
from support.programs import run_tests
from test_outage import Call, Outage
from test_remote import APPEND

OLD_KERNEL = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stddef.h>
struct buffer { size_t size; int flags; unsigned *words; };
void fuse_session_process_buf(void *session, const struct buffer *buffer)
{
    void (*real)(void *, const void *) = dlsym(RTLD_NEXT, "fuse_session_process_buf");
    if (buffer->words[1] == 26 && buffer->words[11] > 41) /* the minor version in INIT */
        buffer->words[11] = 41;
    real(session, buffer);
}
"""


def write_from_two_threads(descriptor):
    thread = threading.Thread(target=os.write, args=[descriptor, b"a"])
    thread.start()
    thread.join()
    os.write(descriptor, b"b")


class LateClose(Outage):
    def mount(self, name, *options):
        if not shutil.which("cc"):
            self.skipTest("no C compiler")
        library = self.cluster.root / "old-kernel.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-xc", "-"], input=OLD_KERNEL, text=True, check=True)
        sanitizer = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        with unittest.mock.patch.dict(os.environ, LD_PRELOAD=str(library), ASAN_OPTIONS=sanitizer):
            remote = super().mount(name, *options)
        (self.server.mount / "t").touch()
        waits = "yes" if "close_waits" in options else "no"
        self.assertIn(f"\nclose_waits={waits}\n", (remote.mount / ".walrus" / "options").read_text())
        return remote

    def test_a_child_exits_while_a_write_waits(self):
        topic = self.mount("remote").mount / "t"
        self.open(topic, os.O_RDONLY)
        writer = self.open(topic, APPEND)
        self.server.kill()
        write = Call(self, os.write, writer, b"1\n").await_block()
        self.assert_ends("ok", os.getpid)
        self.assertFalse(write.has_ended())
        self.server.start()
        self.assertEqual([write.outcome(), topic.read_text()], ["ok", "1\n"])

    def test_later_calls_see_an_unfinished_line_in_its_place(self):
        topic = self.mount("remote").mount / "t"
        other, wanted = self.open(topic, APPEND), ""
        for number in range(20):
            with open(topic, "a") as file:
                file.write(f"half {number}")
            wanted += f"half {number}\n"
            if number % 2:
                wanted += "whole\n"
                os.write(other, b"whole\n")
            else:
                self.assertEqual(topic.stat().st_size, len(wanted))
        self.assertEqual(topic.read_text(), wanted)

    def test_later_calls_see_that_line_after_a_rename(self):
        """The close first asks for the topic's settings, so a call that does not wait for it overtakes the line."""
        mount = self.mount("remote").mount
        self.way.delay = 0.03
        for renamer, call in itertools.product((mount, self.server.mount), ("stat", "fstat", "write")):
            name = f"{renamer.name}-{call}"
            (self.server.mount / name).touch()
            writer, path = os.open(mount / name, APPEND), self.open(mount / name, os.O_PATH)
            os.write(writer, b"half")
            os.rename(renamer / name, renamer / f"{name}.1")
            topic = mount / f"{name}.1"
            other = self.open(topic, APPEND) if call != "stat" else None  # the mount learns the new name
            os.close(writer)
            if call == "write":
                os.write(other, b"whole\n")
                self.assertEqual(topic.read_text(), "half\nwhole\n", name)
            else:
                self.assertEqual(os.stat(topic if call == "stat" else path).st_size, 5, name)

    def test_a_timeout_does_not_lose_the_line_of_a_closed_file(self):
        remote = self.mount("remote", "remote_timeout=1s")
        writer = os.open(remote.mount / "t", APPEND)
        os.write(writer, b"1\nhalf")
        self.server.kill()
        os.close(writer)
        for _ in range(3):  # longer than the timeouts of the two calls that append the line
            self.assert_ends("ETIMEDOUT", os.stat, remote.mount / "t")
        self.server.start()
        wait_until(lambda: (self.server.mount / "t").read_text() == "1\nhalf\n", "the line is appended")

    def test_the_line_of_a_process_that_has_exited_is_continued(self):
        mount = self.mount("remote").mount
        (mount / "drops").touch()
        (mount / ".config" / "drops").write_text("unfinished=drop\n")
        for name, wanted in ("t", "abc\n"), ("drops", "abc\n"):
            writer = self.open(mount / name, APPEND)
            self.assert_ends("ok", write_from_two_threads, writer)
            os.write(writer, b"c\n")
            self.assertEqual((mount / name).read_text(), wanted)

    def test_each_close_of_batch_commits(self):
        batch = self.open(self.mount("remote").mount / ".batch", os.O_WRONLY)
        os.write(batch, b"t\t1\nCOMMIT")
        os.close(os.dup(batch))
        self.assertEqual((self.server.mount / "t").read_text(), "1\n")

    def test_with_the_option_close_reports_a_lost_line(self):
        writer = os.open(self.mount("remote", "close_waits").mount / "t", APPEND)
        os.write(writer, b"half")
        (self.server.mount / "t").unlink()
        self.assertRaises(OSError, os.close, writer)


if __name__ == "__main__":
    run_tests()
