"""A mount with an HTTP port, and a queue in each condition that needs no waiting."""
import json
import os
import subprocess

from support.checks import wait_until
from support.plain_mount import MountTest, request
from support.programs import WALRUS, reserve_port

SECRET = "s3cret"
CONDITIONS = {"busy": "working", "calm": "idle", "held": "paused", "later": "waiting", "lonely": "no workers",
              "sick": "failing"}


class StagedTest(MountTest):
    def setUp(self):
        super().setUp()
        self.port = reserve_port()
        self.command = f"walrus -D {self.log}"
        self.set_environment(WALRUS_DATA_DIR=str(self.log))
        self.mount("-o", f"metrics=127.0.0.1:{self.port}")

    def succeed(self, *words):
        done = self.walrus(*words)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def objects(self, *words):
        return [json.loads(line) for line in self.succeed(*words, "--json").splitlines()]

    def fill(self, topic, count):
        with (self.mnt / topic).open("a") as file:
            file.write(f"{SECRET}\n" * count)

    def worker(self, topic):
        """An open .work file, which has taken no job yet."""
        queue = os.open(self.mnt / ".work" / topic, os.O_RDWR)
        self.addCleanup(os.close, queue)
        return queue

    def stage(self):
        for topic in CONDITIONS:
            self.fill(topic, 1 if topic == "later" else 5)
        os.read(self.worker("busy"), 100)
        self.worker("busy")
        self.succeed("consume", "-n", "4", "--exec", "true", "calm")
        self.succeed("job", "cancel", "--all", "calm")
        self.succeed("group", "create", "mailer")
        self.succeed("consume", "-g", "mailer", "-n", "1", "held")
        self.succeed("group", "pause", "mailer")
        os.read(queue := self.worker("later"), 100)
        os.write(queue, b"snooze 1h\n")
        self.succeed("consume", "-n", "1", "lonely")
        self.succeed("group", "config", "default", "--dead-letter", "failed")
        self.succeed("consume", "--exec", "cat >&2; false", "sick")

    def fail_pipe(self, source, target, *options):
        (self.mnt / source).write_text("good\nbad\ngood\n")
        done = self.walrus("pipe", "--each-line", *options, source, target, "awk", "/bad/ { exit 1 } 1")
        self.assertEqual(done.returncode, 69, done.stderr)

    def start_copy(self, topic):
        """Returns its process, once it has copied a first entry."""
        self.fill(topic, 1)
        self.succeed("-D", "hub", "topic", "create", "other")
        copy = self.spawn(WALRUS, "copy", "--follow", "--to", "hub", topic)
        wait_until(lambda: [group["lag"] for group in self.objects("topic", "info", topic)[0]["groups"]] == [0],
                   "the copy has a cursor")
        return copy

    def use_helper_topics(self):
        """A call, and a pipe that has stopped with a state and a tick."""
        self.fill("web", 1)
        self.walrus("pipe", "--timeout", "100ms", "--tick", "1h", "--state", "web", "errors", "sh", "-c",
                    'tee "$WALRUS_STATE"')
        self.fill("pipe:web:errors.tick", 1)
        self.succeed("topic", "create", "calc")
        worker = self.spawn(WALRUS, "consume", "--follow", "-n", "1", "--exec", "cat", "calc",
                            stdout=subprocess.DEVNULL)
        subprocess.run([WALRUS, "produce", "--wait", "calc"], input=b"21\n", stdout=subprocess.DEVNULL, check=True)
        worker.wait()

    def produce_for_tomorrow(self, topic):
        subprocess.run([WALRUS, "produce", "--delay", "1d", topic], input=b"later\n", check=True)

    def add_job_for_tomorrow(self, used, topic=None):
        """No worker has seen it."""
        self.fill(used, 1)
        self.succeed("consume", "--exec", "true", used)
        self.produce_for_tomorrow(topic or used)

    def fail_again_after_redrive(self):
        self.fill("jobs", 1)
        self.succeed("consume", "--dead-letter", "failed", "--exec", "false", "jobs")
        self.succeed("job", "redrive", "--all", "failed")
        self.succeed("consume", "--dead-letter", "failed", "--exec", "false", "jobs")

    def add_lonely_queues(self, count, first=0):
        for number in range(first, first + count):
            self.fill(f"queue-{number}", 2 + number)
            self.succeed("consume", "-n", "1", f"queue-{number}")

    def problems(self, log):
        return [row for rows in (log["topics"]["attention"], log["queues"]["attention"], log["unused_groups"])
                for row in rows["rows"]]

    def status(self, query=""):
        return json.loads(request(self.port, f"/status.json{query}")[1])

    def await_log(self, condition, query=""):
        return wait_until(lambda: (log := self.status(query)["log"]) and condition(log) and log, "the status shows it")
