#!/usr/bin/env python3
"""Checks the design that docs/internals/architecture.md describes.

test_includes.py ROOT [PREFIX]...   checks the tree, or reports only on files that begin with a PREFIX
test_includes.py ROOT --self        plants a fault of each kind, and fails if one is not found

Within a block, a folder includes only the folders listed before it. A module is the .c and .h file of one name, and
modules include each other without cycles. Front ends reach a log through service/, never with the engine's handles.
Only tools/feed reconnects a command and walks the topics of a name.
"""
import collections
import os
import pathlib
import re
import sys

# The folders of each block, lowest first. "" stands for the files directly in the block, except those that
# are listed by name.
FOLDERS = {
    "engine": ["include/walrus", "base", "format", "io", "store/files", "store/block", "store/state", "store/topic",
               "store/read", "store/claims", "store/queue", "store/write", "store/consume", "store/jobs",
               "store/retain", "store/pack", "store/log",
               "store/check", "store/backup", "api"],
    "service": ["base", "host", "rules", "core", "parse", "net", "partitions", "consumer", "request",
                "report", "jobs", "control", "mounted"],
    "network": ["remote/protocol", "remote/gateway", "remote/client", "remote/router",
                "cluster/machine", "cluster/replica", "cluster/monitor", "cluster/raft_log", "cluster/raft",
                "cluster/calls", "cluster/placement", "cluster/recovery", "cluster/shards", "cluster/runner",
                "cluster/node", "tcp", "kafka/wire", "kafka/groups", "kafka/server"],
    "fs": ["line", "process", "helpers", "revive", "transport", "state", "callers/programs", "callers/consumers",
           "consuming", "views", "jobs", "cache", "inotify", "callers", "remote", "ops", "status", "",
           "daemon", "main.c"],
    "tools": ["cli", "feed", "report", "worker", "consume", "queue", "pipe", "server", "cmd", "client", "copy",
              "import", "grep", "bench/loops", "packaging", ""],
}
# What a block may include of the others.
SEES = {
    "engine": (),
    "service": ("engine/include/",),
    "network": ("engine/include/", "service/"),
    "fs": ("engine/include/", "service/", "network/"),
    "tools": ("engine/include/", "service/", "network/"),
}
FUSE_USERS = "fs/"
HANDLE_USERS = ("engine/", "service/", "network/", "tools/bench/", "tools/import/", "tools/cmd/cmd_check.",
                "tools/cmd/cmd_dump.", "tools/report/repair.")
# Only the daemon chooses a back end. The rest of the mount must work with each of them, through service.h.
NETWORK_USERS_IN_FS = "fs/daemon/"
# What only tools/feed may use among the commands, so that each of them waits and follows a name in the same way.
# Each rule has the words, the advice, and the other places that may use them.
BELOW_COMMANDS = ("service/", "network/", "fs/")
FEED_ONLY = [
    (r"struct\s+(?:chain_link|name_chain)", "ask the feed or name_list.h", ("service/consumer/",)),
    # tools/cli opens the log for a command that does not wait. The others talk to a daemon that they start or stop.
    (r"cli_connect(?:_at)?|service_open_served|log_is_held", "open the log through contact.h",
     (*BELOW_COMMANDS, "tools/cli/", "tools/server/", "tools/cmd/cmd_restart.c")),
    # These two pass a failure on, and do not wait for its end.
    (r"service_is_cut_off|service_lost_request|error_is_outage", "let contact.h judge the failure",
     (*BELOW_COMMANDS, "tools/worker/job_source.c", "tools/cmd/cmd_batch.c")),
    # A copy gets the topics of a source's name from the feed. These ask about the target, the lag or a single row.
    (r"name_list_\w+|service_name_holders", "visit the name through the feed",
     (*BELOW_COMMANDS, *(f"tools/{folder}/" for folder in FOLDERS["tools"] if folder != "copy"),
      *(f"tools/copy/copy_{part}.c" for part in ("target", "lag", "scan", "choice")))),
]

