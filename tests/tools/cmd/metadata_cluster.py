#!/usr/bin/env python3
"""A cluster of 0.2.1 gets its first keys and headers. All nodes then have them, also by catch-up."""
import json
import os
import pathlib
import shutil
import sys
import unittest

from support.checks import wait_until
from support.nodes import Cluster
from support.programs import can_unshare

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "cluster" / "faults"))
from stored import FIXTURES, FLAGS, unpack  # noqa: E402

METADATA_FEATURE = 8


def records(node, topic):
    return [json.loads(line) for line in node.walrus("cat", "--json", topic).splitlines()]


def has_feature(node):
    return bool((node.data / "catalog").read_bytes()[16] & METADATA_FEATURE)


def fail_a_job(node):
    node.walrus("consume", "-n", 2, "--exec", "false", "--max-deliveries", 2, "--dead-letter", "failed", "work")


def truncate_raft_logs(*nodes):
    """Writes until no Raft log of `nodes` holds an entry that exists now."""
    def first_index(node):
        """A snapshot proves nothing, because the leader can keep 64 MiB more for a member that is behind."""
        segments = node.data.glob(".shard-1/raft/[0-9]*-[0-9]*")
        return min((int(path.name.split("-")[0]) for path in segments), default=0)

    def are_truncated():
        with open(nodes[0].mount / "filler", "a") as filler:
            print("x" * 400_000, file=filler)
        return all(first_index(node) > goal for node in nodes)

    goal = nodes[0].own_status()["commit_index"]
    wait_until(are_truncated, "the Raft logs are truncated")


class Metadata(unittest.TestCase):
    def test_first_metadata_and_catch_up(self):
        with Cluster(*FLAGS, "--raft-log-bytes", "16K") as cluster:
            one, two, slow = nodes = unpack(cluster, FIXTURES / "0.2.1.tar.zst")
            for node in nodes:
                self.assertFalse(has_feature(node))
            one.lead()
            slow.stop()  # a frozen node could still find the entries in its connection
            two.walrus("produce", "--entry-key", "k", "--header", "a=b", "work", input="keyed\n")
            fail_a_job(two)
            (one.mount / ".batch").write_text("@key\tleft\nx\t1\n@null\ny\t\nCOMMIT\n")
            one.walrus("produce", "--key-separator", ":", "large",
                       input="".join(f"{number:060000}:{number:02000000}\n" for number in range(9)))
            truncate_raft_logs(one, two)
            slow.start()
            letter = records(slow, "failed")[0]
            self.assertIn("catching up from", slow.messages_of_this_run())
            self.assertEqual((letter["key"], {header["key"]: header["value"] for header in letter["headers"]}), ("k", {
                "a": "b", "walrus.topic": "work", "walrus.group": "default", "walrus.sequence": "0",
                "walrus.deliveries": "2", "walrus.reason": "max-deliveries",
                "walrus.detail": "the command exited with code 1"}))
            self.assertEqual((records(slow, "x")[0]["key"], records(slow, "y")[0]["null"]), ("left", True))
            self.assertEqual(slow.walrus("consume", "-f", "%K\n", "large").split(), ["60000"] * 9)

            # A node that has loaded an image or restarted must go on adding the headers.
            two.kill()
            two.start()
            one.walrus("produce", "work", input="late\n")
            fail_a_job(one)
            for topic in ("failed", "large"):
                self.assertTrue(records(one, topic) == records(two, topic) == records(slow, topic), topic)
            self.assertEqual(len(records(two, "failed")[1]["headers"]), 6)
            one.walrus("cluster", "verify")
            for node in nodes:
                node.stop()
                self.assertTrue(has_feature(node))
                self.assertRegex(node.walrus("check"), "^clean")


if __name__ == "__main__":
    if not (os.access("/dev/fuse", os.W_OK) and can_unshare("--net") and all(map(shutil.which, ("zstd", "ip")))):
        print("skipped: needs /dev/fuse, a network namespace, ip and zstd")
        sys.exit(77)
    unittest.main(warnings="ignore")
