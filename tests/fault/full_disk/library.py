"""The log as a program uses it through libwalrus, which WALRUS_LIBRARY names. The calls are those of mounted.py.

The library runs in a process of its own, this file, so that a trial can kill it.
"""
import contextlib
import ctypes
import errno
import functools
import os
import pickle
import subprocess
import sys
from ctypes import byref, c_bool, c_char, c_char_p, c_int, c_size_t, c_uint32, c_uint64, c_void_p

CREATE, SET_RETENTION, SET_ORDERED, FIELD_KEY, AT_LEAST_ONCE = 1, 2, 4, 1, 1
HOUR_MS = 3600 * 1000


def struct(**members):
    """A copy of a public struct, which holds for libwalrus.so.1."""
    return type("Struct", (ctypes.Structure,), {"_fields_": list(members.items())})


Error = struct(code=c_int, system_errno=c_int, place=c_uint64 * 3, message=c_char * 400)
Policy = struct(mode=c_int, interval=c_uint32)
Retention = struct(mode=c_int, limit=c_uint64)
Options = struct(data_dir=c_char_p, instance_key=c_char_p, sync=Policy, consistency=Policy, retention=Retention,
                 backend=c_int, io_uring_disabled=c_bool, switches=c_bool * 3, lock_wait_ms=c_uint32,
                 batch_entries_max=c_uint32, segment_bytes=c_uint64, block_bytes_max=c_uint32, access=c_int,
                 limits=c_uint64 * 4, free_bytes_min=c_uint64)
Settings = struct(attributes=c_uint32 * 3, sync=Policy, framing=c_int, retention=Retention, extras=c_void_p)
GroupSettings = struct(consistency=Policy, consistency_inherited=c_bool, backoff_ms=c_uint32, is_ordered=c_bool,
                       is_paused=c_bool, limits=c_uint32 * 3)
Retry = struct(settings=c_void_p, has_delay=c_bool, delay_ms=c_uint32, detail=c_char_p)
TopicInfo = struct(id=c_uint64, settings=Settings, switches=c_bool * 7, first_sequence=c_uint64,
                   next_sequence=c_uint64, first_offset=c_uint64, next_offset=c_uint64, rest=c_char * 512)
Slice = struct(data=c_char_p, length=c_size_t)
Field = struct(kind=c_int, name=Slice, value=Slice, time_ns=c_uint64)
Entry = struct(data=c_void_p, length=c_size_t)
Entries = struct(items=ctypes.POINTER(Entry), count=c_size_t, private=c_size_t * 4)
Limits = struct(max_bytes=c_size_t, max_entries=c_size_t, count_delimiters=c_bool)
Packing = struct(progress=c_uint64 * 4, complete=c_bool)
JobVisitor = ctypes.CFUNCTYPE(c_int, ctypes.POINTER(c_uint64), c_void_p)  # a job begins with its sequence


def slices(strings):
    return (Slice * len(strings))(*(Slice(string, len(string)) for string in strings))


