"""An idempotent producer whose later batch reaches a new leader before the one that has failed at the old leader."""
import ctypes
import sys
import threading
import time

from kafka_rig import Case
from kafka_wire import batch
from support.checks import PATIENCE_SECONDS, wait_until
from support.programs import run_tests

try:
    rdkafka = ctypes.CDLL("librdkafka.so.1")
except OSError as missing:
    print(f"skipped: {missing}; install librdkafka1")
    sys.exit(77)
for function in rdkafka.rd_kafka_conf_new, rdkafka.rd_kafka_new, rdkafka.rd_kafka_topic_new:
    function.restype = ctypes.c_void_p
LOG_CALLBACK = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_int, ctypes.c_char_p, ctypes.c_char_p)
PRODUCER, COPY_VALUE, NO_BYTES = 0, 2, ctypes.c_size_t(0)
RETRY, OUT_OF_ORDER = 19, 45
PARTITIONS = 6  # two for each node


class Producer:
    """librdkafka, whose threads call on_line() with their traces. The Python module would queue those instead."""

    def __init__(self, server, topic, on_line):
        settings = {"bootstrap.servers": server.kafka_address, "enable.idempotence": "true", "debug": "msg,eos",
                    "topic.metadata.refresh.interval.ms": "200", "metadata.max.age.ms": "900000"}
        conf = ctypes.c_void_p(rdkafka.rd_kafka_conf_new())
        for name, value in settings.items():
            assert rdkafka.rd_kafka_conf_set(conf, name.encode(), value.encode(), None, NO_BYTES) == 0, name
        self.callback = LOG_CALLBACK(lambda _handle, _level, _facility, line: on_line(line.decode()))
        rdkafka.rd_kafka_conf_set_log_cb(conf, self.callback)
        self.handle = ctypes.c_void_p(rdkafka.rd_kafka_new(PRODUCER, conf, None, NO_BYTES))
        self.topic = ctypes.c_void_p(rdkafka.rd_kafka_topic_new(self.handle, topic.encode(), None))

    def produce(self, index, value):
        assert rdkafka.rd_kafka_produce(self.topic, index, COPY_VALUE, value, ctypes.c_size_t(len(value)), None,
                                        NO_BYTES, None) == 0

    def flush(self):
        rdkafka.rd_kafka_flush(self.handle, PATIENCE_SECONDS * 1000)
        reason = ctypes.create_string_buffer(512)
        assert rdkafka.rd_kafka_fatal_error(self.handle, reason, ctypes.c_size_t(len(reason))) == 0, reason.value
        assert rdkafka.rd_kafka_outq_len(self.handle) == 0, "records are left"

    def close(self):
        rdkafka.rd_kafka_topic_destroy(self.topic)
        rdkafka.rd_kafka_destroy(self.handle)


class NewLeader(Case):
    def overtake(self, number):
        """Makes librdkafka send the record after `number` first. Returns the partition's values, and the traces.

        The thread of the old leader is held between counting its batch as done and queueing it again.
        """
        nodes = self.brokers("--write-timeout=60s")
        kafka = self.connect(nodes[0])
        self.assertEqual(kafka.create("p", PARTITIONS).error, 0)
        hung = nodes.pop(kafka.describe("p").parts[0].leader - 1)
        lines, has_overtaken = [], threading.Event()

        def on_line(line):
            if "p [0]" not in line:
                return
            lines.append(line)
            if "Produce MessageSet" in line and f"BaseSeq {number + 1}," in line:
                has_overtaken.set()
            elif "transport failure" in line and "[NOT LEADER]" in line:
                has_overtaken.wait(PATIENCE_SECONDS)

        def use_all_nodes():
            for index in range(1, PARTITIONS):
                producer.produce(index, b"x")

        def has_traced(text):
            use_all_nodes()  # the client asks for metadata where it has sent last, which must not stay the hung node
            return any(text in line for line in lines)
        producer = Producer(nodes[0], "p", on_line)
        self.addCleanup(producer.close)
        self.addCleanup(hung.kill)
        for earlier in range(number):
            producer.produce(0, b"%d" % earlier)
        use_all_nodes()
        producer.flush()
        lines.clear()
        hung.freeze()
        producer.produce(0, b"%d" % number)
        wait_until(lambda: has_traced(f"BaseSeq {number},"), "the batch goes to the hung node")
        wait_until(lambda: has_traced("before producing to new leader"), "the producer knows the new leader")
        producer.produce(0, b"%d" % (number + 1))
        hung.kill()
        producer.flush()
        return self.connect(nodes[0]).values("p"), lines

    def test_a_batch_that_overtakes_one_at_another_node_is_retried(self):
        old, new = map(self.connect, self.brokers("--write-timeout=60s")[:2])

        def send(connection, number):
            return connection.produce("t", batch(b"%d" % number, producer=(7, 0, number))).error
        self.assertEqual([old.create("t").error, send(old, 0)], [0, 0])
        self.assertEqual([send(new, number) for number in (2, 3, 2, 1, 2, 3)], [RETRY, RETRY, RETRY, 0, 0, 0])
        # This gap stays, as after a restore.
        wait_until(lambda: send(new, 5) == OUT_OF_ORDER, "the producer learns of the gap")
        self.assertEqual([send(new, number) for number in (6, 4, 6)], [OUT_OF_ORDER, 0, RETRY])
        self.assertEqual(new.values("t"), [b"0", b"1", b"2", b"3", b"4"])

    def test_librdkafka_goes_on(self):
        values, lines = self.overtake(1)
        self.assertTrue(any("BaseSeq 2) encountered error: Broker: Not enough" in line for line in lines), lines)
        self.assertEqual(values, [b"0", b"1", b"2"])

    def test_the_first_batch_is_not_lost(self):
        values, _ = self.overtake(0)
        self.assertEqual(values, [b"0", b"1"])

    def test_only_an_unknown_producer_waits(self):
        node = self.brokers("--write-timeout=60s")[0]
        kafka = self.connect(node)

        def send(connection, producer, number):
            return connection.produce("t", batch(b"%d.%d" % (producer, number), producer=(producer, 0, number))).error
        self.assertEqual(kafka.create("t").error, 0)
        self.assertEqual([send(kafka, 7, number) for number in (1, 0, 1)], [RETRY, 0, 0])
        self.assertEqual(send(self.connect(node), 7, 2), 0)

        # The log may have forgotten this one. Its later batch stays behind, also at the end of the wait.
        def is_accepted():
            self.assertEqual(send(kafka, 8, 6), RETRY)
            return send(kafka, 8, 5) == 0
        self.assertEqual(send(kafka, 8, 5), RETRY)
        time.sleep(1)
        wait_until(is_accepted, "the producer may go on")
        self.assertEqual(send(kafka, 8, 6), 0)
        self.assertEqual(kafka.values("t"), [b"7.0", b"7.1", b"7.2", b"8.5", b"8.6"])

    def test_a_forgotten_producer_goes_on_in_many_partitions(self):
        node = self.brokers("--write-timeout=60s")[0]
        kafka, waiting = self.connect(node), {f"t{number}" for number in range(40)}
        for topic in waiting:
            self.assertEqual(kafka.create(topic).error, 0)

        def are_accepted():
            waiting.difference_update([topic for topic in waiting
                                       if kafka.produce(topic, batch(b"5", producer=(8, 0, 5))).error == 0])
            return not waiting
        wait_until(are_accepted, "each partition has the batch")


if __name__ == "__main__":
    run_tests()
