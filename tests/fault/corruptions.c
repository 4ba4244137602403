/*
 * corruptions.c - damages logs in every way that is known, and looks at what the engine makes of them.
 *
 *   corruptions [--count N] [--seconds T] [--seed S] [--findings N] [--killed-too] [--break
 * payload-check|repair-greedy] corruptions --seed S --case K [--keep DIR]     one case, as a finding names it; the
 * damaged log to an empty directory
 *
 * It ends with the first finding, or the Nth. --killed-too: a group, topic or cursor that was there when a log was
 * closed is asked for after it was opened again and killed, too. The format of today does not keep all of that.
 * --packs: the logs have packs, and some of them lost power while they were being packed.
 * --lines: most entries of the topics of lines are in runs.
 *
 * For each case a copy of a small log is damaged. Then
 *  - the log is opened and all of it read, past what is damaged: no entry is ever another than the one that was
 *    appended with its sequence, and none stands elsewhere in the stream;
 *  - entries that are missing are told of, by `walrus check` and by the open;
 *  - names, settings and the groups' cursors are as they were, or damage is told of;
 *  - a group consumes everything, and retention frees what it may: nothing that another group has not read, and nothing
 *    that a topic was to keep, told of or not;
 *  - a copy is repaired: whatever could be read before can be read, and nothing is damaged any more; the same once
 *    more, which changes nothing; an append goes on behind all sequences that were ever used, where anything tells
 * them;
 *  - none of it ends the process, or takes more than a minute.
 *
 * Exit status 1: a finding (with --break: none, so that the rig would miss that bug), 2: usage.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "corrupt_disk.h"
#include "sample_reading.h"
#include "support/keep_memory.h"
#include "support/payload.h"
#include "support/test_seed.h"
#include "store/log/clean_mark.h"
#include "store/check/inspect.h"
#include "store/check/repair.h"
#include "store/files/sabotage.h"

#define SAMPLE_COUNT 24u
#define CASES_PER_SAMPLES 2000u /* then other samples are made */

static struct {
    uint64_t lost, repaired, unrepairable, steps;
} totals;

static volatile uint64_t case_now, seed_now;

static void on_signal(int signal_number)
{
    char text[160];
    int size = snprintf(text, sizeof(text), "corruptions: signal %d in --seed %llu --case %llu\n", signal_number,
                        (unsigned long long)seed_now, (unsigned long long)case_now);
    (void)!write(STDERR_FILENO, text, (size_t)size);
    signal(signal_number, SIG_DFL);
    raise(signal_number);
}

/* ---- judging ---- */

static uint64_t count_missing(const struct run *run, const struct reading *reading, bool only_middle)
{
    uint64_t missing = 0;
    for (size_t t = 0; t < SAMPLE_TOPICS; t++) {
        const struct sample_topic *of = &run->sample->topics[t];
        uint64_t last = of->next;
        while (only_middle && last > of->first && !reading->there[t][last - 1])
            last--;
        for (uint64_t s = of->first; s < last; s++)
            missing += !reading->there[t][s];
    }
    return missing;
}

/* The disk as it is when files have got their names back and nothing else is repaired yet. */
struct renaming {
    struct memory_disk *disk;
    struct memory_disk *renamed; /* NULL: no file had another one's name, or that was all */
    bool moves;
    bool changes; /* the repair took any step */
};

static int watch_renaming(const struct walrus_repair_step *step, void *context)
{
    struct renaming *renaming = context;
    renaming->changes = true;
    if (step->kind == WALRUS_REPAIR_FILE_MOVED)
        renaming->moves = true;
    else if (renaming->moves && !renaming->renamed)
        renaming->renamed = memory_disk_clone(renaming->disk);
    return 0;
}

/* What the names hid counts: an entry that could be read while the file before it was gone may stand behind a torn
 * tail. */
static void forget_hidden(struct run *run, struct memory_disk *renamed, struct reading *before)
{
    static struct reading now;
    read_log(run, renamed, 0, &now);
    if (now.opened)
        before->standing = now.standing; /* where the cursors' file had another name, topics begin where blocks do */
    for (size_t t = 0; now.opened && t < SAMPLE_TOPICS; t++) {
        for (size_t s = 0; s < SAMPLE_ENTRIES_MAX; s++)
            before->there[t][s] &= now.there[t][s];
        before->next[t] = now.next[t] < before->next[t] ? now.next[t] : before->next[t];
    }
}

static enum walrus_code repair(struct memory_disk *disk, struct renaming *renaming,
                               struct walrus_repair_summary *summary, struct walrus_error *error)
{
    struct io *io = memory_disk_open(disk);
    enum walrus_code code = repair_on(io, 0, renaming ? watch_renaming : NULL, renaming, summary, error);
    io->ops->destroy(io);
    return code;
}

