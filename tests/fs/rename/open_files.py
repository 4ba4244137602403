#!/usr/bin/env python3
"""What a name means after a rotation, in the situations that the random model (name_model.py) does not reach."""
import concurrent.futures
import json
import os
import pathlib
import select
import signal
import subprocess
import threading
import time

from support.checks import PATIENCE_SECONDS, wait_until
from support.plain_mount import MountTest, run_mount_tests
from support.programs import WALRUS, run

USER = 4711


class Names(MountTest):
    def setUp(self):
        super().setUp()
        self.work.chmod(0o755)
        self.mount("-o", "revive=no" + (",allow_other" if os.geteuid() == 0 else ""))

    def command(self, *words, **options):
        return run(WALRUS, "-D", self.log, *words, **options)

    def append(self, name, text):
        with open(self.mnt / name, "a") as file:
            file.write(text)

    def rotate(self, text=None, to="t.1"):
        os.rename(self.mnt / "t", self.mnt / to)
        if text is not None:
            self.append("t", text)

    def open(self, name, flags=os.O_RDWR):
        fd = os.open(self.mnt / name, flags)
        self.addCleanup(os.close, fd)
        return fd

    def errors(self):
        return (self.mnt / ".walrus/errors").read_text()

    def finish(self, worker):
        self.assertTrue(select.select([worker], [], [], PATIENCE_SECONDS)[0], "no job comes")
        job = os.read(worker, 100)
        os.write(worker, b"ack\n")
        return job

    def park(self, fd):
        """Starts a read in a thread, and waits until that is in its system call."""
        def read():
            threads.append(threading.get_native_id())
            result.set_result(os.read(fd, 100))

        threads, result = [], concurrent.futures.Future()
        threading.Thread(target=read, daemon=True).start()
        wait_until(lambda: threads and pathlib.Path(f"/proc/self/task/{threads[0]}/syscall").read_text().split()[1:2]
                   == [hex(fd)], "the read has begun")
        return result

    def test_a_waiting_reader_of_the_rotated_topic_holds_up_no_reader_of_the_name(self):
        self.append("t", "")
        of_name = self.open(".consume/t", os.O_RDONLY)
        self.rotate()
        first = self.park(self.open(".consume/t.1", os.O_RDONLY))
        second = self.park(of_name)
        self.append("t", "new\n")
        self.assertEqual(second.result(PATIENCE_SECONDS), b"new\n")
        self.append("t.1", "late\n")
        self.assertEqual(first.result(PATIENCE_SECONDS), b"late\n")

    def test_a_retry_in_the_rotated_topic_wakes_a_worker_that_has_gone_on(self):
        self.append("t", "again\n")
        worker = self.open(".work/t")
        self.assertEqual(os.read(worker, 100), b"again\n")
        self.rotate("new\n")
        os.write(worker, b"nack 1s\n")
        self.assertCountEqual([self.finish(worker), self.finish(worker)], [b"again\n", b"new\n"])

    def test_a_job_for_later_in_the_new_topic_wakes_a_worker_that_polls(self):
        self.append("t", "")
        worker = self.open(".work/t")
        self.rotate("")
        self.command("produce", "--delay", "300ms", "t", input="later\n")
        self.assertEqual(self.finish(worker), b"later\n")

    def test_each_topic_has_its_own_framing(self):
        self.append("t", "read\nline\n")
        self.command("topic", "create", "next", "--framing", "nul")
        self.append("next", "a\nb\0")
        drain = self.open(".drain/t", os.O_RDONLY)
        os.read(drain, 100)
        self.rotate()
        os.rename(self.mnt / "next", self.mnt / "t")
        self.assertEqual((self.mnt / ".peek/t").read_bytes(), b"line\na\nb\0")
        self.assertEqual([os.read(drain, 100) for _ in range(3)], [b"line\n", b"a\nb\0", b""])

    def test_a_read_with_o_nonblock_gets_the_rotated_topic_first(self):
        self.append("t", "1\n2\n")
        self.assertEqual(os.read(self.open(".drain/t", os.O_RDONLY), 100), b"1\n")
        self.rotate("3\n")
        reader = self.open("t", os.O_RDONLY | os.O_NONBLOCK)
        self.assertEqual([os.read(reader, 100) for _ in range(3)], [b"2\n", b"3\n", b""])

    def test_a_worker_is_told_where_its_jobs_have_moved_and_waits_for_a_new_topic(self):
        self.append("t", "held\nmoved\nmoved\n")
        worker = self.open(".work/t")
        self.assertEqual(os.read(worker, 100), b"held\n")
        self.rotate(to="mail")
        os.write(worker, b"ack\n")
        job = self.park(worker)
        wait_until(lambda: "renamed to 'mail', which is no rotation: 2 unfinished" in self.errors(), "it is told")
        self.append("t", "new\n")
        self.assertEqual(job.result(PATIENCE_SECONDS), b"new\n")
        self.assertEqual((self.mnt / ".drain/mail").read_text(), "moved\nmoved\n")

    def test_an_answer_reaches_a_held_entry_that_has_moved_away(self):
        self.append("t", "held\nmoved\n")
        reader = self.open(".consume/t")
        self.assertEqual(os.read(reader, len("held\n")), b"held\n")
        self.rotate("new\n", to="mail")
        self.assertEqual(self.finish(reader), b"new\n")
        self.assertEqual((self.mnt / ".drain/mail").read_text(), "moved\n")

    def test_a_worker_outlives_its_first_topic_and_a_restart(self):
        self.append("t", "first\n")
        worker = self.open(".work/t")
        self.assertEqual(self.finish(worker), b"first\n")
        self.rotate("second\nthird\n")
        self.command("topic", "rm", "t.1")
        self.command("topic", "purge", "t.1")
        self.assertEqual(os.read(worker, 100), b"second\n")
        self.restart()
        os.write(worker, b"ack\n")
        self.rotate("fourth\n")
        self.assertEqual([self.finish(worker), self.finish(worker)], [b"third\n", b"fourth\n"])

    def test_a_job_of_a_deleted_rotation_is_held_through_a_restart(self):
        self.append("t", "first\nsecond\nthird\n")
        worker = self.open(".work/t")
        self.assertEqual(os.read(worker, 100), b"first\n")
        self.rotate("fourth\n")
        (self.mnt / "t.1").unlink()
        for job in b"second\n", b"third\n":
            self.restart()
            os.write(worker, b"ack\n")
            self.assertEqual(os.read(worker, 100), job)
        os.write(worker, b"ack\n")
        self.assertEqual(self.finish(worker), b"fourth\n")
        self.assertEqual((self.mnt / ".peek/t").read_text(), "")

    def test_a_look_into_the_new_topic_does_not_cost_the_held_entry_at_a_restart(self):
        self.append("t", "held\n")
        reader = self.open(".consume/t", os.O_RDWR | os.O_NONBLOCK)
        self.assertEqual(os.read(reader, 100), b"held\n")
        self.rotate("")
        self.assertRaises(BlockingIOError, os.read, reader, 100)
        self.restart()
        os.write(reader, b"ack\n")
        self.assertEqual(self.command("job", "ls", "--json", "t"), "")

    def test_a_worker_gets_a_new_topic_only_once_its_user_may_consume_it(self):
        if os.geteuid() != 0:
            self.skipTest("needs root")
        self.append("t", "first\n")
        os.chown(self.mnt / "t", 0, USER + 1)
        (self.mnt / "t").chmod(0o660)
        script = "exec 3<>mnt/.work/t; while read -r job <&3; do echo $job; echo ack >&3; done"
        worker = self.spawn("bash", "-c", script, stdout=subprocess.PIPE, user=USER, group=USER,
                            extra_groups=[USER + 1])
        self.assertEqual(worker.stdout.readline(), b"first\n")
        self.restart()
        with open(os.open(self.mnt / "next", os.O_CREAT | os.O_WRONLY | os.O_APPEND, 0o600), "w") as file:
            file.write("private\n")
        self.rotate()
        os.rename(self.mnt / "next", self.mnt / "t")
        wait_until(lambda: f"uid {USER} may not consume it" in self.errors(), "the worker is refused")
        self.assertEqual((self.mnt / ".peek/t").read_text().split()[-1], "private")
        os.chown(self.mnt / "t", 0, USER + 1)
        (self.mnt / "t").chmod(0o660)
        self.assertEqual(worker.stdout.readline(), b"private\n")
        worker.kill()

    def test_a_missing_name_gives_no_way_into_a_private_directory(self):
        if os.geteuid() != 0:
            self.skipTest("needs root")
        self.append("t", "read\nsecret\n")
        (self.mnt / "t").chmod(0o666)
        os.read(self.open(".drain/t", os.O_RDONLY), 100)
        (self.mnt / "old").mkdir(0o700)
        self.rotate(to="old/t.1")
        self.assertEqual(run("cat", self.mnt / ".drain/t", user=USER, group=USER, extra_groups=[], accepted=(1,)), "")
        self.assertEqual((self.mnt / ".drain/t").read_text(), "secret\n")

    def test_a_time_passes_the_rotated_jobs_before_it_and_a_sequence_passes_none(self):
        self.append("t", "done\nearly\n")
        self.command("consume", "-n", 1, "t")
        moment = time.time_ns()
        self.append("t", "late\n")
        self.rotate("zero\none\n")
        jobs = [line.split()[:2] for line in self.command("job", "ls", "t").splitlines()]
        self.assertEqual(jobs, [["TOPIC", "SEQUENCE"], ["t.1", "1"], ["t.1", "2"], ["t", "0"], ["t", "1"]])
        self.command("cursor", "set", "t", f"@{moment // 10**9}.{moment % 10**9:09}")
        self.assertIn("1 entry that it has left in the rotated topic 't.1'",
                      self.walrus("-D", "data", "cursor", "set", "t", "1").stderr)
        self.assertEqual(self.command("consume", "t").split(), ["late", "one"])

    def test_the_lag_of_a_deleted_topic_shows_until_the_group_has_finished_it(self):
        def lags():
            rows = map(json.loads, self.command("group", "describe", "--json", "default").splitlines())
            return {row["topic"].split(".deleted")[0]: row["lag"] for row in rows}

        self.append("t", "1\n2\n3\n")
        self.command("consume", "-n", 1, "t")
        self.rotate("4\n")
        (self.mnt / "t.1").unlink()
        self.assertEqual(lags(), {"t.1": 2, "t": 1})
        self.assertRegex((self.mnt / ".walrus/metrics").read_text(), r'lag_entries{topic="t.1.deleted-\d+",[^}]*} 2\n')
        self.command("consume", "t")
        self.assertEqual(lags(), {"t": 0})

    def test_a_deleted_topic_has_a_lag_if_it_was_rotated_to_any_place(self):
        for directory in "logs", "old":
            (self.mnt / directory).mkdir()
        for name, last in {"logs/a": "old/a.1", "b.log": "b.2027.log123.tmp", "c.1": "c.1", "d": "d.new"}.items():
            self.append(name, "1\n2\n")
            self.command("consume", "-n", 1, name)
            os.rename(self.mnt / name, self.mnt / last)
            (self.mnt / last).unlink()
        rows = map(json.loads, self.command("group", "describe", "--json", "default").splitlines())
        self.assertCountEqual([row["topic"].split(".deleted")[0] for row in rows], ["old/a.1", "b.2027.log123.tmp"])

    def test_removing_a_log_leaves_the_unread_lines_of_its_compressed_rotations(self):
        self.append("t", "1\n2\n3\n4\n")
        self.command("topic", "config", "t", "retention=age:30d")
        self.command("consume", "-n", 1, "t")
        self.rotate("removed\n")
        run("gzip", self.mnt / "t.1")
        (self.mnt / "t").unlink()
        self.assertEqual(self.command("consume", "-n", 1, "t"), "2\n")
        self.assertEqual(run("head", "-n", 1, self.mnt / ".drain/t"), "3\n")
        self.append("t", "5\n")
        self.assertEqual(self.command("consume", "t").split(), ["4", "5"])
        self.assertIn("age:30d", self.command("topic", "config", "t"))
        (self.mnt / "t").unlink()  # nothing is left, so the name starts anew
        self.append("t", "new\n")
        self.assertNotIn("age:30d", self.command("topic", "config", "t"))

    def test_compressing_an_unread_rotation_loses_nothing_after_the_log_was_removed_and_written_again(self):
        self.append("t", "1\n2\n3\n")
        self.command("consume", "-n", 1, "t")
        self.rotate("removed\n")
        (self.mnt / "t").unlink()
        self.append("t", "4\n")
        run("gzip", self.mnt / "t.1")
        self.assertEqual(run("head", "-n", 1, self.mnt / ".drain/t"), "2\n")
        self.assertEqual(self.command("consume", "t").split(), ["3", "4"])

    def test_a_staged_topic_follows_the_one_that_was_kept_as_old(self):
        self.append("t", "1\n2\n")
        self.command("consume", "-n", 1, "t")
        for line in "3", "4":
            self.append("t.tmp", line + "\n")
            self.rotate(to="t.old")
            os.rename(self.mnt / "t.tmp", self.mnt / "t")
        self.assertEqual(self.command("consume", "t").split(), ["2", "3", "4"])
        self.append("t.tmp", "next\n")
        self.assertEqual((self.mnt / ".drain/t").read_text(), "")
        self.assertEqual(self.command("consume", "t.tmp"), "next\n")

    def test_a_follower_of_a_directory_reads_topics_that_were_deleted_before_it_listed_them(self):
        (self.mnt / "logs").mkdir()
        self.append("logs/t", "line 0\n")
        with open(found := self.work / "found", "wb") as output:
            grep = self.spawn(WALRUS, "-D", self.log, "grep", "-h", "--follow", "line", "logs", stdout=output)
        wait_until(found.read_text, "grep has begun")
        grep.send_signal(signal.SIGSTOP)
        for number in range(1, 6):
            os.rename(self.mnt / "logs/t", self.mnt / "logs/t.1")
            self.append("logs/t", f"line {number}\n")
        grep.send_signal(signal.SIGCONT)
        lines = [f"line {number}" for number in range(6)]
        wait_until(lambda: set(lines) <= set(found.read_text().splitlines()), "grep finds all lines")
        self.assertCountEqual(found.read_text().splitlines(), lines)

    def test_a_command_gets_a_late_entry_before_the_next_one_of_the_new_topic(self):
        self.append("t", "first\n")
        reader = self.spawn(WALRUS, "-D", self.log, "consume", "--follow", "t", stdout=subprocess.PIPE,
                            stderr=subprocess.DEVNULL)
        self.assertEqual(reader.stdout.readline(), b"first\n")
        self.rotate("")
        for _ in range(10):
            self.append("t.1", "late\n")
            self.append("t", "new\n")
            self.assertEqual([reader.stdout.readline(), reader.stdout.readline()], [b"late\n", b"new\n"])

    def test_a_busy_worker_outlives_two_rotations_onto_one_name(self):
        self.append("t", "one\n")
        worker = self.spawn(WALRUS, "-D", self.log, "consume", "--follow", "t", "--exec",
                            "cat >>seen; until [ -e go ]; do sleep 0.02; done", stderr=subprocess.DEVNULL)
        seen = self.work / "seen"
        wait_until(seen.exists, "the job runs")
        self.rotate("two\n")
        self.rotate()
        (self.work / "go").touch()
        wait_until(lambda: "two" in seen.read_text(), "the second job runs")
        self.append("t", "three\n")
        wait_until(lambda: "three" in seen.read_text() or worker.poll() is not None, "the third job runs")
        self.assertEqual(seen.read_text().split(), ["one", "two", "three"])


if __name__ == "__main__":
    run_mount_tests()
