/*
 * crash_explorer.c - runs small random workloads on a disk that loses power at every operation, and checks that what
 * the engine acknowledged is there afterwards.
 *
 *   crash_explorer [--states N] [--seconds T] [--seed S] [--crashes N] [--faults PERCENT] [--atomic-sectors] [--queue]
 *   crash_explorer --break sync|sync-first|sync-retry|dirsync|reorder|commit-mark|sync-order|cursor-before-data|
 *                          shared-ring|shared-sync|clean-state-kept|mark-before-sync|blocks-before-head|group|taken|
 *                          journal-sync|journal-reused|journal-kept|round-sync|read-errors|gaps|move|counts|keys|
 *                          reservation|pack-data|pack-header|pack-sync|twins-kept [...]
 *   crash_explorer --script S [--operation K] [--crash C] [--kill]     one script, as a finding names it
 *
 * With --queue most calls take, acknowledge and move jobs. With --metadata half of the entries have a key and headers.
 * With --lines batches are appended as text, which topics of lines store in runs.
 * With --renames many calls rename a topic.
 * With --reserve many calls are strict reads that store the cursor ahead of themselves.
 * With --packs compression is on, and blocks are packed after every few calls.
 * With --jobs the jobs have keys and due times, and the group is mostly ordered; the disk does not fail then.
 * With --once topics are unique, and jobs have results; the disk does not fail then either.
 * To repeat a finding add the --break, --faults, --queue, --reserve, --renames, --metadata, --lines, --packs and
 * --atomic-sectors of its run.
 * --keep DIR puts the log of the state
 * that --crash names into an empty directory, for a look with `walrus`.
 *
 * Exit status 1: a finding (with --break: none, so the explorer would miss that bug), 2: usage.
 */
#include "crash_script.h"
#include "cut_break.h"
#include "support/keep_memory.h"
#include "support/test_seed.h"
#include "crash/packing.h"
#include "sample_metadata.h"

#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <stdlib.h>
#include <time.h>

#include "store/files/sabotage.h"

static double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static bool break_something(struct script_plan *plan, const char *what)
{
    const struct {
        const char *name;
        bool *broken;
    } ways[] = {
        {"sync", &plan->lies_sync},
        {"dirsync", &plan->lies_directory_sync},
        {"reorder", &plan->reorders},
#ifdef WALRUS_SABOTAGE
        {"commit-mark", &store_sabotage.no_commit_mark_check},
        {"sync-order", &store_sabotage.newer_segment_only},
        {"shared-ring", &store_sabotage.no_ring_check},
        {"shared-sync", &store_sabotage.shared_parts_alone},
        {"group", &store_sabotage.group_unsynced},
        {"taken", &store_sabotage.taken_is_done},
        {"clean-state-kept", &store_sabotage.clean_state_kept},
        {"mark-before-sync", &store_sabotage.mark_before_sync},
        {"blocks-before-head", &store_sabotage.blocks_before_head},
        {"journal-sync", &store_sabotage.journal_unsynced},
        {"journal-reused", &store_sabotage.journal_reused_early},
        {"round-sync", &store_sabotage.round_unsynced},
        {"journal-kept", &store_sabotage.journal_kept},
        {"cursor-before-data", &store_sabotage.cursor_before_data},
        {"read-errors", &store_sabotage.errors_are_nothing},
        {"gaps", &store_sabotage.gaps_unsynced},
        {"move", &store_sabotage.move_unannounced},
        {"keys", &store_sabotage.keys_forgotten},
        {"counts", &store_sabotage.counts_unwritten},
        {"reservation", &store_sabotage.deliveries_unreserved},
        {"positions-ignored", &store_sabotage.positions_ignored},
        {"positions-trusted", &store_sabotage.positions_outlive_cache},
        {"reserve-size", &store_sabotage.reserves_too_much},
        {"reserve-jobs", &store_sabotage.reserves_jobs},
        {"pack-data", &store_sabotage.pack_before_data},
        {"pack-header", &store_sabotage.pack_header_early},
        {"pack-sync", &store_sabotage.pack_unsynced},
        {"twins-kept", &store_sabotage.twins_kept},
#endif
    };
    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        if (strcmp(what, ways[i].name) == 0)
            return *ways[i].broken = true;
    }
    /* Between the log and its I/O, as for the power cuts. */
    if (strcmp(what, "sync-first") == 0 || strcmp(what, "sync-retry") == 0)
        return cut_break(what);
    fprintf(stderr, "crash_explorer: nothing to break by that name in this build: %s\n", what);
    return false;
}

