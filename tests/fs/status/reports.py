#!/usr/bin/env python3
"""Every report tells the same of a queue: JSON, .stat, the metrics, the terminal, and what the status page reads."""
import contextlib
import http.client
import os
import re
import shutil
import subprocess
import time

from advice import paste
from staged import CONDITIONS, SECRET, StagedTest
from support.checks import wait_until
from support.plain_mount import request, run_mount_tests
from support.programs import WALRUS

FACTS = {"busy": {"workers": 2, "busy_workers": 1, "ready": 4, "in_flight": 1},
         "calm": {"workers": 0, "acknowledged": 4, "cancelled": 1, "failed": 0},
         "sick": {"acknowledged": 0, "failed": 5, "dead_letters": 5}}


class Reports(StagedTest):
    def queues(self):
        return {topic["topic"]: topic["groups"][0] for topic in self.objects("topic", "ls") if topic["groups"]}

    def check(self, queues):
        self.assertEqual({topic: queue["condition"] for topic, queue in queues.items()}, CONDITIONS)
        for topic, facts in FACTS.items():
            self.assertEqual({key: queues[topic][key] for key in facts}, facts, topic)

    def test_all_reports_agree(self):
        self.stage()
        wait_until(lambda: {topic: queue["condition"] for topic, queue in self.queues().items()} == CONDITIONS,
                   "the last takes are a moment ago")
        self.check(self.queues())
        described = {queue["topic"]: queue for queue in self.objects("group", "describe")}
        self.check(described)
        self.assertEqual([(worker["pid"], worker["busy"], worker["held"], worker["first_held"])
                          for worker in described["busy"]["worker_list"]],
                         [(os.getpid(), True, 1, 0), (os.getpid(), False, 0, None)])
        self.check({queue["topic"]: queue for queue in self.await_log(bool)["queues"]["found"]["rows"]})
        metrics = request(self.port, "/metrics")[1]
        series = re.findall(r'^walrus_group_condition{topic="(\w+)",\S+,condition="(.*)"} 1$', metrics, re.M)
        self.assertEqual(dict(series), CONDITIONS)
        self.assertIn('walrus_group_failed_total{topic="sick",group="default"} 5\n', metrics)
        self.assertIn("\ngroup.mailer.condition paused\n", (self.mnt / ".stat/held").read_text())
        screen = subprocess.run(["script", "-qec", f"{WALRUS} stat", "/dev/null"], stdin=subprocess.DEVNULL,
                                capture_output=True, text=True, check=True).stdout
        for topic, condition in CONDITIONS.items():
            self.assertRegex(screen, rf"(?m)^{condition} .* {topic}$")
        self.assertNotIn("CONDITION", self.succeed("stat"))

    def test_a_worker_on_several_partitions_is_one(self):
        self.succeed("topic", "create", "--partitions", "3", "split")
        self.fill("split/2", 1)
        for _ in range(2):
            self.spawn(WALRUS, "consume", "--follow", "--exec", "exec sleep 600", "split", stderr=subprocess.DEVNULL)
        self.worker("split/0")
        wait_until(lambda: [self.queues().get("split", {}).get(key) for key in ("workers", "busy_workers")] == [3, 1],
                   "three workers are counted")
        for child in self.children:
            child.terminate()
            child.wait()
        self.assertEqual(self.queues()["split"]["condition"], "no workers")

    def test_the_port_shows_no_text_of_a_job(self):
        self.stage()
        self.assertIn(SECRET, self.succeed("job", "ls", "--json", "failed"))
        log = self.await_log(lambda log: log["queues"]["attention"]["count"] == 3)
        self.assertNotIn(SECRET, request(self.port, "/status.json")[1])
        self.assertEqual([queue["command"].removeprefix(f"walrus -D {self.log} ")
                          for queue in log["queues"]["attention"]["rows"]],
                         ["group describe default", "job ls lonely", "group resume mailer"])

    def test_commands_work_when_pasted(self):
        self.succeed("umount", "mnt")
        self.mount("-o", f"metrics=127.0.0.1:{self.port},key=other")
        self.addCleanup(self.walrus, "umount", "mnt")
        self.set_environment(WALRUS_DATA_DIR=str(self.mnt))
        self.stage()
        self.succeed("group", "create", "--", "-it's new")
        self.succeed("group", "create", "$own")
        self.fill("-a 'b", 2)
        self.succeed("consume", "-g", "$own", "--dead-letter", "it's dead", "-n", "1", "--exec", "false", "--", "-a 'b")
        problems = self.problems(self.await_log(lambda log: len(self.problems(log)) == 7))
        for problem in problems:
            output = paste(problem["command"], self.status()["program"])
            if " job ls " in problem["command"]:
                self.assertIn(SECRET, output, problem)
        own = re.findall(r"`\$\{program\} ([-a-z ]+)`", request(self.port, "/status.js")[1])
        self.assertCountEqual(own, ["stat --space"])
        for words in *own, "stat":
            paste(f"{self.status()['program']} {words}")

    def await_troubles(self, *reasons):
        log = self.await_log(lambda log: [row["reason"] for row in log["topics"]["attention"]["rows"]] == list(reasons))
        rows = log["topics"]["attention"]["rows"]
        self.assertEqual(re.findall(r'^walrus_topic_attention{topic="(.*)",reason="(.*)"} 1$', self.succeed("metrics"),
                                    re.M), [(row["topic"], row["trouble"]) for row in rows])
        return log

    def test_dead_letters_need_attention_until_they_are_finished(self):
        self.fill("jobs", 300)
        self.succeed("consume", "-n", "1", "jobs")
        queue = self.worker("jobs")
        self.succeed("group", "config", "default", "--dead-letter", "failed")
        for _ in range(3):
            os.read(queue, 100)
            os.write(queue, b"fail\n")
        self.await_troubles("has 3 dead letters; redrive or cancel them")
        self.succeed("group", "create", "alerts")
        self.succeed("consume", "-g", "alerts", "failed")
        self.succeed("job", "cancel", "failed", "1")
        self.restart()
        log = self.await_troubles("has 2 dead letters; redrive or cancel them")
        self.assertNotIn("failed", [row["topic"] for row in log["queues"]["attention"]["rows"]])
        self.assertIn('walrus_topic_waiting_dead_letters{topic="failed"} 2\n', self.succeed("metrics"))
        self.succeed("job", "redrive", "--all", "failed")
        self.await_troubles()
        self.fill("failed", 1)
        self.await_log(lambda log: "failed" in [row["topic"] for row in log["queues"]["attention"]["rows"]])
        self.await_troubles()

    def test_a_topic_of_retries_needs_no_attention(self):
        self.fill("jobs", 1)
        self.succeed("consume", "--dead-letter", "retries", "--exec", "false", "jobs")
        self.succeed("group", "create", "second")
        self.succeed("consume", "-g", "second", "retries")
        self.await_troubles("has 1 dead letter; redrive or cancel it")
        self.succeed("topic", "config", "retries", "retention=age:1d")
        self.await_troubles()

    def test_refused_appends(self):
        self.succeed("umount", "mnt")
        if subprocess.call(["mount", "-t", "tmpfs", "-o", "size=16m,mode=755", "none", self.log]) != 0:
            self.skipTest("needs to mount file systems")
        self.addCleanup(subprocess.run, ["umount", "-l", self.log], check=False)
        self.mount("-o", f"metrics=127.0.0.1:{self.port},log_file={self.work}/messages")
        self.addCleanup(self.walrus, "umount", "mnt")
        self.fill("app", 1)
        with contextlib.suppress(OSError):
            (self.log / "filler").write_bytes(bytes(16 << 20))
        for _ in range(3):
            self.assertNotEqual(subprocess.run([WALRUS, "produce", "app"], input=os.urandom(4 << 20).hex() + "\n",
                                               text=True, capture_output=True, check=False).returncode, 0)
        log = self.await_troubles("refuses appends, because the disk is full")
        paste(self.problems(log)[0]["command"], self.command)
        self.assertRegex(self.succeed("topic", "info", "app"), "(?s)refuses appends +yes.*because the disk is full")
        self.assertNotIn("none since", self.succeed("topic", "info", "app"))
        (self.log / "filler").unlink()
        self.fill("app", 1)
        self.await_troubles()
        self.assertRegex((self.work / "messages").read_text(),
                         r"\A.*topic 'app' refuses appends: .*No space.*\n.*topic 'app' accepts appends again\n\Z")

    def test_a_topic_that_its_worker_has_not_reached_is_a_queue(self):
        self.fill("urgent", 2)
        self.fill("usual", 3)
        self.spawn(WALRUS, "consume", "--follow", "--exec", "exec sleep 600", "urgent", "usual")
        wait_until(lambda: self.queues().get("urgent", {}).get("in_flight"), "the worker has a job")
        self.assertEqual([self.queues().get("usual", {}).get(key) for key in ("lag", "workers")], [3, 1])
        self.assertEqual([(job["state"], job["deliveries"]) for job in self.objects("job", "ls", "usual")],
                         [("ready", 0)] * 3)

    def test_a_job_for_tomorrow_hides_no_wait_of_the_others(self):
        def ready_seconds():
            return float(re.findall(r"^walrus_group_ready_seconds\S+ (.*)", self.succeed("metrics"), re.M)[0])
        self.fill("jobs", 1)
        os.read(queue := self.worker("jobs"), 100)
        os.write(queue, b"snooze 1d\n")
        wait_until(lambda: self.queues()["jobs"]["lag_ns"] > 3e8, "that job is older")
        self.assertEqual(ready_seconds(), 0)
        began = time.time()
        self.fill("jobs", 1)
        wait_until(lambda: ready_seconds() > 0, "the new job waits")
        self.assertLess(ready_seconds(), time.time() - began + 0.1)

    def test_the_answer_stays_small_and_finds_any_topic(self):
        self.succeed("topic", "create", *(f"topic-{number}" for number in range(300)))
        self.fill("topic-250", 1)
        topics = self.await_log(lambda log: log["topics"]["appended"] == 1)["topics"]
        self.assertEqual((topics["found"]["count"], len(topics["found"]["rows"])), (300, 100))
        self.assertEqual(topics["found"]["rows"][0]["topic"], "topic-250")
        found = self.await_log(bool, "?find=IC-29%39")["topics"]["found"]
        self.assertEqual([topic["topic"] for topic in found["rows"]], ["topic-299"])

    def test_the_page_may_load_only_its_own_files_and_outlasts_a_restart(self):
        for path, kind in ("/", "text/html"), ("/status.js", "text/javascript"), ("/status.css", "text/css"):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port)) as connection:
                connection.request("GET", path)
                answer = connection.getresponse()
                self.assertEqual(answer.headers.get_content_type(), kind)
                self.assertRegex(answer.headers["Content-Security-Policy"], "^default-src 'none'; script-src 'self';")
                self.assertGreater(len(answer.read()), 1000)
        self.assertEqual(request(self.port, "/status.json", "POST")[0], 405)
        self.await_log(bool)
        self.restart()
        self.await_log(lambda log: log["complete"])


