"""A fixed episode in which every kind of step succeeds, and which causes each operation of claims.py.

A random episode can miss a kind, or make it only where it fails. Here each step must succeed, or give the result that
it names. No step depends on a seed or on the speed of the machine.
"""
from calls import view_path
from plan import GROUP_SETTINGS, LATER, LOG_SETTINGS, QUEUE_SETTINGS, SUCCESS, TOPIC_SETTINGS, Step


def step(kind, call, *arguments, user="root", topic=None, gives=SUCCESS):
    """With a topic, accounts.py checks the step."""
    return Step(kind, user, call, list(arguments), topic, gives=gives)


def command(kind, line, *more_words, text="", **details):
    return step(kind, "command", [*line.split(), *more_words], text, **details)


def event(name, node=0):
    return step(name, name, node)


def new_topic(topic, text):
    yield step("append", "append", topic, text, True)
    yield step("chmod", "chmod", topic, "666")


def worker(slot, topic, view="work", group="g", user="root"):
    return step("open_file", "open", slot, view, group, topic, user=user)


def get(slot, gives, user="root"):
    return step("get", "get", slot, user=user, gives=gives)


def answer(slot, word, user="root"):
    return step("answer", "put", slot, word + "\n", user=user)


def close(slot, user="root"):
    return step("close", "close", slot, user=user)


def peek(topic, gives):
    return step("peek", "read", view_path("peek", "g", topic), gives=gives)


def names():
    yield step("mkdir", "mkdir", "home", user="ann")
    yield step("mkdir", "rmdir", "home", user="ann")
    yield step("mkdir", "mkdir", "shop")
    yield step("chmod", "chmod", "shop", "777")
    yield step("group_create", "mkdir", ".consume/@h")
    yield step("group_create", "rmdir", ".consume/@h")
    yield step("group_create", "mkdir", ".consume/@g")
    yield command("topic_create", "topic create -m 666 --partitions 2 parts")
    yield step("grow", "set_partitions", "parts", 3)
    yield command("produce", "produce --entry-key k1 parts", text="e1\ne2\n", user="app")
    yield command("split", "produce sprout", text="e1\n")
    yield command("split", "topic grow --partitions 2 sprout")
    yield from new_topic("c", "e1\n")
    yield step("chown", "chown", "c", 1001, 1001)
    yield step("unlink", "unlink", "c", user="ann")
    yield command("undo", "topic restore c")
    yield step("read", "read", "c", gives="e1\n")
    yield step("open_file", "open", 0, "append", "g", "c")
    yield command("rename", "topic rename c moved")
    yield step("put", "put", 0, "e2\n")
    yield close(0)
    yield step("read", "read", "moved", gives="e1\ne2\n")
    yield step("unlink", "unlink", "moved")
    yield command("undo", "topic purge moved")
    yield command("topic_create", "topic create shop/older")
    yield from new_topic("shop/newer", "e1\n")
    yield command("rename", "topic rename shop/newer shop/older --replace")
    yield step("read", "read", "shop/older", gives="e1\n")
    yield command("directory_config", "topic config shop retention=age:90d,bytes:1G sync=each")
    yield command("directory_config", "topic config shop")
    yield step("read", "read", ".config/shop/older")
    yield command("directory_config", "topic config shop retention=inherit sync=inherit")
    yield command("topic_rm", "topic rm shop/older")
    yield command("topic_rm", "topic rm sprout")
    yield step("list_names", "listing", ".", gives=["parts", "shop"])
    yield step("list_names", "listing", ".consume")
    yield step("list_names", "free_space", gives=True)


def settings():
    """Each value of each setting, on a topic and a group that nothing else uses."""
    yield from new_topic("c", "")
    for name, values in TOPIC_SETTINGS.items():
        for value in dict.fromkeys(values):
            yield step("configure", "write", ".config/c", f"{name}={value}")
    yield command("topic_config", "topic config c sync=each")
    for name, values in QUEUE_SETTINGS.items():
        for value in values:
            yield step("configure", "write", ".config/c", f"{name}={value}")
            yield command("topic_config", "topic config c")
    yield step("group_create", "mkdir", ".consume/@k")
    yield step("configure", "write", ".config/@k", "backoff=1h")
    for name, values in GROUP_SETTINGS.items():
        letters = ["dead-letter=failed"] if name == "max-deliveries" else []
        for value in dict.fromkeys(values):
            yield command("group_config", f"group config k {name}={value}", *letters)
    yield step("group_create", "rmdir", ".consume/@k")
    for name, values in LOG_SETTINGS.items():
        yield step("log_setting", "log_setting", f"{name}={values[-1]}")
    yield step("log_setting", "log_setting", "compress=on")


