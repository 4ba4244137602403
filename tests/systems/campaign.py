#!/usr/bin/python3
"""Runs the README's examples and the mount's tests on other systems, and ends with a line of counts.

  debian-12, debian-13, debian-sid   the mount's tests in a tree of that suite, built there, on this machine's kernel
  cats                               the tests of reading, with the cat of GNU 9.11, busybox and uutils
  linux-6.1, linux-6.12              the tests that depend on the kernel, under qemu, in the tree of Debian 12 and 13

Each Debian and each kernel also runs the README's examples with all four cats. A part that cannot run is a failure,
and so is a skip that tests/summary.py does not list.

It needs root, a Debian mirror, `tools/install-packages systems` and micromamba. The trees and their builds stay in the
cache directory, so a second run downloads nothing. Delete a tree there to get the newest packages of its suite.
"""
import argparse
import collections
import fcntl
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time

sys.dont_write_bytecode = True
from debian import TOP, Cache, Failure, add_cache_options  # noqa: E402
from machines import ENVIRONMENT  # noqa: E402
from trees import BUILD, CATS, SOURCES, Tree  # noqa: E402

sys.path.append(str(TOP / "tests"))
from choose import place_in_order, suites_of  # noqa: E402

# tests/fs/lib.sh holds this lock while it changes a setting of the kernel, which all trees share.
URING_LOCK = pathlib.Path("/tmp/walrusfs-test.uring.lock")

README_TESTS = [f"README with the cat {cat}" for cat in CATS]
# These read every kind of file in the mount with cat.
CAT_TESTS = ["mount " + name for name in (
    "ack", "batch", "config", "consume", "cursor", "damage", "figures", "groups", "jobs", "ordered", "overtaken",
    "peek", "poll", "trim", "views", "write")]
# Emulation is too slow for all tests. These rely on what differs between kernels: the caches of pages, names and
# attributes, the locks of an inode, poll, notifications, the mount calls, and the sandbox.
KERNEL_TESTS = ["remote outage dead", "remote late close"] + ["mount " + name for name in (
    "append_only", "attributes", "confined", "containers", "damage", "locks", "open files, local", "page cache", "peek",
    "poll", "read_only_views", "restart_state", "revive", "shared inode", "told")]
TOO_SLOW = ["mount first_steps, 512 connections"]


def mount_tests(tests):
    """Those of tests/fs, and the outages under a remote mount."""
    return [name for name, test in tests.items() if name not in TOO_SLOW
            and ("outage" in suites_of(test) or any("/tests/fs/" in word for word in test["cmd"]))]


# `choose` gets the tests by name, and returns names. `kernel` None is this machine's, and `cat` None is the tree's.
Run = collections.namedtuple("Run", "part name suite kernel cat choose")
RUNS = [
    *(Run(f"debian-{name}", f"debian-{name}", suite, None, None, lambda tests: README_TESTS + mount_tests(tests))
      for name, suite in (("12", "bookworm"), ("13", "trixie"), ("sid", "sid"))),
    # The uutils of Debian 12 and 13 take any failed read for the end of the file, so the test of damage needs sid's.
    *(Run("cats", f"cat-{cat}", suite, None, cat, lambda _: CAT_TESTS)
      for cat, suite in (("gnu-9.11", "bookworm"), ("busybox", "bookworm"), ("uutils", "sid"))),
    *(Run(f"linux-{kernel}", f"linux-{kernel}", suite, kernel, None, lambda _: README_TESTS + KERNEL_TESTS)
      for kernel, suite in (("6.1", "bookworm"), ("6.12", "trixie"))),
]


