#!/usr/bin/env python3
"""Checks that a set-up behaves like one local log. WALRUS names the program, and the test needs root.

A run consists of episodes. Each begins with an empty log, and has a seed of its own: that of the run, plus its number.
With --tour, the fixed steps of tour.py come first. With WALRUS_TEST_PACKS=1, the tested side packs every block at
once, and the reference after the default delay.
"""
import argparse
import collections
import contextlib
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import signal
import sys
import tempfile
import time

from support.checks import PATIENCE_SECONDS, Finding
from support.programs import can_unshare

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster" / "faults"))

import tour  # noqa: E402
from pair import Pair  # noqa: E402
from plan import DISTURBANCES, EVENTS, KINDS, ORPHANS, PLAIN_TOPICS, SUCCESS, Plan, Step  # noqa: E402
from rules import Difference, demand, has_failed  # noqa: E402
from setups import SETUPS  # noqa: E402
from users import USERS  # noqa: E402
from waiting_letters import Parted  # noqa: E402

LOOK_INTERVAL = 100
# Kinds that a failure often needs none of.
FAMILIES = [("read", "peek", "cat", "list_names", "describe", "kafka", "wait"), (*EVENTS, "retention", "full_disk"),
            ("open_file", "put", "get", "answer", "close", "expire", "kill_user", ORPHANS),
            ("append", "batch", "produce"), ("drain", "nonblock", "seek", "consume"), ("chmod", "chown")]
Failure = collections.namedtuple("Failure", "sign text steps")


def give_up(*_):
    raise Finding("a step hangs")


def interrupt(*_):
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # a second signal would stop the cleaning up
    raise KeyboardInterrupt


class Runner:
    """Keeps a pair of sides for as long as it can be emptied."""

    def __init__(self, setup, patience_seconds):
        self.setup, self.patience_seconds = setup, patience_seconds
        self.pair = None
        self.has_differed = False
        self.made, self.succeeded, self.seconds, self.accepted = (collections.Counter() for _ in range(4))

    def close(self):
        if pair := self.pair:
            self.pair = None
            self.accepted += pair.accepted
            pair.stack.close()

    def prepare(self):
        if self.pair and not self.pair.tested.is_spent:
            try:
                self.pair.patience_seconds = self.patience_seconds
                return self.timed("(emptying)", self.pair.empty)
            except (Finding, OSError, RuntimeError) as error:
                if not self.has_differed:
                    raise
                print(f"starting anew, because the log cannot be emptied: {error}")
        self.close()
        self.pair, self.has_differed = Pair(self.setup, self.patience_seconds), False
        with contextlib.ExitStack() as after_failure:
            after_failure.push(self.pair.stack)  # the sides then print their nodes' messages
            self.timed("(starting)", self.pair.start)
            after_failure.pop_all()
        self.pair.empty()

    def timed(self, name, function, *arguments):
        start = time.monotonic()
        signal.alarm(3 * PATIENCE_SECONDS)
        try:
            return function(*arguments)
        finally:
            signal.alarm(0)
            self.made[name] += 1
            self.seconds[name] += time.monotonic() - start

    def play(self, steps, witness=contextlib.nullcontext):
        """Returns a Failure, or None. Each step is made inside the context witness(step)."""
        self.prepare()
        done = []
        try:
            for step in steps:
                done.append(step)
                name = f"{step.kind} during {step.during}" if step.during else step.kind
                with witness(step):
                    result = self.timed(name, self.pair.perform, step)
                    self.succeeded[name] += not has_failed(result)
                    demand(step.gives in (None, result) or step.gives == SUCCESS and not has_failed(result),
                           f"{step.kind} has a wrong result on both sides", f"{result!r} instead of {step.gives!r}")
                if len(done) % LOOK_INTERVAL == 0 or len(done) == len(steps) or step.during or step.kind in EVENTS:
                    self.timed("(looking)", self.pair.look)
        except Parted:
            pass
        except Difference as difference:
            self.has_differed = True
            self.pair.tested.is_spent |= bool(done[-1].during)
            self.pair.forget_files()
            return Failure(difference.sign, str(difference), done)
        except (Finding, OSError, RuntimeError) as error:
            self.pair.tested.is_spent = True
            ends = [re.findall(r"(?m)^(?!noted ).+", node.messages())[-4:] for node in self.pair.tested.nodes]
            sign = f"{done[-1].kind} fails"
            return Failure(sign, "\n    ".join([f"{sign}: {type(error).__name__} {error}", *sum(ends, [])]), done)
        return None

    def shorten(self, failure, seconds):
        """Leaves out whole kinds of steps, and then ever smaller runs, while the same failure remains."""
        def try_without(unwanted):
            nonlocal failure
            steps = [step for index, step in enumerate(failure.steps[:-1]) if not unwanted(index, step)]
            steps.append(failure.steps[-1])
            if time.monotonic() < end and len(steps) < len(failure.steps):
                if (again := self.play(steps)) and again.sign == failure.sign:
                    failure = again

        end = time.monotonic() + seconds
        patience_seconds, self.patience_seconds = self.patience_seconds, min(self.patience_seconds, 3)
        for kinds in FAMILIES:
            try_without(lambda _, step: step.kind in kinds)
        try_without(lambda _, step: step.during)
        for name in PLAIN_TOPICS + ["parts"]:
            try_without(lambda _, step: re.search(rf'["/n]{name}["/\\]', json.dumps(step.arguments)))
        try_without(lambda _, step: step.call in ("command", "text_request"))
        size = len(failure.steps) // 2
        while size and time.monotonic() < end:
            for stop in range(len(failure.steps) - 1, 0, -size):
                try_without(lambda index, _: stop - size <= index < stop)
            size //= 2
        self.patience_seconds = patience_seconds
        return failure

    def step_count(self):
        return sum(count for name, count in self.made.items() if not name.startswith("("))

    def print_figures(self):
        print(f"{'step':28}{'made':>7}{'succeeded':>10}{'seconds':>9}")
        for name, seconds in self.seconds.most_common():
            print(f"{name:28}{self.made[name]:7}{self.succeeded[name]:10}{seconds:9.1f}")
        for difference, count in self.accepted.items():
            print(f"accepted {count} times: {difference}")


