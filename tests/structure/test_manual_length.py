#!/usr/bin/env python3
"""Checks that the manual stays short enough to read. It counts like `wc -w docs/*.md`.

test_manual_length.py ROOT
"""
import pathlib
import sys

WORDS_MAX = 29000


def main():
    pages = list(pathlib.Path(sys.argv[1]).glob('docs/*.md'))
    words = sum(len(page.read_bytes().split()) for page in pages)
    print(f'{len(pages)} pages have {words} words; the limit is {WORDS_MAX}')
    return 0 if 0 < words <= WORDS_MAX else 1


sys.exit(main())
