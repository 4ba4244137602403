"""The limits of a credential hold on every shard."""
import test_confinement
from remote_rig import REQUEST, Client, numbers, text
from sharded import convert
from support.programs import run_tests


class Shards(test_confinement.Hub):
    def start(self):
        node = self.cluster.found(1)[0]
        convert(self.cluster, 2, "--copies", 1)
        return node

    def test_a_client_assigns_only_its_own_names(self):
        client = Client(self.sender.read_text())
        self.addCleanup(client.close)
        client.greeting = lambda: Client.greeting(client, shard=0)
        client.connect(self.server)
        codes = [client.call(REQUEST, text("directory.assign") + text(unit) + numbers(0, 0)).code
                 for unit in ("web1", "web2")]
        self.assertEqual(codes, ["OK", "PERMISSION"])


if __name__ == "__main__":
    run_tests()
