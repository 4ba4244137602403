#!/usr/bin/env python3
"""walrus grep prints what GNU grep prints, for random options and patterns. WALRUS_TEST_EPISODES sets their number."""
import os
import pathlib
import random
import shlex
import subprocess
import tempfile
import unittest

from support.nodes import Cluster
from support.programs import WALRUS, run, run_tests
from support.remote_mount import credential, url_of

EPISODES = int(os.environ.get("WALRUS_TEST_EPISODES", 60))
WORDS = ["GET", "get", "error", "Error", "ERROR", "user1", "user17", "a_b", "a-b", "1.5", "[x]", "(y)", "a+b", "a|b",
         "{2}", "$5", "^up", "*", "\\", "aa", "abab", "", " ", "\t", "\r"]
# \udcXX stands for the byte XX, which is not UTF-8 there.
RARE_WORDS = ["größe", "GRÖßE", "日本", "\0", "é", "Ren\udce9 error", "a\udcc3 GET", "\udca9aa",
              "Ошибка сети", "त्रुटि हुई", "خطأ ٣", "ข้อผิดพลาด", "uſer1", "x²", "fıle"]
LOCALES = ["C", "C.UTF-8", "en_US.UTF-8"]
CLASSES = [".", "[a-e]", "[^a-e]", "[[:digit:]]", "[[:upper:]]", "[^[:alpha:] ]", "[[:space:]]", "[]x[]", "[a\\]",
           "[-_]", "[+-.]", "\\w", "\\W", "\\s", "\\S"]
ANCHORS = ["^", "$", "\\<", "\\>", "\\b"]
EDGES = [[""], ["-x", ""], ["-v", ""], ["*a"], ["\\(*a\\)"], ["^*"], ["a^"], ["$5"], ["\\(ab\\)\\1"],
         ["-e", "\\(a\\)\\1", "-e", "\\(ab\\)\\1"], ["GET\nuser17"], ["-E", "a{"], ["-E", "y)"], ["-E", "a|"],
         ["-oE", "(a|ab)+"], ["-E", "^(.*)*(.*)*!"], ["[[=a=][.-.]]b"], ["-i", "[[:lower:]]RR"], ["-i", "größe"],
         ["gr..e"], ["-w", "gr"], ["-oE", "g|größe"], ["-oF", "-e", "user", "-e", "user17"],
         ["-E", "errorx*.* 1"], ["-E", "userx{0}1.*2"], ["-E", "(missing)?GET.*1"], ["-E", "(GET|get).*1"],
         ["-E", "GET.*1|abab.*2"], ["-E", "GET.*1|y"], ["GE.*T 1"], ["-i", ".*größe"], ["-v", "error.*1"],
         [".*error"], ["-v", ".*GET"], ["-oE", "[^ ]+ error"], ["Ren.\\? error"], ["Ren\udce9"], ["-c", "\udcc3"],
         ["-oE", "\\w+$"], ["-o", "[[:alpha:]]*$"], ["-w", "त्रु"], ["-w", "Ren"], ["-ow", "aa"], ["Ren\\>"],
         ["-i", "ошибка"], ["-i", "file"],
         ["-i", "USER1$"], ["[--/]"], ["[0-9]$"], ["-oE", "a|a.*b"], ["-o", "a\\B."], ["-ow", "\\(a\\)\\1"],
         ["-x", "\\(ab\\)\\1"], ["-on", "\\(.\\)\\1"], ["-f", "/dev/null"], ["-v", "-f", "/dev/null"], ["[:a]b[:]"],
         ["-E", "[a-z]{4}[0-9]{2}"], ["-wE", "[a-b]{4}"], ["-iE", "[a-z]{2}([0-9]{5})?[öß]{2}"], ["-E", "^[A-Z]{5,}"],
         ["-iE", "(error|[x-y]{9})[0-9]*"], ["-E", "([a-b][a-b])\\1"], ["-E", "[r-u]{6}|[^ -~]{4}"]]
LONG_LINE_SEARCHES = [["-oE", '"msg":"([^"\\\\]|\\\\.)*"'], ["-oE", "ERROR|ERROR_[A-Z]+"], ["-cE", "(\\w+ )+[0-9]{9}"],
                      ["--color=always", "-E", ".+ .+ .+"], ["-oE", '(")[a-z ]*\\1']]
