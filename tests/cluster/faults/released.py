#!/usr/bin/env python3
"""The programs of the released versions with a cluster, built from the git history.

    released.py [VERSION]...   builds them ahead of the tests; by default all versions

WALRUS_TEST_RELEASED may name a finished build directory of 0.2.1, and WALRUS_TEST_RELEASED_0_2_2 and so on those of the
later versions. Otherwise the build is kept in build-releases, at the top of the tree.
"""
import fcntl
import os
import pathlib
import shutil
import subprocess
import sys
import unittest

RELEASES = {"0.2.1": ("be0dd80", "WALRUS_TEST_RELEASED"), "0.2.2": ("047bfb3a", "WALRUS_TEST_RELEASED_0_2_2"),
            "0.2.3": ("0cc4f60a", "WALRUS_TEST_RELEASED_0_2_3"), "0.2.4": ("e0a24877", "WALRUS_TEST_RELEASED_0_2_4"),
            "0.2.5": ("a802b989", "WALRUS_TEST_RELEASED_0_2_5"), "0.2.6": ("c201f7a6", "WALRUS_TEST_RELEASED_0_2_6")}
LAST_VERSION = list(RELEASES)[-1]
SOURCE = pathlib.Path(__file__).resolve().parents[3]
TARGETS = ("fs/walrusfs", "tools/walrus", "tools/client/walrus-cli")
OPTIONS = ("-Doptimization=0", "-Ddebug=false", "-Dwerror=false", "-Dtests=false", "-Dexamples=false",
           "-Dman=disabled", "-Dtop=disabled", "-Dcluster=enabled")


def archive_of(commit):
    """None in a tarball or a shallow clone. Any other failure is an error, or the tests would be skipped unnoticed."""
    git = ["git", "-C", SOURCE]
    if not (SOURCE / ".git").exists():
        return None
    is_shallow = subprocess.check_output([*git, "rev-parse", "--is-shallow-repository"]) == b"true\n"
    done = subprocess.run([*git, "archive", commit], stdout=subprocess.PIPE, check=not is_shallow)
    return done.stdout if done.returncode == 0 else None


def build(archive, folder):
    """Starts afresh, because a test may have been killed in the middle of an earlier build."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    # Tests may run meanwhile. Ninja would start more jobs than there are processors, and MALLOC_PERTURB_ slows gcc.
    environment = {name: value for name, value in os.environ.items() if name not in ("MALLOC_PERTURB_", "LD_PRELOAD")}
    jobs = len(os.sched_getaffinity(0))
    for command in ["meson", "setup", "build", *OPTIONS], ["ninja", "--quiet", f"-j{jobs}", "-C", "build", *TARGETS]:
        done = subprocess.run(command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True)
        if done.returncode != 0:
            raise RuntimeError(f"cannot build {folder.name}: {done.stdout[-4000:]}")
    (folder / "complete").touch()


def released_walrus(version="0.2.1"):
    """The path of the released `walrus`, or None."""
    commit, variable = RELEASES[version]
    if ready := os.environ.get(variable):
        return os.path.join(ready, "tools", "walrus")
    folder = SOURCE / "build-releases" / commit
    if not (folder / "complete").exists():
        folder.parent.mkdir(exist_ok=True)
        # All versions share the lock, so only one compiles at a time.
        with open(folder.with_name("lock"), "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (folder / "complete").exists():
                if not (archive := archive_of(commit)):
                    return None
                build(archive, folder)
    return str(folder / "build" / "tools" / "walrus")


def require_release(version):
    """Like released_walrus(), but skips the test if there is none."""
    if not (program := released_walrus(version)):
        raise unittest.SkipTest(f"needs the git history, or {RELEASES[version][1]}")
    return program


if __name__ == "__main__":
    for name in sys.argv[1:] or RELEASES:
        print(f"{name}: {released_walrus(name) or 'not in the git history'}", flush=True)
