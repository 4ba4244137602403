#!/usr/bin/env python3
"""Makes the scdoc source of a manual page from a template, on standard output; with SCDOC (the program) the page itself.

expand.py WALRUS TEMPLATE [SCDOC]

A line `@command NAME@` becomes the text and options of a subcommand, as `walrus NAME --help` has them. `@usages@` becomes the
usage of those subcommands, and `@commands@` the list of all. `@markdown FILE@` includes a page of docs/, which is so kept in one
place. `@synopsis@` and `@functions@` become what the public headers declare and say of the functions in the section NAME, and
`@types NAME...@` the same for these structs and enums.
"""
import pathlib
import re
import subprocess
import sys

import declarations


def escape(text):
    return re.sub(r"([\\*_`~<>\[\]#|])", r"\\\1", text)


def help_of(walrus, *words):
    run = subprocess.run([walrus, *words], capture_output=True, text=True, check=True)
    return run.stdout


def paragraph(text):
    return escape(" ".join(text.split())).replace("--", "\\--")


def usages(walrus, names):
    out = []
    for name in names:
        text = help_of(walrus, *name.split(), "--help")
        for program, arguments in re.findall(r"^(?:Usage: |  or:  )(walrus .*?)(?= \[OPTION\.\.\.\])(.*)$", text, re.M):
            out += [f"*{escape(program)}*{escape(arguments)}", ""]
    return out


def command(walrus, name):
    text = help_of(walrus, *name.split(), "--help")
    body = re.sub(r"^(Usage: |  or:  ).*\n", "", text, flags=re.M)
    doc, rest = body.split("\n\n", 1)
    out = ["## " + escape("walrus " + name), "", paragraph(doc), ""]
    options, _, after = rest.partition("Mandatory or optional arguments")
    options = re.sub(r"^ \w[\w ]*:$", "", options.split(" Global options:")[0], flags=re.M)
    for block in re.split(r"\n(?= {2,8}-)", "\n" + options):
        if not block.strip():
            continue
        words, _, meaning = block.strip().partition("  ")
        if "\n" in words:  # the option is so long that its words begin on the next line
            words, _, meaning = block.strip().partition("\n")
        words = f"*{escape(words)}*"
        out += [words, "\t" + paragraph(meaning), ""]
    if after:
        for line in after.split("\n\n", 1)[1].split("\n\n") if "\n\n" in after else []:
            for part in filter(None, re.split(r"\n(?=--json)|^(Example: .*)\n?", line)):
                out += [paragraph(part), ""]
    return out


def summaries(walrus):
    return re.findall(r"^  (\S+(?: \S+)?)  +(.*)$", help_of(walrus, "help"), re.M)


def commands(walrus):
    out = []
    for name, summary in summaries(walrus):
        out += [f"*{escape(name)}*", "\t" + paragraph(summary), ""]
    return out


def as_another(walrus, name, other):
    """For a command whose help is that of another one."""
    summary = dict(summaries(walrus))[name]
    return ["## " + escape("walrus " + name), "",
            f"{paragraph(summary[0].upper() + summary[1:])}. The rest is as with *walrus {escape(other)}*.", ""]


def inline(text):
    text = re.sub(r"\[([^]]+)\]\([^)]+\)", r"\1", text)
    parts = re.split(r"(`[^`]+`|\*\*[^*]+\*\*|\*[^*]+\*)", text)
    return "".join(f"*{escape(re.sub('[`*]', '', p))}*" if p[:1] in "`*" and len(p) > 2 else escape(p) for p in parts if p)


def table(rows):
    cells = [[inline(cell.strip()) for cell in re.split(r"(?<!\\)\|", row.strip().strip("|"))] for row in rows]
    cells = [row for row in cells if not all(set(cell.replace("\\", "")) <= set("-: ") for cell in row)]
    width = max(len(row) for row in cells)
    out = []
    for number, row in enumerate(cells):
        row += [""] * (width - len(row))
        out += [("[[ " if number == 0 else "|[ ") + row[0]] + [":< " + cell for cell in row[1:]]
    return out + [""]