def streams():
    yield from new_topic("a", "e1\ne2\ne3\ne4\ne5\ne6\n")
    yield step("open_file", "open", 0, "follow", "default", "a")
    yield step("open_file", "open", 1, "append", "default", "a", user="guest")
    yield step("put", "put", 1, "e7\nhalf", user="guest")
    yield get(0, "e7\n")
    yield step("kill_user", "kill_user", "", user="guest")
    yield close(0)
    yield step("append", "append", "a", "half\n", True)  # the killed writer's half line is dropped
    yield step("drain", "read_once", ".drain/@g/a", topic="a", gives="e1\n")
    yield step("seek", "write", ".cursor/@g/a", "@1000\n", topic="a")
    yield command("trim", "trim --json a 2", topic="a")
    yield step("trim", "punch", "a", 3, topic="a")
    yield step("drain", "read_once", ".drain/@g/a", topic="a", gives="e4\n")
    yield step("read", "read", "a", 3, user="bob")
    yield step("read", "read", ".absolute/a")
    yield step("read", "records", "a")
    yield step("peek", "read", ".cursor/@g/a")
    yield peek("a", "e5\ne6\ne7\nhalf\n")
    yield step("nonblock", "read_nonblocking", "a", topic="a")
    yield command("cat", "cat -o -2 a", user="reader", gives="e7\nhalf\n")
    yield command("cat", "grep -x e7 a", user="reader", gives="e7\n")
    yield command("cat", "grep --until +1h -x e7 a", user="reader", gives="e7\n")
    yield command("cat", "tail -n 1 a a", gives="==> a <==\nhalf\n")
    yield command("cat", "cat -o 6 a", gives="e7\nhalf\n")
    yield step("copy_out", "copy_out", "a", gives=True)
    yield step("copy_in", "copy_in", "copied", "e1\ne2~\n", gives=True)
    yield step("copy_file", "copy_file", "dated", gives=True)
    yield command("consume", "consume -g g -n 2 a", user="app", topic="a", gives="e5\ne6\n")
    yield command("cursor_command", "cursor rm -g g a")
    yield command("cursor_command", "cursor rm --damaged")
    yield step("wait", "wait", "a", gives=True)
    yield step("text", "text_request", 0, ["put", "a", "text"], user="app")
    yield step("revoke", "revoke")
    yield step("retry", "text_request", 0, ["put", "a", "text"], user="former", gives="exit 1")


def kafka():
    yield from new_topic("b", "e1\n")
    yield step("kafka", "kafka", 0, "produce", "b", 0, "record", 1, gives=1)
    yield step("kafka", "kafka", 1, "search", "b", 0, 1)
    yield step("kafka", "kafka", 2, "commit", "b", 0, "g", 1)
    yield step("kafka", "kafka", 0, "committed", "b", 0, "g", gives=1)
    yield step("kafka", "kafka", 1, "alter", "b", "max.message.bytes", "1000")
    yield step("kafka", "kafka", 2, "configs", "b", "max.message.bytes")


def failing_jobs():
    yield from new_topic("shop/y", "e1\ne2\ne3\ne4\n")
    yield from new_topic("shop/failed", "")
    yield command("leave_job", "consume -g g --ack=manual shop/y", text="nack\n", topic="shop/y")
    yield command("leave_job", "consume -g g -n 1 --exec", "kill -TERM $PPID; exec sleep 60", "shop/y",
                  topic="shop/y", gives="exit -15")
    yield command("fail_job", "consume -g g -n 1 --exec false --dead-letter shop/failed shop/y", user="guest",
                  topic="shop/y")
    yield command("job_redrive", "job redrive --as g shop/failed", topic="shop/failed",
                  gives="shop/failed: redrove 1 job\n")
    yield worker(0, "shop/y", view="consume")
    yield get(0, "e2\n")
    yield get(0, "e3\n")
    yield answer(0, "ack")
    yield close(0)
    yield worker(0, "shop/y")
    yield get(0, "e4\n")
    yield step("expire", "expire", 0)
    yield close(0)
    yield peek("shop/y", "e4\ne1\n")


