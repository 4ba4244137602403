"""A redrive sends a letter only where all who may write to the dead-letter topic could have written themselves."""
import os

from guard_test import FOREIGN_GROUP, OTHER_USER, OWN_GROUP, USER, GuardTest, run_guard_tests


class Redrive(GuardTest):
    def fail_a_job(self, topic):
        self.command("group", "create", "g", "--dead-letter", "failed")
        (self.mnt / topic).write_text("job\n")
        with open(self.mnt / ".work/@g" / topic, "r+b", buffering=0) as worker:
            worker.read(100)
            worker.write(b"fail\n")

    def assert_stays(self, topic):
        done = self.walrus("-D", "data", "job", "redrive", "failed")
        self.assertIn(f"add --from {topic}", done.stderr)
        self.assertNotEqual(done.returncode, 0)
        self.assertEqual((self.read(f".peek/@g/{topic}"), self.read(".peek/failed")), ("", "job\n"))

    def assert_goes_back(self, topic):
        self.command("job", "redrive", "failed")
        self.assertEqual((self.read(f".peek/@g/{topic}"), self.read(".peek/failed")), ("job\n", ""))

    def test_the_group_of_the_letters_must_be_able_to_write_the_topic(self):
        self.fail_a_job("jobs")
        self.set_rights("failed", 0o660, gid=OWN_GROUP)
        self.set_rights("jobs", 0o660, gid=FOREIGN_GROUP)
        self.assert_stays("jobs")
        self.set_rights("jobs", 0o640, gid=OWN_GROUP)
        self.assert_stays("jobs")
        self.set_rights("jobs", 0o660, gid=OWN_GROUP)
        self.assert_goes_back("jobs")

    def test_the_writers_of_the_letters_must_be_able_to_reach_the_topic(self):
        (self.mnt / "team").mkdir()
        self.fail_a_job("team/jobs")
        self.set_rights("failed", 0o660, gid=OWN_GROUP)
        self.set_rights("team/jobs", 0o660, gid=OWN_GROUP)
        self.set_rights("team", 0o750, gid=FOREIGN_GROUP)
        self.assert_stays("team/jobs")
        self.set_rights("team", 0o750, gid=OWN_GROUP)
        self.assert_goes_back("team/jobs")

    def test_the_topics_must_have_one_owner(self):
        self.fail_a_job("jobs")
        self.set_rights("failed", 0o600, USER)
        self.set_rights("jobs", 0o600, OTHER_USER)
        self.assert_stays("jobs")
        self.set_rights("jobs", 0o600, USER)
        self.assert_goes_back("jobs")

    def test_letters_of_root_do_not_go_to_a_user_who_took_the_name_later(self):
        self.fail_a_job("jobs")
        self.set_rights("failed", 0o600)
        os.unlink(self.mnt / "jobs")
        self.create("jobs", 0o600, USER)
        self.assert_stays("jobs")

    def test_letters_of_root_do_not_go_to_an_older_topic_that_took_the_name(self):
        self.create("older", 0o600, USER)
        self.fail_a_job("jobs")
        self.set_rights("failed", 0o600)
        os.unlink(self.mnt / "jobs")
        os.rename(self.mnt / "older", self.mnt / "jobs")
        self.assert_stays("jobs")
        self.command("topic", "grow", "--partitions", "2", "jobs")
        self.assertIn("add --from jobs", self.walrus("-D", "data", "job", "redrive", "failed").stderr)

    def test_letters_of_root_go_to_a_users_topic_that_has_grown(self):
        self.create("jobs", 0o600, USER)
        self.fail_a_job("jobs")
        self.set_rights("failed", 0o600)
        self.command("topic", "grow", "--partitions", "2", "jobs")
        self.assert_goes_back("jobs/0")

    def test_letters_of_root_go_to_a_users_topic_that_was_renamed_before(self):
        self.create("older", 0o600, USER)
        os.rename(self.mnt / "older", self.mnt / "jobs")
        self.fail_a_job("jobs")
        self.set_rights("failed", 0o600)
        self.assert_goes_back("jobs")


run_guard_tests()
