"""Running walrus and other programs, and what they need of the machine. WALRUS names the program."""
import atexit
import functools
import glob
import os
import pathlib
import random
import signal
import socket
import subprocess
import sys
import unittest

from support.checks import PATIENCE_SECONDS

WALRUS = os.environ.get("WALRUS", "walrus")
if os.sep in WALRUS:
    WALRUS = os.path.abspath(WALRUS)  # some tests run it in another directory
SEED = int(os.environ.get("WALRUS_TEST_SEED") or random.getrandbits(32))


def run(*command, accepted=(0,), **options):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=PATIENCE_SECONDS,
                          **options)
    if done.returncode not in accepted:
        raise RuntimeError(f"{' '.join(map(str, command))}: {done.stderr.strip()}")
    return done.stdout


def is_running(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except OSError:
        return False


def reserve_port(at_end=atexit.register):
    """A bound socket keeps the port from everyone except a server that also asks to reuse it.

    at_end() gets the function that releases the port.
    """
    holder = socket.socket()
    at_end(holder.close)
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder.getsockname()[1]


def can_unshare(kind):
    return subprocess.run(["unshare", kind, "true"], stderr=subprocess.DEVNULL).returncode == 0


@functools.cache
def faketime_library():
    """The path of libfaketime for programs with threads, or None. It would hide timed waits from TSan."""
    if "visible_close" in os.environ.get("LD_PRELOAD", ""):
        return None
    patterns = (f"/usr/{folder}/faketime/libfaketimeMT.so.1" for folder in ("lib/*", "lib*", "local/lib"))
    return next((path for pattern in patterns for path in glob.glob(pattern)), None)


def run_tests(needs_fuse=True):
    """The main function of a file of unit tests. It seeds the module `random`, and prints the reason of each skip."""
    if needs_fuse and not os.access("/dev/fuse", os.W_OK):
        print(f"skipped: {WALRUS} cannot mount here")
        sys.exit(77)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the clusters are cleaned up
    print(f"WALRUS_TEST_SEED={SEED}", flush=True)
    random.seed(SEED)
    result = unittest.main(warnings="ignore", exit=False).result
    for reason in dict.fromkeys(reason for _, reason in result.skipped):
        print(f"skipped: {reason}")
    if not result.wasSuccessful():
        sys.exit(1)
    sys.exit(77 if len(result.skipped) >= result.testsRun else 0)


def noise(size):
    """A line of so many bytes and a newline. The packer cannot shrink it, so it takes that much disk space."""
    return random.randbytes(size).replace(b"\n", b" ") + b"\n"


def numbered(prefix, count):
    return "".join(f"{prefix}-{number:03}\n" for number in range(count))
