#!/usr/bin/env python3
"""The C of the pages is C: every block of C code in them is compiled.

test_pages.py CC HEADER_DIR PAGE...

A block that has a main() or includes something is a file; any other is the inside of a function in which `log`, `topic`,
`cursor`, `options`, `error` and a few more are declared, as PREAMBLE says.
"""
import pathlib
import re
import subprocess
import sys

INCLUDES = """
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <walrus/walrus.h>
#include <walrus/walrus_backup.h>
#include <walrus/walrus_inspect.h>
#include <walrus/walrus_compress.h>
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_once.h>
#include <walrus/walrus_undo.h>
"""

PREAMBLE = """
struct walrus_options options; struct walrus_error error; struct walrus_log *log = NULL;
struct walrus_topic *topic = NULL, *other = NULL; struct walrus_cursor *cursor = NULL; struct walrus_watch *watch = NULL;
struct walrus_entries entries = {0}; struct walrus_position position = {0}; struct walrus_read_limits limits = {0};
struct walrus_receipt receipt; struct walrus_topic_info info; const void *data = ""; size_t length = 0;
(void)options; (void)error; (void)log; (void)topic; (void)other; (void)cursor; (void)watch; (void)entries; (void)position;
(void)limits; (void)receipt; (void)info; (void)data; (void)length;
"""

WARNINGS = ["-std=gnu23", "-Wall", "-Wextra", "-Werror", "-Wno-unused-variable", "-Wno-unused-function"]


def blocks(page):
    if page.suffix == ".scd":  # a manual page, with nothing but C among its examples
        return re.findall(r"^```\n(.*?)^```", page.read_text().partition("# EXAMPLES")[2], re.M | re.S)
    return re.findall(r"^```c\n(.*?)^```", page.read_text(), re.M | re.S)


def compile_text(compiler, header_dir, text):
    return subprocess.run([compiler, *WARNINGS, f"-I{header_dir}", "-fsyntax-only", "-x", "c", "-"], input=text, text=True,
                          capture_output=True)


def check_page(compiler, header_dir, page):
    found = []
    for number, block in enumerate(blocks(page), 1):
        whole = "#include" in block or "main(" in block
        # In a block of code, a line of dots stands for what is the reader's.
        text = block if whole else INCLUDES + "int snippet(void);\nint snippet(void)\n{\n" + PREAMBLE + block + "\nreturn 0;\n}\n"
        run = compile_text(compiler, header_dir, text)
        if run.returncode != 0:
            found.append(f"{page.name}, block {number}:\n{block}\n{run.stderr}")
    return found if blocks(page) else [f"{page.name} has no C"]


def main():
    compiler, header_dir, *pages = sys.argv[1:]
    found = []
    for page in pages:
        found += check_page(compiler, header_dir, pathlib.Path(page))
    print("\n".join(found) or "ok")
    return 1 if found else 0


sys.exit(main())
