#!/usr/bin/env python3
"""The status page has one note for each cause, no note without one, and the limits and progress of queues."""
import os
import subprocess

from advice import on_terminal, paste
from staged import SECRET, StagedTest
from support.plain_mount import request, run_mount_tests
from support.programs import WALRUS, reserve_port


def rows(log):
    return {queue["topic"]: queue for queue in log["queues"]["found"]["rows"]}


class Notes(StagedTest):
    def test_a_failed_pipe_has_the_lag_of_its_name(self):
        self.fail_pipe("web", "errors")
        self.fill("web", 5000)
        (self.mnt / "web").rename(self.mnt / "web.1")
        self.fill("web", 1)
        log = self.await_log(lambda log: log["queues"]["lag"] == 5003 and len(rows(log)) == 2)
        note, = self.problems(log)
        self.assertEqual((note["topic"], note["lag"], note["lag_ns"]), ("web", 5003, rows(log)["web.1"]["lag_ns"]))

    def test_the_advice_for_jobs_that_were_rotated_before_the_first_worker(self):
        self.succeed("topic", "create", "mail", "retention=consumed")
        (self.mnt / "mail").write_text("old\n")
        (self.mnt / "mail").rename(self.mnt / "mail.1")
        (self.mnt / "mail").write_text("new\n")
        notes = self.problems(self.await_log(lambda log: len(self.problems(log)) == 2))
        note, = (note for note in notes if note["topic"] == "mail.1")
        self.assertIn("was rotated before its first worker", note["reason"])
        self.assertEqual(on_terminal(note["command"]).returncode, 0)
        self.assertEqual(self.succeed("consume", "mail"), "old\nnew\n")
        self.await_log(lambda log: not self.problems(log))

    def test_a_paused_group_has_one_note_and_each_paused_queue_its_own(self):
        self.succeed("group", "create", "mailers")
        for number in range(8):
            self.fill(f"mail-{number}", 2)
            self.succeed("consume", "-g", "mailers", "-n", "1", f"mail-{number}")
        self.succeed("topic", "create", "--queue", "a", "b", "--paused")
        self.succeed("group", "pause", "mailers")
        log = self.await_log(lambda log: [row["condition"] for row in rows(log).values()] == ["paused"] * 10)
        notes = self.problems(log)
        self.assertCountEqual([(note["topics"], note["lag"], note["is_queue"]) for note in notes],
                              [(8, 8, False), (1, 0, True), (1, 0, True)])
        self.assertEqual({topic["topic"] for topic in log["topics"]["found"]["rows"] if topic["is_queue"]}, {"a", "b"})
        for note in notes:
            self.assertEqual(on_terminal(note["command"]).returncode, 0)
        self.await_log(lambda log: "paused" not in [row["condition"] for row in rows(log).values()])

    def test_a_limit_is_named_with_its_value(self):
        self.succeed("topic", "create", "--queue", "slow", "rate=1/h", "max-running=5")
        self.succeed("topic", "create", "--queue", "few", "rate=100/s", "max-running=2")
        for topic, count in ("slow", 1), ("few", 2):
            self.fill(topic, 5)
            for _ in range(count):
                os.read(self.worker(topic), 100)
        log = self.await_log(lambda log: {row["condition"] for row in rows(log).values()} == {"limited"})
        self.assertRegex(rows(log)["slow"]["reason"], "wait for rate=1/1?h,")
        self.assertIn("wait for max-running=2,", rows(log)["few"]["reason"])

    def test_progress_is_only_a_number(self):
        texts = {f"40% of {SECRET}": 40, "page 3 of 12": 25, "[7/8] linking": 87, "done=99.9 %": 99, "0/0": None,
                 "since 1/2/2027": None, "5/3": None, "id7%": None, SECRET: None, "1e999%": None}
        for number, text in enumerate(texts):
            self.fill(f"q{number}", 1)
            os.read(worker := self.worker(f"q{number}"), 100)
            os.write(worker, f"progress {text}\n".encode())
        self.succeed("topic", "create", "--queue", "--partitions", "2", "split")
        self.fill("split/1", 4)
        for _ in range(4):
            os.read(worker := self.worker("split/1"), 100)
            os.write(worker, b"progress 100%\n")
        found = rows(self.await_log(lambda log: rows(log).get("split", {}).get("in_flight") == 4 and
                                    len(rows(log)["split"]["jobs"]) == 3))
        self.assertEqual(found["split"]["jobs"][2], {"sequence": 2, "partition": 1, "percent": 100})
        for number, (text, percent) in enumerate(texts.items()):
            shown = [job["percent"] for job in found[f"q{number}"]["jobs"]]
            self.assertEqual(shown, [percent] if percent else [], text)
        self.assertNotIn(SECRET, request(self.port, "/status.json")[1])


