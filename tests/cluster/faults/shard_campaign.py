#!/usr/bin/env python3
"""Runs clients on a cluster with shards while faults strike, then checks the history and the replicas.

Nodes join, drain and leave between the faults, and nothing waits for the moves that follow. A fault that destroys a
copy first waits until no shard lacks one. Partitions, power cuts and a remote mount need root, as in campaign.py.
"""
import argparse
import collections
import concurrent.futures
import os
import random
import shutil
import signal
import subprocess
import sys
import time
import traceback

from campaign import (can_isolate, failing_disk, kill, mount_remotely, one_way_partition, partition, power_cut,
                      stop_cleanly, suspend)
from chores import CLOCK_CHORES, FILE_CHORES
from damage import HARMS, KINDS, damage_anywhere, expect_running
from kafka_load import KafkaLoad, has_kafka, serve_kafka
from shard_load import ShardLoad
from sharded import await_balanced, await_sound, await_status, convert, folders_of, insist, status_of
from slips import SLIPS
from striking import CampaignCluster, halt, linger, note, others_of, print_counts, victim
from support.checks import PATIENCE_SECONDS, expect, wait_until
from support.programs import faketime_library

FLAGS = ["--election-timeout", "500ms", "--write-timeout", "2s", "--claim-timeout", "1s", "--raft-log-bytes", "128K",
         "--move-rate", "1M", "-o", "undo=0"]
COPIES = 3
FAULTS_PER_CHANGE = 4
FAULTS_PER_PROBE = 5


# ---- faults ----

def kill_mover(cluster):
    """Kills a node that is getting or leaving a shard, or that shard's leader."""
    shards = (status_of(cluster.nodes[0]) or {}).get("shards", [])
    ids = {number for shard in shards for copy in shard["nodes"] if copy["wanted"] != copy["voter"]
           for number in (copy["id"], shard["leader"])}
    node = random.choice([node for node in cluster.nodes if node.id in ids] or cluster.nodes)
    node.kill()
    node.start()


def kill_several(cluster):
    """Some shards lose their majority."""
    nodes = random.sample(cluster.nodes, random.choice((2, 2, 3, len(cluster.nodes))))
    for node in nodes:
        node.kill()
    linger()
    cluster.start_all(nodes)


def transfer(cluster):
    random.choice(cluster.nodes).attempt("cluster", "transfer", random.choice(cluster.nodes).id)


def await_current(cluster):
    """Waits until every shard has its copies, and all of them have what was committed before this call."""
    def copies(status):
        return {(shard["id"], copy["id"]): copy for shard in [{"id": 0, "nodes": status["nodes"]}, *status["shards"]]
                for copy in shard["nodes"] if copy["voter"] and "applied_index" in copy}

    committed = collections.Counter()
    for (shard, _), copy in copies(await_sound(cluster)).items():
        committed[shard] = max(committed[shard], copy["commit_index"])
    await_status(cluster.nodes[0], lambda status: all(copy["applied_index"] >= committed[shard]
                                                      for (shard, _), copy in copies(status).items()),
                 "every copy has caught up")


def lose(cluster, destroy):
    await_current(cluster)
    node = victim(cluster)
    halt(node)
    note(f"node {node.id}: {destroy(node)}")
    node.join = others_of(node)[0].address
    node.start()
    return node


def emptied_node(cluster):
    lose(cluster, lambda node: shutil.rmtree(node.data) or "everything")


def deleted_replica(cluster):
    def delete(node):
        folder = node.data / f".shard-{random.choice([0, *folders_of(node)])}"
        shutil.rmtree(folder)
        return folder.name
    lose(cluster, delete)


def damaged_file(cluster):
    node = lose(cluster, lambda node: damage_anywhere(node, random.choice(list(KINDS)), random.choice(HARMS)))
    insist(node, "cluster", "verify")


COMMON = [kill, kill_mover, suspend, stop_cleanly, transfer, kill_several]
ISOLATED = [partition, one_way_partition, power_cut, failing_disk]
DESTRUCTIVE = [emptied_node, deleted_replica, damaged_file]
FAULTS = COMMON + ISOLATED + DESTRUCTIVE + FILE_CHORES + CLOCK_CHORES + SLIPS


