#!/usr/bin/env python3
"""The calls on groups against one server, request by request."""
import contextlib
import errno
import os
import random
import shutil
import signal
import socket

import group_rig as rig
from group_rig import ServerCase
from group_wire import LAST_VERSIONS, subscription
from support.checks import wait_until
from support.programs import SEED, run_tests


class Calls(ServerCase):
    def open_consumer(self, group, topic):
        return os.open(self.server.mount / ".consume" / f"@{group}" / topic, os.O_RDWR | os.O_NONBLOCK)

    def mount_may_consume(self, group, topic):
        try:
            os.close(self.open_consumer(group, topic))
        except OSError as error:
            self.assertEqual(error.errno, errno.EBUSY)
            return False
        return True

    def test_every_version(self):
        self.topic("versions")
        for version in range(10):
            with self.subTest(version=version):
                wire, group = self.wire(version), f"v{version}"
                found = wire.find()
                self.assertEqual(f"{found['host']}:{found['port']}", self.address)
                caller = wire.form(group)
                self.assertEqual(wire.ask("Heartbeat", **caller)["error"], 0)
                described = wire.group(group)
                self.assertEqual((described["state"], described["type"], described["protocol"]),
                                 ("Stable", "consumer", "range"))
                self.assertEqual([[each[key] for key in ("member", "client", "host", "metadata", "assignment")]
                                  for each in described["members"]],
                                 [[caller["member"], "test", "127.0.0.1", b"topics", b"all"]])
                self.assertEqual(wire.groups().count(group), 1)
                offset = ("versions", 0, version + 1, f"text {version}")
                self.assertEqual(wire.commit(offset, **caller), [0 if version > 0 else rig.UNKNOWN_MEMBER])
                self.assertEqual(wire.delete(group), rig.NOT_EMPTY)
                self.assertEqual(wire.leave(**caller), 0)
                self.assertEqual(wire.leave(**caller), rig.UNKNOWN_MEMBER)
                self.assertEqual(wire.commit(offset, group=group), [0])
                self.assertEqual(wire.offsets(group, ("versions", 0), ("missing", 0)), [offset, ("missing", 0, -1, "")])
                self.assertEqual(self.server.walrus("cursor", "get", "--group", group, "versions"), f"{version + 1}\n")
                self.assertEqual(wire.group(group)["state"], "Empty")
                self.assertEqual(wire.delete(group), 0)
                self.assertEqual(wire.delete(group), rig.GROUP_NOT_FOUND)
                self.assertEqual(wire.group(group)["state"], "Dead")
                self.assertNotIn(group, wire.groups())

    def test_a_rebalance(self):
        self.topic("rebalance")
        first, second = self.wire(), self.wire()
        old = first.form("two")
        second.start_join("two", instance="fixed")
        wait_until(lambda: first.ask("Heartbeat", **old)["error"] == rig.REBALANCING, "the group rebalances")
        self.assertIn("two", first.groups("PreparingRebalance"))
        self.assertNotIn("two", first.groups("Stable", "Empty"))
        self.assertEqual(first.commit(("rebalance", 0, 3, ""), **old), [0])
        led, joined = first.join("two", member=old["member"]), second.receive()
        self.assertEqual([(each["member"], each["instance"]) for each in led["members"]],
                         [(old["member"], None), (joined["member"], "fixed")])
        self.assertEqual(first.commit(("rebalance", 0, 1, ""), **old), [rig.ILLEGAL_GENERATION])
        static = dict(group="two", generation=joined["generation"], member=joined["member"], instance="fixed")
        second.start("SyncGroup", **static)
        first.ask("SyncGroup", **old | dict(generation=led["generation"]),
                  assignments=[dict(member=joined["member"], assignment=b"yours")])
        self.assertEqual(second.receive()["assignment"], b"yours")
        self.assertEqual(self.wire().join("two", instance="fixed")["generation"], joined["generation"])
        self.assertEqual(second.commit(("rebalance", 0, 1, ""), **static), [rig.FENCED_INSTANCE])
        self.assertEqual(self.cursor("two", "rebalance"), 3)

    def test_a_join_whose_client_has_gone_leaves_no_member(self):
        first, second = self.wire(), self.wire()
        first.form("gone")
        second.start_join("gone")
        wait_until(lambda: len(first.group("gone")["members"]) == 2, "the second member waits")
        second.close()
        wait_until(lambda: len(first.group("gone")["members"]) == 1, "the second member is removed")

    def test_a_join_whose_answer_is_ignored_leaves_no_second_member(self):
        """librdkafka ignores the answer if its subscription has changed meanwhile, and joins again."""
        for version in 4, 9:
            wire, group = self.wire(version), f"ignored{version}"
            values = dict(session=30_000, rebalance=30_000, type="consumer", protocols=subscription("a"))
            offered = wire.ask("JoinGroup", group=group, **values)
            self.assertEqual((offered.error, wire.group(group).members), (rig.ID_REQUIRED, []))
            self.assertEqual(wire.join(group, member=offered.member, **values).error, 0)
            joined = self.wire(version).join(group, member=offered.member, protocols=subscription("a", "b"))
            self.assertEqual([each.member for each in joined.members], [offered.member])
            self.assertEqual(wire.leave(group, offered.member), 0)
            self.assertEqual(wire.join(group, member=offered.member).error, rig.UNKNOWN_MEMBER)

    def test_a_commit_whose_client_has_gone_is_dropped(self):
        self.topic("late")
        wire = self.wire()
        self.assertEqual(wire.commit(("late", 0, 5, ""), group="late"), [0])
        self.server.freeze()
        wire.start("OffsetCommit", group="late", generation=-1, topics=[dict(name="late", partitions=[dict(offset=1)])])
        wire.socket.shutdown(socket.SHUT_WR)
        self.server.process.send_signal(signal.SIGCONT)
        wire.has_ended()
        self.assertEqual(self.cursor("late", "late"), 5)

    def test_a_negative_offset_moves_no_cursor(self):
        self.topic("special")
        wire = self.wire()
        self.assertEqual((wire.commit(("special", 0, -1, ""), group="special"), self.cursor("special", "special")),
                         ([0], 0))
        wait_until(lambda: wire.commit(("special", 0, 4, ""), group="special") == [0], "the mount has let go")
        with open(self.server.mount / ".work/@special/special", "r+b", buffering=0) as worker:
            for answer in b"nack 1h\n", b"ack\n":
                worker.readline()
                worker.write(answer)
        for offset in -1, -2, -1001, -2**63:
            row = ("special", 0, offset, "text")
            wait_until(lambda: wire.commit(row, group="special") == [0], "the mount has let go")
            self.assertEqual((wire.offsets("special"), self.cursor("special", "special")), ([row], 6))
        self.server.kill()
        self.server.start()
        self.assertEqual(self.wire().offsets("special"), [row])
        self.assertEqual(self.server.walrus("consume", "--group", "special", "-n", 1, "special"), "special-6\n")
        self.assertIn("group.special.delayed 1", (self.server.mount / ".stat/special").read_text())
        wire = self.wire()
        wait_until(lambda: wire.commit(("special", 0, 2**63 - 1, ""), group="special") == [0], "the mount has let go")
        self.assertEqual(self.cursor("special", "special"), 10)

    def test_offsets_and_cursors(self):
        self.topic("parts", partitions=3)
        self.topic("parts.b")
        self.server.walrus("topic", "create", "shop/7")
        wire = self.wire()
        offsets = [("parts", 0, 4, "é"), ("parts", 2, 1000, "beyond the end"), ("parts.b", 0, 2, "x" * 4096),
                   ("shop/7", 0, 0, "")]
        refused = [("parts", 3, 1, ""), ("parts", -1, 1, ""), ("none", 0, 1, ""), ("parts", 1, 1, "x" * 4097),
                   ("parts", 1, 1, "\0" * 4096)]
        self.assertEqual(wire.commit(*offsets, *refused, group="exact"),
                         [0] * 4 + [rig.UNKNOWN_TOPIC] * 3 + [rig.TEXT_TOO_LARGE] * 2)
        self.assertEqual(wire.offsets("exact"), offsets)
        self.assertEqual(wire.offsets("exact", ("parts", 1), ("parts.b", 1)),
                         [("parts", 1, -1, ""), ("parts.b", 1, -1, "")])
        self.assertEqual((self.cursor("exact", "parts/0"), self.cursor("exact", "parts/2")), (4, 10))
        self.assertEqual(self.server.walrus("consume", "--group", "exact", "-n", 1, "parts/0"), "parts/0-4\n")
        self.assertEqual(wire.offsets("exact", ("parts", 0)), [("parts", 0, 5, "")])
        reply = wire.ask("OffsetDelete", group="exact",
                         topics=[dict(name="parts", partitions=[dict(index=0), dict(index=1)])])
        self.assertEqual([reply["error"], *(each["error"] for each in reply["topics"][0]["partitions"])], [0, 0, 0])
        self.assertEqual(wire.offsets("exact"), offsets[1:])

    def test_metadata_with_a_nul_comes_back(self):
        self.topic("texts")
        wire = self.wire()
        for text in ("c string\0", "\0", "a\0b\\0\\\0\\", "\\0\\\\", "walrus.escaped:", "walrus.escaped:\\0",
                     "\0" * 2040, "\\" * 4096):
            offset = ("texts", 0, 3, text)
            self.assertEqual(wire.commit(offset, group="texts"), [0])
            self.assertEqual([wire.offsets("texts"), wire.offsets("texts", ("texts", 0))], [[offset]] * 2)

    def test_a_group_with_members_loses_only_offsets_that_none_reads(self):
        def forget(group):
            topics = [dict(name=name, partitions=[dict(index=index) for index in range(count)])
                      for name, count in (("read", 2), ("left", 1), ("none", 1))]
            reply = wire.ask("OffsetDelete", group=group, topics=topics)
            return reply.error or [each.error for topic in reply.topics for each in topic.partitions]

        self.topic("read", partitions=2)
        self.topic("left")
        wire = self.wire()
        offsets = [("left", 0, 1, ""), ("read", 0, 2, ""), ("read", 1, 3, "")]
        expected = [rig.SUBSCRIBED, rig.SUBSCRIBED, 0, rig.UNKNOWN_TOPIC]
        caller = wire.form("changed", protocols=subscription("none", "read"))
        self.assertEqual(forget("changed"), expected)
        self.assertEqual(wire.commit(*offsets, **caller), [0] * 3)
        self.assertEqual(forget("changed"), expected)
        self.assertEqual(wire.offsets("changed"), offsets[1:])
        self.assertEqual(wire.ask("Heartbeat", **caller).error, 0)
        for group, values in ("connect", dict(type="connect", protocols=subscription("read"))), ("garbled", {}):
            self.assertEqual(wire.commit(*offsets, **wire.form(group, **values)), [0] * 3)
            self.assertEqual(forget(group), rig.NOT_EMPTY)
            self.assertEqual(wire.offsets(group), offsets)

    def test_operations_are_described_on_request(self):
        unknown, every = -1 << 31, 1 << 3 | 1 << 6 | 1 << 8
        for version, asks, expected in (3, 0, every), (3, 1, every), (4, 0, unknown), (5, 0, unknown), (5, 1, every):
            reply = self.wire(version).ask("DescribeGroups", groups=["any"], rights=asks)
            self.assertEqual(reply.groups[0].rights, expected, (version, asks))

    def test_only_a_commit_creates_the_group(self):
        wire = self.wire()
        caller = wire.form("unused")
        self.assertEqual(wire.offsets("unused"), [])
        self.assertEqual(wire.commit(("none", 0, 1, ""), **caller), [rig.UNKNOWN_TOPIC])
        self.assertNotIn("unused", self.server.walrus("group", "ls"))

    def test_members_and_the_mount_take_turns(self):
        self.topic("turns")
        wire, offset = self.wire(), ("turns", 0, 2, "")
        self.server.walrus("group", "create", "shared")
        held = self.open_consumer("shared", "turns")
        self.assertEqual(wire.join("shared")["error"], rig.NOT_AVAILABLE)
        self.assertEqual(wire.commit(offset, group="shared"), [rig.UNKNOWN_MEMBER])
        self.assertEqual(wire.delete("shared"), rig.NOT_EMPTY)
        self.assertIn("group 'shared'", self.server.messages())
        os.close(held)
        wait_until(lambda: wire.commit(offset, group="shared") == [0], "the mount has let go")
        caller = wire.form("shared")
        self.assertFalse(self.mount_may_consume("shared", "turns"))
        self.topic("untouched")
        self.assertEqual((self.cursor("shared", "turns"), self.cursor("shared", "untouched")), (2, 0))
        self.assertEqual(self.server.walrus("cursor", "get", "--group", "shared", "turns"), "2\n")
        with self.assertRaises(OSError) as caught:
            (self.server.mount / ".cursor/@shared/turns").write_text("0\n")
        self.assertEqual(caught.exception.errno, errno.EBUSY)
        wire.leave(**caller)
        self.assertTrue(self.mount_may_consume("shared", "turns"))
        wait_until(lambda: wire.join("shared", session=100)["error"] == 0, "the mount has let go")
        self.assertTrue(wait_until(lambda: self.mount_may_consume("shared", "turns"), "the silent member is removed"))

    def test_members_outlast_a_stop_but_no_crash(self):
        self.topic("stop")
        first, second, third = self.wire(), self.wire(), self.wire()
        large = [dict(name="range", metadata=random.randbytes(10_000))]
        stable, offset = third.form("stable", instance="one", protocols=large), ("stop", 0, 77, "kept")
        described = third.group("stable")
        too_large = third.form("too large", protocols=[dict(name="range", metadata=bytes((4 << 20) - 1000))])
        caller = first.form("stopped")
        self.assertEqual(first.commit(("stop", 0, 1, ""), **caller), [0])
        second.start_join("stopped")
        wait_until(lambda: len(first.group("stopped")["members"]) == 2, "the second member waits")
        self.server.stop()
        self.server.start()
        wire = self.wire()
        self.assertFalse(self.mount_may_consume("stopped", "stop"))
        self.assertEqual(wire.group("stable"), described)
        self.assertEqual([wire.ask("Heartbeat", **each).error for each in (stable, caller, too_large)],
                         [0, rig.REBALANCING, rig.UNKNOWN_MEMBER])
        self.assertEqual(wire.commit(offset, **caller), [0])
        self.assertEqual(wire.join("stopped", member=caller["member"]).generation, caller["generation"] + 1)
        self.server.kill()
        self.server.start()
        self.assertTrue(self.mount_may_consume("stopped", "stop"))
        self.assertEqual(self.wire().ask("Heartbeat", **stable)["error"], rig.UNKNOWN_MEMBER)
        self.assertEqual(self.wire().offsets("stopped"), [offset])

    def test_members_join_again_if_their_offsets_changed_during_a_stop(self):
        changes = {"trimmed": ("trim", "trimmed", 7), "moved": ("cursor", "set", "--group", "moved", "moved", 1),
                   "consumed": ("consume", "--group", "consumed", "-n", 2, "consumed"),
                   "deleted": ("group", "rm", "deleted"), "removed": ("topic", "rm", "removed")}
        wire, callers = self.wire(), {}
        for name in changes:
            self.topic(name)
            callers[name] = wire.form(name, session=600_000)
            self.assertEqual(wire.commit((name, 0, 5, ""), **callers[name]), [0])
        self.server.stop()
        for words in changes.values():
            self.server.walrus(*words)
        self.server.start()
        self.assertEqual({name: self.wire().commit((name, 0, 6, ""), **caller)[0] for name, caller in callers.items()},
                         dict.fromkeys(changes, rig.UNKNOWN_MEMBER) | {"trimmed": 0})
        self.assertEqual([self.cursor(name, name) for name in ("moved", "consumed")], [1, 7])
        self.assertTrue(self.mount_may_consume("moved", "moved"))

    def test_a_backup_has_no_members(self):
        self.topic("restored")
        caller, copy = self.wire().form("restored", session=600_000), self.cluster.root / "copy"
        self.server.stop()
        self.server.walrus("backup", copy)
        self.server.start()
        self.append("restored", range(10))
        self.assertEqual(self.wire().commit(("restored", 0, 20, ""), **caller), [0])
        self.server.stop()
        shutil.rmtree(self.server.data)
        copy.rename(self.server.data)
        self.server.start()
        self.assertEqual(self.wire().commit(("restored", 0, 20, ""), **caller), [rig.UNKNOWN_MEMBER])

    def test_a_member_that_does_not_return_after_a_stop_is_removed(self):
        self.topic("absent")
        self.server.walrus("group", "create", "absent")
        self.wire().form("absent", session=1500)
        self.server.stop()
        self.server.start()
        wait_until(lambda: self.mount_may_consume("absent", "absent"), "the member's session ends")

    def test_a_static_leader_that_restarts_still_leads(self):
        wire = self.wire()
        caller = wire.form("led", instance="one")
        joined = wire.join("led", instance="one", reason="a restart")
        self.assertEqual((joined.leader, joined.skips, joined.generation, [each.member for each in joined.members]),
                         (joined.member, 1, caller["generation"], [joined.member]))
        self.assertEqual(wire.ask("SyncGroup", **caller | dict(member=joined.member)).assignment, b"all")
        grown = wire.join("led", instance="one", member=joined.member)
        self.assertEqual((grown.leader, grown.skips, grown.generation), (joined.member, 0, joined.generation + 1))

    def test_a_commit_outlasts_the_records(self):
        self.topic("freed")
        wire, offsets = self.wire(), {"plain": ("freed", 0, 2, ""), "noted": ("freed", 0, 3, "text")}
        for group, offset in offsets.items():
            self.assertEqual(wire.commit(offset, group=group), [0])
        for first, end in (5, self.server.stop), (6, self.server.kill), (7, self.server.stop):
            self.server.walrus("trim", "freed", first)
            for _ in range(2):
                self.assertEqual({group: self.wire().offsets(group)[0] for group in offsets}, offsets)
                self.assertEqual(self.cursor("plain", "freed"), first)
                end()
                self.server.start()
        self.assertEqual(self.wire().commit(("freed", 0, 7, ""), group="noted"), [0])
        self.assertEqual(self.server.walrus("consume", "--group", "plain", "-n", 1, "freed"), "freed-7\n")
        self.assertEqual([self.wire().offsets(group)[0][2:] for group in offsets], [(8, ""), (7, "")])

    def test_a_join_waits_for_a_job_before_finished_ones(self):
        def work(*answers):
            with open(self.server.mount / ".work/@workers/jobs/1", "r+b", buffering=0) as worker:
                for answer in answers:
                    worker.readline()
                    worker.write(answer)
        self.topic("jobs", partitions=2)
        self.server.walrus("group", "create", "workers")
        work(b"nack 1h\n", b"ack\n")
        wire, protocols = self.wire(), subscription("other", "jobs")
        wait_until(lambda: wire.join("workers", protocols=protocols).error != rig.NOT_AVAILABLE or
                   "job 0 of 'jobs/1' is unfinished" in self.server.messages(), "the mount has let go")
        self.assertEqual(wire.join("workers", protocols=protocols).error, rig.NOT_AVAILABLE)
        self.assertTrue(self.mount_may_consume("workers", "jobs/1"))
        wait_until(lambda: wire.commit(("jobs", 0, 0, ""), group="workers") == [0], "the mount has let go")
        other = wire.form("workers", protocols=subscription("job", "jobs2"))
        self.assertEqual(self.wire().join("workers", protocols=protocols).error, rig.NOT_AVAILABLE)
        self.server.stop()
        self.server.start()
        wire = self.wire()
        self.assertEqual(wire.join("workers", protocols=protocols, rebalance=100).error, rig.NOT_AVAILABLE)
        wire.leave(**other)
        self.assertEqual(wire.commit(("jobs", 1, 2, ""), group="workers"), [0])
        work(b"ack\n", b"nack 1h\n")
        wait_until(lambda: wire.join("workers", protocols=protocols).error == 0, "nothing would be repeated")
        self.assertEqual(wire.offsets("workers", ("jobs", 1)), [("jobs", 1, 3, "")])

    def test_a_list_has_only_utf8(self):
        self.topic("latin")
        wire = self.wire()
        self.assertEqual(wire.commit(("latin", 0, 1, ""), group=b"caf\xe9"), [0])
        wire.form(b"th\xe9")
        wire.form("thé", instance=b"one\xff")
        self.assertEqual([name for name in wire.groups() if not name.isascii()], ["thé"])
        self.assertEqual(wire.group("thé").members[0].instance, "one")
        self.assertEqual(wire.delete(b"caf\xe9"), 0)

    def test_refusals(self):
        wire = self.wire()
        for name in "", "a/b", ".hidden", "@at", "nul\0", "line\n", "x" * 256:
            self.assertEqual(wire.join(name)["error"], rig.INVALID_GROUP)
            self.assertEqual(wire.commit(("t", 0, 1, ""), group=name), [rig.INVALID_GROUP])
            self.assertEqual(self.wire(1).offsets(name, ("t", 0)), rig.INVALID_GROUP)
        self.assertEqual(wire.delete("default"), rig.INVALID_GROUP)
        many = [dict(name=f"p{number}") for number in range(40)]
        self.assertEqual(wire.join("g", protocols=many)["error"], rig.INVALID_REQUEST)
        self.assertEqual(wire.find(2)["error"], rig.INVALID_REQUEST)
        for version in 1, 4:
            refusal = self.wire(version).find(1)
            self.assertEqual(refusal["error"], rig.NO_TRANSACTIONS)
            self.assertIn("does not support transactions", refusal["message"])