static uint64_t number(const char *text)
{
    char *end;
    uint64_t value = strtoull(text, &end, 0);
    if (*end || end == text) {
        fprintf(stderr, "crash_explorer: not a number: %s\n", text);
        exit(2);
    }
    return value;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"states", required_argument, NULL, 'n'}, {"seconds", required_argument, NULL, 't'},
        {"seed", required_argument, NULL, 's'},   {"crashes", required_argument, NULL, 'c'},
        {"faults", required_argument, NULL, 'f'}, {"break", required_argument, NULL, 'b'},
        {"script", required_argument, NULL, 'S'}, {"operation", required_argument, NULL, 'O'},
        {"crash", required_argument, NULL, 'C'},  {"verbose", no_argument, NULL, 'v'},
        {"kill", no_argument, NULL, 'k'},         {"atomic-sectors", no_argument, NULL, 'a'},
        {"keep", required_argument, NULL, 'K'},   {"queue", no_argument, NULL, 'q'},
        {"metadata", no_argument, NULL, 'm'},     {"jobs", no_argument, NULL, 'j'},
        {"renames", no_argument, NULL, 'N'},      {"once", no_argument, NULL, 'o'},
        {"reserve", no_argument, NULL, 'r'},      {"packs", no_argument, NULL, 'p'},
        {"lines", no_argument, NULL, 'L'},
        {NULL, 0, NULL, 0},
    };
    struct script_plan plan = {.crashes_per_operation = 4, .fault_percent = 15, .states_max = 100000};
    struct crash_visits visits = {0};
    const char *broken = NULL;
    uint64_t seed = test_seed();
    uint64_t only_script = 0;
    uint64_t scripts = 0;
    uint64_t operations = 0;
    uint64_t calls = 0;
    double seconds = 1e9;
    __typeof__(script_run) *run_script = script_run;
    int option;
    keep_freed_memory();
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        switch (option) {
        case 'n':
            plan.states_max = number(optarg);
            break;
        case 't':
            seconds = (double)number(optarg);
            break;
        case 's':
            seed = number(optarg);
            break;
        case 'c':
            plan.crashes_per_operation = (unsigned)number(optarg);
            break;
        case 'f':
            plan.fault_percent = (unsigned)number(optarg);
            break;
        case 'b':
            broken = optarg;
            break;
        case 'S':
            only_script = number(optarg);
            break;
        case 'O':
            plan.only_operation = number(optarg);
            break;
        case 'C':
            plan.only_crash = number(optarg);
            break;
        case 'a':
            plan.atomic_sectors = true;
            break;
        case 'K':
            visits.keep = optarg;
            break;
        case 'L':
            payload_is_line = true;
            break;
        case 'm':
            sample_metadata_is_on = true;
            break;
        case 'p':
            packing_force();
            break;
        case 'q':
            plan.queue = true;
            break;
        case 'r':
            plan.reserve = true;
            break;
        case 'N':
            plan.renames = true;
            break;
        case 'j':
            run_script = script_run_jobs;
            break;
        case 'o':
            run_script = script_run_once;
            break;
        case 'k':
            plan.only_kill = true;
            break;
        case 'v':
            plan.verbose = true;
            break;
        default:
            return 2;
        }
    }
    if (broken && !break_something(&plan, broken))
        return 2;
    printf("seed %" PRIu64 "%s%s\n", seed, broken ? ", broken on purpose: " : "", broken ? broken : "");
    double start = now_s();
    plan.deadline_s = start + seconds;
    while (!visits.finding.found && visits.states < plan.states_max && now_s() < plan.deadline_s) {
        plan.seed = only_script ? only_script : random_mix(seed, scripts);
        run_script(&plan, &visits, &operations, &calls);
        scripts++;
        if (only_script)
            break;
    }
    double elapsed = now_s() - start;
    if (visits.finding.found)
        printf("FINDING after %" PRIu64 " states: %s%s%s\n", visits.states, visits.finding.text,
               broken ? " --break " : "", broken ? broken : "");
    printf("%" PRIu64 " scripts, %" PRIu64 " calls, %" PRIu64 " disk operations; cuts: %" PRIu64
           " in the workload, %" PRIu64 " after recovery, %" PRIu64 " after appends, %" PRIu64 " in recovery, %" PRIu64
           " after close, %" PRIu64 " after a kill; %" PRIu64 " looks; %" PRIu64 " opens with a failing disk; %" PRIu64
           " entries compared\n",
           scripts, calls, operations, visits.first_cuts, visits.second_cuts, visits.append_cuts, visits.recovery_cuts,
           visits.close_cuts, visits.kills, visits.looks, visits.failed_opens, visits.entries_compared);
    if (packing_is_forced)
        printf("%" PRIu64 " first cuts left packs\n", visits.packed_states);
    printf("%" PRIu64 " states in %.1f s (%.0f/s), %s\n", visits.states, elapsed, (double)visits.states / elapsed,
           visits.finding.found ? "1 finding" : "no finding");
    if (broken && !visits.finding.found)
        printf("the loss was NOT found although %s is broken\n", broken);
    return visits.finding.found != (broken != NULL);
}
