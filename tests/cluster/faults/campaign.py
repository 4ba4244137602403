#!/usr/bin/env python3
"""Runs clients on three nodes while faults strike, then checks the history and the replicas. Needs root.

Every node has a network namespace, a loop-mounted file system and a wall clock of its own. A fault that makes one node
lose data ends when that node has healed, which it must do without a command.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import errno
import itertools
import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import time

from chores import CLOCK_CHORES, FILE_CHORES, start_on_copy
from damage import HARMS, KINDS, await_healed, await_sound, copy_directory, damage_anywhere, expect_running
from kafka_load import KAFKA_FAULTS, KafkaLoad, has_kafka, serve_kafka
from client_files import opened
from load import APPEND, Load
from slips import SLIPS
from striking import CampaignCluster, halt, healing, linger, note, others_of, print_counts, victim
from support.checks import expect, poll, wait_until
from support.programs import can_unshare, faketime_library, run
from support.remote_mount import RemoteMount
from verdict import judge, settle

SEGMENT_ENTRIES = 60
DAY_SECONDS = 86_400
FLAGS = ["--election-timeout", "300ms", "--write-timeout", "1s", "--claim-timeout", "500ms", "--raft-log-bytes", "128K",
         "--scrub-interval", "500ms", "-o", "undo=0", "--client-host", "0.0.0.0", "--insecure"]


# ---- nodes that die or cannot be reached ----

def kill(cluster):
    node = victim(cluster)
    node.kill()
    linger()
    node.start()


def suspend(cluster):
    node = victim(cluster)
    node.freeze()
    time.sleep(random.uniform(0, 1.5))
    node.process.send_signal(signal.SIGCONT)


def restart_all(cluster):
    for _ in range(3):
        for node in cluster.nodes:
            node.kill()
        cluster.start_all()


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
    cluster.start_all(nodes)


def failing_disk(cluster):
    """The node's disk answers EIO, and the node must exit with the reason. With shards, only the directory stops it."""
    def has_stopped():
        others_of(node)[0].attempt("topic", "create", f"name-{os.urandom(4).hex()}")
        return not node.is_running()

    cluster.await_current()
    node = victim(cluster)
    node.cut_power()
    wait_until(has_stopped, f"node {node.id} stops")
    expect(node.process.returncode > 0 and "must stop" in node.messages_of_this_run(),
           f"node {node.id} exited with {node.process.returncode}: {node.messages_of_this_run()[-2000:]}")
    node.restore_power()
    node.start()


def partition(cluster):
    node = victim(cluster)
    others = others_of(node)
    node.block(*others)
    for other in others:
        other.block(node)
    time.sleep(random.uniform(0.2, 1.5))
    for each in cluster.nodes:
        each.block()


def one_way_partition(cluster):
    node = victim(cluster)
    others = random.sample(others_of(node), random.randint(1, 2))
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
    other = others_of(node)[0]
    node.kill()
    for _ in range(3):
        other.walrus("produce", "churn", input=("z" * 30_000 + "\n") * 20, accepted=range(256))
    node.launch()
    poll(lambda: "too far behind" in node.messages_of_this_run(), 3, longest_pause=0.001)
    time.sleep(random.random() ** 2 / 10)
    node.kill()
    node.start()


def transfer(cluster):
    random.choice(cluster.nodes).walrus("cluster", "transfer", random.choice(cluster.nodes).id, accepted=range(256))


# ---- nodes that are alive and wrong ----

def damage_of(kind):
    def fault(cluster):
        node, harm = victim(cluster), random.choice(HARMS)
        with healing(node):
            if stopped := random.random() < 0.5:
                halt(node)
            note(f"node {node.id}, {'stopped' if stopped else 'running'}: {damage_anywhere(node, kind, harm)}")
            if stopped:
                node.start()
    fault.__name__ = f"damaged_{kind}"
    return fault


