#!/usr/bin/env python3
"""Records demo.sh as a terminal session (asciicast v2), line by line as it is typed, with what each line prints.

record.py             writes demo.cast, for `asciinema play`, and demo.svg, a still picture of the whole session.
                      It needs /dev/fuse, and walrusfs and walrus in PATH.
record.py --check     runs the lines and compares their output with demo.cast and demo.svg.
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


def picture(session):
    """The picture has no animation, so every viewer shows all of it."""
    rows = []
    for line, printed, _ in session:
        rows += [("#8b949e", line)] if line.startswith("#") else [("#e6edf3", "$ " + line)]
        rows += [("#7ee787", row) for row in printed.splitlines()]
    width, height = 40 + round(8.5 * max(len(row) for _, row in rows)), 30 + 20 * len(rows)
    texts = "".join(f'<text x="20" y="{30 + 20 * number}" fill="{color}">{html.escape(row)}</text>\n'
                    for number, (color, row) in enumerate(rows))
    return (f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
            ' font-family="DejaVu Sans Mono, Menlo, Consolas, monospace" font-size="14" xml:space="preserve">\n'
            f'<rect width="{width}" height="{height}" rx="8" fill="#0d1117"/>\n{texts}</svg>\n')


def record():
    at, events, session = 0.5, [], run_all()
    for line, printed, seconds in session:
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
    (HERE / "demo.svg").write_text(picture(session))


def shown(text):
    """What does not change from run to run."""
    return re.sub(r" +", " ", re.sub(r"^\[\d+\].*\n|\d{4}-\d\d-\d\d\S*", "", text, flags=re.M)).strip()


def check():
    header, *events = (HERE / "demo.cast").read_text().splitlines()
    recorded = "".join(json.loads(event)[2] for event in events).replace("\r\n", "\n")
    session = run_all()
    now = "".join(f"$ {line}\n{printed}" for line, printed, _ in session)
    assert json.loads(header)["version"] == 2
    if shown(now) != shown(recorded):
        sys.exit(f"the recording shows\n{shown(recorded)}\nand now comes\n{shown(now)}")
    if (HERE / "demo.svg").read_text() != picture(session):
        sys.exit("demo.svg is out of date; run record.py")


if not os.access("/dev/fuse", os.W_OK):
    print("no /dev/fuse")
    sys.exit(77)
if sys.argv[1:] == ["--check"]:
    check()
else:
    record()
