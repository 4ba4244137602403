#!/usr/bin/env python3
"""walrus-node@.service and walrus-copy@.service: their commands work under the units' restrictions."""
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import unittest

from support.checks import wait_until
from support.nodes import Cluster
from support.plain_mount import MountTest, request, run_mount_tests
from support.programs import WALRUS, reserve_port

MOUNT_UNIT = pathlib.Path(os.environ["SYSTEMD_UNIT"])
UNIT = MOUNT_UNIT.with_name("walrus-node@.service")


def settings(unit):
    return dict(re.findall(r"^(\w+)=(.*)$", unit.read_text(), re.M))


def system_calls(names):
    groups = [name for name in names if name.startswith("@")]
    calls = set(names) - set(groups)
    if groups:
        listing = subprocess.check_output(["systemd-analyze", "syscall-filter", *groups], text=True)
        calls |= system_calls(re.findall(r"^ +([@\w-]+)$", listing, re.M))
    return calls


@unittest.skipUnless(os.geteuid() == 0 and all(map(shutil.which, ("systemd-analyze", "strace", "setpriv"))),
                     "needs root, systemd-analyze, strace and setpriv")
class UnitTest(MountTest):
    def assert_valid(self, unit):
        copy = self.work / unit.name
        copy.write_text(re.sub(r"(?m)^ExecStart=\S+", f"ExecStart={WALRUS}", unit.read_text()))
        done = subprocess.run(["systemd-analyze", "--man=no", "verify", copy], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotIn(unit.stem, done.stderr)

    def spawn_restricted(self, unit, arguments, **variables):
        capabilities = unit["CapabilityBoundingSet"].lower().replace("cap_", "+").replace(" ", ",")
        return self.spawn("strace", "-f", "-qq", "-o", "calls", "setpriv", "--no-new-privs", "--bounding-set",
                          f"-all,{capabilities}", WALRUS, *arguments, env={**os.environ, **variables})

    def assert_calls_are_allowed(self, unit):
        calls = (self.work / "calls").read_text(errors="replace")
        self.assertEqual(set(re.findall(r"^\d+ +(\w+)\(", calls, re.M)) -
                         system_calls(unit["SystemCallFilter"].split()), set())
        self.assertLessEqual(set(re.findall(r" socket\((\w+).* = \d", calls)),
                             set(unit["RestrictAddressFamilies"].split()))


class NodeUnit(UnitTest):
    def test_it_is_valid_and_as_strict_as_the_unit_of_the_mount(self):
        node, mount = settings(UNIT), settings(MOUNT_UNIT)
        self.assertEqual({key for key in mount if mount[key] != node.get(key)},
                         {"Description", "Documentation", "After", "ExecStart", "ExecStop", "RestrictAddressFamilies",
                          "IPAddressDeny", "NotifyAccess", "OOMPolicy"})
        self.assert_valid(UNIT)

    def test_other_users_reach_the_mount_point_of_each_unit(self):
        for unit in map(settings, (UNIT, MOUNT_UNIT)):
            srv = self.work / "srv"
            srv.mkdir()
            command = unit["ExecStartPre"].lstrip("-+").replace("/srv/", f"{srv}/").replace("%i", "orders")
            subprocess.run(command.split(), umask=int(unit["UMask"], 8), check=True)
            self.assertEqual([(srv / name).stat().st_mode & 0o777 for name in ("walrus", "walrus/orders")], [0o755] * 2)
            shutil.rmtree(srv)

    def test_a_node_joins_and_serves_within_the_restrictions(self):
        unit = settings(UNIT)
        peer = self.enterContext(Cluster("-o", "config=none", has_mounts=False)).prepare(1).start()
        raft_port, metrics = reserve_port(), reserve_port()
        options = (f"--node-id=2 --raft-port={raft_port} --port={reserve_port()} --join=localhost:{peer.raft_port} "
                   f"-o config=none,sandbox=on,metrics=127.0.0.1:{metrics}")
        command = (unit["ExecStart"].replace("/var/lib/walrus/%i", "data").replace("/srv/walrus/%i", "mnt")
                   .replace("$WALRUS_SERVE_OPTIONS", options).split())
        self.addCleanup(subprocess.run, ["chattr", "-i", self.mnt], check=False)
        self.addCleanup(self.stop_everything)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(str(self.work / "notify"))
            manager.settimeout(90)
            traced = self.spawn_restricted(unit, command[1:], NOTIFY_SOCKET=str(self.work / "notify"))
            ready = manager.recv(4096).decode()
        self.assertIn(f"READY=1\nMAINPID={self.daemon()}\n", ready)
        (self.mnt / "t").write_text("hello\n")
        wait_until(lambda: peer.attempt("cat", "t").stdout == "hello\n", "the first node has the entry")

        served = request(metrics, "/metrics")[1]
        rules = (pathlib.Path(__file__).resolve().parents[3] / "docs/prometheus/walrus.rules.yml").read_text()
        for name in re.findall(r"walrus_cluster_\w+", rules):
            self.assertEqual(served.count(f"\n# TYPE {name} "), 1, name)
            self.assertRegex(served, rf"\n{name}[ {{]")
        self.assertIn("walrus_cluster_has_leader", (self.mnt / ".walrus/metrics").read_text())
        wait_until(lambda: request(metrics, "/healthz")[0] == 200, "the node is healthy")
        refused = self.walrus("restart", "mnt")
        self.assertEqual(refused.returncode, 69)
        self.assertIn("stop it and start it again", refused.stderr)
        peer.kill()
        wait_until(lambda: request(metrics, "/healthz")[0] == 503, "the node reports the lost majority")

        os.kill(self.daemon(), signal.SIGTERM)
        self.assertEqual(traced.wait(), 0)
        self.assertRaises(PermissionError, (self.mnt / "lost").touch)
        self.assert_calls_are_allowed(unit)


class CopyUnit(UnitTest):
    PATH = UNIT.with_name("walrus-copy@.service")

    def test_it_is_valid(self):
        self.assert_valid(self.PATH)

    def start_unit(self, url):
        """With the options that the guide gives."""
        unit = settings(self.PATH)
        guide = (pathlib.Path(__file__).resolve().parents[3] / "docs/guide-hub.md").read_text()
        options = re.search(r'"WALRUS_COPY_OPTIONS=(.*)"', guide)[1].replace("walrus://hub:8080", url)
        command = unit["ExecStart"].replace("/var/lib/walrus/%i", "data").replace("$WALRUS_COPY_OPTIONS", options)
        name, credential = unit["Environment"].replace("/etc/walrus/%i", "main").split("=")
        return self.spawn_restricted(unit, command.replace("%H", "web1").split()[1:], **{name: credential})

    def test_it_copies_a_private_topic_within_the_restrictions(self):
        unit = settings(self.PATH)
        hub = self.enterContext(Cluster("-o", "config=none", has_mounts=False))
        hub.flags += ["--cluster-key", hub.key()]
        server = hub.prepare(None).start()
        url = f"walrus://localhost:{server.port}"
        self.mount()
        (self.mnt / "logs").mkdir(0o700)
        (self.mnt / "logs/app").write_text("1\n")
        os.chown(self.mnt / "logs", 1001, 1001)
        self.assertIn(str(self.start_unit(url).wait()), unit["RestartPreventExitStatus"].split(), "no credential")

        (self.work / "main-copy.credential").touch(0o600)
        (self.work / "main-copy.credential").write_text(
            self.walrus("credential", "create", "web1", "--cluster-key", hub.key(), "--rights", "write").stdout)
        traced = self.start_unit(url)
        wait_until(lambda: server.attempt("cat", "web1/logs/app").stdout == "1\n", "the hub has the entry")
        with open(self.mnt / "logs/app", "a") as log:
            log.write("2\n")
        wait_until(lambda: server.attempt("cat", "web1/logs/app").stdout == "1\n2\n", "the hub has the next entry")
        os.kill(int((self.work / "calls").read_text(errors="replace").split()[0]), signal.SIGTERM)
        self.assertEqual(traced.wait(), -signal.SIGTERM)
        self.assert_calls_are_allowed(unit)


run_mount_tests()
