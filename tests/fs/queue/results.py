#!/usr/bin/env python3
"""A worker's results are stored with its ack, and in no other way. results.sh runs this in the root of a mount."""
import concurrent.futures
import contextlib
import errno
import json
import os
import pathlib
import signal
import subprocess
import unittest

from support.checks import wait_until
from support.programs import WALRUS, is_running, run, run_tests

OTHER_USER = 4711
WORK = pathlib.Path(os.environ["WORK"])


def content(name):
    path = pathlib.Path(name)
    return path.read_bytes() if path.exists() else b""


class Worker(unittest.TestCase):
    """Each case has a namespace, with the jobs 1 to 3 in the topic `in`."""

    def setUp(self):
        self.name = f"{type(self).__name__}.{self._testMethodName}"
        self.jobs, self.out = f"{self.name}/in", f"{self.name}/out"
        os.mkdir(self.name)
        pathlib.Path(self.jobs).write_text("1\n2\n3\n")

    def take(self, view=".work", job=b"1\n"):
        file = self.enterContext(open(f"{view}/{self.jobs}", "r+b", buffering=0))
        self.assertEqual(file.read(100), job)
        return file

    def emit(self, payload, topic=None):
        return f"emit {topic or self.out}\t{payload}\n".encode()

    def refused(self, number, file, data):
        with self.assertRaises(OSError) as caught:
            file.write(data)
        self.assertEqual(errno.errorcode[caught.exception.errno], errno.errorcode[number])

    def expect(self, results, jobs):
        self.assertEqual(content(self.out), results)
        listed = [json.loads(line)["sequence"] + 1 for line in content(f".jobs/{self.jobs}").splitlines()]
        self.assertEqual(listed, jobs)


