"""Idempotent Kafka producers and a consumer group on the nodes of a cluster, and faults for the group's coordinator."""
import functools
import importlib.util
import json
import os
import pathlib
import re
import signal
import subprocess
import sys

from kafka_history import EVENTS, GROUP, PARTITIONS, TOPIC, Commit, Fetched, Produced, check_kafka_history
from sharded import read_when_possible
from support.checks import PATIENCE_SECONDS, expect, wait_until

ROLES = ("produce", "produce", "consume", "consume", "watch")
CLIENT = (sys.executable, "-B", pathlib.Path(__file__).with_name("kafka_client.py"))


@functools.cache
def has_kafka():
    """WALRUS_TEST_KAFKA=0 is for a build without the port."""
    if os.environ.get("WALRUS_TEST_KAFKA") == "0":
        return False
    if not (is_installed := importlib.util.find_spec("confluent_kafka") is not None):
        print("skipped: the Kafka clients need python3-confluent-kafka", flush=True)
    return is_installed


def serve_kafka(node):
    """Call this before the node starts."""
    node.serve_kafka()
    node.flags += ["--kafka-host", node.host]


def epoch_of(node):
    """The last epoch in which the node coordinated, or 0."""
    return max(map(int, re.findall(r"coordinates the Kafka groups, in epoch (\d+)", node.messages())), default=0)


def await_successor(node):
    others = [other for other in node.cluster.nodes if other is not node]
    wait_until(lambda: max(map(epoch_of, others)) > epoch_of(node), f"another node than {node.id} coordinates")


def suspend_coordinator(cluster):
    node = max(cluster.nodes, key=epoch_of)
    node.freeze()
    await_successor(node)
    node.process.send_signal(signal.SIGCONT)


def isolate_coordinator(cluster):
    """The clients still reach it."""
    node = max(cluster.nodes, key=epoch_of)
    others = [other for other in cluster.nodes if other is not node]
    node.block(*others)
    for other in others:
        other.block(node)
    await_successor(node)
    for each in cluster.nodes:
        each.block()


KAFKA_FAULTS = [suspend_coordinator, isolate_coordinator]


class KafkaLoad:
    """`enter` has the words that enter a network namespace from which all nodes can be reached."""

    def __init__(self, cluster, enter=()):
        self.cluster, self.clients = cluster, []
        cluster.nodes[0].walrus("topic", "create", TOPIC, "--partitions", PARTITIONS, "--retention", "all")
        brokers = ",".join(f"{node.host}:{node.kafka_port}" for node in cluster.nodes)
        for number, role in enumerate(ROLES):
            name = f"k{number}"
            command = [*enter, *CLIENT, role, name, brokers, cluster.root / f"stop-{role}"]
            with open(cluster.root / f"events-{name}", "w") as events, open(cluster.root / f"log-{name}", "w") as log:
                process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=events, stderr=log)
            cluster.callback(process.wait)
            cluster.callback(process.kill)
            self.clients.append((role, name, process))
        wait_until(lambda: any(isinstance(event, Commit) and event.ok for event in self.events()), "the group commits")

    def events(self):
        lines = (line for _, name, _ in self.clients
                 for line in (self.cluster.root / f"events-{name}").read_text().split("\n")[:-1])
        return [EVENTS[kind](*fields) for kind, *fields in map(json.loads, lines)]

    def stop(self, *roles):
        for role in roles:
            (self.cluster.root / f"stop-{role}").touch()
        for role, name, process in self.clients:
            try:
                code = process.wait(PATIENCE_SECONDS) if role in roles else 0
            except subprocess.TimeoutExpired:
                code = None
            messages = (self.cluster.root / f"log-{name}").read_text()[-3000:]
            expect(code == 0, f"the Kafka client {name} ({role}) hangs or has failed: {code}\n{messages}")

    def judge(self):
        """Lets the clients finish, checks their history, and returns a summary. The cluster must have settled."""
        def contents(node):
            return [read_when_possible(node.mount / TOPIC / str(index)).decode().split() for index in range(PARTITIONS)]

        def cursors():
            return [int(read_when_possible(first.mount / ".cursor" / f"@{GROUP}" / TOPIC / str(index)))
                    for index in range(PARTITIONS)]

        first = self.cluster.nodes[0]
        self.stop("produce")
        wait_until(lambda: all(contents(node) == contents(first) for node in self.cluster.nodes), "the copies agree")
        wait_until(lambda: cursors() == list(map(len, contents(first))), "the Kafka group has finished")
        self.stop("consume", "watch")
        events = self.events()
        check_kafka_history(events, contents(first))
        produced, fetched = (sum(isinstance(event, kind) for event in events) for kind in (Produced, Fetched))
        commits = [event.ok for event in events if isinstance(event, Commit)]
        epochs = sum(node.messages().count("coordinates the Kafka groups, in") for node in self.cluster.nodes)
        return (f"{produced} Kafka records, {fetched - produced} read again, {sum(commits)} offsets committed, "
                f"{commits.count(False)} refused, {epochs} coordinators")
