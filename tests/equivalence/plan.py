"""Draws the steps of an episode from a seed. The steps do not depend on any result, so a list of them can be replayed.

Each episode uses a few of the names and leaves out some kinds of steps, so that the others meet often.
"""
import collections
import random
import time

from calls import view_path

# `call` is a method of calls.Calls, or else of pair.Pair or a function of events.py. `during` names a disturbance of
# events.py. `needs` has the permissions on `topic` without which the step must fail. `gives` is the result that a step
# of tour.py must have, or SUCCESS.
Step = collections.namedtuple("Step", "kind user call arguments topic needs during gives",
                              defaults=(None, "", None, None))
SUCCESS = "any success"

PLAIN_TOPICS = ["a", "b", "c", "shop/x", "shop/y", "home/z"]
ROTATIONS = {"a": "a.1", "b": "b-2027", "shop/x": "shop/x.1"}
PLAIN_TOPICS += ROTATIONS.values()
NAMESPACES = ["shop", "home"]
LETTER_TOPICS = ["failed", "shop/failed", "home/failed"]
GROUPS = ["g", "h", "k"]
ON_MOUNTS = ["root"] * 5 + ["ann", "ann", "bob", "guest"]
LOCAL_USERS = ["root"] * 3 + ["ann", "bob"]
WITH_COMMANDS = ["root", "root", "ann", "bob", "guest", "guest", "app", "reader", "former"]
ADMINISTRATORS = ["root"] * 6 + ["ann", "guest", "app"]

# No time or size here is reached during a test. The steps "retention" and "expire" reach them on purpose.
TOPIC_SETTINGS = {"sync": ["log", "each", "none", "every:50ms"],
                  "retention": ["log", "all", "bytes:1G", "age:7d", "age:7d,bytes:1G"],
                  "framing": ["line", "line", "write", "nul"], "unfinished": ["append", "drop", "drop"],
                  "unique": ["1h", "none", "none"]}
# A random plan makes no queue, because each set-up frees consumed entries in its own time. The tour has one.
QUEUE_SETTINGS = {"queue": ["yes", "no", "yes"], "job-timeout": ["1h", "none"], "max-deliveries": ["none", "2"],
                  "dead-letter": ["", "failed"], "backoff": ["1h", "none"], "ordered": ["yes", "no"],
                  "paused": ["yes", "no"], "max-running": ["1", "none"], "rate": ["1/h", "none"]}
KAFKA_CONFIGS = {"cleanup.policy": ["compact", "compact,delete"], "retention.ms": ["-1", "86400000"],
                 "retention.bytes": ["1073741824"], "max.message.bytes": ["1000"], "segment.ms": ["1", "never"]}
GROUP_SETTINGS = {"consistency": ["strict", "at-least-once:3", "log"], "job-timeout": ["1h", "none"],
                  "max-deliveries": ["1", "2", "none"], "dead-letter": LETTER_TOPICS + [""], "backoff": ["1h", "none"],
                  "ordered": ["yes", "yes", "no"], "unordered": ["yes", "no"], "paused": ["no"], "resumed": ["yes"],
                  # Shards count a topic's partitions apart, so only the tour reaches a limit.
                  "max-running": ["1000", "none"], "rate": ["100000/s", "none"],
                  "reader": ["yes", "no"], "worker": ["yes", "no"],
                  # With an owner, a group would refuse most of the topics.
                  "owner": ["none"]}
LOG_SETTINGS = {"retention": ["default", "all", "age:30d"], "undo": ["1d", "2d"],
                "undo_bytes": ["1073741824", "2147483648"], "compress": ["on", "off"]}
LATER = f"{time.gmtime().tm_year + 5}-01-01T00:00:00Z"
DUE_TIMES = [LATER, "@1000", "soon"]

