#!/usr/bin/env python3
"""Checks that docs/internals/mount.md names modules and tests that exist, and every kind of caller.

usage: page.py BUILD
"""
import fnmatch
import json
import pathlib
import re
import sys

TOP = pathlib.Path(__file__).resolve().parents[3]


def mistakes(page, tests):
    modules = {path.name: path for folder in ("fs", "service", "network") for path in (TOP / folder).rglob("*.[ch]")}
    for name in re.findall(r"`(\w+\.[ch])`", page):
        if name not in modules:
            yield f"there is no module {name}"
    for kind in re.findall(r"^ +(CALLER_\w+) =", modules["caller_kind.h"].read_text(), re.MULTILINE):
        if f"`{kind}`" not in page:
            yield f"no row names {kind}"
    for guess, cell in re.findall(r"^\| (.*?) \|.*\| (.*) \|$", page.partition("\n## Guesses")[2], re.MULTILINE):
        for name in re.findall(r"`(.*?)`", cell) or [cell]:
            if guess != "Guess" and not fnmatch.filter(tests, name):
                yield f"there is no test '{name}'"


if __name__ == "__main__":
    described = json.loads(pathlib.Path(sys.argv[1], "meson-info/intro-tests.json").read_text())
    found = list(mistakes((TOP / "docs/internals/mount.md").read_text(), [test["name"] for test in described]))
    sys.exit("\n".join(f"docs/internals/mount.md: {mistake}" for mistake in found) or 0)
