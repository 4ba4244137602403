#!/usr/bin/env python3
"""Checks that a transcript passes only if its commands print what it shows."""
import subprocess
import sys
import unittest

sys.dont_write_bytecode = True
import transcripts
from blocks import blocks_of


def differences(*lines, above=""):
    steps = transcripts.steps_of(blocks_of(above + "```console\n" + "\n".join(lines) + "\n```\n"))
    done = subprocess.run(["bash", "-c", transcripts.script_of(steps)], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return transcripts.differences(steps, done.stdout)


class Transcripts(unittest.TestCase):
    def test_right_output_passes(self):
        self.assertEqual(differences("$ n=2", "$ for i in $(seq $n); do", ">   echo $i   x", "> done", "1 x", "2   x"), [])
        self.assertEqual(differences("$ echo no >&2; false", "no", "$ echo $?", "1"), [])

    def test_wrong_output_fails(self):
        for shown in (["1"], ["1", "3"], ["2", "1"], ["1", "2", "3"], []):
            self.assertTrue(differences("$ seq 2", *shown), shown)

    def test_silent_failure_fails(self):
        self.assertTrue(differences("$ false", "$ true"))
        self.assertTrue(differences("$ exit 0", "$ true"))

    def test_dots_stand_for_lines(self):
        self.assertEqual(differences("$ seq 9", "1", "...", "9"), [])
        self.assertTrue(differences("$ seq 9", "1", "...", "8"))

    def test_only_named_text_varies(self):
        self.assertEqual(differences("$ echo at $(date -u +%FT%TZ), 3s ago", "at 2001-02-03T04:05:06Z, 12ms ago"), [])
        self.assertEqual(differences("$ echo pid $$ ok", "pid 1 ok", above="<!-- varies: pid \\d+ -->\n"), [])
        self.assertTrue(differences("$ echo pid $$ ok", "pid 1 bad", above="<!-- varies: pid \\d+ -->\n"))
        self.assertTrue(differences("$ echo pid $$ ok", "pid 1 ok"))


unittest.main()
