#!/usr/bin/env python3
"""A build without clusters refuses their options with exit code 69, and creates nothing."""

import os
import pathlib
import subprocess
import tempfile
import unittest

UNAVAILABLE = 69
SERVE = [os.environ["WALRUS"], "serve", "--client-port", "0"]


class WithoutCluster(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / "empty").mkdir()
        (self.folder / "key").write_text("0123456789abcdef" * 4 + "\n")
        (self.folder / "key").chmod(0o600)

    def assert_refused(self, command, missing):
        before = sorted(self.folder.rglob("*"))
        environment = {name: value for name, value in os.environ.items() if name != "WALRUS_DATA_DIR"}
        run = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True, timeout=20)
        self.assertEqual(run.returncode, UNAVAILABLE, run.stderr)
        self.assertRegex(run.stderr, f"built without .*{missing}")
        self.assertEqual(sorted(self.folder.rglob("*")), before)

    def test_a_node(self):
        for arguments in ([], ["-D", "new"], ["-D", "empty"], ["--mount", "empty"]):
            with self.subTest(arguments=arguments):
                self.assert_refused([*SERVE, "--node-id", "1", *arguments], "libraft")

    def test_a_node_as_an_option_of_the_daemon(self):
        self.assert_refused([*SERVE, "-o", "node-id=1"], "libraft")

    def test_a_server_with_a_key(self):
        self.assert_refused([*SERVE, "--cluster-key", "key"], "OpenSSL")


if __name__ == "__main__":
    unittest.main()