INCLUDE = re.compile(r'^\s*#\s*include\s+["<]([^">]+)[">]', re.M)
COMMENT_OR_STRING = re.compile(r'/\*.*?\*/|//[^\n]*|\'(?:\\.|[^\'\\])*\'|"(?:\\.|[^"\\])*"', re.S)
HANDLE = re.compile(r"\bstruct\s+walrus_(?:log|topic|cursor|watch)\b")


def read_tree(root):
    return {path.relative_to(root).as_posix(): path.read_text()
            for block in FOLDERS for path in sorted((root / block).rglob("*.[ch]"))}


def includes_of(tree):
    """For each file, the files of the tree that it includes."""
    def resolve(source, name):
        places = (os.path.normpath(f"{folder}/{name}")
                  for folder in (os.path.dirname(source), ".", "engine", "engine/include"))
        return next((place for place in places if place in tree), None)

    return {source: [target for name in INCLUDE.findall(text) if (target := resolve(source, name))]
            for source, text in tree.items()}


def place_of(path):
    """The block and the rank of the folder in it; the rank is None for a folder that is not listed."""
    block, _, inside = path.partition("/")
    folder = inside if inside in FOLDERS[block] else os.path.dirname(inside)
    return block, FOLDERS[block].index(folder) if folder in FOLDERS[block] else None


def check_direction(includes):
    for source, targets in includes.items():
        block, rank = place_of(source)
        if rank is None:
            yield source, "its folder is not in FOLDERS of tests/structure/test_includes.py"
            continue
        for target in targets:
            target_block, target_rank = place_of(target)
            if target_block == block:
                if target_rank is not None and target_rank > rank:
                    yield source, f"includes {target}, of a higher folder"
                elif source.startswith("engine/io/") and target.startswith("engine/format/"):
                    yield source, f"includes {target}; I/O knows nothing of the format"
            elif not target.startswith(SEES[block]):
                yield source, f"includes {target}, which {block}/ must not see"


def check_network(includes):
    for source, targets in includes.items():
        if source.startswith("fs/") and not source.startswith(NETWORK_USERS_IN_FS):
            for target in targets:
                if target.startswith("network/"):
                    yield source, f"includes {target}; only fs/daemon may know network/, so use service.h"


def shortest_cycle(graph, start):
    paths, seen = collections.deque([[start]]), set()
    while paths:
        path = paths.popleft()
        for module in sorted(graph[path[-1]]):
            if module == start:
                return path
            if module not in seen:
                seen.add(module)
                paths.append([*path, module])
    return None


def check_cycles(includes):
    graph = collections.defaultdict(set)
    for source, targets in includes.items():
        # The public headers are one module: programs may include any one of them and rely on getting walrus.h.
        if not source.startswith("engine/include/"):
            graph[source[:-2]] |= {target[:-2] for target in targets} - {source[:-2]}
    reported = set()
    for module in sorted(graph):
        cycle = shortest_cycle(graph, module)
        if cycle and frozenset(cycle) not in reported:
            reported.add(frozenset(cycle))
            yield module, "include cycle: " + " -> ".join([*cycle[1:], module])


def check_fuse(tree):
    for source, text in tree.items():
        if not source.startswith(FUSE_USERS):
            for name in INCLUDE.findall(text):
                if re.match(r"fuse|linux/fuse", name):
                    yield source, f"includes {name}; only the mount knows FUSE"


def check_handles(tree):
    headers = "".join(COMMENT_OR_STRING.sub(" ", text) for path, text in tree.items()
                      if path.startswith("engine/include/"))
    calls = {name for name, parameters in re.findall(r"\b(walrus_\w+)\s*\(([^;{]*)\)\s*;", headers)
             if HANDLE.search(parameters)}
    for source, text in tree.items():
        if not source.startswith(HANDLE_USERS):
            code = COMMENT_OR_STRING.sub(" ", text)
            used = calls.intersection(re.findall(r"(?<!struct )\bwalrus_\w+", code)) | set(HANDLE.findall(code))
            if used:
                yield source, "uses the engine's handles instead of the service: " + ", ".join(sorted(used))


