#!/usr/bin/env python3
"""tests/run on a small project: it fails for everything that is wrong, and its sample keeps every kind of check."""
import importlib.util
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

TESTS = pathlib.Path(__file__).resolve().parents[1]
# Each test runs the shell commands in its variable. The build runs those of BUILD, except in the tsan build.
PROJECT = """project('small', 'c')
sh = find_program('sh')
made = custom_target(output: 'made', build_always_stale: true,
  command: [sh, '-c', get_option('b_sanitize') == 'thread' ? 'true' : 'eval "${BUILD-}"'])
foreach name, suite : {'FORMAT': 'format', 'UNIT': 'unit', 'THREADS': 'threads', 'LINT': 'lint'}
  test(name + ': it', sh, args: ['-c', 'eval "${' + name + '-}"'], suite: suite, depends: made)
endforeach
foreach number : ['1', '2', '3', '4']
  test('rig, control, broken ' + number, sh, args: ['-c', 'true'], suite: 'crash')
endforeach
"""


class Run(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.top = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        (cls.top / "tests").mkdir()
        for name in ("run", "choose.py", "summary.py"):
            shutil.copy(TESTS / name, cls.top / "tests")
        (cls.top / "meson.build").write_text(PROJECT)

    def expect(self, status, counts, *arguments, **scripts):
        done = subprocess.run([self.top / "tests/run", "--no-install", *arguments], env={**os.environ, **scripts},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.assertEqual((done.returncode, done.stdout.splitlines()[-1]),
                         (status, "{} passed, {} failed, {} skipped".format(*counts)), done.stdout)
        return done.stdout.split("== the slowest tests")[1]

    def test_only_the_default_is_a_sample(self):
        self.expect(0, (5, 0, 0))
        self.expect(0, (5, 0, 0), "release")

    def test_only_the_default_gives_tests_a_seed_for_their_own_sample(self):
        say = 'echo "sample=$WALRUS_TEST_SAMPLE."; exit 1'
        variables = {"LINT": say, "WALRUS_TEST_SEED": "7", "WALRUS_TEST_SAMPLE": "8"}
        self.assertIn("sample=7.", self.expect(1, (4, 1, 0), **variables))
        self.assertIn("sample=.", self.expect(1, (0, 1, 0), "checks", **variables))

    def test_each_build_can_fail_the_run(self):
        scripts = {name: f"echo {name} is wrong; exit 1" for name in ("FORMAT", "UNIT", "THREADS", "LINT")}
        end = self.expect(1, (4, 4, 0), "--all", **scripts)
        for name in scripts:
            self.assertIn(f"{name} is wrong", end)

    def test_a_failed_build_does_not_pass_with_old_results(self):
        self.expect(0, (2, 0, 0), "tsan", "asan")
        self.expect(1, (1, 1, 0), "tsan", "asan", BUILD="exit 1")

    def test_tests_that_did_not_run_fail(self):
        self.expect(1, (0, 1, 0), "asan", UNIT="kill -9 $PPID")

    def test_strict_allows_only_listed_skips(self):
        self.expect(0, (4, 0, 1), "release", FORMAT="echo 'skipped: no jq'; exit 77")
        self.expect(1, (4, 1, 0), "release", "--strict", FORMAT="echo 'skipped: no jq'; exit 77")
        self.expect(0, (4, 0, 1), "release", "--strict", FORMAT="echo 'skipped: no git history'; exit 77")

    def test_a_suite_that_no_build_runs_fails(self):
        self.addCleanup((self.top / "meson.build").write_text, PROJECT)
        (self.top / "meson.build").write_text(PROJECT + "test('lost', sh, args: ['-c', 'true'], suite: 'typo')\n")
        self.assertIn("lost", self.expect(1, (1, 1, 0), "tsan"))


class Sample(unittest.TestCase):
    """The sample of this project's own tests."""

    @classmethod
    def setUpClass(cls):
        spec = importlib.util.spec_from_file_location("choose", TESTS / "choose.py")
        cls.choose = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(cls.choose)
        cls.tests = json.loads((BUILD / "meson-info/intro-tests.json").read_text())

    def names(self, build, seed=None):
        return {test["name"] for test in self.choose.choose(self.tests, build, seed)}

    def test_each_test_of_the_sanitizers_runs_in_some_build_unless_it_takes_turns(self):
        sanitized = self.names("asan") | self.names("tsan")
        for seed in range(10):
            moved = self.names("release", seed) - self.names("release")
            kept = self.names("asan", seed) | self.names("tsan", seed)
            self.assertLessEqual(kept, sanitized - moved)
            self.assertEqual([name for name in sanitized - moved - kept if not self.choose.turn_pattern(name)], [])

    def test_each_test_has_its_turn_under_asan(self):
        self.assertEqual(set().union(*(self.names("asan", seed) for seed in range(100))), self.names("asan"))

    def test_each_test_has_its_turn_under_tsan(self):
        samples = [self.names("tsan", seed) for seed in range(100)]
        for sample in samples:
            self.assertGreaterEqual(sample, self.names("tsan") - self.names("asan"))
            self.assertTrue(any(name.startswith("cluster ") for name in sample))
        self.assertEqual(set().union(*samples), self.names("tsan"))

    def test_each_family_stays_and_each_member_has_its_turn(self):
        def families(names):
            tests = ({"name": name} for name in names)
            return {self.choose.twin_or_control(test) or self.choose.turn_pattern(test["name"]) or test["name"]
                    for test in tests}

        everything = self.names("release")
        samples = [self.names("release", seed) for seed in range(100)]
        for sample in samples:
            self.assertLess(sample & everything, everything)
            self.assertGreaterEqual(families(sample), families(everything))
        self.assertGreaterEqual(set().union(*samples), everything)


BUILD = pathlib.Path(sys.argv.pop(1))
unittest.main()
