#!/usr/bin/env python3
"""Breaks the engine on purpose, one guarantee at a time, and looks whether the tests notice.

    tests/controls/run.py [--backend NAME] [--build DIRECTORY] [NAME...]      default: all of broken.py, on memory

A copy of the sources is built in DIRECTORY (default: a temporary one). For each entry of broken.py the text is changed, the tests
it names are built and run, and every test function it names must fail, and the crash explorer or a fuzzer's kept inputs find something where the entry says so;
then the text is put back. At the end stands which functions of those test programs were never seen to fail. Exit status 1: something
broken was not noticed, or a change no longer fits the sources. Takes minutes; not part of CI.
"""
import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
sys.path.insert(0, HERE)
from broken import BROKEN  # noqa: E402


def copy_sources(where):
    files = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, check=True).stdout.decode()
    for name in filter(None, files.split("\0")):
        target = os.path.join(where, name)
        os.makedirs(os.path.dirname(target), exist_ok=True)
        # Not the time of the original: a file that differs must be newer than what was built from it.
        if not os.path.exists(target) or open(os.path.join(ROOT, name), "rb").read() != open(target, "rb").read():
            shutil.copyfile(os.path.join(ROOT, name), target)
            shutil.copymode(os.path.join(ROOT, name), target)


def build(where, programs, with_explorer, fuzzers):
    directory = os.path.join(where, "build")
    if not os.path.exists(os.path.join(directory, "build.ninja")):
        subprocess.run(["meson", "setup", directory, "--buildtype=debugoptimized", "-Dmount=false", "-Dwerror=false"],
                       cwd=where, capture_output=True, check=True)
    targets = ["tests/engine/test_" + program for program in programs] + with_explorer * ["tests/crash/crash_explorer"]
    targets += ["tests/fuzz/fuzz_" + fuzzer for fuzzer in fuzzers]
    done = subprocess.run(["ninja", "-C", directory] + targets, capture_output=True, text=True)
    if done.returncode != 0:
        print(done.stdout[-3000:])
    return done.returncode == 0


def run(where, program, backend):
    """The test functions that failed, and those that passed."""
    environment = dict(os.environ, WALRUS_TEST_BACKEND=backend)
    command = [os.path.join(where, "build/tests/engine/test_" + program)]
    try:
        done = subprocess.run(command, env=environment, capture_output=True, text=True, errors="replace", timeout=90)
        output = done.stdout + done.stderr
    except subprocess.TimeoutExpired as late:
        output = ((late.stdout or b"") + (late.stderr or b"")).decode(errors="replace")
    started, passed, skipped = (set(re.findall(rf"^\[{what}\] (\w+)$", output, re.M))
                                for what in (" RUN      ", "       OK ", "  SKIPPED "))
    return started - passed - skipped, passed  # also what it died or hung in


def explorer_finds(where, states):
    """What the crash explorer finds within so many states, or nothing."""
    done = subprocess.run([os.path.join(where, "build/tests/crash/crash_explorer"), "--states", str(states), "--seed", "1"],
                          capture_output=True, text=True)
    finding = re.search("^FINDING.*", done.stdout + done.stderr, re.M)
    return finding[0] if finding else f"it ended with {done.returncode}" if done.returncode else ""


def fuzzer_finds(where, fuzzer):
    """What the inputs that were kept for it find, or nothing."""
    done = subprocess.run([os.path.join(where, "build/tests/fuzz/fuzz_" + fuzzer), os.path.join(where, "tests/fuzz/corpus", fuzzer)],
                          capture_output=True, text=True, errors="replace")
    return done.returncode and (done.stderr.strip() or f"it ended with {done.returncode}")


def change(path, old, new):
    text = open(path).read()
    if text.count(old) != 1:
        return None
    open(path, "w").write(text.replace(old, new))
    return text


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--backend", default="memory")
    parser.add_argument("--build", help="kept for the next time")
    parser.add_argument("names", nargs="*")
    arguments = parser.parse_args()
    where = arguments.build or tempfile.mkdtemp(prefix="walrus-controls-")
    copy_sources(where)
    seen_failing, all_tests, troubles = set(), set(), []

    entries = [entry for entry in BROKEN if not arguments.names or entry["name"] in arguments.names]
    programs = sorted({test.split(".")[0] for entry in entries for test in entry.get("noticed_by", [])})
    fuzzers = [entry["fuzzer"] for entry in entries if "fuzzer" in entry]
    most_states = max(entry.get("explorer", 0) for entry in entries)
    if not build(where, programs, most_states > 0, fuzzers):
        return 1
    finding = explorer_finds(where, most_states) if most_states else ""
    if finding:
        troubles.append(f"the crash explorer finds something without anything broken: {finding}")
    troubles += [f"the fuzzer {fuzzer} finds something without anything broken: {finding}"
                 for fuzzer in fuzzers if (finding := fuzzer_finds(where, fuzzer))]
    for program in programs:
        failed, passed = run(where, program, arguments.backend)
        all_tests |= {program + "." + name for name in passed}
        if failed:
            troubles.append(f"{program} fails without anything broken: {sorted(failed)}")
    for entry in entries:
        path = os.path.join(where, entry["file"])
        before = change(path, entry["old"], entry["new"])
        if before is None:
            troubles.append(f"{entry['name']}: the change no longer fits {entry['file']}")
            continue
        wanted = set(entry.get("noticed_by", []))
        programs = sorted({test.split(".")[0] for test in wanted})
        if not build(where, programs, "explorer" in entry, [entry["fuzzer"]] if "fuzzer" in entry else []):
            troubles.append(f"{entry['name']}: does not build")
        else:
            noticed = {program + "." + name for program in programs for name in run(where, program, arguments.backend)[0]}
            seen_failing |= noticed
            missed = sorted(wanted - noticed)
            finding = explorer_finds(where, entry["explorer"]) if "explorer" in entry else ""
            if "explorer" in entry and not finding:
                missed.append("the crash explorer")
            if "fuzzer" in entry:
                finding = fuzzer_finds(where, entry["fuzzer"])
                missed += [] if finding else ["the fuzzer " + entry["fuzzer"]]
            by = f"by the fuzzer {entry['fuzzer']}" if "fuzzer" in entry else f"by {len(noticed)}"
            print(f"{'NOT NOTICED' if missed else 'noticed':12} {entry['name']:32} {', '.join(missed) or by}",
                  flush=True)
            if finding:
                print(f"{'':12} {'':32} {finding}", flush=True)
            others = sorted(noticed - wanted)
            if others:
                print(f"{'':12} {'':32} also: {', '.join(others)}", flush=True)
            if missed:
                troubles.append(f"{entry['name']}: not noticed by {', '.join(missed)}")
        open(path, "w").write(before)
    never = sorted(all_tests - seen_failing)
    print(f"{len(entries)} changes, {len(seen_failing)} test functions seen to fail, {len(never)} not"
          + (": " + ", ".join(never) if never else ""))
    for trouble in troubles:
        print("TROUBLE:", trouble)
    if not arguments.build:
        shutil.rmtree(where)
    return 1 if troubles else 0


if __name__ == "__main__":
    sys.exit(main())
