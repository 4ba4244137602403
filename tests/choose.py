#!/usr/bin/env python3
"""Chooses the tests for the steps of tests/run, from meson's description of each step's build.

It writes their names to build-STEP/chosen.txt, in the order in which to start them, and what ninja must build for them
to files.txt. It prints the argument of tools/install-packages that they need. README.md explains the suites.
Exit status: 1 if a test is registered wrongly, 64 if a folder or a name selects no test.
"""
import argparse
import fnmatch
import json
import os
import pathlib
import sys

TOP = pathlib.Path(__file__).resolve().parents[1]
# Each test has exactly one of these suites. It gives the step that runs the test in --all.
KINDS = {"unit": "asan", "programs": "asan", "plain": "plain", "lint": "lint"}
# The folders of tests/ that test each source folder. A folder without a row uses that of its parent.
FOLDERS = {
    "engine/api": "engine library",
    "engine/base": "engine/base",
    "engine/format": "engine/format format fuzz",
    "engine/include": "library",
    "engine/io": "engine/io engine/sweeps",
    "engine/store/backup": "engine/backup",
    "engine/store/block": "engine/pack engine/read engine/retain engine/write",
    "engine/store/check": "engine/check fault",
    "engine/store/claims": "engine/consume property",
    "engine/store/consume": "engine/consume engine/reference property",
    "engine/store/files": "engine/files engine/sweeps",
    "engine/store/jobs": "engine/jobs engine/consume property",
    "engine/store/log": "engine/log crash",
    "engine/store/pack": "engine/pack",
    "engine/store/queue": "engine/consume property",
    "engine/store/read": "engine/read engine/reference",
    "engine/store/retain": "engine/pack engine/retain fault/full_disk",
    "engine/store/state": "engine/log engine/topic",
    "engine/store/topic": "engine/topic property",
    "engine/store/write": "engine/write engine/reference crash",
    "service/base": "service/base service/text",
    "service/consumer": "service/consumer service/conformance",
    "service/control": "service/control fs/control",
    "service/core": "service/core service/conformance service/released",
    "service/host": "service/base fs/process",
    "service/jobs": "service/conformance fs/queue guards",
    "service/mounted": "service/control fs/control",
    "service/net": "network/tcp network/gateway",
    "service/parse": "service/text fuzz",
    "service/partitions": "service/consumer service/conformance",
    "service/report": "service/text service/core tools/cmd fs/status",
    "service/request": "service/control service/released guards",
    "service/rules": "service/core service/conformance",
    "network/cluster": "cluster network/replica network/shards simulation",
    "network/kafka": "network/kafka network/kafka_groups",
    "network/remote": "network/client network/gateway network/router",
    "network/tcp": "network/tcp",
    "fs/cache": "fs/cache fs/views",
    "fs/callers": "fs/callers fs/queue fs/rename fs/everyday guards",
    "fs/consuming": "fs/queue fs/surroundings guards",
    "fs/daemon": "fs/process fs/control fs/surroundings soak",
    "fs/helpers": "fs/process fs/surroundings",
    "fs/inotify": "fs/views fs/surroundings",
    "fs/jobs": "fs/queue fs/line guards",
    "fs/line": "fs/line fs/views",
    "fs/ops": "fs/ops fs/views fs/cache fs/rename fs/everyday guards",
    "fs/process": "fs/process fs/surroundings",
    "fs/remote": "network/client",
    "fs/revive": "fs/process guards",
    "fs/state": "fs/state fs/views fs/cache fs/everyday guards",
    "fs/status": "fs/status",
    "fs/transport": "fs/transport",
    "fs/views": "fs/views fs/line fs/queue fs/rename fs/everyday guards",
    "tools/bench": "tools/bench",
    "tools/cli": "tools/cli",
    "tools/client": "tools/cli network/tcp",
    "tools/cmd": "tools/cmd",
    "tools/completion": "tools/cmd",
    "tools/consume": "tools/queue",
    "tools/copy": "tools/copy",
    "tools/grep": "tools/grep",
    "tools/import": "tools/import",
    "tools/packaging": "packaging",
    "tools/pipe": "tools/queue",
    "tools/queue": "tools/queue",
    "tools/report": "tools/cmd tools/grep fs/status",
    "tools/server": "tools/cmd cluster/mount",
    "tools/trace": "library",
    "tools/worker": "tools/queue",
    "debian": "packaging",
    "docs": "docs structure",
    "examples": "library docs fs/queue",
}


def suites_of(test):
    return {suite.split(":")[-1] for suite in test["suite"]}


def is_fixed(test):
    return suites_of(test).isdisjoint({"extra", "slow"})


def is_within(path, folder):
    return f"{path}/".startswith(f"{folder}/")