RANGES = [["[а-я]"], ["-o", "[à-ü]"], ["[一-龥]"], ["-oi", "[А-П]*"], ["[[=e=]]$"]]


def some_lines(count):
    """The rare words come in stretches, so that some chunks are ASCII and others are not."""
    stock = [" ".join(random.choices(WORDS, k=random.randrange(9))) for _ in range(300)]
    return [f"{random.choice(stock)} {number} {random.choice(RARE_WORDS) if number % 30000 < 300 else ''}"
            if number % 7 else random.choice(stock) for number in range(count)]


def text_of(lines):
    return "".join(f"{line}\n" for line in lines).encode(errors="surrogateescape")


def expression(mark, depth=0):
    """`mark` is what stands before an operator: a backslash in a basic expression, and otherwise nothing."""
    def piece():
        kind = random.random()
        if kind < 0.55:
            special = "\\.[*^$" + ("" if mark else "+?(){}|")
            word = random.choice(WORDS[:-4] + ["ö", "7", " "])
            atom = "".join("\\" * (letter in special) + letter for letter in word)
        elif kind < 0.85 or depth > 0:
            atom = random.choice(CLASSES)
        else:
            atom = f"{mark}({expression(mark, depth + 1)}{mark})"
        interval = f"{mark}{{{random.choice(['2', '1,', ',2', '1,3'])}{mark}}}"
        # Repetitions of repetitions within a repeated group can take seconds.
        count = random.choice([0, 0, 0, 1, 1, 1 if depth == 1 or atom.endswith(")") else 2])
        return atom + "".join(random.choices(["*", mark + "+", mark + "?", interval], k=count))

    def branch():
        ends = [random.choice([edge, *ANCHORS[2:]]) if random.random() < 0.15 else "" for edge in "^$"]
        return ends[0] + "".join(piece() for _ in range(random.randint(1, 3))) + ends[1]

    return f"{mark}|".join(branch() for _ in range(random.choice([1, 1, 2])))


def some_arguments():
    syntax = random.choice(["", "-E", "-F"])
    words = [syntax] * bool(syntax)
    words += [flag for flag, chance in [("-i", .3), ("-v", .2), ("-w", .2), ("-x", .1), ("-c", .2), ("-l", .05),
                                        ("-h", .2), ("-n", .3), ("-q", .03)] if random.random() < chance]
    for flag, values in [("-A", [0, 1, 3]), ("-B", [0, 2, 40000]), ("-C", [1, 5]), ("-m", [1, 5, 9000])]:
        words += [flag, str(random.choice(values))] if random.random() < 0.15 else []
    # GNU grep finds the matches within a line with the C library, which is slow, and wrong for some repeated groups.
    is_simple = syntax == "-F" or random.random() < 0.3
    if is_simple:
        words += random.choice([[], [], ["--color=always"], ["-o"]])
    for _ in range(random.choice([1, 1, 1, 2, 3])):
        if syntax == "-F":
            words += ["-e", random.choice(WORDS[:-4] + ["größe", " 1234 ", "use", "missing"])]
        else:
            words += ["-e", expression("" if syntax else "\\", 2 * is_simple)]
    # GNU grep has faults with -w: it misses some empty matches, and some shorter ones within a line, and with -x too
    # its matches include the newline.
    probe = ["grep", *[syntax] * bool(syntax), "-q", *words[words.index("-e"):]]
    if "-x" in words or (is_simple and syntax != "-F") or subprocess.run(probe, input=b"\n").returncode == 0:
        words = [word for word in words if word != "-w"]
    return words


