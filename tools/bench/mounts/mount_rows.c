#include "tools/bench/mounts/mount_rows.h"

#define UNSYNCED "walrus, sync=none"

#define WRITES(row, words, count, single)                                                                              \
    {                                                                                                                  \
        .name = (row), .title = (words), .what = "writes", .side_count = 5,                                            \
        .sides = {{"walrus", SERVER_WALRUS, "sync=none", count, single, .label = UNSYNCED},                            \
                  {"a mount that counts, same transport", SERVER_NULL, NULL, count, single},                           \
                  {"the same, libfuse's loop", SERVER_LIBFUSE, NULL, count, single},                                   \
                  {"the same, libfuse's threads", SERVER_LIBFUSE_THREADS, NULL, count, single},                        \
                  {"plain files", SERVER_NONE, NULL, count, single}},                                                  \
    }

#define FILL "cat \"$IN\" >>\"$F\""

/* `walrus bench` turns compression off in the environment, so this restores the daemon's default. */
#define DEFAULTS "config=none,compress=on"

#define FILL_DURABLY "head -n \"$COUNT\" \"$IN\" | dd bs=1M iflag=fullblock status=none >>\"$F\" && sync \"$F\""

#define NOTHING_IS_LEFT "left=$(head -c 1 \"$DIR/.peek/t0\" | wc -c) && [ \"$left\" = 0 ]"

#define SED(group) "[ \"$(sed -n '$=' \"$DIR/.drain/@" group "/t0\")\" = \"$COUNT\" ]"

#define CAT_DRAIN(row, words, output)                                                                                  \
    {                                                                                                                  \
        .name = (row), .title = (words), .what = "lines", .takes_lines = true, .before = FILL_DURABLY,                 \
        .after = NOTHING_IS_LEFT, .side_count = 2,                                                                     \
        .sides = {                                                                                                     \
            {.name = "walrus, cat .drain", .options = DEFAULTS, .script = "cat \"$DIR/.drain/t0\"" output},            \
            {.name = "walrus consume", .options = DEFAULTS, .script = "\"$WALRUS\" -D \"$DIR\" consume t0" output}},   \
    }

#define SUSTAINED(row, words, text)                                                                                    \
    .name = (row), .title = (words), .what = "lines", .script = (text), .is_sustained = true, .side_count = 2,         \
    .sides = {{.name = "walrus", .options = DEFAULTS, .label = "walrus, default settings"},                            \
              {.name = "a plain file", .server = SERVER_NONE}}

#define FILL_AND_PACK                                                                                                  \
    FILL " && sync \"$F\" && if [ -d \"$DATA\" ]; then \"$WALRUS\" -D \"$DIR\" compress >/dev/null; fi"

#define ECHO_EACH "for ((i = 0; i < 10000; i++)); do echo a line of some length >>\"$F\"; done"

#define ECHO_ALL "for ((i = 0; i < 50000; i++)); do echo a line of some length; done >>\"$F\""

/* `choose` sets $FILTER. The output must be what one run of the filter makes of the input. */
#define FILTER(row, words, choose, number)                                                                             \
    {                                                                                                                  \
        .name = (row), .title = (words), .what = "lines", .takes_lines = true, .count = (number),                      \
        .before = FILL_DURABLY " && : >>\"$DIR/t1\"",                                                                  \
        .after = choose "head -n \"$COUNT\" \"$IN\" | sh -c \"$FILTER\" | cmp - \"$DIR/t1\" && " NOTHING_IS_LEFT,      \
        .side_count = 2,                                                                                               \
        .sides = {{.name = "walrus consume --batch 1000 --output",                                                     \
                   .options = DEFAULTS,                                                                                \
                   .script = choose "\"$WALRUS\" -D \"$DIR\" consume -g default --batch 1000 --output t1 "             \
                                    "--exec \"$FILTER\" t0"},                                                          \
                  {.name = "walrus, cat .drain | filter >>",                                                           \
                   .options = DEFAULTS,                                                                                \
                   .script = choose "cat \"$DIR/.drain/t0\" | sh -c \"$FILTER\" >>\"$DIR/t1\""}},                      \
    }

#define CHEAP_FILTER "FILTER='sed s/e/E/'; "

#define COSTLY_FILTER                                                                                                  \
    "FILTER=\"jq -cR '{event: (fromjson? // .)}'\"; "                                                                  \
    "command -v jq >/dev/null || FILTER=\"awk '{ for (i = NF; i > 0; i--) \\$i = toupper(\\$i); print }'\"; "