def markdown(path):
    out, lines, at = [], path.read_text().split("\n"), 0
    while at < len(lines):
        line = lines[at]
        if line.startswith(("# ", "<!--")):
            pass
        elif line.startswith("## "):
            out += ["# " + line[3:].upper().replace("`", ""), ""]
        elif line.startswith("### "):
            out += ["## " + escape(line[4:].replace("`", "")), ""]
        elif line.startswith("```"):
            end = next(i for i in range(at + 1, len(lines)) if lines[i].startswith("```"))
            out += ["```", *lines[at + 1:end], "```", ""]
            at = end
        elif line.startswith("|"):
            end = next(i for i in range(at, len(lines)) if not lines[i].startswith("|"))
            out += table(lines[at:end])
            at = end - 1
        elif line.strip():
            end = next(i for i in range(at + 1, len(lines) + 1)
                       if i == len(lines) or not lines[i].strip() or re.match(r"[|#]|```|\d+\. |- ", lines[i]))
            text = " ".join(part.strip() for part in lines[at:end])
            item = re.match(r"(?:- |\d+\. )(.*)", text)
            out += ["- " + inline(item.group(1)) if item else inline(text), ""]
            at = end - 1
        at += 1
    return out


def synopsis(headers, names):
    files = sorted({headers[name]["header"] for name in names}, key=declarations.HEADERS.index)
    out = [f"*#include <walrus/{file}>*" for file in files]
    return ["\n\n".join(out), "", "```", "\n\n".join(headers[name]["text"] for name in names), "```", ""]


def functions(headers, names):
    out, names = [], list(names)
    while names:
        comment = headers[names[0]]["comment"]
        same = [name for name in names if headers[name]["comment"] == comment]
        names = [name for name in names if name not in same]
        out += [", ".join(f"*{escape(name)}*()" for name in same), ""]
        for part in comment:
            out += ["\t" + escape(part), ""]
    return out


def types(headers, names):
    out = []
    for name in names:
        out += [line for part in headers[name]["comment"] for line in (escape(part), "")]
        out += ["```", headers[name]["text"], "```", ""]
    return out


def main():
    walrus, template = sys.argv[1], pathlib.Path(sys.argv[2]).resolve()
    out, told_by = [], {}
    headers = declarations.read(template.parents[2] / "engine/include/walrus")
    # A command that the build lacks has no help either.
    missing = {f"@command {name}@" for name, summary in summaries(walrus) if summary.startswith("(not in this build")}
    lines = [line for line in template.read_text().splitlines() if line not in missing]
    named = re.findall(r"walrus_\w+", "\n".join(lines).split("\n# ")[1].replace("\\", ""))
    for line in lines:
        directive = re.fullmatch(r"@(synopsis|functions|types)( .*)?@", line)
        if line == "@commands@":
            out += commands(walrus)
        elif line == "@usages@":
            out += usages(walrus, [other[9:-1] for other in lines if other.startswith("@command ")])
        elif directive:
            out += globals()[directive[1]](headers, directive[2].split() if directive[2] else named)
        elif line.startswith("@command "):
            name, told = line[9:-1], command(walrus, line[9:-1])
            first = told_by.setdefault("\n".join(told[1:]), name)
            out += told if first == name else as_another(walrus, name, first)
        elif line.startswith("@markdown "):
            out += markdown(template.parent.parent / line[10:-1])
        else:
            out.append(line)
    inside = False
    for number, line in enumerate(out):
        inside = inside != line.startswith("```")
        out[number] = line.replace("\\", "\\\\") if inside else line  # where scdoc, too, takes it for an escape
    text = "\n".join(out) + "\n"
    if len(sys.argv) > 3:
        text = subprocess.run([sys.argv[3]], input=text, capture_output=True, text=True, check=True).stdout
    sys.stdout.write(text)


main()
