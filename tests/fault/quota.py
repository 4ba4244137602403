#!/usr/bin/env python3
"""A log that runs into a btrfs quota (EDQUOT), where nothing is overwritten in place, and even that takes room.

Writes are refused whole; all that was acknowledged can be read, also after a close or a kill while not a byte is left; each entry is
consumed once; and when the limit is raised everything goes on, in a daemon that ran meanwhile, too.
"""
import argparse
import contextlib
import errno
import itertools
import os
import pathlib
import subprocess
import sys
import tempfile
from random import Random

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "support"))
import real_disk
from real_disk import Daemon, append, expect, lines, run

ENDS = ("stays", "closed", "killed")
LIMIT_BYTES_MAX = 12 << 20


class Client:
    """Appends and consumes, and knows what the topics must hold. Its calls return False where the quota refused."""

    def __init__(self, mnt, random):
        self.mnt, self.random = mnt, random
        self.content, self.consumed = {"a": b"", "b": b""}, b""

    def fits(self, call):
        try:
            call()
        except OSError as error:
            expect(error.errno == errno.EDQUOT, f"at the quota: {error}")
            return False
        return True

    def produce(self, topic, count):
        def call():
            data = lines(self.random, count)
            append(self.mnt / topic, data)
            self.content[topic] += data
        return self.fits(call)

    def consume(self):
        def call():
            with open(self.mnt / ".drain/a", "rb", buffering=0) as file:
                self.consumed += file.read(1 << 16)
        return self.fits(call)

    def fill(self):
        for count, topic in itertools.product((200, 10, 1), self.content):
            while self.produce(topic, count):
                expect(len(self.content[topic]) < LIMIT_BYTES_MAX, "more was acknowledged than the quota holds")
            self.consume()

    def compare(self, when):
        for topic, content in self.content.items():
            expect(real_disk.read_until_error(self.mnt / topic) == (content, None), f"{when}: {topic} is not what was acknowledged")
        expect(self.consumed + (self.mnt / ".peek/a").read_bytes() == self.content["a"], f"{when}: the cursor is not behind what was consumed")

    def go_on(self):
        expect(all(self.produce(topic, 300) for topic in self.content) and self.consume(), "there is room again, and work does not go on")
        self.compare("with room again")


def read_without_room(daemon, client):
    for topic, content in client.content.items():
        done = subprocess.run([os.environ["WALRUS"], "-D", daemon.data, "cat", topic], capture_output=True)
        expect(done.stdout == content, f"walrus cat without room: {done.stderr.decode()}")
        expect(done.returncode == 0, f"walrus cat printed all, and then: {done.stderr.decode()}")
    with Daemon(daemon.data, daemon.mnt, daemon.options + ",ro"):
        client.compare("mounted without room")
    with contextlib.suppress(real_disk.Refused), daemon:
        client.compare("opened for writing without room")


def trial(work, way, end, random, preload):
    real_disk.make_image(work / "image", "btrfs")
    volume, client = work / "fs/volume", Client(work / "mnt", random)
    policy = random.choice(("each", "every:20ms", "none"))
    options = f"retention=all,sync={policy},{real_disk.WAYS[way]}"
    # Client.fill() expects that no more bytes fit than the quota has.
    daemon = Daemon(volume / "log", client.mnt, options + ",compress=off", preload)

    def limit(size):
        # The first subvolume has this id. A command on its own path would need room within the quota.
        run("btrfs", "qgroup", "limit", str(size), "0/256", volume.parent)

    with real_disk.mounted(work / "image", "btrfs", volume.parent):
        run("btrfs", "quota", "enable", volume.parent)
        run("btrfs", "subvolume", "create", volume)
        limit(random.randint(LIMIT_BYTES_MAX // 2, LIMIT_BYTES_MAX))
        with daemon:
            expect(all(client.produce(topic, 20) for topic in client.content), "refused far below the quota")
            client.fill()
            client.compare("at the quota")
            if random.random() < 0.5:  # as when somebody else has taken the rest
                limit(4096)
                client.fill()
                client.compare("over the quota")
            if end == "stays":
                limit("none")
                client.go_on()
            elif end == "closed":
                daemon.stop()
        read_without_room(daemon, client)
        limit("none")
        daemon.options = options + ",compress=on"
        with daemon:
            client.go_on()
            expect(daemon.stop() == 0, "the daemon failed at its end")
    with real_disk.mounted(work / "image", "btrfs", volume.parent):
        real_disk.expect_clean(daemon.data)
        with daemon:
            client.compare("from the disk")


def campaign(arguments):
    real_disk.need(["btrfs"], ["btrfs"])
    for seed, way, end in itertools.product(arguments.seeds, arguments.way, arguments.end):
        case = f"--seed {seed} --way {way} --end {end}"
        print(case)
        with tempfile.TemporaryDirectory(prefix="quota.") as folder:
            trial(pathlib.Path(folder), way, end, Random(case), arguments.preload)


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--end", nargs="+", choices=ENDS, default=ENDS, help="what becomes of the daemon at the quota")
real_disk.main(parser, campaign)