KINDS = {}
# kind: weight, and the set-ups. Weights are per 1,000 steps or so; most of these take a second or more.
CLUSTERS = ("cluster", "shards", "remote-shards")
EVENTS = {"restart_mount": (2, ("server", "remote-shards")), "restart_node": (1, ("server", *CLUSTERS)),
          "kill_node": (0.7, ("server", *CLUSTERS)), "change_owner": (0.2, ("server", *CLUSTERS)),
          "transfer": (1, CLUSTERS), "more_shards": (0.15, CLUSTERS), "move": (0.3, ("shards", "remote-shards")),
          "new_node": (0.1, CLUSTERS), "copy": (0.1, ("server", *CLUSTERS)), "backup": (1, ("server",)),
          "go_back": (4, ("server",))}
# disturbance: the chance for each kind of step, and the set-ups
DISTURBANCES = {
    "stall": ({"kill_user": 0.3, "close": 0.01, "append": 0.001, "put": 0.001, "get": 0.001}, ("server", *CLUSTERS)),
    "crash": ({"put": 0.005, "append": 0.002}, ("server", "remote-shards")),
    "start": ({"text": 0.02, "retry": 0.25}, CLUSTERS),
}
DELETING = ("unlink", "topic_rm", "rename", "group_create", "full_disk")
ORPHANS = "orphans"  # without these, the files of a deleted topic or group are closed at once
ON_A_FULL_DISK = ["read", "peek", "cat", "cat", "cat", "drain", "list_names", "topic_rm"]


def kind(weight):
    def register(draw):
        KINDS[draw.__name__] = (weight, draw)
        return draw
    return register


