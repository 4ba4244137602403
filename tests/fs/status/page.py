#!/usr/bin/env python3
"""The status page in Chromium. If WALRUS_TEST_KEEP names a directory, it gets screenshots."""
import os
import shutil
import signal
import subprocess

from browser import Browser
from staged import CONDITIONS, SECRET, StagedTest
from support.checks import wait_until
from support.plain_mount import run_mount_tests
from support.programs import WALRUS

MARKUP = "<img src=x onerror=\"document.title='ran'\"><b>&amp;"
TAB = 9


class Page(StagedTest):
    def setUp(self):
        if not (program := shutil.which("chromium")):
            self.skipTest("no chromium")
        super().setUp()
        self.browser = Browser(program, self.work / "profile")
        self.addCleanup(self.browser.close)
        self.browser.resize(1200, 900)

    def visit(self):
        self.browser.call("Page.navigate", url=f"http://127.0.0.1:{self.port}/")

    def keep(self, name):
        if directory := os.environ.get("WALRUS_TEST_KEEP"):
            self.browser.screenshot(os.path.join(directory, f"{name}.png"))

    def assert_clean(self):
        self.assertEqual(self.browser.parameters("Runtime.exceptionThrown"), [])
        self.assertEqual(self.browser.parameters("Log.entryAdded"), [])
        for sent in self.browser.parameters("Network.requestWillBeSent"):
            self.assertRegex(sent["request"]["url"], f"^(http://127.0.0.1:{self.port}/|data:,$)")

    def test_problems_come_first_on_any_screen(self):
        browser = self.browser
        self.visit()
        browser.await_text("#health", "All is well")
        self.stage()
        browser.await_text("#health", "4 things need attention")
        for topic, condition in CONDITIONS.items():
            browser.await_text("#queues", f"{topic} {'mailer' if topic == 'held' else 'default'}\t{condition}")
        self.assertIn(f"walrus -D {self.log} group resume mailer", browser.text("main > section:first-child"))
        self.assertIn("failed has 5 dead letters", browser.text("#attention"))
        self.assertLess(browser.value("document.querySelector('meter').value"), 64e6 / shutil.disk_usage(self.log).free)
        self.assertNotIn(SECRET, browser.value("document.documentElement.outerHTML"))
        self.fill("busy", 1000)
        heights = "new Set([...document.querySelector('#total-in polyline').points].map(point => point.y))"
        wait_until(lambda: browser.value(f"{heights}.size") > 1, "the chart shows a rate")
        self.keep("wide")
        light = browser.value("getComputedStyle(document.body).backgroundColor")
        browser.resize(360, 1100, "dark")
        self.assertNotEqual(browser.value("getComputedStyle(document.body).backgroundColor"), light)
        self.assertEqual(browser.value("document.documentElement.scrollWidth"), 360)
        self.keep("phone")

        browser.press("Tab", TAB)
        self.fill("lonely", 2000)
        browser.await_text("#attention", "Lag: 2.0k")
        self.assertEqual(browser.value("String(getSelection())"), f"walrus -D {self.log} job ls failed")
        self.assert_clean()

    def test_names_stay_text(self):
        self.fill(MARKUP + "w" * 150, 2)
        self.succeed("group", "create", MARKUP)
        self.succeed("consume", "-g", MARKUP, "-n", "1", MARKUP + "w" * 150)
        self.browser.resize(360, 800)
        self.visit()
        for selector in "#attention", "#queues", "#topics":
            self.browser.await_text(selector, MARKUP)
        self.assertEqual(self.browser.value("document.querySelectorAll('img, b').length"), 0)
        self.assertEqual(self.browser.value("document.documentElement.scrollWidth"), 360)
        self.assert_clean()

    def test_a_silent_daemon_is_named(self):
        self.visit()
        self.browser.await_text("#health", "All is well")
        os.kill(daemon := self.daemon(), signal.SIGSTOP)
        try:
            self.browser.await_text("#notice", "The daemon does not answer")
            self.keep("silent")
        finally:
            os.kill(daemon, signal.SIGCONT)
        self.browser.await_text("#health", "All is well")
        self.assertEqual(self.browser.text("#notice"), "")

    def test_a_stuck_job(self):
        self.fill("jobs", 2)
        os.read(self.worker("jobs"), 100)
        self.visit()
        self.browser.await_text("#attention", "A worker has held a job for")

    def test_the_keyboard_finds_one_of_100000_topics(self):
        self.walrus("umount", "mnt")
        names = "".join(f"many/{number // 1000}/t{number}\n" for number in range(100000))
        subprocess.run(["xargs", WALRUS, "topic", "create"], input=names, text=True, check=True)
        self.mount("-o", f"metrics=127.0.0.1:{self.port}")
        self.visit()
        self.browser.await_text("#topics .more", "100,000")
        self.assertLess(self.browser.value("document.querySelectorAll('*').length"), 2000)
        for key in "/t77777":
            self.browser.press(key)
        wait_until(lambda: self.browser.value("document.querySelector('#topics tbody').rows.length") == 1,
                   "one row is left")
        self.assertIn("many/77/t77777", self.browser.text("#topics"))
        self.assert_clean()


if __name__ == "__main__":
    run_mount_tests()
