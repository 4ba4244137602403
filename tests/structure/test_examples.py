#!/usr/bin/env python3
"""Checks that a test runs each shell example of the README and the user pages, unless the example says what it needs.

test_examples.py ROOT           checks the tree
test_examples.py ROOT --self    plants examples that nothing would run, each of which must be noticed
"""
import pathlib
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'docs'))
from blocks import NEEDS, blocks_of  # noqa: E402

OTHER_LANGUAGES = ('text', 'ini', 'yaml', 'json', 'c', 'meson')
COMMAND = re.compile(r'^(\w*\$ |(walrus|walrusfs|walrus-cli|systemctl|kcat|mkdir|echo) )', re.M)
# Pages whose examples need more than pages.py offers, and the tests that run them.
OWN_TESTS = {'docs/embedding.md': 'tests/library/install.sh', 'docs/guide-hub.md': 'tests/docs/meson.build'}


def tested_pages(root):
    listed = re.findall(r"^  '([\w/-]+)': \d+,$", (root / 'tests/docs/meson.build').read_text(), re.M)
    others = {page for page, test in OWN_TESTS.items() if page in (root / test).read_text()}
    return {f'{page}.md' for page in listed} | others


def faults(text, tested):
    for block in blocks_of(text):
        if block.runs and block.text.startswith('# Needs'):
            yield f'{block.heading}: an example can need only {", ".join(NEEDS)}'
        elif (block.runs or block.language == 'console') and not tested:
            yield f'{block.heading}: nothing runs this example; add the page to tests/docs/meson.build'
        elif block.language not in ('sh', 'console', *OTHER_LANGUAGES):
            yield f'{block.heading}: a block must name its language: sh, console, {", ".join(OTHER_LANGUAGES)}'
        elif block.language == 'text' and COMMAND.search(block.text):
            yield f'{block.heading}: commands belong in a block of the language sh or console'


def self_test():
    plants = (('```\nls\n```', True), ('```bash\nls\n```', True), ('```sh\nls\n```', False),
              ('1. A step:\n   ```sh\n   ls\n   ```', False), ('```sh\n# Needs luck.\nls\n```', True),
              ('```console\n$ ls\n```', False), ('```text\n$ ls\n```', True), ('```text\nwalrus stat\n```', True))
    found = [f'{text!r} was not noticed' for text, tested in plants if not any(faults(text, tested))]
    return found + list(faults('```sh\n# Needs systemd.\nls\n```', False))


def main():
    root = pathlib.Path(sys.argv[1])
    pages = [root / 'README.md', *sorted(root.glob('docs/*.md'))]
    if sys.argv[2:] == ['--self']:
        found = self_test()
    else:
        tested, found = tested_pages(root), []
        for page in pages:
            name = str(page.relative_to(root))
            found += [f'{name}: {fault}' for fault in faults(page.read_text(), name in tested)]
    print('\n'.join(found) or f'ok: {len(pages)} pages')
    return 1 if found else 0


sys.exit(main())