/* The same check as in FILTER(). The command alone reads the topic, and has an empty state. */
#define PIPE(row, words, flags, command)                                                                               \
    {                                                                                                                  \
        .name = (row), .title = (words), .what = "lines", .takes_lines = true,                                         \
        .before = FILL_DURABLY " && \"$WALRUS\" -D \"$DIR\" topic config t0 retention=all && : >>\"$DIR/t1\"",         \
        .after = ALONE(command) " | cmp - \"$DIR/t1\"", .side_count = 2,                                               \
        .sides = {{.name = "walrus pipe" flags,                                                                        \
                   .options = DEFAULTS,                                                                                \
                   .script = "\"$WALRUS\" -D \"$DIR\" pipe" flags " t0 t1 " command},                                  \
                  {.name = "the command alone, and a sync",                                                            \
                   .options = DEFAULTS,                                                                                \
                   .script = ALONE(command) " >>\"$DIR/t1\" && sync \"$DIR/t1\""}},                                    \
    }

/* A million short lines of 5,000 hosts, of which every tenth has an error. */
#define SHORT_LINES                                                                                                    \
    "awk -v n=\"$COUNT\" 'BEGIN { for (i = 0; i < n; i++) "                                                            \
    "print \"host\" i * 7 % 5000, i % 10 ? \"INFO\" : \"ERROR\", \"request\", i, \"served\" }'"

#define FILL_SHORT SHORT_LINES " | dd bs=1M iflag=fullblock status=none >>\"$F\" && sync \"$F\""
#define RUN_PIPE(flags, command) "\"$WALRUS\" -D \"$DIR\" pipe" flags " t0 t1 " command

#define PIPE_OR_FILES(row, words, flags, command)                                                                      \
    {                                                                                                                  \
        .name = (row),                                                                                                 \
        .title = (words),                                                                                              \
        .what = "lines",                                                                                               \
        .count = 1000000,                                                                                              \
        .before = FILL_SHORT,                                                                                          \
        .after = SHORT_LINES " | WALRUS_STATE=/dev/null " command " | cmp - \"$DIR/t1\"",                              \
        .side_count = 2,                                                                                               \
        .sides = {{.name = "walrus pipe" flags,                                                                        \
                   .options = DEFAULTS,                                                                                \
                   .script = "\"$WALRUS\" -D \"$DIR\" pipe" flags " t0 t1 " command},                                  \
                  {.name = "the command between two plain files, and a sync",                                          \
                   .server = SERVER_NONE,                                                                              \
                   .script = ALONE(command) " >\"$DIR/t1\" && sync \"$DIR/t1\""}},                                     \
    }

#define ALONE(command) "WALRUS_STATE=/dev/null " command " \"$F\""

#define COUNT_CLIENTS                                                                                                  \
    "awk 'BEGIN { file = ENVIRON[\"WALRUS_STATE\"]; while ((getline <file) > 0) hits[$2] = $1; close(file) } "         \
    "{ print $1, ++hits[$1] } END { for (client in hits) print hits[client], client >file }'"

#define WAITING_SCRIPT "sh -c 'while read -r line; do sleep 0.02; echo \"$line\"; done'"

/* Some microseconds of work for each line. It prints the same whether it flushes or not. */
#define PYTHON_FILTER(flush)                                                                                           \
    "python3 -Sc 'import sys\nfor line in sys.stdin: print(sum(map(ord, line * 4)), flush=" flush ")'"

#define PYTHON_ROW(row, words, flags, flush, peer, peer_script)                                                        \
    {                                                                                                                  \
        .name = (row),                                                                                                 \
        .title = (words),                                                                                              \
        .what = "lines",                                                                                               \
        .count = 500000,                                                                                               \
        .needs_naming = true,                                                                                          \
        .before = FILL_SHORT,                                                                                          \
        .after = SHORT_LINES " | " PYTHON_FILTER("False") " | cmp - \"$DIR/t1\"",                                      \
        .side_count = 2,                                                                                               \
        .sides = {{.name = "walrus pipe" flags, .options = DEFAULTS, .script = RUN_PIPE(flags, PYTHON_FILTER(flush))}, \
                  {.name = (peer),                                                                                     \
                   .server = SERVER_NONE,                                                                              \
                   .script = peer_script PYTHON_FILTER(flush) " <\"$F\" >\"$DIR/t1\" && sync \"$DIR/t1\""}},           \
    }

