#!/usr/bin/env python3
"""Runs a pipeline of six filters while faults strike, and then compares each topic with what its filter gives.

A producer repeats each chunk into a unique topic until it succeeds, and sometimes after that too. On one machine the
faults are kills and power cuts. With --cluster, three nodes have each topic on another shard. It needs root.

Three stages are workers with --output, and three are pipes. A pipe with -j and one with --coprocess must keep the order.
The last stage has state. Two copies of it number the lines, which they get from three partitions.

Each fault comes just after a stage has begun a batch. It counts as a hit if a batch runs again before the next fault,
and the campaign goes on until a quarter of --faults have hit.
"""
# flake8: noqa: E402
import argparse
import collections
import contextlib
import itertools
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster/faults"))
import campaign
import shard_campaign
from sharded import convert, insist, name_on_each_shard, read_when_possible
from striking import print_counts
from support.checks import PATIENCE_SECONDS, await_step, expect, poll, wait_until
from support.nodes import Cluster
from support.programs import SEED, WALRUS, run

Stage = collections.namedtuple("Stage", "command options is_pipe", defaults=[False])
# It runs only once, so it reports one line of every other chunk as its batch.
ANSWER = """while read -r id n; do
    case $id in *[02468]-4) echo $STAGE 0 "${id%-4}" >>"${BEGUN:-/dev/null}" ;; esac
    [ "$n" = 5 ] && echo || echo "$id" "$n"
done"""
NUMBER = """awk 'BEGIN { file = ENVIRON["WALRUS_STATE"]; getline count <file; close(file) }
                 { print ++count, $0 } END { print count >file }'"""
STAGES = [
    Stage("sed -n '/ 0$/!s/^order //p'", ["--batch", "20"]),
    Stage(ANSWER, ["--coprocess", "--jobs", "2", "--batch", "30"], True),
    Stage("sed 's/^/p/'", ["--jobs", "3", "--batch", "7"], True),
    Stage("awk '{ print $1, $2 * 3; if ($2 > 7) print $1, 0 }'", ["--batch", "10", "--jobs", "2"]),
    Stage("""jq -cR 'split(" ") | {order: .[0], cents: (.[1] | tonumber)}'""", ["--batch", "200"]),
    Stage(NUMBER, ["--batch", "50", "--state"], True),
]
COPIES = [*range(len(STAGES)), len(STAGES) - 1]  # the stage of each worker
PARTITIONS = 3  # of the last stage's input
CHUNK_LINES = 100
LEAD_LINES = 1000 # how far the producer may be ahead of the last stage