class Campaign:
    def __init__(self, options):
        self.options, self.started = options, time.monotonic()
        self.cache = Cache(options.cache, options.mirror)
        self.results = self.cache.directory / "results"
        self.notes = []

    def say(self, text):
        print(f"== {text} (at {time.monotonic() - self.started:.0f} s)", flush=True)

    def choose(self, run, tests):
        names = run.choose(tests)
        if unknown := set(names) - set(tests):
            raise Failure(f"{run.name}: the build has no test named {', '.join(sorted(unknown))}")
        return sorted((tests[name] for name in names if re.search(self.options.tests, name)), key=place_in_order)

    def prepare(self, suite, runs):
        """Builds in the suite's tree. Returns the tests of each run."""
        self.say(f"building in {suite}")
        tree = Tree(self.cache, self.cache.tree(suite))
        tests = {test["name"]: test for test in tree.configure()}
        chosen = {run: self.choose(run, tests) for run in runs}
        tree.build([test for some in chosen.values() for test in some])
        self.notes.append(f"{suite}: {tree.versions()}")
        return chosen

    def execute(self, run, tests):
        """Leaves the files by which tests/summary.py judges a build."""
        self.say(f"{run.name}: {len(tests)} tests")
        tree, results = Tree(self.cache, self.cache.tree(run.suite)), self.results / f"build-{run.name}"
        (results / "meson-logs").mkdir(parents=True)
        (results / "chosen.txt").write_text("".join(f"{test['name']}\n" for test in tests))
        # Under emulation, a cluster does not start in time beside other tests.
        processes, patience = (1, 10) if run.kernel else (6, 3)
        # Meson takes what is before a colon for a project's name.
        script = shlex.join(["meson", "test", "-C", BUILD, "--no-rebuild", f"--num-processes={processes}",
                             "--print-errorlogs", f"--timeout-multiplier={patience}",
                             f"--logbase={results}/meson-logs/testlog", f"--wrapper={SOURCES}/tests/isolate",
                             *(f":{test['name']}" for test in tests)])
        if run.kernel:
            script = f"WALRUS_TEST_PATIENCE=300 {script}"
        if run.cat:
            script = f"PATH=/opt/cats/{run.cat}:$PATH {script}"
        if run.kernel:
            mirror = ["--mirror", self.cache.mirror] if self.cache.mirror else []
            command = [pathlib.Path(__file__).with_name("guest.py"), "--cache", self.cache.directory, *mirror,
                       "--root", tree.root, "--share", results, "--timeout=3600", run.kernel, "sh", "-c", script]
        else:
            command = tree.command(script, shares=[results, URING_LOCK])
        seed = {key: value for key, value in os.environ.items() if key == "WALRUS_TEST_SEED"}
        subprocess.run(command, env=ENVIRONMENT | seed, stdin=subprocess.DEVNULL, check=False)

    def run(self):
        runs = [run for run in RUNS if not self.options.only or run.part in self.options.only]
        shutil.rmtree(self.results, ignore_errors=True)
        self.results.mkdir()
        URING_LOCK.touch()
        chosen = {}
        for suite in dict.fromkeys(run.suite for run in runs):
            try:
                chosen |= self.prepare(suite, [run for run in runs if run.suite == suite])
            except Failure as failure:
                print(f"FAILED in {suite}: {failure}", flush=True)
        # --tests may leave a run without tests. A run whose build has failed stays, and counts as a failure.
        runs = [run for run in runs if chosen.get(run) != []] or runs
        for run in runs:
            if chosen.get(run):
                self.execute(run, chosen[run])
        self.notes.append(f"took {time.monotonic() - self.started:.0f} s; the logs are in {self.results}")
        return subprocess.run([sys.executable, TOP / "tests/summary.py", "--strict",
                               *(f"--note={note}" for note in self.notes), *(run.name for run in runs)],
                              cwd=self.results, check=False).returncode


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", choices=dict.fromkeys(run.part for run in RUNS), metavar="PART",
                        help="run only this part; may be repeated")
    parser.add_argument("--tests", type=re.compile, default="", metavar="PATTERN",
                        help="run only the tests whose names match this regular expression")
    add_cache_options(parser)
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.exit(os.EX_NOPERM, "campaign.py: needs root, to create and enter the trees\n")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    campaign = Campaign(options)
    with open(campaign.cache.directory / "campaign.lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            parser.exit(os.EX_TEMPFAIL, f"campaign.py: another campaign uses {options.cache}; wait, or use --cache\n")
        return campaign.run()


if __name__ == "__main__":
    sys.exit(main())
