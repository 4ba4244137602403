#!/usr/bin/env python3
"""Readers over the network get packs as they are stored, and see exactly what a reader on the server sees."""
import errno
import json
import os
import random
import re
import subprocess

from released import require_release
from sharded import convert, insist, name_on_each_shard
from support.checks import PATIENCE_SECONDS, wait_until
from support.programs import SEED, WALRUS, run, run_tests
from support.remote_mount import RemoteMount, credential, url_of
from test_remote import Case, Served
from test_slow_link import AHEAD_BYTES_MAX, NOBODY, figure, hear_pushes, read_rest

FRAME_BYTES = 512 << 10
PLAIN_START_BYTES = 400_000  # the most that a reader with small reads gets before the first frame
EACH_FIELD = ("--json",)


def log_lines(count, seed=0):
    """About 75 bytes each, which shrink to a seventh."""
    number = random.Random(f"{SEED} {seed}").randrange
    return "".join(f"{n} host-{number(9)} accepted a connection from 10.0.{number(256)}.{number(256)} on port "
                   f"{number(65536)}, as usual\n" for n in range(count))


TEXT = log_lines(50_000)


class Packed(Served):
    def setUp(self):
        super().setUp()
        self.own = self.server.mount

    def pack(self, topic, text=TEXT, *options):
        """Returns the topic's size on disk."""
        self.server.walrus("produce", *options, topic, input=text)
        self.server.walrus("compress", topic)
        return json.loads(self.server.walrus("--json", "topic", "info", topic))["disk_bytes"]

    def assert_fetches(self, limit, read, expected):
        before = self.way.reply_bytes
        self.assertTrue(read() == expected)
        self.assertLessEqual(self.way.reply_bytes - before, limit)

    def assert_prints_as_on_server(self, *words):
        remote, local = (subprocess.run([str(word) for word in command], capture_output=True, timeout=PATIENCE_SECONDS)
                         for command in (self.words(*words), [WALRUS, "-D", self.server.data, *words]))
        self.assertEqual(remote.returncode, local.returncode, words)
        names_log = rb"-D [^`]*`( on the server)?"
        self.assertEqual(*(re.sub(names_log, b"", each.stderr) for each in (remote, local)))
        self.assertTrue(remote.stdout == local.stdout, words)
        return remote


class Packs(Packed):
    def test_each_reader_fetches_about_the_size_on_disk(self):
        limit = 1.2 * self.pack("t")
        self.assertLess(limit, len(TEXT) / 4)
        path = RemoteMount(self.cluster, self.url).mount / "t"
        self.assert_fetches(limit, lambda: self.walrus("cat", "t"), TEXT)
        self.assert_fetches(limit, lambda: run("cat", path), TEXT)
        reader = self.open(path, os.O_RDONLY)
        self.assert_fetches(limit + PLAIN_START_BYTES, lambda: read_rest(reader, 8192), TEXT.encode())
        self.assert_fetches(limit, lambda: self.walrus("tail", "-n", 50_000, "t"), TEXT)
        copy = self.cluster.root / "copy"
        self.assert_fetches(limit, lambda: self.walrus("copy", "--to", copy, "t"), "")
        fields = "cat", "-f", "%T %s\n", "t"
        self.assertTrue(run(WALRUS, "-D", copy, *fields) == self.server.walrus(*fields))

    def test_a_small_read_fetches_no_frame(self):
        self.pack("t")
        reader = self.open(RemoteMount(self.cluster, self.url).mount / "t", os.O_RDONLY)
        lines = TEXT.splitlines(keepends=True)
        self.assert_fetches(10_000, lambda: self.walrus("tail", "-n", 1, "t"), lines[-1])
        self.assert_fetches(10_000, lambda: self.walrus("cat", "-n", 10, "t"), "".join(lines[:10]))
        for offset in 0, 2_000_000, 700_000:
            self.assert_fetches(10_000, lambda: os.pread(reader, 4096, offset), TEXT[offset:offset + 4096].encode())

    def test_ranges_and_metadata_of_a_partly_packed_topic(self):
        self.pack("t", log_lines(12_000), "--key-separator", " ", "--header", "a=b")
        self.pack("t", log_lines(12_000, 1) + "\n" * 100, "--producer-time", "@1700000000")
        self.server.walrus("produce", "t", input=log_lines(5_000, 2))
        self.server.walrus("trim", "t", 1234)
        for words in (), EACH_FIELD, ("-o", "5000:23456"):
            self.assertEqual(self.assert_prints_as_on_server("cat", *words, "t").returncode, 0)

    def test_a_trim_overtakes_a_reader_as_on_the_server(self):
        self.pack("t")
        remote = RemoteMount(self.cluster, self.url)
        readers = [self.open(mount / "t", os.O_RDONLY) for mount in (remote.mount, self.own)]
        for reader in readers:
            self.assertTrue(b"".join(os.read(reader, 300_007) for _ in range(3)) == TEXT[:900_021].encode())
        self.server.walrus("trim", "t", 14_000)
        hear_pushes(remote)
        rest_of_line = TEXT[900_021:TEXT.index("\n", 900_020) + 1]
        self.assertTrue(read_rest(readers[0], 100_000) == (rest_of_line + TEXT[TEXT.index("\n14000 ") + 1:]).encode())


