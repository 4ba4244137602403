"""Servers with a Kafka port, and the clients that the tests share."""
import json
import os
import subprocess
import sys

from kafka_wire import Connection

sys.path.append(os.path.join(os.path.dirname(__file__), "../gateway"))
import remote_rig  # noqa: E402

PATIENCE, WALRUS, until = remote_rig.PATIENCE, remote_rig.WALRUS, remote_rig.until


class Case(remote_rig.Case):
    def broker(self, *flags, name="data"):
        """A server that has not started. It has the attribute kafka_port."""
        port = remote_rig.free_port()
        server = remote_rig.Server(self.work, name, [f"--kafka-port={port}", *flags])
        server.kafka_port, server.address = port, f"127.0.0.1:{port}"
        self.addCleanup(lambda: server.process and server.stop())
        return server

    def brokers(self, *flags, count=3):
        """A cluster, once each node lists all nodes as brokers."""
        nodes = []
        for number in range(1, count + 1):
            node = self.broker(f"--node-id={number}", "--election-timeout=400ms", *flags, name=f"node{number}")
            node.flags += [f"--raft-port={node.raft_port}"
                           ] + [f"--join=127.0.0.1:{first.raft_port}" for first in nodes[:1]]
            nodes.append(node.start())
        until(lambda: sum(bool(node.get("voter")) for node in nodes[0].status().get("nodes", [])) >= 3, "three vote")
        until(lambda: all(listed_brokers(node) == list(range(1, count + 1)) for node in nodes), "all are brokers")
        return nodes

    def connect(self, server, tls=None):
        connection = Connection(server.kafka_port, tls)
        self.addCleanup(connection.close)
        return connection


def listed_brokers(server):
    """None if the server does not answer."""
    connection = Connection(server.kafka_port)
    try:
        return sorted(broker.id for broker in connection.call("Metadata", 12, topics=[]).brokers)
    except ConnectionError:
        return None
    finally:
        connection.close()


def kcat(server, *arguments, given="", check=True):
    done = subprocess.run(["kcat", "-b", server.address, *arguments], input=given, capture_output=True, text=True,
                          timeout=PATIENCE)
    assert not check or done.returncode == 0, done.stderr + server.said()
    return done


def entries(server, topic):
    return [json.loads(line) for line in server.walrus("cat", "--json", topic).stdout.splitlines()]