class Plan:
    def __init__(self, seed, setup, without=(), slow=1.0):
        self.random = random.Random(seed)
        self.pick, self.setup, self.without, self.slow = self.random.choice, setup, set(without), slow
        self.plain = self.random.sample(PLAIN_TOPICS, self.random.randint(2, 4))
        self.groups = self.random.sample(GROUPS, self.random.randint(1, 2))
        self.partitions = self.pick([0, 1, 2, 2])
        self.files, self.working = {}, []
        self.serial = 0
        weights = {name: weight for name, (weight, _) in KINDS.items()}
        weights |= {name: weight for name, (weight, setups) in EVENTS.items() if setup in setups}
        if setup != "server":
            del weights["full_disk"]
        self.weights = {name: weight * self.pick([0, 1, 1, 1, 3]) * (slow if weight <= 2 else 1)
                        for name, weight in weights.items() if name not in self.without}

    def chance(self, probability):
        return self.random.random() < probability

    def file(self):
        if self.partitions and self.chance(0.3):
            return f"parts/{self.random.randrange(self.partitions)}"
        return self.pick(LETTER_TOPICS if self.chance(0.04) else self.plain)

    def topic(self):
        return "parts" if self.partitions and self.chance(0.3) else self.pick(self.plain)

    def name(self):
        return self.pick(NAMESPACES + ["parts"]) if self.chance(0.25) else self.file()

    def group(self):
        return self.pick(self.groups + ["default"])

    def line(self):
        """Some lines are equal, and some are long."""
        self.serial += 1
        return self.pick(["same", f"e{self.serial}", f"e{self.serial}", f"e{self.serial}", f"e{self.serial}~"])

    def lines(self):
        return "".join(self.line() + "\n" for _ in range(self.random.randint(1, 4)))

    def setting(self, table):
        name = self.pick(list(table))
        return f"{name}={self.pick(table[name])}"

    def open_file(self, *views):
        slots = [slot for slot, view in self.files.items() if view in views]
        return self.pick(slots) if slots else None

    def worker(self):
        """Mostly a file that has read a job since its last answer."""
        self.working = [slot for slot in self.working if self.files.get(slot) in ("work", "consume")]
        if self.working:
            return self.working.pop(self.random.randrange(len(self.working)))
        return self.open_file("work", "consume") if self.chance(0.1) else None

    def draw(self, name):
        if name in EVENTS:
            return Step(name, "root", name, [self.random.randrange(12)])
        if name in self.without or not (drawn := KINDS[name][1](self)):
            return None
        step = Step(name, *drawn)
        if {step.user, f"{name}@{step.user}"} & self.without:
            return None
        for disturbance, (chances, setups) in DISTURBANCES.items():
            is_possible = self.setup in setups and disturbance not in self.without
            if self.chance(chances.get(name, 0) * self.slow) and is_possible:
                return step._replace(during=disturbance)
        return step

    def beginning(self):
        """Most steps fail on an empty log."""
        for name in NAMESPACES:
            yield Step("mkdir", self.pick(["root", "ann"]), "mkdir", [name])
            yield Step("chmod", "root", "chmod", [name, self.pick(["777", "777", "755"])])
        for topic in self.plain:
            yield Step("append", self.pick(["root", "ann"]), "append", [topic, self.lines()])
            yield Step("chmod", "root", "chmod", [topic, self.pick(["666", "666", "644"])])
            settings = "".join(f"{name}={self.pick(values)}\n" for name, values in TOPIC_SETTINGS.items()
                               if name != "framing")
            yield Step("configure", "root", "write", [f".config/{topic}", settings])
        for topic in self.random.sample(LETTER_TOPICS, 1):
            yield Step("append", self.pick(["root", "ann"]), "append", [topic, ""])
        if self.partitions:
            yield Step("topic_create", "root", "command",
                       [["topic", "create", "-m", "666", "--partitions", str(self.partitions), "parts"]])
        for group in self.groups:
            yield Step("group_create", "root", "mkdir", [f".consume/@{group}"])
        if self.chance(0.5):
            limit = [f"max-deliveries={self.pick('123')}", f"dead-letter={self.pick(LETTER_TOPICS)}"]
            yield Step("group_config", "root", "command", [["group", "config", self.group(), *limit]])
        if self.chance(0.5):
            yield Step("group_config", "root", "command", [["group", "config", self.group(), "--ordered"]])

    def steps(self, count):
        steps = list(self.beginning())
        if self.weights.get("backup"):
            steps.insert(self.random.randrange(10), self.draw("backup"))
        names, weights = zip(*self.weights.items())
        while len(steps) < count:
            name = self.random.choices(names, weights)[0]
            # In a young log, groups have used only some of the topics.
            if len(steps) < 100 and self.weights.get("retention") and self.chance(0.005 * self.slow):
                name = "retention"
            if step := self.draw(name):
                steps.append(step)
                if step.kind == "go_back" and self.chance(0.7):  # the programs create their names again
                    self.random.shuffle(self.plain)
                    steps += self.beginning()
                if step.kind == "revoke" and (attempt := self.draw("retry")):
                    steps.append(attempt)
                if step.kind in DELETING and ORPHANS in self.without:
                    steps.append(Step(ORPHANS, "root", "close_orphans", []))
        return steps


def command(user, words, topic=None, needs="", text=""):
    return user, "command", [words, text] if text else [words], topic, needs


@kind(130)
def append(plan):
    topic = plan.file()
    text = plan.lines() + plan.pick([""] * 9 + ["unfinished"])
    return plan.pick(ON_MOUNTS), "append", [topic, text, plan.chance(0.1)], topic, "w"


@kind(35)
def batch(plan):
    topics = [plan.file(), plan.file()][:plan.pick([1, 1, 2])]
    marks = ["", "", "@key\tk1\n", "@key\tk1\n", "@key\tk2\n", "@header\ttrace=1\n", "@time\t@1769860800\n"] * 4
    marks += ["@header\twalrus.id=1\n"] * 3
    marks += [f"{key}@header\twalrus.not-before={due}\n" for key in ("", "@key\tk2\n") for due in DUE_TIMES]
    text = "".join(f"{plan.pick(marks)}{topic}\t{plan.line()}\n" for topic in topics * plan.pick([1, 2]))
    return plan.pick(ON_MOUNTS), "write", [".batch", text + "COMMIT\n"], topics[0], "w"