class Log:
    def __init__(self):
        self.library = ctypes.CDLL(os.environ["WALRUS_LIBRARY"])
        self.log, self.error, self.entries = c_void_p(), Error(), Entries()
        self.cursors = {}  # by group and topic

    def call(self, name, *arguments):
        arguments = (argument.encode() if isinstance(argument, str) else argument for argument in arguments)
        if getattr(self.library, f"walrus_{name}")(*arguments, byref(self.error)) != 0:
            raise OSError(self.error.system_errno, self.error.message.decode(errors="replace"))

    def open(self, data, shape, delay_ms):
        options = Options()
        self.library.walrus_options_defaults(byref(options))
        options.data_dir, options.free_bytes_min = data.encode(), shape["free_mib_min"] << 20
        options.backend, options.io_uring_disabled = shape["io"] == "mmap", shape["io"] == "posix"
        self.call("sync_policy_parse", shape["sync"], byref(options.sync))
        self.call("open", byref(options), byref(self.log))
        self.library.walrus_compression_set_delay(self.log, c_uint64(delay_ms))
        if shape["compress"] != "off":
            self.call("compression_set", self.log, True)

    def close(self):
        self.leave()
        self.call("close", self.log)

    @contextlib.contextmanager
    def topic(self, name, flags=0, settings=None):
        handle = c_void_p()
        self.call("topic_open", self.log, name, flags, settings, byref(handle))
        try:
            yield handle
        finally:
            self.library.walrus_topic_close(handle)

    def settings(self, retention):
        settings = Settings()
        self.library.walrus_topic_settings_init(byref(settings))
        if retention != "default":
            self.call("retention_parse", retention, byref(settings.retention))
        return byref(settings)

    def create_topic(self, topic, retention, partitions):
        if partitions:
            self.call("partitions_create", self.log, topic, None, partitions)
        for name in [f"{topic}/{number}" for number in range(partitions)] or [topic]:
            with self.topic(name, CREATE, self.settings(retention)):
                pass

    def create_group(self, group, is_ordered, repeats_max):
        self.call("group_create", self.log, group, byref(Policy(AT_LEAST_ONCE, repeats_max)) if repeats_max else None)
        if is_ordered:
            self.call("group_configure", self.log, group, byref(GroupSettings(is_ordered=True)), SET_ORDERED)

    def metadata(self, key):
        if key is None:
            return b""
        buffer, length = ctypes.create_string_buffer(100), c_size_t()
        field = Field(kind=FIELD_KEY, value=Slice(key, len(key)))
        self.call("metadata_add", buffer, c_size_t(len(buffer)), byref(length), byref(field))
        return buffer.raw[:length.value]

    def append(self, topic, entries):
        payloads, metadata = [payload for _, payload in entries], [self.metadata(key) for key, _ in entries]
        with self.topic(topic) as handle:
            self.call("append_with_metadata", handle, slices(payloads), slices(metadata), c_size_t(len(entries)),
                      0, None, None)

    def info(self, topic):
        info = TopicInfo()
        with self.topic(topic) as handle:
            self.call("topic_info", handle, byref(info))
        return info

    def read(self, topic):
        while True:
            info, got = self.info(topic), c_size_t()
            buffer = ctypes.create_string_buffer(info.next_offset - info.first_offset + 1)
            try:
                with self.topic(topic) as handle:
                    self.call("read_stream", handle, (c_uint64 * 8)(), c_uint64(info.first_offset), buffer,
                              c_size_t(len(buffer)), byref(got))
            except OSError:
                if self.info(topic).first_sequence == info.first_sequence:
                    raise
            if self.info(topic).first_sequence == info.first_sequence:
                return info.first_sequence, info.next_sequence, ctypes.string_at(buffer, got.value)

    def list_jobs(self, group, topic):
        jobs = set()
        with self.topic(topic) as handle:
            self.call("jobs_list", handle, group, None, JobVisitor(lambda job, _: jobs.add(job[0]) or 0), None, None)
        return jobs

    def cursor(self, group, topic):
        if (group, topic) not in self.cursors:
            cursor = c_void_p()
            with self.topic(topic) as handle:
                self.call("cursor_open", handle, group, None, byref(cursor))
            self.cursors[group, topic] = cursor
        return self.cursors[group, topic]

    def payload(self):
        if self.entries.count == 0:
            return b""
        return ctypes.string_at(self.entries.items[0].data, self.entries.items[0].length)

    def consume(self, group, topic):
        self.call("cursor_read", self.cursor(group, topic), byref(Limits()), 0, byref(self.entries))
        return self.payload()

    def take(self, group, topic):
        self.call("cursor_take_jobs", self.cursor(group, topic), byref(Limits()), 0, None, byref(self.entries), None)
        return self.payload()

    def acknowledge(self, group, topic, job):
        self.call("cursor_acknowledge", self.cursor(group, topic), c_uint64(job), c_uint64(1))

    def delay(self, group, topic, job):
        retry = Retry(has_delay=True, delay_ms=HOUR_MS)
        self.call("cursor_retry", self.cursor(group, topic), c_uint64(job), c_uint64(1), byref(retry), None)

    def leave(self, group=None, topic=None):
        for key in [key for key in self.cursors if group in (None, key[0]) and topic in (None, key[1])]:
            self.call("cursor_close", self.cursors.pop(key))

    def cancel(self, group, topic, jobs):
        runs = (c_uint64 * (2 * len(jobs)))(*(bound for job in jobs for bound in (job, job + 1)))
        self.call("cursor_cancel", self.cursor(group, topic), runs, c_size_t(len(jobs)), None)

    def skip(self, group, topic):
        self.call("cursor_set", self.cursor(group, topic), c_uint64(self.info(topic).next_sequence))

    def trim(self, topic, sequence):
        with self.topic(topic) as handle:
            self.call("topic_trim", handle, c_uint64(sequence))

    def delete_topic(self, topic, partitions):
        if not partitions:
            self.call("topic_delete", self.log, topic)
            return
        for number in range(partitions):
            with contextlib.suppress(FileNotFoundError):  # after a kill
                self.call("topic_delete", self.log, f"{topic}/{number}")
        self.call("namespace_remove", self.log, topic)

    def delete_group(self, group):
        self.call("group_delete", self.log, group)

    def set_retention(self, topic, retention):
        with self.topic(topic) as handle:
            self.call("topic_configure", handle, self.settings(retention), SET_RETENTION)
            self.call("topic_sync", handle)

    def set_unique(self, topic):
        with self.topic(topic) as handle:
            self.call("topic_set_unique", handle, HOUR_MS)

    def compress(self):
        packing = Packing()
        while not packing.complete:
            self.call("compress_step", self.log, None, byref(packing))


class Library:
    """Passes each call on to a Log in another process."""

    def __init__(self, daemon, shape):
        self.daemon, self.shape = daemon, shape
        self.requests = None

    def __getattr__(self, name):
        return functools.partial(self.call, name)

    def call(self, name, *arguments):
        pickle.dump((name, arguments), self.requests)
        self.requests.flush()
        try:
            reply = pickle.load(self.daemon.process.stdout)
        except (EOFError, pickle.UnpicklingError):
            raise OSError(errno.EPIPE, "the library's process has exited") from None
        if isinstance(reply, OSError):
            raise reply
        return reply

    def start(self, data, delay_ms):
        theirs, ours = os.pipe()
        self.requests = open(ours, "wb")
        self.daemon.spawn([sys.executable, "-BS", __file__, theirs], stdout=subprocess.PIPE, pass_fds=[theirs])
        os.close(theirs)
        self.call("open", str(data), vars(self.shape), delay_ms)

    def stop(self):
        self.call("close")
        self.clean_up()

    def clean_up(self):
        self.daemon.kill()
        if self.requests:
            with contextlib.suppress(BrokenPipeError):
                self.requests.close()
            self.daemon.process.stdout.close()


def serve(requests, replies):
    log = Log()
    while requests.peek(1):
        name, arguments = pickle.load(requests)
        try:
            reply = getattr(log, name)(*arguments)
        except OSError as error:
            reply = error
        pickle.dump(reply, replies)
        replies.flush()


if __name__ == "__main__":
    serve(open(int(sys.argv[1]), "rb"), sys.stdout.buffer)
