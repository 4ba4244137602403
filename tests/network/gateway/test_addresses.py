"""What a cluster tells its clients about its nodes."""
import contextlib

from remote_rig import HELLO, Case, Client
from support.checks import await_step, wait_until
from support.programs import run_tests

DIRECTORY, FIRST_SHARD = 0, 1


class Addresses(Case):
    def greeting(self, client, shard):
        client.open(self.servers.nodes[0])
        reply = client.call(HELLO, client.greeting(shard))
        return reply.code == "OK" and reply.body

    def add_node(self, shard):
        """A client needs the other addresses if its own node fails, which it may do as soon as the new one serves."""
        nodes = self.servers.nodes
        new = self.prepare(len(nodes) + 1, "--cluster-key", self.key)
        nodes.append(new)
        with contextlib.closing(Client(self.credential())) as client:
            new.launch()
            await_step(lambda: "serving" in new.messages(), "the new node serves")
            greeting = wait_until(lambda: self.greeting(client, shard), "the first node answers")
        self.assertEqual([node.id for node in nodes if b":%d\0" % node.port not in greeting], [])

    def test_a_client_hears_of_every_node_that_serves(self):
        for _ in range(3):
            self.add_node(FIRST_SHARD)

    def test_with_shards(self):
        self.add_node(FIRST_SHARD)
        self.servers.nodes[0].walrus("cluster", "shards", 1, "--copies", 1)
        self.add_node(DIRECTORY)


if __name__ == "__main__":
    run_tests()
