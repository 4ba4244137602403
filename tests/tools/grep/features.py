#!/usr/bin/env python3
"""What walrus grep has beyond grep: times, merging, following, entries, and its reports of damage."""
import json
import os
import pathlib
import signal
import subprocess
import time

from support.checks import wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS, numbered


class Features(MountTest):
    def setUp(self):
        super().setUp()
        self.set_environment(WALRUS_DATA_DIR="data", WALRUS_COMPRESS_DELAY="1d")
        self.mount()
        (self.mnt / "logs").mkdir()

    def append(self, name, *lines):
        with open(self.mnt / name, "a") as topic:
            topic.write("".join(f"{line}\n" for line in lines))

    def lines(self, *words, code=0):
        done = self.walrus(*words)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout.splitlines()

    def after_all_entries(self, name):
        """A time that only later entries have."""
        second = json.loads(self.lines("tail", "-n", "1", "--json", name)[0])["time_ns"] // 10**9 + 1
        wait_until(lambda: time.time() > second + 0.05, "the next second begins")
        return f"@{second}"

    def test_range_in_the_middle_of_frames(self):
        parts = [[f"{name} {number}" for number in range(30000)] for name in ("early", "middle", "late")]
        self.append("web", *parts[0])
        since = self.after_all_entries("web")
        self.append("web", *parts[1])
        until = self.after_all_entries("web")
        self.append("web", *parts[2])
        for _ in "plain", "packed":
            for form in [], ["--merge"]:
                self.assertTrue(self.lines("grep", *form, "--since", since, "--until", until, "", "web") == parts[1])
            self.assertTrue(self.lines("cat", "-o", f"{since}:{until}", "web") == parts[1])
            self.assertTrue(self.lines("tail", "--since", until, "web") == parts[2])
            self.assertTrue(self.lines("cat", "-o", "29999", "-n", "30001", "web") == parts[0][-1:] + parts[1])
            self.lines("compress")
        self.lines("grep", "--since", until, "--until", since, "", "web", code=1)

    def test_line_that_is_larger_than_a_chunk(self):
        lines = ["first", "a" * 3000000 + "b", *numbered("line", 30000).split(), "last"]
        self.append("web", *lines)
        for _ in "plain", "packed":
            self.assertTrue(self.lines("grep", "", "web") == lines)
            self.assertTrue(self.lines("grep", "-C", "1", "ab$", "web") == lines[:3])
            self.lines("compress")

    def test_trim_during_a_search(self):
        lines = [os.urandom(250).hex() for _ in range(40000)]  # more than one thread reads ahead, also when packed
        self.append("web", *lines)
        self.lines("compress")
        grep = self.spawn("taskset", "-c", str(min(os.sched_getaffinity(0))), WALRUS, "grep", "", "web",
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        first = os.read(grep.stdout.fileno(), 1)
        self.lines("trim", "web", "30001")
        rest, note = grep.communicate()
        got = (first + rest).decode().splitlines()
        self.assertTrue(got == lines[:len(got) - 9999] + lines[30001:])
        self.assertIn(f" {len(lines) - len(got)} entries were removed", note.decode())
        self.assertEqual(grep.returncode, 0)

    def test_merge(self):
        wanted = []
        for turn, name in enumerate("abacbbca"):
            lines = [f"{turn} {number}" for number in range(25000 if turn == 2 else 20)]
            self.append(f"logs/{name}", *lines)
            wanted += [f"logs/{name}:{line}" for line in lines if line.endswith("7")]
        self.assertTrue(self.lines("grep", "--merge", "7$", "logs") == wanted)
        self.assertEqual(self.lines("grep", "--merge", "-m", "1", "-h", "7$", "logs/c", "logs/b"), ["1 7", "3 7"])

    def test_entries(self):
        self.lines("topic", "create", "jobs", "framing=write")
        for payload in "one", "two\nthree", "four\n":
            with open(self.mnt / "jobs", "a") as topic:
                topic.write(payload)
        self.assertEqual(self.lines("grep", "-v", "^t", "jobs"), ["one", "four"])
        second = self.lines("cat", "--json", "-o", "1:2", "jobs")
        self.assertEqual(self.lines("grep", "--json", "^three$", "jobs"), second)
        self.assertEqual(self.lines("grep", "--format", "%o\\n", "-B", "1", "four", "jobs"), ["1", "2"])
        self.assertEqual(json.loads(self.lines("grep", "--json", "-c", "t", "jobs")[0]), {"topic": "jobs", "count": 1})

    def test_partitions_and_paths(self):
        self.lines("topic", "create", "orders", "--partitions", "2")
        self.append("orders/1", "a=b")
        self.assertEqual(self.lines("grep", "a=b", "./mnt/orders"), ["orders/1:a=b"])

    def test_follow(self):
        def prints(*wanted):
            wait_until(lambda: (self.work / "out").read_text().splitlines() == list(wanted), f"grep prints {wanted}")

        self.append("logs/a", "error 1", *numbered("info", 50000).split(), "before")
        with open(self.work / "out", "w") as out:
            self.spawn(WALRUS, "grep", "--follow", "-B", "1", "error", "logs", stdout=out)
        once = self.spawn(WALRUS, "grep", "--follow", "-m", "2", "error", "logs/a", stdout=subprocess.PIPE)
        prints("logs/a:error 1")
        self.append("logs/a", "error 2")
        old = "logs/a:error 1", "--", "logs/a-before", "logs/a:error 2"
        prints(*old)
        self.append("logs/new", "error 3")
        prints(*old, "--", "logs/new:error 3")
        self.assertEqual((once.communicate()[0], once.returncode), (b"error 1\nerror 2\n", 0))

    def test_damage_is_reported_as_by_cat(self):
        self.append("web", *(f"line {number} {os.urandom(4).hex()}" for number in range(60000)))
        self.lines("compress")
        self.lines("umount", "mnt")
        pack, = (path for path in self.log.glob("segment-*") if path.read_bytes()[16] & 32)
        with open(pack, "r+b") as file:
            file.seek(200000)
            file.write(b"damage")
        for options, code in ([], 65), (["--skip-damage"], 0):
            cat, grep = self.walrus("cat", *options, "web"), self.walrus("grep", *options, "line", "web")
            self.assertEqual((grep.returncode, grep.stderr.replace("walrus grep", "walrus cat")), (code, cat.stderr))
            self.assertTrue(grep.stdout == cat.stdout and 0 < cat.stdout.count("\n") < 60000)
        self.assertEqual(self.lines("grep", "-m", "1", "-o", "line", "web"), ["line"])

    def test_results_come_before_a_failure(self):
        self.append("web", *(f"line {number}" for number in range(10)), "victim", "last")
        self.lines("umount", "mnt")
        segment, = self.log.glob("segment-*")
        with open(segment, "r+b") as file:
            file.seek(segment.read_bytes().index(b"victim"))
            file.write(b"damage")
        for form in [], ["--format", "%s\\n"], ["--merge"]:
            self.assertEqual(self.lines("grep", *form, "-m", "1", "line", "web"), ["line 0"])
            self.assertEqual(self.lines("grep", *form, "--skip-damage", "last", "web"), ["last"])
        for form in [], ["--format", "%s\\n"]:
            both = subprocess.run([WALRUS, "grep", *form, "line [09]", "web"], stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, text=True, cwd=self.work)
            self.assertEqual((both.returncode, both.stdout.splitlines()[:2]), (65, ["line 0", "line 9"]))

    def test_lines_that_were_not_searched_are_no_context(self):
        self.append("web", "found", "a" * 60 + "!b", "found too")
        self.assertEqual(self.lines("grep", "-A", "5", "-E", "found|^(a*)*\\1b", "web", code=69), ["found"])

    def test_backtracking_is_avoided(self):
        """Each search would otherwise take longer than the test may run."""
        self.append("web", *["a" * 20 + "!b"] * 40000, "aa denied")
        self.assertEqual(self.lines("grep", "-E", "(\\w+ ?)+denied$", "web"), ["aa denied"])
        self.assertEqual(self.lines("grep", "-E", "^(a*)*\\1 denied", "web"), ["aa denied"])
        self.append("long", *["a" * 40 + "!b"] * 40000, "aab")
        self.assertEqual(self.lines("grep", "-E", "^(a*)*b", "long"), ["aab"])

    def test_a_signal_ends_a_slow_search(self):
        self.append("logs/a", "found")
        self.append("logs/b", *["a" * 20 + "!b"] * 40000)  # this takes many minutes
        grep = self.spawn(WALRUS, "grep", "-E", "found|^(a*)*\\1b", "logs", stdout=subprocess.PIPE)
        self.assertEqual(grep.stdout.readline(), b"logs/a:found\n")
        stat = pathlib.Path(f"/proc/{grep.pid}/stat")
        wait_until(lambda: int(stat.read_text().split()[13]) > 20, "grep is busy with the second topic")
        grep.terminate()
        grep.communicate()
        self.assertEqual(grep.returncode, -signal.SIGTERM)

    def test_refusals(self):
        self.append("web", "a")
        self.assertIn("expected a pattern and a topic", self.walrus("grep", "a").stderr)
        for words in (["a"], ["[", "web"], ["-E", "(", "web"], ["[:digit:]", "web"], ["-A", "x", "a", "web"],
                      ["-c", "--follow", "a", "web"], ["--merge", "-C", "1", "a", "web"],
                      ["--since", "soon", "a", "web"]):
            self.lines("grep", *words, code=64)
        self.lines("grep", "a", "missing", code=66)


if __name__ == "__main__":
    run_mount_tests()
