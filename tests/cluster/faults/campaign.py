#!/usr/bin/env python3
"""Runs clients on three nodes while faults strike, then checks the history and the replicas. Needs root.

Every node has a network namespace and a loop-mounted file system of its own.
"""
import argparse
import collections
import os
import random
import shutil
import signal
import subprocess
import sys
import time

from load import Load
from nodes import Cluster, expect
from verdict import judge, settle

SEGMENT_ENTRIES = 200
FLAGS = ["--election-timeout", "200ms", "--write-timeout", "1s", "--claim-timeout", "500ms", "--raft-log-bytes", "128K",
         "-o", "undo=0"]


def linger():
    time.sleep(random.uniform(0, 0.7))


def victim(cluster):
    return cluster.leader() if random.random() < 0.5 else random.choice(cluster.nodes)


def start_all(nodes):
    for node in nodes:
        node.launch()
    for node in nodes:
        node.await_mount()


def kill(cluster):
    node = victim(cluster)
    node.kill()
    linger()
    node.start()


def suspend(cluster):
    node = victim(cluster)
    node.process.send_signal(signal.SIGSTOP)
    time.sleep(random.uniform(0, 1.5))
    node.process.send_signal(signal.SIGCONT)


def restart_all(cluster):
    for _ in range(3):
        for node in cluster.nodes:
            node.kill()
        start_all(cluster.nodes)


def stop_cleanly(cluster):
    node = victim(cluster)
    node.stop()
    node.start()


def power_cut(cluster):
    nodes = cluster.nodes if random.random() < 0.5 else [victim(cluster)]
    for node in nodes:
        node.cut_power()
    for node in nodes:
        node.restore_power()
    start_all(nodes)


def full_disk(cluster):
    node = victim(cluster)
    filler = node.disk / "filler"
    subprocess.run(["fallocate", "-l", "2G", filler], stderr=subprocess.DEVNULL)
    time.sleep(random.uniform(0.3, 1))
    filler.unlink()
    if "must stop" in node.messages_of_this_run():
        node.process.wait(60)
        expect("space" in node.messages_of_this_run(), f"node {node.id} stopped without naming the full disk")
    node.kill()
    node.start()


def partition(cluster):
    node = victim(cluster)
    others = [other for other in cluster.nodes if other is not node]
    node.block(*others)
    for other in others:
        other.block(node)
    time.sleep(random.uniform(0.2, 1.5))
    for each in cluster.nodes:
        each.block()


def one_way_partition(cluster):
    node = victim(cluster)
    others = random.sample([other for other in cluster.nodes if other is not node], random.randint(1, 2))
    if random.random() < 0.5:
        node.block(*others)
    else:
        for other in others:
            other.block(node)
    time.sleep(random.uniform(0.2, 1.5))
    for each in cluster.nodes:
        each.block()


def crash_during_install(cluster):
    node = random.choice(cluster.nodes)
    other = next(other for other in cluster.nodes if other is not node)
    node.kill()
    for _ in range(3):
        other.walrus("produce", "churn", input=("z" * 30_000 + "\n") * 20, accepted=range(256))
    node.launch()
    deadline = time.monotonic() + 3
    while "copying from" not in node.messages_of_this_run() and time.monotonic() < deadline:
        time.sleep(0.001)
    time.sleep(random.random() ** 2 / 10)
    node.kill()
    node.start()


def transfer(cluster):
    random.choice(cluster.nodes).walrus("cluster", "transfer", random.choice(cluster.nodes).id, accepted=range(256))


FAULTS = [kill, suspend, restart_all, stop_cleanly, power_cut, full_disk, partition, one_way_partition,
          crash_during_install, transfer]


def can_isolate():
    programs = ("unshare", "nsenter", "ip", "nft", "mkfs.ext4", "fallocate")
    return (os.geteuid() == 0 and all(map(shutil.which, programs)) and os.access("/dev/loop-control", os.W_OK) and
            subprocess.run(["unshare", "--net", "true"], stderr=subprocess.DEVNULL).returncode == 0)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--faults", type=int, default=len(FAULTS), help="how many (default: each kind once)")
    parser.add_argument("--only", choices=[fault.__name__ for fault in FAULTS], action="append")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("WALRUS_TEST_SEED") or random.getrandbits(32)))
    arguments = parser.parse_args()
    if not can_isolate():
        print("skipped: needs root, loop devices, network namespaces, ip and nft")
        return 77
    # Another process that copied our mounts would keep a file system alive across its power cut.
    if "WALRUS_OWN_MOUNTS" not in os.environ:
        os.environ["WALRUS_OWN_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv])
    print(f"seed {arguments.seed}", flush=True)
    random.seed(arguments.seed)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    kinds = [fault for fault in FAULTS if not arguments.only or fault.__name__ in arguments.only]
    plan = []
    while len(plan) < arguments.faults:
        plan += random.sample(kinds, len(kinds))
    del plan[arguments.faults:]
    with Cluster(*FLAGS, isolated=True, WALRUS_MAX_SEGMENT_ENTRIES=str(SEGMENT_ENTRIES),
                 WALRUS_MONITOR_CHECK_MS="300") as cluster:
        cluster.add(1, 2, 3)
        cluster.nodes[0].walrus("topic", "create", "probe")
        load = Load(cluster)
        for number, fault in enumerate(plan, 1):
            print(f"{number}: {fault.__name__}", flush=True)
            fault(cluster)
            settle(cluster)
        summary = judge(cluster, load.finish(), SEGMENT_ENTRIES)
        copies = sum(node.messages().count("copying from") for node in cluster.nodes)
    print(dict(collections.Counter(fault.__name__ for fault in plan)))
    print(f"{len(plan)} faults, {copies} catch-ups from a peer, {summary}: no finding")
    return 0


if __name__ == "__main__":
    sys.exit(main())
