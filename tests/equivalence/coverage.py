#!/usr/bin/env python3
"""Fails if an operation or a setting of the source has no step: coverage.py [NOTING_WALRUSFS]

Without an argument, it compares the source with the tables of claims.py and plan.py. With the daemon that names its
operations, it also makes random steps until it has seen each claim come true.
"""
import collections
import itertools
import os
import pathlib
import re
import shutil
import sys
import tempfile

import claims
import plan

ROOT = pathlib.Path(__file__).resolve().parents[2]
SETTINGS = {"topic": plan.TOPIC_SETTINGS, "group": plan.GROUP_SETTINGS, "log": plan.LOG_SETTINGS}
SETTING_STEPS = {"configure": "topic", "group_config": "group", "log_setting": "log"}
EPISODES_MAX = 40


def source(folder, name):
    path, = (ROOT / folder).rglob(name)
    return path.read_text()


def operations():
    """The name of each operation, by its family and number."""
    text = source("service/core", "mutation.h") + source("service/core", "query.h")
    found = {(family, number): f"{family}_{name}"
             for family, name, number in re.findall(r"^ +(MUTATION|QUERY)_(\w+) = (\d+),", text, re.MULTILINE)}
    unnumbered = set(re.findall(r"^ +((?:MUTATION|QUERY)_\w+),", text, re.MULTILINE))
    assert found and not unnumbered, f"cannot read the numbers of the operations: {unnumbered}"
    return found


def names_of_rules(file):
    """The rows of a table in service/rules that users can set."""
    rows = re.findall(r'(?s)\.name = "([\w-]+)",.*?\.type = RULE_(\w+),', source("service", file))
    return {name for name, kind in rows if kind != "PRIVATE"}


def settings():
    daemon = "".join(path.read_text() for path in ROOT.glob("fs/**/*.c"))
    return {
        "topic": names_of_rules("topic_rules.c"),
        "group": names_of_rules("group_rules.c") |
        set(re.findall(r'\.opposite = "([\w-]+)"', source("service", "group_rules.c"))),
        "log": set(re.split(r", | and ", re.search(r"The log stores (.*?) for later mounts", daemon)[1]))}


def check_tables():
    """Yields each complaint."""
    known = set(operations().values())
    claimed = {name for steps in claims.STEPS.values() for names in steps.values() for name in names}
    for name in sorted(known - claimed - set(claims.WITHOUT_STEP)):
        yield f"{name} has no step: add one to plan.py, and name it in claims.py"
    for name in sorted((claimed | set(claims.WITHOUT_STEP)) - known):
        yield f"claims.py names {name}, which is no operation"
    for kind in sorted({kind for steps in claims.STEPS.values() for kind in steps} - {*plan.KINDS, *plan.EVENTS}):
        yield f"claims.py names {kind}, which is no kind of step"
    for owner, names in settings().items():
        for name in sorted(names ^ set(SETTINGS[owner])):
            yield f"only one of the source and plan.py has the setting {name} of a {owner}"


class Witness:
    """Reads what the daemons have noted during each step."""

    def __init__(self, runner):
        self.runner, self.names = runner, operations()
        self.offsets = collections.Counter()
        self.seen = collections.defaultdict(set)
        self.unseen = {(kind, name) for kind, names in claims.STEPS[runner.setup].items() for name in names}
        if runner.setup == "server":
            self.unseen |= {(kind, name) for kind, table in SETTING_STEPS.items() for name in SETTINGS[table]}

    def noted(self):
        names = set()
        for log in (log for side in self.runner.pair.sides for log in side.root.glob("log-*")):
            with open(log, errors="replace") as file:
                file.seek(self.offsets[log])
                names |= {self.names.get(key) for key in re.findall(r"noted (\w+) (\d+)\n", file.read())}
                self.offsets[log] = file.tell()
        return names

    def after_step(self, step, has_succeeded):
        self.seen[step.kind] |= self.noted()
        if has_succeeded:
            self.seen[step.kind] |= set(re.findall(r"([\w-]+)=", str(step.arguments)))
        self.unseen -= {(step.kind, name) for name in self.seen[step.kind]}


def check_claims(daemon, folder):
    """Differences are the business of run.py. Here they only end an episode."""
    walrus = pathlib.Path(shutil.which(os.environ.get("WALRUS", "walrus")))
    for name in ("tools", "fs"):
        (folder / name).mkdir()
    (folder / "fs/walrusfs").symlink_to(os.path.abspath(daemon))
    (folder / "tools/client").symlink_to(walrus.resolve().parent / "client")
    os.environ["WALRUS"] = shutil.copy(walrus, folder / "tools")
    import run  # after WALRUS is set

    run.require_machine()
    for setup in claims.STEPS:
        runner = run.Runner(setup, moment_seconds=10)
        witness = Witness(runner)
        runner.before_step, runner.after_step = witness.noted, witness.after_step
        try:
            for seed in itertools.takewhile(lambda _: witness.unseen, range(EPISODES_MAX)):
                episode = plan.Plan(seed, setup, without=[*plan.DISTURBANCES, "guest", plan.ORPHANS])
                episode.prefer({kind for kind, _ in witness.unseen})
                runner.play(episode.steps(150))
                print(f"{setup}, seed {seed}: {len(witness.unseen)} claims are left")
        finally:
            runner.close()
        for kind, name in sorted(witness.unseen):
            others = [other for other, names in witness.seen.items() if name in names]
            yield f"no step of the kind {kind} has caused {name}; these have: {others}"


def main(daemon=None):
    complaints = list(check_tables())
    if daemon:
        with tempfile.TemporaryDirectory(dir=os.path.dirname(daemon)) as folder:  # where programs may run
            complaints += check_claims(daemon, pathlib.Path(folder).resolve())
    print(*complaints or ["every operation and setting has a step"], sep="\n")
    sys.exit(1 if complaints else 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
