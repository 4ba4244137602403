#!/usr/bin/env python3
"""Chooses tests for tests/run from meson's description of a build directory.

choose.py tests BUILD [SEED]      the tests of a build, in the order in which to start them
choose.py targets BUILD [SEED]    the files that those tests need
choose.py unknown BUILD           the tests that no build runs

BUILD is a key of SUITES, and its directory is build-BUILD. With a seed, the choice is a sample of the repetitive tests.
"""
import collections
import hashlib
import json
import math
import os
import re
import sys

# Each property is tested in the build that shows most, and not everything three times.
SUITES = {
    "release": {"structure", "library", "crash", "format", "model", "long"},
    "asan": {"unit", "property", "fault", "tools", "fs", "asan", "cluster"},
    "tsan": {"threads", "fs"},
    "checks": {"lint", "packaging"},
    "quick": {"quick"},
}
BY_HAND = {"sweeps", "campaign", "by-hand"}

# One backend and one transport, without the tests that mostly wait or that repeat others with more data.
QUICK_SUITES = {"structure", "unit", "fs", "tools"}
NOT_QUICK_SUITES = {"on-fd", "on-fd-no-uring", "on-mmap", "cluster"}
NOT_QUICK_TESTS = {"mount waiting", "mount writers", "tools locked", "tools random arguments"}

# A sample has this share of each family of twins and controls, and at least one test of it.
SHARE = 1 / 4
# Of the tests that both sanitizers would run in the same form, TSan runs this share and ASan the others.
TSAN_SHARE = 1 / 3
# Of the tests of these suites, the sanitizers run this share. The release build, which is twice as fast, runs the
# others unless they take turns.
SANITIZED_SHARES = {"fs": 1 / 3, "cluster": 1 / 10, "asan": 1 / 10, "tools": 1 / 10, "fault": 1 / 6,
                    "unit+on-fd": 1 / 6, "unit+on-memory": 1 / 6, "slow-unit": 1 / 6}
# These unit tests repeat a few steps thousands of times. They count as the suite slow-unit.
SLOW_UNIT_TESTS = {"backup run", "catalog tail", "memory disk", "point merge", "points with packs",
                   "cluster raft interleavings"}
# In the release build, the tests whose names match take turns. The first pattern that matches gives the share.
TURNS = {
    # The simulation and the unit tests cover shards and recoveries in every run.
    r"^(cluster )?shards ": 1 / 3,
    r"^cluster recovery": 1 / 3,
    # These repeat a test in another set-up.
    r"( remotely|, (remote|cluster)| on a cluster| (on|with) shards)$": 1 / 3,
    r"^mount memory, ": 1 / 2,
    r"^tools bench": 1 / 2,
    r"^recovery with io_uring_": 1 / 2,
    # These are short forms of campaigns.
    r"^cluster (faults|stored|stored with Kafka|all clocks)$": 1 / 4,
    r"^(block log|disk errors|quota|interrupted repairs|model with jitter|torn tail on memory)$": 1 / 3,
    r"^mount (both ways|revive_remote|revive_remote_campaign|transport)$": 1 / 4,
    r"^equivalence (cluster|server|past differences)$": 1 / 3,
    r"^(system calls|allocations|faults), some$": 1 / 3,
    # These start servers, which costs much time for each check.
    r"^(tools )?cluster (?!simulation|upgrade|raft |(Kafka )?history checker)": 1 / 4,
    r"^(kafka|gateway) ": 1 / 3,
    r"^remote outage ": 1 / 3,
    # These try one thing with every command.
    r"^tools (json pages|random arguments|terminal|completion|locked)": 1 / 3,
    # These are the simulation's controls.
    r"^cluster simulation (repeats|finds the split)$": 1 / 2,
}
TWIN = re.compile(r" on (fd-no-uring|mmap)$")
CONTROL = re.compile(r"^(.*), control, ")
VARIANT = re.compile(r" (on (fd|fd-no-uring|mmap|memory)|through io_uring)$")


def suites_of(test):
    suites = {suite.split(":")[-1] for suite in test["suite"]}
    if test["name"] in SLOW_UNIT_TESTS:
        suites.add("slow-unit")
    slow = suites & NOT_QUICK_SUITES or test["name"] in NOT_QUICK_TESTS or test["name"].endswith("through io_uring")
    return suites | {"quick"} if suites & QUICK_SUITES and not slow else suites


