#!/usr/bin/env python3
"""Files that stay open while a server is restored."""
import os
import unittest

from support.checks import expect, wait_until
from support.nodes import Cluster
from support.programs import run_tests
from support.remote_mount import RemoteMount, url_of


class Restores(unittest.TestCase):
    def test_follower_after_a_restore_of_the_server(self):
        def has_last_entry():
            got.extend(follower.read(100) or b"")
            return got.endswith(b"new 2\n")

        with Cluster(has_mounts=False) as cluster:
            server = cluster.prepare_single("--cluster-key", cluster.key()).start()
            server.walrus("topic", "create", "t")
            server.walrus("backup", cluster.root / "backup")
            remote = RemoteMount(cluster, url_of(server.port))
            with open(remote.mount / ".follow" / "t", "rb", buffering=0) as follower:
                server.walrus("produce", "t", input="old 1\n")
                self.assertEqual(follower.read(100), b"old 1\n")
                server.stop()
                server.data = cluster.root / "backup"
                server.start()
                server.walrus("produce", "t", input="new 1\nnew 2\n")
                os.set_blocking(follower.fileno(), False)
                got = bytearray()
                try:
                    wait_until(has_last_entry, "the follower has the last entry")
                except OSError:
                    return  # an error tells the reader that the log has changed
            expect(got == b"new 1\nnew 2\n", f"a follower skips entries in silence: {bytes(got)}")


if __name__ == "__main__":
    run_tests()