def old_copy(cluster):
    """Restores the copy that this fault took of the node the last time, or else one from a moment ago.

    The node may refuse a copy from before a recovery.
    """
    node = victim(cluster)
    old, new = node.disk / "old-copy", node.disk / "new-copy"
    if not old.exists():
        halt(node)
        copy_directory(node.data, old)
        node.recoveries_in_copy = cluster.recoveries
        node.start()
        settle(cluster)
    with healing(node):
        halt(node)
        node.data.rename(new)
        old.rename(node.data)
        new.rename(old)
        predates_recovery = node.recoveries_in_copy < cluster.recoveries
        start_on_copy(node, may_refuse=predates_recovery, given_up=predates_recovery)
    node.recoveries_in_copy = cluster.recoveries


def emptied_directory(cluster):
    node = victim(cluster)
    with healing(node):
        halt(node)
        shutil.rmtree(node.data)
        node.start()


def check_stamp(node):
    """The bound is wide. It tells the right time from one that is days off."""
    stamp = json.loads(node.walrus("tail", "-n", 1, "--json", "probe"))["time_ns"] / 1e9
    expect(abs(stamp - time.time() - node.cluster.clock_offset_seconds) < DAY_SECONDS / 24,
           f"a new entry has the time {time.ctime(stamp)}")


def jump_clock(cluster, offset_seconds):
    """Some topics keep entries for one day, so the history shows whether the clock has expired any."""
    node = victim(cluster)
    if stopped := random.random() < 0.3:
        halt(node)
    node.set_clock(cluster.clock_offset_seconds + offset_seconds)
    note(f"node {node.id}, {'stopped' if stopped else 'running'}: {offset_seconds // DAY_SECONDS:+} days")
    if stopped:
        node.start()
    node.walrus("cluster", "transfer", node.id, accepted=range(256))
    linger()
    settle(cluster)
    check_stamp(others_of(node)[0])
    node.set_clock(cluster.clock_offset_seconds)
    settle(cluster)
    check_stamp(node)


def clock_ahead(cluster):
    jump_clock(cluster, random.choice((2, 400, 10_000)) * DAY_SECONDS)


def clock_behind(cluster):
    jump_clock(cluster, -random.choice((2, 400, 10_000)) * DAY_SECONDS)


def leave_free(nodes, free_bytes):
    """Another program takes the rest of the disks."""
    for node in nodes:
        filler = node.disk / "filler"
        if (excess := shutil.disk_usage(node.disk).free - free_bytes) > 0:
            with open(filler, "ab") as file, contextlib.suppress(OSError):
                os.posix_fallocate(file.fileno(), file.tell(), excess if free_bytes else 2 << 30)


@contextlib.contextmanager
def filled(nodes, free_bytes):
    leave_free(nodes, free_bytes)
    yield
    for node in nodes:
        expect_running(node)
        (node.disk / "filler").unlink()


def full_disk(cluster):
    with filled([victim(cluster)], 0):
        time.sleep(random.uniform(0.3, 1))


def disks_fill_together(cluster):
    steps_mib = itertools.chain(range(24, 6, -2), itertools.repeat(6))

    def is_refused():
        for each in cluster.nodes:
            expect_running(each)
        leave_free(cluster.nodes, next(steps_mib) << 20)
        try:
            with opened(node.mount / "bulk", APPEND) as descriptor:
                os.write(descriptor, b"f" * 500_000 + b"\n")
        except OSError as error:
            return error.errno == errno.ENOSPC

    def succeeds(*words):
        with contextlib.suppress(RuntimeError):
            return node.walrus(*words) is not None

    node = random.choice(cluster.nodes)
    with filled(cluster.nodes, 24 << 20):
        wait_until(is_refused, "an append fails with ENOSPC")
        if random.random() < 0.3:
            restarted = victim(cluster)
            halt(restarted)
            restarted.start()
        wait_until(lambda: succeeds("trim", "bulk", "end"), "a trim succeeds on full disks")


FAULTS = [kill, suspend, restart_all, stop_cleanly, power_cut, failing_disk, partition, one_way_partition,
          crash_during_install, transfer, *map(damage_of, KINDS), old_copy, emptied_directory, clock_ahead,
          clock_behind, full_disk, disks_fill_together, *FILE_CHORES, *CLOCK_CHORES, *SLIPS,
          *(KAFKA_FAULTS if has_kafka() else ())]


