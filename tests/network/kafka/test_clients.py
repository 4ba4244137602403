"""Debian's Kafka clients with their default settings, logins, and a cluster."""
import contextlib
import glob
import itertools
import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
import unittest

from kafka_rig import Case, entries, kcat, listed_brokers
from kafka_wire import batch, fetch_request, gzip_batch, produce_request, record, records_of
from support.checks import PATIENCE_SECONDS, wait_until
from support.programs import WALRUS, run_tests

try:
    import confluent_kafka
    import confluent_kafka.admin
    import kafka
except ImportError as missing:
    print(f"skipped: {missing}; install python3-confluent-kafka and python3-kafka")
    sys.exit(77)
if not shutil.which("kcat"):
    print("skipped: install kcat")
    sys.exit(77)

DENIED, TOPIC_EXISTS = 29, 36


def settings_for(server):
    """By default, kafka-python gives a broker only two seconds to tell its version."""
    return {"bootstrap_servers": server.kafka_address, "api_version_auto_timeout_ms": PATIENCE_SECONDS * 1000}


def lines(count):
    return "".join(f"line {number}\n" for number in range(count))


def read_all(consumer, count):
    found = []
    wait_until(lambda: found.extend(consumer.consume(count - len(found), 0.05)) or len(found) == count,
               "all records arrive")
    return found