def check_feed(tree):
    for source, text in tree.items():
        for words, advice, others in FEED_ONLY:
            if not source.startswith(("tools/feed/", *others)) and re.search(words, text):
                for used in set(re.findall(rf"\b(?:{words})\b", COMMENT_OR_STRING.sub(" ", text))):
                    yield source, f"uses {used}; {advice}"


def violations(tree):
    includes = includes_of(tree)
    return sorted([*check_direction(includes), *check_network(includes), *check_cycles(includes), *check_fuse(tree),
                   *check_handles(tree), *check_feed(tree)])


def self_test(tree):
    plants = [
        ("higher folder", {"engine/store/files/planted.c": '#include "store/log/log.h"'}),
        ("higher folder", {"fs/state/planted.c": '#include "../ops/planted.h"', "fs/ops/planted.h": ""}),
        ("higher folder", {"fs/planted.c": '#include "daemon/planted.h"', "fs/daemon/planted.h": ""}),
        ("must not see", {"tools/cli/planted.c": '#include "fs/ops/planted.h"', "fs/ops/planted.h": ""}),
        ("must not see", {"service/core/planted.c": '#include "store/log/log.h"'}),
        ("must not see", {"service/core/planted.c": '#include "network/remote/router/router.h"'}),
        ("must not see", {"engine/api/planted.c": '#include "network/remote/router/router.h"'}),
        ("of the format", {"engine/io/planted.c": '#include "format/planted.h"', "engine/format/planted.h": ""}),
        ("not in FOLDERS", {"service/planted/a.c": ""}),
        ("include cycle", {"fs/ops/planted.c": '#include "planted_too.h"', "fs/ops/planted.h": "",
                           "fs/ops/planted_too.c": '#include "fs/ops/planted.h"', "fs/ops/planted_too.h": ""}),
        ("may know network/", {"fs/views/planted.c": '#include "network/remote/router/router.h"'}),
        ("may know network/", {"fs/ops/planted.c": '#include "network/tcp/a.h"', "network/tcp/a.h": ""}),
        ("knows FUSE", {"service/core/planted.c": "#include <fuse_lowlevel.h>"}),
        ("handles", {"fs/views/planted.c": "int f(void *t) { return walrus_append(t, 0, 0, 0, 0, 0); }"}),
        ("handles", {"tools/cmd/planted.h": "struct walrus_log *log;"}),
        ("ask the feed", {"tools/grep/planted.c": "struct chain_link *link;"}),
        ("ask the feed", {"fs/views/planted.c": "struct name_chain chain;"}),
        ("visit the name", {"tools/copy/planted.c": "code = name_list_read(log, question, &list, error);"}),
        ("open the log through", {"tools/pipe/planted.c": "while (cli_connect(&options, true, &log, &error)) {}"}),
        ("judge the failure", {"tools/consume/planted.c": "if (service_is_cut_off(log)) retry();"}),
    ]
    needed = {path: text for path, text in tree.items() if path.startswith("engine/include/")}
    needed["engine/store/log/log.h"] = ""
    needed["network/remote/router/router.h"] = ""
    for words, files in plants:
        if not any("planted" in where and words in what for where, what in violations({**needed, **files})):
            yield min(files), f"the planted fault '{words}' was not found"
    yield from violations({**needed, "fs/ops/fine.c": '/* walrus_append() */ f(walrus_version(), "walrus_open");'})


def main():
    tree = read_tree(pathlib.Path(sys.argv[1]))
    if sys.argv[2:] == ["--self"]:
        found = list(self_test(tree))
    else:
        found = [row for row in violations(tree) if row[0].startswith(tuple(sys.argv[2:]) or "")]
    print("\n".join(f"{where}: {what}" for where, what in found) or "ok")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