#define START_STAGES                                                                                                   \
    "for n in 0 1 2 3; do \"$WALRUS\" -D \"$DIR\" topic create --retention all t$n; done; "                            \
    "for n in 0 1 2; do \"$WALRUS\" -D \"$DIR\" pipe --follow t$n t$((n + 1)) cat 2>/dev/null & echo $!; done "        \
    ">\"$DATA.pids\""

/* Appends each line once the one before has come out of the last stage. */
#define PASS_LINES(number, last)                                                                                       \
    "for ((i = 0; i < " number "; i++)); do echo $i >>\"$F\" && read -rt 60 line && [ $line = $i ] || exit; "          \
    "done <\"$DIR/.consume/" last "\""

/* Real logs have equal lines, which a unique topic would leave out. So both sides get the lines with their numbers. */
#define NUMBERED "\"$DATA.numbered\""

/* Each side fills one of the two topics. */
#define UNIQUE(row, words, writer, number)                                                                             \
    {                                                                                                                  \
        .name = (row), .title = (words), .what = "lines", .takes_lines = true, .count = (number),                      \
        .before = "head -n \"$COUNT\" \"$IN\" | cat -n >" NUMBERED " && sync " NUMBERED                                \
                  " && \"$WALRUS\" -D \"$DIR\" topic create --unique 24h t0 && : >>\"$DIR/t1\"",                       \
        .after = "cat \"$F\" \"$DIR/t1\" | cmp - " NUMBERED " && rm " NUMBERED, .side_count = 2,                       \
        .sides = {                                                                                                     \
            {.name = "walrus, unique=24h", .options = DEFAULTS, .script = writer " " NUMBERED " >>\"$F\""},            \
            {.name = "walrus, without unique", .options = DEFAULTS, .script = writer " " NUMBERED " >>\"$DIR/t1\""}},  \
    }

#define COMMANDS(row, settings, configure)                                                                             \
    {                                                                                                                  \
        .name = (row), .title = "Run a command that does nothing for each line, four at a time", .what = "commands",   \
        .before = FILL_DURABLY configure, .count = 5000, .side_count = 2,                                              \
        .sides = {{.name = "walrus consume -j 4",                                                                      \
                   .options = DEFAULTS,                                                                                \
                   .script = "\"$WALRUS\" -D \"$DATA\" consume -j 4 t0 -- true {} && " NOTHING_IS_LEFT,                \
                   .label = "walrus consume -j 4, " settings},                                                         \
                  {.name = "xargs -P 4 -n 1",                                                                          \
                   .server = SERVER_NONE,                                                                              \
                   .script = "xargs -P 4 -n 1 true <\"$F\"",                                                           \
                   .label = "xargs -P 4 -n 1"}},                                                                       \
    }

