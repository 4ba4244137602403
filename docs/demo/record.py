#!/usr/bin/env python3
"""Records demo.sh as a terminal session (asciicast v2), line by line as it is typed, with what each line prints.

record.py             makes demo.cast, which `asciinema play` shows, and of it demo.svg, the picture in README (by termtosvg, a Debian
                      package). walrusfs and walrus are found in PATH; needs /dev/fuse.
record.py --check     runs the lines and compares what they print with what demo.cast has, and the lines with demo.svg: for the tests
"""
import html
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).parent
KEY_SECONDS, PAUSE_SECONDS = 0.03, 0.9
MARK = "--next--"


def lines():
    return (HERE / "demo.sh").read_text().splitlines()


def run_all():
    """[(line, printed, seconds)], in one shell, in a directory that goes away."""
    with tempfile.TemporaryDirectory() as folder:
        shell = subprocess.Popen(["bash", "--norc"], cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                 stderr=subprocess.STDOUT, text=True, bufsize=1,
                                 env={name: value for name, value in os.environ.items() if not name.startswith("WALRUS")})
        done = []
        for line in lines():
            begun, printed = time.monotonic(), ""
            shell.stdin.write(f"{line}\necho {MARK}\n")
            shell.stdin.flush()
            for out in iter(shell.stdout.readline, ""):
                if out == MARK + "\n":
                    break
                printed += out
            done.append((line, printed, time.monotonic() - begun))
        shell.stdin.close()
        shell.wait()
        subprocess.run(["fusermount3", "-u", "-z", "-q", f"{folder}/mnt"], stderr=subprocess.DEVNULL)
        # An unmount returns while the daemon still writes its last files; it has the directory locked until then.
        subprocess.run(["flock", "--wait", "60", f"{folder}/data", "true"], check=True)
    return done


def record():
    at, events = 0.5, []
    for line, printed, seconds in run_all():
        events.append((at, "$ "))
        for key in line:
            at += KEY_SECONDS
            events.append((at, key))
        at += PAUSE_SECONDS / 3
        events.append((at, "\r\n"))
        at += seconds
        events.append((at, printed.replace("\n", "\r\n")))
        at += PAUSE_SECONDS
    with open(HERE / "demo.cast", "w") as file:
        file.write(json.dumps({"version": 2, "width": 100, "height": 24, "title": "walrus: topics as files"}) + "\n")
        for when, text in events:
            if text:
                file.write(json.dumps([round(when, 3), "o", text]) + "\n")
    subprocess.run(["termtosvg", "render", HERE / "demo.cast", HERE / "demo.svg", "-t", "window_frame", "-m", "100", "-D", "5000"],
                   check=True)


def shown(text):
    """What does not change from run to run."""
    return re.sub(r" +", " ", re.sub(r"^\[\d+\].*\n|\d{4}-\d\d-\d\d\S*", "", text, flags=re.M)).strip()


def check():
    header, *events = (HERE / "demo.cast").read_text().splitlines()
    recorded = "".join(json.loads(event)[2] for event in events).replace("\r\n", "\n")
    now = "".join(f"$ {line}\n{printed}" for line, printed, _ in run_all())
    assert json.loads(header)["version"] == 2
    if shown(now) != shown(recorded):
        sys.exit(f"the recording shows\n{shown(recorded)}\nand now comes\n{shown(now)}")
    picture = html.unescape(re.sub(r"<[^>]*>", "", (HERE / "demo.svg").read_text())).replace("\N{NO-BREAK SPACE}", " ")
    missing = [line for line in lines() if line not in picture]
    if missing:
        sys.exit(f"demo.svg does not show {missing}")


if not os.access("/dev/fuse", os.W_OK):
    print("no /dev/fuse")
    sys.exit(77)
if sys.argv[1:] == ["--check"]:
    check()
else:
    record()
