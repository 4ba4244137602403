#!/usr/bin/env python3
"""What the status page says of a copy whose link drops all packets, so that no call is ever refused."""
import os
import shutil
import subprocess
import sys
import time

from staged import SECRET, StagedTest
from support.checks import wait_until
from support.plain_mount import run_mount_tests
from support.programs import WALRUS, run

HUB = "10.77.0.2"
OUTAGE_SECONDS = 90  # longer than each limit in the conditions of a copy: 30, 45 and 60 seconds
NOTICED_SECONDS = 35  # the manual's 30, and the age of a report
DROP_ALL = """table inet link {
    chain in { type filter hook input priority 0; iifname eth0 drop; }
    chain out { type filter hook output priority 0; oifname eth0 drop; }
}"""


class DroppedLink(StagedTest):
    def machine(self):
        """Returns the process that keeps a new network namespace, and the words that enter it."""
        keeper = self.spawn("unshare", "--net", "sh", "-c", "echo; read -r _", stdin=subprocess.PIPE,
                            stdout=subprocess.PIPE)
        self.assertTrue(keeper.stdout.readline())
        return keeper.pid, ["nsenter", f"--net=/proc/{keeper.pid}/ns/net"]

    def connect_machines(self):
        (_, self.web), (pid, self.hub) = self.machine(), self.machine()
        run(*self.web, "ip", "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", pid)
        for enter, address in (self.web, "10.77.0.1"), (self.hub, HUB):
            run(*enter, "ip", "-batch", "-",
                input=f"link set lo up\naddress add {address}/24 dev eth0\nlink set eth0 up\n")

    def start_copies(self, *directories):
        self.succeed("cluster", "key", "key")
        self.spawn(*self.hub, WALRUS, "serve", "-D", "hub", "--cluster-key", "key", "--client-host", HUB,
                   "--port", "7000")
        credential = self.succeed("credential", "create", "web1", "--cluster-key", "key", "--rights", "write")
        (self.work / "writer").touch(mode=0o600)
        (self.work / "writer").write_text(credential)
        for directory in directories:
            (self.mnt / directory).mkdir()
            self.fill(f"{directory}/app", 1)
        self.await_log(lambda log: log["topics"]["count"] == len(directories))
        for directory in directories:
            self.spawn(*self.web, WALRUS, "copy", "--follow", "--credential", "writer", "--to", f"walrus://{HUB}:7000",
                       "--into", f"of-{directory}", directory)

    def queues(self):
        return {queue["topic"]: queue for queue in self.status()["log"]["queues"]["found"]["rows"]}

    def await_idle(self, count):
        wait_until(lambda: [queue["condition"] for queue in self.queues().values()] == ["idle"] * count,
                   "the hub has all entries")

    def test_the_page_blames_the_link_and_nothing_else(self):
        """One copy is sending when the link fails. The other is idle, and gets a line and a new topic later."""
        self.connect_machines()
        self.start_copies("busy", "calm")
        self.await_idle(2)
        run(*self.hub, "nft", "-f", "-", input=DROP_ALL)
        began = time.monotonic()
        waiting_since, blamed = {}, set()
        for second in range(OUTAGE_SECONDS):
            for topic in ["busy/app"] + {1: ["busy/new"], 20: ["calm/app"], 40: ["calm/new"]}.get(second, []):
                self.fill(topic, 1)
                waiting_since.setdefault(topic, time.monotonic())
            time.sleep(max(0, began + second + 1 - time.monotonic()))
            asked, queues = time.monotonic(), self.queues()
            for topic, since in waiting_since.items():
                queue = queues.get(topic, {"condition": "missing", "reason": ""})
                said = f"after {second} s, {topic} is {queue['condition']}: {queue['reason']}"
                if topic in blamed or asked > since + NOTICED_SECONDS or queue.get("command"):
                    self.assertRegex(said, " is stuck: the copy runs, but cannot reach its target")
                    if topic not in blamed:
                        print(said)
                    blamed.add(topic)
        self.assertEqual(len(blamed), 4)

        run(*self.hub, "nft", "flush", "ruleset")
        self.await_idle(4)
        self.assertEqual(self.problems(self.status()["log"]), [])
        self.assertEqual(self.succeed("-D", "hub", "cat", "of-busy/busy/app"), f"{SECRET}\n" * (1 + OUTAGE_SECONDS))


if __name__ == "__main__":
    if os.geteuid() != 0 or not shutil.which("nft"):
        print("skipped: needs root and nft")
        sys.exit(77)
    run_mount_tests()