class Waiting(StagedTest):
    """These conditions take half a minute or more."""

    def start_hub(self):
        return self.spawn(WALRUS, "serve", "-D", "hub", "--cluster-key", "key", "--port", str(self.hub_port),
                          stderr=subprocess.DEVNULL)

    def test_a_rotated_backlog_and_an_outage_of_the_hub(self):
        self.hub_port = reserve_port()
        self.succeed("cluster", "key", "key")
        (credential := self.work / "credential").touch(0o600)
        credential.write_text(self.succeed("credential", "create", "web1", "--cluster-key", "key", "--rights", "write"))
        logs = [f"logs/app{number}" for number in range(25)]
        (self.mnt / "logs").mkdir()
        for name in logs:
            self.fill(name, 1)
        hub = self.start_hub()
        self.spawn(WALRUS, "copy", "--follow", "--to", f"walrus://127.0.0.1:{self.hub_port}", "--credential",
                   credential, "--into", "web1", "logs", stderr=subprocess.DEVNULL)
        self.fill("jobs", 100_000)
        self.spawn(WALRUS, "consume", "--follow", "jobs", "--exec", "sleep 1")
        self.await_log(lambda log: [row["condition"] for row in rows(log).values()] == ["working"] + ["idle"] * 25)
        hub.kill()
        hub.wait()
        for name in logs:
            self.fill(name, 1)
        for name in "jobs", logs[0]:
            (self.mnt / name).rename(self.mnt / f"{name}.1")
            self.fill(name, 1)

        def await_age(seconds):
            return self.await_log(lambda log: rows(log).get(logs[0], {}).get("lag_ns", 0) > seconds * 1e9)
        await_age(17)
        log = await_age(34)
        note, = self.problems(log)
        self.assertEqual((note["topics"], note["lag"], rows(log)["jobs"]["condition"]), (26, 26, "working"))
        self.assertIn("cannot reach its target", note["reason"])
        self.assertNotIn("condition stuck", (self.mnt / ".stat/jobs").read_text())
        self.start_hub()

        def has_caught_up(log):
            copies = [row for row in rows(log).values() if row["kind"] == "copy"]
            self.assertNotIn("has stopped", str(copies))
            return not any(row["lag"] for row in copies)
        self.await_log(has_caught_up)

    def test_sources_that_stop(self):
        def copy(into, folder, *options):
            return self.spawn(WALRUS, "copy", "--files", *options, "--to", self.log, "--into", into, folder)

        def sources(log):
            return {row["source"]: row for row in log["sources"]["rows"]}
        for folder in "one", "two":
            (self.work / folder).mkdir()
            (self.work / folder / f"{folder}.log").write_text("line\n")
        copy("half", "one", "--follow")
        stopped = [copy(into, folder, "--follow")
                   for into, folder in (("half", "two"), ("down", "one"), ("down", "two"), ("cron", "one"))]
        self.await_log(lambda log: len(sources(log)) == 7)
        for process in stopped:
            process.kill()
            process.wait()
        self.assertEqual(copy("cron", "one").wait(), 0)
        for seconds in 20, 40, 61:
            log = self.await_log(lambda log, least=seconds * 1000: sources(log)["cron"]["age_ms"] > least)
        self.assertCountEqual([note["source"] for note in self.problems(log)], ["down", "half (two)"])
        self.assertEqual({source for source, row in sources(log).items() if row["is_silent"]},
                         {"down", "down (one)", "down (two)", "half (two)"})
        self.assertIn('walrus_source_last_heard_seconds{source="half (two)"}', self.succeed("metrics"))
        for note in self.problems(log):
            self.assertIn(".record", paste(note["command"]))


if __name__ == "__main__":
    run_mount_tests()
