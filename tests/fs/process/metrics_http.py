#!/usr/bin/env python3
"""-o metrics: the HTTP server, the alert rules, and a real Prometheus that scrapes a mount on loopback."""
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import unittest
import urllib.parse

from support.checks import wait_until
from support.plain_mount import WALRUSFS, MountTest, request, run_mount_tests
from support.programs import reserve_port

DOCS = pathlib.Path(__file__).resolve().parents[3] / "docs"
RULES = DOCS / "prometheus/walrus.rules.yml"

# For each alert: series that raise it after 90 minutes, and series that must not.
DISK = {"walrus_undo_bytes": "0x90", "walrus_disk_size_bytes": "1000x90"}
PARTITIONS = {'walrus_shard_partition_cursors{instance="a",topic="t/0",parent="t"}': "1x90",
              'walrus_group_cursor{instance="a",topic="t/0",group="g"}': "1x90",
              'walrus_group_cursor{instance="b",topic="t/1",group="g"}': "1x90"}
REFUSING = 'walrus_topic_attention{topic="t",reason="refuses appends"}'
LETTERS = 'walrus_topic_attention{topic="t",reason="dead letters"}'
LIMITED = {'walrus_group_condition{condition="limited"}': "1x90"}
ALERTS = {
    "WalrusPartitionsUnread": ({"walrus_missing_cursors": "2x90"}, {"walrus_missing_cursors": "0x50 2x40"}),
    "WalrusShardPartitionUnread": ({**PARTITIONS, 'walrus_group_cursor{instance="b",topic="t/1",group="h"}': "1x90"},
                                   {**PARTITIONS, 'walrus_group_cursor{instance="b",topic="u/1",group="h"}': "1x90"}),
    "WalrusDown": ({'up{job="walrus"}': "1 0x90"}, {'up{job="walrus"}': "1x89 0"}),
    "WalrusDiskAlmostFull": ({**DISK, "walrus_disk_free_bytes": "40x90"},
                             {**DISK, "walrus_disk_free_bytes": "40x90", "walrus_undo_bytes": "100x90"}),
    "WalrusDiskFilling": ({**DISK, "walrus_disk_free_bytes": "400-2x90"}, {**DISK, "walrus_disk_free_bytes": "220x90"}),
    "WalrusLagGrowing": ({"walrus_group_lag_entries": "0+100x90"}, {"walrus_group_lag_entries": "20000-100x90"}),
    "WalrusEntriesMissed": ({"walrus_group_missed_entries_total": "0x80 5x10"},
                            {"walrus_group_missed_entries_total": "5x90"}),
    "WalrusTopicRefusesAppends": ({REFUSING: "1x90", 'walrus_topic_refuses_appends{topic="t"}': "0x90"},
                                  {REFUSING: "1x90", 'walrus_topic_refuses_appends{topic="t"}': "1x90"}),
    "WalrusManyIds": ({'walrus_topic_attention{reason="many ids"}': "1x90"}, {REFUSING: "1x90"}),
    "WalrusDeadLettersWaiting": ({LETTERS: "1x90"}, {LETTERS: "_x88 1x2"}),
    "WalrusNoWorkerYet": ({'walrus_topic_attention{reason="no worker yet"}': "1x90"}, {LETTERS: "1x90"}),
    "WalrusSourceSilent": ({'walrus_topic_attention{reason="silent"}': "1x90"}, {LETTERS: "1x90"}),
    "WalrusSyncFailed": ({"walrus_sync_failures_total": "0x89 1"}, {"walrus_sync_failures_total": "0x90"}),
    "WalrusAppendsRefused": ({"walrus_topic_refuses_appends": "0x89 1"}, {"walrus_topic_refuses_appends": "0x90"}),
    "WalrusDamage": ({"walrus_damaged_cursors": "1x90"}, {"walrus_topic_damages": "0x90"}),
    "WalrusNoLeader": ({"walrus_cluster_has_leader": "1x80 0x10"}, {"walrus_cluster_has_leader": "1x89 0"}),
    "WalrusReplicationLag": ({"walrus_cluster_replication_lag_entries": "5000x90"},
                             {"walrus_cluster_replication_lag_entries": "0x89 5000"}),
    "WalrusLagOld": ({"walrus_group_lag_seconds": "0+60x90"}, {"walrus_group_lag_seconds": "600x90"},
                     {"walrus_group_lag_seconds": "0+60x90", **LIMITED}),
    "WalrusLimitTooLow": ({"walrus_group_lag_entries": "0+1x90", **LIMITED}, {"walrus_group_lag_entries": "0+1x90"},
                          {"walrus_group_lag_entries": "900-1x90", **LIMITED}),
    "WalrusManyJobsDelayed": ({"walrus_group_delayed_entries": "5000x90", "walrus_group_due_later_entries": "0x90"},
                              {"walrus_group_delayed_entries": "5000x90",
                               "walrus_group_due_later_entries": "5000x85 0x5"}),
    "WalrusGroupAtLimit": ({"walrus_group_at_limit": "1x90"}, {"walrus_group_at_limit": "0x88 1x2"}),
    "WalrusGroupPaused": ({"walrus_group_paused": "1x90"}, {"walrus_group_paused": "0x88 1x2"}),
    "WalrusNodeUnhealthy": ({'walrus_cluster_health{state="damaged"}': "1x90"},
                            {'walrus_cluster_health{state="ok"}': "1x90",
                             'walrus_cluster_health{state="healing"}': "0x89 1"}),
    "WalrusReplicasDiffer": ({"walrus_cluster_replicas_differ": "0x80 1x10"},
                             {"walrus_cluster_replicas_differ": "0x89 1"}),
    "WalrusNodeRepaired": ({"walrus_cluster_damages_total": "0x80 1x10"}, {"walrus_cluster_damages_total": "1x90"}),
    "WalrusNodeCannotVote": ({"walrus_cluster_votes": "0x90"}, {"walrus_cluster_votes": "1x85 0x5"}),
    "WalrusNodeFull": ({"walrus_cluster_room_bytes": "0x90"}, {"walrus_cluster_room_bytes": "4096x90"}),
    "WalrusClockWrong": ({"walrus_cluster_clock_offset_seconds": "-60x90"},
                         {"walrus_cluster_clock_offset_seconds": "1x90"}),
    "WalrusShardUnavailable": ({'walrus_shard_has_leader{instance="a",shard="1"}': "0x90",
                                'walrus_shard_copies{instance="a",shard="1"}': "1x90"},
                               {'walrus_shard_has_leader{instance="a",shard="1"}': "0x90",
                                'walrus_shard_has_leader{instance="b",shard="1"}': "1x90",
                                'walrus_shard_copies{instance="a",shard="2"}': "0x90",
                                'walrus_shard_copies{instance="b",shard="2"}': "3x90"}),
    "WalrusShardMissingCopies": ({'walrus_shard_missing_copies{instance="a",shard="1"}': "1x90",
                                  'walrus_shard_missing_copies{instance="b",shard="1"}': "0x90"},
                                 {'walrus_shard_missing_copies{instance="a",shard="1"}': "0x85 1x5"}),
    "WalrusDeadLettersStuck": ({'walrus_shard_transit_seconds{instance="a",shard="1"}': "0+60x90"},
                               {'walrus_shard_transit_seconds{instance="a",shard="1"}': "0+60x90",
                                'walrus_shard_transit_seconds{instance="b",shard="1"}': "1x90"}),
}


