#!/usr/bin/env python3
"""Nodes that do not get out of a full disk."""
import shutil

from full_node import MIB, TOPIC_MIB, SmallDisk, take_free_space
from support.checks import Finding, expect, poll, wait_until
from support.programs import run, run_tests

FREEING_SECONDS = 15


class FullNodes(SmallDisk):
    def test_lagging_cursor(self):
        node = self.found_with_noise()
        node.walrus("group", "create", "--consistency", "at-least-once:1000", "lagging")
        with open(node.mount / ".drain/@lagging/noise", "rb", buffering=0) as consumer:
            consumer.read(2 * MIB)
            (node.mount / ".config/noise").write_text("retention=consumed\n")
            self.fill(node)
            while consumer.read(2 * MIB):
                pass
            has_room = poll(lambda: shutil.disk_usage(node.disk).free > TOPIC_MIB * MIB // 2, FREEING_SECONDS)
            expect(has_room, "consuming frees no space")

    def test_large_dead_letter(self):
        try:
            self.reject_last_delivery(3 * MIB)
        except TimeoutError:
            raise Finding("a full node fails to move a large dead letter") from None

    def test_sparse_copy(self):
        node = self.found()
        node.stop()
        original, node.data = node.data, node.disk / "copy"
        run("cp", "-a", "--sparse=always", original, node.data)
        take_free_space(node.disk)
        node.launch()
        wait_until(lambda: not node.is_running() or "serving" in node.messages_of_this_run(), "the node decides")
        expect(node.is_running(), "a sparse copy does not start on a full disk")


if __name__ == "__main__":
    run_tests()