# ---- changes of the members ----

class Operator:
    """Keeps shards moving. The cluster has its first size, or one node more."""

    def __init__(self, cluster):
        self.cluster, self.size = cluster, len(cluster.nodes)
        self.draining = self.leaving = None

    def finish_removal(self):
        if self.leaving:
            wait_until(lambda: not self.leaving.is_running(), f"node {self.leaving.id} has left")
            expect(self.leaving.process.returncode == 0 and "was removed" in self.leaving.messages_of_this_run(),
                   f"node {self.leaving.id} has failed: {self.leaving.messages_of_this_run()[-2000:]}")
            self.leaving.kill()
            self.leaving = None

    def drain(self):
        self.draining = random.choice(self.cluster.nodes)
        insist(random.choice(self.cluster.nodes), "cluster", "drain", self.draining.id, "--no-wait")

    def cancel(self):
        insist(random.choice(self.cluster.nodes), "cluster", "drain", self.draining.id, "--cancel", done="has no node")
        self.draining = None

    def join(self):
        node = self.cluster.prepare(self.cluster.names + 1)
        node.join = random.choice(self.cluster.nodes).address
        node.start()
        self.cluster.nodes.append(node)

    def take_out(self):
        node = random.choice(self.cluster.nodes)
        self.cluster.nodes.remove(node)
        return node

    def remove(self):
        """The command is interrupted, and the cluster goes on by itself."""
        def is_leaving(status):
            return all(member["duty"] == "leaving" for member in status["nodes"] if member["id"] == self.leaving.id)

        def has_begun():
            nonlocal command
            if command is None or command.poll() is not None:
                command = subprocess.Popen([asked.program, "-D", asked.data, "cluster", "remove", str(self.leaving.id)],
                                           stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            return (status := status_of(asked)) and is_leaving(status)

        await_current(self.cluster)  # a node that does not answer would be removed without a drain
        self.leaving, asked, command = self.take_out(), self.cluster.nodes[0], None
        wait_until(has_begun, f"node {self.leaving.id} is leaving")
        command.kill()
        command.wait(PATIENCE_SECONDS)

    def remove_dead(self):
        await_current(self.cluster)
        node = self.take_out()
        node.kill()

        def is_removed():
            self.cluster.nodes[0].attempt("cluster", "remove", node.id)
            status = status_of(self.cluster.nodes[0])
            return status and all(member["id"] != node.id for member in status["nodes"])
        wait_until(is_removed, f"node {node.id} is removed")

    def choose(self):
        if self.draining:
            return self.cancel
        if self.leaving and self.leaving.is_running():
            return None
        self.finish_removal()
        if len(self.cluster.nodes) > self.size:
            return random.choice((self.remove, self.remove, self.remove_dead))
        return random.choice((self.drain, self.join))


# ---- running ----

class Sharded(CampaignCluster):
    has_shards = True
    load = operator = None

    def prepare(self, number):
        node = super().prepare(number)
        if has_kafka():
            serve_kafka(node)
        return node

    def settle(self):
        self.load.settle()

    def await_current(self):
        await_current(self)

    def await_healed(self, node):
        await_current(self)
        insist(node, "cluster", "verify")

    def await_at_rest(self):
        self.operator.finish_removal()
        await_balanced(self)
        await_current(self)


def draw_plan(arguments, count):
    """Each kind comes once. Chores and slips are slow, so only the other kinds fill the rest of the round."""
    repeated = 4 * COMMON + 3 * (ISOLATED if arguments.isolated else []) + DESTRUCTIVE
    kinds = [*dict.fromkeys(repeated), *FILE_CHORES, *(CLOCK_CHORES if faketime_library() else ()), *SLIPS]
    if arguments.only:
        repeated = kinds = [fault for fault in kinds if fault.__name__ in arguments.only]
    plan = kinds + random.choices(repeated, k=max(0, count - len(kinds)))
    return random.sample(plan, count)


def run_round(arguments, seed, count, done):
    random.seed(seed)
    plan = draw_plan(arguments, count)
    flags = FLAGS + (["--client-host", "0.0.0.0", "--insecure"] if arguments.isolated else [])
    with Sharded(*flags, isolated=arguments.isolated, WALRUS_MAX_SEGMENT_ENTRIES="60",
                 WALRUS_MONITOR_CHECK_MS="300") as cluster:
        def perform(action, label):
            done[action.__name__] += 1
            print(f"{time.strftime('%T')} seed {seed}, {label}: {action.__name__}", flush=True)
            cluster.mark(f"{time.strftime('%T')} {label}: {action.__name__}")

        if set(plan) & set(CLOCK_CHORES):
            cluster.clock_offset_seconds = 0
        cluster.found(arguments.nodes)
        convert(cluster, arguments.shards, "--copies", COPIES)
        load = cluster.load = ShardLoad(cluster)
        operator = cluster.operator = Operator(cluster)
        load.spread()
        cluster.folders = load.folders
        if arguments.isolated:
            mount_remotely(cluster)
        kafka = KafkaLoad(cluster, cluster.switch or ()) if has_kafka() else None
        load.start()
        for number, fault in enumerate(plan):
            if number % FAULTS_PER_CHANGE == 0 and (change := operator.choose()):
                perform(change, "change")
                change()
            perform(fault, number + 1)
            fault(cluster)
            for node in cluster.nodes:
                expect_running(node)
            if number % FAULTS_PER_PROBE == FAULTS_PER_PROBE - 1:
                load.settle()
        operator.finish_removal()
        load.settle()
        kafka_summary = kafka.judge() if kafka else "no Kafka clients"
        summary = load.judge()
        moves = sum(log.read_text(errors="replace").count("deletes its copy") for log in cluster.root.glob("log-*"))
    print(f"seed {seed}: {count} faults, {moves} moves, {summary}, {kafka_summary}: no finding", flush=True)


def try_round(arguments, seed, count):
    """Returns whether the round has a finding, and how often it began each fault and each change."""
    done = collections.Counter()
    try:
        run_round(arguments, seed, count, done)
    except Exception:
        print(f"seed {seed} has a finding:\n{traceback.format_exc()}", flush=True)
        return True, done
    return False, done


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=6, help="at least 4 (default: %(default)s)")
    parser.add_argument("--shards", type=int, default=4, help="(default: %(default)s)")
    parser.add_argument("--faults", type=int, default=12, help="how many; no kind repeats unless a round has them all")
    parser.add_argument("--only", choices=[fault.__name__ for fault in FAULTS], action="append")
    parser.add_argument("--loopback", action="store_true", help="do without what needs root")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("WALRUS_TEST_SEED") or random.getrandbits(32)))
    parser.add_argument("--round", type=int, default=100, help="faults on one cluster (default: %(default)s)")
    parser.add_argument("--jobs", type=int, default=1, help="rounds that run side by side")
    arguments = parser.parse_args()
    if arguments.nodes <= COPIES:
        parser.error(f"shards can move only between more than {COPIES} nodes")
    if not os.access("/dev/fuse", os.W_OK):
        print("skipped: cannot mount here")
        return 77
    arguments.isolated = not arguments.loopback and bool(can_isolate())
    # Another process that copied our mounts would keep a file system alive across its power cut.
    if arguments.isolated and "WALRUS_OWN_MOUNTS" not in os.environ:
        os.environ["WALRUS_OWN_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv])
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the clusters are cleaned up
    rounds = [(arguments, arguments.seed + number, min(arguments.round, arguments.faults - start))
              for number, start in enumerate(range(0, arguments.faults, arguments.round))]
    if arguments.jobs == 1:
        failed, done = zip(*(try_round(*each) for each in rounds))
    else:
        with concurrent.futures.ProcessPoolExecutor(arguments.jobs) as pool:
            failed, done = zip(*pool.map(try_round, *zip(*rounds)))
    print_counts(counts := sum(done, collections.Counter()))
    begun = sum(counts[fault.__name__] for fault in FAULTS)
    print(f"{begun} faults in {len(rounds)} rounds, of which {sum(failed)} had a finding")
    return 1 if any(failed) else 0


if __name__ == "__main__":
    sys.exit(main())
