#!/usr/bin/env python3
"""walrus import never puts a cursor behind an unread entry, and says so when it may repeat entries.

The crate saves a position as a count of blocks, and that count can differ from the blocks in its files.
"""

import json
import os
import subprocess
import tempfile
import unittest

from crate_writer import HEADER, UNIT, Crate

FILE_UNITS = 100
LARGE = bytes(UNIT)


class Positions(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.crates = 0

    def crate(self):
        self.crates += 1
        return Crate(f"{self.folder}/{self.crates}", file_units=FILE_UNITS)

    @staticmethod
    def fill(crate, topics, count, width=lambda _: 8):
        """Adds `count` blocks of one entry to each topic in turn. Returns each topic's new blocks."""
        blocks = {topic: [] for topic in topics}
        for number in range(count):
            for topic in topics:
                blocks[topic].append(crate.block(topic, UNIT))
                crate.append(topic, b"%0*d" % (width(number), number))
        return blocks

    @staticmethod
    def walrus(crate, *arguments):
        command = [os.environ["WALRUS"], "-D", f"{crate.folder}.log", *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=True)

    def cursors(self, crate):
        """Returns the cursor of each topic, and the messages."""
        crate.write_index()
        run = self.walrus(crate, "import", crate.folder, "--json", "--dry-run")
        return {row["topic"]: row["cursor"] for row in json.loads(run.stdout)["topics"]}, run.stderr

    def test_a_deleted_file_skips_nothing(self):
        # Blocks 95 and 99 are in the deleted file: the reader went on without saving its position.
        for tail, read in ((False, 110), (True, 110), (False, 99), (False, 95), (True, 99)):
            with self.subTest(tail=tail, read=read):
                crate = self.crate()
                blocks = self.fill(crate, [b"t"], 220)[b"t"]
                crate.read_to(b"t", blocks[read], blocks[read]["used"], tail)
                crate.write_index()
                os.unlink(blocks[0]["path"])
                run = self.walrus(crate, "import", crate.folder)
                self.assertEqual(self.walrus(crate, "peek", "t", "-n", "1").stdout, "00000100\n")
                self.assertRegex(run.stderr, f"topic 't': .*deleted.* up to {read + 1} entries")

    def test_topics_share_a_deleted_file(self):
        crate = self.crate()
        topics = [b"t%d" % number for number in range(20)]
        blocks = self.fill(crate, topics, 9)
        for topic in topics:
            crate.read_to(topic, blocks[topic][5], 0, False)
        os.unlink(blocks[b"t0"][0]["path"])
        self.fill(crate, topics, 3)
        self.assertEqual(set(self.cursors(crate)[0].values()), {None})

    def test_a_quiet_topic_beside_a_lost_position(self):
        crate = self.crate()
        quiet = self.fill(crate, [b"quiet"], 2)[b"quiet"]
        busy = self.fill(crate, [b"busy"], 100)[b"busy"]
        self.fill(crate, [b"quiet"], 4)
        crate.read_to(b"quiet", quiet[1], quiet[1]["used"], False)
        crate.read_to(b"busy", busy[-1], busy[-1]["used"], True)
        os.unlink(quiet[0]["path"])
        cursors, said = self.cursors(crate)
        self.assertEqual(cursors, {"quiet": None, "busy": None})
        self.assertIn("topic 'quiet'", said)
        self.assertIn("topic 'busy'", said)

    def test_a_deleted_file_of_large_blocks(self):
        crate = self.crate()
        blocks = []
        for _ in range(12):
            blocks.append(crate.block(b"t", 25 * UNIT))
            crate.append(b"t", b"entry")
        crate.read_to(b"t", blocks[5], blocks[5]["used"], False)
        os.unlink(blocks[0]["path"])
        self.assertEqual(self.cursors(crate)[0], {"t": None})

    def test_a_position_that_fits_one_block_is_kept(self):
        for tail in (False, True):
            with self.subTest(tail=tail):
                crate = self.crate()
                blocks = self.fill(crate, [b"t"], 120, width=lambda number: 8 + number)[b"t"]
                crate.read_to(b"t", blocks[110], blocks[110]["used"], tail)
                cursors, said = self.cursors(crate)
                self.assertEqual(cursors, {"t": 111})
                self.assertNotIn("topic 't'", said)

    def test_a_position_too_early_for_a_deletion_is_kept(self):
        crate = self.crate()
        blocks = self.fill(crate, [b"t"], 120)[b"t"]
        crate.read_to(b"t", blocks[10], blocks[10]["used"], False)
        cursors, said = self.cursors(crate)
        self.assertEqual(cursors, {"t": 11})
        self.assertNotIn("topic 't'", said)

    def test_ids_after_a_restart_count_the_units_of_large_blocks(self):
        crate = self.crate()
        crate.append(b"other", b"small")
        crate.append(b"other", b"x" * (UNIT + 8))
        crate.start(4)
        blocks = self.fill(crate, [b"t"], 3)[b"t"]
        crate.read_to(b"t", blocks[0], blocks[0]["used"], True)
        cursors, said = self.cursors(crate)
        self.assertEqual(cursors["t"], 1)
        self.assertRegex(said, "topic 't': .*ambiguous")

    def test_entries_that_the_crate_overlooks_after_a_restart(self):
        crate = self.crate()
        crate.append(b"t", b"read")
        crate.append(b"other", LARGE)  # leaves an empty block, at which a later process stops reading the file
        self.fill(crate, [b"t"], 1)
        crate.start(2)
        block, _ = crate.append(b"t", b"new")
        crate.read_to(b"t", block, HEADER + 3, True)
        cursors, said = self.cursors(crate)
        self.assertEqual(cursors["t"], 1)
        self.assertRegex(said, "topic 't': .*ambiguous.* up to 2 entries")


if __name__ == "__main__":
    unittest.main()