def load(directory):
    """The build's tests. Each gains "files", which ninja must build for it, and "folder", where its code is."""
    def read(name):
        return json.loads(pathlib.Path(directory, f"meson-info/intro-{name}.json").read_text())

    targets = {target["id"]: target for target in read("targets")}
    first_sources = {target["filename"][0]: source for target in targets.values()
                     for source in target["target_sources"][0].get("sources", [])[:1]}
    installed = [name for name, target in targets.items() if target["installed"]]
    by_file = {target["filename"][0]: name for name, target in targets.items()}
    tests = read("tests")
    for test in tests:
        # The programs find each other, and a test may name a file only in its environment.
        needed = test["depends"] + [by_file.get(word) for word in [*test["cmd"], *test["env"].values()]]
        needed += [] if "unit" in suites_of(test) else installed
        test["files"] = [os.path.relpath(file, directory) for name in needed if name in targets
                         for file in targets[name]["filename"]]
        words = (os.path.normpath(os.path.join(TOP, directory, word)) for word in test["cmd"])
        paths = [first_sources.get(word, word) for word in words]
        # A program without sources of its own counts for the folder that defines it.
        paths += [targets[name]["defined_in"] for name in test["depends"] if name in targets]
        folders = (os.path.relpath(os.path.dirname(path), TOP) for path in paths)
        test["folder"] = next((folder for folder in folders if is_within(folder, "tests")
                               and folder != "tests/support"), "tests/support")
    return tests


def mistakes(tests):
    """What would keep a test from running, or let it disturb others."""
    seen = set()
    for test in tests:
        name, suites = test["name"], suites_of(test)
        if len(suites & set(KINDS)) != 1:
            yield f"{name}: it must be in exactly one of the suites {', '.join(KINDS)}"
        if "WALRUS_TEST_ALONE" in test["env"] and (test["is_parallel"] or "slow" not in suites):
            yield f"{name}: it changes the whole machine, so it needs is_parallel: false and the suite slow"
        if name in seen:
            yield f"{name}: two tests have this name"
        seen.add(name)


def test_folders(folder):
    if is_within(folder, "tests"):
        return [folder]
    rows = [row for row in FOLDERS if is_within(row, folder)] or [row for row in FOLDERS if is_within(folder, row)]
    return [f"tests/{name}" for row in rows for name in FOLDERS[row].split()]


def is_folder(word):
    return (TOP / word).is_dir()


def matching(tests, word, everything):
    if is_folder(word):
        folders = test_folders(os.path.relpath(TOP / word, TOP))
        found = [test for test in tests if any(is_within(test["folder"], folder) for folder in folders)]
        return [test for test in found if everything or "slow" not in suites_of(test)]
    return [test for test in tests if test["name"] == word or fnmatch.fnmatchcase(test["name"], word)]


def runs_in(step, test, everything, is_named):
    suites = suites_of(test)
    if step == "local":
        return "lint" not in suites
    if step == "tsan":
        return "threads" in suites
    if everything or step == "lint" or "lint" in suites:
        return any(KINDS.get(suite) == step for suite in suites)
    return step == "plain" or "unit" in suites or (is_named and "programs" in suites)


def place_in_order(test):
    """Tests that wait long come first, so that the run does not end with idle processors. Lone tests come last."""
    return not test["is_parallel"], "unit" in suites_of(test), -test["timeout"], test["name"]


def choose(tests, step, everything, words):
    """`words` are folders and names of tests. Without them, the choice is the fixed list, or else every test."""
    if words:
        chosen = {test["name"]: test for word in words for test in matching(tests, word, everything)
                  if runs_in(step, test, everything, not is_folder(word))}.values()
    else:
        chosen = [test for test in tests if runs_in(step, test, everything, False) and (everything or is_fixed(test))]
    return sorted(chosen, key=place_in_order)


def refusal(builds, word, everything):
    """Why a folder or a name selects no test, or None."""
    if any(choose(tests, step, everything, [word]) for step, tests in builds.items()):
        return None
    if any(matching(tests, word, everything) for tests in builds.values()):
        return f"no test of '{word}' runs in {' or '.join(builds)}; --only chooses another step"
    if any(matching(tests, word, True) for tests in builds.values()):
        return f"'{word}' has only slow tests; add --all"
    return f"'{word}' is neither a folder with tests nor the name of a test"


def write_lines(path, lines):
    path.write_text("".join(f"{line}\n" for line in dict.fromkeys(lines)))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--step", action="append", required=True, choices=("plain", "asan", "tsan", "lint", "local"))
    parser.add_argument("words", nargs="*", metavar="FOLDER|NAME")
    arguments = parser.parse_args()
    builds = {step: load(TOP / f"build-{step}") for step in arguments.step}
    if wrong := sorted({mistake for tests in builds.values() for mistake in mistakes(tests)}):
        sys.exit("\n".join(wrong))
    for word in arguments.words:
        if reason := refusal(builds, word, arguments.all):
            print(f"tests/run: {reason}", file=sys.stderr)
            sys.exit(os.EX_USAGE)
    only_fixed = True
    for step, tests in builds.items():
        chosen = choose(tests, step, arguments.all, arguments.words)
        write_lines(TOP / f"build-{step}/chosen.txt", (test["name"] for test in chosen))
        write_lines(TOP / f"build-{step}/files.txt", (file for test in chosen for file in test["files"]))
        only_fixed &= all(map(is_fixed, chosen))
    print("all-tests" if not only_fixed else "lint" if "lint" in builds else "test")


if __name__ == "__main__":
    main()
