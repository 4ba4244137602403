#!/usr/bin/env python3
"""walrus grep --records prints what a model prints, for random options. WALRUS_TEST_EPISODES sets their number."""
import gzip
import itertools
import json
import os
import pathlib
import random
import re
import shlex
import subprocess
import tempfile
import unittest
from typing import NamedTuple

from support.checks import wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run, run_tests
from support.remote_mount import credential, url_of

EPISODES = int(os.environ.get("WALRUS_TEST_EPISODES", 64))
RECORD_BYTES_MAX = 4 << 20
FIRST_LOGGED = 1551693600
STAMPS = ["2026-01-05 10:00:00,120 ", "Jan  5 10:00:00 ", "ts=1767603600 "]
PATTERNS = ["", "missing", "ERROR", "rare", "frame 3$", "frame [0-9]*7$", "request [0-9]*42 ", "^Caused", "INFO"]


class Line(NamedTuple):
    number: int
    time_ns: int
    text: str


def some_lines(count):
    lines = ["before the first time", "\tat frame 3"][:random.randrange(3)]
    while len(lines) < count:
        frames = random.choices([0, 2, 30, 3000], [80, 15, 5, 0.02])[0]
        lines.append(f"{random.choice(STAMPS)}{'ERROR' if frames else 'INFO'} request {len(lines)} " + "." * 40)
        lines += [random.choices([f"\tat frame {frame}", "", "Caused by: 2026-01-05 10:00:00", "\tat rare"],
                                 [90, 5, 5, 0.1])[0] for frame in range(frames)]
    return lines[:count]


def records_of(lines):
    records, room = [], 0
    for line in lines:
        has_time = line.text.startswith((*STAMPS, "ts="))
        if has_time or room <= 0:
            records.append([])
        records[-1].append(line)
        room = (RECORD_BYTES_MAX if has_time else room) - len(line.text) - 1
    return records


def expected(topics, pattern, options):
    """The exit code and the output. `topics` has the records of each name."""
    since, until = options.get("--since", 0), options.get("--until", 1 << 64)
    search = re.compile(pattern).search
    if "--merge" in options:  # -m then takes the oldest
        topics = {name: sorted(records, key=lambda record: record[0].time_ns) for name, records in topics.items()}
    found = {name: [record for record in records if any(since <= line.time_ns < until for line in record) and
                    any(search(line.text) for line in record) != ("-v" in options)][:options.get("-m")]
             for name, records in topics.items()}
    code = 0 if any(found.values()) else 1
    prefix = {name: f"{name}:" * (len(topics) > 1) for name in topics}
    if "-l" in options:
        return code, [name for name in found if found[name]]
    if "-c" in options:
        return code, [f"{prefix[name]}{len(found[name])}" for name in found]
    printed = [(name, record) for name in found for record in found[name]]
    if "--merge" in options or "--last" in options:
        printed = sorted(printed, key=lambda item: item[1][0].time_ns)[-options.get("--last", 0):]
    return code, [prefix[name] + f"{line.number}:" * ("-n" in options) + line.text
                  for name, record in printed for line in record]


def some_options(times):
    options = {flag: None for flag, chance in [("-v", .25), ("-n", .3), ("--merge", .3)] if random.random() < chance}
    options |= random.choice([{}, {}, {"-c": None}, {"-l": None}, {"-m": random.choice([1, 5, 900])},
                              {"--last": random.choice([1, 3, 50])}, {"--last": random.choice([400, 3000])}])
    for flag, time_ns in zip(["--since", "--until"], sorted(random.sample(times, 2))):
        options |= {flag: time_ns} if random.random() < 0.4 else {}
    return options


def words_of(options):
    for flag, value in options.items():
        yield flag
        if value is not None:
            yield f"@{value // 10**9}.{value % 10**9:09}" if flag in ("--since", "--until") else str(value)