class Pipeline(contextlib.ExitStack):
    """The producer and the workers. The file `begun` has a line for each batch that begins, and for each fault."""

    def __init__(self, cluster, topics, is_control):
        super().__init__()
        self.cluster, self.topics, self.is_control = cluster, topics, is_control
        self.begun = cluster.root / "events-begun"
        self.begun.touch()
        self.journal, self.unfinished_line = self.enter_context(open(self.begun)), ""
        self.messages = self.enter_context(open(cluster.root / "log-remote-clients", "a"))
        self.batch_counts, self.positions = collections.Counter(), collections.Counter()
        self.sequences = collections.defaultdict(dict)  # of each stage's last batch in each partition
        self.seen, self.hits, self.fault = set(), set(), None
        self.chunks, self.retries = [], 0
        self.writer = None
        self.power = threading.Lock()  # no writer starts while it is held
        self.stops = threading.Event()
        self.workers = [self.start_worker(number) for number in range(len(COPIES))]
        self.producer = threading.Thread(target=self.produce, args=[random.Random(random.random())], daemon=True)
        self.producer.start()
        self.callback(self.kill_all)
        self.callback(self.stops.set)

    # ---- the producer ----

    def produce(self, choices):
        repeat_share = 1 if self.is_control else 0.2
        while not self.stops.wait(0.002):
            if len(self.chunks) * CHUNK_LINES > self.positions[len(STAGES) - 1] + LEAD_LINES:
                continue
            number = len(self.chunks)
            # A chunk with an id has equal lines, which must all be stored.
            self.chunks.append("".join(f"order {number}-{line // 2 if number % 2 else line} {line // 2 % 10}\n"
                                       for line in range(CHUNK_LINES)))
            for each in [number] + ([choices.randint(0, number)] if choices.random() < repeat_share else []):
                while not self.write(each, choices.choice(self.cluster.nodes)):
                    self.retries += 1
                    time.sleep(0.02)

    def write(self, number, node):
        """True if the chunk is durable. Neither command creates a file if nothing is mounted."""
        path = node.mount / self.topics[0]
        chunk_id = f"try-{time.monotonic_ns()}" if self.is_control else f"chunk-{number}"
        command = ([WALRUS, "produce", "--sync", "--id", chunk_id, path] if number % 2 else
                   ["dd", f"of={path}", "bs=1M", "iflag=fullblock", "oflag=append", "conv=nocreat,notrunc,fsync"])
        with self.power:
            self.writer = subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        self.writer.communicate(self.chunks[number])
        return self.writer.returncode == 0

    # ---- the workers ----

    def start_worker(self, copy):
        number = COPIES[copy]
        stage, source, target = STAGES[number], *self.topics[number:number + 2]
        place = '"${WALRUS_ENTRY_PARTITION:-0}" "$WALRUS_ENTRY_SEQUENCE"'
        command = f"echo {number} {place} >>{self.begun}; exec {stage.command}"
        if "--coprocess" in stage.options:
            command = f"STAGE={number} BEGUN={self.begun}; {stage.command}"
        options = ["--follow", "--served", *stage.options]
        words = (["pipe", *options, source, target, "sh", "-c", command] if stage.is_pipe else
                 ["consume", "-g", "default", *options, "--output", target, "--exec", command, source])
        return subprocess.Popen([WALRUS, "-D", random.choice(self.cluster.nodes).data, *words], stdin=subprocess.DEVNULL,
                                stderr=self.messages, env=dict(os.environ, TMPDIR=self.cluster.root))

    def replace_worker(self, stage, signal_number):
        number = random.choice([copy for copy, its_stage in enumerate(COPIES) if its_stage == stage])
        self.workers[number].send_signal(signal_number)
        wait_until(lambda: self.workers[number].poll() is not None, "the worker exits", pause=0.001)
        self.workers[number] = self.start_worker(number)

    def kill_all(self):
        for process in filter(None, [*self.workers, self.writer]):
            process.kill()

    @contextlib.contextmanager
    def without_clients(self):
        """A command that ran while its disk is unmounted would create a new log."""
        with self.power:
            yield
            for worker in self.workers:
                worker.wait()
            self.workers = [self.start_worker(number) for number in range(len(COPIES))]

    def follow(self):
        for number, worker in enumerate(self.workers):
            expect(worker.poll() is None, f"a worker of stage {COPIES[number]} has exited with {worker.returncode}")
        *lines, self.unfinished_line = (self.unfinished_line + self.journal.read()).split("\n")
        for line in lines:
            stage, partition, sequence = line.split()
            if stage == "fault":
                self.fault = sequence
                continue
            if line in self.seen:
                self.hits.add(self.fault)
            self.seen.add(line)
            self.batch_counts[int(stage)] += 1
            self.sequences[int(stage)][partition] = int(sequence)
            self.positions[int(stage)] = sum(self.sequences[int(stage)].values())

    def await_batch(self, stage):
        """Returns once that stage has begun work that is new, so the pipeline has got over the last fault."""
        def has_begun():
            self.follow()
            return self.positions[stage] > position

        self.follow()
        position = self.positions[stage]
        await_step(has_begun, f"stage {stage} begins a batch; lost lines also stall the producer")

    def mark(self, number):
        with open(self.begun, "a") as file:
            file.write(f"fault - {number}\n")

    # ---- the verdict ----

    def judge(self):
        def lines_of(topic):
            self.follow()
            paths = [topic] if topic != self.topics[-2] else [f"{topic}/{index}" for index in range(PARTITIONS)]
            return [line for path in paths for line in read_when_possible(node.mount / path).decode().splitlines()]

        node = self.cluster.nodes[0]
        self.stops.set()
        wait_until(lambda: not self.producer.is_alive(), "the producer has stored its last chunk")
        wanted = "".join(self.chunks).splitlines()
        expect_same(self.topics[0], wanted, lines_of(self.topics[0]))
        for stage, source, target in zip(STAGES[:-1], self.topics, self.topics[1:], strict=False):
            wanted = run("sh", "-c", stage.command, input="".join(f"{line}\n" for line in wanted)).splitlines()
            wanted = [line for line in wanted if line]
            listing = ["job", "ls", "--json", "-g", f"pipe:{source}:{target}" if stage.is_pipe else "default", source]
            wait_until(lambda: self.follow() or not insist(node, *listing), f"{source} is done")
            poll(lambda: len(lines_of(target)) >= len(wanted), PATIENCE_SECONDS)  # results for another shard come later
            found = lines_of(target)
            order = sorted if ("--jobs" in stage.options and not stage.is_pipe) or target == self.topics[-2] else list
            expect_same(target, order(wanted), order(found))
            wanted = found
        source, target = self.topics[-2:]
        poll(lambda: len(lines_of(target)) >= len(wanted), PATIENCE_SECONDS)
        numbers, found = zip(*(line.split(" ", 1) for line in lines_of(target)), strict=True)
        expect_same(target, sorted(wanted), sorted(found))
        # The results of different shards can overtake each other.
        expect_same(f"the count in {target}", list(range(1, len(wanted) + 1)), sorted(map(int, numbers)))
        state = insist(node, "pipe", "--show-state", source, target)
        expect(state == f"{len(wanted)}\n", f"the state is {state!r} after {len(wanted)} lines")
        return len(wanted)


