/*
 * model_test.c - random calls on a log, each compared with a model in memory, on every backend, with closes, kills and
 * (on the simulated disk) power cuts in between.
 *
 *   model_test [--ops N] [--seed S] [--backend fd|fd-no-uring|mmap|memory] [--dir PARENT]
 *              [--break gaps|counts|keys|positions] [--metadata] [--lines] [--jobs] [--once] [--packs] [--totals]
 *
 * --totals gives directories the retention total:SIZE.
 * --lines appends batches as text, which topics of lines store in runs.
 * --packs packs blocks after every few calls. On real files the log's thread also packs them without a delay.
 * --jobs runs one queue whose jobs have keys and due times instead, on the simulated disk.
 * --once runs unique topics and jobs with results instead, likewise.
 * Without --backend all are run, each with the same seed. Exit status 1: a difference; the seed is printed. On the
 * simulated disk an even seed repeats a run exactly; an odd one leaves a say to the clock and to a thread that makes
 * checkpoints, and on real files all the log's threads have one.
 */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "support/keep_memory.h"
#include "crash/packing.h"
#include "model.h"
#include "../crash/sample_metadata.h"
#include "store/files/sabotage.h"

static void pack(struct run *run)
{
    struct walrus_error error = {0};
    struct walrus_topic *topic = run->topics[random_below(&run->random, TOPICS)].handle;
    run->call = "pack";
    must(run, packing_turn_on(run->log, &error), &error, "turn compression on");
    must(run, packing_finish(run->log, random_percent(&run->random, 50) ? topic : NULL, &error), &error, "pack");
    run->tally.packed += packing_space(run->log).packed_bytes > 0;
}

static void one_call(struct run *run)
{
    static const struct {
        unsigned share;
        void (*call)(struct run *run);
        const char *name;
    } calls[] = {{255, append_one, "append_one"},
                 {70, append_batch, "append_batch"},
                 {40, append_shared, "append_shared"},
                 {70, seek_and_read, "seek_and_read"},
                 {20, seek_time, "seek_time"},
                 {40, walk_on, "walk_on"},
                 {90, read_stream, "read_stream"},
                 {140, consume, "consume"},
                 {60, take, "take"},
                 {60, acknowledge, "acknowledge"},
                 {20, give_back, "give_back"},
                 {20, dead_letter, "dead_letter"},
                 {15, time_out_job, "time_out_job"},
                 {25, set_cursor, "set_cursor"},
                 {4, delete_cursor, "delete_cursor"},
                 {12, close_a_handle, "close_a_handle"},
                 {10, change_group, "change_group"},
                 {6, configure_topic, "configure_topic"},
                 {3, configure_directory, "configure_directory"},
                 {8, trim_topic, "trim_topic"},
                 {6, sync_something, "sync_something"},
                 {2, split_topic, "split_topic"},
                 {8, rename_topic, "rename_topic"},
                 {7, delete_topic, "delete_topic"},
                 {8, look_at_retention, "look_at_retention"},
                 {4, check_info, "check_info"}};
    if (packing_is_forced && random_percent(&run->random, 5))
        pack(run);
    unsigned drawn = (unsigned)random_below(&run->random, 1000);
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        if (drawn < calls[i].share) {
            run->call = calls[i].name;
            calls[i].call(run);
            return;
        }
        drawn -= calls[i].share;
    }
}

static void report(const struct run *run)
{
    const struct tally *tally = &run->tally;
    printf("%-11s %" PRIu64 " operations, seed %" PRIu64 ": no difference; %" PRIu64 " closes, %" PRIu64
           " kills, %" PRIu64 " power cuts; appended %" PRIu64 " (%" PRIu64 " batches, %" PRIu64
           " over topics), compared %" PRIu64 ", consumed %" PRIu64 ", taken %" PRIu64 ", acknowledged %" PRIu64
           ", given back %" PRIu64 ", dead letters %" PRIu64 ", freed %" PRIu64 ", %" PRIu64 " trims, %" PRIu64
           " topics deleted, %" PRIu64 " groups made\n",
           run->backend, run->op, run->seed, tally->closes, tally->kills, tally->cuts, tally->appended, tally->batches,
           tally->shared, tally->compared, tally->consumed, tally->taken, tally->acknowledged, tally->given_back,
           tally->dead_letters, tally->freed, tally->trims, tally->deletes, tally->groups);
    if (packing_is_forced)
        printf("the log had packs after %" PRIu64 " calls to pack it\n", tally->packed);
}

