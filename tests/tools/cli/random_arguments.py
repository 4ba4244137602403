#!/usr/bin/env python3
"""Hands the subcommands options and arguments at random, most of them nearly right.

random_arguments.py            WALRUS: the binary; WALRUS_TEST_SEED: else another one each time; WALRUS_TEST_RUNS
random_arguments.py --self     with faults planted in one of the subcommands, each of which must be noticed

Whatever they are: the process is not ended by a signal, a sanitizer has nothing to say, the exit code is one that `walrus help` lists,
who is asked to stop does, and nothing is written beside the log that was given. Commands that mount, serve, restart, back up or
manage clusters act outside the log by design, so they are left out, and so are benchmarks.
"""
import os
import pathlib
import random
import re
import signal
import subprocess
import sys
import tempfile

WALRUS = os.environ['WALRUS']
RUNS = int(os.environ.get('WALRUS_TEST_RUNS', 200))
# A list of what is safe, so that a new command is not run with random paths and hosts by accident.
TRIED = ('topic', 'produce', 'cat', 'tail', 'consume', 'peek', 'group', 'cursor', 'batch', 'trim', 'import', 'check', 'dump', 'stat', 'top',
         'metrics', 'completion', 'version', 'help')
EVERYWHERE = ('data-dir', 'json', 'key')
ASKED_TO_STOP_S = 0.4  # no test of time: who works longer is just asked to stop
HANGS_S = 60

NUMBERS = [b'1', b'7', b'0', b'-1', b'18446744073709551615', b'18446744073709551616', b'1e9', b'0x10', b'1.5', b' 1', b'']
TIMES = [b'1ms', b'100ms', b'0.01', b'0', b'1d', b'99999999999d', b'-1s', b's', b'']
NAMES = [b't', b'a/b', b'a', b'new', b'a/new', b'', b'.', b'..', b'../t', b'/t', b't/', b'a//b', b'a/../t', b'.walrus', b'%s%n%n', b'x' * 255,
         b'x' * 5000, b'a/' * 100 + b'b', b'\xff\xfe', b't\n', b'@t', b'*', b'-', b'--']
VALUES = {
    'BYTE': [b'\\n', b'\\0', b'\\x41', b'\\x4', b'\\xzz', b'\\', b'ab', b''],
    'CMD': [b'true', b'false', b'cat', b'exit 3', b'kill $$', b''],
    'DIR': [b'../log', b'../log', b'../other', b'../log/t', b'../log/catalog', b'../' + b'x' * 300],
    'FILE': [b'lines', b'batch', b'none', b'.', b'-', b''],
    'FMT': [b'%t %o %s\\n', b'%', b'%q', b'\\', b'%S%T%R%%', b'\\x', b'%s' * 500, b''],
    'KEY': [b'k', b'..', b'../../beside', b'/', b'', b'a/b', b'x' * 300],
    'DATE': [b'now', b'+1h', b'-1h', b'tomorrow 09:00', b'today 25:00', b'2026-12-21 local', b'09:30', b'+'],
    'OFFSET': [b'start', b'end', b'stored', b'+1', b'-1', b'-1h', b'@0', b'@1e9', b'2026-12-21', b'2026-99-99', b'3', b'-', b'@'],
    'POLICY': [b'each', b'none', b'every:10ms', b'every:0', b'every:', b'log', b'Each'],
    'HOW': [b'strict', b'at-least-once:2', b'at-least-once:0', b'at-least-once', b'log'],
    'WHICH': [b'all', b'consumed', b'bytes:1G', b'bytes:0', b'age:7d', b'age:', b'log'],
    'NUMBER': NUMBERS, 'N': NUMBERS, 'TIME': TIMES, 'S': TIMES,
}
ANYTHING = sorted({value for values in [NAMES, *VALUES.values()] for value in values})


def asked(*arguments):
    return subprocess.run([WALRUS, *arguments], capture_output=True, text=True, check=True).stdout


def read_help():
    """Each subcommand: its options with the names of their values, and its arguments; and the exit codes that are documented."""
    text = asked('help')
    commands = {}
    for name in re.findall(r'^  ([a-z]+(?: [a-z]+)?)  +\S', text, re.M):
        if name.split()[0] in TRIED:
            page = asked(*name.split(), '--help')
            options = re.findall(r'^ +(?:-(\w), )?--([\w-]+)(?:\[?=([^\s\]]+))?', page, re.M)
            arguments = re.findall(r'(\[?)([A-Z]+)', re.match(r'Usage: .*?\[OPTION\.\.\.\](.*)', page)[1])
            commands[name] = [one for one in options if one[1] not in ('help', 'usage')] or [('', 'help', '')], arguments
    codes = re.search(r'Exit codes: (.*)\.$', text, re.S)[1]
    return commands, {int(code) for code in re.findall(r'(?:^|,)\s*(\d+) ', codes)}