class Malformed(ServerCase):
    """A changed byte can create a group of any name, so this test has a server of its own."""

    def test_a_malformed_request_ends_only_its_connection(self):
        chance = random.Random(SEED)
        self.topic("malformed")
        bystander = self.wire()
        caller = bystander.form("bystander", session=600_000)
        topics = [dict(name="malformed", indexes=[0], partitions=[dict(index=0, offset=1, text="text")])]
        values = dict(group="target", generation=-1, key="k", keys=["k"], states=["Empty"], type=0, topics=topics,
                      members=[dict(member="m")], assignments=[dict(member="m", assignment=b"a")], groups=["target"])
        special = {"JoinGroup": dict(member="m", session=100, type="t", protocols=[dict(name="p", metadata=b"m")]),
                   "SyncGroup": dict(type="t"),
                   "OffsetFetch": dict(groups=[dict(group="target", topics=topics)])}
        for call, last in LAST_VERSIONS.items():
            for version in range(last + 1):
                for attempt in range(6):
                    with contextlib.closing(self.wire(version)) as wire:
                        request = wire.build(call, **values | special.get(call, {}))
                        if len(request) == 14:  # only a header
                            continue
                        at = chance.randrange(14, len(request))
                        if attempt < 3:
                            self.assertTrue(wire.is_ended_by(request[:at]), f"{call} {version} was cut at {at}")
                        else:
                            request[at] = chance.choice((0, 1, 0x7f, 0x80, 0xff))
                            wire.is_ended_by(request)
        self.assertEqual(bystander.ask("Heartbeat", **caller)["error"], 0)


if __name__ == "__main__":
    run_tests()