@kind(45)
def read(plan):
    topic = plan.file()
    call, arguments = plan.pick([("read", [topic]), ("read", [topic, 5]), ("read", [f".absolute/{topic}"]),
                                 ("records", [topic]), ("read", [f".config/{topic}"])])
    return plan.pick(ON_MOUNTS), call, arguments, topic, "r"


@kind(30)
def peek(plan):
    topic = plan.file()
    return plan.pick(ON_MOUNTS), "read", [view_path(plan.pick(["peek", "cursor"]), plan.group(), topic)], topic, "r"


@kind(45)
def drain(plan):
    topic = plan.file()
    call, view = plan.pick([("read", "drain"), ("read_nonblocking", "consume")] + [("read_once", "drain")] * 3)
    return plan.pick(ON_MOUNTS), call, [view_path(view, plan.group(), topic)], topic, "w"


@kind(15)
def nonblock(plan):
    topic = plan.file()
    return plan.pick(ON_MOUNTS), "read_nonblocking", [topic], topic, "r"


@kind(25)
def seek(plan):
    topic, position = plan.file(), plan.pick(["begin", "begin", "end", "+1", "-2", "3", "@1000"])
    return plan.pick(ON_MOUNTS), "write", [view_path("cursor", plan.group(), topic), position + "\n"], topic, "w"


@kind(25)
def configure(plan):
    topic = plan.file()
    return plan.pick(ON_MOUNTS), "write", [f".config/{topic}", plan.setting(TOPIC_SETTINGS)], topic, "w"


@kind(45)
def open_file(plan):
    user, topic = plan.pick(ON_MOUNTS), plan.file()
    view = plan.pick(["append", "append", "append", "work", "work", "work", "consume", "follow"])
    slot = (user, plan.random.randrange(3))
    plan.files[slot] = view
    group = "default" if view == "follow" else plan.group()
    return user, "open", [slot[1], view, group, topic], topic, "r" if view == "follow" else "w"


@kind(70)
def put(plan):
    if plan.chance(0.25) and (slot := plan.open_file("work")):
        return slot[0], "put", [slot[1], plan.pick(["ack-on-read\n", "batch 3\n", "ack-on-read\nbatch 2\n"])]
    if slot := plan.open_file("append"):
        return slot[0], "put", [slot[1], plan.pick([plan.lines(), plan.lines(), "half"])]


@kind(150)
def get(plan):
    if slot := plan.open_file("work", "consume", "follow"):
        if slot in plan.working and plan.chance(0.7):
            return None
        if plan.files[slot] != "follow" and slot not in plan.working:
            plan.working.append(slot)
        return slot[0], "get", [slot[1]]


@kind(80)
def answer(plan):
    if slot := plan.worker():
        word = plan.pick(["ack", "ack", "nack", "nack", "nack 1h", "nack 0", "extend 2h", "snooze 1h", "fail why"])
        results = [f"emit {plan.file()}\t{plan.line()}\n" for _ in range(plan.pick([0, 0, 0, 1, 3]))]
        return slot[0], "put", [slot[1], "".join(results) + word + "\n"]


@kind(15)
def work_many(plan):
    """No reply can fail, because a job that stays held would be given back only some time after the step."""
    topic = plan.pick([each for each in plan.plain if each not in ROTATIONS] or [None])
    replies = [plan.pick(["ack", "ack", "answer yes\nack", "nack 0", "nack 1h", "snooze 1h"]) for _ in range(3)]
    return topic and (plan.pick(["root", "root", "guest"]), "work_many", [plan.group(), topic, replies], topic, "rw")


@kind(10)
def job_file(plan):
    topic = plan.file()
    return plan.pick(ON_MOUNTS), "job", [plan.group(), topic, plan.random.randrange(8)], topic, "r"