class Results(Worker):
    def test_ack_stores(self):
        file = self.take()
        file.write(self.emit("a") + self.emit("b", f"{self.name}/other"))
        file.write(b"extend 1h\n")
        for byte in self.emit("c"):
            file.write(bytes([byte]))
        self.expect(b"", [1, 2, 3])
        file.write(b"ack\n")
        self.expect(b"a\nc\n", [2, 3])
        self.assertEqual(content(f"{self.name}/other"), b"b\n")
        self.refused(errno.ENODATA, file, self.emit("late"))
        self.assertEqual(file.read(100), b"2\n")
        file.write(b"ack\n")
        self.expect(b"a\nc\n", [3])

    def test_new_topic_is_no_more_readable_than_the_queue(self):
        self.addCleanup(os.umask, os.umask(0o022))
        file = self.take()
        for index, (mode, directory_mode, expected) in enumerate([(0o644, 0o755, 0o644), (0o640, 0o755, 0o640),
                                                                  (0o644, 0o700, 0o600)]):
            os.chmod(self.jobs, mode)
            os.chmod(self.name, directory_mode)
            if index > 0:
                file.read(100)
            file.write(self.emit("a", f"{self.name}.{index}") + b"ack\n")
            self.assertEqual(os.stat(f"{self.name}.{index}").st_mode & 0o777, expected)

    def test_other_answers_drop(self):
        run(WALRUS, "group", "create", "failing", "--dead-letter", f"{self.name}/failed")
        file = self.take(".work/@failing")
        for answer, job in (b"nack\n", b"1\n"), (b"snooze 1h\n", b"2\n"), (b"fail why\n", b"3\n"):
            file.write(self.emit("dropped") + answer)
            self.assertEqual(file.read(100), job)
        file.write(self.emit("kept") + b"ack")
        self.assertEqual((content(self.out), content(f"{self.name}/failed")), (b"kept\n", b"2\n"))

    def test_close_drops(self):
        with self.take() as file:
            file.write(self.emit("a"))
        wait_until(lambda: f"{self.jobs}: closed without ack, 1 result".encode() in content(".walrus/errors"), "a note")
        self.expect(b"", [1, 2, 3])

    def test_binary_and_metadata(self):
        run(WALRUS, "topic", "create", "--framing", "write", self.out)
        payload = b"\0\xff\nack\n"
        head = f"@key\tk\n@header\th=v\nemit {self.out} ={len(payload)}\n".encode()
        self.take().write(head + payload + b"\nack\n")
        self.expect(payload, [2, 3])
        self.assertEqual(run(WALRUS, "cat", "-f", "%k %h", self.out), "k h=v")

    def test_bad_line_forbids_ack(self):
        file = self.take()
        for bad in (self.emit("a") + b"emit without a tab\n", f"emit\t{self.out}\ta\n".encode(), b" " + self.emit("a"),
                    b"@key\tloose\nack\n", f"emti {self.out}\ta\n".encode(), f"{self.out}\ta\n".encode(),
                    f"emt {self.out} =1\na\n".encode()):
            self.refused(errno.EINVAL, file, bad)
            self.refused(errno.EINVAL, file, b"ack\n")
            file.write(b"nack\n")
            self.assertEqual(file.read(100), b"1\n")
        self.refused(errno.E2BIG, file, self.emit("a") * 2001)
        self.refused(errno.E2BIG, file, b"ack\n")
        self.expect(b"", [1, 2, 3])

    def test_mistyped_answer_allows_ack(self):
        file = self.take()
        for typo in b"akc\n", b"extnd 5m\n", b"nack\tsoon\n":
            self.refused(errno.EINVAL, file, typo)
        file.write(b"ack\n")
        self.expect(b"", [2, 3])

    def test_spaces_create_no_topic(self):
        self.out = f" {self.name}-out"
        file = self.take()
        file.write(self.emit("a"))
        self.refused(errno.EINVAL, file, b"ack\n")
        self.assertFalse(os.path.exists(self.out))
        pathlib.Path(self.out).touch()
        file.write(b"ack\n")
        self.expect(b"a\n", [2, 3])

    def test_missing_newline_fails_the_next_read(self):
        file = self.take()
        os.set_blocking(file.fileno(), False)
        file.write(self.emit("a")[:-1])
        file.write(b"ack\n")
        with self.assertRaisesRegex(OSError, os.strerror(errno.EINVAL)):
            file.read(100)
        self.refused(errno.EINVAL, file, b"ack\n")
        self.expect(b"", [1, 2, 3])

    def test_payload_may_end_in_ack(self):
        file = self.take()
        os.set_blocking(file.fileno(), False)
        for write in self.emit("b")[:-1], b"ack\n", self.emit("feedback"):
            file.write(write)
        self.assertIsNone(file.read(100))
        self.assertIn(f"{self.jobs}: a read waits".encode(), content(".walrus/errors"))
        file.write(b"ack\n")
        self.expect(b"back\nfeedback\n", [2, 3])

    def test_failed_ack_can_be_repeated(self):
        self.out = f"{self.name}/later/out"
        file = self.take()
        file.write(self.emit("a"))
        self.refused(errno.ENOENT, file, b"ack\n")
        os.mkdir(f"{self.name}/later")
        file.write(b"ack\n")
        self.expect(b"a\n", [2, 3])

    def test_repeated_write_doubles_nothing(self):
        """A buffered file writes all of its bytes again after an error."""
        self.out = f"{self.name}/later/out"
        file = self.take()
        self.refused(errno.ENOENT, file, self.emit("a") + b"ack\n")
        os.mkdir(f"{self.name}/later")
        self.refused(errno.EINVAL, file, self.emit("a") + b"ack\n")
        self.expect(b"", [1, 2, 3])

    def test_lost_job_stores_nothing(self):
        file = self.take()
        for lose, job in ((lambda: run(WALRUS, "cursor", "set", self.jobs, "0"), b"1\n"),
                          (lambda: run(WALRUS, "job", "cancel", self.jobs, "0"), b"2\n")):
            file.write(self.emit("void"))
            lose()
            self.refused(errno.ERANGE, file, b"ack\n")
            self.assertEqual(file.read(100), job)
        file.write(self.emit("void") + b"extend 1ms\n")
        wait_until(lambda: b"2" in content(f".peek/{self.jobs}"), "the job has timed out")
        self.take(job=b"2\n").write(self.emit("b") + b"ack\n")
        self.refused(errno.ERANGE, file, b"ack\n")
        self.expect(b"b\n", [3])

    def test_several_entries_go_together(self):
        file = self.take(".consume")
        self.assertEqual(file.read(100), b"2\n")
        file.write(self.emit("void"))
        run(WALRUS, "job", "cancel", self.jobs, "0")
        self.refused(errno.ERANGE, file, b"ack\n")
        self.expect(b"", [2, 3])
        self.assertEqual(file.read(100) + file.read(100), b"2\n3\n")
        file.write(self.emit("5") + b"ack\n")
        self.expect(b"5\n", [])

    def test_entry_read_twice_stores_nothing(self):
        file = self.take(".consume")
        file.write(self.emit("a") + b"extend 1ms\n")
        wait_until(lambda: content(f".peek/{self.jobs}").startswith(b"1"), "the job has timed out")
        self.assertEqual(file.read(100), b"1\n")
        file.write(self.emit("a"))
        self.refused(errno.ERANGE, file, b"ack\n")
        self.assertEqual(file.read(100), b"1\n")
        file.write(self.emit("a") + b"ack\n")
        self.expect(b"a\n", [2, 3])

    def test_split_topic(self):
        run(WALRUS, "topic", "create", self.out)
        file = self.take()
        file.write(self.emit("a"))
        run(WALRUS, "topic", "grow", "--partitions", "2", self.out)
        self.refused(errno.EISDIR, file, b"ack\n")
        file.write(b"nack\n")
        self.out += "/1"
        self.take().write(self.emit("a") + b"ack\n")
        self.expect(b"a\n", [2, 3])

    def test_unique_topic(self):
        run(WALRUS, "topic", "create", "--unique", "1h", self.out)
        self.take().write(self.emit("a") * 2 + b"ack\n")
        self.take(job=b"2\n").write(self.emit("a") + b"ack\n")
        self.expect(b"a\n", [3])

    @unittest.skipUnless(os.geteuid() == 0, "another user needs root")
    def test_permissions(self):
        run(WALRUS, "topic", "create", self.out)
        os.chmod(self.jobs, 0o666)
        script = f'exec 5<>.work/{self.jobs}; read -r _ <&5; printf "emit $0\\ta\\n" >&5; echo ack >&5'

        def work(topic):
            return subprocess.run(["bash", "-c", script, topic], user=OTHER_USER, group=OTHER_USER, extra_groups=[],
                                  umask=0o027, capture_output=True, text=True, env={"LC_ALL": "C"}).stderr

        for topic in self.out, f"{self.name}/new":
            self.assertIn("Permission denied", work(topic))
            wait_until(lambda: b"1" in content(f".peek/{self.jobs}"), "the job is back")
        self.expect(b"", [1, 2, 3])
        os.chmod(self.name, 0o777)
        self.assertEqual(work(f"{self.name}/new"), "")
        found = os.stat(f"{self.name}/new")
        self.assertEqual((found.st_uid, found.st_mode & 0o777), (OTHER_USER, 0o640))


