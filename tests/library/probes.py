#!/usr/bin/env python3
"""The probes (USDT) are where docs/internals/tracing.md says that they are, and the scripts of tools/trace use them as they are.

probes.py READELF PAGE SCRIPT_DIR FILE...       each FILE: a library or program with the probes in it
probes.py --self READELF PAGE SCRIPT_DIR FILE   the same with a probe renamed on the page, and in a script: must be found
probes.py --bpftrace READELF PAGE SCRIPT_DIR FILE...   bpftrace -d checks and compiles the scripts, and attaches nothing
"""
import os
import pathlib
import re
import shutil
import subprocess
import sys

ROW = re.compile(r"^\| `(\w+)\(([^)]*)\)` \|", re.M)
USED = re.compile(r"usdt:\$1:walrus:(\w+)")


def on_the_page(text):
    """name -> how many arguments"""
    return {name: len(arguments.split(",")) for name, arguments in ROW.findall(text)}


def in_the_file(readelf, path):
    """The same from the notes; a probe may stand in several places, always with as many arguments."""
    printed = subprocess.run([readelf, "-n", "-W", path], capture_output=True, text=True, check=True).stdout
    found, problems = {}, []
    for name, arguments in re.findall(r"Provider: walrus\s+Name: (\w+)\s.*?Arguments: ([^\n]*)", printed, re.S):
        count = len(arguments.split())
        if found.setdefault(name, count) != count:
            problems.append(f"{path}: {name} has {found[name]} and {count} arguments")
    return found, problems


def compare(page, path, found):
    problems = [f"{path}: {name} is on the page and not in the file" for name in page.keys() - found.keys()]
    problems += [f"{path}: {name} is in the file and not on the page" for name in found.keys() - page.keys()]
    problems += [f"{path}: {name} has {found[name]} arguments, {page[name]} on the page"
                 for name in page.keys() & found.keys() if page[name] != found[name]]
    return problems


def check_script(page, name, text):
    used = set(USED.findall(text))
    return [f"{name}: uses {probe}, which is not on the page" for probe in used - page.keys()] or (
        [] if used else [f"{name}: uses no probe"])


def compile_script(script, path):
    done = subprocess.run(["bpftrace", "-d", str(script), str(path)], capture_output=True, text=True)
    return [] if done.returncode == 0 else [f"{script.name}: bpftrace -d ends with {done.returncode}\n{done.stderr}"]


def check(readelf, page, scripts, paths):
    problems = []
    for path in paths:
        found, odd = in_the_file(readelf, path)
        problems += odd + compare(page, path, found)
    for script in scripts:
        problems += check_script(page, script.name, script.read_text())
    return problems


def self_test(readelf, page, scripts, paths):
    renamed = {("append_start" if name == "append_begin" else name): count for name, count in page.items()}
    fewer = dict(page, sync_end=page["sync_end"] - 1)
    wrong = [("a probe renamed on the page", check(readelf, renamed, [], paths)),
             ("an argument too few on the page", check(readelf, fewer, [], paths)),
             ("a script with an unknown probe", check_script(page, "x", "usdt:$1:walrus:sync_ends { }"))]
    return [f"not found: {what}" for what, problems in wrong if not problems]


def main():
    arguments = sys.argv[1:]
    option = arguments.pop(0) if arguments[0].startswith("--") else None
    readelf, page_path, script_dir, *paths = arguments
    page = on_the_page(pathlib.Path(page_path).read_text())
    scripts = sorted(pathlib.Path(script_dir).glob("*.bt"))
    if option == "--bpftrace":
        if not shutil.which("bpftrace") or os.geteuid() != 0:
            print("skipped: needs bpftrace and root", file=sys.stderr)
            return 77
        problems = [problem for script in scripts for problem in compile_script(script, paths[0])]
    elif option == "--self":
        problems = self_test(readelf, page, scripts, paths)
    else:
        problems = check(readelf, page, scripts, paths)
        if len(scripts) < 2:
            problems.append(f"{len(scripts)} scripts")
        print(f"{len(page)} probes, {len(scripts)} scripts")
    print("\n".join(problems), file=sys.stderr)
    return bool(problems)


sys.exit(main())