def hanging_jobs():
    """No read follows the last timeout. The guest's mount guesses the rules. With shards, the letter may travel."""
    yield command("group_create", "group create hung --max-deliveries 2 --dead-letter failed")
    yield from new_topic("failed", "")
    yield from new_topic("shop/w", "e1\n")
    yield worker(0, "shop/w", group="hung", user="guest")
    yield get(0, "e1\n", "guest")
    yield step("expire", "expire", 0, user="guest")
    yield step("answer", "put", 0, "ack\n", user="guest", gives="ERANGE")
    yield get(0, "e1\n", "guest")
    yield step("expire", "expire", 0, user="guest")
    yield step("read", "read", "failed", gives="e1\n")
    yield close(0, "guest")
    yield step("group_create", "rmdir", ".consume/@hung")


def many_jobs():
    """The second job fails, and its redrive answers under both sequences."""
    yield command("topic_create", "topic create -m 666 shop/calls")
    yield command("group_create", "group create many --max-deliveries 1 --dead-letter shop/failed")
    yield step("batch", "write", ".batch", "@header\twalrus.call=\nshop/calls\te1\n" * 3 + "COMMIT\n")
    yield step("work_many", "work_many", "many", "shop/calls", ["ack", "nack", "ack"], user="guest", topic="shop/calls",
               gives=[[0, "at 0", "done", None], [1, "at 1", "failed", None], [2, "at 2", "done", None]])
    yield command("job_redrive", "job redrive --as g --all shop/failed", topic="shop/failed",
                  gives="shop/failed: redrove 1 job\n")
    yield step("work_many", "work_many", "many", "shop/calls", ["answer yes\nack"], topic="shop/calls",
               gives=[[3, "at 3", "done", "yes"]])
    yield step("job_file", "job", "many", "shop/calls", 1, user="guest", gives=["done", "yes"])
    yield step("group_create", "rmdir", ".consume/@many")


def exactly_once():
    """With shards, the partitions are on several of them, so some results travel."""
    yield from new_topic("shop/once", "e1\n")
    yield step("configure", "write", ".config/shop/once", "unique=1h")
    yield step("append", "append", "shop/once", "e1\ne2\ne1\n")
    yield command("produce", "produce --id 7 shop/once", text="e3\n", user="app")
    yield command("produce", "produce --id 7 shop/once", text="e4\n")
    yield step("read", "read", "shop/once", gives="e1\ne1\ne2\ne3\n")
    yield step("describe", "describe", "topic info shop/once --json".split())
    yield command("topic_create", "topic create -m 666 --partitions 3 --unique 1h spread")
    yield command("consume", "consume -g default --batch 3 --exec cat --output spread shop/once", user="app",
                  topic="shop/once")
    yield command("produce", "produce spread", text="e3\ne2\n")
    yield from new_topic("long", "e1\n" * 300)  # a search of a short topic asks for no frames
    yield command("cat", "grep -c e1 long", user="reader", gives="300\n")
    yield command("cat", "cat spread", gives="e1\ne2\ne3\n")
    yield from new_topic("results", "")
    yield worker(0, "shop/once", user="guest")
    yield get(0, "e1\n", "guest")
    yield answer(0, "emit results\tdropped\nnack", "guest")
    yield get(0, "e1\n", "guest")
    yield answer(0, "emit results\tr1\nemit spread/0\tr2\nemit results\tr1\nemit shop/once\te2\nack", "guest")
    yield get(0, "e1\n", "guest")
    yield step("answer", "put", 0, "emit results\tdropped\n", user="guest")
    yield close(0, "guest")
    yield step("read", "read", "results", gives="r1\nr1\n")
    yield peek("shop/once", "e1\ne2\ne3\n")