def value_for(chance, kind):
    if chance.random() < 0.1 and kind != 'DIR':  # a log elsewhere is no finding
        return chance.choice(ANYTHING)
    if '|' in kind:
        return chance.choice(kind.split('|')).encode()
    values = VALUES.get(re.split(r'[,:\[]', kind)[0], NAMES)
    return chance.choice(values[:2] if chance.random() < 0.6 else values)


def option(chance, options):
    everywhere = [one for one in options if one[1] in EVERYWHERE]
    own = [one for one in options if one not in everywhere]
    letter, name, kind = chance.choice(own if own and chance.random() < 0.9 else options)
    if name == 'data-dir':
        return [b'--data-dir=' + value_for(chance, kind)]
    if chance.random() < 0.05:
        return [b'--' + name.encode()[:chance.randrange(len(name))] + chance.choice([b'', b'=', b'=x'])]
    value = value_for(chance, kind) if kind else b''
    if letter and chance.random() < 0.5:
        return [b'-' + letter.encode(), value] if kind else [b'-' + letter.encode()]
    return [b'--' + name.encode() + (b'=' + value if kind else b'')]


def make_line(chance, name, options, arguments):
    words = [part for _ in range(chance.choice([0, 1, 1, 2, 3])) for part in option(chance, options)]
    kinds = [kind for optional, kind in arguments if not optional or chance.random() < 0.5]
    if chance.random() < 0.15:
        kinds = [chance.choice(['TOPIC', 'FILE', 'N']) for _ in range(chance.randrange(4))]
    for kind in kinds:
        words.insert(chance.randrange(len(words) + 1) if chance.random() < 0.2 else len(words),
                     value_for(chance, kind))
    return [word.encode() for word in name.split()] + words


def look(directory):
    return {path: (path.lstat().st_mode, path.read_bytes() if path.is_file() else None)
            for path in directory.rglob('*') if directory / 'log' not in [path, *path.parents] and directory / 'other' not in [path, *path.parents]}


def run(program, line, here, standard_input):
    """The exit code, and what was said on standard error."""
    environment = {**os.environ, 'WALRUS_DATA_DIR': '../log', 'HOME': str(here), 'TMPDIR': str(here)}
    with open(here / standard_input, 'rb') as lines, subprocess.Popen(
            [*program, *line], cwd=here, env=environment, stdin=lines, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        try:
            return process.communicate(timeout=ASKED_TO_STOP_S)[1], process.returncode
        except subprocess.TimeoutExpired:
            process.terminate()
        try:
            said = process.communicate(timeout=HANGS_S)[1]
        except subprocess.TimeoutExpired:
            process.kill()
            return b'', 'none: it does not stop when it is asked to'
        return said, 0 if process.returncode in (-signal.SIGTERM, 128 + signal.SIGTERM) else process.returncode


def find(program, seed, commands, codes):
    """What is wrong first, or ''."""
    chance = random.Random(seed)
    with tempfile.TemporaryDirectory() as name:
        base = pathlib.Path(name)
        here = base / 'here'
        here.mkdir()
        (here / 'lines').write_bytes(b'one\ntwo\n\nfour')
        (here / 'batch').write_bytes(b't\tone\na/b =3\n1\n2\nCOMMIT\n')
        for topic in 't', 'a/b':
            run([WALRUS], ['produce', topic], here, 'lines')
        before = look(base)
        # The commands take turns, so that no seed leaves one out.
        turns = [name for _ in range(0, RUNS, len(commands)) for name in chance.sample(sorted(commands), len(commands))]
        for number, command in enumerate(turns[:RUNS]):
            line = make_line(chance, command, *commands[command])
            said, code = run(program, line, here, chance.choice(['lines', 'batch']))
            wrong = (f'exit code {code}' if code not in codes else
                     'a sanitizer reports' if re.search(rb'Sanitizer|runtime error:', said) else
                     'something was written beside the log' if look(base) != before else '')
            if wrong:
                return f'{wrong}: line {number}: {line}\n{said.decode(errors="replace")[:2000]}'
    return ''


FAULTS = ['exit 3', 'kill -SEGV $$', 'echo "ERROR: AddressSanitizer: planted" >&2; exit 1', 'echo x >>lines', 'mkdir -p ../beside']


def main():
    seed = int(os.environ.get('WALRUS_TEST_SEED') or random.SystemRandom().randrange(1 << 48))
    print(f'WALRUS_TEST_SEED={seed}', flush=True)
    commands, codes = read_help()
    assert len(commands) > 20 and {0, 1, 64, 124} <= codes, (commands, codes)
    if '--self' not in sys.argv:
        finding = find([WALRUS], seed, commands, codes)
        print(finding or f'{RUNS} lines, {len(commands)} subcommands')
        return 1 if finding else 0
    missed = []
    for fault in FAULTS:
        with tempfile.NamedTemporaryFile('w', suffix='.sh') as planted:
            planted.write(f'case $1 in cat) {fault};; *) exec "$WALRUS" "$@";; esac\n')
            planted.flush()
            if not find(['sh', planted.name], seed, commands, codes):
                missed.append(fault)
    print(f'planted, and nobody noticed: {missed}' if missed else 'ok')
    return 1 if missed else 0


sys.exit(main())