@kind(12)
def expire(plan):
    if slot := plan.worker():
        return slot[0], "expire", [slot[1]]


@kind(12)
def close(plan):
    if slot := plan.open_file("append", "work", "consume", "follow"):
        del plan.files[slot]
        return slot[0], "close", [slot[1]]


@kind(5)
def kill_user(plan):
    if slot := plan.open_file("append", "work", "consume"):
        plan.files = {other: view for other, view in plan.files.items() if other[0] != slot[0]}
        return slot[0], "kill_user", [plan.pick(["", "half", "half"])]


@kind(25)
def list_names(plan):
    call, arguments = plan.pick([("listing", [plan.pick([".", ".consume", "parts", *NAMESPACES])]),
                                 ("stat", [plan.name()]), ("stat", [plan.file()]), ("free_space", [])])
    return plan.pick(ON_MOUNTS), call, arguments


@kind(18)
def chmod(plan):
    name = plan.name()
    modes = ["777", "777", "755", "1777", "770", "711"] if name in NAMESPACES + ["parts"] else \
        ["666", "666", "666", "644", "660", "600"]
    return plan.pick(ON_MOUNTS), "chmod", [name, plan.pick(modes)]


@kind(8)
def chown(plan):
    return plan.pick(ON_MOUNTS), "chown", [plan.name(), plan.pick([0, 1001, 1001, 1002]), plan.pick([0, 1001, 1002])]


@kind(6)
def mkdir(plan):
    return plan.pick(ON_MOUNTS), plan.pick(["mkdir", "mkdir", "rmdir"]), [plan.pick(NAMESPACES)]


@kind(9)
def unlink(plan):
    if plan.chance(0.1):
        return plan.pick(LOCAL_USERS), "remove_tree", [plan.pick(["parts", "shop"])]
    return plan.pick(ON_MOUNTS), "unlink", [plan.file()]


@kind(9)
def group_create(plan):
    return plan.pick(LOCAL_USERS), plan.pick(["mkdir", "mkdir", "rmdir"]), [f".consume/@{plan.pick(plan.groups)}"]


@kind(4)
def grow(plan):
    if not plan.partitions:
        return None
    plan.partitions = min(plan.partitions + 1, 4)
    if plan.chance(0.5):
        return plan.pick(ON_MOUNTS), "set_partitions", ["parts", plan.partitions]
    return command(plan.pick(ADMINISTRATORS), ["topic", "grow", "--partitions", str(plan.partitions), "parts"])


@kind(6)
def split(plan):
    """The other steps know each topic as a file or as a directory, so this one has a topic of its own."""
    produce = command("root", ["produce", "--entry-key", f"k{plan.random.randrange(9)}", "sprout"], text=plan.lines())
    grow = command(plan.pick(ADMINISTRATORS), ["topic", "grow", "--partitions", "3", "sprout"])
    return plan.pick([produce, produce, grow, grow, command("root", ["cat", "sprout"]),
                      command("root", ["topic", "rm", "sprout"])])


@kind(5)
def trim(plan):
    if plan.chance(0.3):
        topic = plan.file()
        return plan.pick(ON_MOUNTS), "punch", [topic, plan.pick([10, 4000])], topic, "w"
    topic = plan.topic()
    return command(plan.pick(ADMINISTRATORS), ["trim", "--json", topic, plan.pick(["+1", "-2", "end"])], topic, "w")


@kind(10)
def produce(plan):
    topic = plan.topic()
    key = f"k{plan.random.randrange(9)}"
    words = ["produce", "--entry-key", key, *plan.pick([[], ["--sync"], ["--header", "a=b"], ["--at", LATER],
                                                        ["--id", key]])]
    return command(plan.pick(WITH_COMMANDS), [*words, topic], topic, "w", plan.lines())


