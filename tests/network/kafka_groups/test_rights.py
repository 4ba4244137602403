#!/usr/bin/env python3
"""The calls on groups respect a login's rights and uid."""
import os
import ssl

import group_rig as rig
from group_rig import ServerCase
from group_wire import Wire
from kafka_wire import batch
from support.programs import WALRUS, run, run_tests


class Rights(ServerCase):
    @classmethod
    def flags(cls):
        certificate, key = cls.cluster.root / "certificate", cls.cluster.root / "private"
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
            "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate)
        cls.tls = ssl.create_default_context(cafile=certificate)
        return ["--cluster-key", cls.cluster.key(), "--require-credential", "--kafka-cert", certificate, "--kafka-key",
                key]

    def login(self, rights, *options):
        credential = run(WALRUS, "credential", "create", "user", "--cluster-key", self.cluster.key(), "--rights",
                         rights, *options)
        identity, secret = (line.split("=")[1] for line in credential.split())
        wire = Wire(self.server.kafka_port, tls=self.tls)
        self.addCleanup(wire.close)
        wire.call("SaslHandshake", 1, mechanism="PLAIN")
        self.assertEqual(wire.call("SaslAuthenticate", 2, token=f"\0{identity}\0{secret}").error, 0)
        return wire

    def forget(self, wire, group, topic):
        reply = wire.ask("OffsetDelete", group=group, topics=[dict(name=topic, partitions=[dict(index=0)])])
        return reply.error or reply.topics[0].partitions[0].error

    def test_rights(self):
        self.topic("t")
        reader, writer, admin, offset = self.login("read"), self.login("write"), self.login("admin"), ("t", 0, 1, "")
        caller = writer.form("user:g")
        self.assertEqual(writer.commit(offset, **caller), [0])
        for wire in reader, admin:
            self.assertEqual([wire.join("user:g").error, wire.ask("SyncGroup", **caller).error, wire.leave(**caller),
                              wire.ask("Heartbeat", **caller).error, *wire.commit(offset, **caller)],
                             [rig.GROUP_DENIED] * 5)
        self.assertEqual((reader.offsets("user:g"), reader.group("user:g").state), ([offset], "Stable"))
        described = [wire.ask("DescribeGroups", groups=["user:g"], rights=1).groups[0]
                     for wire in (writer, admin, reader)]
        self.assertEqual([group.rights for group in described], [1 << 3, 1 << 6, 1 << 8])
        self.assertIn("user:g", reader.groups())
        self.assertEqual((writer.offsets("user:g"), writer.group("user:g").error, writer.groups()),
                         (rig.GROUP_DENIED, rig.GROUP_DENIED, []))
        writer.leave(**caller)
        self.assertEqual([self.forget(wire, "user:g", "t") for wire in (reader, writer, admin)],
                         [rig.GROUP_DENIED] * 2 + [0])
        self.assertEqual([wire.delete("user:g") for wire in (reader, writer, admin)], [rig.GROUP_DENIED] * 2 + [0])

    def test_only_its_own_groups(self):
        self.topic("inside/t")
        self.topic("outside")
        for wire in self.login("write"), self.login("read,write", "--into=inside"):
            self.assertEqual([wire.join("theirs").error, *wire.commit(("inside/t", 0, 1, ""), group="theirs")],
                             [rig.GROUP_DENIED] * 2)
        self.assertEqual(wire.commit(("inside/t", 0, 1, ""), ("outside", 0, 1, ""), **wire.form("user:own")),
                         [0, rig.TOPIC_DENIED])

    def test_topics_of_a_sender(self):
        self.topic("web10/t")
        wire = self.login("write", "--into=web1")
        self.server.walrus("topic", "create", "web1/t")
        self.assertEqual([wire.produce(name, batch(b"x")).error for name in ("web1/t", "web10/t")],
                         [0, rig.TOPIC_DENIED])
        self.assertEqual(wire.create("elsewhere").error, rig.TOPIC_DENIED)
        wire.describe("by-itself", creates=1)
        self.assertFalse((self.server.mount / "by-itself").exists())
        for name, is_made in ("web1/new", True), ("web1/a b", False), ("web10/new", False), ("web1-new", False):
            wire.describe(name, creates=1)
            self.assertEqual((self.server.mount / name).exists(), is_made, name)
        wire = self.login("write")
        for configs in dict(retention_ms=1), dict(retention_bytes=1), dict(cleanup_policy="compact"):
            self.assertEqual(wire.create("made", **configs).error, rig.TOPIC_DENIED, configs)
        self.assertEqual([wire.create("made", count=2).error, wire.describe("auto", creates=1).error], [0, 0])
        self.assertEqual(self.login("read,write").create("limited", retention_ms=1000).error, 0)

    def test_uids(self):
        modes = {"hidden": 0o600, "open": 0o666, "readable": 0o644}
        for name, mode in modes.items():
            self.topic(name)
            os.chmod(self.server.mount / name, mode)
        offsets = [(name, 0, 1, "") for name in modes]

        def log_in():
            return (self.login("read,write,admin", f"--uid={uid}") for uid in (4711, 4712, 0))
        ann, bob, root = log_in()
        self.assertEqual(ann.commit(*offsets, group="u"), [rig.TOPIC_DENIED, 0, rig.TOPIC_DENIED])
        self.assertEqual(root.commit(*offsets, group="u"), [0, 0, 0])
        self.assertEqual((ann.offsets("u"), ann.offsets("u", ("hidden", 0))), (offsets[1:], rig.TOPIC_DENIED))
        self.assertEqual((self.forget(ann, "u", "open"), ann.delete("u")), (rig.TOPIC_DENIED, rig.GROUP_DENIED))
        caller = ann.form("u", session=600_000)
        self.server.stop()
        self.server.start()
        ann, bob, root = log_in()
        self.assertEqual(ann.ask("Heartbeat", **caller).error, 0)
        self.assertEqual([bob.join("u").error, bob.leave(**caller), bob.group("u").error,
                          *bob.commit(offsets[1], **caller)], [rig.GROUP_DENIED] * 4)
        self.assertEqual(root.leave(**caller), 0)
        bob.form("u")


if __name__ == "__main__":
    run_tests()