def shuffled_families(tests, family_of, seed):
    """The names of the tests that have a family, by family. Each list is in an order that the seed decides."""
    families = collections.defaultdict(list)
    for test in sorted(tests, key=lambda test: hashlib.sha256(f"{seed} {test['name']}".encode()).digest()):
        if family := family_of(test):
            families[family].append(test["name"])
    return families.values()


def twin_or_control(test):
    """A twin repeats a test on a backend that differs in a few lines. A control shows that a rig can fail."""
    match = TWIN.search(test["name"]) or CONTROL.search(test["name"])
    return match and match[1]


def turn_pattern(name):
    return next((pattern for pattern in TURNS if re.search(pattern, name)), None)


def out_of_turn(tests, seed):
    """The names that a sample leaves for a run with another seed."""
    return {name for family in shuffled_families(tests, lambda test: turn_pattern(test["name"]), seed)
            for name in family[math.ceil(len(family) * TURNS[turn_pattern(family[0])]):]}


def body_under_both_sanitizers(test):
    suites = suites_of(test)
    return suites & SUITES["asan"] and suites & SUITES["tsan"] and VARIANT.sub("", test["name"])


def repeats(tests, seed):
    """The tests with one form that run under both sanitizers, as two families: those of clusters, and the others."""
    alone = {family[0] for family in shuffled_families(tests, body_under_both_sanitizers, seed) if len(family) == 1}
    return shuffled_families([test for test in tests if test["name"] in alone],
                             lambda test: "cluster" if test["name"].startswith("cluster ") else "other", seed)


def suite_with_share(test):
    """The key of SANITIZED_SHARES that fits, or None. Tests of threads always keep their sanitizer."""
    suites = suites_of(test)
    fits = [name for name in SANITIZED_SHARES if suites.issuperset(name.split("+"))]
    return fits[0] if fits and "threads" not in suites else None


def unsanitized(tests, seed):
    """The names that a sample moves from the sanitizers to the release build."""
    shares = {test["name"]: SANITIZED_SHARES.get(suite_with_share(test)) for test in tests}
    return {name for family in shuffled_families(tests, suite_with_share, seed)
            for name in family[math.ceil(len(family) * shares[family[0]]):]}


def left_out(tests, build, seed):
    """The names that a sample does not run in this build."""
    names = set()
    if build == "release":
        for family in shuffled_families(tests, twin_or_control, seed):
            names.update(family[math.ceil(len(family) * SHARE):])
    elif build in ("asan", "tsan"):
        # The variants of one test are dealt out in turn: each still runs, and the test meets both sanitizers.
        for family in shuffled_families(tests, body_under_both_sanitizers, seed):
            if len(family) > 1:
                names.update(family[build == "asan"::2])
        for family in repeats(tests, seed):
            count = math.ceil(len(family) * TSAN_SHARE)
            names.update(family[count:] if build == "tsan" else family[:count])
    return names


def place_in_order(test):
    """Tests that wait long come first, so that the run does not end with idle processors. Lone tests come last."""
    name = test["name"]
    return not test["is_parallel"], not name.startswith("cluster "), not name.startswith(("mount ", "tools ")), \
        -test["timeout"], name


def choose(tests, build, seed=None):
    own = [test for test in tests if suites_of(test) & SUITES[build]]
    names = {test["name"] for test in own}
    if seed is not None:
        moved = unsanitized(tests, seed)
        if build in ("asan", "tsan"):
            names -= moved
        names -= left_out([test for test in own if test["name"] in names], build, seed)
        if build == "release":
            names |= moved
            names -= out_of_turn([test for test in tests if test["name"] in names], seed)
    return sorted((test for test in tests if test["name"] in names), key=place_in_order)


def main(what, build, seed=None):
    directory = f"build-{build}"

    def load(name):
        with open(f"{directory}/meson-info/intro-{name}.json") as file:
            return json.load(file)

    if what == "unknown":
        lines = [test["name"] for test in load("tests") if suites_of(test).isdisjoint(BY_HAND.union(*SUITES.values()))]
    elif what == "targets":
        files = {target["id"]: target["filename"] for target in load("targets")}
        lines = [os.path.relpath(file, directory) for test in choose(load("tests"), build, seed)
                 for target in test["depends"] for file in files.get(target, [])]
    else:
        lines = [test["name"] for test in choose(load("tests"), build, seed)]
    for line in dict.fromkeys(lines):
        print(line)


if __name__ == "__main__":
    main(*sys.argv[1:])
