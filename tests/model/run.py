#!/usr/bin/env python3
"""run.py [--long] SPIN CC - checks the models in Promela of this directory: none has an error, and each finds every one of
its planted bugs (the places marked BUG_... in it). Exits 1 otherwise. --long takes larger instances: minutes, and some GiB
of memory. Exits 77 where SPIN is not installed."""
import argparse
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

# For each model: the instances that must be free of errors (short, long), and in which one its bugs must be found.
MODELS = {
    'group_commit': {
        'short': ['-DWRITERS=2 -DROUNDS=2', '-DWRITERS=2 -DWITH_CLOSER'],
        'long': ['-DWRITERS=3 -DROUNDS=1', '-DWRITERS=2 -DROUNDS=2 -DWITH_CLOSER'],
        'bugs': '-DWRITERS=2 -DROUNDS=2',
    },
    'cluster': {'short': ['-DFAULTS=1'], 'long': ['-DFAULTS=3'], 'bugs': '-DFAULTS=2'},
    'journal': {'short': ['-DFRAMES=1'], 'long': ['-DFRAMES=1', '-DFRAMES=2'], 'bugs': '-DFRAMES=1'},
    'blot': {'short': ['-DENTRIES=2'], 'long': ['-DENTRIES=3'], 'bugs': '-DENTRIES=2'},
    'checkpoint_ahead': {'short': ['-DREADS=3'], 'long': ['-DREADS=4'], 'bugs': '-DREADS=4'},
    'reserve': {'short': ['-DREADS=4'], 'long': ['-DREADS=6'], 'bugs': '-DREADS=4'},
    'ack_commit': {'short': ['-DWORKERS=3'], 'long': ['-DWORKERS=4'], 'bugs': '-DWORKERS=2'},
    'retention': {'short': ['-DMOVES=2'], 'long': ['-DMOVES=3'], 'bugs': '-DMOVES=2'},
    'shard_moves': {'short': ['-DLAYOUTS=3'], 'long': ['-DCRASHES=2', '-DCOPIES=3 -DLAYOUTS=4'], 'bugs': ''},
    'shard_names': {
        'short': ['-DCREATORS=1', '-DJANITORS=1 -DCHANGES=1'],
        'long': ['-DCHANGES=1', '-DJANITORS=1'],
        'bugs': '-DCHANGES=1',
    },
    'shared_batch': {'short': [''], 'long': [''], 'bugs': ''},
}


def check(spin, compiler, model, options, memory_mib):
    """The number of states, and what was found wrong or None."""
    with tempfile.TemporaryDirectory() as directory:
        def call(*command):
            done = subprocess.run(command, cwd=directory, capture_output=True, text=True)
            if done.returncode != 0:
                sys.exit(f'{" ".join(command)}:\n{done.stdout}{done.stderr}')
            return done.stdout
        call(spin, '-a', *options.split(), str(model))
        call(compiler, '-O1', '-w', '-DSAFETY', '-DCOLLAPSE', f'-DMEMLIM={memory_mib}', '-o', 'pan', 'pan.c')
        output = call('./pan', '-m1000000')
    states = re.search(r'^ *([0-9.e+]+) states, stored', output, re.M)
    errors = re.search(r'errors: (\d+)', output)
    wrong = re.search(r'^pan:1: (.*)$', output, re.M)
    if not states or not errors or re.search('max search depth too small|out of memory|reached -DMEMLIM', output):
        sys.exit(f'{model.name} {options}: not searched to the end:\n{output}')
    assert (wrong is not None) == (errors[1] != '0'), output
    return int(float(states[1])), wrong and wrong[1]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--long', action='store_true')
    parser.add_argument('spin')
    parser.add_argument('compiler')
    arguments = parser.parse_args()
    if not shutil.which(arguments.spin):
        print(f'skipped: {arguments.spin} is not installed')
        return 77
    here = pathlib.Path(__file__).resolve().parent
    failures = 0
    memory_mib = 6144 if arguments.long else 2048

    def report(model, options, good, text):
        nonlocal failures
        failures += not good
        print(f'{"ok  " if good else "FAIL"} {model.name} {options}: {text}', flush=True)

    for name, wanted in MODELS.items():
        model = here / f'{name}.pml'
        for options in wanted['long' if arguments.long else 'short']:
            states, wrong = check(arguments.spin, arguments.compiler, model, options, memory_mib)
            report(model, options, not wrong, f'{states:,} states, {wrong or "no error"}')
        bugs = sorted(set(re.findall(r'\bBUG_\w+', model.read_text())))
        assert bugs, model
        for bug in bugs:
            options = f'{wanted["bugs"]} -D{bug}'.strip()
            states, wrong = check(arguments.spin, arguments.compiler, model, options, memory_mib)
            report(model, options, bool(wrong), f'found: {wrong}' if wrong else f'not found in {states:,} states')
    return 1 if failures else 0


if __name__ == '__main__':
    sys.exit(main())
