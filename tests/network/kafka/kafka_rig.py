"""Servers with a Kafka port, and the clients that the tests share."""
import json
import os
import subprocess
import sys

from kafka_wire import Connection
from support.checks import PATIENCE_SECONDS, wait_until

sys.path.append(os.path.join(os.path.dirname(__file__), "../gateway"))
import remote_rig  # noqa: E402


class Case(remote_rig.Case):
    def broker(self, *flags, name="data"):
        """A single server that has not started."""
        server = self.prepare(None, *flags, name=name)
        server.serve_kafka()
        return server

    def brokers(self, *flags, count=3):
        """A cluster, once each node lists all nodes as brokers."""
        nodes = [self.prepare(number, *flags) for number in range(1, count + 1)]
        for node in nodes:
            node.serve_kafka()
        remote_rig.start_cluster(nodes)
        wait_until(lambda: all(listed_brokers(node) == list(range(1, count + 1)) for node in nodes), "all are brokers")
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
    done = subprocess.run(["kcat", "-b", server.kafka_address, "-m", str(PATIENCE_SECONDS), *arguments], input=given,
                          capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    assert not check or done.returncode == 0, done.stderr + server.messages()
    return done


def entries(server, topic):
    return [json.loads(line) for line in server.attempt("cat", "--json", topic).stdout.splitlines()]