def expect_same(topic, wanted, found):
    missing, extra = (collections.Counter(a) - collections.Counter(b) for a, b in ((wanted, found), (found, wanted)))
    expect(wanted == found, f"{topic} differs: {missing.total()} lines are missing, such as {list(missing)[:3]}, "
           f"and {extra.total()} are extra, such as {list(extra)[:3]}")


# ---- faults ----

def kill_worker(pipeline, stage):
    pipeline.replace_worker(stage, signal.SIGKILL)


def stop_worker(pipeline, stage):
    pipeline.replace_worker(stage, signal.SIGTERM)


def kill_daemon(pipeline, _stage):
    pipeline.cluster.nodes[0].kill()
    pipeline.cluster.start_all()


def power_cut(pipeline, _stage):
    cluster = pipeline.cluster
    nodes = random.sample(cluster.nodes, random.choice((1, len(cluster.nodes))))
    with pipeline.without_clients():
        for node in nodes:
            node.cut_power()
        pipeline.kill_all()
        for node in nodes:
            node.restore_power()
        cluster.start_all(nodes)


def of_cluster(fault):
    def strike(pipeline, _stage):
        fault(pipeline.cluster)
    strike.__name__ = fault.__name__
    return strike


MACHINE_FAULTS = [kill_worker, kill_worker, stop_worker, kill_daemon, kill_daemon, power_cut, power_cut]
CLUSTER_FAULTS = [kill_worker, power_cut, *map(of_cluster, [
    campaign.kill, campaign.kill, campaign.suspend, campaign.stop_cleanly, campaign.transfer, campaign.partition,
    campaign.one_way_partition, shard_campaign.kill_several])]


# ---- running ----

def set_up(cluster, has_shards):
    """Returns the names of the topics."""
    if has_shards:
        cluster.found()
        convert(cluster, len(STAGES) + 1)
        topics = list(name_on_each_shard(cluster.nodes[0], "topic").values())
        random.shuffle(topics)
    else:
        cluster.nodes = [cluster.prepare_single().start()]
        topics = [f"topic{number}" for number in range(len(STAGES) + 1)]
        for topic in topics:
            cluster.nodes[0].walrus("topic", "create", "--retention", "all", topic)
    insist(cluster.nodes[0], "topic", "config", topics[0], "unique=24h")
    insist(cluster.nodes[0], "topic", "grow", "--partitions", PARTITIONS, topics[-2])
    return topics


def run_round(has_shards, seed, count, done, is_control):
    random.seed(seed)
    faults = CLUSTER_FAULTS if has_shards else MACHINE_FAULTS
    plan = itertools.chain.from_iterable(random.sample(faults, len(faults)) for _ in itertools.count())
    with Cluster(*(shard_campaign.FLAGS if has_shards else []), isolated=True) as cluster, \
            Pipeline(cluster, set_up(cluster, has_shards), is_control) as pipeline:
        number, start = 0, time.monotonic()
        while number < count or len(pipeline.hits) < count / 4:
            expect(number < 4 * count + 20, f"only {len(pipeline.hits)} of {number} faults have hit a batch")
            fault, stage, number = next(plan), random.randrange(len(STAGES)), number + 1
            done[fault.__name__] += 1
            cluster.mark(f"{time.strftime('%T')} {number}: {fault.__name__}, at a batch of stage {stage}")
            pipeline.await_batch(stage)
            time.sleep(random.random() ** 2 / 100)
            pipeline.mark(number)
            fault(pipeline, stage)
        seconds = time.monotonic() - start
        lines = pipeline.judge()
        print(f"seed {seed}: {number} faults in {seconds:.0f} s, {len(pipeline.hits)} hits, "
              f"{pipeline.batch_counts.total()} batches, {pipeline.retries} retries of the producer, "
              f"{lines} lines of output: no finding", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--faults", type=int, default=14, help="at least so many (default: %(default)s)")
    parser.add_argument("--cluster", action="store_true", help="use a cluster with shards")
    parser.add_argument("--round", type=int, default=250, help="faults on one log (default: %(default)s)")
    parser.add_argument("--control", action="store_true", help="give each repeat a new id, which must be a finding")
    parser.add_argument("--seed", type=int, default=SEED)
    arguments = parser.parse_args()
    if not (os.access("/dev/fuse", os.W_OK) and campaign.can_isolate() and shutil.which("jq")):
        print("skipped: needs root, FUSE, loop devices, ip, nft, rsync, faketime and jq")
        return 77
    # Another process that copied our mounts would keep a file system alive across its power cut.
    if "WALRUS_OWN_MOUNTS" not in os.environ:
        os.environ["WALRUS_OWN_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv])
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the clusters are cleaned up
    done = collections.Counter()
    for seed, start in enumerate(range(0, arguments.faults, arguments.round), arguments.seed):
        print(f"--seed {seed}", flush=True)
        run_round(arguments.cluster, seed, min(arguments.round, arguments.faults - start), done, arguments.control)
    print_counts(done)
    return 0


if __name__ == "__main__":
    sys.exit(main())
