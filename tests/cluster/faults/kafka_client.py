#!/usr/bin/env python3
"""One Kafka client of the fault campaign: kafka_client.py ROLE NAME BROKERS STOP_FILE

It prints its events as lines of JSON, and finishes its work once STOP_FILE exists.
"""
import itertools
import json
import os
import random
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from kafka_history import GROUP, PARTITIONS, TOPIC, Commit, Fetched, Produced, Seen
from support.programs import SEED


def record(event):
    print(json.dumps([type(event).__name__, *event]), flush=True)


def produce(settings, name, goes_on):
    def delivered(error, message):
        record(Produced(message.value().decode(), message.partition(), message.offset(), error and str(error)))

    producer = Producer(settings | {"enable.idempotence": True, "acks": "all", "message.timeout.ms": 0})
    numbers = itertools.count()
    while goes_on():
        for _ in range(random.randint(1, 2) if len(producer) < 200 else 0):
            producer.produce(TOPIC, f"{name}-{next(numbers)}", key=name, partition=random.randrange(PARTITIONS),
                             on_delivery=delivered)
        time.sleep(random.random() / 4)
        producer.poll(0)
    producer.flush()


def consume(settings, _name, goes_on):
    """Commits after each poll, and drops what it holds at a rebalance, so the client itself never commits back."""
    def assigned(*_):
        nonlocal since
        since = time.monotonic()

    since, positions = 0, {}
    consumer = Consumer(settings | {"group.id": GROUP, "auto.offset.reset": "earliest", "enable.auto.commit": False,
                                    "heartbeat.interval.ms": 300, "session.timeout.ms": 6000, "fetch.wait.max.ms": 100})
    consumer.subscribe([TOPIC], on_assign=assigned, on_revoke=lambda *_: positions.clear())
    while goes_on():
        time.sleep(random.random() / 10)
        for _ in range(100):
            if (message := consumer.poll(0)) is None:
                break
            if not message.error():
                record(Fetched(message.value().decode(), message.partition(), message.offset(), since))
                positions[message.partition()] = message.offset() + 1
        if not positions:
            continue
        offsets = [TopicPartition(TOPIC, *each) for each in positions.items()]
        try:
            stored = {each.partition for each in consumer.commit(offsets=offsets, asynchronous=False) if not each.error}
        except KafkaException:
            stored = set()
        for each in offsets:
            record(Commit(each.partition, each.offset, time.monotonic(), each.partition in stored))
            if each.partition in stored:
                del positions[each.partition]
    consumer.close()


def watch(settings, _name, goes_on):
    consumer = Consumer(settings | {"group.id": GROUP, "enable.auto.commit": False})
    while goes_on():
        time.sleep(random.random() / 5)
        start = time.monotonic()
        try:
            offsets = consumer.committed([TopicPartition(TOPIC, index) for index in range(PARTITIONS)], 2)
        except KafkaException:
            continue
        for each in offsets:
            if not each.error:
                record(Seen(each.partition, each.offset, start, time.monotonic()))
    consumer.close()


def main(role, name, brokers, stop_file):
    random.seed(f"{SEED} {name}")
    parent = os.getppid()
    settings = {"bootstrap.servers": brokers, "client.id": name, "reconnect.backoff.max.ms": 500,
                "socket.timeout.ms": 3000, "topic.metadata.refresh.interval.ms": 2000}
    {"produce": produce, "consume": consume, "watch": watch}[role](
        settings, name, lambda: not os.path.exists(stop_file) and os.getppid() == parent)


if __name__ == "__main__":
    main(*sys.argv[1:])