# ---- running ----

class ThreeNodes(CampaignCluster):
    clock_offset_seconds = 0

    def prepare(self, number):
        node = super().prepare(number)
        if has_kafka():
            serve_kafka(node)
        return node

    def settle(self):
        settle(self)

    def await_current(self):
        await_sound(*self.nodes)

    def await_healed(self, node):
        await_healed(node)


def can_isolate():
    programs = ("unshare", "nsenter", "ip", "nft", "mkfs.ext4", "rsync")
    return (os.geteuid() == 0 and all(map(shutil.which, programs)) and os.access("/dev/loop-control", os.W_OK) and
            can_unshare("--net") and faketime_library())


def mount_remotely(cluster):
    """The mount runs in the namespace of the switch, so partitions between the nodes do not cut it off."""
    run(*cluster.switch, "ip", "address", "add", "10.77.0.254/24", "dev", "switch")
    url = "walrus://" + ",".join(f"{node.host}:{node.port}" for node in cluster.nodes)
    return RemoteMount(cluster, url, enter=cluster.switch)


def run_plan(plan):
    with ThreeNodes(*FLAGS, isolated=True, WALRUS_MAX_SEGMENT_ENTRIES=str(SEGMENT_ENTRIES),
                    WALRUS_MONITOR_CHECK_MS="300") as cluster:
        cluster.found()
        cluster.nodes[0].walrus("topic", "create", "probe", "bulk")
        load = Load(cluster)
        load.add(mount_remotely(cluster), never_fails=True)
        kafka = KafkaLoad(cluster, cluster.switch) if has_kafka() else None
        for number, fault in enumerate(plan, 1):
            print(f"{time.strftime('%T')} {number}: {fault.__name__}", flush=True)
            cluster.mark(f"{number}: {fault.__name__}")
            fault(cluster)
            cluster.settle()
            cluster.await_current()
        events = load.finish()
        kafka_summary = kafka.judge() if kafka else "no Kafka clients"
        summary = judge(cluster, events, SEGMENT_ENTRIES)
        copies = sum(node.messages().count("too far behind") for node in cluster.nodes)
    print_counts(collections.Counter(fault.__name__ for fault in plan))
    print(f"{len(plan)} faults, {copies} catch-ups from a peer, {summary}, {kafka_summary}: no finding")


def run_rounds(arguments):
    """Each round is a process with a cluster and a seed of its own."""
    def run_round(number):
        count = min(arguments.round, arguments.faults - number * arguments.round)
        words = [f"--faults={count}", f"--round={count}", f"--seed={arguments.seed + number}",
                 *(f"--only={name}" for name in arguments.only or ())]
        done = subprocess.run([sys.executable, sys.argv[0], *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True)
        print(f"{' '.join(words)}:", done.stdout if done.returncode else done.stdout.splitlines()[-1], flush=True)
        return done.returncode != 0, re.findall(r"^[\d:]{8} \d+: (\w+)$", done.stdout, re.MULTILINE)

    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        failed, begun = zip(*pool.map(run_round, range(-(-arguments.faults // arguments.round))))
    print_counts(collections.Counter(itertools.chain(*begun)))
    print(f"{sum(map(len, begun))} faults in {len(failed)} rounds, of which {sum(failed)} had a finding")
    return 1 if any(failed) else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--faults", type=int, default=len(FAULTS),
                        help="how many; each kind comes once before any repeats (default: %(default)s)")
    parser.add_argument("--only", choices=[fault.__name__ for fault in FAULTS], action="append")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("WALRUS_TEST_SEED") or random.getrandbits(32)))
    parser.add_argument("--round", type=int, default=100, help="faults on one cluster (default: %(default)s)")
    parser.add_argument("--jobs", type=int, default=1, help="rounds that run side by side")
    arguments = parser.parse_args()
    if not can_isolate():
        print("skipped: needs root, loop devices, network namespaces, ip, nft, rsync and faketime")
        return 77
    if arguments.faults > arguments.round:
        return run_rounds(arguments)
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
    run_plan(plan[:arguments.faults])
    return 0


if __name__ == "__main__":
    sys.exit(main())
