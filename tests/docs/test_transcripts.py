#!/usr/bin/env python3
"""Checks that a transcript passes only if its commands print what it shows."""
import subprocess
import sys
import unittest

sys.dont_write_bytecode = True
import transcripts  # noqa: E402
from blocks import blocks_of  # noqa: E402


def differences(*lines, above=""):
    steps = transcripts.steps_of(blocks_of(above + "```console\n" + "\n".join(lines) + "\n```\n"))
    done = subprocess.run(["bash", "-c", transcripts.script_of(steps)],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return transcripts.differences(steps, done.stdout) + [f"ended with {done.returncode}"] * (done.returncode != 0)


class Transcripts(unittest.TestCase):
    def test_right_output_passes(self):
        loop = ("$ for i in $(seq $n); do", ">   echo $i   x", "> done")
        self.assertEqual(differences("$ n=2", *loop, "1 x", "2   x"), [])
        self.assertEqual(differences("$ echo no >&2; false", "no", "$ echo $?", "1"), [])
        self.assertEqual(differences("$ echo no >&2; false", "no"), [])

    def test_wrong_output_fails(self):
        for shown in (["1"], ["1", "3"], ["2", "1"], ["1", "2", "3"], []):
            self.assertTrue(differences("$ seq 2", *shown), shown)

    def test_silent_failure_fails(self):
        self.assertTrue(differences("$ false", "$ true"))
        self.assertTrue(differences("$ exit 0", "$ true"))
        self.assertTrue(differences("$ false", "", "$ true"))
        self.assertTrue(differences("$ echo no; false", "...", "$ true"))

    def test_dots_stand_for_lines(self):
        self.assertEqual(differences("$ seq 9", "1", "...", "9"), [])
        self.assertTrue(differences("$ seq 9", "1", "...", "8"))

    def test_only_named_text_varies(self):
        self.assertEqual(differences("$ echo at $(date -u +%FT%TZ), 3s ago", "at 2001-02-03T04:05:06Z, 12ms ago"), [])
        self.assertEqual(differences("$ echo pid $$ ok", "pid 1 ok", above="<!-- varies: pid \\d+ -->\n"), [])
        self.assertTrue(differences("$ echo pid $$ ok", "pid 1 bad", above="<!-- varies: pid \\d+ -->\n"))
        self.assertTrue(differences("$ echo pid $$ ok", "pid 1 ok"))

    def test_durations_vary_but_settings_do_not(self):
        for duration in ("850us", "1.5s", "1m40s"):
            self.assertEqual(differences(f"$ echo took {duration}", "took 12ms"), [], duration)
        self.assertTrue(differences("$ echo retention=age:1d", "retention=age:30d"))
        self.assertTrue(differences("$ echo undo=1h", "undo=24h"))

    def test_notes_of_a_long_wait_are_optional(self):
        for note in ("walrus umount: the daemon does not answer",
                     "walrus umount: unmounted, but the daemon (process 7) is still closing the log. If it hangs",
                     "walrus cluster down: still waiting for node 2 to exit; if it hangs",
                     "walrus cluster status: still waiting: too few nodes",
                     "walrus cluster shards: shard 2 has no leader; see the status"):
            self.assertEqual(differences(f"$ echo '{note}'; echo done", "done"), [], note)
            self.assertEqual(differences(f"$ echo '{note}'", note), [], note)
            self.assertTrue(differences("$ true", note), note)
        self.assertTrue(differences("$ echo walrus umount: still mounted"))


unittest.main()
