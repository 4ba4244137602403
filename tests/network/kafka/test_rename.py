"""To a Kafka client, a rename is the end of one topic and the beginning of another."""
from kafka_rig import Case
from kafka_wire import batch
from support.programs import run_tests
from test_configs import walrus

UNKNOWN_TOPIC = 3


class Rename(Case):
    def test_a_connection_does_not_follow_the_topic(self):
        server = self.broker().start()
        producer, consumer = self.connect(server), self.connect(server)
        self.assertEqual(producer.create("old").error, 0)
        self.assertEqual(producer.produce("old", batch(b"first")).offset, 0)
        self.assertEqual(consumer.fetch("old", 0).error, 0)
        walrus(server, "topic", "rename", "old", "new")
        self.assertEqual(producer.produce("old", batch(b"lost")).error, UNKNOWN_TOPIC)
        self.assertEqual(consumer.fetch("old", 0).error, UNKNOWN_TOPIC)
        self.assertEqual(producer.create("old").error, 0)
        self.assertEqual(producer.produce("old", batch(b"fresh")).offset, 0)
        self.assertEqual(producer.produce("new", batch(b"second")).offset, 1)
        self.assertEqual([walrus(server, "cat", name).split() for name in ("old", "new")],
                         [["fresh"], ["first", "second"]])


if __name__ == "__main__":
    run_tests(needs_fuse=False)