@kind(8)
def cat(plan):
    topic = plan.topic()
    words = plan.pick([["cat", "-f", r"%o %k %h %s\n"], ["cat", "-o", "-2"], ["cat", "-o", "@1000"],
                       ["tail", "-n", "2"], ["cat", "--skip-damage"], ["grep", "-v", "e1"],
                       ["cursor", "get", "-g", plan.group()]])
    return command(plan.pick(WITH_COMMANDS), [*words, topic], topic, "r")


@kind(3)
def copy_in(plan):
    return "root", "copy_in", ["copied", plan.lines()]


@kind(1)
def copy_file(_):
    return "root", "copy_file", ["dated"]


@kind(3)
def copy_out(plan):
    return "root", "copy_out", [plan.topic()]


@kind(10)
def consume(plan):
    topic = plan.topic()
    counted = [] if topic == "parts" else [["-n", "2"], ["-n", "1", "--exec", "cat"],
                                           ["-n", "3", "--batch", "2", "--exec", "cat", "--output", plan.file()]]
    options = plan.pick([[], ["--skip-damage"], ["--peek"], *counted])
    return command(plan.pick(WITH_COMMANDS), ["consume", "-g", plan.group(), *options, topic], topic,
                   "r" if options == ["--peek"] else "rw")


@kind(7)
def fail_job(plan):
    topic = plan.pick(plan.plain)
    words = ["consume", "-g", plan.group(), "-n", "1", "--exec", "false", "--dead-letter", plan.pick(LETTER_TOPICS)]
    return command(plan.pick(["root", "ann", "guest", "guest", "guest", "app"]), [*words, topic], topic, "rw")


@kind(3)
def leave_job(plan):
    """The worker is stopped by a signal, or its input ends before or after its first answer."""
    topic = plan.pick(plan.plain)
    how = plan.pick([["--ack=manual"], ["-n", "1", "--exec", "kill -TERM $PPID; exec sleep 60"]])
    words = ["consume", "-g", plan.group(), *how, topic]
    return command(plan.pick(WITH_COMMANDS), words, topic, "rw", plan.pick(["", "ack\n", "nack\n"]))


@kind(2.5)
def wait(plan):
    plan.serial += 1
    return plan.pick(["root", "ann"]), "wait", [plan.pick(plan.plain), plan.serial]


@kind(3)
def describe(plan):
    words = plan.pick([["topic", "ls"], ["topic", "info", plan.topic()], ["group", "describe", plan.group()],
                       ["group", "ls"]])
    return plan.pick(["root", "ann", "reader"]), "describe", [[*words, "--json"]]


@kind(7)
def group_config(plan):
    settings = [plan.setting(GROUP_SETTINGS)]
    if settings[0].startswith("max-deliveries"):
        settings.append(f"dead-letter={plan.pick(LETTER_TOPICS)}")
    return command(plan.pick(ADMINISTRATORS), ["group", "config", plan.group(), *settings])


@kind(8)
def job_list(plan):
    topic = plan.file()
    options = plan.pick([[], [], ["--key", "k1"], ["--state", "held,waiting"]])
    words = ["job", "ls", "-g", plan.group(), topic, *options, "--json"]
    return plan.pick(["root", "ann"]), "describe", [words], topic, "r"


def steer(plan, verb, *options):
    topic = plan.file()
    selection = plan.pick([[str(plan.random.randrange(8))]] * 3 + [["--key", "k2"], ["--state", "later"], ["--all"]])
    words = ["job", verb, "-g", plan.group(), topic, *selection, *options]
    return command(plan.pick(WITH_COMMANDS), words, topic, "rw")


@kind(6)
def job_cancel(plan):
    return steer(plan, "cancel")


@kind(6)
def job_run(plan):
    return steer(plan, "run", *plan.pick([[], [], ["--at", LATER]]))


@kind(6)
def job_redrive(plan):
    topic = plan.pick(LETTER_TOPICS)
    selection = plan.pick([[], [], [], ["--key", "k1"], ["-g", plan.group()], ["0"]])
    return command(plan.pick(WITH_COMMANDS), ["job", "redrive", "--as", plan.group(), topic, *selection], topic, "rw")