def limits():
    yield from new_topic("shop/slow", "e1\ne2\ne3\ne4\n")
    yield command("group_config", "group config g max-running=1 rate=3/1h")
    yield worker(0, "shop/slow")
    yield worker(1, "shop/slow", user="guest")
    yield get(0, "e1\n")
    yield get(1, "EAGAIN", "guest")
    yield answer(0, "ack")
    yield get(1, "e2\n", "guest")
    yield get(0, "EAGAIN")
    yield answer(1, "nack", "guest")
    yield command("group_config", "group config g max-running=none")
    yield get(0, "e2\n")
    yield get(1, "EAGAIN", "guest")
    yield command("group_config", "group config g rate=none")
    yield get(1, "e3\n", "guest")
    yield close(0)
    yield close(1, "guest")


def keys_and_due_times(topic):
    """Leaves e1 held, e2 waiting for it, e3 due later, e5 delayed and e7 ready. e4 and e6 are finished out of order."""
    yield command("group_config", "group config g --ordered job-timeout=1h")
    yield from new_topic(topic, "")
    marks = ["@key\tk1\n", "@key\tk1\n", f"@header\twalrus.not-before={LATER}\n", "@key\tk2\n", "", "", ""]
    jobs = "".join(f"{mark}{topic}\te{number}\n" for number, mark in enumerate(marks, 1))
    yield step("batch", "write", ".batch", f"{jobs}shop/y\te5\nCOMMIT\n", user="ann")
    yield worker(0, topic)
    yield worker(1, topic, user="guest")
    yield get(0, "e1\n")
    yield answer(0, "extend 2h")
    yield get(1, "e4\n", "guest")
    yield answer(1, "nack", "guest")
    yield get(1, "e4\n", "guest")
    yield answer(1, "ack", "guest")
    yield get(1, "e5\n", "guest")
    yield answer(1, "nack 1h", "guest")
    yield command("pause", "group pause g")
    yield get(1, "EAGAIN", "guest")
    yield command("pause", "group resume g")
    yield get(1, "e6\n", "guest")
    yield answer(1, "ack", "guest")


def descriptions():
    yield step("job_list", "describe", "job ls -g g shop/x --json".split())
    for line in ("group describe g", "group ls", "topic ls", "topic info shop/x"):
        yield step("describe", "describe", [*line.split(), "--json"])


def remaining_jobs():
    """Both workers go on after an event, and the first still has its job."""
    yield get(1, "e7\n", "guest")
    yield answer(1, "snooze 1h", "guest")
    yield get(1, "EAGAIN", "guest")
    yield answer(0, "ack")
    yield get(1, "e2\n", "guest")
    yield answer(1, "ack", "guest")
    yield command("job_run", "job run -g g shop/x 2", topic="shop/x", gives="shop/x: rescheduled 1 job\n")
    yield get(0, "e3\n")
    yield command("job_cancel", "job cancel -g g shop/x 4", topic="shop/x", gives="shop/x: cancelled 1 job\n")
    yield command("job_list", "job wait -g g shop/x 0 --json", topic="shop/x")
    yield close(1, "guest")
    yield close(0)
    yield peek("shop/x", "e3\n")


def reopened_server():
    """reopening.py checks that each group keeps its jobs. The unordered default group finishes e2 before e1."""
    yield from keys_and_due_times("shop/z")
    yield worker(1, "shop/z", group="default")
    yield worker(2, "shop/z", group="default")
    yield get(1, "e1\n")
    yield get(2, "e2\n")
    yield answer(2, "ack")
    yield event("backup")
    yield event("kill_node")
    yield get(0, "e1\n")
    yield answer(0, "ack")
    yield event("go_back")
    yield get(0, "e1\n")
    yield event("restart_node")
    yield step("full_disk", "full_disk", [step("read", "read", "b"), step("drain", "read", ".drain/b")])


def steps(setup):
    tour = [*names(), *settings(), *streams(), *kafka(), *limits(), *failing_jobs(), *hanging_jobs(), *exactly_once()]
    tour += [*many_jobs(), *keys_and_due_times("shop/x"), *descriptions()]
    if setup == "server":
        tour += [event("restart_mount"), *remaining_jobs(), *reopened_server()]
    else:  # the leader dies
        tour += [event("transfer"), event("kill_node"), *remaining_jobs()]
    tour.append(step("copy_in", "copy_in", "copied", "e3\n", gives=True))  # its place has outlasted the events
    return [*tour, step("retention", "retention", [])]
