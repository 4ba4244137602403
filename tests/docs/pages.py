#!/usr/bin/env python3
"""Runs the shell examples of a page, each in an empty directory, and compares what a line says that it prints.

The page's transcripts run as one more example. At least COUNT commands must say or show what they print.
WALRUS, WALRUSFS and WALRUS_CLI are the programs. The page gets a
network namespace of its own, so its examples can use fixed ports. Without one, or with --no-servers, the examples that
open a port are left out, and so are those that need a missing program. The others still run. If they pass, the exit
code is then 77, as it is without /dev/fuse.
"""
import argparse
import contextlib
import ctypes
import fcntl
import os
import pathlib
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
import transcripts
from blocks import blocks_of

CLONE_NEWNET, SIOCSIFFLAGS, IFF_UP = 0x40000000, 0x8914, 1
OPENS_A_PORT = re.compile(r"walrus serve|cluster up|metrics=")
TOOLS = ("jq", "rsync", "xfs_io", "fusermount3", "kcat", "openssl", "curl")


def enter_private_network():
    """Takes no mount namespace, because its copies of other tests' mounts would keep their daemons running."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
        return False
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    return True


def needs_of(block, servers):
    """What the example needs and this machine lacks."""
    lacking = [program for program in TOOLS if program in block and not shutil.which(program)]
    if not servers and OPENS_A_PORT.search(block):
        lacking.append("a network namespace and a build with all features")
    return lacking


def script_of(block):
    out, inside = [], False
    for number, line in enumerate(block.splitlines()):
        said = re.match(r"(.*?)\s+# prints (.*)$", line)
        if said and not inside:
            out.append(f"got=$({said.group(1)}); [ \"$got\" = '{said.group(2).rstrip()}' ] || "
                       f"[ \"$got\" = '{said.group(2)}' ] || {{ echo \"line {number + 1} printed: $got\" >&2; exit 1; }}")
        else:
            out.append(line)
        inside = (inside or "<<'SCRIPT'" in line) and line != "SCRIPT"
    return "set -u -o pipefail\ntrap 'echo \"failed: $BASH_COMMAND\" >&2; exit 1' ERR\n" + "\n".join(out) + "\n"


def still_running(folder):
    """Programs that the block started and that run yet: they have the environment that it was given."""
    mark, found = f"TMPDIR={folder}".encode(), {}
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            if mark in (process / "environ").read_bytes().split(b"\0"):
                found[int(process.name)] = (process / "comm").read_text().strip()
        except OSError:
            pass
    return found


def wait_for_daemons(folder):
    """An unmount returns before the daemon has closed its log, and until then there are files to come. What is left after a minute."""
    until = time.monotonic() + 60
    while (left := still_running(folder)) and time.monotonic() < until:
        time.sleep(0.02)
    return left


def mounts_below(folder):
    places = (line.split()[4] for line in pathlib.Path("/proc/self/mountinfo").read_text(errors="replace").splitlines())
    return [place for place in places if place.startswith(f"{os.path.realpath(folder)}/")]


def clean_up(folder):
    """Ends what a failed example has left. A keeper can start another daemon meanwhile."""
    while running := still_running(folder):
        for pid in running:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.02)
    for place in mounts_below(folder):
        subprocess.run(["fusermount3", "-u", "-z", "-q", place])


def run(name, script, programs, judge=lambda output: []):
    with tempfile.TemporaryDirectory() as folder:
        bin_dir, work = pathlib.Path(folder, "bin"), pathlib.Path(folder, "work")
        bin_dir.mkdir()
        work.mkdir()
        for program, path in programs.items():
            (bin_dir / program).symlink_to(path)
        environment = {key: value for key, value in os.environ.items() if not re.match(r"WALRUS(?!_COMPRESS_DELAY$)|.*_PROXY$", key.upper())}
        environment.update(PATH=f"{bin_dir}:{environment['PATH']}", TMPDIR=folder, LC_ALL="C", TZ="UTC")
        output = pathlib.Path(folder, "output")  # a pipe would stay open in a daemon that is left
        try:
            with output.open("w") as file:
                code = subprocess.run(["bash", "-c", script], cwd=work, env=environment, timeout=150,
                                      stdin=subprocess.DEVNULL, stdout=file, stderr=file).returncode
            if wrong := judge(output.read_text(errors="replace")):
                return [f"{name}: {text}" for text in wrong]
            if code != 0:
                return [f"{name}: ended with {code}: {output.read_text(errors='replace')[-2000:]}"]
            found = [f"{name}: {program} does not end" for program in wait_for_daemons(folder).values()]
            return found + [f"{name}: leaves the mount {place}" for place in mounts_below(folder)]
        except subprocess.TimeoutExpired:
            return [f"{name}: does not end: {output.read_text(errors='replace')[-2000:]}"]
        finally:
            clean_up(folder)


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("page", type=pathlib.Path, metavar="PAGE")
    parser.add_argument("count", type=int, metavar="COUNT")
    parser.add_argument("--no-servers", action="store_true", help="leave out the examples that open a port")
    parser.add_argument("--first", type=int, metavar="N", help="run only the first N examples")
    parser.add_argument("--cat", metavar="PROGRAM", help="run PROGRAM under the name cat")
    return parser.parse_args()


def main():
    arguments = parse_arguments()
    variables = {"walrus": "WALRUS", "walrusfs": "WALRUSFS", "walrus-cli": "WALRUS_CLI"}
    programs = {name: os.path.abspath(os.environ[key]) for name, key in variables.items() if key in os.environ}
    blocks = list(blocks_of(arguments.page.read_text()))
    examples = [block for block in blocks if block.runs][:arguments.first]
    steps = transcripts.steps_of(block for block in blocks if block.language == "console" and not arguments.first)
    if not os.access("/dev/fuse", os.W_OK):
        print("skipped: no /dev/fuse", file=sys.stderr)
        return 77
    if arguments.cat:
        if not (cat := shutil.which(arguments.cat)):
            print(f"skipped: no {arguments.cat}", file=sys.stderr)
            return 77
        programs["cat"] = os.path.abspath(cat)
    servers = not arguments.no_servers and enter_private_network()
    found, left_out = [], []
    for number, block in enumerate(examples, 1):
        name = f"example {number} ({block.heading})"
        if lacking := needs_of(block.text, servers):
            left_out.append(f"{name} needs {' and '.join(lacking)}")
        else:
            found += run(name, script_of(block.text), programs)
    if lacking := needs_of(transcripts.script_of(steps), servers):
        left_out.append(f"the transcripts need {' and '.join(lacking)}")
    elif steps:
        found += run("transcript", transcripts.script_of(steps), programs, lambda output: transcripts.differences(steps, output))
    count = sum(block.text.count("# prints ") for block in examples) + sum(step.shows_output() for step in steps)
    if count < arguments.count:
        found.append(f"only {count} commands say what they print")
    if left_out and not found:
        print(f"skipped: {'; '.join(left_out)}", file=sys.stderr)
        return 77
    print("\n".join(found) or "ok")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
