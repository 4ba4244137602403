"""Clusters on one machine, against a bare libraft loop, and the Kafka port."""
import os
import time
from typing import Any

from . import servers
from .model import MIB, Missing, Unit
from .place import HERE, START_SECONDS, Place, plan_words, require, require_count, timing_of
from .row import Row, Side
from .shell import Plain, Walrus, bash

WRITERS = 36
LINE_BYTES = 1000


def bare_raft(place: Place) -> float:
    program = HERE.parent / "walrus-raft-loop"
    if not program.exists():
        raise Missing("a walrus that is built with libraft")
    words = plan_words(place.plan() | dict(place=",".join(str(place.port()) for _ in range(3))))
    for node in 1, 2, 3:
        os.mkdir(f"raft{node}")
    for node in 2, 3:
        place.start(program, f"node={node}", *words)
    rate = timing_of(place.run(program, "node=1", *words)).rate
    average_bytes = (place.settings.min_size + place.settings.max_size) / 2
    return rate * average_bytes / 1e6 if place.unit is Unit.MEGABYTE_RATE else rate


def registered(place: Place) -> list[servers.Node]:
    nodes = servers.cluster(place)
    place.wait_until("the topic exists", lambda: servers.ask(nodes[0].port, b"REGISTER t0") == b"OK")
    return nodes


def puts(place: Place) -> float:
    nodes = registered(place)
    timing = place.loop("walrus-put", place=nodes[0].port, **place.plan())
    servers.await_copies(place, len(nodes))
    for node in nodes:
        require_count(f"entries on {node.data}", servers.entries_in(place, "t0", node.data), timing.done)
    return timing.rate


def failover(place: Place) -> float:
    leader, follower, _ = registered(place)
    begin = time.monotonic()
    leader.process.kill()
    leader.process.wait()
    while servers.ask(follower.port, b"PUT t0 a line") != b"OK":
        require(time.monotonic() < begin + START_SECONDS, "the cluster elects no new leader")
        time.sleep(0.01)
    seconds = time.monotonic() - begin
    require(servers.entries_in(place, "t0", follower.data) > 0, "the entry is not stored")
    return seconds * 1000


def on_the_leader(place: Place) -> None:
    place.environment["WALRUS_DATA_DIR"] = servers.cluster(place, mounted=1)[0].data


def spread(create: str, topic: str) -> Side:
    """How much the busiest node stores, against an even share. $w is the number of a writer."""
    def side(place: Place) -> float:
        given = place.settings
        servers.need_command(place, "cluster")
        servers.credential(place)
        nodes = servers.cluster(place, given.nodes, "--cluster-key=key", "--compress=off")
        place.run("walrus", "-D", "node1", "cluster", "shards", given.shards, "--timeout=5m")
        for number in range(3):
            servers.use_server(place, nodes[number * len(nodes) // 3].port, f"mnt{number}")
        lines = given.bytes // WRITERS // LINE_BYTES + 1
        bash(place, f"seq -f %0{LINE_BYTES - 1}.0f {lines} >input; walrus topic create {create}")

        def stored() -> list[int]:
            servers.await_copies(place, len(nodes))
            return [node["bytes"] for node in servers.cluster_status(place)["nodes"]]
        before = stored()
        bash(place, f"""for ((w = 0; w < {WRITERS}; w++)); do background dd if=input of=mnt$((w % 3))/{topic} bs=128k \
                            oflag=append conv=notrunc status=none; done
                        for pid in "${{PIDS[@]}}"; do wait $pid; done; PIDS=()
                        find mnt0/* -type f -exec cat {{}} + | has_lines {lines * WRITERS}""")
        growth = [new - old for old, new in zip(before, stored(), strict=True)]
        return max(growth) * len(growth) / sum(growth)
    return side


# ---- Kafka clients

def kafka_port(place: Place) -> None:
    if "--kafka-port" not in place.run("walrus", "serve", "--help"):
        raise Missing("a walrus that is built with its Kafka port")
    port = place.port()
    servers.serve(place, f"--kafka-port={port}")
    place.wait_until("the Kafka port listens", lambda: servers.is_listening(port))
    place.environment["BROKER"] = f"{servers.LOOPBACK}:{port}"
    place.run("walrus", "topic", "create", "--retention=all", "t")


def mock_broker(place: Place) -> None:
    """librdkafka starts the mock in the client, and ignores this address."""
    place.environment["BROKER"] = f"{servers.LOOPBACK}:{place.port()} -X test.mock.num.brokers=1"


# kcat exits with 1 unless each record is acknowledged.
# The consumer has larger queues, so that librdkafka does not pause.
PRODUCE = "kcat -P -b $BROKER -t t -p 0 -l $IN"
CONSUME = ("kcat -C -b $BROKER -t t -p 0 -o beginning -c $N -q -X queued.min.messages=10000000 "
           "-X queued.max.messages.kbytes=2097151")
RECORDS: dict[str, Any] = dict(input="values", entries=2_000_000)
SHARDS: dict[str, Any] = dict(unit=Unit.OF_THE_IDEAL, nodes=9, bytes=256 * MIB, runs=1)
RAFT = {"bare libraft": bare_raft}

ROWS = [
    Row("pipelined", "four clients, pipelined `PUT`", puts, RAFT, threads=4, batch=256, duration=5),
    Row("single", "one `PUT` at a time", puts, RAFT, duration=5),
    Row("cluster-cat", "`cat >>` of short lines",
        Walrus("sustain $N add_input mnt/t; sync mnt/t", "has_lines $COUNT <mnt/t", via="direct", server=on_the_leader),
        RAFT, Unit.MEGABYTE_RATE, target=0.7, batch=256),
    Row("failover", "from killing the leader to a write", failover, unit=Unit.MILLISECONDS),
    Row("scale-topics", "36 topics", spread(f"t{{0..{WRITERS - 1}}}", "t$w"), **SHARDS),
    Row("scale-partitions", "36 partitions", spread(f"--partitions {WRITERS} t", "t/$w"), **SHARDS),
    Row("scale-one-topic", "one topic", spread("t", "t"), **SHARDS),
    Row("kafka-produce", "producing", Plain(PRODUCE, "holds t $IN", needs=("kcat",), server=kafka_port),
        {"a mock broker": Plain(PRODUCE, "", needs=("kcat",), server=mock_broker)}, **RECORDS),
    Row("kafka-consume", "consuming",
        Plain(CONSUME, "cmp out $IN", "walrus produce --sync t $IN", ("kcat",), kafka_port), **RECORDS),
]
