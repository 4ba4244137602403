#!/usr/bin/env python3
"""walrus-node@.service: its command runs a cluster under the unit's restrictions."""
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
class NodeUnit(MountTest):
    def test_it_is_valid_and_as_strict_as_the_unit_of_the_mount(self):
        node, mount = settings(UNIT), settings(MOUNT_UNIT)
        self.assertEqual({key for key in mount if mount[key] != node.get(key)},
                         {"Description", "Documentation", "After", "ExecStart", "ExecStop", "RestrictAddressFamilies",
                          "IPAddressDeny", "NotifyAccess", "OOMPolicy"})
        copy = self.work / UNIT.name
        copy.write_text(re.sub(r"(?m)^ExecStart=\S+", f"ExecStart={WALRUS}", UNIT.read_text()))
        done = subprocess.run(["systemd-analyze", "--man=no", "verify", copy], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotIn("walrus-node@", done.stderr)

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
        capabilities = unit["CapabilityBoundingSet"].lower().replace("cap_", "+").replace(" ", ",")
        self.addCleanup(subprocess.run, ["chattr", "-i", self.mnt], check=False)
        self.addCleanup(self.stop_everything)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(str(self.work / "notify"))
            manager.settimeout(90)
            traced = self.spawn("strace", "-f", "-qq", "-o", "calls", "setpriv", "--no-new-privs", "--bounding-set",
                                f"-all,{capabilities}", WALRUS, *command[1:],
                                env={**os.environ, "NOTIFY_SOCKET": str(self.work / "notify")})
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
        calls = (self.work / "calls").read_text(errors="replace")
        self.assertEqual(set(re.findall(r"^\d+ +(\w+)\(", calls, re.M)) -
                         system_calls(unit["SystemCallFilter"].split()), set())
        self.assertLessEqual(set(re.findall(r" socket\((\w+).* = \d", calls)),
                             set(unit["RestrictAddressFamilies"].split()))


run_mount_tests()
