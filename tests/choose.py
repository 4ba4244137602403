#!/usr/bin/env python3
"""Chooses tests for tests/run from meson's description of a build directory.

choose.py tests|targets DIRECTORY SUITE...    the tests of these suites, or the files that they need, one on each line
choose.py unknown DIRECTORY SUITE...          the tests that are in none of these suites

The suite "quick" stands for the choice of `tests/run --quick`.
"""
import json
import os
import sys

# One backend and one transport, without the tests that mostly wait or that repeat others with more data.
QUICK_SUITES = {"structure", "unit", "fs", "tools"}
NOT_QUICK_SUITES = {"on-fd", "on-fd-no-uring", "on-mmap", "cluster"}
NOT_QUICK_TESTS = {"mount waiting", "mount writers", "tools locked", "tools random arguments"}


def suites_of(test):
    suites = {suite.split(":")[-1] for suite in test["suite"]}
    slow = suites & NOT_QUICK_SUITES or test["name"] in NOT_QUICK_TESTS or test["name"].endswith("through io_uring")
    return suites | {"quick"} if suites & QUICK_SUITES and not slow else suites


def main(what, directory, *wanted):
    def load(name):
        with open(f"{directory}/meson-info/intro-{name}.json") as file:
            return json.load(file)

    tests = [test for test in load("tests") if suites_of(test).isdisjoint(wanted) == (what == "unknown")]
    if what == "targets":
        files = {target["id"]: target["filename"] for target in load("targets")}
        lines = {os.path.relpath(file, directory)
                 for test in tests for target in test["depends"] for file in files.get(target, [])}
    else:
        lines = {test["name"] for test in tests}
    for line in sorted(lines):
        print(line)


if __name__ == "__main__":
    main(*sys.argv[1:])
