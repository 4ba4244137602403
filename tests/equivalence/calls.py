"""The process of one user: calls.py UID PROGRAM_DESCRIPTOR...

It reads [call, arguments] as lines of JSON, makes the call on its side, and prints [result, remark]. Only the result is
compared. A failed system call gives the name of its errno, and a failed command "exit CODE".
"""
import errno
import json
import os
import re
import select
import subprocess
import sys
import tempfile
import zlib

import kafka_calls

OPEN_FLAGS = {"append": os.O_WRONLY | os.O_APPEND | os.O_CREAT, "work": os.O_RDWR | os.O_NONBLOCK,
              "consume": os.O_RDWR | os.O_NONBLOCK, "follow": os.O_RDONLY | os.O_NONBLOCK}
READ_BYTES = 1 << 20
SHARED_MEMBERS = ("topic", "group", "entries", "bytes", "mode", "uid", "partitions", "end", "delayed", "due_later",
                  "waiting_for_key", "ordered", "paused", "max_running", "rate", "sequence", "state", "key",
                  "waits_for", "start", "reader")


def brief(data):
    text = data.decode(errors="replace")
    return text if len(text) <= 200 else f"{text[:60]}... ({len(data)} bytes, checksum {zlib.crc32(data):08x})"


def expanded(text):
    """A tilde stands for 3,000 bytes, so that steps are short and topics still get several blocks."""
    return text.replace("~", "x" * 3000).encode()


def sorted_entries(output):
    """The framing may end an entry with a newline, a NUL or nothing, so each text of the plan begins a piece too."""
    return b"".join(sorted(re.split(rb"(?<=[\n\0])|(?=same|unfinished|e\d)", output)))


def view_path(view, group, topic):
    return f".{view}/{topic}" if group == "default" else f".{view}/@{group}/{topic}"


def read_to_end(descriptor):
    parts = []
    try:
        while part := os.read(descriptor, READ_BYTES):
            parts.append(part)
    except BlockingIOError:
        pass
    return b"".join(parts)


def without_times(lines):
    """Lines of JSON, without what no two logs share: some members, the id in a first call, the time of a job."""
    lines = re.sub(r'("walrus.first-call","value":"\d+)@\d+', r"\1", os.fsdecode(lines))
    lines = re.sub(r'("walrus.origin","value":"[^"]+/\d+)/\d+"', r'\1"', lines)
    lines = re.sub(r'("walrus.appended","value":")\d+', r"\1", lines)
    return [{key: value for key, value in json.loads(line).items()
             if key not in ("id", "time") and not key.endswith("_ns")} for line in lines.split("\n") if line]


class Opened:
    def __init__(self, path, flags):
        self.descriptor = os.open(path, flags, 0o666)

    def __enter__(self):
        return self.descriptor

    def __exit__(self, *_):
        os.close(self.descriptor)