struct mount_row all_rows[] = {
    WRITES("write", "One program calls write() for each line", 1, true),
    WRITES("write10", "Ten threads write to ten topics", 10, false),
    WRITES("write10x1", "Ten threads write to one topic", 10, true),
    {.name = "echo",
     .title = "Open the topic for each line: echo line >>topic",
     .what = "lines",
     .script = ECHO_EACH,
     .count = 10000,
     .side_count = 2,
     .sides = {{.name = "walrus", .options = "sync=none", .label = UNSYNCED},
               {.name = "a plain file", .server = SERVER_NONE}}},
    {.name = "busy-poll",
     .title = "One writer, with and without the option that shortens its wait",
     .what = "writes",
     .side_count = 2,
     .sides = {{"walrus, 1 writer", SERVER_WALRUS, "sync=none", 1, true, .label = UNSYNCED},
               {"the same with -o no_busy_poll", SERVER_WALRUS, "sync=none,no_busy_poll", 1, true}}},
    CAT_DRAIN("cat-drain", "Consume a topic: cat .drain/topic", " >/dev/null"),
    CAT_DRAIN("cat-drain-pipe", "Consume a topic into a pipe", " | cat >/dev/null"),
    {.name = "sed-drain",
     .title = "Consume one entry per read(): sed on .drain/topic",
     .what = "lines",
     .takes_lines = true,
     .before = FILL_DURABLY " && \"$WALRUS\" -D \"$DIR\" group create strict --consistency strict"
                            " && \"$WALRUS\" -D \"$DIR\" group create lax --consistency at-least-once:1000",
     .count = 100000,
     .side_count = 2,
     .sides = {{.name = "walrus, sed, strict", .options = DEFAULTS, .script = SED("strict")},
               {.name = "walrus, sed, at-least-once:1000", .options = DEFAULTS, .script = SED("lax")}}},
    COMMANDS("commands", "default settings", ""),
    COMMANDS("commands-retries", "with retries",
             " && if [ -d \"$DATA\" ]; then \"$WALRUS\" -D \"$DATA\" group config default " BENCH_RETRIES
             " >/dev/null; fi"),
    FILTER("filter-cheap", "Run sed between two topics", CHEAP_FILTER, 500000),
    FILTER("filter-costly", "Run jq, or else awk, between two topics", COSTLY_FILTER, 50000),
    PIPE("pipe", "Run sed between two topics, exactly once", "", "sed -n /GET/p"),
    PIPE("pipe-state", "Count the lines of each client, exactly once", " --state", COUNT_CLIENTS),
    PIPE_OR_FILES("pipe-grep", "Run grep on short lines, exactly once", "", "grep ERROR"),
    PIPE_OR_FILES("pipe-awk", "Print a field of short lines, exactly once", "", "awk '{ print $1 }'"),
    PIPE_OR_FILES("pipe-keys", "Count the short lines of 5,000 hosts, exactly once", " --state", COUNT_CLIENTS),
    {.name = "pipe-idle",
     .title = "One line at a time through three waiting stages",
     .what = "lines",
     .before = START_STAGES " && " PASS_LINES("1", "t3"),
     .script = PASS_LINES("COUNT", "t3"),
     .after = "kill $(cat \"$DATA.pids\")",
     .count = 100,
     .side_count = 1,
     .sides = {{.name = "walrus pipe --follow, three times", .options = DEFAULTS}}},
    {.name = "pipe-waiting",
     .title = "Run a script that waits 20 ms for each line",
     .what = "lines",
     .needs_naming = true,
     .before = FILL_SHORT,
     .after = "cmp \"$F\" \"$DIR/t1\"",
     .count = 400,
     .side_count = 2,
     .sides = {{.name = "walrus pipe -j 8",
                .options = DEFAULTS,
                .script = RUN_PIPE(" --each-line -j 8", WAITING_SCRIPT)},
               {.name = "walrus pipe -j 1", .options = DEFAULTS, .script = RUN_PIPE(" --each-line", WAITING_SCRIPT)}}},
    PYTHON_ROW("pipe-parallel", "Run a Python filter on two cores, in order", " --each-line -j 2", "False",
               "parallel --pipe -k -j 2 between two plain files, and a sync",
               "parallel --will-cite --pipe -k -j 2 -q "),
    PYTHON_ROW("pipe-coprocess", "Keep a Python filter up for a backlog", " --coprocess", "True",
               "one run between two plain files, and a sync", ""),
    {.name = "pipe-coprocess-idle",
     .title = "One line at a time through a waiting coprocess",
     .what = "lines",
     .needs_naming = true,
     .before = ": >>\"$F\" && : >>\"$DIR/t1\" && { " RUN_PIPE(
         " --follow --coprocess", "cat") " 2>/dev/null & "
                                         "echo $! >\"$DATA.pids\"; } && " PASS_LINES("1", "t1"),
     .script = PASS_LINES("COUNT", "t1"),
     .after = "kill $(cat \"$DATA.pids\")",
     .count = 300,
     .side_count = 1,
     .sides = {{.name = "walrus pipe --follow --coprocess", .options = DEFAULTS}}},
    UNIQUE("unique-cat", "Append a large file of distinct lines", "cat", 5000000),
    UNIQUE("unique-write", "Append distinct lines, each with its own write()", "LC_ALL=C grep -a --line-buffered ''",
           200000),
    {.name = "each10x1",
     .title = "Every write is synced to disk",
     .what = "writes",
     .side_count = 2,
     .sides = {{"walrus, sync each, 10 writers of a topic", SERVER_WALRUS, "sync=each", 10, true},
               {"walrus, sync each, 1 writer", SERVER_WALRUS, "sync=each", 1, true}}},
    {SUSTAINED("sustained-cat-in", "Append a large file: cat file >>topic", FILL), .takes_lines = true,
     .appends_input = true},
    {SUSTAINED("sustained-cat-out", "Read a topic: cat topic", "cat \"$F\" >/dev/null"), .takes_lines = true,
     .before = FILL_AND_PACK},
    {SUSTAINED("sustained-echo", "Open the topic for each line: echo line >>topic", ECHO_EACH), .count = 10000},
    {SUSTAINED("sustained-descriptor", "A shell loop echoes lines to an open topic", ECHO_ALL), .count = 50000},
};

const size_t row_count = sizeof(all_rows) / sizeof(all_rows[0]);