class Clients(Case):
    def test_kcat_and_the_mount(self):
        mount = os.path.join(self.work, "mnt")
        os.mkdir(mount)
        if not os.access("/dev/fuse", os.W_OK):
            self.skipTest("cannot mount")
        server = self.broker("--mount", mount).start()
        wait_until(lambda: os.path.ismount(mount), "the log is mounted")
        kcat(server, "-P", "-t", "t", "-X", "enable.idempotence=true", given=lines(30000))
        with open(f"{mount}/t", "a+") as file:
            file.write("from the shell\n")
            file.seek(0)
            self.assertEqual(file.read(), lines(30000) + "from the shell\n")
        kcat(server, "-P", "-t", "t", "-K:", "-Z", "-H", "trace=a1", given="ann:paid\nbob:\n")
        self.assertEqual(kcat(server, "-C", "-t", "t", "-o", "-3", "-c", "3", "-Z", "-f", "%o|%k|%s|%h\n").stdout,
                         "30000|NULL|from the shell|\n30001|ann|paid|trace=a1\n30002|bob|NULL|trace=a1\n")
        kcat(server, "-X", "auto.offset.reset=earliest", "-c", "3", "-G", "billing", "t")
        with open(f"{mount}/.drain/@billing/t") as file:
            self.assertEqual(file.readline(), "line 3\n")

    def test_a_producer_gives_up_on_a_bad_due_time(self):
        server = self.broker().start()
        for idempotence in "false", "true":
            refused = kcat(server, "-P", "-t", "t", "-X", f"enable.idempotence={idempotence}",
                           "-H", "walrus.not-before=soon", given="bad\n", check=False)
            self.assertIn("failed to validate record", refused.stderr)
        kcat(server, "-P", "-t", "t", "-H", "walrus.not-before=2020-01-31T12:00:00Z", given="good\n")
        self.assertEqual(server.attempt("consume", "t").stdout, "good\n")

    def test_consumers_get_no_redriven_job(self):
        server = self.broker().start()
        kcat(server, "-P", "-t", "t", "-H", "walrus.redrive=other", given="a\nb\n")
        server.attempt("consume", "--exec", "false", "--dead-letter", "dead", "t")
        self.assertIn("redrove 2 jobs", server.attempt("job", "redrive", "dead").stdout)

        def read_to_end(offset):
            return kcat(server, "-C", "-t", "t", "-e", "-o", offset, "-X", "check.crcs=true",
                        "-X", "fetch.wait.max.ms=10", "-f", "%o:%s ").stdout

        self.assertEqual((read_to_end("0"), read_to_end("2")), ("0:a 1:b ", ""))
        consumer = kafka.KafkaConsumer(bootstrap_servers=server.kafka_address, api_version=(2, 0), fetch_max_wait_ms=10)
        self.addCleanup(consumer.close)
        consumer.assign([kafka.TopicPartition("t", 0)])
        consumer.seek(kafka.TopicPartition("t", 0), 2)
        wait_until(lambda: self.assertEqual(consumer.poll(20), {}) or consumer.highwater(kafka.TopicPartition("t", 0)),
                   "a fetch has ended")
        kcat(server, "-P", "-t", "t", given="c\n")
        self.assertEqual((read_to_end("1"), next(consumer).offset), ("1:b 4:c ", 4))

    def test_a_reply_of_redriven_jobs_is_not_too_large(self):
        """librdkafka doubles its limit after each reply without a record, and fails at 1 GiB."""
        server = self.broker().start()
        kcat(server, "-P", "-t", "t", given="a\n")
        server.attempt("consume", "--exec", "false", "--dead-letter", "dead", "t")
        self.assertIn("redrove 1 job", server.attempt("job", "redrive", "dead").stdout)
        done = kcat(server, "-C", "-t", "t", "-e", "-o", "1", "-X", "fetch.wait.max.ms=10", "-d", "fetch")
        self.assertEqual(done.stdout, "")
        self.assertNotIn("Increasing max fetch bytes", done.stderr)

    def test_a_letter_stays_while_its_group_has_kafka_members(self):
        server = self.broker().start()
        kcat(server, "-P", "-t", "t", given="a\n")
        server.attempt("group", "create", "mail")
        server.attempt("consume", "-g", "mail", "--exec", "false", "--dead-letter", "dead", "t")
        member = kafka.KafkaConsumer("t", group_id="mail", bootstrap_servers=server.kafka_address, api_version=(2, 0))
        self.addCleanup(member.close)
        wait_until(lambda: member.poll(20) is not None and member.assignment(), "the member has joined")
        refused = server.attempt("job", "redrive", "dead")
        self.assertEqual(refused.returncode, 75, refused.stderr)
        self.assertIn("has Kafka members", refused.stderr)

    def test_compressions(self):
        server = self.broker().start()
        for codec in "gzip", "snappy", "lz4", "zstd":
            done = kcat(server, "-P", "-t", codec, "-X", f"compression.codec={codec}", "-d", "msg", given=lines(20000))
            self.assertIn(f", {codec})", done.stderr)
            self.assertEqual(
                kcat(server, "-C", "-t", codec, "-X", "check.crcs=true", "-c", "20000").stdout, lines(20000))

    def test_confluent_kafka(self):
        server = self.broker().start()
        settings = {"bootstrap.servers": server.kafka_address}
        admin = confluent_kafka.admin.AdminClient(settings)
        admin.create_topics([confluent_kafka.admin.NewTopic("p", 2, 3, config={"retention.ms":
                                                                               "3600000"})])["p"].result()
        admin.create_partitions([confluent_kafka.admin.NewPartitions("p", 3)])["p"].result()
        resource = confluent_kafka.admin.ConfigResource("topic", "p")
        self.assertEqual(admin.describe_configs([resource])[resource].result()["retention.ms"].value, "3600000")
        with self.assertRaisesRegex(confluent_kafka.KafkaException, "supports: CreateTime"):
            admin.create_topics([confluent_kafka.admin.NewTopic("c", 1, 1, config={"message.timestamp.type":
                                                                                   "LogAppendTime"})])["c"].result()
        producer, failures = confluent_kafka.Producer(settings), []
        sent = {(number % 3, b"k%d" % number, b"v" if number else None, 5000 + number) for number in range(30)}
        for partition, key, value, time_ms in sent:
            producer.produce("p", value, key, partition, timestamp=time_ms, headers=[("a", key), ("a", None)])
        self.assertEqual(producer.flush(PATIENCE_SECONDS), 0)
        producer.produce("p", b"v", bytes(70000), on_delivery=lambda error, _: failures.append(error.code()))
        self.assertEqual((producer.flush(PATIENCE_SECONDS), failures), (0, [confluent_kafka.KafkaError.INVALID_RECORD]))
        consumer = confluent_kafka.Consumer({**settings, "group.id": "g", "auto.offset.reset": "earliest"})
        consumer.subscribe(["p"])
        found = read_all(consumer, len(sent))
        consumer.close()
        self.assertEqual({(row.partition(), row.key(), row.value(), row.timestamp()[1]) for row in found}, sent)
        self.assertTrue(all(row.headers() == [("a", row.key()), ("a", None)] for row in found))
        with self.assertRaisesRegex(confluent_kafka.KafkaException, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"):
            transactional = confluent_kafka.Producer({**settings, "transactional.id": "x", "log_level": 0})
            transactional.init_transactions(PATIENCE_SECONDS)
        admin.delete_topics(["p"])["p"].result()
        self.assertEqual(admin.list_topics(timeout=PATIENCE_SECONDS).topics, {})

    def test_a_unique_topic(self):
        server = self.broker().start()
        self.assertEqual(server.attempt("topic", "create", "--unique", "1h", "u").returncode, 0)
        producer = confluent_kafka.Producer({"bootstrap.servers": server.kafka_address, "enable.idempotence": True})

        def send(value, **details):
            """Returns the record's offset, or None if it got none."""
            reports = []
            producer.produce("u", value, on_delivery=lambda *report: reports.append(report), **details)
            self.assertEqual((producer.flush(PATIENCE_SECONDS), reports[0][0]), (0, None))
            return offset if (offset := reports[0][1].offset()) is not None and offset >= 0 else None
        with_id = {"headers": [("walrus.id", b"7")]}
        self.assertEqual([send(b"a"), send(b"a", timestamp=5), send(b"a", key=b"k"), send(b"b", **with_id),
                          send(b"c", **with_id), send(b"d")], [0, None, 1, 2, None, 3])
        kcat(server, "-P", "-t", "u", "-X", "enable.idempotence=true", given="d\ne\ne\nf\n")
        self.assertEqual(kcat(server, "-C", "-t", "u", "-e", "-f", "%o%s ").stdout, "0a 1a 2b 3d 4e 5f ")
        self.assertNotEqual(kcat(server, "-P", "-t", "p", "-H", "walrus.id=7", given="a\n", check=False).returncode, 0)
        self.assertEqual(entries(server, "p"), [])

    def test_kafka_python(self):
        server = self.broker().start()
        admin = kafka.KafkaAdminClient(**settings_for(server))
        admin.create_topics([kafka.admin.NewTopic("p", 5, 1)])
        admin.close()
        producer = kafka.KafkaProducer(**settings_for(server), compression_type="gzip")
        sent = producer.send("p", b"paid", b"customer-7", [("trace", b"a1")]).get(PATIENCE_SECONDS)
        producer.close()
        server.attempt("produce", "--entry-key", "customer-7", "p", input="shipped\n")
        consumer = kafka.KafkaConsumer("p", **settings_for(server), auto_offset_reset="earliest",
                                       consumer_timeout_ms=PATIENCE_SECONDS * 1000)
        self.assertEqual([(row.partition, row.offset, row.value, row.headers)
                          for row in (next(consumer), next(consumer))],
                         [(sent.partition, 0, b"paid", [("trace", b"a1")]), (sent.partition, 1, b"shipped", [])])
        consumer.close()

    def test_producers_wait_for_a_full_disk(self):
        disk = f"{self.work}/disk"
        os.mkdir(disk)
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m", "tmpfs", disk], capture_output=True).returncode:
            self.skipTest("cannot mount a small disk")
        self.addCleanup(subprocess.run, ["umount", "-l", disk])
        server = self.broker("--compress=off", name="disk/data").start()  # packing would free space
        connection, value, outcomes = self.connect(server), b"x" * 900_000, []
        connection.create("t")
        with open(f"{disk}/filler", "wb", buffering=0) as filler, contextlib.suppress(OSError):
            while filler.write(value):
                pass
        error = wait_until(lambda: connection.produce("t", gzip_batch(record(value), 1)).error, "it is full")
        self.assertEqual(error, 19)
        stored, refusals = connection.offset("t", -1).offset, server.messages().count("refused Produce")
        first = kafka.KafkaProducer(**settings_for(server), retries=10000, request_timeout_ms=PATIENCE_SECONDS * 1000)
        sent = first.send("t", value)
        wait_until(lambda: sent.is_done or server.messages().count("refused Produce") > refusals + 2,
                   "kafka-python retries")
        sent_counts = [0]
        second = confluent_kafka.Producer({
            "bootstrap.servers": server.kafka_address, "enable.idempotence": True, "statistics.interval.ms": 20,
            "stats_cb": lambda text: sent_counts.append(json.loads(text)["txmsgs"])})
        for _ in range(3):
            second.produce("t", value, on_delivery=lambda error, _: outcomes.append(error))
        wait_until(lambda: second.poll(0) and (outcomes or sent_counts[-1] > 3), "librdkafka retries")
        self.assertEqual(outcomes, [])
        os.unlink(f"{disk}/filler")
        sent.get(PATIENCE_SECONDS)
        first.close()
        self.assertEqual((second.flush(PATIENCE_SECONDS), outcomes), (0, [None] * 3))
        self.assertEqual(connection.offset("t", -1).offset, stored + 4)


@unittest.skipUnless(glob.glob("/usr/lib/*/rsyslog/omkafka.so"), "needs rsyslog-kafka")
class Rsyslog(Case):
    def test_it_ships_a_file(self):
        server = self.broker().start()
        with open(f"{self.work}/app.log", "w") as log, open(f"{self.work}/rsyslog.conf", "w") as config:
            log.write(lines(100))
            config.write(f'''global(workDirectory="{self.work}")
                module(load="imfile") module(load="omkafka")
                template(name="plain" type="string" string="%msg%")
                input(type="imfile" File="{self.work}/app.log" Tag="app" ruleset="ship")
                ruleset(name="ship") {{
                    action(type="omkafka" broker="{server.kafka_address}" topic="logs" template="plain") }}
                action(type="omfile" file="{self.work}/own.log")''')
        shipper = subprocess.Popen(["/usr/sbin/rsyslogd", "-n", "-f", config.name, "-i", f"{self.work}/pid"])
        self.addCleanup(shipper.wait)
        self.addCleanup(shipper.kill)
        wait_until(lambda: server.attempt("cat", "logs").stdout == lines(100), "the lines are shipped")


class Logins(Case):
    def setUp(self):
        super().setUp()
        self.certificate, self.private = f"{self.work}/cert.pem", f"{self.work}/private.pem"
        subprocess.run([
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
            "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", self.private, "-out", self.certificate
        ], check=True, capture_output=True)
        self.tls_flags = ["--kafka-cert", self.certificate, "--kafka-key", self.private]
        self.tls = ssl.create_default_context(cafile=self.certificate)

    def guarded(self, *flags):
        return self.broker("--cluster-key", self.key, "--require-credential", *flags).start()

    def user(self, *credential):
        return [line.split("=")[1] for line in self.credential(*credential).split()]

    def attempt(self, server, identity, secret, version=2, other=""):
        connection = self.connect(server, self.tls)
        self.assertEqual(connection.call("SaslHandshake", 1, mechanism="PLAIN").error, 0)
        return connection, connection.call("SaslAuthenticate", version, token=f"{other}\0{identity}\0{secret}")

    def login(self, server, *credential):
        connection, reply = self.attempt(server, *self.user(*credential))
        self.assertEqual(reply.error, 0)
        return connection

    def test_each_mechanism(self):
        server = self.guarded(*self.tls_flags)
        identity, secret = self.user("app", "read,write")
        for number, mechanism in enumerate(["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"]):
            flags = ["-X", "security.protocol=SASL_SSL", "-X", f"ssl.ca.location={self.certificate}", "-X",
                     f"sasl.mechanism={mechanism}", "-X", f"sasl.username={identity}"]
            kcat(server, *flags, "-X", f"sasl.password={secret}", "-P", "-t", "t", given=mechanism)
            self.assertIn(
                "wrong user name or password",
                kcat(server, *flags, "-X", f"sasl.password={secret[::-1]}", "-P", "-t", "t", given="x",
                     check=False).stderr)
            producer = kafka.KafkaProducer(bootstrap_servers=server.kafka_address, security_protocol="SASL_SSL",
                                           api_version=(2, 4), ssl_cafile=self.certificate, sasl_mechanism=mechanism,
                                           sasl_plain_username=identity, sasl_plain_password=secret)
            self.assertEqual(producer.send("t", b"bare tokens").get(PATIENCE_SECONDS).offset, 2 * number + 1)
            producer.close()

    def test_refused_logins(self):
        server = self.guarded(*self.tls_flags)
        identity, secret = self.user("app", "read")
        for version, wrong in enumerate([(identity.replace("read", "admin"), secret), (identity, secret[:-1]),
                                         (identity, secret + "0"), (identity, ""), ("walrus", secret), ("", "")]):
            connection, reply = self.attempt(server, *wrong, version % 3)
            self.assertEqual((reply.error, connection.has_ended()), (58, True), wrong)
        self.assertEqual(self.attempt(server, identity, secret, other="root")[1].error, 58)
        self.assertEqual(self.connect(server, self.tls).call("SaslAuthenticate", 2, token="x").error, 34)
        for has_begun in False, True:
            connection = self.connect(server, self.tls)
            if has_begun:
                connection.call("SaslHandshake", 1, mechanism="SCRAM-SHA-256")
                connection.call("SaslAuthenticate", 2, token=f"n,,n={identity},r=abc")
            self.assertRaises(ConnectionError, connection.describe, "t", creates=1)
        self.assertRaises(ConnectionError, self.connect(server).call, "ApiVersions", 0)
        self.assertEqual(server.attempt("topic", "ls").stdout.count("\n"), 0)

    def test_scram_acts_for_no_other_user(self):
        server = self.guarded()
        identity, _ = self.user("app", "read,write")
        name = identity.replace(",", "=2C")
        for other, error in ("", 0), (f"a={name}", 0), ("a=root", 58), (f"a={name}x", 58), ("a=", 58), (name, 58):
            connection = self.connect(server)
            connection.call("SaslHandshake", 1, mechanism="SCRAM-SHA-256")
            reply = connection.call("SaslAuthenticate", 2, token=f"n,{other},n={name},r=abc")
            self.assertEqual(reply.error, error, other)

    def test_plain_needs_tls(self):
        server = self.guarded()
        reply = self.connect(server).call("SaslHandshake", 1, mechanism="PLAIN")
        self.assertEqual((reply.error, reply.mechanisms), (33, ["SCRAM-SHA-256", "SCRAM-SHA-512"]))

    def test_rights(self):
        def outcomes(connection):
            resource = {"type": 2, "name": "p", "configs": [{"name": "retention.ms", "value": "-1"}]}
            return [
                error == 0 for error in (
                    connection.fetch("p", 0).error, connection.offset("p", -1).error,
                    connection.produce("p", batch(b"a")).error, connection.create("new").error,
                    connection.call("AlterConfigs", 2, resources=[resource]).resources[0].error,
                    connection.call("DeleteRecords", 2, topics=[{"name": "p", "parts": [{}]}]).topics[0].parts[0].error,
                    connection.call("CreatePartitions", 3, topics=[{"name": "p", "count": 3}]).topics[0].error,
                    connection.call("DeleteTopics", 5, topics=["p"]).topics[0].error)
            ]
        server = self.guarded(*self.tls_flags)
        writer = self.login(server, "writer", "write")
        writer.create("p", 2)
        self.assertEqual(writer.call("Metadata", 12, topics=None).topics, [])
        self.assertEqual(outcomes(self.login(server, "guest", "read,write,admin", "--uid=4711")),
                         [True] * 2 + [False] * 6)
        self.assertEqual(outcomes(self.login(server, "reader", "read")), [True] * 2 + [False] * 6)
        self.assertEqual(outcomes(writer), [False] * 2 + [True] * 2 + [False] * 4)
        self.assertEqual(outcomes(self.login(server, "admin", "admin")), [False] * 4 + [True] * 4)

    def test_a_uid_is_held_to_the_modes(self):
        mount = os.path.join(self.work, "mnt")
        os.mkdir(mount)
        if not os.access("/dev/fuse", os.W_OK):
            self.skipTest("cannot mount")
        server = self.guarded(*self.tls_flags, "--mount", mount)
        wait_until(lambda: os.path.ismount(mount), "the log is mounted")
        os.mkdir(f"{mount}/open")
        os.chmod(f"{mount}/open", 0o1777)
        ann, bob = self.login(server, "ann", "read,write,admin",
                              "--uid=4711"), self.login(server, "bob", "read,write,admin", "--uid=4712")
        self.assertEqual([ann.create("open/p", 2).error, ann.create("open/deep/t").error], [0, 0])
        self.assertEqual([os.stat(f"{mount}/open/{name}").st_uid for name in ("p", "p/1", "deep", "deep/t")],
                         [4711] * 4)
        self.assertEqual([user.produce("open/p", batch(b"a")).error for user in (ann, bob)], [0, DENIED])
        self.assertEqual([user.call("DeleteTopics", 5, topics=["open/p"]).topics[0].error for user in (bob, ann)],
                         [DENIED, 0])
        server.attempt("produce", "t", input="a\n")
        self.assertEqual(bob.fetch("t", 0).error, 0)
        os.chmod(f"{mount}/t", 0o600)
        self.assertEqual(bob.fetch("t", 0).error, DENIED)

    def test_revoking(self):
        server = self.guarded(*self.tls_flags)
        server.attempt("produce", "t", input="a\n")
        idle, waiting, other = [self.login(server, name, "read") for name in ("app", "app", "other")]
        waiting.send("Fetch", 12, **fetch_request("t", 1, wait=30000, min=1))
        other.fetch("t", 0)
        self.assertEqual(server.attempt("credential", "revoke", "app").returncode, 0)
        server.attempt("produce", "t", input="secret\n")
        self.assertTrue(waiting.has_ended() and idle.has_ended())
        self.assertIn("was revoked", self.attempt(server, *self.user("app", "read"))[1].message)
        self.assertEqual(other.values("t"), [b"a", b"secret"])

    def test_a_node_without_a_majority_calls_no_login_wrong(self):
        """Clients take a refused login for final, so the node closes the connection."""
        def logs_in():
            with contextlib.suppress(ConnectionError):  # on a busy machine, the short timeout can end a login
                return self.login(node, "app", "read")
            return None

        *others, node = self.cluster()
        user = self.user("app", "read")
        node.stop()
        node.serve_kafka()
        node.start(*self.tls_flags, "--write-timeout=2s")
        wait_until(logs_in, "the node admits a client")
        with suspended(others):
            wait_until(lambda: node.attempt("produce", "t", input="x\n").returncode != 0, "the node has no majority")
            self.assertRaises(ConnectionError, self.attempt, node, *user)

    def test_beyond_loopback(self):
        """In a network namespace of its own, so that no other machine can reach the port."""
        def serve(*flags, then=""):
            script = f'''ip link set lo up; "$@" 2>{self.work}/log & server=$!
                says() {{
                    until grep -q "$1" {self.work}/log; do
                        kill -0 $server || {{ wait $server; exit; }}
                        sleep 0.02
                    done
                }}
                says "for clients"; {then} kill $server; wait $server'''
            open(f"{self.work}/log", "w").close()
            done = subprocess.run([
                "unshare", "-n", "sh", "-c", script, "sh", WALRUS, "serve", "-D", f"{self.work}/data",
                "--kafka-port=9092", "--kafka-host=0.0.0.0", "--kafka-advertise-host=127.0.0.1", *flags
            ], capture_output=True, timeout=PATIENCE_SECONDS)
            with open(f"{self.work}/log") as log:
                return done.returncode, log.read()
        if subprocess.run(["unshare", "-n", "ip", "link", "set", "lo", "up"], capture_output=True).returncode != 0:
            self.skipTest("cannot create a network namespace")
        for flags in [], self.tls_flags, ["--cluster-key", self.key]:
            code, said = serve(*flags)
            self.assertEqual((code, "other machines can reach the Kafka port" in said), (64, True), said)
        self.assertEqual(serve("--insecure", then="kcat -b 127.0.0.1 -L -m 50 || { kill $server; exit 1; };")[0], 0)
        code, said = serve(*self.tls_flags, "--cluster-key", self.key,
                           then=f"kcat -b 127.0.0.1 -L -m 50 -X security.protocol=SSL "
                           f"-X ssl.ca.location={self.certificate} & says 'must log in'; kill -KILL $!;")
        self.assertEqual((code, "must log in with SASL first" in said), (0, True), said)
        os.chmod(self.private, 0o644)
        self.assertEqual(serve(*self.tls_flags)[0], 77)
        self.assertEqual(serve("--kafka-cert", self.certificate, "--kafka-key", self.key)[0], 64)


@contextlib.contextmanager
def suspended(nodes):
    with contextlib.ExitStack() as stack:
        for node in nodes:
            node.freeze()
            stack.callback(node.process.send_signal, signal.SIGCONT)
            os.waitpid(node.process.pid, os.WUNTRACED)
        yield


class Cluster(Case):
    def test_any_node_serves_and_a_cut_off_node_does_not(self):
        nodes = self.brokers("--write-timeout=60s")
        connections = [self.connect(node) for node in nodes]
        self.assertEqual(connections[0].create("p", 24).error, 0)
        described = [connection.call("Metadata", 12, topics=None) for connection in connections]
        self.assertTrue(
            all((one.cluster, one.topics) == (described[0].cluster, described[0].topics) for one in described))
        leaders = [part.leader for part in described[0].topics[0].parts]
        self.assertEqual([leaders.count(number) for number in (1, 2, 3)], [8, 8, 8])
        for number in range(30):
            writer, reader = connections[number % 3], connections[(number + 1) % 3]
            self.assertEqual(writer.produce("p", batch(b"a", producer=(7, 0, number))).offset, number)
            self.assertEqual(
                reader.fetch("p", number + 1).error if number % 2 else reader.offset("p", -1).offset - number - 1, 0)
            self.assertEqual(reader.produce("p", batch(b"a", producer=(7, 0, number))).offset, number)
        nodes[2].kill()
        wait_until(lambda: listed_brokers(nodes[0]) == [1, 2], "the dead node is no broker")
        kafka = self.connect(nodes[0])
        moved = [part.leader for part in wait_until(lambda: kafka.describe("p").parts, "the topic has leaders")]
        self.assertTrue(all(new == old or old == 3 != new for old, new in zip(leaders, moved)), moved)
        self.assertEqual(kafka.fetch("p", 30).error, 0)
        nodes[0].stop()
        kafka = self.connect(nodes[0].start("--write-timeout=2s"))
        end = wait_until(lambda: kafka.produce("p", batch(b"a")).offset + 1, "the impatient node takes a write")
        nodes[1].kill()
        reply = kafka.produce("p", batch(b"b"))
        self.assertEqual((reply.error, reply.offset), (7, -1))
        reply = kafka.produce("p", batch(b"b"))
        self.assertEqual((reply.error, "reaches no majority" in (reply.message or "")), (6, True))
        self.assertEqual(kafka.produce("p", batch(b"b"), 1).error, 6)
        self.assertEqual([kafka.fetch("p", 99).error,
                          kafka.fetch("missing", 0).error,
                          kafka.offset("p", -1).error], [6, 6, 6])
        self.assertEqual(kafka.fetch(None, 0, version=13, uuid=b"u" * 16).error, 6)
        wait_until(lambda: kafka.fetch("p", end, wait=20, min=1).error == 6, "a waiting consumer is sent away")
        self.assertIsNone(listed_brokers(nodes[0]))

    def test_a_follower_that_was_just_cut_off_calls_no_offset_out_of_range(self):
        nodes = self.brokers("--write-timeout=1s", "--election-timeout=1s")
        follower = next(node for number, node in enumerate(nodes, 1) if node.status()["leader"] != number)
        kafka = self.connect(follower)
        wait_until(lambda: kafka.create("t").error in (0, TOPIC_EXISTS), "the topic exists")
        wait_until(lambda: kafka.fetch("t", 5).error == 1, "the follower answers within its short timeout")
        with suspended(node for node in nodes if node is not follower):
            self.assertEqual(kafka.fetch("t", 5).error, 6)

    def test_no_batch_overtakes_a_first_one_that_timed_out(self):
        nodes = self.brokers("--write-timeout=1s")
        kafka = self.connect(nodes[0])

        def send(name, number):
            return kafka.produce(name, batch(b"%d" % number, producer=(7, 0, number))).error
        for name in "t", "filler":
            wait_until(lambda: kafka.create(name).error in (0, TOPIC_EXISTS), "the topic exists")
            wait_until(lambda: kafka.produce(name, batch(b"x")).error == 0, "the topic is open")
        with suspended(nodes[1:]):
            # With so much in flight, the node does not send the first batch, and drops it at the timeout.
            kafka.send("Produce", 9, **produce_request("filler", gzip_batch(record(bytes(8 << 20)), 1)))
            self.assertEqual(kafka.receive().topics[0].parts[0].error, 7)
            self.assertEqual(send("t", 0), 7)
        wait_until(lambda: kafka.offset("t", -1).error == 0, "the majority is back")
        self.assertEqual([send("t", 1), send("t", 2)], [19, 19])
        for number in range(3):
            wait_until(lambda: send("t", number) == 0, "the retry is stored")
        self.assertEqual(kafka.values("t")[-3:], [b"0", b"1", b"2"])

    def test_a_producer_goes_on_through_the_death_of_its_leader(self):
        nodes = self.brokers("--write-timeout=2s")
        connection = self.connect(nodes[0])
        wait_until(lambda: connection.create("t").error in (0, TOPIC_EXISTS), "the topic exists")
        leader = nodes.pop(wait_until(lambda: connection.describe("t").parts, "it has a leader")[0].leader - 1)
        producer, offsets = confluent_kafka.Producer(
            {"bootstrap.servers": leader.kafka_address, "enable.idempotence": True, "log_level": 0,
             "batch.num.messages": 20}), []
        for number in range(5000):
            producer.produce("t", b"%d" % number, on_delivery=lambda error, row: offsets.append(error or row.offset()))
        while not offsets:
            producer.poll(0.001)
        leader.kill()
        self.assertEqual((producer.flush(PATIENCE_SECONDS), offsets), (0, list(range(5000))))
        self.assertEqual([entry["data"] for entry in entries(nodes[0], "t")], [str(number) for number in range(5000)])


class Shards(Case):
    def check_leaders(self, nodes, connections):
        copies = {shard["id"]: {copy["id"] for copy in shard["nodes"]} for shard in nodes[0].status()["shards"]}
        names = {**{f"one{number}": 1 for number in range(8)}, "four": 4, "other": 4, "deep/three": 3}
        for name, count in names.items():
            self.assertEqual(connections[0].create(name, count).error, 0)

        def with_all_brokers(connection):
            reply = connection.call("Metadata", 12, topics=None)
            return len(reply.brokers) == len(nodes) and reply.topics
        listed = [{topic.name: [part.leader for part in topic.parts]
                   for topic in wait_until(lambda: with_all_brokers(each), "all are brokers")} for each in connections]
        self.assertEqual(listed, listed[:1] * len(listed))
        for name, count in names.items():
            self.assertEqual(len(set(listed[0][name])), count, name)
            for index, leader in enumerate(listed[0][name]):
                info = nodes[0].attempt("topic", "info", "--json", f"{name}/{index}" if count > 1 else name).stdout
                self.assertIn(leader, copies[(json.loads(info)["id"] >> 28) + 1], (name, index))

    def test_any_node_serves_every_shard(self):
        """Each shard lacks one of the four nodes, so some partitions are on other nodes than the connection."""
        nodes = self.brokers(count=4)
        for command in ["shards", "4"], ["balance", "--wait"]:
            self.assertEqual(nodes[0].attempt("cluster", *command).returncode, 0)
        connections = [self.connect(node) for node in nodes]
        self.assertEqual([connections[0].create("p", 8).error, connections[1].describe("t", creates=1).error], [0, 0])
        listed = connections[2].call("Metadata", 12, topics=None).topics
        self.assertEqual({topic.name: len(topic.parts) for topic in listed}, {"p": 8, "t": 1})
        uuid = connections[3].describe("p").id
        self.check_leaders(nodes, connections)
        for index in range(8):
            for turn, writer in enumerate(connections):
                reader, first = connections[(turn + 1) % 4], 3 * turn
                reader.send("Fetch", 13, **fetch_request("p", first, index, uuid=uuid, wait=30000, min=1))
                numbers = [first, first + 1, first, first + 2]
                for number in numbers:
                    writer.send("Produce", 9, **produce_request("p", batch(b"a", producer=(7, 0, number)), index))
                self.assertEqual([writer.receive().topics[0].parts[0].offset for _ in numbers], numbers)
                self.assertEqual(
                    records_of(reader.receive().topics[0].parts[0].records)[0], (first, 1000, None, b"a", []))
                self.assertEqual(reader.offset("p", -1, index).offset, first + 3)
        nodes[0].kill()
        for index in range(8):
            wait_until(lambda: connections[1].produce("p", batch(b"b", producer=(7, 0, 12)), index).offset == 12,
                       "it is stored")
            self.assertIn(connections[2].fetch("p", 13, index).error, (0, 6))
        self.assertEqual(connections[3].call("DeleteTopics", 5, topics=["p"]).topics[0].error, 0)
        self.assertEqual(connections[1].describe("p").error, 3)
        for node in nodes:
            node.kill()

    def test_a_shard_without_a_majority(self):
        nodes = self.brokers("--write-timeout=2s", count=5)
        for node in nodes:
            self.addCleanup(node.kill)
        for command in ["shards", "3"], ["balance", "--wait"]:
            self.assertEqual(nodes[0].attempt("cluster", *command).returncode, 0)
        copies = {shard["id"]: {copy["id"] for copy in shard["nodes"]} for shard in nodes[0].status()["shards"]}
        pair, lost = next((pair, hit[0]) for pair in itertools.combinations(range(1, 6), 2)
                          if len(hit := [shard for shard in copies if copies[shard].issuperset(pair)]) == 1)
        survivor = next(node for number, node in enumerate(nodes, 1) if number not in pair)
        kafka = self.connect(survivor)

        def create(prefix, count, is_lost):
            """A topic's id names its shard."""
            names = (f"{prefix}{number}" for number in range(30))
            return next(name for name in names
                        if ((int.from_bytes(kafka.create(name, count).id[8:], "big") >> 28) + 1 == lost) == is_lost)
        gone, kept, spread = create("gone", 1, True), create("kept", 1, False), create("spread", 3, True)
        uuid = kafka.describe(gone).id

        def has_only_partition_0_on_lost_shard(name):
            home = (int.from_bytes(kafka.create(name, 3).id[8:], "big") >> 28) + 1
            first = json.loads(survivor.attempt("topic", "info", "--json", f"{name}/0").stdout)
            return home != lost and (first["id"] >> 28) + 1 == lost
        parted = next(filter(has_only_partition_0_on_lost_shard, (f"parted{number}" for number in range(30))))
        parted_uuid = kafka.describe(parted).id
        cold = next(node for number, node in enumerate(nodes, 1) if number not in copies[lost] and node is not survivor)
        for number in pair:
            nodes[number - 1].kill()
        wait_until(lambda: listed_brokers(survivor), "the directory has a leader")
        kafka = self.connect(survivor)
        wait_until(lambda: kafka.produce(kept, batch(b"a")).error == 0, "another shard goes on")

        def listed(topics):
            found = {one.name: (one.error, len(one.parts)) for one in kafka.call("Metadata", 12, topics=topics).topics}
            return [found[name] for name in (gone, kept, spread)]
        self.assertEqual(listed(None), [(5, 0), (0, 1), (0, 3)])
        self.assertEqual(listed([{"name": name} for name in (gone, kept, spread)]), [(5, 0), (0, 1), (0, 3)])
        wait_until(lambda: listed_brokers(cold), "a node that has never seen the topic has a leader too")
        self.assertEqual(self.connect(cold).describe(parted).id, parted_uuid)
        self.assertEqual(kafka.fetch(None, 0, version=13, uuid=uuid).error, 6)
        self.assertEqual(kafka.call("Metadata", 12, topics=[{"id": uuid}]).topics[0].error, 5)
        wait_until(lambda: [kafka.produce(spread, batch(b"a"), index).error for index in range(3)].count(0) == 2,
                   "the other partitions go on")
        self.assertIn(kafka.produce(spread, batch(b"a"), 3).error, (6, 7))


if __name__ == "__main__":
    run_tests(needs_fuse=False)
