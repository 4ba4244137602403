/*
 * interrupted_repairs.c - repairs of damaged logs that fail or are cut off at each of their disk operations: the next
 * one comes to what an undisturbed one comes to.
 *
 *   interrupted_repairs [--logs N] [--seed S] [--sites N] [--packs]
 *
 * --sites: about so many of each log's operations are tried. --packs: the logs have packs.
 *
 * A repair of each log
 *  - has each disk operation fail, once and from there on, with EIO and with ENOSPC;
 *  - loses power before each change, with all that was not synced lost, and with some of it lost;
 *  - finds the disk full, with room for no page, one, and so on.
 * The repair tells of what failed. Then the log is repaired without that: every entry that the undisturbed repair keeps
 * is there, none is another or stands elsewhere, the check is clean, and there is nothing left to repair.
 *
 * Exit status 1: a finding, 2: usage.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "corrupt_disk.h"
#include "sample_reading.h"
#include "support/keep_memory.h"
#include "support/test_seed.h"
#include "store/check/repair.h"

#define FREE_PAGES_MAX 12u
#define PAGE_BYTES 4096u

/* One damaged log, and what an undisturbed repair makes of it. */
struct patient {
    struct run *run;
    struct memory_disk *disk; /* nothing on it is unsynced */
    struct reading repaired;
    uint64_t operations, changes;
    uint64_t step;  /* between two operations that are tried */
    char what[100]; /* happened to the repair that was looked at last */
};

static uint64_t interruptions;

static enum walrus_code repair(struct memory_disk *disk, struct walrus_repair_summary *summary,
                               struct walrus_error *error)
{
    struct io *io = memory_disk_open(disk);
    enum walrus_code code = repair_on(io, 0, NULL, NULL, summary, error);
    io->ops->destroy(io);
    return code;
}

struct file_search {
    const char *prefix;
    bool found;
};

static void find_file(const char *name, void *context)
{
    struct file_search *search = context;
    search->found |= strncmp(name, search->prefix, strlen(search->prefix)) == 0;
}

static bool has_file(struct memory_disk *disk, const char *prefix)
{
    struct io *io = memory_disk_open(disk);
    struct file_search search = {.prefix = prefix};
    (void)io->ops->list(io, find_file, &search);
    io->ops->destroy(io);
    return search.found;
}

static bool has_report(struct memory_disk *disk)
{
    return has_file(disk, "repair-");
}

static void check_next_repair(struct patient *patient, struct memory_disk *disk)
{
    static struct reading after;
    struct run *run = patient->run;
    struct walrus_repair_summary summary = {0}, second = {0};
    struct walrus_error error = {0};
    interruptions++;
    if (has_file(disk, "journal.damaged") && !has_file(patient->disk, "journal.damaged") && !has_report(disk))
        run_complain(run, "it has put the journal aside, and left no report");
    else if (repair(disk, &summary, &error) != WALRUS_OK)
        run_complain(run, "the next repair: %s", error.message);
    else if (summary.after.damaged + summary.after.missing + summary.after.unknown > 0)
        run_complain(run, "the check finds %" PRIu64 " damaged, %" PRIu64 " missing", summary.after.damaged,
                     summary.after.missing);
    else if (repair(disk, &second, &error) != WALRUS_OK || second.steps > 0)
        run_complain(run, "the one behind it takes %" PRIu64 " steps: %s", second.steps, error.message);
    if (run->found)
        return;
    read_log(run, disk, READ_WHOLE, &after);
    compare_readings(run, &patient->repaired, &after, patient->what);
}

/* ---- operations that fail ---- */