class Changes(Packed):
    def test_any_reads_while_the_topic_grows_and_is_packed(self):
        choose = random.Random(SEED).choice
        path = RemoteMount(self.cluster, self.url).mount / "t"
        self.pack("t", text := log_lines(9_000))
        reader, offset = self.open(path, os.O_RDONLY), 0
        for step in range(8):
            more = log_lines(choose([10, 9_000]), step) + choose(["", "", "x" * 2 * FRAME_BYTES + "\n"])
            self.server.walrus("produce", "t", input=more)
            text += more
            expected = text.encode()
            for turn in range(20):
                if turn == 10 and step % 3 != 2:
                    self.server.walrus("compress", "t")
                size = choose([1, 4096, 70_000, 1 << 17, 300_000, 1 << 19, 1 << 20])
                for _ in range(choose([1, 2, 6])):
                    self.assertTrue(os.pread(reader, size, offset) == expected[offset:offset + size])
                    offset = (offset + choose([size] * 20 + [size // 2, -size, 700_000])) % len(text)
            self.assert_prints_as_on_server("cat", *choose([(), EACH_FIELD]), "t")

    def test_other_delimiters_and_entries_that_contain_theirs(self):
        self.pack("nul", TEXT.replace("usual\n", "usual\nagain\0"), "-0")
        self.server.walrus("topic", "create", "lines")
        self.pack("lines", TEXT.replace("0 host", "\0"), "-0")
        self.server.walrus("topic", "create", "--framing", "write", "write")
        self.pack("write", TEXT)
        for topic in "nul", "lines", "write":
            self.assertEqual(self.assert_prints_as_on_server("cat", topic).returncode, 0)
            self.assert_prints_as_on_server("cat", *EACH_FIELD, topic)

    def test_a_command_counts_what_a_trim_takes_from_it(self):
        """That count is right only if the client has found the sequences among the frames."""
        self.server.walrus("topic", "create", "several")
        for topic, text, end in ("single", TEXT, "\n"), ("several", TEXT.replace("0, as usual\n", "\0"), "\0"):
            self.pack(topic, text, *(["-0"] if end == "\0" else []))
            entries = text.removesuffix(end).split(end)
            cat = self.start(*self.words("cat", topic), stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0)
            printed = b""
            while len(printed) < 2_200_000:  # the node has answered the seeks for the first two megabytes
                printed += cat.stdout.read(65536)
            self.server.walrus("trim", topic, len(entries) - 1)
            self.way.cut()  # so that the command surely drops what it has read ahead
            rest, messages = cat.communicate(timeout=PATIENCE_SECONDS)
            kept = len(entries) - 1 - int(messages.split(b" entries were removed")[0].split()[-1])
            self.assertTrue((printed + rest).decode() == "\n".join([*entries[:kept], entries[-1], ""]), topic)

    def test_damage_is_reported_as_on_the_server(self):
        self.pack("t")
        self.server.stop()
        segment = max(self.server.data.rglob("segment-*"), key=lambda path: path.stat().st_blocks)
        stored = segment.read_bytes()
        with open(segment, "r+b") as file:
            file.seek(stored.index(b"\x28\xb5\x2f\xfd", len(stored.rstrip(b"\0")) // 2) + 8)
            file.write(b"broken" * 4)
        self.server.start()
        for words in (), EACH_FIELD:
            failed = self.assert_prints_as_on_server("cat", *words, "t")
            self.assertNotEqual(failed.returncode, 0)
            self.assertIn(b"`walrus check -D DATA_DIRECTORY` on the server lists", failed.stderr)
            self.assertIn(b"skipped", self.assert_prints_as_on_server("cat", "--skip-damage", *words, "t").stderr)

    def test_a_renamed_or_deleted_topic_is_not_mixed_with_its_successor(self):
        remote = RemoteMount(self.cluster, self.url)
        for seed, remove in enumerate((lambda path: path.rename(path.with_name("old")), os.unlink), 1):
            self.pack(name := f"t{seed}")
            reader = self.open(remote.mount / name, os.O_RDONLY)
            start = os.read(reader, 300_000) + os.read(reader, 300_000)
            remove(self.own / name)
            self.pack(name, successor := log_lines(20_000, seed))
            self.assertTrue(run("cat", remote.mount / name) == successor)
            self.assertTrue(start + read_rest(reader, 300_000) == TEXT.encode())

    def test_a_changed_mode_ends_the_reading(self):
        self.pack("t")
        limited = credential(self.cluster, "limited", "read", "--uid", NOBODY)
        remote = RemoteMount(self.cluster, self.url, credential_file=limited)
        reader = self.open(remote.mount / "t", os.O_RDONLY)
        os.read(reader, 300_000)
        (self.own / "t").chmod(0o600)
        hear_pushes(remote)
        for size in 100, 300_000:
            self.assert_fails(errno.EACCES, os.read, reader, size)

    def test_the_memory_is_bounded(self):
        def resident_bytes():
            with open(f"/proc/{remote.process.pid}/statm") as figures:
                return int(figures.read().split()[1]) * os.sysconf("SC_PAGESIZE")

        self.pack("t")
        remote = RemoteMount(self.cluster, self.url)
        before = resident_bytes()
        readers = [os.open(remote.mount / "t", os.O_RDONLY) for _ in range(200)]
        for reader in readers:
            self.assertTrue(os.read(reader, 300_000) + os.read(reader, 300_000) == TEXT[:600_000].encode())
        self.assertLessEqual(figure(remote, "read_ahead_bytes"), AHEAD_BYTES_MAX)
        with open(f"/proc/{remote.process.pid}/maps") as maps:
            if "san.so" not in maps.read():  # a sanitizer keeps freed memory
                self.assertLess(resident_bytes() - before, 3 * AHEAD_BYTES_MAX)
        for reader in readers:
            os.close(reader)
        wait_until(lambda: figure(remote, "read_ahead_bytes") == 0, "the memory is free")
        self.assert_fetches(len(TEXT) / 4, lambda: run("cat", remote.mount / "t"), TEXT)


class Shards(Case):
    def test_a_cluster_and_its_shards(self):
        def check(topic):
            insist(node, "produce", topic, input=TEXT)
            insist(node, "compress", topic)
            for command in [*remote, "cat", topic], [*remote, "cat", "-f", "%s\n", topic], ["cat", mount / topic]:
                before = way.reply_bytes
                self.assertTrue(run(*command) == TEXT)
                self.assertLess(way.reply_bytes - before, len(TEXT) / 3)

        self.begin()
        node, = self.cluster.found(1)
        way = self.proxy(node)
        remote = [WALRUS, "-D", url_of(way.port), "--credential", credential(self.cluster)]
        mount = RemoteMount(self.cluster, url_of(way.port)).mount
        check("t")
        convert(self.cluster, 2, "--copies", 1)
        for name in name_on_each_shard(node, "s").values():
            check(name)


class Released(Packed):
    def test_both_clients_read_the_packs_of_both_servers(self):
        old = require_release()
        self.server.stop()
        self.server.data = self.cluster.root / "old-data"
        for server in old, WALRUS:
            self.server.program = server
            self.server.start()
            if server == old:
                self.pack("t")
            for number, client in enumerate((old, WALRUS)):
                remote = RemoteMount(self.cluster, self.url, name=f"remote{number}{server == old}", program=client)
                self.assertTrue(run("cat", remote.mount / "t") == TEXT)
                for words in (), ("-f", "%s\n"):
                    self.assertTrue(run(client, *self.words("cat", *words, "t")[1:]) == TEXT)
                remote.stop()
            self.server.stop()


if __name__ == "__main__":
    run_tests()