@kind(4)
def pause(plan):
    return command(plan.pick(ADMINISTRATORS), ["group", plan.pick(["pause", "resume", "resume"]), plan.group()])


@kind(4)
def cursor_command(plan):
    topic = plan.topic()
    words = plan.pick([["rm", "-g", plan.group(), topic]] * 3 + [["set", "-g", plan.group(), topic, "begin"],
                                                                 ["rm", "--damaged"]])
    return command(plan.pick(ADMINISTRATORS), ["cursor", *words])


@kind(4)
def topic_create(plan):
    topic = plan.topic()
    options = ["--partitions", str(plan.partitions)] if topic == "parts" else []
    return command(plan.pick(WITH_COMMANDS), ["topic", "create", "-m", "666", *options, topic])


@kind(3)
def topic_config(plan):
    topic = plan.topic()
    return command(plan.pick(ADMINISTRATORS), ["topic", "config", topic, plan.setting(TOPIC_SETTINGS)], topic, "w")


@kind(1)
def directory_config(plan):
    setting = plan.pick(["retention=age:90d", "retention=all", "retention=inherit", "sync=each", "sync=inherit"])
    return command(plan.pick(ADMINISTRATORS), ["topic", "config", plan.pick(NAMESPACES), setting])


@kind(2.5)
def topic_rm(plan):
    return command(plan.pick(["root", "root", "guest", "app"]), ["topic", "rm", plan.topic()])


@kind(8)
def rename(plan):
    topic, other = plan.topic(), plan.pick(PLAIN_TOPICS)
    words = ["topic", "rename", topic, plan.pick([other, ROTATIONS.get(topic, other)]), *plan.pick([[], ["--replace"]])]
    return command(plan.pick(["root", "root", "root", "guest", "app"]), words)


@kind(6)
def undo(plan):
    topic = plan.topic()
    words = plan.pick([["restore", topic]] * 3 + [["restore", plan.pick(plan.plain), "--as", plan.pick(PLAIN_TOPICS)],
                                                  ["purge", topic]])
    return command(plan.pick(ADMINISTRATORS), ["topic", *words])


@kind(8)
def text(plan):
    topic = plan.file()
    words = plan.pick([["put", topic, "text"]] * 2 + [["get", topic], ["register", plan.pick(plan.plain)]])
    user = plan.pick(["guest", "app", "reader", "former", "former"])
    return user, "text_request", [plan.random.randrange(12), words], topic, "" if words[0] == "register" else "w"


@kind(3)
def revoke(_):
    return "root", "revoke", []


@kind(0)
def retry(plan):
    """Follows each revocation."""
    return "former", *text(plan)[1:]


@kind(14)
def kafka(plan):
    topic, _, number = (file := plan.file()).partition("/")
    place = [topic, int(number)] if topic == "parts" else [file, 0]
    config = plan.pick(list(KAFKA_CONFIGS))
    request = plan.pick([["produce", *place, "record", drawn := plan.random.randrange(9)], ["search", *place, drawn],
                         ["commit", *place, plan.group(), drawn], ["committed", *place, plan.group()],
                         ["configs", place[0], *KAFKA_CONFIGS],
                         ["alter", place[0], config, plan.pick([None, *KAFKA_CONFIGS[config]])]])
    return "root", "kafka", [plan.random.randrange(12), *request]


@kind(0.5)
def log_setting(plan):
    return "root", "log_setting", [plan.setting(LOG_SETTINGS)]


@kind(0.5)
def retention(plan):
    return "root", "retention", [plan.pick([[], [], [plan.group()]])]


@kind(1)
def full_disk(plan):
    names = [plan.pick(ON_A_FULL_DISK) for _ in range(30)]
    return "root", "full_disk", [list(filter(None, map(plan.draw, names)))]