static void run_backend(const char *backend, uint64_t seed, uint64_t ops, const char *parent)
{
    struct run *run = start_sessions(backend, seed, parent);
    run->ops = ops;
    while (run->op < ops)
        run_session(run, random_between(&run->random, 20, 500), one_call);
    run_session(run, 0, one_call); /* what the last one left */
    report(run);
    finish_sessions(run);
}

/* Only a build with the switches of sabotage.h can break anything. */
static bool break_something(const char *what)
{
#ifdef WALRUS_SABOTAGE
    store_sabotage.gaps_unsynced = strcmp(what, "gaps") == 0;
    store_sabotage.counts_unwritten = strcmp(what, "counts") == 0;
    store_sabotage.deliveries_unreserved = strcmp(what, "reservation") == 0;
    store_sabotage.round_unsynced = strcmp(what, "round-sync") == 0;
    store_sabotage.keys_forgotten = strcmp(what, "keys") == 0;
    store_sabotage.positions_ignored = strcmp(what, "positions") == 0;
#endif
    (void)what;
    return SABOTAGED(gaps_unsynced) || SABOTAGED(counts_unwritten) || SABOTAGED(keys_forgotten) ||
           SABOTAGED(positions_ignored) || SABOTAGED(deliveries_unreserved) || SABOTAGED(round_unsynced);
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"ops", required_argument, NULL, 'o'},
        {"seed", required_argument, NULL, 's'},
        {"backend", required_argument, NULL, 'b'},
        {"dir", required_argument, NULL, 'd'},
        {"break", required_argument, NULL, 'B'},
        {"metadata", no_argument, NULL, 'm'},
        {"jobs", no_argument, NULL, 'j'},
        {"once", no_argument, NULL, 'O'},
        {"packs", no_argument, NULL, 'p'},
        {"totals", no_argument, NULL, 'T'},
        {"lines", no_argument, NULL, 'L'},
        {NULL, 0, NULL, 0},
    };
    static const char *const backends[] = {"fd", "fd-no-uring", "mmap", "memory"};
    uint64_t ops = 20000;
    uint64_t seed = test_seed();
    const char *only = NULL;
    const char *parent = getenv("TMPDIR") ? getenv("TMPDIR") : "/tmp";
    bool (*run_other)(uint64_t seed, uint64_t ops) = NULL;
    int option;
    setvbuf(stdout, NULL, _IOLBF, 0);
    keep_freed_memory();
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        switch (option) {
        case 'o':
            ops = strtoull(optarg, NULL, 0);
            break;
        case 's':
            seed = strtoull(optarg, NULL, 0);
            break;
        case 'b':
            only = optarg;
            break;
        case 'd':
            parent = optarg;
            break;
        case 'L':
            payload_is_line = true;
            break;
        case 'T':
            model_sets_totals = true;
            break;
        case 'm':
            sample_metadata_is_on = true;
            break;
        case 'p':
            packing_force();
            break;
        case 'j':
            run_other = run_jobs;
            break;
        case 'O':
            run_other = run_once;
            break;
        case 'B':
            if (!break_something(optarg))
                return 2;
            break;
        default:
            return 2;
        }
    }
    printf("seed %" PRIu64 "\n", seed);
    if (run_other)
        return run_other(seed, ops) ? 0 : 1;
    for (size_t i = 0; i < sizeof backends / sizeof *backends; i++) {
        if (!only || strcmp(only, backends[i]) == 0)
            run_backend(backends[i], seed, ops, parent);
    }
    return 0;
}
