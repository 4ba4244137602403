#!/usr/bin/env python3
"""GNU's tail -f waits in fstat(2) for an append (fs/callers/tail_hold.h). With -s 9999 it would else print nothing."""
import os
import pathlib
import pty
import select
import signal
import subprocess

from support.checks import PATIENCE_SECONDS, wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS, run

HELD_SECONDS = 60  # without an append or the end of the pipe's reader


class HeldTail(MountTest):
    def setUp(self):
        super().setUp()
        self.mount()
        self.topic = self.mnt / "t"
        self.topic.write_text("old\n")

    def follow(self, *arguments, ends=pty.openpty):
        reader, writer = ends()
        self.output = self.enterContext(open(reader, "rb", buffering=0))
        self.tail = self.enterContext(subprocess.Popen(["tail", *arguments], stdout=writer, stderr=subprocess.DEVNULL))
        self.addCleanup(self.tail.kill)
        os.close(writer)

    def expect(self, wanted):
        line = b""
        while not line.endswith(b"\n"):
            self.assertTrue(select.select([self.output], [], [], PATIENCE_SECONDS)[0], f"no line {wanted}")
            line += self.output.read(1)
        self.assertEqual(line.decode().strip(), wanted)

    def pass_line(self, line, topic="t"):
        run(WALRUS, "-D", self.mnt, "produce", topic, input=line + "\n")
        self.expect(line)

    def await_call(self, name):
        wchan = pathlib.Path(f"/proc/{self.tail.pid}/wchan")
        wait_until(lambda: name in wchan.read_text(), f"tail waits in {name}")

    def test_a_terminal_gets_each_line_without_a_sleep(self):
        self.follow("-s", "9999", "-n", "1", "-f", self.topic)
        self.expect("old")
        for number in range(10):
            self.pass_line(f"produced {number}")
            with open(self.topic, "a") as topic:
                topic.write("written\n")
            self.expect("written")
        self.tail.terminate()
        self.assertEqual(self.tail.wait(), -signal.SIGTERM)

    def test_an_empty_topic_loses_no_line(self):
        (self.mnt / "empty").touch()
        self.follow("-s", "9999", "-n", "+1", "-f", self.mnt / "empty")
        self.pass_line("first", "empty")

    def test_it_goes_on_after_a_stop_and_after_a_restart(self):
        self.follow("-f", self.topic)
        self.expect("old")
        self.await_call("request_wait_answer")
        self.tail.send_signal(signal.SIGSTOP)
        os.waitpid(self.tail.pid, os.WUNTRACED)
        self.tail.send_signal(signal.SIGCONT)
        self.pass_line("after the stop")
        self.await_call("request_wait_answer")
        self.restart()
        self.pass_line("after the restart")

    def test_a_rotation_is_noticed(self):
        self.follow("-s", "0.05", "-F", self.topic)
        self.expect("old")
        for rotate in lambda: self.topic.rename(self.mnt / "t.1"), self.topic.unlink:
            self.await_call("request_wait_answer")
            rotate()
            self.pass_line("new")

    def test_a_link_is_followed_to_the_next_topic(self):
        """Tail looks at the name after five calls without a change. If each of them waited, that took minutes."""
        link = self.mnt.parent / "t"
        link.symlink_to(self.topic)
        (self.mnt / "next").write_text("new\n")
        self.follow("-s", "0.05", "-F", link)
        self.expect("old")
        (self.mnt.parent / "link").symlink_to(self.mnt / "next")
        (self.mnt.parent / "link").rename(link)
        self.expect("new")

    def test_other_things_to_watch_are_not_neglected(self):
        (self.mnt / "other").touch()
        self.follow("-s", "0.05", "-qf", self.topic, self.mnt / "other")
        self.expect("old")
        self.pass_line("second file", "other")
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as writer:
            self.follow("-s", "0.05", f"--pid={writer.pid}", "-f", self.topic)
            self.expect("old")
            self.await_call("sleep")
        self.assertEqual(self.tail.wait(), 0)

    def test_a_pipe_gets_its_lines_and_ends_the_tail(self):
        self.follow("-f", self.topic, ends=os.pipe)
        self.expect("old")
        self.await_call("request_wait_answer")
        self.pass_line("new")
        self.await_call("sleep")
        self.await_call("request_wait_answer")
        self.output.close()
        self.assertEqual(self.tail.wait(HELD_SECONDS / 2), -signal.SIGPIPE)

    def test_a_pipe_is_watched_again_after_a_restart(self):
        self.follow("-s", "0.6", "-f", self.topic, ends=os.pipe)
        self.expect("old")
        self.await_call("request_wait_answer")
        self.restart()
        self.pass_line("after the restart")
        self.await_call("request_wait_answer")
        self.output.close()
        self.assertEqual(self.tail.wait(HELD_SECONDS / 2), -signal.SIGPIPE)


if __name__ == "__main__":
    run_mount_tests()
