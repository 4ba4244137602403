"""Who turns compression on, `walrus compress`, and the figures that show its effect."""
import json
import os
import random
import signal
import struct
import subprocess

from support.checks import wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS

os.environ["WALRUS_RETENTION"] = "all"

LINES = "".join(f"10.0.0.{number % 50} GET /shop/item/{number} 200\n" for number in range(20000))
FEATURE_PACKS = 1 << 5


class Compress(MountTest):
    def tool(self, *arguments, given="", code=0, **variables):
        # The sizes of blocks follow the sizes of the command's reads, which vary from run to run with a pipe.
        (self.work / "input").write_text(given)
        with open(self.work / "input") as source:
            done = subprocess.run([WALRUS, "-D", "data", *arguments], cwd=self.work, stdin=source, capture_output=True,
                                  text=True, check=False, env=os.environ | variables)
        self.assertEqual(done.returncode, code, (arguments, done.stderr))
        return done

    def pack_only_on_request(self):
        """For a test that must see plain blocks in a compressed log."""
        self.set_environment(WALRUS_COMPRESS_DELAY="1h")

    def report(self, *arguments):
        return json.loads(self.tool(*arguments, "--json").stdout.splitlines()[0])

    def may_have_packs(self):
        return struct.unpack_from("<I", (self.log / "catalog").read_bytes(), 16)[0] & FEATURE_PACKS != 0

    def messages(self):
        return (self.work / "messages").read_text()

    def mount_logged(self, *options):
        self.mount("-o", ",".join([f"log_file={self.work}/messages", *options]))

    def figures(self, topic):
        lines = (self.mnt / ".stat" / topic).read_text().splitlines()
        return {key: int(value) for key, value in (line.split(" ", 1) for line in lines) if value.isdigit()}

    def test_a_new_log_of_the_command_is_compressed(self):
        self.pack_only_on_request()
        self.tool("produce", "t", given=LINES)
        self.tool("produce", "other", given=LINES)
        self.tool("topic", "create", "--partitions=2", "parts")
        self.tool("produce", "parts", given=LINES)
        plain = self.report("topic", "info", "t")
        self.assertEqual((plain["packed_bytes"], plain["pack_saved_bytes"]), (0, 0))
        self.assertGreater(plain["pack_waiting_bytes"], len(LINES))

        done = self.report("compress", "t")
        packed = self.report("topic", "info", "t")
        self.assertLess(packed["disk_bytes"], len(LINES) // 4)
        self.assertEqual(done, {"topic": "t", "compress": True, "done_bytes": plain["pack_waiting_bytes"],
                                "saved_bytes": plain["disk_bytes"] - packed["disk_bytes"],
                                "disk_bytes": packed["disk_bytes"], "pack_waiting_bytes": 0})
        self.assertEqual(self.report("topic", "info", "other")["packed_bytes"], 0)
        self.assertEqual(self.report("compress", "parts")["pack_waiting_bytes"], 0)

        self.assertIn("the log now takes", self.tool("compress").stdout)
        log, *topics = map(json.loads, self.tool("stat", "--json").stdout.splitlines())
        self.assertEqual((log["compress"], log["pack_waiting_bytes"]), (True, 0))
        for key in "packed_bytes", "pack_saved_bytes":
            self.assertTrue(all(topic[key] > 0 for topic in topics))
            self.assertEqual(log[key], sum(topic[key] for topic in topics))
        row = [packed[key] for key in ("bytes", "disk_bytes", "packed_bytes", "pack_saved_bytes", "pack_waiting_bytes")]
        self.assertEqual(self.tool("stat", "--space").stdout.splitlines()[-1].split(), [*map(str, row), "t"])
        self.assertEqual(self.tool("cat", "t").stdout, LINES)

    def test_an_existing_log_stays_plain_until_it_is_asked(self):
        self.tool("produce", "t", given=LINES, WALRUS_COMPRESS="off")
        self.tool("produce", "t", given="more\n")
        self.tool("cat", "t", WALRUS_COMPRESS="on")
        self.tool("compress", "--off")
        self.assertIn("compress --on", self.tool("compress", code=69).stderr)
        self.assertFalse(self.may_have_packs())

        self.tool("compress", "--on")
        self.assertTrue(self.may_have_packs())
        self.assertGreater(self.report("stat")["packed_bytes"], 0)
        self.assertFalse(self.report("compress", "--off")["compress"])
        self.assertEqual(self.tool("produce", "t", given="last\n", WALRUS_COMPRESS="on").stderr, "")
        self.assertTrue(self.report("stat")["compress"])
        self.assertEqual(self.tool("cat", "t").stdout, LINES + "more\nlast\n")

    def test_a_short_command_packs_what_is_due(self):
        self.pack_only_on_request()
        self.tool("produce", "t", given=LINES)
        self.assertEqual(self.report("stat")["packed_bytes"], 0)
        self.tool("produce", "other", given="more\n", WALRUS_COMPRESS_DELAY="0")
        self.assertEqual(self.report("stat")["pack_waiting_bytes"], 0)

    def test_data_that_does_not_shrink_ends_the_command_too(self):
        self.mount()
        (self.mnt / "t").write_bytes(random.Random(1).randbytes(200000).replace(b"\n", b" ") + b"\n")
        done = self.report("compress")
        self.assertEqual((done["saved_bytes"], done["pack_waiting_bytes"]), (0, 0))

    def flip_bit(self, pattern, offset):
        with open(max(self.log.glob(pattern)), "r+b") as segment:
            os.pwrite(segment.fileno(), bytes([os.pread(segment.fileno(), 1, offset)[0] ^ 1]), offset)

    def test_a_damaged_block_is_not_counted_as_packed(self):
        self.pack_only_on_request()
        self.tool("produce", "t", given=LINES)
        self.flip_bit("segment-*", max(self.log.glob("segment-*")).read_bytes().index(b"item/10000 "))
        self.assertRegex(self.tool("compress").stdout, r"^the log now takes .*\n5\d\dK bytes stay uncompressed")

    def test_a_wrong_bit_in_a_pack_is_told_as_harmless(self):
        self.pack_only_on_request()
        self.tool("produce", "t", given=LINES)
        self.tool("backup", "copy")
        self.assertNotIn("stay uncompressed", self.tool("compress").stdout)
        self.flip_bit("segment-*", 10000)
        found = self.tool("check", code=65).stdout
        self.assertRegex(found, r"^damaged: pack at .* no entry is lost\n")
        self.assertIn("\nno entry is lost", found)
        self.assertIn('"gap"', self.tool("check", "--json", code=65).stdout)
        self.assertRegex(self.tool("backup", "copy").stderr, "warning: .* no entry is lost")

    def test_bad_input_changes_nothing(self):
        self.assertIn("expected on or off", self.tool("produce", "t", code=64, WALRUS_COMPRESS="zstd").stderr)
        for name in "WALRUS_COMPRESS", "WALRUS_COMPRESS_DELAY":
            self.assertIn(name, self.tool("produce", "t", code=64, **{name: "sometimes"}).stderr)
        self.tool("compress", "--on", code=66)
        self.assertFalse(self.log.exists())
        self.tool("produce", "t", given="one\n")
        self.tool("compress", "--on", "--off", code=64)
        self.tool("compress", "--off", "t", code=64)
        self.tool("compress", "missing", code=66)
        self.assertTrue(self.report("stat")["compress"])

    def test_a_new_mount_packs_in_the_background(self):
        self.mount_logged("compress_delay=0")
        (self.mnt / "t").write_text(LINES)
        with open(self.mnt / "t") as topic:
            wait_until(lambda: os.fstat(topic.fileno()).st_blocks * 512 < len(LINES) // 4, "du shows the packs")
            self.assertEqual(topic.read(), LINES)

    def test_a_running_mount_is_turned_on_and_off(self):
        self.pack_only_on_request()
        self.mount_logged("compress=off")
        (self.mnt / "t").write_text(LINES)
        self.assertEqual(self.walrus("umount", "mnt").returncode, 0)
        self.mount_logged()
        self.assertFalse(self.may_have_packs())
        self.assertEqual(self.figures("t")["pack_waiting_bytes"], 0)

        (self.work / "conf").write_text("compress = on\n")
        os.kill(self.daemon(), signal.SIGHUP)
        wait_until(lambda: "changed now: compress" in self.messages(), "the daemon reloads")
        waiting = self.figures("t")["pack_waiting_bytes"]
        self.assertGreater(waiting, len(LINES))
        self.assertIn(f'walrus_topic_pack_waiting_bytes{{topic="t"}} {waiting}\n', self.tool("metrics").stdout)
        self.assertEqual(os.getxattr(self.mnt / "t", "user.walrus.pack_waiting_bytes"), str(waiting).encode())

        self.assertEqual(self.walrus("compress", "./mnt/t").returncode, 0)
        self.assertEqual((self.mnt / "t").stat().st_blocks * 512, self.figures("t")["disk_bytes"])
        self.assertLess(self.figures("t")["disk_bytes"], len(LINES) // 4)
        self.restart()
        self.tool("compress", "--off")
        self.assertIn("compress=off\n", (self.mnt / ".walrus/options").read_text())
        self.assertEqual((self.mnt / "t").read_text(), LINES)

    def test_a_reload_without_the_option_leaves_a_new_log_plain(self):
        (self.work / "conf").write_text("compress = off\n")
        self.mount_logged()
        (self.work / "conf").write_text("")
        os.kill(self.daemon(), signal.SIGHUP)
        wait_until(lambda: "was reloaded" in self.messages(), "the daemon reloads")
        self.assertFalse(self.may_have_packs())

    def test_a_read_only_mount_neither_stores_the_option_nor_packs(self):
        self.pack_only_on_request()
        self.tool("produce", "t", given=LINES, WALRUS_COMPRESS="off")
        self.mount("-o", "ro,compress=on")
        self.tool("compress", "--on", code=77)
        self.assertFalse(self.may_have_packs())
        self.assertEqual(self.walrus("umount", "mnt").returncode, 0)
        self.mount("-o", "compress")
        self.assertTrue(self.may_have_packs())
        self.assertEqual(self.walrus("umount", "mnt").returncode, 0)
        self.mount("-o", "ro")
        self.tool("compress", code=77)
        self.assertEqual(self.figures("t")["packed_bytes"], 0)


if __name__ == "__main__":
    run_mount_tests()
