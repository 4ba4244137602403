#!/usr/bin/env python3
"""Runs the commands of a page of the docs, each block in an empty directory; what a line says that it prints is compared.

pages.py PAGE COUNT      at least COUNT lines must say what they print. WALRUS and WALRUSFS are the programs. Exit code 77 without
                         /dev/fuse or a program that the page needs.
"""
import os
import pathlib
import re
import shutil
import stat
import subprocess
import sys
import tempfile
import time

# What the page reads and no test machine has.
JOURNALCTL = """#!/bin/sh
echo '{"_SYSTEMD_UNIT":"ssh.service","MESSAGE":"Accepted publickey"}'
echo '{"_SYSTEMD_UNIT":"cron.service","MESSAGE":"session opened"}'
"""
ACCESS_LOG = """1.2.3.4 - - [24/Nov/2026:12:00:00 +0000] "GET / HTTP/1.1" 200 512 "-" "curl"
1.2.3.4 - - [24/Nov/2026:12:00:01 +0000] "GET /none HTTP/1.1" 404 12 "-" "curl"
"""


def blocks(page):
    for name, block in re.findall(r"^#+ ([^\n]+)$|^```sh\n(.*?)^```$|^```.*?^```$", page, re.M | re.S):
        if name:
            heading, number = name, 0
        elif block:
            number += 1
            yield f"{heading} ({number})", block


def script_of(block, bin_dir):
    block = block.replace("/var/log/nginx/access.log", f"{bin_dir}/access.log")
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
    mark, found = f"TMPDIR={folder}".encode(), []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            if mark in (process / "environ").read_bytes().split(b"\0"):
                found.append((process / "comm").read_text().strip())
        except OSError:
            pass
    return found


def wait_for_daemons(folder):
    """An unmount returns before the daemon has closed its log, and until then there are files to come. What is left after a minute."""
    until = time.monotonic() + 60
    while (left := still_running(folder)) and time.monotonic() < until:
        time.sleep(0.02)
    return left


def run(name, block, programs):
    with tempfile.TemporaryDirectory() as folder:
        bin_dir, work = pathlib.Path(folder, "bin"), pathlib.Path(folder, "work")
        bin_dir.mkdir()
        work.mkdir()
        for program, path in programs.items():
            (bin_dir / program).symlink_to(path)
        (bin_dir / "journalctl").write_text(JOURNALCTL)
        (bin_dir / "journalctl").chmod(stat.S_IRWXU)
        (bin_dir / "access.log").write_text(ACCESS_LOG)
        environment = {key: value for key, value in os.environ.items() if not key.startswith("WALRUS")}
        environment.update(PATH=f"{bin_dir}:{environment['PATH']}", TMPDIR=folder, LC_ALL="C")
        try:
            done = subprocess.run(["bash", "-c", script_of(block, bin_dir)], cwd=work, env=environment, capture_output=True,
                                  text=True, timeout=100)
            left = os.path.ismount(work / "mnt")
        finally:
            subprocess.run(["fusermount3", "-u", "-z", "-q", work / "mnt"], stderr=subprocess.DEVNULL)
            running = wait_for_daemons(folder)
        if done.returncode != 0:
            return [f"{name}: ended with {done.returncode}: {done.stderr}{done.stdout[-500:]}"]
        return ([f"{name}: leaves a mount"] if left else []) + [f"{name}: {program} does not end" for program in running]


def main():
    programs = {"walrus": os.path.abspath(os.environ["WALRUS"]), "walrusfs": os.path.abspath(os.environ["WALRUSFS"])}
    page = pathlib.Path(sys.argv[1]).read_text()
    missing = [program for program in ("jq", "rsync", "xfs_io", "fusermount3") if program in page and not shutil.which(program)]
    if missing or not os.access("/dev/fuse", os.W_OK):
        print(f"skipped: no {', '.join(missing) or '/dev/fuse'}", file=sys.stderr)
        return 77
    found, count = [], 0
    for name, block in blocks(page):
        found += run(name, block, programs)
        count += block.count("# prints ")
    if count < int(sys.argv[2]):
        found.append(f"only {count} lines say what they print")
    print("\n".join(found) or "ok")
    return 1 if found else 0


sys.exit(main())
