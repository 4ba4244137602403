"""What the tests of the status page do with a browser. If WALRUS_TEST_KEEP names a directory, it gets screenshots."""
import os
import pathlib
import shutil
import tempfile
import unittest

from advice import paste
from browser import Browser
from support.checks import wait_until

NOTES = """[...document.querySelectorAll('#attention li')].map((note) => ({
  word: note.querySelector('.badge').textContent, text: note.querySelector('div > span').textContent,
  command: note.querySelector('code').textContent}))"""


class Viewer(unittest.TestCase):
    def setUp(self):
        if not (program := shutil.which("chromium")):
            self.skipTest("no chromium")
        super().setUp()
        profile = self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        self.browser = Browser(program, pathlib.Path(profile))
        self.addCleanup(self.browser.close)
        self.browser.resize(1280, 900)

    def visit(self, port=None):
        self.port = port or self.port
        self.browser.call("Page.navigate", url=f"http://127.0.0.1:{self.port}/")

    def keep(self, name):
        if directory := os.environ.get("WALRUS_TEST_KEEP"):
            self.browser.screenshot(os.path.join(directory, f"{name}.png"))

    def await_seen(self, look, condition, what):
        seen = None

        def is_met():
            nonlocal seen
            return (seen := look()) is not None and condition(seen)
        try:
            wait_until(is_met, what)
        except Exception:
            print("the page shows:", self.browser.text("body"))
            raise
        return seen

    def await_notes(self, *words):
        """Waits until the notes have exactly these badges, and returns them."""
        return self.await_seen(lambda: self.browser.value(NOTES),
                               lambda notes: sorted(note["word"] for note in notes) == sorted(words), f"notes: {words}")

    def await_note(self, word):
        """The first one with this badge, among any others."""
        notes = self.await_seen(lambda: self.browser.value(NOTES),
                                lambda notes: word in [note["word"] for note in notes], f"a note: {word}")
        return next(note for note in notes if note["word"] == word)

    def paste_all(self, **options):
        return [paste(note["command"], **options) for note in self.browser.value(NOTES)]

    def column(self, table, index):
        return self.browser.value(f"[...document.querySelectorAll('{table} tbody tr')].map((row) => "
                                  f"row.cells[{index}].innerText.trim())")

    def await_column(self, table, index, texts):
        self.await_seen(lambda: self.column(table, index), lambda seen: seen == texts, f"{table} shows {texts}")

    def search(self, text):
        self.browser.value("document.querySelector('#find').select()")
        self.browser.call("Input.insertText", text=text)

    def assert_clean(self):
        self.assertEqual(self.browser.parameters("Runtime.exceptionThrown"), [])
        self.assertEqual(self.browser.parameters("Log.entryAdded"), [])
        for sent in self.browser.parameters("Network.requestWillBeSent"):
            self.assertRegex(sent["request"]["url"], f"^(http://127.0.0.1:{self.port}/|data:,$)")
