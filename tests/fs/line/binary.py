#!/usr/bin/env python3
"""Binary data is stored exactly, or its write or close fails. Text without a zero byte just gets its newline."""
import errno
import gzip
import os
import random
import shutil
import struct
import subprocess

from support.plain_mount import MountTest, run_mount_tests

SEED = int(os.environ.get("WALRUS_TEST_SEED", "1"))
LINES = "".join(f"{number}\n" for number in range(1000)).encode()
APPEND = os.O_WRONLY | os.O_APPEND | os.O_CREAT


class Binary(MountTest):
    def setUp(self):
        super().setUp()
        self.mount()
        self.dice = random.Random(SEED)

    def shell(self, script):
        return subprocess.run(["sh", "-ec", script], cwd=self.work, capture_output=True, check=False)

    def succeed(self, script):
        done = self.shell(script)
        self.assertEqual(done.returncode, 0, (script, done.stderr, self.errors()))
        return done.stdout

    def errors(self):
        return (self.mnt / ".walrus/errors").read_text()

    def need(self, program):
        if not shutil.which(program):
            self.skipTest(f"no {program}")

    def compress_in_place(self, program, ending, *flags):
        self.need(program)
        (self.mnt / program).write_bytes(LINES)
        self.succeed(f"{program} {' '.join(flags)} mnt/{program}")
        self.assertFalse((self.mnt / program).exists())
        self.assertEqual(self.succeed(f"{program} -dc mnt/{program}.{ending}"), LINES)
        self.succeed(f"seq 3 | {program} >>mnt/{program}.{ending}")
        self.assertEqual(self.succeed(f"{program} -dc <mnt/{program}.{ending}"), LINES + b"1\n2\n3\n")

    def test_gzip(self):
        self.compress_in_place("gzip", "gz")

    def test_xz(self):
        self.compress_in_place("xz", "xz", "-0")

    def test_other_compressors(self):
        self.compress_in_place("bzip2", "bz2")
        self.compress_in_place("zstd", "zst", "--rm")

    def test_zip_is_exact_or_fails(self):
        self.need("zip")
        (self.work / "lines").write_bytes(LINES)
        self.succeed("zip -q - lines | tee plain.zip >mnt/streamed.zip; cmp plain.zip mnt/streamed.zip")
        if self.shell("zip -q mnt/direct.zip lines").returncode == 0:  # it overwrites its headers
            self.assertEqual(self.succeed("unzip -p mnt/direct.zip"), LINES)

    def test_archives_and_programs_are_copied_exactly(self):
        (self.work / "lines").write_bytes(LINES)
        self.succeed("tar cf mnt/a.tar lines; tar cf a.tar lines; cmp a.tar mnt/a.tar")
        self.succeed("cp --sparse=never /bin/sh mnt/sh; cmp /bin/sh mnt/sh")

    def test_a_write_that_the_kernel_splits_is_stored_across_a_restart(self):
        packed = gzip.compress(self.dice.randbytes(5 << 20), 0)
        with open(self.mnt / "large.gz", "wb", buffering=0) as file:
            file.write(packed[:2 << 20])
            self.restart()
            file.write(packed[2 << 20:])
        self.assertTrue((self.mnt / "large.gz").read_bytes() == packed)

    def test_a_topic_of_lines_refuses_an_archive_and_stays_as_it_is(self):
        self.succeed("echo first >>mnt/log; : >>mnt/jobs; echo unfinished=drop >mnt/.config/jobs")
        for name, content in ("log", b"first\n"), ("jobs", b""):
            descriptor = os.open(self.mnt / name, APPEND)
            for _ in range(2):  # a buffered writer tries again when it closes
                with self.assertRaises(OSError) as caught:
                    os.write(descriptor, gzip.compress(LINES))
                self.assertEqual(caught.exception.errno, errno.EINVAL)
            os.close(descriptor)
            self.assertIn(f"{name}: cannot store gzip data in a topic of lines", self.errors())
            self.succeed(f"echo next >>mnt/{name}")
            self.assertEqual((self.mnt / name).read_bytes(), content + b"next\n")

    def test_data_without_a_signature_fails_at_its_close_and_loses_nothing(self):
        noise = b"?" + self.dice.randbytes(5000)
        files = {"noise": noise + b"!", "short-end": noise + b"\n!", "late": LINES + noise.replace(b"\n", b""),
                 "zeros": bytes(512)}
        for name, data in files.items():
            (self.work / name).write_bytes(data)
            self.assertNotEqual(self.shell(f"cp --sparse=never {name} mnt/").returncode, 0, name)
            self.assertIn(f"{name}: binary data does not end in a delimiter, so one was added", self.errors())
            self.assertEqual((self.mnt / name).read_bytes(), data + b"\n")

    def is_refused(self, name, data):
        """Either way, the data is stored."""
        status = 0
        try:
            (self.mnt / name).write_bytes(data)
        except OSError as error:
            status = error.errno
        self.assertIn(status, (0, errno.EINVAL))
        self.assertEqual((self.mnt / name).read_bytes(), data.removesuffix(b"\n") + b"\n")
        return status != 0

    def test_short_binary_data_fails_too(self):
        files = {"integers": struct.pack("<4i", 1, 2, 3, 4), "shorts": struct.pack(">6H", 1, 2, 3, 4, 5, 6),
                 "doubles": struct.pack("<2d", 1, 2.5), "padded": b"name\0"}
        self.assertEqual([name for name, data in files.items() if not self.is_refused(name, data)], [])

    def test_zeros_are_no_binary_data_where_they_delimit(self):
        self.succeed("touch mnt/t; echo framing=nul >mnt/.config/t")
        (self.mnt / "t").write_bytes(b"one\0two")
        self.assertEqual((self.mnt / "t").read_bytes(), b"one\0two\0")

    def test_binary_lines_with_their_newlines_stay_lines(self):
        lines = [b"\x1f\x8b\x08 only looks like gzip\n", self.dice.randbytes(3000).replace(b"\n", b"") + b"\n"]
        with open(self.mnt / "t", "ab", buffering=0) as file:
            for piece in lines[0], lines[1][:2000], lines[1][2000:]:
                file.write(piece)
        self.assertEqual((self.mnt / "t").read_bytes(), b"".join(lines))
        self.assertIn("entries 2\n", (self.mnt / ".stat/t").read_text())

    def test_a_topic_of_lines_takes_any_write_of_whole_lines(self):
        lines = b"\x1f\x8b\x08 one\n\x1f\x8b\x08 two\n"
        self.succeed("echo first >>mnt/t")
        with open(self.mnt / "t", "ab") as file:
            file.write(lines)
        self.assertEqual((self.mnt / "t").read_bytes(), b"first\n" + lines)

    def test_an_appended_message_is_one_entry_without_its_newline_too(self):
        """A producer that repeats after an error would store it again and again."""
        messages = [b"?" + self.dice.randbytes(300).replace(b"\n", b""), b"padded".ljust(64, b"\0")]
        for message in messages:
            with open(self.mnt / "t", "ab", buffering=0) as file:
                file.write(message)
        self.assertEqual((self.mnt / "t").read_bytes(), b"\n".join(messages) + b"\n")
        with self.assertRaises(OSError), open(self.mnt / "t", "ab", buffering=0) as file:
            file.write(b"\n".join(messages))

    def test_a_short_end_of_binary_data_fails_after_a_restart_and_with_o_sync(self):
        descriptor = os.open(self.mnt / "t", APPEND | os.O_SYNC)
        os.write(descriptor, bytes(100) + b"\n!")
        self.restart()
        self.assertRaises(OSError, os.close, descriptor)

    def test_text_after_binary_lines_is_text(self):
        with open(self.mnt / "t", "ab", buffering=0) as file:
            for piece in bytes(100) + b"\n" + bytes(100), b"\n", b"text\nand more":
                file.write(piece)

    def test_printable_text_is_no_signature(self):
        for number, text in enumerate(["key=1AY&SY is a token\nnext\n", "BZh91AY&SY begins bzip2 data"]):
            (self.mnt / str(number)).write_text(text)
            self.assertIn("framing=line\n", (self.mnt / f".config/{number}").read_text())

    def test_text_gets_its_newline_unless_it_is_wide(self):
        text = "Grüße\r\nПривет 書\x1b[1m\t\r\n" * 40
        for encoding in "utf-8", "latin-1", "cp037", "gb18030", "shift_jis", "iso2022_jp", "koi8-r":
            self.assertFalse(self.is_refused(encoding, (text + "end").encode(encoding, "replace")), encoding)
        for encoding in "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be":
            self.assertTrue(self.is_refused(encoding, (text + "end").encode(encoding)), encoding)
            marked = ("\ufeff" + text).encode(encoding)
            (self.mnt / f"marked-{encoding}").write_bytes(marked)
            self.assertEqual((self.mnt / f"marked-{encoding}").read_bytes(), marked)
        with self.assertRaises(OSError), open(self.mnt / "log", "ab") as file:
            file.write("one line\r\n".encode("utf-16-le"))


if __name__ == "__main__":
    print(f"WALRUS_TEST_SEED={SEED}", flush=True)
    run_mount_tests()
