#!/usr/bin/env python3
"""Checks that each change of tests/controls/broken.py still fits the sources: its text stands there once, and the test
functions that must notice it exist. The texts of tests/simulation/planted.py must fit too.

test_controls.py ROOT           checks the tree
test_controls.py ROOT --self    spoils each of them in turn, which must be noticed
"""
import pathlib
import re
import sys


def misfits(root, entry):
    found = []
    count = (root / entry['file']).read_text().count(entry['old'])
    if count != 1:
        found.append(f"{entry['name']}: its text stands {count} times in {entry['file']}")
    if 'fuzzer' in entry and not (root / 'tests/fuzz/corpus' / entry['fuzzer']).is_dir():
        found.append(f"{entry['name']}: nothing was kept for the fuzzer {entry['fuzzer']}")
    if not entry.get('noticed_by') and 'explorer' not in entry and 'fuzzer' not in entry:
        found.append(f"{entry['name']}: nobody is to notice it")
    for test in entry.get('noticed_by', []):
        program, function = test.split('.')
        source = next(root.glob(f'tests/engine/*/test_{program}.c')).read_text()
        if not re.search(rf'^static void {function}\(', source, re.M):
            found.append(f"{entry['name']}: {test} is not there")
    return found


def planted_misfits(root, bugs):
    return [f'{name}: its text stands {count} times in {file}' for name, (file, _, text, _) in bugs.items()
            if (count := (root / 'network/cluster' / file).read_text().count(text)) != 1]


def spoilt(entry):
    """The entry with a text that is nowhere, one that is in many places, and a test that is not there."""
    yield {**entry, 'old': entry['old'] + 'no such text'}
    yield {**entry, 'old': ';\n'}
    yield {**entry, 'noticed_by': [(entry.get('noticed_by') or ['journal.a_blot_stays'])[0] + '_not']}


def main():
    root = pathlib.Path(sys.argv[1])
    sys.path.insert(0, str(root / 'tests/controls'))
    sys.path.insert(0, str(root / 'tests/simulation'))
    sys.dont_write_bytecode = True
    from broken import BROKEN
    from planted import BUGS
    if '--self' in sys.argv[2:]:
        found = [f"{entry['name']}: spoilt, and nobody noticed" for entry in BROKEN
                 for other in spoilt(entry) if not misfits(root, other)]
    else:
        found = [line for entry in BROKEN for line in misfits(root, entry)] + planted_misfits(root, BUGS)
    print('\n'.join(found) or 'ok')
    return 1 if found or not BROKEN else 0


sys.exit(main())
