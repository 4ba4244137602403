#!/usr/bin/env python3
"""Takes two chained pipes through failures, redrives, redos, trims and kills in random order, and compares with a model.

No line may ever have two results. Once everything is repaired and redriven, each line that a stage owes has one, from the
stage's present command. With the argument `cluster`, the log has three nodes. With `upgrade`, the last release
begins each episode.
"""
# flake8: noqa: E402
import collections
import contextlib
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2]))
sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "cluster/faults"))
from released import released_walrus
from support.checks import PATIENCE_SECONDS, expect
from support.nodes import Cluster
from support.programs import SEED, WALRUS, run

EPISODES = int(os.environ.get("WALRUS_TEST_EPISODES", 6))
STEPS = int(os.environ.get("WALRUS_TEST_STEPS", 40))
# $1 is the version of the command, and $2 the file of the lines that it fails for.
FILTER = """read -r bad <"$2"; while read -r line; do
    case " $bad " in *" ${line%%.*} "*) exit 1 ;; esac; echo "$line.$1"
done"""
WAYS = [["--coprocess"], ["--each-line"], ["--each-line", "-j", "3"], ["--batch", "2"]]


class Stage:
    """A line is its number, to which each stage adds a dot and its version."""

    def __init__(self, episode, source, target):
        self.episode, self.source, self.target = episode, episode.name(source), episode.name(target)
        self.letters = episode.name("failed" if episode.shares_letters else f"{target}-failed")
        self.group = f"pipe:{self.source}:{self.target}"
        self.bad_file = episode.directory / self.target
        self.version = 0
        self.bad = set()
        self.set_bad()

    def set_bad(self, *numbers):
        self.bad = set(numbers)
        self.bad_file.write_text(" ".join(self.bad) + "\n")

    def command(self, *options):
        program = self.episode.program
        options += ("--keep-going",) if program == WALRUS else ()
        return [program, "pipe", *options, *random.choice(WAYS), "--dead-letter", self.letters,
                self.source, self.target, "sh", "-c", FILTER, "sh", f"v{self.version}", str(self.bad_file)]

    def run(self, *options):
        run(*self.command(*options))

    def kill(self, *options):
        with subprocess.Popen(self.command(*options), stderr=subprocess.DEVNULL) as pipe:
            time.sleep(random.uniform(0, 0.05))
            pipe.kill()

    def redo(self):
        """Returns whether it was done."""
        before = entries(self.target)
        self.version += 1
        if random.random() < 0.3:
            self.kill("--redo")
        deadline = time.monotonic() + PATIENCE_SECONDS
        # A server notices the kill a moment later.
        while (done := subprocess.run(self.command("--redo"), capture_output=True, text=True)).returncode == 75:
            expect(time.monotonic() < deadline, done.stderr)
        if self.episode.may_lack_origins() and done.returncode == 65 and "older version" in done.stderr:
            expect(entries(self.target) == before, "a refused redo has changed the output")
            self.version -= 1
            self.episode.counts["refused redos"] += 1
            return False
        expect(done.returncode == 0, done.stderr)
        return True

    def redrive(self, *choice):
        run(self.episode.program, "job", "redrive", self.letters, *(choice or ["-g", self.group]), accepted=(0, 1, 66))


def entries(topic):
    """The sequence and the text of each."""
    lines = run(WALRUS, "cat", "-f", r"%o %s\n", topic, accepted=(0, 1, 66)).splitlines()
    return [(int(line.split()[0]), line.split()[1]) for line in lines]


def results(topic):
    """Without the copies that a redrive in the next stage has appended."""
    lines = run(WALRUS, "cat", "-f", r"%s %h\n", topic, accepted=(0, 1, 66)).splitlines()
    return [line.split()[0] for line in lines if "walrus.redrive" not in line]


