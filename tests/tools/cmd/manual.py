#!/usr/bin/env python3
"""The manual pages: each command stands in one of them, their examples run, and mandoc has nothing to say about the made ones.

manual.py TEMPLATES [PAGE]...     WALRUS and WALRUSFS (for pages with a mount) are the programs
manual.py --mandoc PAGE...        only the check by mandoc
"""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

# scdoc itself writes these, in every page.
OF_SCDOC = re.compile(r"skipping paragraph macro: PP (empty|after S[HS])")


def commands(walrus):
    listing = subprocess.run([walrus, "help"], capture_output=True, text=True, check=True).stdout
    return re.findall(r"^  (\S+(?: \S+)?)  ", listing, re.M)


def check_coverage(walrus, templates):
    told = [name for page in templates for name in re.findall(r"^@command (.+)@$", page.read_text(), re.M)]
    there = commands(walrus)
    found = [f"`walrus {name}` stands in no manual page" for name in there if name not in told]
    found += [f"`walrus {name}` stands in {told.count(name)} manual pages" for name in set(told) if told.count(name) > 1]
    return found + [f"there is no `walrus {name}`" for name in told if name not in there]


def check_functions(headers, pages):
    """Each function of the public headers stands in the NAME and in the SYNOPSIS of exactly one page, there as it is declared."""
    declared = {}
    for header in sorted(headers.glob("*.h")):
        if "visibility push(hidden)" in header.read_text():  # it is not installed
            continue
        text = re.sub(r"/\*.*?\*/", "", header.read_text(), flags=re.S)
        for prototype, name in re.findall(r"^((?:enum|const|void|bool|uint32_t|uint64_t|int|struct)[\w *]*?(walrus_\w+)\([^;{]*\);)", text, re.M):
            declared[name] = "".join(prototype.split())
    named, shown, found = [], {}, []
    for page in pages:
        text = page.read_text().replace("\\", "").replace("&", "")
        name_section = text.partition(".SH NAME")[2].partition(".SH")[0]
        named += re.findall(r"\bwalrus_\w+", name_section.replace("\n", " ").partition(" - ")[0])
        synopsis = "".join(text.partition(".SH SYNOPSIS")[2].partition(".SH")[0].split())
        shown.update({name: page.name for name, prototype in declared.items() if prototype in synopsis})
    found += [f"{name}() stands in the NAME of {named.count(name)} pages" for name in declared if named.count(name) != 1]
    found += [f"{name}() is named in a page and not declared" for name in named if name not in declared]
    found += [f"no page has {name}() in its SYNOPSIS as it is declared" for name in declared if name not in shown]
    return found if len(declared) > 50 else found + [f"only {len(declared)} functions were found in the headers"]


def check_options(walrusfs, page):
    text = subprocess.run([walrusfs, "--help"], capture_output=True, text=True).stdout
    keys = re.findall(r"^    -o (\w+)", text, re.M)
    told = page.read_text().replace("\\_", "_")
    found = [] if len(keys) > 10 else [f"walrusfs --help has {len(keys)} options only"]
    return found + [f"{page.name} does not tell of -o {key}" for key in keys if not re.search(rf"\*(-o )?{key}\*", told)]


def examples(page):
    """The commands of the section EXAMPLES, one script."""
    section = page.read_text().partition("# EXAMPLES")[2].partition("\n# ")[0]
    return re.findall(r"^\$ (.*)$", section, re.M)


def run_examples(page, programs, folder):
    lines = examples(page)
    if "mnt" in " ".join(lines) and not ("walrusfs" in programs and os.access("/dev/fuse", os.W_OK)):
        print(f"skipped: {page.name}: no mount here, so its examples were not run", file=sys.stderr)
        return []
    clustered = "cluster up" in " ".join(lines)
    if (clustered or "credential" in " ".join(lines)) and "WALRUS_TEST_CLUSTER" not in os.environ:
        print(f"skipped: {page.name}: built without clusters, so its examples were not run", file=sys.stderr)
        return []
    bin_dir = pathlib.Path(folder, "bin")
    bin_dir.mkdir()
    for name, program in programs.items():
        (bin_dir / name).symlink_to(program)
    environment = {name: value for name, value in os.environ.items() if not re.match("WALRUS(?!_COMPRESS_DELAY$)", name)}
    environment.update(PATH=f"{bin_dir}:{environment['PATH']}", TMPDIR=folder)
    script = "set -eu -o pipefail\n" + "".join(f"shown={number}; {line}\n" for number, line in enumerate(lines))
    try:
        run = subprocess.run(["bash", "-c", "trap 'echo failed at line $shown >&2' ERR\n" + script], cwd=folder, env=environment,
                             capture_output=True, text=True, timeout=150)
    finally:
        if clustered:
            subprocess.run([programs["walrus"], "cluster", "down", "demo"], cwd=folder, capture_output=True)
        subprocess.run(["fusermount3", "-u", "-z", "-q", os.path.join(folder, "mnt")], stderr=subprocess.DEVNULL)
        for lock in pathlib.Path(folder).glob("*/lock"):  # an unmount returns while the daemon still writes its last files
            subprocess.run(["flock", "--wait", "60", lock, "true"], check=True)
    return [f"{page.name}: the examples ended with {run.returncode}: {run.stderr}"] if run.returncode != 0 else []


def lint(page):
    run = subprocess.run(["mandoc", "-T", "lint", "-W", "warning", page], capture_output=True, text=True)
    return [line for line in run.stdout.splitlines() + run.stderr.splitlines() if not OF_SCDOC.search(line)]


def lint_all(pages):
    if not shutil.which("mandoc"):
        print("skipped: no mandoc", file=sys.stderr)
        return 77
    found = [line for page in pages for line in lint(page)]
    print("\n".join(found) or "ok")
    return 1 if found else 0


def main():
    if sys.argv[1] == "--mandoc":
        return lint_all(sys.argv[2:])
    templates = sorted(pathlib.Path(sys.argv[1]).glob("*.scd"))
    programs = {"walrus": os.path.abspath(os.environ["WALRUS"])}
    if "WALRUSFS" in os.environ:
        programs["walrusfs"] = os.path.abspath(os.environ["WALRUSFS"])
    found = check_coverage(programs["walrus"], templates)
    if "walrusfs" in programs:
        found += check_options(programs["walrusfs"], pathlib.Path(sys.argv[1], "walrusfs.8.scd"))
    shown = 0
    for page in templates:
        shown += len(examples(page))
        with tempfile.TemporaryDirectory() as folder:
            found += run_examples(page, programs, folder)
    if shown < 40:
        found.append(f"only {shown} examples")
    of_functions = [pathlib.Path(page) for page in sys.argv[2:] if page.endswith(".3")]
    if of_functions:
        headers = pathlib.Path(sys.argv[1]).parents[1] / "engine/include/walrus"
        found += check_functions(headers, of_functions)
        without = [page for page in of_functions if page.name != "walrus_take.3"]
        if not check_functions(headers, without):
            found.append("a page that is missing was not missed")
    print("\n".join(found) or "ok")
    return 1 if found else 0


sys.exit(main())
