"""Topics follow the settings of their directory, wherever they come from and whatever happens to the log."""
import os
import subprocess
import unittest

from support.checks import wait_until
from support.nodes import Cluster
from support.programs import WALRUS, run_tests


@unittest.skipUnless(os.access("/dev/fuse", os.W_OK), "cannot mount here")
class Directories(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.server = self.cluster.prepare_single().start()
        self.walrus = self.server.walrus
        for name in "logs/web", "logs/eu/web", "other":
            self.walrus("produce", name, input="one\ntwo\n")

    def run_on(self, log, *words):
        return subprocess.run([WALRUS, "-D", log, *words], text=True, capture_output=True)

    def setting(self, topic, name="retention"):
        lines = (self.server.mount / ".config" / topic).read_text().splitlines()
        return dict(line.split("=", 1) for line in lines)[name]

    def crash(self):
        self.server.kill()
        self.server.start()

    def test_the_nearest_value_counts(self):
        self.walrus("topic", "config", "logs", "retention=age:30d,bytes:1K", "sync=each")
        self.walrus("topic", "config", "logs/eu", "retention=consumed")
        self.walrus("topic", "create", "logs/audit", "retention=all")
        self.crash()
        self.assertEqual([self.setting(name) for name in ("logs/web", "logs/eu/web", "logs/audit", "other")],
                         ["age:30d,bytes:1024 (directory logs)", "consumed (directory logs/eu)", "all", "log"])
        self.assertEqual(self.setting("logs/eu/web", "sync"), "each (directory logs)")
        self.assertRegex(self.walrus("topic", "info", "logs/eu/web"), r"consumed \(directory\)")
        self.walrus("topic", "config", "logs/eu", "retention=inherit")
        self.assertIn("retention=age:30d,bytes:1024 (directory logs)\n", self.walrus("topic", "config", "logs/eu/web"))

    def test_what_config_shows_can_be_written_back(self):
        self.walrus("topic", "config", "logs", "retention=all")
        config = self.server.mount / ".config/logs/web"
        config.write_text(config.read_text())
        self.assertEqual(self.setting("logs/web"), "all (directory logs)")
        self.assertIn("retention=inherit", self.run_on(self.server.data, "topic", "config", "logs/web",
                                                       "retention=default").stderr)

    def test_recursive_changes_the_topics_and_not_the_directory(self):
        self.assertIn("--recursive", self.run_on(self.server.data, "topic", "config", "logs", "unique=1h").stderr)
        self.walrus("topic", "config", "--recursive", "logs", "retention=all")
        self.walrus("topic", "create", "logs/later")
        self.assertEqual([self.setting("logs/eu/web"), self.setting("logs/later")], ["all", "log"])

    def test_a_rename_or_restore_gives_the_settings_of_the_new_place(self):
        self.walrus("topic", "config", "logs", "retention=age:30d")
        os.rename(self.server.mount / "logs/web", self.server.mount / "out")
        os.rename(self.server.mount / "other", self.server.mount / "logs/eu/web")
        self.assertEqual([self.setting("out"), self.setting("logs/eu/web")], ["log", "age:30d (directory logs)"])
        self.walrus("topic", "rm", "out")
        self.walrus("topic", "restore", "out", "--as", "logs/back")
        self.assertEqual(self.setting("logs/back"), "age:30d (directory logs)")

    def test_a_removed_directory_comes_back_with_its_retention(self):
        self.walrus("topic", "config", "logs", "retention=all")
        subprocess.run(["rm", "-r", self.server.mount / "logs"], check=True)
        self.crash()
        for name in "logs/eu/web", "logs/web":
            self.walrus("topic", "restore", name)
            self.assertEqual(self.setting(name), "all (directory logs)")

    def test_a_limit_says_what_it_frees_and_frees_it(self):
        self.walrus("topic", "config", "logs/eu", "retention=all")
        done = self.run_on(self.server.data, "topic", "config", "logs", "retention=age:1ms")
        self.assertIn("frees 2 entries", done.stderr)
        self.assertIn("frees 2 entries", self.run_on(self.server.data, "topic", "rename", "other", "logs/moved").stderr)
        wait_until(lambda: self.walrus("cat", "logs/web", "logs/moved") == "", "the entries have expired")
        self.assertEqual(self.walrus("cat", "logs/eu/web"), "one\ntwo\n")

    def test_a_backup_and_a_rewritten_catalog_have_them(self):
        self.walrus("topic", "config", "logs", "retention=age:30d")
        self.walrus("group", "create", "g", "--owner=4242")
        for mode in [0o600, 0o644] * 700:  # so many dead records that the next open rewrites the catalog
            (self.server.mount / "other").chmod(mode)
        self.walrus("backup", self.cluster.root / "copy")
        before = (self.server.data / "catalog").stat().st_size
        for _ in range(2):
            self.crash()
            self.walrus("produce", "logs/web", input="more\n")
        self.assertLess((self.server.data / "catalog").stat().st_size, before)
        for log in self.server.data, self.cluster.root / "copy":
            self.assertIn("retention=age:30d (directory logs)", self.run_on(log, "topic", "config", "logs/web").stdout)
            self.assertIn("owner=4242", self.run_on(log, "group", "ls").stdout)


if __name__ == "__main__":
    run_tests(needs_fuse=False)
