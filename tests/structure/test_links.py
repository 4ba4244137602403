#!/usr/bin/env python3
"""Checks that what the pages refer to is there: files, pictures, and headings of pages.

test_links.py ROOT           checks the tree
test_links.py ROOT --self    plants references to nothing, each of which must be noticed
"""
import pathlib
import re
import sys

PAGES = ('*.md', 'docs/**/*.md', 'examples/**/*.md')


def without_code(text):
    text = re.sub(r'^```.*?^```$', '', text, flags=re.M | re.S)
    return re.sub(r'`[^`\n]*`', lambda code: re.sub(r'[][]', ' ', code[0]), text)


def anchors(text):
    """The headings of a page as a browser finds them."""
    headings = re.findall(r'^#+ (.*)$', re.sub(r'^```.*?^```$', '', text, flags=re.M | re.S), re.M)
    return {re.sub(r'[^\w\- ]', '', heading.strip().lower()).replace(' ', '-') for heading in headings}


def broken(page, text):
    """What the text of a page refers to and is not there."""
    found = []
    for target in re.findall(r'\]\(([^)\s]+)[^)]*\)', without_code(text)):
        path, _, heading = target.partition('#')
        if re.match(r'[a-z]+:', path):
            continue
        file = page.parent / path if path else page
        if not file.exists():
            found.append(f'there is no {target}')
        elif heading and heading not in anchors(text if file == page else file.read_text()):
            found.append(f'no heading for {target}')
    return found


def self_test(page):
    text, found = page.read_text(), []
    plants = ('![a picture](docs/pictures/planted.svg)', '[a page](docs/planted.md)', '[a heading](docs/files.md#planted)', '[here](#planted)')
    for plant in plants:
        if len(broken(page, f'{text}\n{plant}\n')) != len(broken(page, text)) + 1:
            found.append(f'{plant} was not noticed')
    return found


def main():
    root = pathlib.Path(sys.argv[1])
    pages = sorted({page for pattern in PAGES for page in root.glob(pattern)})
    if sys.argv[2:] == ['--self']:
        found = self_test(root / 'README.md')
    else:
        found = [f'{page.relative_to(root)}: {entry}' for page in pages for entry in broken(page, page.read_text())]
        found += [] if len(pages) > 20 else [f'only {len(pages)} pages were found']
    print('\n'.join(found) or f'ok: {len(pages)} pages')
    return 1 if found else 0


sys.exit(main())