static void fail_operation(struct patient *patient, uint64_t nth, int number, enum memory_fault_mode mode)
{
    if (patient->run->found)
        return;
    struct memory_disk *disk = memory_disk_clone(patient->disk);
    struct walrus_error error = {0};
    snprintf(patient->what, sizeof(patient->what), "a repair of which operation %" PRIu64 " failed%s (errno %d)", nth,
             mode == MEMORY_FAULT_ONCE ? "" : ", and all behind it", number);
    memory_disk_fail(disk, MEMORY_DISK_ANY, nth, number, mode);
    bool all_well = repair(disk, NULL, &error) == WALRUS_OK;
    /* Room ahead is not written where there is none, which is no failure. */
    bool fails =
        mode == MEMORY_FAULT_FOR_GOOD || (number != ENOSPC && memory_disk_fault_hits(disk, MEMORY_DISK_ANY_CHANGE) > 0);
    if (all_well && fails)
        run_complain(patient->run, "it says that all is well");
    memory_disk_clear_faults(disk);
    check_next_repair(patient, disk);
    memory_disk_destroy(disk);
}

static void fail_operations(struct patient *patient)
{
    for (uint64_t nth = 1 + patient->run->number % patient->step; nth <= patient->operations; nth += patient->step) {
        fail_operation(patient, nth, EIO, MEMORY_FAULT_ONCE);
        fail_operation(patient, nth, EIO, MEMORY_FAULT_FOR_GOOD);
        fail_operation(patient, nth, ENOSPC, MEMORY_FAULT_ONCE);
        fail_operation(patient, nth, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    }
}

/* ---- power cuts ---- */

static void cut_power(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct patient *patient = context;
    uint64_t nth = ++patient->changes;
    for (unsigned i = 0; i < 2 && !patient->run->found; i++) {
        struct memory_disk *left =
            memory_disk_crash_as(disk, nth, i == 0 ? MEMORY_CRASH_LOSES_ALL : memory_crash_mode_of(nth));
        snprintf(patient->what, sizeof(patient->what), "a power cut (%s) before change %" PRIu64 " of a repair (%s)",
                 memory_crash_mode_name(i == 0 ? MEMORY_CRASH_LOSES_ALL : memory_crash_mode_of(nth)), nth,
                 memory_disk_kind_name(kind));
        check_next_repair(patient, left);
        memory_disk_destroy(left);
    }
}

static void cut_everywhere(struct patient *patient)
{
    struct memory_disk *disk = memory_disk_clone(patient->disk);
    struct walrus_error error = {0};
    memory_disk_knobs(disk)->on_operation = cut_power;
    memory_disk_knobs(disk)->on_operation_context = patient;
    if (repair(disk, NULL, &error) != WALRUS_OK)
        run_complain(patient->run, "repair: %s", error.message);
    memory_disk_knobs(disk)->on_operation = NULL;
    memory_disk_destroy(disk);
}

/* ---- a full disk ---- */

/* A repair that could change nothing leaves nothing. The journal goes first, because its replay would make room. */
static void check_no_report(struct patient *patient)
{
    struct memory_disk *disk = memory_disk_clone(patient->disk);
    struct io *io = memory_disk_open(disk);
    struct walrus_error error = {0};
    bool has_journal;
    (void)journal_replay(io, &(struct journal_damage){0}, &has_journal, &error);
    io->ops->destroy(io);
    memory_disk_knobs(disk)->capacity_bytes = memory_disk_used_bytes(disk);
    if (repair(disk, NULL, &error) != WALRUS_OK && has_report(disk))
        run_complain(patient->run, "it left a report");
    memory_disk_destroy(disk);
}

static void fill_disk(struct patient *patient)
{
    for (unsigned pages = 0; pages < FREE_PAGES_MAX && !patient->run->found; pages++) {
        struct memory_disk *disk = memory_disk_clone(patient->disk);
        struct walrus_error error = {0};
        snprintf(patient->what, sizeof(patient->what), "a repair with %u pages free", pages);
        memory_disk_knobs(disk)->capacity_bytes = memory_disk_used_bytes(disk) + pages * PAGE_BYTES;
        enum walrus_code code = repair(disk, NULL, &error);
        if (code != WALRUS_OK && code != WALRUS_E_NO_SPACE)
            run_complain(patient->run, "%s", error.message);
        if (code != WALRUS_OK && strstr(error.message, "replace catalog") && !has_report(disk))
            run_complain(patient->run, "it has begun its steps, and left no report");
        if (pages == 0)
            check_no_report(patient);
        memory_disk_knobs(disk)->capacity_bytes = 0;
        check_next_repair(patient, disk);
        memory_disk_destroy(disk);
    }
}

/* ---- logs ---- */

/* False: there is nothing to repair, or nothing that could be. */
static bool repair_undisturbed(struct patient *patient)
{
    struct memory_disk *disk = memory_disk_clone(patient->disk);
    struct walrus_repair_summary summary = {0};
    struct walrus_error error = {0};
    uint64_t before = memory_disk_operations(disk, MEMORY_DISK_ANY);
    bool repaired = repair(disk, &summary, &error) == WALRUS_OK && summary.steps > 0;
    patient->operations = memory_disk_operations(disk, MEMORY_DISK_ANY) - before;
    if (repaired)
        read_log(patient->run, disk, READ_WHOLE, &patient->repaired);
    memory_disk_destroy(disk);
    return repaired;
}

static bool try_log(struct run *run, uint64_t sites)
{
    static struct patient patient;
    struct random_source random = {random_mix(run->seed, run->number)};
    struct memory_disk *disk = memory_disk_clone(run->sample->disk);
    corrupt_disk(disk, run->sample->older, &random, run->damage, sizeof(run->damage));
    patient = (struct patient){.run = run, .disk = memory_disk_crash_as(disk, 0, MEMORY_CRASH_KEEPS_ALL)};
    memory_disk_destroy(disk);
    snprintf(patient.what, sizeof(patient.what), "nothing");
    bool repaired = repair_undisturbed(&patient);
    if (repaired) {
        patient.step = patient.operations / sites + 1;
        fail_operations(&patient);
        cut_everywhere(&patient);
        fill_disk(&patient);
    }
    if (run->found)
        printf("FINDING: %s\n  damage: %s\n  happened: %s\n  log %" PRIu64 " of --seed %" PRIu64 "\n", run->finding,
               run->damage, patient.what, run->number, run->seed);
    memory_disk_destroy(patient.disk);
    return repaired;
}

static uint64_t number(const char *text)
{
    char *end;
    uint64_t value = strtoull(text, &end, 0);
    if (*end || end == text || value == 0) {
        fprintf(stderr, "interrupted_repairs: not a number above 0: %s\n", text);
        exit(2);
    }
    return value;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"logs", required_argument, NULL, 'n'},
                                            {"seed", required_argument, NULL, 's'},
                                            {"sites", required_argument, NULL, 'i'},
                                            {"packs", no_argument, NULL, 'p'},
                                            {NULL, 0, NULL, 0}};
    uint64_t logs = 10, sites = UINT64_MAX, tried = 0;
    struct run run = {.seed = test_seed()};
    bool has_packs = false;
    int option;
    keep_freed_memory();
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        if (option == 'n')
            logs = number(optarg);
        else if (option == 's')
            run.seed = number(optarg);
        else if (option == 'p')
            has_packs = true;
        else if (option == 'i')
            sites = number(optarg);
        else
            return 2;
    }
    for (; tried < logs && !run.found; run.number++) {
        struct sample sample = {0};
        if (has_packs)
            sample_make_packed(&sample, random_mix(run.seed, run.number));
        else
            sample_make(&sample, random_mix(run.seed, run.number), true);
        run.sample = &sample;
        tried += try_log(&run, sites);
        sample_free(&sample);
    }
    printf("%" PRIu64 " logs, %" PRIu64 " interrupted repairs; %s\n", tried, interruptions,
           run.found ? "1 finding" : "no finding");
    return run.found;
}