class Calls:
    def __init__(self, walrus, client):
        self.programs = {"walrus": walrus, "walrus-cli": client}
        self.files = {}
        self.remark = ""

    def use(self, mount, log_words, credential_words, ports, kafka_ports):
        self.mount, self.log_words, self.credential_words = mount, log_words, credential_words
        self.ports, self.kafka_ports = ports, kafka_ports

    def at(self, path):
        return f"{self.mount}/{path}"

    def append(self, topic, text, sync=False):
        with Opened(self.at(topic), OPEN_FLAGS["append"]) as file:
            os.write(file, expanded(text))
            if sync:
                os.fsync(file)
        os.stat(self.at(topic))  # waits for a last line without a newline, which other machines could overtake

    def write(self, path, text):
        with Opened(self.at(path), os.O_WRONLY) as file:
            os.write(file, expanded(text))

    def read(self, path, offset=0):
        with Opened(self.at(path), os.O_RDONLY) as file:
            if offset:
                os.lseek(file, offset, os.SEEK_SET)
            return brief(read_to_end(file))

    def read_once(self, path):
        with Opened(self.at(path), os.O_RDONLY) as file:
            return brief(os.read(file, READ_BYTES))

    def read_nonblocking(self, path):
        with Opened(self.at(path), os.O_RDONLY | os.O_NONBLOCK) as file:
            taken = read_to_end(file)
        # Only the daemon that has served such a read refuses the first worker. A move of the cursor ends that.
        if taken and not path.startswith("."):
            self.write(f".cursor/{path}", "+0\n")
        return brief(taken)

    def records(self, topic):
        with Opened(self.at(f".records/{topic}"), os.O_RDONLY) as file:
            return brief(json.dumps(without_times(read_to_end(file))).encode())

    def punch(self, topic, size):
        return self.run(["fallocate", "-p", "-o", "0", "-l", str(size), self.at(f".config/{topic}")])

    def stat(self, path):
        status = os.stat(self.at(path))
        return [oct(status.st_mode), status.st_uid, status.st_gid, status.st_size]

    def free_space(self):
        return os.statvfs(self.mount).f_blocks > 0

    def listing(self, path):
        return sorted(os.listdir(self.at(path)))

    def mkdir(self, path, mode=0o777):
        os.mkdir(self.at(path), mode)

    def rmdir(self, path):
        os.rmdir(self.at(path))

    def unlink(self, path):
        os.unlink(self.at(path))

    def remove_tree(self, path):
        return self.run(["rm", "-r", self.at(path)])

    def chmod(self, path, mode):
        os.chmod(self.at(path), int(mode, 8))

    def chown(self, path, uid, gid):
        os.chown(self.at(path), uid, gid)

    def set_partitions(self, path, count):
        os.setxattr(self.at(path), "user.walrus.partitions", str(count).encode())

    def open(self, slot, view, group, topic):
        path = topic if view == "append" else view_path(view, group, topic)
        if view == "work" and slot != 0:  # a worker that names no group may be refused
            path = f".work/@{group}/{topic}"
        self.files[slot] = os.open(self.at(path), OPEN_FLAGS[view], 0o666)

    def put(self, slot, text):
        os.write(self.files[slot], expanded(text))

    def get(self, slot):
        return brief(os.read(self.files[slot], READ_BYTES))

    def close(self, slot):
        os.close(self.files.pop(slot))

    def job(self, group, topic, sequence, members=("state", "answer")):
        """A node that has started anew lacks the other members of some jobs."""
        with Opened(self.at(f"{view_path('job', group, topic)}/{sequence}"), os.O_RDONLY) as file:
            status = json.loads(read_to_end(file))
        return [status[member] for member in members]

    def work_many(self, group, topic, replies):
        """Takes a job for each reply, and replies to all in one write. Gives each job's sequence, progress and end."""
        with Opened(self.at(f".work/@{group}/{topic}"), OPEN_FLAGS["work"]) as file:
            os.write(file, b"hold %d\n" % len(replies))
            text, sequences = os.read(file, READ_BYTES), []
            while text:
                line, _, text = text.partition(b"\n")
                sequences.append((job := json.loads(line))["sequence"])
                text = text[job["bytes"]:]
            os.write(file, b"".join(b"%d progress at %d\n" % (each, each) for each in sequences))
            shown = [self.job(group, topic, each, ["sequence", "progress"]) for each in sequences]
            lines = [f"{each} {line}\n" for each, reply in zip(sequences, replies) for line in reply.split("\n")]
            os.write(file, expanded("".join(lines)))
        return [before + self.job(group, topic, each) for before, each in zip(shown, sequences)]

    def wait(self, topic, serial=0):
        """A reader waits at the end of a topic, and must wake when an entry arrives."""
        with Opened(self.at(f".follow/{topic}"), OPEN_FLAGS["follow"]) as file, select.epoll() as waiting:
            read_to_end(file)
            waiting.register(file, select.EPOLLIN)
            self.append(topic, f"awaited {serial}\0\n")  # an entry with any framing, and no repeat
            while not (arrived := read_to_end(file)):
                waiting.poll()
            return arrived.startswith(b"awaited")

    def run(self, words, text="", order=bytes, members=None, **options):
        done = subprocess.run(words, input=expanded(text), capture_output=True, **options)
        self.remark = done.stderr.decode(errors="replace")[-400:]
        if done.returncode != 0:
            return f"exit {done.returncode}"
        if members:
            return [[line.get(member) for member in members] for line in without_times(done.stdout)]
        if "--json" in words:
            return brief(json.dumps(without_times(done.stdout)).encode())
        return brief(order(re.sub(rb"(walrus.appended=|walrus.origin=[^,]+/)\d+", rb"\1", done.stdout)))

    def run_program(self, name, words, text="", order=bytes, members=None):
        """Goes through a descriptor, because the user may not be able to reach the build directory."""
        descriptor = self.programs[name]
        return self.run([name, *words], text, order, members, executable=f"/proc/self/fd/{descriptor}",
                        pass_fds=[descriptor])

    def command(self, words, text=""):
        """There is no order across partitions."""
        order = sorted_entries if words[0] == "consume" and "parts" in words else bytes
        return self.run_program("walrus", [*self.log_words, *self.credential_words, *words], text, order)

    def describe(self, words):
        return self.run_program("walrus", [*self.log_words, *self.credential_words, *words], members=SHARED_MEMBERS)

    def copy_in(self, topic, text):
        """Adds entries to this side's other log, copies the topic from there, and gives both contents."""
        other = ["-D", f"{os.path.dirname(self.mount)}/other"]
        self.run_program("walrus", [*other, "produce", "--entry-key", "k1", "--header", "a=b", topic], text)
        failure = self.run_program("walrus", [*other, *self.credential_words, "copy", "--to", self.log_words[1], topic])
        return failure or self.compare_copy(other, topic)

    def copy_file(self, topic):
        """Copies a plain file whose lines are out of order, and searches them by their times."""
        path = f"{os.path.dirname(self.mount)}/{topic}"
        if not os.path.exists(path):
            with open(path, "w", encoding="ascii") as file:
                file.writelines(f"2019-03-0{day}T10:00:00Z\n" for day in (5, 1, 3, 9, 4))
        words = [*self.credential_words, "copy", "--files", "--to", self.log_words[1], path]
        failure = self.run_program("walrus", words)
        found = self.command(["grep", "--since", "2019-03-02", "--until", "2019-03-07", "Z", topic])
        return failure or found == self.command(["grep", "0[345]T", topic]) != ""

    def copy_out(self, topic):
        with tempfile.TemporaryDirectory() as other:
            return self.command(["copy", "--to", other, topic]) or self.compare_copy(["-D", other], topic)

    def compare_copy(self, other, topic):
        """The times of two sides differ, but those of a copy and its source must not."""
        words = ["cat", "-f", r"%T %k %h %s\n", topic]
        return self.run_program("walrus", [*other, *words]) == self.command(words)

    def text_request(self, node, words):
        address = f"127.0.0.1:{self.ports[node % len(self.ports)]}"
        return self.run_program("walrus-cli", ["--addr", address, *self.credential_words, *words])

    def kafka(self, node, request, *arguments):
        return getattr(kafka_calls, request)(self.kafka_ports[node % len(self.kafka_ports)], *arguments)


def main(uid, walrus, client):
    os.setgroups([])
    os.setgid(uid)
    os.setuid(uid)
    os.umask(0o022)
    os.chdir("/")
    calls = Calls(walrus, client)
    for line in sys.stdin:
        name, arguments = json.loads(line)
        calls.remark = ""
        try:
            result = getattr(calls, name)(*arguments)
        except OSError as error:
            result = errno.errorcode[error.errno]
        print(json.dumps([result, calls.remark]), flush=True)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
