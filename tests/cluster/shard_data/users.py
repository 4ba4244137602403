"""The groups of users and the settings of directories work on every shard."""
import test_own_groups
from sharded import convert, name_on_each_shard
from support.programs import run_tests


class Shards(test_own_groups.Credentials):
    def start(self):
        self.cluster.flags += ["--cluster-key", self.key]
        node = self.cluster.found(1)[0]
        convert(self.cluster, 2, "--copies", 1)
        return node

    def test_directories_on_each_shard_have_settings(self):
        walrus = self.server.walrus
        for name in name_on_each_shard(self.server, "logs", "old").values():
            walrus("topic", "config", f"{name}/old", "retention=inherit")
            walrus("topic", "config", name, "retention=age:30d")
            walrus("topic", "create", "--partitions=2", f"{name}/new")
            for topic in "old", "new/1":
                self.assertIn(f"retention=age:30d (directory {name})", walrus("topic", "config", f"{name}/{topic}"))


if __name__ == "__main__":
    run_tests()