class ExistingTopic(Worker):
    """An ack takes another way if it creates no topic."""

    def setUp(self):
        super().setUp()
        pathlib.Path(self.out).touch()

    test_bad_line_forbids_ack = Results.test_bad_line_forbids_ack
    test_lost_job_stores_nothing = Results.test_lost_job_stores_nothing

    def test_only_a_whole_write_is_stored(self):
        file = self.take()
        file.write(self.emit("a") + f"emit {self.out} =4\nack\n".encode())
        self.expect(b"", [1, 2, 3])
        self.refused(errno.EINVAL, file, b"ack\n")
        self.expect(b"", [1, 2, 3])
        file.write(b"nack\n")
        self.assertEqual(file.read(100), b"1\n")
        file.write(self.emit("a") + b"@key\tloose\n")
        self.refused(errno.EINVAL, file, b"ack\n")
        self.expect(b"", [1, 2, 3])

    def test_each_of_many_workers_has_one_result(self):
        def work(_):
            with open(os.open(f".work/{self.jobs}", os.O_RDWR | os.O_NONBLOCK), "r+b", buffering=0) as file:
                while job := file.read(100):
                    for part in [self.emit(int(job)) + b"ack\n"] if int(job) % 2 else [self.emit(int(job)), b"ack\n"]:
                        file.write(part)

        with open(self.jobs, "a") as file:
            file.writelines(f"{number}\n" for number in range(4, 501))
        with concurrent.futures.ThreadPoolExecutor(40) as pool:
            list(pool.map(work, range(40)))
        self.assertEqual(sorted(map(int, content(self.out).split())), list(range(1, 501)))
        self.assertEqual(content(f".jobs/{self.jobs}"), b"")


