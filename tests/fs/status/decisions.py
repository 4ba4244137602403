#!/usr/bin/env python3
"""What the daemon tells the status page of pipes, copies, new queues and searches. page*.py look at it in a browser."""
import os
import re
import subprocess
import urllib.parse

from advice import DOCS, advised_by_alerts, paste
from staged import SECRET, StagedTest
from support.checks import wait_until
from support.plain_mount import run_mount_tests
from support.programs import WALRUS


class Decisions(StagedTest):
    def await_conditions(self, **conditions):
        def of(log):
            return {queue["topic"]: queue["condition"] for queue in log["queues"]["found"]["rows"]}
        return self.await_log(lambda log: of(log) == conditions)

    def conditions(self):
        """At this moment, while the page's report may be older."""
        return {topic["topic"]: group["condition"]
                for topic in self.objects("topic", "ls") for group in topic["groups"]}

    def remount(self):
        self.succeed("umount", "mnt")
        self.mount("-o", f"metrics=127.0.0.1:{self.port}")

    def test_failed_pipes(self):
        self.fail_pipe("web", "errors")
        self.fail_pipe("app", "out", "-g", "own")
        self.succeed("topic", "create", "--partitions", "2", "split")
        self.fill("split/1", 1)
        self.fill("split/0", 1)
        self.assertEqual(self.walrus("pipe", "--each-line", "split", "whole", "false").returncode, 69)
        for step in self.restart, self.remount, lambda: None:
            self.assertEqual(set(self.conditions().values()), {"failing"})
            for problem in self.problems(self.await_conditions(web="failing", app="failing", split="failing")):
                self.assertRegex(problem["reason"], "pipe.* has failed.*correct it")
                self.assertRegex(paste(problem["command"], self.command), f"bad|{SECRET}")
            step()
        self.succeed("pipe", "web", "errors", "cat")
        self.assertEqual((self.mnt / "errors").read_text(), "good\nbad\ngood\n")
        self.succeed("cursor", "set", "-g", "own", "app", "2")
        self.fill("web", 1)
        self.await_conditions(web="no workers", app="no workers", split="failing")

    def test_the_input_of_a_failed_pipe_can_be_rotated(self):
        self.fail_pipe("web", "errors", "-g", "own")
        (self.mnt / "web").rename(self.mnt / "web.1")
        self.fail_pipe("web", "errors", "-g", "own")
        self.assertEqual(self.conditions(), {"web": "failing", "web.1": "failing"})
        self.succeed("pipe", "-g", "own", "web", "errors", "cat")
        self.assertEqual((self.mnt / "errors").read_text(), "good\nbad\ngood\n" * 2)

    def test_a_failed_pipe_has_one_note_after_rotations(self):
        def await_notes(*notes, **conditions):
            problems = self.problems(self.await_conditions(**conditions))
            self.assertEqual([(problem["topic"], problem["condition"]) for problem in problems], list(notes))
            self.assertIn("bad", paste(problems[0]["command"], self.command))
        self.fail_pipe("web", "errors")
        deleted = f"web.1.deleted-{self.objects('topic', 'info', 'web')[0]['id']}"
        (self.mnt / "web").rename(self.mnt / "web.1")
        self.fill("web", 0)
        await_notes(("web.1", "failing"), **{"web": "idle", "web.1": "failing"})
        self.fill("web", 1)
        await_notes(("web", "failing"), **{"web": "failing", "web.1": "failing"})
        (self.mnt / "web.1").unlink()
        await_notes(("web", "failing"), **{"web": "failing", deleted: "failing"})
        (self.mnt / "web").rename(self.mnt / "web.1")
        self.fill("web", 1)
        await_notes(("web", "failing"), **{"web": "failing", "web.1": "failing", deleted: "failing"})
        self.succeed("pipe", "--changed", "web", "errors", "cat")
        self.fill("web", 1)
        self.assertEqual(self.conditions(), {"web": "no workers", "web.1": "idle"})

    def test_a_pipe_that_cannot_start(self):
        commands = {"missing": (["--changed", "--each-line"], "no-such-command"), "unproved": (["--changed"], "sort"),
                    "changed": ([], "cat"), "named": (["-g", "own"], "sort")}
        for topic, (options, command) in commands.items():
            self.fill(topic, 1)
            self.succeed("pipe", *(options if "-g" in options else []), topic, f"{topic}-out", "tr", "s", "S")
            self.fill(topic, 2)
            self.assertNotEqual(self.walrus("pipe", *options, topic, f"{topic}-out", command).returncode, 0)
        self.assertEqual(self.conditions(), dict.fromkeys(commands, "failing"))
        for topic, (options, _) in commands.items():
            self.succeed("pipe", "--changed", *options, topic, f"{topic}-out", "tr", "s", "S")
            self.assertEqual((self.mnt / f"{topic}-out").read_text(), f"{SECRET.replace('s', 'S')}\n" * 3)

    def test_a_good_run_without_lines_ends_the_failure(self):
        self.fill("web", 1)
        self.succeed("pipe", "web", "out", "cat")
        self.assertEqual(self.walrus("pipe", "web", "out", "sort").returncode, 64)
        self.succeed("pipe", "web", "out", "cat")
        self.fill("web", 1)
        self.assertEqual(self.conditions(), {"web": "no workers"})

    def test_storing_a_refusal_keeps_no_other_run_from_starting(self):
        self.fill("web", 1)
        self.succeed("pipe", "web", "out", "cat")
        for _ in range(40):
            refused = self.spawn(WALRUS, "pipe", "web", "out", "sort", stderr=subprocess.DEVNULL)
            self.succeed("pipe", "web", "out", "cat")
            self.assertEqual(refused.wait(), 64)

    def test_a_refused_pipe_blames_no_other_group(self):
        self.fill("jobs", 2)
        self.succeed("group", "create", "mailers", "--max-running", "1")
        self.succeed("consume", "-g", "mailers", "-n", "1", "jobs")
        for options in ["-g", "mailers"], []:
            self.assertEqual(self.walrus("pipe", *options, "jobs", "out", "sort").returncode, 64)
        self.assertEqual(self.conditions(), {"jobs": "no workers"})
        self.assertNotIn("pipe:", self.succeed("group", "ls"))

    def test_a_pipe_that_waits_for_a_good_line_fails_after_a_restart_too(self):
        self.fill("web", 3)
        self.spawn(WALRUS, "pipe", "--follow", "--each-line", "--dead-letter", "dead", "web", "errors", "false",
                   stderr=subprocess.DEVNULL)
        self.await_conditions(web="failing")
        self.restart()
        wait_until(lambda: self.objects("topic", "info", "web")[0]["groups"][0]["workers"] == 1, "the pipe is back")
        self.await_conditions(web="failing")

    def test_a_redrive_is_no_job_of_other_groups(self):
        def queues():
            return {group["group"]: (group["condition"], group["lag"])
                    for group in self.objects("topic", "info", "jobs")[0]["groups"]}
        self.fill("jobs", 1)
        for group in "mail", "audit", "slow":
            self.succeed("group", "create", group)
        self.succeed("consume", "-g", "mail", "--dead-letter", "failed", "--exec", "false", "jobs")
        self.succeed("consume", "-g", "audit", "jobs")
        queue = os.open(self.mnt / ".work/@slow/jobs", os.O_RDWR)
        os.read(queue, 100)
        os.write(queue, b"snooze 1h\n")
        os.close(queue)
        self.succeed("job", "redrive", "--all", "failed")
        self.assertEqual(queues(), {"mail": ("no workers", 1), "audit": ("idle", 0), "slow": ("waiting", 1)})
        self.assertEqual([problem["group"] for problem in self.problems(self.await_log(self.problems))], ["mail"])
        self.fill("jobs", 1)
        self.assertEqual({condition for condition, _ in queues().values()}, {"no workers"})

    def test_a_redrive_is_a_lag_of_a_copy(self):
        copy = self.start_copy("jobs")
        copy.terminate()
        copy.wait()
        self.succeed("consume", "--dead-letter", "failed", "--exec", "false", "jobs")
        self.succeed("job", "redrive", "--all", "failed")
        self.assertEqual([group["lag"] for group in self.objects("topic", "info", "jobs")[0]["groups"]], [1, 1])
        self.succeed("copy", "--to", "hub", "jobs")
        self.assertEqual(self.succeed("-D", "hub", "cat", "jobs").count(SECRET), 2)

    def test_a_redrive_of_more_than_one_look(self):
        (self.mnt / "jobs").write_text(f"{'x' * 100_000}\n" * 100)
        self.succeed("group", "create", "audit")
        self.succeed("consume", "-g", "audit", "jobs")
        self.succeed("consume", "-g", "default", "--dead-letter", "failed", "--exec", "false", "jobs")
        self.succeed("job", "redrive", "--all", "failed")
        self.assertEqual([group["lag"] for group in self.objects("topic", "info", "jobs")[0]["groups"]], [0, 100])

    def test_a_copy_has_a_lag_and_needs_no_worker(self):
        copy = self.start_copy("app")
        copy.terminate()
        copy.wait()
        self.fill("app", 7)
        queue, = self.await_log(lambda log: log["queues"]["lag"] == 7)["queues"]["found"]["rows"]
        self.assertEqual(queue["kind"], "copy")
        self.assertIn(queue["condition"], ("working", "stuck"))

    def test_own_topics_show_only_in_a_search(self):
        def topics(log):
            return sorted(row["topic"] for row in log["topics"]["found"]["rows"])
        self.use_helper_topics()
        self.await_log(lambda log: topics(log) == ["walrus-answers"], "?find=answers")
        self.assertEqual(topics(self.status()["log"]), ["calc", "errors", "web"])

    def test_a_first_worker(self):
        self.use_helper_topics()
        self.succeed("topic", "rm", "errors")
        self.succeed("group", "create", "mailers")
        problem, = self.problems(self.await_log(self.problems))
        self.assertEqual(problem["unread"]["rows"], [])
        self.assertIn("mailers", paste(problem["command"], self.command))
        self.fill("log", 1)
        self.fill("other", 1)
        problem, = self.problems(self.await_log(lambda log: self.problems(log)[0]["unread"]["count"] == 2))
        self.assertIn("other", paste(problem["command"], self.command))
        self.succeed("topic", "create", "--partitions", "2", "mail", "retention=consumed")
        self.fill("mail/1", 1)
        log = self.await_log(lambda log: self.problems(log)[0].get("unread", {}).get("rows") == ["mail"])
        problem, = self.problems(log)
        self.assertIn(SECRET, paste(problem["command"], self.command))
        self.assertIn('walrus_topic_attention{topic="mail/1",reason="no worker yet"} 1\n', self.succeed("metrics"))
        self.succeed("consume", "-g", "mailers", "mail")
        self.await_log(lambda log: not self.problems(log))

    def test_jobs_for_tomorrow(self):
        self.add_job_for_tomorrow("jobs")
        self.succeed("topic", "create", "--partitions", "2", "split")
        self.add_job_for_tomorrow("split/0", "split/1")
        self.succeed("topic", "create", "new", "retention=consumed")
        self.produce_for_tomorrow("new")
        log = self.await_log(lambda log: log["topics"]["appended"] == 5)
        self.assertEqual(self.problems(log), [])
        self.await_conditions(jobs="waiting", split="waiting")
        self.fill("jobs", 1)
        self.fill("split/1", 1)
        self.await_conditions(jobs="no workers", split="no workers")

    def test_a_dead_letter_after_a_redrive(self):
        self.fail_again_after_redrive()
        problem, = self.problems(self.await_conditions(jobs="idle", failed="waiting"))
        self.assertEqual(problem["trouble"], "dead letters")

    def test_advice_prints_something_when_the_jobs_are_gone(self):
        self.fill("jobs", 3)
        self.succeed("consume", "--dead-letter", "failed", "--exec", "false", "jobs")
        self.succeed("topic", "rm", "failed")
        problem, = self.problems(self.await_conditions(jobs="failing"))
        self.assertIn("failed: 3", paste(problem["command"], self.command))
        self.assertIn("no unfinished jobs", paste(f"{self.command} job ls jobs"))

    def test_the_advice_of_alerts_and_of_the_manual(self):
        """page_setups.py runs the commands for clusters."""
        self.stage()
        manual = (DOCS / "troubleshooting.md").read_text()
        self.assertNotRegex(manual, r"(?m)^\|.*walrus consume")
        looks = re.findall(r"`walrus (?:-D mnt )?((?:job ls|stat|topic info|group describe)[^`]*)`", manual)
        self.assertTrue(looks)
        for words in *looks, *advised_by_alerts():
            if not words.startswith(("cluster", "check")):
                words = re.sub(r"(\./mnt/)?TOPIC", "lonely", words).replace("GROUP", "default")
                paste(f"{self.command} {words}", self.command)

    def test_a_move_is_a_jump_and_a_read_is_none(self):
        def await_queue(lag):
            queue, = self.await_log(lambda log: log["queues"]["lag"] == lag)["queues"]["found"]["rows"]
            return queue["consumed"], queue["jumps"]
        self.fill("jobs", 10)
        self.succeed("consume", "-n", "2", "jobs")
        self.assertEqual(await_queue(8), (2, 0))
        self.succeed("cursor", "set", "jobs", "7")
        self.assertEqual(await_queue(3), (7, 1))

    def test_the_best_match_comes_first(self):
        def found(**query):
            log = self.await_log(lambda log: log["topics"]["count"] == 153, f"?{urllib.parse.urlencode(query)}")
            return [topic["topic"] for topic in log["topics"]["found"]["rows"]]
        self.succeed("topic", "create", "c-7", "old/c-7", "Übung", *(f"c-7{number}" for number in range(150)))
        self.assertEqual(found(find="C-7")[:2], ["c-7", "old/c-7"])
        self.assertEqual(len(found(find="c-7")), 100)
        self.assertEqual(found(find="übUN", other="ÜBun"), ["Übung"])
        self.assertEqual(found(find=b"z\xc3", other="much longer"), [])

    def test_all_notes_on_request(self):
        self.add_lonely_queues(31)
        for query, count in ("", 20), ("?notes=all", 31):
            log = self.await_log(lambda log: log["queues"]["attention"]["count"] == 31, query)
            self.assertEqual(len(self.problems(log)), count)


if __name__ == "__main__":
    run_mount_tests()