class Episode:
    def __init__(self, number, directory, counts, program):
        self.program = self.first_program = program
        self.has_trimmed = self.has_removed_letters = False
        self.number, self.directory, self.counts = number, directory, counts
        self.shares_letters = random.random() < 0.5
        self.stages = self.first, self.second = Stage(self, "raw", "clean"), Stage(self, "clean", "rich")
        self.line_count = 0
        self.owed = set()  # by the first stage
        self.cancelled = set()  # the sequences of the copies in its input that a redo has replaced
        self.is_second_stale = False  # its input was redone
        for topic in self.first.source, self.first.target:
            run(WALRUS, "topic", "create", "--retention", "all", topic)
        self.append()
        self.settle()

    def name(self, topic):
        return f"{topic}{self.number}"

    def may_lack_origins(self):
        """A line that has failed under the last release needs its letter, or an input that is whole."""
        return self.first_program != WALRUS and self.has_trimmed and self.has_removed_letters

    # ---- the steps ----

    def append(self):
        lines = [str(self.line_count + n) for n in range(random.randint(1, 6))]
        self.line_count += len(lines)
        self.owed.update(lines)
        run(WALRUS, "produce", self.first.source, input="".join(line + "\n" for line in lines))

    def spoil(self):
        numbers = [str(n) for n in range(self.line_count + 3)]
        random.choice(self.stages).set_bad(*random.sample(numbers, random.randint(0, len(numbers) // 2)))

    def runnable(self):
        return self.first if self.is_second_stale else random.choice(self.stages)

    def run(self):
        self.runnable().run()

    def kill(self):
        stage = self.runnable()
        stage.kill()
        stage.run()

    def redrive(self):
        stage = random.choice(self.stages)
        letters = entries(stage.letters)
        if letters and random.random() < 0.5:
            stage.redrive(random.choice(letters)[0])
        else:
            stage.redrive()

    def redo_first(self):
        """The oldest entry of each line runs. A line without an entry comes back only through a waiting letter."""
        waiting = self.owed - {result.split(".")[0] for result in results(self.first.target)}
        running = set()
        lines = entries(self.first.source)
        if not self.first.redo():
            return
        for sequence, line in lines:
            if line in running:
                self.cancelled.add(sequence)
                self.counts["cancelled copies"] += 1
            elif sequence not in self.cancelled:
                running.add(line)
        self.owed = running | waiting
        self.is_second_stale = True

    def redo_second(self):
        expect(self.second.redo(), "the second stage was refused, although its input is whole")
        self.is_second_stale = False

    def trim(self):
        self.first.run()
        if kept := entries(self.first.source):
            run(WALRUS, "trim", self.first.source, random.choice(kept)[0])
            self.has_trimmed = True

    def remove_letters(self):
        self.has_removed_letters = True
        for stage in self.stages:
            stage.redrive()
        for topic in {stage.letters for stage in self.stages}:
            run(WALRUS, "topic", "rm", topic, accepted=(0, 66))

    def settle(self):
        for stage in self.stages:
            stage.set_bad()
        self.first.redrive()
        self.first.run()
        if self.is_second_stale:
            self.redo_second()
        self.second.redrive()
        self.second.run()
        wanted = self.owed
        for stage in self.stages:
            wanted = sorted(f"{line}.v{stage.version}" for line in wanted)
            found = sorted(results(stage.target))
            expect(found == wanted, f"{stage.target} has {found}, and not {wanted}")

    def check(self):
        for stage in self.stages:
            found = [result.split(".")[0] for result in results(stage.target)]
            expect(len(set(found)) == len(found), f"{stage.target} has a line twice: {found}")

    def play(self):
        weights = {self.append: 3, self.spoil: 4, self.run: 5, self.kill: 1, self.redrive: 5, self.redo_first: 3,
                   self.redo_second: 2, self.trim: 2 * (self.number % 2), self.remove_letters: 1, self.settle: 1}
        if self.program != WALRUS:
            for step in random.choices([self.append, self.spoil, self.run, self.run, self.redrive], k=STEPS):
                step()
            self.program = WALRUS
        for step in [*random.choices(list(weights), list(weights.values()), k=STEPS), self.settle]:
            print(step.__name__, end=" ", flush=True)
            step()
            self.check()
        print()


def redo_without_an_origin(released):
    """The last release has redriven the first of two equal lines, and both its letter and its original are gone."""
    pipe = ["--each-line", "--dead-letter", "letters", "equal", "copied", "sh", "-c"]
    run(released, "produce", "equal", input="good\nsame\n")
    run(released, "pipe", *pipe, "! grep -q same")
    run(released, "produce", "equal", input="same\n")
    run(released, "job", "redrive", "--all", "letters")
    run(released, "pipe", "--changed", *pipe, "cat")
    run(WALRUS, "topic", "rm", "letters")
    run(WALRUS, "trim", "equal", 2)
    before = entries("copied")
    done = subprocess.run([WALRUS, "pipe", "--redo", *pipe, "cat"], capture_output=True, text=True)
    expect(done.returncode == 65 and "group rm pipe:equal:copied" in done.stderr, done.stderr)
    run(WALRUS, "pipe", *pipe, "cat")
    expect(entries("copied") == before, "a refused redo has had an effect")
    run(WALRUS, "topic", "rm", "copied")
    run(WALRUS, "group", "rm", "pipe:equal:copied")
    run(WALRUS, "pipe", *pipe, "cat")
    expect(results("copied") == ["same", "same"], "the way that the refusal names has lost a line")


def redo_after_a_rotation(released):
    """A letter of the last release does not say which rotation has its original."""
    pipe = ["--each-line", "--dead-letter", "unsure", "turned", "sure", "sh", "-c"]
    run(released, "produce", "turned", input="good\nsame\n")
    run(released, "pipe", *pipe, "! grep -q same")
    run(WALRUS, "topic", "rename", "turned", "turned.1")
    run(WALRUS, "produce", "turned", input="new\n")
    done = subprocess.run([WALRUS, "pipe", "--redo", *pipe, "cat"], capture_output=True, text=True)
    expect(done.returncode == 65 and "job cancel unsure 0" in done.stderr, done.stderr)
    run(WALRUS, "job", "cancel", "unsure", 0)
    run(WALRUS, "pipe", "--redo", *pipe, "cat")
    expect(results("sure") == ["good", "same", "new"], "the way that the refusal names has lost a line")


def main():
    print(f"WALRUS_TEST_SEED={SEED}", flush=True)
    random.seed(SEED)
    counts = collections.Counter()
    if not (first_program := released_walrus() if sys.argv[1:] == ["upgrade"] else WALRUS):
        print("skipped: needs the git history")
        sys.exit(77)
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        os.environ["WALRUS_DATA_DIR"] = str(directory / "log")
        if sys.argv[1:] == ["cluster"]:
            cluster = stack.enter_context(Cluster(has_mounts=False))
            cluster.found()
            os.environ["WALRUS_DATA_DIR"] = str(cluster.leader().data)
        if first_program != WALRUS:
            redo_without_an_origin(first_program)
            redo_after_a_rotation(first_program)
        for number in range(EPISODES):
            Episode(number, directory, counts, first_program).play()
    print(dict(counts))
    expect(counts["cancelled copies"] > 0, "no redo has met a redriven line")


if __name__ == "__main__":
    main()