class Unique(Worker):
    def test_setting_and_counts(self):
        def batch(text):
            with open(".batch", "r+b", buffering=0) as file:
                file.write(text.encode() + b"COMMIT\n")
                return file.read(200).decode()

        config, topic = pathlib.Path(".config", self.jobs), self.jobs
        self.assertNotIn("unique", config.read_text())
        config.write_text("unique=90m\n")
        for bad in "unique=50d", "unique=soon", "unique=-1":
            self.assertRaises(OSError, config.write_text, bad + "\n")
        self.assertIn("unique=90m\n", config.read_text())
        self.assertEqual(batch(f"{topic}\t1\n{topic}\t1\n"), "OK entries=1 sequence=3 offset=6 repeats=1\n")
        self.assertEqual(batch(f"{topic}\t1\n"), "OK entries=0 repeats=1\n")
        self.assertEqual(batch(f"{topic}\t1\n{self.out}\t1\n"), "OK entries=1 topics=2 repeats=1\n")
        self.assertEqual(batch(f"@key\tk\n{topic}\t1\n"), "OK entries=1 sequence=4 offset=8\n")
        self.assertIn("repeats=1", batch(f"@header\twalrus.id=x\n{topic}\t4\n@header\twalrus.id=x\n{topic}\t5\n"))
        with open(topic, "a") as file:
            file.write("1\n6\n6\n")
        self.assertEqual(content(topic).split(), b"1 2 3 1 1 4 6".split())
        self.assertEqual(os.stat(topic).st_size, 14)
        self.assertLessEqual({b"unique_ms 5400000", b"unique_ids 4", b"repeats 6"},
                             set(content(f".stat/{topic}").splitlines()))
        metrics = content(".walrus/metrics").decode()
        self.assertIn(f'walrus_topic_repeats_total{{topic="{topic}"}} 6\n', metrics)
        self.assertNotIn(f'walrus_topic_repeats_total{{topic="{self.out}"}}', metrics)
        config.write_text("unique=none\n")
        self.assertNotIn("repeats", batch(f"{topic}\t1\n"))


class Daemon(Worker):
    def text(self):
        return b"@key\tk\n" + self.emit("a") + f"emit {self.out} =3\nack\nack\n".encode()

    def test_restart_inside_each_part(self):
        run(WALRUS, "group", "create", "limited", "--job-timeout=1h", "--max-deliveries=3", "--dead-letter=dead")
        file, text = self.take(".work/@limited"), self.text()
        cuts = [0, 6, 9, 14, len(b"@key\tk\n" + self.emit("a")) - 1, len(text) - 6, len(text) - 2]
        for start, end in zip(cuts, cuts[1:], strict=False):
            file.write(text[start:end])
            run(WALRUS, "restart", os.getcwd())
        file.write(text[cuts[-1]:])
        self.assertEqual(run(WALRUS, "cat", "-f", "%k:%s ", self.out), "k:a :ack ")

    def test_restart_keeps_an_error(self):
        file = self.take()
        self.refused(errno.EINVAL, file, self.emit("a") + b"emit bad\n")
        run(WALRUS, "restart", os.getcwd())
        self.refused(errno.EINVAL, file, b"ack\n")
        self.expect(b"", [1, 2, 3])

    def test_crash(self):
        file, text = self.take(), self.text()
        for cut in len(b"@key\tk\n" + self.emit("a")), len(text) - 8:
            file.write(text[:cut])
            daemon = int("".join(filter(str.isdigit, (WORK / "disk/data/lock").read_text().splitlines()[0])))
            os.kill(daemon, signal.SIGKILL)
            wait_until(lambda: not is_running(daemon), "the daemon is dead")
            self.refused(errno.ERANGE, file, text[cut:])
            self.expect(b"", [1, 2, 3])
            self.assertEqual(file.read(100), b"1\n")
        file.write(text)
        self.expect(b"a\nack\n", [2, 3])

    def fill_disk(self):
        with contextlib.suppress(OSError), open(WORK / "disk/filler", "wb") as filler:
            filler.write(bytes(128 << 20))
        self.addCleanup((WORK / "disk/filler").unlink, missing_ok=True)

    @unittest.skipUnless(os.path.ismount(WORK / "disk"), "a small disk needs root")
    def test_write_repeated_after_a_full_disk_doubles_nothing(self):
        pathlib.Path(self.out).touch()
        file, text = self.take(), self.emit(os.urandom(24 << 10).hex()) + b"ack\n"
        self.fill_disk()
        self.refused(errno.ENOSPC, file, text)
        (WORK / "disk/filler").unlink()
        self.refused(errno.EINVAL, file, text)
        self.expect(b"", [1, 2, 3])

    @unittest.skipUnless(os.path.ismount(WORK / "disk"), "a small disk needs root")
    def test_full_disk(self):
        file, payload = self.take(), os.urandom(4 << 20).hex()
        self.fill_disk()
        data = memoryview(self.emit(payload))
        while data:
            data = data[file.write(data):]
        self.refused(errno.ENOSPC, file, b"ack\n")
        self.expect(b"", [1, 2, 3])
        (WORK / "disk/filler").unlink()
        file.write(b"ack\n")
        self.expect(payload.encode() + b"\n", [2, 3])


if __name__ == "__main__":
    run_tests()
