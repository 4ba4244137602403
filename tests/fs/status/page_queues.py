#!/usr/bin/env python3
"""What the status page says of pipes, copies and new queues, in Chromium."""
import os
import signal
import subprocess

from advice import paste
from staged import SECRET, StagedTest
from support.checks import wait_until
from support.plain_mount import run_mount_tests
from support.programs import WALRUS
from viewer import Viewer


class Queues(Viewer, StagedTest):
    def test_a_failed_pipe(self):
        self.fail_pipe("web", "errors")
        self.visit()
        note, = self.await_notes("failing")
        self.assertRegex(note["text"], r"^web · pipe:web:errors: The pipe has failed .* correct it")
        self.assertRegex(paste(note["command"], self.command), r"DELIVERIES.*\n.* bad\b")
        self.restart()
        self.fill("web", 1)
        self.browser.await_text("#attention", "Lag: 3")
        self.await_notes("failing")
        self.assertNotIn("walrus consume", self.browser.text("body"))
        self.succeed("pipe", "web", "errors", "cat")
        self.browser.await_text("#health", "All is well")
        self.assertEqual((self.mnt / "errors").read_text(), f"good\nbad\ngood\n{SECRET}\n")

    def test_a_pipe_that_keeps_failing(self):
        self.fill("web", 3)
        self.spawn(WALRUS, "pipe", "--follow", "--each-line", "--dead-letter", "dead", "web", "errors", "false",
                   stderr=subprocess.DEVNULL)
        self.visit()
        self.await_notes("failing")
        self.await_column("#queues", 1, ["failing"])

    def test_a_pipe_and_a_copy_fall_behind(self):
        """These conditions take half a minute or more, so they share a test."""
        self.fill("web", 1000)
        self.spawn(WALRUS, "pipe", "--follow", "--batch", "1", "web", "slow", "sh", "-c", "sleep 1; cat")
        copy = self.start_copy("app")
        self.visit()
        self.await_column("#queues", 1, ["idle", "working"])
        self.assertEqual(self.column("#queues", 2)[0], "copy")
        copy.send_signal(signal.SIGSTOP)
        self.fill("app", 7)
        self.await_seen(lambda: self.column("#queues", 3), lambda lags: lags[0] == "7", "the copy has a lag")
        note = self.await_note("stuck")
        self.assertRegex(note["text"], r"^app · copy:.*: The copy has stopped; .*walrus copy.* Lag: 7,")
        self.assertRegex(paste(note["command"]), r"app +1 +8 +7 .*\n +stuck")
        note = self.await_note("behind")
        self.assertIn("The pipe has not caught up", note["text"])
        self.assertIn("behind", paste(note["command"]))
        self.assertNotIn("walrus consume", self.browser.text("body"))
        self.keep("behind")
        copy.send_signal(signal.SIGCONT)
        self.await_notes("behind")

    def test_jobs_wait_for_a_first_worker(self):
        self.succeed("topic", "create", "mail", "retention=consumed")
        self.fill("mail", 3)
        self.visit()
        note, = self.await_notes("no worker yet")
        self.assertIn("mail has jobs that wait for a first worker", note["text"])
        self.assertEqual(paste(note["command"], self.command).count(SECRET), 3)
        self.succeed("group", "create", "mailers")
        self.browser.await_text("#attention", "Group mailers has never had a worker, and no group reads mail.")
        note, = self.await_notes("no worker yet")
        self.assertEqual(paste(note["command"], self.command).count(SECRET), 3)
        self.succeed("consume", "-g", "mailers", "mail")
        self.browser.await_text("#health", "All is well")

    def test_queues_with_progress_and_a_paused_group(self):
        self.succeed("topic", "create", "--queue", "videos", "max-running=2")
        self.fill("videos", 5)
        for text in f"40% of {SECRET}", "3/4":
            os.read(worker := self.worker("videos"), 100)
            os.write(worker, f"progress {text}\n".encode())
        self.succeed("group", "create", "audit")
        for topic in "a", "b":
            self.fill(topic, 2)
            self.succeed("consume", "-g", "audit", "-n", "1", topic)
        self.succeed("group", "pause", "audit")
        self.visit()
        note, = self.await_notes("paused")
        self.assertRegex(note["text"], r"^2 topics · audit: The group is paused.* Lag: 2,")
        self.assertEqual(self.column("#queues", 0), ["a audit", "b audit", "videos queue"])
        self.assertRegex(self.column("#queues", 1)[2], r"(?s)^limited.*max-running=2.*job 0\s+40%.*job 1\s+75%$")
        self.assertEqual(self.browser.value("[...document.querySelectorAll('progress')].map((bar) => bar.value)"),
                         [40, 75])
        os.write(worker, b"progress 4/4\n")
        wait_until(lambda: self.browser.value("document.querySelectorAll('progress')[1].value") == 100, "the bar moves")
        self.assertNotIn(SECRET, self.browser.text("body"))
        self.browser.resize(360, 900)
        self.assertEqual(self.browser.value("document.documentElement.scrollWidth"), 360)
        self.keep("progress")
        self.assert_clean()

    def test_helper_topics_need_nothing(self):
        self.use_helper_topics()
        self.visit()
        self.browser.await_text("#topics", "calc")
        self.browser.await_text("#health", "All is well")

    def test_a_job_for_tomorrow(self):
        self.add_job_for_tomorrow("jobs")
        self.visit()
        self.await_column("#queues", 1, ["waiting"])
        self.assertEqual(self.browser.text("#health"), "All is well")

    def test_a_dead_letter_after_a_redrive(self):
        self.fail_again_after_redrive()
        self.visit()
        self.await_notes("dead letters")
        self.await_column("#queues", 1, ["waiting", "idle"])
        self.assertEqual(self.browser.value("document.querySelectorAll('.bad').length"), 0)

    def test_a_move_of_the_cursor_consumes_nothing(self):
        def rates(key):
            return self.browser.value(f"[...series].find(([key]) => key.startsWith('{key}'))?.[1].values")
        self.fill("jobs", 100000)
        self.succeed("consume", "-n", "1", "jobs")
        self.visit()
        self.await_column("#queues", 9, ["0"])
        self.succeed("cursor", "set", "jobs", "99000")
        self.await_column("#queues", 3, ["1.0k"])
        self.assertEqual([set(rates("out")), set(rates("out ["))], [{0}, {0}])
        self.succeed("consume", "jobs")
        wait_until(lambda: max(rates("out")) > 0 and max(rates("out [")) > 0, "a read counts")


if __name__ == "__main__":
    run_mount_tests()