static bool is_clean(const struct walrus_inspect_summary *summary)
{
    return summary->damaged + summary->missing + summary->unknown == 0;
}

/* Names, settings and cursors are as they were, or damage is told of, by the check and by the open. Where a crash may
 * have taken the newest of them, no group stands farther on than it had come. */
static void judge_standing(struct run *run, const struct reading *reading, bool check_tells)
{
    char what[200];
    bool told = check_tells && reading->tells;
    if (!reading->opened || told)
        return;
    const struct sample *sample = run->sample;
    bool wrong = run_knows_all(run) ? standing_differs(&sample->standing, &reading->standing, what, sizeof(what))
                                    : standing_passed(&sample->standing, &reading->standing, what, sizeof(what));
    if (!wrong && run->killed_too && !strstr(run->damage, "mark"))
        wrong = standing_vanished(&sample->closed, &reading->standing, what, sizeof(what));
    if (wrong)
        run_complain(run, "%s, which %s tells of", what,
                     check_tells      ? "only the check"
                     : reading->tells ? "only the open"
                                      : "nothing");
}

static void repair_twice(struct run *run, const struct memory_disk *damaged, struct reading *before)
{
    struct memory_disk *disk = memory_disk_clone((struct memory_disk *)(uintptr_t)damaged);
    struct walrus_repair_summary summary = {0}, second = {0};
    struct walrus_error error = {0};
    static struct reading after;
    struct renaming renaming = {.disk = disk};
    enum walrus_code code = repair(disk, &renaming, &summary, &error);
    totals.steps += summary.steps;
    if (renaming.moves && !renaming.renamed) /* nothing else was to be repaired */
        renaming.renamed = memory_disk_clone(disk);
    if (code == WALRUS_OK) {
        totals.repaired++;
        if (!is_clean(&summary.after))
            run_complain(run, "after the repair the check finds %" PRIu64 " damaged, %" PRIu64 " missing",
                         summary.after.damaged, summary.after.missing);
        if (repair(disk, NULL, &second, &error) != WALRUS_OK || second.steps > 0)
            run_complain(run, "the second repair takes %" PRIu64 " steps: %s", second.steps, error.message);
        read_log(run, disk, READ_WHOLE, &after);
        if (renaming.renamed)
            forget_hidden(run, renaming.renamed, before);
        if (before->opened) {
            compare_readings(run, before, &after, "the repair");
            compare_standings(run, before, &after, "the repair");
        }
        read_log(run, disk, READ_WHOLE | READ_FREES | READ_APPENDS, &after);
    } else if (code == WALRUS_E_DAMAGED || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_VERSION) {
        totals.unrepairable++; /* nothing tells which log it is, or no file is left, and an open makes a new one */
        printf("beyond repair: %s\n  damage: %s\n  repeat: --seed %" PRIu64 " --case %" PRIu64 "\n", error.message,
               run->damage, run->seed, run->number);
        if (renaming.changes && code == WALRUS_E_DAMAGED)
            run_complain(run, "the repair changed the log and then gave up: %s", error.message);
        if (before->opened && code != WALRUS_E_VERSION && (code != WALRUS_E_NOT_FOUND || before->entries > 0))
            run_complain(run, "a log that can be opened cannot be repaired: %s", error.message);
    } else {
        run_complain(run, "repair: %s", error.message);
    }
    if (renaming.renamed)
        memory_disk_destroy(renaming.renamed);
    memory_disk_destroy(disk);
}

/* Whether the log has a mark by which it is as it was closed. */
static bool has_clean_mark(struct memory_disk *disk)
{
    struct io *io = memory_disk_open(disk);
    struct io_file *file = NULL;
    uint8_t clean[4] = {0};
    if (io->ops->open(io, MARK_NAME, IO_READ_ONLY, &file) == 0) {
        (void)io_read_padded(file, clean, sizeof(clean), MARK_STATE_PLACE + 4);
        file->ops->close(file);
    }
    io->ops->destroy(io);
    return clean[0] == 1;
}

/* An open that meets an error of the disk takes nothing that the next one could have read, but for what only the clean
 * mark told: one that could not be read or taken back is removed, and the log may go on without it; and where nothing
 * can be written any more, its word cannot be given again. */