def names(text):
    return set(re.findall(r"^(walrus_\w+)", text, re.M))


class MetricsTest(MountTest):
    def setUp(self):
        super().setUp()
        self.port = reserve_port()
        self.option = f"metrics=127.0.0.1:{self.port}"

    def mount_with_lag(self):
        self.mount("-o", self.option)
        (self.mnt / 'a "b\\').write_text("1\n2\n3\n")
        self.assertEqual(self.walrus("-D", "data", "consume", "-n", "1", 'a "b\\').stdout, "1\n")


class Server(MetricsTest):
    def test_paths_and_bad_requests(self):
        self.mount_with_lag()
        (self.mnt / ".config" / 'a "b\\').write_text("retention=consumed\n")
        self.walrus("-D", "data", "group", "create", "idle")
        (self.mnt / "sick").write_text("1\n")
        self.walrus("-D", "data", "consume", "--dead-letter", "failed", "--exec", "false", "sick")
        with socket.create_connection(("127.0.0.1", self.port)) as stalled:
            stalled.sendall(b"GET /met")
            self.assertEqual(request(self.port, "/healthz"), (200, "ok\n"))
            stalled.sendall(b"\0\r\n\r\n")
        status, text = request(self.port, "/metrics")
        self.assertEqual(status, 200)
        self.assertEqual(names(text), names((self.mnt / ".walrus/metrics").read_text()))
        self.assertIn('walrus_group_lag_entries{topic="a \\"b\\\\",group="default"} 2\n', text)
        used = set(re.findall(r"walrus_(?!cluster_|shard_)\w+", RULES.read_text()))
        self.assertEqual(used - names(text), set())
        self.assertEqual(request(self.port, "/metrics", "HEAD"), (200, ""))
        self.assertEqual(request(self.port, "/other")[0], 404)
        self.assertEqual(request(self.port, "/metrics", "POST")[0], 405)

    def test_topics_and_groups_never_share_a_label(self):
        self.mount("-o", self.option)
        labels = {b"a\xff": r"a\\xff", rb"a\xff": r"a\\x5cxff", rb"a\x5cxff": r"a\\x5cx5cxff", rb"a\x41": r"a\\x41",
                  b"a\\\xff": r"a\\\\xff", b"a\xc2\x85": r"a\\xc2\\x85", rb"a\xc2\x85": r"a\\x5cxc2\\x5cx85"}
        for name in map(os.fsdecode, labels):
            (self.mnt / name).write_text("1\n")
            (self.mnt / f".drain/@{name}").mkdir()
            (self.mnt / f".drain/@{name}" / name).read_text()
        text = request(self.port, "/metrics")[1]
        for pattern in r'^walrus_topic_entries{topic="(.*)"}', r'^walrus_group_cursor{.*group="(.*)"}':
            self.assertCountEqual(re.findall(pattern, text, re.M), labels.values())

    def test_clients_that_do_not_read_cost_bounded_memory(self):
        self.mount("-o", self.option)
        directory = self.mnt.joinpath(*["\udcff" * 250] * 4)
        directory.mkdir(parents=True)
        for number in range(100):
            (directory / str(number)).touch()
        size = len(request(self.port, "/metrics")[1])
        self.assertGreater(size, 3 << 20)
        process = pathlib.Path(f"/proc/{self.daemon()}")

        def resident():
            return int((process / "statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE")
        before = resident()
        for _ in range(50):
            stalled = self.enterContext(socket.create_connection(("127.0.0.1", self.port)))
            stalled.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
            self.assertIn(b" 200 ", stalled.recv(100))
        if "libasan" not in (process / "maps").read_text():  # which keeps freed memory
            self.assertLess(resident() - before, (16 << 20) + 8 * size)
        self.assertAlmostEqual(len(request(self.port, "/metrics")[1]), size, delta=1000)

    def test_the_port_survives_a_restart_and_follows_the_configuration(self):
        (self.work / "conf").write_text(self.option)
        self.mount()
        self.restart()
        self.assertEqual(request(self.port, "/healthz")[0], 200)
        other = reserve_port()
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


@unittest.skipUnless(shutil.which("promtool") and shutil.which("prometheus"), "no Prometheus")
class Prometheus(MetricsTest):
    def promtool(self, *arguments, text=None):
        done = subprocess.run(["promtool", *arguments], input=text, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_each_alert_fires_only_when_it_should(self):
        self.assertEqual(set(re.findall(r"alert: (\w+)", RULES.read_text())), set(ALERTS))
        tests = [{"name": alert, "interval": "1m",
                  "input_series": [{"series": name, "values": values} for name, values in series.items()],
                  "promql_expr_test": [{
                      "expr": f'count(ALERTS{{alertname="{alert}",alertstate="firing"}}) or vector(0)',
                      "eval_time": "90m", "exp_samples": [{"labels": "{}", "value": count}]}]}
                 for alert, cases in ALERTS.items() for count, series in zip((1, 0, 0), cases)]
        (self.work / "tests.yml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": tests}))
        self.promtool("check", "rules", RULES)
        self.promtool("test", "rules", self.work / "tests.yml")

    def test_prometheus_scrapes_with_the_documented_configuration(self):
        self.mount_with_lag()
        self.promtool("check", "metrics", text=request(self.port, "/metrics")[1])
        documented = re.findall(r"^```yaml\n(.*?)^```", (DOCS / "monitoring.md").read_text(), re.M | re.S)[0]
        (self.work / "prometheus.yml").write_text(
            "global: {scrape_interval: 1s}\n" +
            re.sub(r"/usr/\S+\.yml", str(RULES), documented).replace("9464", str(self.port)))
        port = reserve_port()
        self.spawn("prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", "--log.level=error",
                   f"--web.listen-address=127.0.0.1:{port}")

        def lag():
            query = urllib.parse.urlencode({"query": 'walrus_group_lag_entries{job="walrus"}'})
            try:
                status, text = request(port, "/api/v1/query?" + query)
            except ConnectionError:
                return None
            return status == 200 and json.loads(text)["data"]["result"]
        samples = wait_until(lag, "Prometheus scrapes")
        self.assertEqual([(one["metric"]["topic"], one["value"][1]) for one in samples], [('a "b\\', "2")])
        rules = json.loads(request(port, "/api/v1/rules")[1])["data"]["groups"][0]["rules"]
        self.assertEqual({rule["name"] for rule in rules}, set(ALERTS))


run_mount_tests()