def report(failure, setup, seed, options):
    folder = pathlib.Path(os.environ.get("WALRUS_TEST_KEEP", tempfile.gettempdir()))
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / f"equivalence-{setup}-{seed}.steps"
    path.write_text("".join(json.dumps(step) + "\n" for step in failure.steps))
    print(f"FAILED on {setup} with seed {seed}: {failure.text}\n  after {len(failure.steps)} steps, which end with:")
    for step in failure.steps[-options.show:]:
        during = f"   (during a {step.during})" if step.during else ""
        print(f"    {step.user}: {step.call} {json.dumps(step.arguments)[1:-1][:200]}{during}")
    print(f"  these steps again: {__file__} {setup} --replay {path}")
    if seed == "tour":
        return
    without = f" --without {','.join(options.without)}" if options.without else ""
    print(f"  the whole episode: {__file__} {setup} --seed {seed} --steps {options.episode}"
          f" --episode {options.episode} --slow {options.slow}{without}")


def run_setup(setup, options, witness_of):
    """Returns the number of failures."""
    runner, signs, start = Runner(setup, PATIENCE_SECONDS), collections.Counter(), time.monotonic()
    try:
        if options.tour and (failure := runner.play(steps := tour.steps(setup), witness_of(runner, steps))):
            report(failure, setup, "tour", options)
            return 1
        step_limit = runner.step_count() + options.steps
        for seed in itertools.count(options.seed) if options.steps else ():
            if options.replay:
                steps = [Step(*json.loads(line)) for line in options.replay.read_text().splitlines()]
            else:
                steps = Plan(seed, setup, options.without, options.slow).steps(options.episode)
            if failure := runner.play(steps):
                signs[failure.sign] += 1
                if signs[failure.sign] == 1:
                    print(f"seed {seed}: {failure.sign}")
                    report(runner.shorten(failure, options.shorten), setup, seed, options)
                else:
                    print(f"seed {seed}, again: {failure.text}")
            elif options.figures:
                print(f"seed {seed}: equal, after {time.monotonic() - start:.0f} s")
            if options.replay or (failure and not options.keep_going) or runner.step_count() >= step_limit:
                break
    finally:
        runner.close()
    if options.figures:
        runner.print_figures()
    print(f"{setup}: {runner.step_count()} steps in {time.monotonic() - start:.0f} s, {signs.total()} failures")
    return signs.total()


def require_machine():
    if os.geteuid() != 0 or not os.access("/dev/fuse", os.W_OK) or not can_unshare("--mount"):
        print("skipped: the test needs root, /dev/fuse and the right to mount")
        sys.exit(77)
    if "TMPDIR" not in os.environ and os.path.isdir("/dev/shm") and shutil.disk_usage("/dev/shm").free > 2 << 30:
        tempfile.tempdir = "/dev/shm"
    signal.signal(signal.SIGTERM, interrupt)
    signal.signal(signal.SIGALRM, give_up)
    sys.stdout.reconfigure(line_buffering=True)


def main(arguments=None, witness_of=lambda runner, steps: contextlib.nullcontext):
    """witness_of() gives the witness of the tour."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("setups", nargs="*", metavar="SETUP", help=f"{', '.join(SETUPS)} (default: all)")
    parser.add_argument("--seed", type=int, default=os.environ.get("WALRUS_TEST_SEED", random.randrange(1 << 30)))
    parser.add_argument("--tour", action="store_true", help="begin with steps in which each kind must succeed")
    parser.add_argument("--steps", type=int, default=2000, help="for each set-up")
    parser.add_argument("--episode", type=int, default=400, help="steps of an episode")
    parser.add_argument("--slow", type=float, default=1.0, help="factor for the share of events and other slow steps")
    parser.add_argument("--without", action="append", default=[], metavar="NAME,...",
                        help="leave out kinds of steps, events or disturbances of plan.py, users, KIND@USER or orphans")
    parser.add_argument("--keep-going", action="store_true", help="after a failure, go on with the next episode")
    parser.add_argument("--shorten", type=float, default=60, metavar="SECONDS", help="time to shorten a failure")
    parser.add_argument("--show", type=int, default=30, metavar="STEPS", help="the most steps to print")
    parser.add_argument("--replay", type=pathlib.Path, metavar="FILE", help="make the steps that a failure has saved")
    parser.add_argument("--figures", action="store_true", help="print the count and time of each kind of step")
    options = parser.parse_args(arguments)
    if unknown := set(options.setups) - set(SETUPS):
        parser.error(f"unknown set-up {unknown.pop()}")
    options.without = [name for names in options.without for name in names.split(",")]
    parts = {part for name in options.without for part in name.split("@")}
    if unknown := parts - {*KINDS, *EVENTS, *DISTURBANCES, *USERS, ORPHANS}:
        parser.error(f"cannot leave out {unknown.pop()}")
    require_machine()
    print(f"seed {options.seed}")
    sys.exit(1 if sum(run_setup(setup, options, witness_of) for setup in options.setups or SETUPS) else 0)


if __name__ == "__main__":
    main()