static void open_with_error(struct run *run, const struct memory_disk *damaged, struct random_source *random,
                            const struct reading *before)
{
    static const enum memory_disk_kind kinds[] = {MEMORY_DISK_READ, MEMORY_DISK_READ, MEMORY_DISK_WRITE,
                                                  MEMORY_DISK_SYNC, MEMORY_DISK_OPEN};
    static struct reading after;
    /* What was damaged is on the disk: else a failed sync may take it. */
    struct memory_disk *disk =
        memory_disk_crash_as((struct memory_disk *)(uintptr_t)damaged, 1, MEMORY_CRASH_KEEPS_ALL);
    struct walrus_log *log = NULL;
    struct walrus_error error = {0};
    enum memory_disk_kind kind = kinds[random_below(random, 5)];
    uint64_t nth = random_between(random, 1, random_percent(random, 50) ? 20 : 300);
    bool once = random_percent(random, 50);
    char what[100];
    snprintf(what, sizeof(what), "an open of which %s %" PRIu64 " failed%s", memory_disk_kind_name(kind), nth,
             once ? "" : ", and all behind it");
    bool lost_mark = memory_disk_file_bytes(disk, "mark") > 0, was_clean = has_clean_mark(disk);
    bool is_mute = !once && (kind == MEMORY_DISK_WRITE || kind == MEMORY_DISK_SYNC);
    memory_disk_fail(disk, kind, nth, EIO, once ? MEMORY_FAULT_ONCE : MEMORY_FAULT_FOR_GOOD);
    bool goes_on = sample_open(disk, &log, &error) == WALRUS_OK;
    if (goes_on)
        (void)walrus_close(log, &error);
    memory_disk_clear_faults(disk);
    lost_mark &=
        goes_on || memory_disk_file_bytes(disk, "mark") == 0 || (is_mute && was_clean && !has_clean_mark(disk));
    read_log(run, disk, 0, &after);
    if (!after.opened)
        run_complain(run, "cannot be opened after %s: %s", what, run->refusal);
    else if (!lost_mark) {
        compare_readings(run, before, &after, what);
        compare_standings(run, before, &after, what);
    }
    memory_disk_destroy(disk);
}

/* Whatever a crash left of it, a sample is clean and has nothing to repair. */
static void judge_undamaged(struct run *run)
{
    struct memory_disk *disk = memory_disk_clone(run->sample->disk);
    struct walrus_repair_summary summary = {0};
    struct walrus_error error = {0};
    snprintf(run->damage, sizeof(run->damage), "none");
    if (repair(disk, NULL, &summary, &error) != WALRUS_OK || summary.steps > 0 || !is_clean(&summary.after))
        run_complain(run, "the repair of a sound log takes %" PRIu64 " steps: %s", summary.steps, error.message);
    memory_disk_destroy(disk);
}

/* keep: where the damaged log goes, for a look with `walrus`, or NULL. */
static void run_case(struct run *run, const char *keep)
{
    static struct reading before;
    struct random_source random = {random_mix(run->seed, run->number)};
    struct walrus_inspect_summary summary = {0};
    struct walrus_error error = {0};
    struct memory_disk *disk = memory_disk_clone(run->sample->disk);
    corrupt_disk(disk, run->sample->older, &random, run->damage, sizeof(run->damage));
    if (keep && !memory_disk_save(disk, keep))
        fprintf(stderr, "%s: the damaged log cannot be kept there\n", keep);

    struct memory_disk *opened = memory_disk_clone(disk);
    read_log(run, opened, READ_FREES, &before);
    memory_disk_destroy(opened);

    struct io *io = memory_disk_open(disk);
    enum walrus_code code = inspect_on(io, 0, NULL, NULL, &summary, &error);
    io->ops->destroy(io);
    /* Without a clean mark the end of a topic may go untold: then nothing tells that there was more. */
    uint64_t missing = before.opened ? count_missing(run, &before, !run_knows_all(run)) : 0;
    totals.lost += missing;
    if (missing > 0 && code == WALRUS_OK && is_clean(&summary))
        run_complain(run, "%" PRIu64 " entries are missing, and the check finds nothing", missing);
    judge_standing(run, &before, code != WALRUS_OK || !is_clean(&summary) || summary.gone > 0);
    if (before.opened && random_percent(&random, 25))
        open_with_error(run, disk, &random, &before);
    repair_twice(run, disk, &before);
    memory_disk_destroy(disk);
}

static bool break_something(const char *what)
{
#ifdef WALRUS_SABOTAGE
    if (strcmp(what, "payload-check") == 0)
        return store_sabotage.payloads_unchecked = true;
    if (strcmp(what, "repair-greedy") == 0)
        return store_sabotage.repair_greedy = true;
#endif
    fprintf(stderr, "corruptions: nothing to break by that name in this build: %s\n", what);
    return false;
}