class Top(StagedTest):
    def tmux(self, *words):
        return subprocess.run(["tmux", "-S", self.work / "tmux", "-f", "/dev/null", *words], capture_output=True,
                              text=True).stdout

    def shows(self, pattern):
        try:
            wait_until(lambda: re.search(pattern, self.tmux("capture-pane", "-p"), re.M), f"top shows {pattern}")
        except Exception:
            print(self.tmux("capture-pane", "-p"))
            raise

    def start_top(self):
        if not shutil.which("tmux"):
            self.skipTest("no tmux")
        self.addCleanup(self.tmux, "kill-server")
        self.tmux("-u", "new-session", "-d", "-x", "100", "-y", "24", f"LC_ALL=C.UTF-8 {WALRUS} top -i 200ms")

    def test_a_pipe_a_copy_and_a_new_queue(self):
        self.fail_pipe("Übung-" + "x" * 60, "errors")
        copy = self.start_copy("app")
        copy.terminate()
        copy.wait()
        self.fill("app", 7)
        self.succeed("topic", "create", "mail", "retention=consumed")
        self.fill("mail", 1)
        self.start_top()
        self.shows(r"^topic 'mail' has jobs that wait for a first worker")
        self.shows(r" 7 .* (working|stuck) copy:hub +app$")
        self.tmux("send-keys", "-l", "/übunü")
        self.tmux("send-keys", "BSpace", "Enter", "Down", "Down", "Enter")
        self.shows(r"^failing: the pipe has failed .* correct it, and start it again$")
        command = re.search(r"(?s)\ntry: (.*?)\n\n", self.tmux("capture-pane", "-p"))[1].replace("\n", "")
        self.assertIn("bad", paste(command, self.command))

    def test_own_topics_show_only_in_a_search(self):
        self.use_helper_topics()
        self.start_top()
        self.shows(r" web$")
        self.assertNotRegex(self.tmux("capture-pane", "-p"), r"walrus-answers|\.record")
        self.tmux("send-keys", "-l", "/answers")
        self.shows(r" walrus-answers$")

    def test_conditions_and_one_queue(self):
        self.stage()
        self.start_top()
        for topic, condition in CONDITIONS.items():
            self.shows(rf" {condition} \w+ +{topic}\b")
        self.shows(r" failed \(dead letters\)$")
        self.shows(r"^topic 'failed' has 5 dead letters; redrive or cancel them\. Queues: 1 paused")
        self.succeed("topic", "rm", "failed")
        self.shows("^queues: 1 paused, 1 no workers, 1 failing, 1 working, 1 waiting, 1 idle$")
        self.tmux("send-keys", "Enter")
        self.shows("^topic busy, group default")
        self.shows(rf"^  pid {os.getpid()} on .*: busy with job 0.*\n  pid {os.getpid()} on .*: idle$")
        self.shows(rf"^ +0  held +1 +-  {SECRET}\n +1  ready")
        self.tmux("send-keys", "Enter", "Down", "Down", "Enter")
        self.shows(f"^paused: .*\ntry: walrus -D {re.escape(str(self.log))} group resume mailer$")
        self.succeed("group", "resume", "mailer")
        self.shows("^no workers: ")
        self.tmux("send-keys", "Enter")
        self.succeed("group", "create", "second")
        self.shows("; no worker yet in group second$")
        self.succeed("consume", "-g", "second", "-n", "1", "busy")
        self.shows(r" working default +busy\n.* no workers second +- busy$")


if __name__ == "__main__":
    run_mount_tests()
