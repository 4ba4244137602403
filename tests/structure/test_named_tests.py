#!/usr/bin/env python3
"""Checks that the tests, planted bugs and scripts that docs/internals/bugs-of-others.md names are there.

test_named_tests.py ROOT           checks the tree
test_named_tests.py ROOT --self    renames each of them in turn, which must be noticed
"""
import pathlib
import re
import sys

PAGE = 'docs/internals/bugs-of-others.md'


def names_of(text):
    """(kind, file or None, name) of all that the page names."""
    found = []
    for row in re.findall(r'^\|.*\|$', text, re.M)[2:]:
        for part in row.split('|')[3].split(';'):
            part = part.strip()
            if match := re.match(r'(test_\w+\.c): (.*)$', part):
                found += [('function', match[1], name.strip()) for name in match[2].split(',')]
            elif match := re.match(r'(explorer|power cuts) (.*)$', part):
                found += [(match[1], None, name) for name in re.findall(r'`([\w-]+)`', match[2])]
            elif match := re.match(r'(\w+\.pml)(?: `(\w+)`)?$', part):
                found.append(('model', match[1], match[2] or 'BUG_'))
            elif re.match(r'tests/[\w/]+\.(sh|py)$', part):
                found.append(('script', None, part))
            elif not part.startswith("the explorer's second cut"):
                found.append(('unknown', None, part))
    return found


def read(root, path):
    file = root / path
    return file.read_text() if file.is_file() else ''


def is_there(root, kind, file, name):
    if kind == 'function':
        return re.search(rf'^static void {name}\(', ''.join(read(root, path) for path in root.glob(f'tests/engine/*/{file}')), re.M) is not None
    if kind == 'explorer':
        return f"'{name}'" in read(root, 'tests/crash/meson.build') and \
            f'"{name}"' in read(root, 'tests/crash/crash_explorer.c')
    if kind == 'power cuts':
        return f"'{name}'" in read(root, 'tests/crash/meson.build') and f'"{name}"' in read(root, 'tests/crash/cut_break.c')
    if kind == 'model':
        return name in read(root, f'tests/model/{file}')
    return kind == 'script' and (root / name).is_file()


def missing(root, text):
    return [named for named in names_of(text) if not is_there(root, *named)]


def main():
    root = pathlib.Path(sys.argv[1])
    text = (root / PAGE).read_text()
    if sys.argv[2:] != ['--self']:
        found = missing(root, text)
        print('\n'.join(f'{PAGE}: {kind} {file or ""} {name} is not there' for kind, file, name in found) or 'ok')
        return 1 if found else 0
    names = names_of(text)
    unnoticed = [named for named in names if is_there(root, named[0], named[1], 'no_such_' + named[2])]
    print(f'{len(names)} names', unnoticed)
    return 0 if len(names) > 25 and not unnoticed else 1


sys.exit(main())
