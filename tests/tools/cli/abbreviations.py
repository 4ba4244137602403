#!/usr/bin/env python3
"""Every abbreviation of a long option that worked in some version still means the same option.

abbreviations.py HISTORY WALRUS_CLI     HISTORY is tools/cli/option_history.c; WALRUS is the program

No command does its work here, except `produce` and `cat`: each call ends with a usage error or a usage message.
"""
import functools
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

HISTORY, WALRUS_CLI = sys.argv[1:3]
WALRUS = os.environ["WALRUS"]
OF_ARGP = {"help", "usage"}


def run(*words, **more):
    return subprocess.run(words, capture_output=True, text=True, **{"input": "", **more})


def program(command):
    return {"walrus": [WALRUS], "walrus-cli": [WALRUS_CLI]}.get(command, [WALRUS, *command.split()])


def with_shared(command, own, shared):
    if command == "walrus-cli":
        return own | OF_ARGP
    return own | (shared - OF_ARGP if command == "walrus" else shared)


def read_history():
    """{version: {command: all its options in that version}}"""
    rows = re.findall(r'\{"([\d.]+)",\s*"([^"]+)",((?:\s*"[^"]*")+)\}', pathlib.Path(HISTORY).read_text())
    own, versions = {}, {}
    for version, command, names in rows:
        own[command] = own.get(command, set()) | set(names.replace('"', "").split())
        versions[version] = {name: with_shared(name, own[name], own["*"]) for name in own if name != "*"}
    return versions


@functools.cache
def options_today(command):
    """{name: what follows it in the usage message: "=", "[" for an optional value, or "]" for none}"""
    if command == "walrus":
        shared = {name: kind for name, kind in options_today("version").items() if name not in OF_ARGP}
        return shared | {"help": "]", "version": "]"}
    return dict(re.findall(r"\[--([\w-]+)(.)", run(*program(command), "--usage").stdout))


@functools.cache
def commands_today():
    lines = [line for line in run(WALRUS, "help").stdout.splitlines() if "not in this build" not in line]
    listed = re.findall(r"^  (\S+(?: \S+)?)  ", "\n".join(lines), re.M)
    return sorted({*listed, "walrus", "walrus-cli"} - {"help"})  # `walrus help` ignores options


def meanings(options):
    """{word: option} for each word that getopt accepts."""
    words = {name[:length] for name in options for length in range(1, len(name))}
    matches = {word: [name for name in options if name.startswith(word)] for word in words}
    return {word: names[0] for word, names in matches.items() if len(names) == 1} | {name: name for name in options}


def answer(command, word, kind):
    """getopt names the whole option when it complains about the value."""
    words = {"=": [f"--{word}"], "]": [f"--{word}=x"], "[": [f"--{word}=?", "--usage"]}[kind]
    return run(*program(command), *words).stderr


class Abbreviations(unittest.TestCase):
    versions = read_history()

    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        os.environ["WALRUS_DATA_DIR"] = folder.name + "/log"

    def test_the_history_has_every_option(self):
        newest = list(self.versions.values())[-1]
        for command in commands_today():
            with self.subTest(command):
                self.assertEqual(set(options_today(command)), newest.get(command),
                                 "add a new command or option to option_history.c, under the unreleased version")

    def test_each_abbreviation_keeps_its_meaning(self):
        at_risk = set()
        for commands in self.versions.values():
            for command in commands.keys() & commands_today():
                by_getopt = meanings(options_today(command))
                at_risk |= {(command, word, name) for word, name in meanings(commands[command]).items()
                            if by_getopt.get(word) != name}
        self.assertIn(("produce", "del", "delimiter"), at_risk)
        for command, word, name in sorted(at_risk):
            with self.subTest(f"{command} --{word} must mean --{name}"):
                self.assertNotIn(word, options_today(command), "give the new option another name")
                kind = options_today(command)[name]
                said = answer(command, word, kind)
                self.assertIn(f"--{name}" if kind == "[" else f"--{name}'", said)
                self.assertNotIn("ambiguous", said)

    def test_what_was_always_ambiguous_stays_so(self):
        # --data-dir is older than `job run`, which has had --delay from its start.
        for command, word in ("produce", "d"), ("cluster shards", "c"), ("job run", "d"):
            self.assertIn("ambiguous", answer(command, word, "="))

    def test_values_and_arguments_stay_as_they_are(self):
        for words in ["--del", ","], ["--del=,"], ["--each", "--del", ",", "--entry-key", "--del"]:
            self.assertEqual(run(WALRUS, "produce", "t", *words, input="a,b").returncode, 0)
        self.assertEqual(run(WALRUS, "cat", "t", "--format", "%k%s ").stdout, "a b a b --dela --delb ")
        for option in "--format", "--form", "-f":
            self.assertEqual(run(WALRUS, "cat", "t", "-n1", option, "--c=%s").stdout, "--c=a")
        self.assertIn("--del:", run(WALRUS, "produce", "t", "--", "--del").stderr.replace("'", ""))


unittest.main(argv=sys.argv[:1])
