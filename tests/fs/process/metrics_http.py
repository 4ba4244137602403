#!/usr/bin/env python3
"""-o metrics: the HTTP server, the alert rules, and a real Prometheus that scrapes a mount on loopback."""
import json
import pathlib
import re
import shutil
import socket
import subprocess
import unittest
import urllib.parse

import rig
from rig import WALRUSFS, free_port, request, wait_for

DOCS = pathlib.Path(__file__).resolve().parents[3] / "docs"
RULES = DOCS / "prometheus/walrus.rules.yml"
needs_prometheus = unittest.skipUnless(shutil.which("promtool") and shutil.which("prometheus"), "no Prometheus")

# For each alert: series that raise it after 90 minutes, and series that must not.
DISK = {"walrus_undo_bytes": "0x90", "walrus_disk_size_bytes": "1000x90"}
ALERTS = {
    "WalrusDown": ({'up{job="walrus"}': "1 0x90"}, {'up{job="walrus"}': "1x89 0"}),
    "WalrusDiskAlmostFull": ({**DISK, "walrus_disk_free_bytes": "40x90"},
                             {**DISK, "walrus_disk_free_bytes": "40x90", "walrus_undo_bytes": "100x90"}),
    "WalrusDiskFilling": ({**DISK, "walrus_disk_free_bytes": "400-2x90"}, {**DISK, "walrus_disk_free_bytes": "220x90"}),
    "WalrusLagGrowing": ({"walrus_group_lag_entries": "0+100x90"}, {"walrus_group_lag_entries": "20000-100x90"}),
    "WalrusEntriesMissed": ({"walrus_group_overtaken_entries": "0x80 5x10"},
                            {"walrus_group_overtaken_entries": "5x90"}),
    "WalrusSyncFailed": ({"walrus_sync_failures_total": "0x89 1"}, {"walrus_sync_failures_total": "0x90"}),
    "WalrusDamage": ({"walrus_damaged_cursors": "1x90"}, {"walrus_topic_damages": "0x90"}),
    "WalrusNoLeader": ({"walrus_cluster_has_leader": "1x80 0x10"}, {"walrus_cluster_has_leader": "1x89 0"}),
    "WalrusReplicationLag": ({"walrus_cluster_replication_lag_entries": "5000x90"},
                             {"walrus_cluster_replication_lag_entries": "0x89 5000"}),
}


def names(text):
    return set(re.findall(r"^(walrus_\w+)", text, re.M))


class Metrics(rig.MountTest):
    def setUp(self):
        super().setUp()
        self.port = free_port()
        self.option = f"metrics=127.0.0.1:{self.port}"

    def mount_with_lag(self):
        self.mount("-o", self.option)
        (self.mnt / 'a "b\\').write_text("1\n2\n3\n")
        self.assertEqual(self.walrus("-D", "data", "consume", "-n", "1", 'a "b\\').stdout, "1\n")

    def test_paths_and_bad_requests(self):
        self.mount_with_lag()
        with socket.create_connection(("127.0.0.1", self.port)) as stalled:
            stalled.sendall(b"GET /met")
            self.assertEqual(request(self.port, "/healthz"), (200, "ok\n"))
            stalled.sendall(b"\0\r\n\r\n")
        status, text = request(self.port, "/metrics")
        self.assertEqual(status, 200)
        self.assertEqual(names(text), names((self.mnt / ".walrus/metrics").read_text()))
        self.assertIn('walrus_group_lag_entries{topic="a \\"b\\\\",group="default"} 2\n', text)
        used = set(re.findall(r"walrus_(?!cluster_)\w+", RULES.read_text()))
        self.assertEqual(used - names(text), set())
        self.assertEqual(request(self.port, "/metrics", "HEAD"), (200, ""))
        self.assertEqual(request(self.port, "/")[0], 404)
        self.assertEqual(request(self.port, "/metrics", "POST")[0], 405)

    def test_the_port_survives_a_restart_and_follows_the_configuration(self):
        (self.work / "conf").write_text(self.option)
        self.mount()
        self.restart()
        self.assertEqual(request(self.port, "/healthz")[0], 200)
        other = free_port()
        (self.work / "conf").write_text(f"metrics = 127.0.0.1:{other}")
        self.restart()
        self.assertEqual(request(other, "/healthz")[0], 200)

    def test_without_a_mount(self):
        subprocess.run([WALRUSFS, "--no-mount", self.log, "-o", "config=none," + self.option], check=True)
        self.walrus("-D", "data", "topic", "create", "t")
        self.assertIn('walrus_topic_entries{topic="t"} 0\n', request(self.port, "/metrics")[1])
        self.assertEqual(request(self.port, "/healthz")[0], 200)

    def test_bad_addresses_mount_nothing(self):
        with socket.create_server(("127.0.0.1", self.port)):
            for address, code, message in (("9464", 64, "expected HOST:PORT"), (":9464", 64, "expected HOST:PORT"),
                                           ("127.0.0.1:65536", 64, "expected HOST:PORT"),
                                           (f"127.0.0.1:{self.port}", 69, "Address already in use")):
                done = subprocess.run(self.mount_command("-o", f"metrics={address}"), cwd=self.work,
                                      capture_output=True, text=True, check=False)
                self.assertEqual(done.returncode, code, address)
                self.assertIn(message, done.stderr)
                self.assertFalse(self.mnt.is_mount())

    def promtool(self, *arguments, text=None):
        done = subprocess.run(["promtool", *arguments], input=text, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    @needs_prometheus
    def test_each_alert_fires_only_when_it_should(self):
        self.assertEqual(set(re.findall(r"alert: (\w+)", RULES.read_text())), set(ALERTS))
        tests = [{"name": alert, "interval": "1m",
                  "input_series": [{"series": name, "values": values} for name, values in series.items()],
                  "promql_expr_test": [{
                      "expr": f'count(ALERTS{{alertname="{alert}",alertstate="firing"}}) or vector(0)',
                      "eval_time": "90m", "exp_samples": [{"labels": "{}", "value": count}]}]}
                 for alert, cases in ALERTS.items() for count, series in zip((1, 0), cases)]
        (self.work / "tests.yml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": tests}))
        self.promtool("check", "rules", RULES)
        self.promtool("test", "rules", self.work / "tests.yml")

    @needs_prometheus
    def test_prometheus_scrapes_with_the_documented_configuration(self):
        self.mount_with_lag()
        self.promtool("check", "metrics", text=request(self.port, "/metrics")[1])
        documented = re.findall(r"^```yaml\n(.*?)^```", (DOCS / "monitoring.md").read_text(), re.M | re.S)[0]
        (self.work / "prometheus.yml").write_text(
            "global: {scrape_interval: 1s}\n" +
            re.sub(r"/usr/\S+\.yml", str(RULES), documented).replace("9464", str(self.port)))
        port = free_port()
        self.spawn("prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", "--log.level=error",
                   f"--web.listen-address=127.0.0.1:{port}")

        def lag():
            query = urllib.parse.urlencode({"query": 'walrus_group_lag_entries{job="walrus"}'})
            try:
                status, text = request(port, "/api/v1/query?" + query)
            except ConnectionError:
                return None
            return status == 200 and json.loads(text)["data"]["result"]
        samples = wait_for(lag, "Prometheus to scrape")
        self.assertEqual([(one["metric"]["topic"], one["value"][1]) for one in samples], [('a "b\\', "2")])
        rules = json.loads(request(port, "/api/v1/rules")[1])["data"]["groups"][0]["rules"]
        self.assertEqual({rule["name"] for rule in rules}, set(ALERTS))


rig.main()