class Agreement(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.locales = cls.enterClassContext(tempfile.TemporaryDirectory())
        subprocess.run(["localedef", "-i", "en_US", "-f", "UTF-8", f"{cls.locales}/en_US.UTF-8"], check=True)

    def fill(self, walrus):
        """Gives the log its topics, and self.files the same lines."""
        self.files = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.files / "logs").mkdir()
        (self.files / "more").mkdir()
        packed, plain = some_lines(70000), some_lines(5000)
        cut = random.randrange(1, 20000)

        def produce(name, lines, directory="logs"):
            subprocess.run([*map(str, walrus), "produce", f"{directory}/{name}"], input=text_of(lines), check=True)

        produce("packed", packed)
        produce("trimmed", packed[:40000])
        run(*walrus, "compress")
        produce("plain", plain)
        produce("trimmed", plain)
        run(*walrus, "trim", "logs/trimmed", cut)
        run(*walrus, "topic", "create", "logs/empty")
        others = {"long": ['"Ren\udce9","msg":"' + "paid the order " * 300 + '" ERROR_DISK'],
                  "states": ["".join(random.choices("ab", k=3000)) + "c" for _ in range(150)],
                  "wide": ["".join(random.choices("аб", k=100)) + "c" for _ in range(400)]}
        for name, lines in others.items():
            produce(name, lines, "more")
            (self.files / "more" / name).write_bytes(text_of(lines))
        produce("small", plain[:400])
        contents = {"small": plain[:400], "packed": packed, "plain": plain,
                    "trimmed": packed[cut:40000] + plain, "empty": []}
        for name, lines in contents.items():
            (self.files / "logs" / name).write_bytes(text_of(lines))

    def compare(self, walrus, words, topics, locale="C"):
        def outcome(*command):
            done = subprocess.run([*map(str, command)], cwd=self.files, capture_output=True,
                                  env=os.environ | {"LC_ALL": locale,
                                                    "LOCPATH": f"{self.locales}:/usr/lib/locale", "GREP_COLORS": ""})
            self.assertIn(done.returncode, (0, 1), f"{command}: {done.stderr}")
            return [done.returncode, *done.stdout.split(b"\n")]

        files = sorted(f"logs/{name}" for name in os.listdir(self.files / "logs")) if topics == ["logs"] else topics
        wanted, got = outcome("grep", "-a", *words, *files), outcome(*walrus, "grep", *words, *topics)
        for number, lines in enumerate(zip([*wanted, None], [*got, None])):
            self.assertEqual(*lines, f"line {number} of LC_ALL={locale} grep {shlex.join(words + topics)}")

    def compare_at_random(self, walrus, episodes):
        for _ in range(episodes):
            topics = random.choice([["logs/packed"], ["logs/plain"], ["logs/trimmed"], ["logs/plain", "logs/trimmed"],
                                    ["logs"]])
            # In that locale GNU grep is a hundred times slower.
            locale = random.choice(LOCALES) if topics == ["logs/plain"] else "C"
            self.compare(walrus, some_arguments(), topics, locale)

    def test_without_a_daemon(self):
        walrus = [WALRUS, "-D", self.enterContext(tempfile.TemporaryDirectory()) + "/data"]
        self.fill(walrus)
        self.compare_at_random(walrus, EPISODES)
        for words in EDGES:
            for locale in LOCALES:
                self.compare(walrus, words, ["logs/small"], locale)
        self.compare(walrus, ["-w", ""], ["logs/small"])  # in UTF-8, GNU grep finds empty words within characters
        for words in RANGES:
            self.compare(walrus, words, ["logs/small"], "en_US.UTF-8")
        for words in LONG_LINE_SEARCHES:
            self.compare(walrus, words, ["more/long"], "C.UTF-8")
        (self.files / "list").write_text("".join(f" {number} \n{random.randbytes(20).hex()}\n"
                                                 for number in random.sample(range(70000), 3000)))
        self.compare(walrus, ["-nFf", "list"], ["logs/packed"])
        # This has more states than the matcher's table holds.
        self.compare(walrus, ["-cE", "[ab]*a[ab]{20}c"], ["more/states"])
        self.compare(walrus, ["-nE", "а(а|б){11}c"], ["more/wide"], "C.UTF-8")

    @unittest.skipIf(os.environ.get("WALRUS_HAS_NETWORK") == "0", "this build has no walrus serve")
    def test_through_a_daemon(self):
        with Cluster() as cluster:
            server = cluster.prepare_single()
            ways = [[WALRUS, "-D", server.data]]
            if os.environ.get("WALRUS_TEST_CLUSTER"):
                server.flags += ["--cluster-key", cluster.key()]
                ways.append([WALRUS, "-D", url_of(server.port), "--credential", credential(cluster, "reader", "read")])
            server.start()
            self.fill(ways[0])
            for walrus in ways:
                self.compare_at_random(walrus, EPISODES // 5)


if __name__ == "__main__":
    run_tests()
