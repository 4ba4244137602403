"""Runs an advised command as a user would, and checks that it tells something and takes nothing."""
import json
import os
import pathlib
import re
import subprocess

from support.checks import PATIENCE_SECONDS, expect
from support.programs import WALRUS

DOCS = pathlib.Path(__file__).resolve().parents[3] / "docs"


def advised_by_alerts():
    """The arguments of each command that an alert names."""
    rules = (DOCS / "prometheus/walrus.rules.yml").read_text()
    expect(not re.search(r"summary: .*(Run|with) walrus", rules), "an alert has a command without quotes")
    return sorted(set(re.findall(r"'walrus ([^']*)'", rules)))


def on_terminal(command):
    """The command must name its log, so it runs in another directory and with a wrong default."""
    environment = {"PATH": f"{os.path.dirname(WALRUS)}:{os.environ['PATH']}", "WALRUS_DATA_DIR": "x",
                   "SHELL": "/bin/bash"}
    return subprocess.run(["script", "-qec", command, "/dev/null"], cwd="/", env=os.environ | environment,
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace", check=False,
                          timeout=PATIENCE_SECONDS)


def unfinished(program):
    """The entries of each topic, and the lag of each group there."""
    lines = on_terminal(f"{program} topic ls --json").stdout.splitlines()
    return {topic["topic"]: (topic["first_sequence"], {group["group"]: group["lag"] for group in topic["groups"]})
            for topic in (json.loads(line) for line in lines if line.startswith("{"))}


def paste(command, program=None, may_fail=False):
    """Returns the output. With the `program` of a log at rest, it also checks that no entry is gone or finished."""
    before = program and unfinished(program)
    done = on_terminal(command)
    expect(done.returncode == 0 or may_fail, f"{command}: {done.stdout}")
    expect(done.stdout.strip(), f"{command} prints nothing")
    expect(before == (program and unfinished(program)), f"{command} has taken entries")
    return done.stdout
