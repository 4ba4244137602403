#!/usr/bin/env python3
"""The layout, the search and the notes of the status page, in Chromium."""
import os
import shutil
import signal
import subprocess

from advice import paste
from staged import CONDITIONS, SECRET, StagedTest
from support.checks import wait_until
from support.plain_mount import run_mount_tests
from support.programs import WALRUS
from viewer import Viewer

MARKUP = "<img src=x onerror=\"document.title='ran'\"><b>  &amp;"
TAB, ENTER = 9, 13


class Page(Viewer, StagedTest):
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
        self.assertEqual(browser.value("String(getSelection())"), f"walrus -D {self.log} group describe default")
        self.assert_clean()

    def test_a_total_shows_its_use_and_what_exceeds_it(self):
        (self.mnt / "hub").mkdir()
        self.succeed("topic", "config", "hub/", "retention=total:1K")
        self.fill("hub/web", 2)
        self.browser.resize(360, 800)
        self.visit()
        self.browser.await_text("#budgets", "hub\ttotal exceeded\t4.0 KiB\t1.0 KiB")
        self.browser.await_text("#attention", "'hub' exceeds its total of 1 KiB, because each topic keeps its newest")
        self.assertEqual(self.browser.value("document.documentElement.scrollWidth"), 360)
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
        self.browser.press("Tab", TAB)
        self.assertIn(SECRET, paste(self.browser.value("String(getSelection())"), self.command))
        self.assert_clean()

    def test_long_names_leave_room_for_the_rest(self):
        def least_width(selector):
            return self.browser.value(f"Math.min(...[...document.querySelectorAll('{selector}')].map((node) => "
                                      "node.getBoundingClientRect().width))")
        (self.mnt / "production-europe").mkdir()
        self.fail_pipe("production-europe/checkout-service-access.log", "production-europe/checkout-service-errors.log")
        self.stage()
        self.visit()
        self.browser.await_text("#health", "5 things need attention")
        for width in 390, 844, 1060, 1280:
            self.browser.resize(width, 2000)
            self.keep(f"width-{width}")
            self.assertGreater(least_width("li div > span"), 300, width)
            self.assertGreater(least_width("#queues td:first-child"), 100, width)
            self.assertEqual(self.browser.value("document.documentElement.scrollWidth"), width)
            self.assertRegex(self.browser.text("#topics tbody"), r"4.0 KiB")

    def test_a_selected_command_stays(self):
        """The selected note becomes the most urgent one. Moving it to the top would end the selection."""
        self.add_lonely_queues(2)
        self.visit()
        self.await_notes(*["no workers"] * 2)
        self.browser.press("Tab", TAB)
        self.browser.press("Tab", TAB)
        self.assertEqual(selected := self.browser.value("String(getSelection())"), f"{self.command} job ls queue-0")
        self.add_lonely_queues(1, first=2)
        self.fill("queue-0", 50)
        self.browser.await_text("#attention", "Lag: 51")
        self.await_notes(*["no workers"] * 3)
        self.assertEqual(self.browser.value("[String(getSelection()), document.activeElement.textContent]"),
                         [selected] * 2)

    def test_all_notes_can_be_reached(self):
        self.add_lonely_queues(31)
        self.visit()
        self.browser.await_text("#all-notes", "Show 11 more")
        self.browser.resize(320, 800)
        self.browser.await_text("#all-notes", "Show 28 more")
        self.assertLess(self.browser.value("document.querySelector('#find').getBoundingClientRect().bottom"), 1200)
        self.browser.value("document.querySelector('#all-notes').focus()")
        self.browser.press("\r", ENTER)
        self.assertEqual(len({note["command"] for note in self.await_notes(*["no workers"] * 31)}), 31)
        self.assertEqual(self.browser.text("#all-notes"), "")
        self.assertTrue(self.browser.value("document.activeElement.matches('#attention li:nth-child(4) code')"))

    def test_red_notes_come_before_yellow_ones(self):
        self.stage()
        self.visit()
        self.browser.await_text("#health", "4 things need attention")
        tones = self.browser.value("[...document.querySelectorAll('#attention .badge')].map((b) => b.classList[1])")
        self.assertEqual(tones, sorted(tones))
        self.assertEqual(set(tones), {"bad", "warn"})

    def test_a_group_that_is_paused_before_its_first_worker(self):
        self.succeed("group", "create", "mailers")
        self.succeed("group", "pause", "mailers")
        self.visit()
        note, = self.await_notes("paused")
        paste(note["command"], self.command)
        self.await_notes("no worker yet")

    def test_the_search_prefers_the_whole_name_in_any_case(self):
        self.succeed("topic", "create", "Übung", "a-customer-7", *(f"customer-{number}" for number in range(1, 2001)))
        self.visit()
        self.browser.await_text("#topics .more", "2,002")
        self.search("customer-7")
        self.browser.await_text("#topics .more", "of 112")
        self.assertEqual(self.column("#topics", 0)[0], "customer-7")
        self.search("übung")
        self.await_column("#topics", 0, ["Übung"])
        self.search("mnt/customer-70")
        self.await_column("#topics", 0, ["customer-70"])
        self.browser.value("window.isOld = true; location.reload()")
        wait_until(lambda: self.browser.value("!window.isOld"), "the page has reloaded")
        self.await_column("#topics", 0, ["customer-70"])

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
