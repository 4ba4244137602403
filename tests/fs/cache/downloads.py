#!/usr/bin/env python3
"""Downloads with sendfile(2) get no zeros and reach the size, while the topic grows and others ask for its size.

The first read through the cache of an inode is the hardest, so each download opens the topic again.
"""
import multiprocessing
import os
import tempfile

from support.checks import PATIENCE_SECONDS
from support.plain_mount import MountTest, run_mount_tests

LINE = b"entry\n"
TAIL_BYTES = 1000 * len(LINE)
DOWNLOADS = int(os.environ.get("WALRUS_TEST_EPISODES", "4")) * 500
FORK = multiprocessing.get_context("fork")


class Downloads(MountTest):
    def repeat(self, step):
        """Returns a child that repeats the step until the test ends."""
        def run():
            while not is_over.value:
                step()

        is_over = FORK.RawValue("b")
        child = FORK.Process(target=run)
        child.start()
        self.addCleanup(child.join, PATIENCE_SECONDS)
        self.addCleanup(setattr, is_over, "value", 1)
        return child

    def download(self, path, sink):
        with open(path, "rb", buffering=0) as topic:
            size = os.fstat(topic.fileno()).st_size
            at = start = max(size - TAIL_BYTES, 0)
            sink.seek(0)
            while at < size and (step := os.sendfile(sink.fileno(), topic.fileno(), at, size + TAIL_BYTES - at)):
                at += step
        self.assertGreaterEqual(at, size)
        self.assertEqual(os.pread(sink.fileno(), at - start, 0), (LINE * 2001)[:at - start])

    def test_beside_stats(self):
        self.mount()
        path = self.mnt / "t"
        writer = self.enterContext(open(path, "ab", buffering=0))
        writer.write(LINE)
        children = [self.repeat(lambda: writer.write(LINE))] + [self.repeat(path.stat) for _ in range(4)]
        sink = self.enterContext(tempfile.TemporaryFile(buffering=0))
        for _ in range(DOWNLOADS):
            self.download(path, sink)
        self.assertTrue(all(child.is_alive() for child in children))


run_mount_tests()
