#!/usr/bin/env python3
"""Ends the output of tests/run: the slowest tests, the skips, the last output of each failed test, and the counts.

It writes the names of each step's tests that did not fail to build-STEP/passed.txt.
Exit status: 0 if a test ran and nothing failed, else 1.
"""
import argparse
import collections
import json
import pathlib
import re
import sys

SLOWEST = 10
# Meson writes "PROJECT:SUITE / NAME", and its newer versions "SUITE - PROJECT:NAME".
SUITE_PREFIX = re.compile(r"^\S+ (/ |- \w+:)")
# A test that leaves out a part prints such a line. cmocka and unittest do so too, and then exit with 0.
PARTIAL_SKIP = re.compile(r"^(skipped: |\[  SKIPPED \] |OK \(.*skipped=)")
# The skips that --strict allows, as patterns for the test's name and for the reason that it prints.
MAY_SKIP = [
    ("^mount starved threads", "cannot starve"),  # needs two CPUs, SCHED_FIFO and a kernel that preempts itself
    ("^tools bench", "install-packages peers"),
    ("", r"needs Linux \d"),
    ("", "no FUSE-over-io_uring here"),  # needs Linux 6.14
    ("", "skipped: .*git history"),  # a test builds a released commit, which a tarball or a shallow clone lacks
]
# The build without network/ may also skip what needs it.
LOCAL_MAY_SKIP = [("", "built without (clusters|remote)|this build has no walrus serve|a build with all features")]


def output_of(test):
    return [(test.get(stream) or "").splitlines() for stream in ("stdout", "stderr")]


def skip_reasons(test):
    lines = sum(output_of(test), [])
    said = [line for line in lines if PARTIAL_SKIP.match(line)]
    reasons = [line for line in said if line.startswith("skipped: ")] or said
    return list(dict.fromkeys(reasons)) or (lines[-1:] or [""] if test["result"] == "SKIP" else [])


def may_skip(test):
    allowed = MAY_SKIP + (LOCAL_MAY_SKIP if test["build"] == "local" else [])
    return all(any(re.search(name, test["name"]) and re.search(pattern, reason) for name, pattern in allowed)
               for reason in skip_reasons(test))


def verdict(test, strict):
    if test["result"] == "EXPECTEDFAIL":
        return "known"
    if test["result"] not in ("OK", "SKIP"):
        return "failed"
    if not skip_reasons(test):
        return "passed"
    return "skipped" if not strict or may_skip(test) else "failed"


def lines_of(path):
    return path.read_text(errors="replace").split("\n") if path.exists() else []


def results_of(build):
    """The tests that ran. One more failure stands for a build that failed, or for chosen tests that did not run."""
    directory = pathlib.Path(f"build-{build}")
    chosen = list(filter(None, lines_of(directory / "chosen.txt")))
    tests = [json.loads(line) for log in directory.glob("meson-logs/testlog*.json") for line in lines_of(log) if line]
    if not (directory / "chosen.txt").exists():
        tests.append({"name": "no test ran", "result": "FAIL", "duration": 0})
    elif len(tests) < len(chosen):
        tests.append({"name": f"only {len(tests)} of {len(chosen)} tests ran", "result": "FAIL", "duration": 0})
    return [{**test, "build": build, "name": SUITE_PREFIX.sub("", test["name"])} for test in tests]


def registered(builds):
    """The suites of each test that one of the builds has, whether it ran or not."""
    descriptions = (pathlib.Path(f"build-{build}/meson-info/intro-tests.json") for build in builds)
    return {test["name"]: [suite.split(":")[-1] for suite in test["suite"]]
            for path in descriptions if path.exists() for test in json.loads(path.read_text())}


def never_chosen(builds):
    """A failure for the tests that no step ran, such as one for ASan that only the plain build has."""
    chosen = {name for build in builds for name in lines_of(pathlib.Path(f"build-{build}/chosen.txt"))}
    names = "\n".join(sorted(set(registered(builds)) - chosen))
    failure = {"name": "no step ran these tests", "build": "all", "result": "FAIL", "duration": 0, "stdout": names}
    return [failure] if names else []


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--strict", action="store_true", help="fail a skip that is not in MAY_SKIP")
    parser.add_argument("--complete", action="store_true", help="fail if a registered test did not run")
    parser.add_argument("--note", action="append", default=[], help="a line to print before the counts")
    parser.add_argument("builds", nargs="+")
    arguments = parser.parse_args()
    tests = [test for build in arguments.builds for test in results_of(build)]
    tests += never_chosen(arguments.builds) if arguments.complete else []
    by_verdict = collections.defaultdict(list)
    for test in tests:
        by_verdict[verdict(test, arguments.strict)].append(test)
    for build in arguments.builds:
        names = (test["name"] for test in tests if test["build"] == build and test not in by_verdict["failed"])
        pathlib.Path(f"build-{build}/passed.txt").write_text("".join(f"{name}\n" for name in names))

    print("== the slowest tests")
    for test in sorted(tests, key=lambda test: -(test["duration"] or 0))[:SLOWEST]:
        print(f"{test['duration'] or 0:7.1f} s  {test['build']:8} {test['name']}")
    for test in by_verdict["skipped"]:
        print(f"== SKIP in {test['build']}: {test['name']}: {'; '.join(skip_reasons(test))[:300]}")
    # Often only the end of a long run is kept, so the failures are repeated here.
    for test in by_verdict["failed"]:
        print(f"== {test['result']} in {test['build']}: {test['name']}")
        if test["result"] == "UNEXPECTEDPASS":
            print("   This known bug did not show. If it is fixed, move its test out of tests/known_bugs.")
        elif test["result"] in ("OK", "SKIP"):
            print(f"   --strict does not allow this: {'; '.join(skip_reasons(test))[:300]}")
        for lines in output_of(test):
            for line in lines[-30:]:
                print("  ", line[:300])
    if known := sum("known-bug" in suites for suites in registered(arguments.builds).values()):
        print(f"known bugs: {known}; the tests of {len(by_verdict['known'])} ran, and failed as expected")
    for note in arguments.note:
        print(note)
    print(", ".join(f"{len(by_verdict[word])} {word}" for word in ("passed", "failed", "skipped")))
    return 0 if (by_verdict["passed"] or by_verdict["known"]) and not by_verdict["failed"] else 1


sys.exit(main())