static uint64_t number(const char *text)
{
    char *end;
    uint64_t value = strtoull(text, &end, 0);
    if (*end || end == text) {
        fprintf(stderr, "corruptions: not a number: %s\n", text);
        exit(2);
    }
    return value;
}

static double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"count", required_argument, NULL, 'n'},
                                            {"seconds", required_argument, NULL, 't'},
                                            {"seed", required_argument, NULL, 's'},
                                            {"break", required_argument, NULL, 'b'},
                                            {"case", required_argument, NULL, 'c'},
                                            {"keep", required_argument, NULL, 'k'},
                                            {"findings", required_argument, NULL, 'f'},
                                            {"killed-too", no_argument, NULL, 'l'},
                                            {"packs", no_argument, NULL, 'p'},
                                            {"lines", no_argument, NULL, 'L'},
                                            {NULL, 0, NULL, 0}};
    uint64_t count = 10000, only = UINT64_MAX, findings = 0, findings_max = 1, i;
    struct run run = {.seed = test_seed()};
    static struct sample samples[SAMPLE_COUNT];
    const char *broken = NULL, *keep = NULL;
    double seconds = 1e9, start = now_s();
    bool has_packs = false;
    int option;
    keep_freed_memory();
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        if (option == 'n')
            count = number(optarg);
        else if (option == 't')
            seconds = (double)number(optarg);
        else if (option == 's')
            run.seed = number(optarg);
        else if (option == 'c')
            only = number(optarg);
        else if (option == 'b')
            broken = optarg;
        else if (option == 'k')
            keep = optarg;
        else if (option == 'l')
            run.killed_too = true;
        else if (option == 'p')
            has_packs = true;
        else if (option == 'L')
            payload_is_line = true;
        else if (option == 'f')
            findings_max = number(optarg);
        else
            return 2;
    }
    if (broken && !break_something(broken))
        return 2;
    printf("seed %" PRIu64 "%s%s\n", run.seed, broken ? ", broken on purpose: " : "", broken ? broken : "");
    fflush(stdout);
    seed_now = run.seed;
    signal(SIGSEGV, on_signal);
    signal(SIGABRT, on_signal);
    signal(SIGFPE, on_signal);
    signal(SIGALRM, on_signal);
    for (i = only == UINT64_MAX ? 0 : only;
         findings < findings_max && (i < count || i == only) && now_s() - start < seconds; i++) {
        struct sample *sample = &samples[i % SAMPLE_COUNT];
        uint64_t sample_seed = random_mix(run.seed + i / CASES_PER_SAMPLES, i % SAMPLE_COUNT);
        bool is_new = false;
        if (!sample->disk || sample->seed != sample_seed) {
            if (sample->disk)
                sample_free(sample);
            if (has_packs)
                sample_make_packed(sample, sample_seed);
            else
                sample_make(sample, sample_seed, true);
            is_new = true;
        }
        run.sample = sample;
        run.number = case_now = i;
        if (i > 0 && i % 100000 == 0) {
            printf("%" PRIu64 " so far\n", i);
            fflush(stdout);
        }
        alarm(60);
        run.found = false;
        if (is_new)
            judge_undamaged(&run);
        if (!run.found)
            run_case(&run, keep);
        if (run.found) {
            findings++;
            printf("FINDING: %s\n  damage: %s\n  repeat: --seed %" PRIu64 " --case %" PRIu64 "%s%s%s%s%s\n", run.finding,
                   run.damage, run.seed, run.number, has_packs ? " --packs" : "", payload_is_line ? " --lines" : "",
                   run.killed_too ? " --killed-too" : "", broken ? " --break " : "",
                   broken ? broken : "");
        }
        if (i == only)
            break;
    }
    alarm(0);
    char found[40] = "no finding";
    if (findings > 0)
        snprintf(found, sizeof(found), "%" PRIu64 " finding%s", findings, findings == 1 ? "" : "s");
    double elapsed = now_s() - start;
    printf("%" PRIu64 " corruptions in %.1f s (%.0f/s): %" PRIu64 " opens, %" PRIu64 " refused, %" PRIu64
           " entries compared, %" PRIu64 " missed; %" PRIu64 " repairs in %" PRIu64 " steps, %" PRIu64
           " logs beyond repair; %" PRIu64 " entries freed; %s\n",
           i, elapsed, (double)i / elapsed, run.opened, run.refused, run.entries, totals.lost, totals.repaired,
           totals.steps, totals.unrepairable, run.freed, found);
    for (size_t s = 0; s < SAMPLE_COUNT; s++) {
        if (samples[s].disk)
            sample_free(&samples[s]);
    }
    if (broken && findings == 0)
        printf("nothing was found although %s is broken\n", broken);
    return (findings > 0) != (broken != NULL);
}
