"""A mount with an HTTP port, and a queue in each condition that needs no waiting."""
import json
import os

from support.checks import wait_until
from support.plain_mount import MountTest, request
from support.programs import reserve_port

SECRET = "s3cret"
CONDITIONS = {"busy": "working", "calm": "idle", "held": "paused", "later": "waiting", "lonely": "no workers",
              "sick": "failing"}


class StagedTest(MountTest):
    def setUp(self):
        super().setUp()
        self.port = reserve_port()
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

    def problems(self, log):
        return [row for rows in (log["topics"]["attention"], log["queues"]["attention"], log["unused_groups"])
                for row in rows["rows"]]

    def status(self, query=""):
        return json.loads(request(self.port, f"/status.json{query}")[1])

    def await_log(self, condition, query=""):
        return wait_until(lambda: (log := self.status(query)["log"]) and condition(log) and log, "the status shows it")
