#!/usr/bin/env python3
"""Checks Kafka's state, jobs that wait, ids and revocations in the logs, clusters and backups of releases.

Producers and ids expire after a day, and the jobs are due then, so the nodes' clocks show the time of the fixture.
"""
import itertools
import tarfile
import time
import unittest

from stored import (FIXTURES, FLAGS, LOG_FIXTURES, PREFIXES, check_workers_are_known, has_job_state, has_level_4_state,
                    has_level_5_state, has_level_6_state, has_level_7_state, has_level_8_state, is_backup, job_state,
                    kafka_state, open_kafka_ports, prepare, require_namespaces, rule_state, topic_state, unpack)
from support.nodes import Cluster
from support.programs import faketime_library, run, run_tests

VERSIONS = ("0.2.2", "0.2.3", "0.2.4", "0.2.5", "0.2.6", "0.3.0", "0.4.0")
DAY_SECONDS = 86_400
NO_PERMISSION = 77


def set_clocks(nodes, version, seconds_later):
    """All fixtures of a version were written within a few minutes."""
    with tarfile.open(LOG_FIXTURES / f"{version}-kafka.tar.gz") as archive:
        written = archive.next().mtime
    for node in nodes:
        node.set_clock(written + seconds_later - int(time.time()))


def prepare_in_the_past(cluster, version):
    nodes = prepare(cluster)
    open_kafka_ports(nodes)
    cluster.flags += ["--cluster-key", cluster.key()]
    set_clocks(nodes, version, 600)
    return nodes


def check_configs_and_later_jobs(nodes, archive, version, *prefixes):
    kafka_state(nodes[-1], "check-configs", *prefixes)
    job_state(nodes[0], "check-early", *prefixes)
    for prefix in prefixes if has_level_4_state(archive) else ():
        # With shards, the shard of these jobs was idle while the clocks were ahead.
        saw_step = has_level_7_state(archive) and prefix == "image" and "-shards" not in archive.name
        job_state(nodes[0], "check-shortened" if saw_step else "check-snoozed", prefix)
    if has_level_5_state(archive):
        job_state(nodes[0], "check-ids", *prefixes)
    set_clocks(nodes, version, 2 * DAY_SECONDS)
    job_state(nodes[-1], "check-due", *prefixes)
    if has_level_4_state(archive):
        job_state(nodes[-1], "check-woken", *prefixes)
    if has_level_5_state(archive):
        job_state(nodes[-1], "check-expired", *prefixes)
    if has_level_7_state(archive):
        topic_state(nodes[-1], "check-consumed", *prefixes)


def check_revocations(node, *prefixes):
    """A revocation holds for a name, so it also refuses a credential from a new key."""
    credential = node.cluster.root / "credential"
    credential.touch(0o600)
    for name, code in ("current", 0), *((f"{prefix}-retired", NO_PERMISSION) for prefix in prefixes):
        credential.write_text(run(node.program, "credential", "create", name, "--cluster-key", node.cluster.key(),
                                  "--rights", "read"))
        run(*node.enter, node.program, "-D", f"walrus://127.0.0.1:{node.port}", "--credential", credential,
            "topic", "ls", accepted=(code,))


def unpack_log(node, archive):
    node.data.mkdir()
    run("tar", "--no-same-owner", "--strip-components=1", "-xzf", archive, "-C", node.data)


@unittest.skipUnless(faketime_library(), "needs libfaketime")
class StoredKafka(unittest.TestCase):
    def test_logs(self):
        for archive in sorted(LOG_FIXTURES.glob("*-kafka*.tar.gz")):
            version = archive.name.partition("-")[0]
            with self.subTest(archive.name), Cluster(*FLAGS) as cluster:
                del prepare_in_the_past(cluster, version)[1:]
                node = cluster.nodes[0]
                unpack_log(node, archive)
                node.start()
                kafka_state(node, "check")
                if has_level_8_state(archive):
                    for action in "check-answers", "check-refusal", "check", "check-packs", "check-deleted":
                        rule_state(node, action, "log")
                if has_level_7_state(archive):
                    check_workers_are_known(node, "log")
                    for action in "check-answer", "check", "check-restore":
                        topic_state(node, action, "log")
                if has_level_6_state(archive):
                    for action in "check-replaced", "check-limits", "check-pipe":
                        job_state(node, action, "log")
                if has_job_state(archive):
                    job_state(node, "check", "log")
                    check_configs_and_later_jobs([node], archive, version, "log")
                if has_level_5_state(archive):
                    for action in "check-packs", "check-steering", "check-results", "check-renames":
                        job_state(node, action, "log")
                    check_revocations(node, "log")

    def test_logs_on_single_servers(self):
        """A cluster node drops a log's marks of last deliveries. The servers run together, because each waits 10 s."""
        with Cluster(has_mounts=False) as cluster:
            servers = {archive: cluster.prepare_single("--cluster-key", cluster.key())
                       for archive in sorted(LOG_FIXTURES.glob("*-kafka*.tar.gz")) if has_level_5_state(archive)}
            self.assertTrue(servers)
            for archive, server in servers.items():
                unpack_log(server, archive)
                server.walrus("group", "config", "log-abandoned", "--job-timeout", "1s")  # or it waits ten minutes
                server.start()
                if "backup" in archive.name:  # its overdue jobs wait for the first append
                    server.walrus("produce", "in-use", input="first\n")
            for archive, server in servers.items():
                if "-backup" in archive.name:  # its overdue jobs wait for the first append
                    self.assertEqual(server.walrus("cat", "log-abandoned/dead"), "")
                    server.walrus("produce", "in-use", input="entry\n")
            for archive, server in servers.items():
                with self.subTest(archive.name):
                    check_revocations(server, "log")
                    job_state(server, "check-abandoned", "log")
                    if has_level_6_state(archive):
                        was_killed = archive.name.endswith("-kafka.tar.gz")
                        job_state(server, "check-uncertain" if was_killed else "check-certain", "log")

    def test_clusters(self):
        for version, kind in itertools.product(VERSIONS, ("", "-backup", "-shards", "-shards-backup")):
            archive = FIXTURES / f"{version}{kind}.tar.zst"
            with self.subTest(archive.name), Cluster(*FLAGS) as cluster:
                prepare_in_the_past(cluster, version)
                nodes = unpack(cluster, archive)
                kafka_state(nodes[2], "check")
                if has_level_8_state(archive):
                    for action in "check-answers", "check-refusal":
                        rule_state(nodes[1], action, *PREFIXES)
                if has_level_6_state(archive) and not is_backup(archive):  # a restored group starts with a full rate
                    job_state(nodes[1], "check-rate", *PREFIXES)
                if has_level_7_state(archive):
                    topic_state(nodes[1], "check-rate-full" if is_backup(archive) else "check-rate-used", *PREFIXES)
                    if "-shards" not in kind:  # no name leads to the answers of another shard than the first
                        topic_state(nodes[0], "check-answer", *PREFIXES)
                if has_job_state(archive):
                    check_configs_and_later_jobs(nodes, archive, version, *PREFIXES)
                if has_level_5_state(archive):
                    check_revocations(nodes[1], *PREFIXES)
                    if not is_backup(archive):  # a cluster's backup has no marks of last deliveries
                        job_state(nodes[1], "check-abandoned", *PREFIXES)


if __name__ == "__main__":
    require_namespaces()
    run_tests()
