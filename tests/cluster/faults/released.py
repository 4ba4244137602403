"""The programs of the last release whose clusters have no levels, built from the git history.

WALRUS_TEST_RELEASED may name a finished build directory of that commit. Otherwise the build is kept below
WALRUS_TEST_BUILD, or the current directory.
"""
import fcntl
import os
import pathlib
import subprocess

COMMIT = "be0dd80"
SOURCE = pathlib.Path(__file__).resolve().parents[3]
TARGETS = ("fs/walrusfs", "tools/walrus", "tools/client/walrus-cli")
OPTIONS = ("-Doptimization=0", "-Ddebug=false", "-Dwerror=false", "-Dtests=false", "-Dexamples=false",
           "-Dman=disabled", "-Dtop=disabled", "-Dcluster=enabled")


def build(folder):
    """Returns False if the history lacks the commit."""
    try:
        archive = subprocess.run(["git", "-C", SOURCE, "archive", COMMIT], capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return False
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    if not (folder / "build" / "build.ninja").exists():
        subprocess.run(["meson", "setup", "build", *OPTIONS], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    subprocess.run(["ninja", "--quiet", "-C", folder / "build", *TARGETS], check=True)
    return True


def released_walrus():
    """The path of the released `walrus`, or None."""
    if ready := os.environ.get("WALRUS_TEST_RELEASED"):
        return os.path.join(ready, "tools", "walrus")
    folder = pathlib.Path(os.environ.get("WALRUS_TEST_BUILD", ".")).resolve() / f"released-{COMMIT}"
    folder.mkdir(exist_ok=True)
    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists() and not build(folder):
            return None
        (folder / "complete").touch()
    return str(folder / "build" / "tools" / "walrus")
