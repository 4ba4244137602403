#!/usr/bin/env python3
"""The dashboard asks for what `walrus metrics` prints, and the recipe of docs/monitoring.md gives that to Prometheus.

monitoring.py DASHBOARD PAGE      WALRUS is the program
"""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

WALRUS = os.path.abspath(os.environ["WALRUS"])
NAME = re.compile(r"\bwalrus_\w+")
UNITS = {"short", "s", "ops", "bytes", "Bps"}


def expression_problem(text):
    """What Prometheus would not parse, as far as brackets and quotes go."""
    bare, open_brackets = re.sub(r'"[^"]*"', "", text), []
    if '"' in bare:
        return "a quote is not closed"
    for character in bare:
        if character in "([{":
            open_brackets.append({"(": ")", "[": "]", "{": "}"}[character])
        elif character in ")]}" and (not open_brackets or open_brackets.pop() != character):
            return f"'{character}' closes nothing"
    return "a bracket is not closed" if open_brackets else None if NAME.search(text) else "no metric"


def check_dashboard(dashboard, printed):
    """`printed`: metric -> the labels that its lines have."""
    found, places = [], set()
    variables = {one["name"] for one in dashboard["templating"]["list"]}
    ids = [panel["id"] for panel in dashboard["panels"]]
    if len(set(ids)) != len(ids) or len(ids) < 10:
        found.append(f"ids of panels: {ids}")
    texts = [one["query"] for one in dashboard["templating"]["list"] if one["type"] == "query"]
    for panel in dashboard["panels"]:
        at = panel["gridPos"]
        cells = {(x, y) for x in range(at["x"], at["x"] + at["w"]) for y in range(at["y"], at["y"] + at["h"])}
        if places & cells or at["x"] + at["w"] > 24:
            found.append(f"'{panel['title']}' lies on another panel, or over the edge")
        places |= cells
        if panel["fieldConfig"]["defaults"]["unit"] not in UNITS or panel["type"] not in ("stat", "timeseries") or not panel["targets"]:
            found.append(f"'{panel['title']}': unit, type or targets")
        for target in panel["targets"]:
            problem = expression_problem(target["expr"])
            if problem:
                found.append(f"'{panel['title']}': {problem}: {target['expr']}")
            texts.append(target["expr"])
    for text in texts:
        found += [f"{name} is not printed: {text}" for name in NAME.findall(text) if name not in printed]
        found += [f"${name} is no variable: {text}" for name in re.findall(r"\$(\w+)", text)
                  if name not in variables and name != "__rate_interval"]
        for name, labels in re.findall(r"(walrus_\w+)\{([^}]*)\}", text):
            for label in re.findall(r"(\w+)=~", labels):
                if label != "instance" and label not in printed.get(name, ()):
                    found.append(f"{name} has no label {label}: {text}")
    return found


def metrics_of(text):
    """Name -> labels; every line must be one of the format."""
    found = {}
    for line in text.splitlines():
        if line.startswith(("# HELP ", "# TYPE ")):
            continue
        match = re.fullmatch(r'(\w+)(?:\{((?:\w+="(?:[^"\\]|\\.)*",?)*)\})? [0-9.]+', line)
        if not match:
            sys.exit(f"no line of the text format: {line!r}")
        found.setdefault(match[1], set()).update(re.findall(r'(\w+)="', match[2] or ""))
    return found


def main():
    dashboard = json.loads(pathlib.Path(sys.argv[1]).read_text())
    page = pathlib.Path(sys.argv[2]).read_text()
    recipes = re.findall(r"^```sh\n(.*?)^```", page, re.M | re.S)
    found = []
    with tempfile.TemporaryDirectory() as folder:
        os.makedirs(f"{folder}/bin")
        os.symlink(WALRUS, f"{folder}/bin/walrus")
        environment = {name: value for name, value in os.environ.items() if not name.startswith("WALRUS")}
        environment["PATH"] = f"{folder}/bin:{environment['PATH']}"

        def run(command, **more):
            return subprocess.run(command, cwd=folder, env=environment, check=True, capture_output=True, text=True, **more).stdout

        run(["walrus", "-D", "data", "produce", "a \"quoted\\ topic"], input="1\n2\n")
        run(["walrus", "-D", "data", "consume", "-n", "1", "a \"quoted\\ topic"])
        printed = metrics_of(run(["walrus", "-D", "data", "metrics"]))
        found += check_dashboard(dashboard, printed)
        # The check can fail: each of these is a dashboard with a mistake.
        for mistake in ('"expr": "sum(walrus_sync_failure_total)', '"expr": "sum(walrus_syncs_total', '"expr": "walrus_syncs_total{topic=~\\"$topic\\"}',
                        '"expr": "walrus_syncs_total{instance=~\\"$machine\\"}'):
            wrong = json.loads(json.dumps(dashboard))
            wrong["panels"][0]["targets"][0].update(json.loads("{" + mistake + '"}'))
            if not check_dashboard(wrong, printed):
                found.append(f"not noticed: {mistake}")
        run(["bash", "-euc", recipes[-1]])
        if metrics_of(pathlib.Path(folder, "walrus.prom").read_text()).keys() != printed.keys():
            found.append("the textfile has other metrics")
    print("\n".join(found) or "ok")
    return bool(found)


sys.exit(main())