class Records(unittest.TestCase):
    def setUp(self):
        self.work = self.enterContext(tempfile.TemporaryDirectory())
        self.walrus = [str(WALRUS), "-D", f"{self.work}/data"]

    def serve(self):
        """Several commands can then use the log at once."""
        if os.environ.get("WALRUS_HAS_NETWORK") == "0":
            self.skipTest("this build has no walrus serve")
        cluster = self.enterContext(Cluster())
        server = cluster.prepare_single()
        self.walrus = [str(WALRUS), "-D", str(server.data)]
        return cluster, server

    def produce(self, name, *lines):
        subprocess.run([*self.walrus, "produce", name], input="".join(f"{line}\n" for line in lines), text=True,
                       check=True)

    def grep(self, *words, code=0):
        done = subprocess.run([*self.walrus, "grep", "--records", *words], capture_output=True, text=True)
        self.assertEqual(done.returncode, code, f"{shlex.join(words)}: {done.stderr}")
        return done.stdout.splitlines()

    def read_records(self, name):
        listing = subprocess.run([*self.walrus, "cat", "--json", name], capture_output=True, text=True, check=True)
        entries = json.loads(f"[{','.join(listing.stdout.splitlines())}]")
        return records_of(Line(number, entry["time_ns"], entry["data"]) for number, entry in enumerate(entries, 1))

    def fill(self):
        """The topics get their lines by turns, in batches that end anywhere."""
        contents = {"logs/packed": some_lines(50000), "logs/trimmed": some_lines(9000), "logs/small": some_lines(200),
                    "logs/timeless": [f"\tat frame {number}" for number in range(5000)],
                    "logs/writes": some_lines(3000)}
        run(*self.walrus, "topic", "create", "logs/writes", "framing=write")
        cuts = {name: [0, *sorted(random.sample(range(1, len(lines)), 5)), None] for name, lines in contents.items()}
        for turn in range(6):
            for name, lines in contents.items():
                self.produce(name, *lines[cuts[name][turn]:cuts[name][turn + 1]])
            if turn == 4:
                run(*self.walrus, "compress")
        run(*self.walrus, "trim", "logs/trimmed", random.randrange(1, 2000))
        return {name: self.read_records(name) for name in sorted(contents)}

    def compare(self, topics, names, pattern, options):
        code, wanted = expected(topics, pattern, options)
        words = [*words_of(options), pattern, *names]
        for number, lines in enumerate(itertools.zip_longest(wanted, self.grep(*words, code=code))):
            if lines[0] != lines[1]:
                self.fail(f"line {number} of grep --records {shlex.join(words)}: {lines}")

    def compare_at_random(self, topics, episodes):
        times = sorted({line.time_ns for records in topics.values() for record in records for line in record})
        for _ in range(episodes):
            name = random.choice([*topics, "logs", "logs"])
            chosen = topics if name == "logs" else {name: topics[name]}
            self.compare(chosen, [name], random.choice(PATTERNS), some_options(times))

    def test_without_a_daemon(self):
        self.compare_at_random(self.fill(), EPISODES)

    def test_on_logged_times(self):
        """Each log's clock jumps back now and then. No two records have the same time, so a merge has one order."""
        logs = pathlib.Path(self.work, "logs")
        logs.mkdir()
        stretches = random.sample(range(500), 500)
        for name, count in ("long", 20000), ("trimmed", 6000), ("short", 200):
            lines, seconds = [], iter(())
            for line in some_lines(count):
                if line.startswith(tuple(STAMPS)):
                    if not lines or random.random() < 0.003 or (second := next(seconds, None)) is None:
                        seconds = iter(range(start := stretches.pop() * 10000, start + 9000))
                        second = next(seconds)
                    line = f"ts={FIRST_LOGGED + second} {line[line.index('request') - 6:].strip()}"
                lines.append(line)
            (logs / name).write_text("".join(line + "\n" for line in lines))
        run(WALRUS, "copy", "--files", "--to", f"{self.work}/data", "--into", "logs", logs)
        run(*self.walrus, "trim", "logs/trimmed", random.randrange(1, 3000))
        self.compare_at_random({name: self.read_records(name) for name in ["logs/long", "logs/short", "logs/trimmed"]},
                               EPISODES)

    def test_time_falls_within_a_record(self):
        """A rotation has cut the record, so its second half has the time of the next one."""
        lines = [f"ts={FIRST_LOGGED + 3600} failed", "\tat 1", "\tat 2", f"ts={FIRST_LOGGED} by a corrected clock"]
        for name, part in ("app.1", lines[:2]), ("app", lines[2:]):
            pathlib.Path(self.work, name).write_text("".join(line + "\n" for line in part))
        run(WALRUS, "copy", "--files", "--to", f"{self.work}/data", f"{self.work}/app*")
        self.assertEqual(self.grep("--merge", "", "app"), lines[3:] + lines[:3])

    def test_through_a_daemon(self):
        cluster, server = self.serve()
        ways = [self.walrus]
        if os.environ.get("WALRUS_TEST_CLUSTER"):
            server.flags += ["--cluster-key", cluster.key()]
            ways.append([str(WALRUS), "-D", url_of(server.port), "--credential",
                         str(credential(cluster, "reader", "read"))])
        server.start()
        topics = self.fill()
        for self.walrus in ways:
            self.compare_at_random(topics, EPISODES // 8)

    @unittest.skipUnless(os.environ.get("WALRUS_TEST_CLUSTER"), "built without clusters")
    def test_in_a_cluster(self):
        cluster = self.enterContext(Cluster())
        cluster.found()
        leader = cluster.leader()
        follower = next(node for node in cluster.nodes if node is not leader)
        self.walrus = [str(WALRUS), "-D", str(follower.data)]
        self.compare_at_random(self.fill(), EPISODES // 8)

    def test_record_at_the_limit(self):
        frames = [f"\tat frame {number} ".ljust(999, ".") for number in range(4400)]
        self.produce("app", STAMPS[0] + "INFO", STAMPS[0] + "ERROR", *frames[:4000])
        self.produce("app", *frames[4000:], STAMPS[0] + "INFO")
        topics = {"app": self.read_records("app")}
        late = topics["app"][1][-1].time_ns
        for _ in "plain", "packed":
            for pattern, options in [("frame 4100 ", {"-n": None}), ("frame 4300 ", {}), ("frame", {"-c": None}),
                                     ("ERROR", {"-v": None}), ("frame 7 ", {"--last": 1}),
                                     ("ERROR", {"--since": late}), ("frame", {"--until": late})]:
                self.compare(topics, ["app"], pattern, options)
            run(*self.walrus, "compress")

    def test_rotations_partitions_and_gzip(self):
        traces = [[f"{STAMPS[0]}ERROR {number}", *[f"\tat frame {number}"] * 70000] for number in range(3)]
        for number, trace in enumerate(traces[:2]):
            self.produce("app", *trace)
            run(*self.walrus, "topic", "rename", "app", f"app.{2 - number}")
        self.produce("app", *traces[2])
        self.assertEqual(self.grep("-c", "--since", "1h", "frame", "app"), ["3"])
        cat = subprocess.run([*self.walrus, "cat", "--since", "1h", "app"], capture_output=True, text=True, check=True)
        self.assertTrue(cat.stdout.splitlines() == sum(traces, []))
        self.assertTrue(self.grep("-h", "--last", "2", "--since", "1h", "frame", "app") == traces[1] + traces[2])

        run(*self.walrus, "topic", "create", "orders", "--partitions", "2")
        for partition, line in (0, STAMPS[0] + "a"), (1, STAMPS[0] + "b"), (0, "\tat a"), (1, "\tat b"):
            self.produce(f"orders/{partition}", line)
        self.assertEqual(self.grep("--merge", "-h", "at", "orders"),
                         [STAMPS[0] + "a", "\tat a", STAMPS[0] + "b", "\tat b"])

        with open(f"{self.work}/old.gz", "wb") as file:
            file.write(gzip.compress("\n".join(sum(traces, [])).encode()))
        run(*self.walrus, "topic", "create", "old.gz", "framing=write")
        run(*self.walrus, "produce", "--whole-file", "old.gz", f"{self.work}/old.gz")
        self.assertTrue(self.grep("ERROR 1", "old.gz") == traces[1])
        self.assertTrue(self.grep("--last", "1", "frame", "old.gz") == traces[2])

    def test_damage_ends_a_record(self):
        for lines in [STAMPS[0] + "first", "\tat a"], [STAMPS[0] + "victim"], ["\tat b", STAMPS[0] + "last", "\tat c"]:
            self.produce("app", *lines)
        segment, = pathlib.Path(self.work, "data").glob("segment-*")
        with open(segment, "r+b") as file:
            file.seek(segment.read_bytes().index(b"victim"))
            file.write(b"damage")
        self.assertEqual(self.grep("first", "app", code=65), [STAMPS[0] + "first", "\tat a"])
        self.assertEqual(self.grep("--skip-damage", "at [bc]", "app"), ["\tat b", STAMPS[0] + "last", "\tat c"])

    def follow(self, *words):
        """Returns a function that waits until the command has printed these further lines, and no others."""
        out = self.enterContext(tempfile.NamedTemporaryFile("w+"))
        grep = self.enterContext(subprocess.Popen([*self.walrus, "grep", "--records", "--follow", "-h", *words],
                                                  stdout=out))
        self.addCleanup(grep.kill)
        wanted = []

        def printed():
            with open(out.name) as file:
                return file.read().splitlines()

        def prints(*lines):
            wanted.extend(lines)
            wait_until(lambda: len(printed()) >= len(wanted), f"grep {shlex.join(words)} prints {wanted}")
            self.assertEqual(printed(), wanted)
        return prints

    def test_follow(self):
        self.serve()[1].start()
        first, second, third, fourth = (f"{STAMPS[0]}request {number}" for number in range(4))
        self.produce("logs/b", first + " failed", "\tat b")
        self.produce("logs/a", second, "\tat 1")
        self.produce("logs/c", first + " failed again")
        everything, newest = self.follow("failed", "logs"), self.follow("--last", "1", "failed", "logs")
        numbered, others = self.follow("-n", "failed\\|b$", "logs/b"), self.follow("-v", "failed", "logs/b", "logs/a")
        everything(first + " failed", "\tat b", first + " failed again")
        newest(first + " failed again")
        numbered(f"1:{first} failed", "2:\tat b")
        others(second, "\tat 1")

        self.produce("logs/b", "\tat later", third, "\tat 2")
        everything("\tat later")
        numbered("3:\tat later")
        others(third, "\tat 2")
        self.produce("logs/b", "\tat b", fourth)
        numbered(f"4:{third}", "5:\tat 2", "6:\tat b")
        others("\tat b", fourth)
        self.produce("logs/a", "Caused by: it failed")
        for prints in everything, newest:
            prints(second, "\tat 1", "Caused by: it failed")

    def test_follow_across_a_rotation(self):
        self.serve()[1].start()
        self.produce("app", STAMPS[0] + "old failed")
        prints = self.follow("failed", "app")
        prints(STAMPS[0] + "old failed")
        self.produce("app", "\tat old")
        run(*self.walrus, "topic", "rename", "app", "app.1")
        self.produce("app", "a banner", STAMPS[0] + "new", "\tat failed")
        prints("\tat old", STAMPS[0] + "new", "\tat failed")

    def test_options(self):
        self.produce("app", STAMPS[0] + "ERROR", "\tat a", "\tat b")
        for words in ["-o"], ["-A", "1"], ["-B", "1"], ["-C", "1"], ["--json"], ["--format", "%s"]:
            self.grep(*words, "at", "app", code=64)
        self.assertEqual(json.loads(self.grep("--json", "-c", "at", "app")[0]), {"topic": "app", "count": 1})
        self.assertEqual(self.grep("--color=always", "b$", "app"),
                         [STAMPS[0] + "ERROR", "\tat a", "\tat \33[01;31m\33[Kb\33[m\33[K"])


if __name__ == "__main__":
    run_tests()
