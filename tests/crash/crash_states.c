#include "crash_states.h"

#include <walrus/walrus_undo.h>

#include "../support/predecessor.h"
#include "sample_metadata.h"
#include "cut_break.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/files/catalog.h"
#include "store/files/cursor_file.h"
#include "store/check/inspect.h"
#include "store/files/journal.h"
#include "store/log/log.h"
#include "crash/packing.h"

enum walrus_code open_disk(struct memory_disk *disk, const struct walrus_options *options, struct walrus_log **log,
                           struct walrus_error *error)
{
    struct io *io = memory_disk_open(disk);
    cut_break_io(io);
    return log_open_on(io, options, log, error);
}

/* Recovers and compares. The log stays open when all was well, else it is NULL. */
static struct walrus_log *recover(struct crash_visits *visits, struct memory_disk *disk,
                                  const struct expected_log *expected, bool with_stream, const char *which,
                                  struct seen_log *seen)
{
    struct walrus_log *log = NULL;
    struct walrus_error error = {0};
    struct finding finding = {0};
    visits->states++;
    if (open_disk(disk, &visits->options, &log, &error) != WALRUS_OK) {
        finding_set(&visits->finding, "%s: open failed: %s", which, error.message);
        return NULL;
    }
    if (!verify_log(log, expected, with_stream, seen, &finding)) {
        struct walrus_log_info info = {0};
        walrus_log_info(log, &info, NULL);
        finding_set(&visits->finding, "%s: %s%s%s", which, finding.text, info.recovery_note[0] ? "; recovery: " : "",
                    info.recovery_note);
        walrus_close(log, NULL);
        return NULL;
    }
    for (size_t i = 0; i < MODEL_TOPICS; i++)
        visits->entries_compared += seen->topics[i].count;
    return log;
}

/* What a cut leaves and the format cannot tell from damage, so that the open reports it, too: docs/internals/testing.md. */
static bool may_look_damaged(const struct walrus_item *item)
{
    return (item->kind == WALRUS_ITEM_GAP && strcmp(item->file, CATALOG_NAME) == 0) ||
           (item->kind == WALRUS_ITEM_CURSOR && strcmp(item->file, CURSOR_FILE_NAME) == 0);
}

/* Else a cut damages nothing. */
static int look_at(const struct walrus_item *item, void *context)
{
    struct crash_visits *visits = context;
    bool bad = item->verdict == WALRUS_VERDICT_DAMAGED || item->verdict == WALRUS_VERDICT_MISSING ||
               item->verdict == WALRUS_VERDICT_UNKNOWN;
    if (!bad || may_look_damaged(item))
        return 0;
    finding_set(&visits->finding, "look after the cut: %s at %llu: %s", item->file,
                (unsigned long long)item->file_offset, item->note);
    return 1;
}

/* Who only looks finds what an open finds afterwards, and changes nothing. */
static bool look(struct crash_visits *visits, struct memory_disk *disk, struct walrus_inspect_summary *summary)
{
    struct walrus_error error = {0};
    struct io *io = memory_disk_open(disk);
    uint64_t changes = memory_disk_operations(disk, MEMORY_DISK_ANY_CHANGE);
    enum walrus_code code = inspect_on(io, 0, look_at, visits, summary, &error);
    io->ops->destroy(io);
    visits->looks++;
    if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND) /* the log was just being made */
        finding_set(&visits->finding, "look after the cut: %s", error.message);
    else if (memory_disk_operations(disk, MEMORY_DISK_ANY_CHANGE) != changes)
        finding_set(&visits->finding, "look after the cut: something was changed");
    return !visits->finding.found;
}

static int add_entries(const struct walrus_deleted_topic *topic, void *sum)
{
    *(uint64_t *)sum += topic->next_sequence - topic->first_sequence;
    return 0;
}

static void compare_look(struct crash_visits *visits, struct walrus_log *log, const struct seen_log *seen,
                         const struct walrus_inspect_summary *looked)
{
    struct walrus_log_info info = {0};
    uint64_t there = 0, damages = looked->damaged + looked->missing + looked->unknown;
    for (size_t i = 0; i < MODEL_TOPICS; i++)
        there += seen->topics[i].exists ? seen->topics[i].count - seen->topics[i].first : 0;
    (void)walrus_deleted_list(log, add_entries, &there, NULL);
    if (there != looked->entries)
        finding_set(&visits->finding, "look after the cut: %llu entries, and the open found %llu",
                    (unsigned long long)looked->entries, (unsigned long long)there);
    walrus_log_info(log, &info, NULL);
    if ((damages > 0) != (info.recovered_damages > 0))
        finding_set(&visits->finding, "look after the cut: %llu damaged places, and the open found %llu (%s)",
                    (unsigned long long)damages, (unsigned long long)info.recovered_damages, info.recovery_note);
}

/* The files for packs take the space of their headers and of the packs that count, and no more. */
static void check_pack_space(struct crash_visits *visits, struct memory_disk *disk, struct walrus_log *log)
{
    uint64_t packed_bytes = packing_space(log).packed_bytes;
    uint64_t used_bytes = 0;
    for (size_t i = 0; i < log->segments.count; i++) {
        char name[SEGMENT_NAME_BYTES];
        segment_name(log->segments.segments[i]->id, name);
        uint64_t bytes = memory_disk_file_bytes(disk, name);
        if (log->segments.segments[i]->holds_packs && bytes > SEGMENT_FIRST_BLOCK)
            used_bytes += bytes - SEGMENT_FIRST_BLOCK;
    }
    visits->packed_states += packed_bytes > 0;
    if (used_bytes > packed_bytes && log->findings.damages == 0)
        finding_set(&visits->finding, "LEAK: the files for packs take %llu bytes, and the packs %llu",
                    (unsigned long long)used_bytes, (unsigned long long)packed_bytes);
}

static bool close_recovered(struct crash_visits *visits, struct walrus_log *log, const char *which)
{
    struct walrus_error error = {0};
    if (log && walrus_close(log, &error) != WALRUS_OK)
        finding_set(&visits->finding, "%s: close after recovery: %s", which, error.message);
    return !visits->finding.found;
}

/* A sync changes nothing that can be read. */
static uint64_t changes_of(struct memory_disk *disk)
{
    return memory_disk_operations(disk, MEMORY_DISK_ANY_CHANGE) - memory_disk_operations(disk, MEMORY_DISK_SYNC) -
           memory_disk_operations(disk, MEMORY_DISK_SYNC_DIRECTORY);
}

/* A read-only open keeps the same promises, changes nothing, and shows exactly what the next open for writing does. */
static void compare_read_only(struct crash_visits *visits, struct memory_disk *original,
                              const struct expected_log *expected)
{
    struct memory_disk *disk = memory_disk_clone(original);
    struct expected_log exact = *expected;
    struct seen_log seen, again;
    visits->options.access = WALRUS_READ_ONLY;
    /* Else the log was just being made. */
    struct walrus_log *log = memory_disk_file_bytes(disk, CATALOG_NAME) > 0
                                 ? recover(visits, disk, expected, true, "read-only", &seen)
                                 : NULL;
    visits->options.access = WALRUS_READ_WRITE;
    if (log && close_recovered(visits, log, "read-only")) {
        if (changes_of(disk) > 0)
            finding_set(&visits->finding, "read-only: something was changed");
        expect_what_was_seen(&exact, &seen);
        close_recovered(visits, recover(visits, disk, &exact, false, "after read-only", &again), "after read-only");
    }
    memory_disk_destroy(disk);
}

static void cut_and_compare(struct crash_visits *visits, struct memory_disk *disk, const struct expected_log *expected,
                            uint64_t seed, const char *which)
{
    struct seen_log seen;
    struct memory_disk *after = memory_disk_crash(disk, seed);
    close_recovered(visits, recover(visits, after, expected, false, which, &seen), which);
    memory_disk_destroy(after);
}

/* ---- a cut in the middle of the recovery ------------------------------------------------------------------------- */

struct interruption {
    uint64_t operations_left;
    uint64_t seed;
    struct memory_disk *left; /* what that cut leaves */
};

static void interrupt(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct interruption *interruption = context;
    (void)kind;
    if (interruption->operations_left > 0 && --interruption->operations_left == 0)
        interruption->left = memory_disk_crash(disk, interruption->seed);
}

/* ---- a disk that fails while the log is opened ------------------------------------------------------------------- */

/* An error is no verdict on what could not be looked at, and recovery may stop after each of its writes: whatever comes
 * of this open, the next one, with the disk well again, finds all that there was. */
static void open_in_vain(struct crash_visits *visits, struct memory_disk *disk, struct random_source *random)
{
    static const enum memory_disk_kind kinds[] = {
        MEMORY_DISK_READ,     MEMORY_DISK_READ,  MEMORY_DISK_READ,   MEMORY_DISK_READ,  MEMORY_DISK_NEXT_DATA,
        MEMORY_DISK_SIZE,     MEMORY_DISK_OPEN,  MEMORY_DISK_LIST,   MEMORY_DISK_WRITE, MEMORY_DISK_WRITE,
        MEMORY_DISK_ALLOCATE, MEMORY_DISK_PUNCH, MEMORY_DISK_RENAME, MEMORY_DISK_UNLINK};
    enum memory_disk_kind kind = kinds[random_below(random, sizeof kinds / sizeof kinds[0])];
    uint64_t nth = 1 + random_below(random, random_percent(random, 50) ? 12 : 150);
    struct walrus_log *log = NULL;
    struct walrus_error error = {0};
    memory_disk_fail(disk, kind, nth, EIO, random_percent(random, 70) ? MEMORY_FAULT_ONCE : MEMORY_FAULT_FOR_GOOD);
    if (open_disk(disk, &visits->options, &log, &error) == WALRUS_OK)
        walrus_close(log, NULL);
    visits->failed_opens += memory_disk_fault_hits(disk, kind) > 0;
    memory_disk_clear_faults(disk);
}

/* ---- appends after the recovery ---------------------------------------------------------------------------------- */

struct continuation {
    struct crash_visits *visits;
    struct walrus_log *log;
    struct random_source *random;
    struct expected_log expected;
    struct model_entry *entries[MODEL_TOPICS]; /* seen ones, then the new ones */
    size_t old_count[MODEL_TOPICS];
    size_t count[MODEL_TOPICS];
    struct walrus_topic *handles[MODEL_TOPICS];
    struct model_shared *shared; /* those that were seen, then perhaps a new one */
};

#define MORE_MAX 12u

/* Every topic of a script has these permissions, so a successor gets them too. */
static const struct walrus_topic_settings private_topic = {.attributes.mode = 0600};

/* It has no cursor, unless it follows a rotated topic. */
static void expect_new_topic(struct continuation *more, size_t index)
{
    struct expected_topic *topic = &more->expected.topics[index];
    struct walrus_topic *predecessor = open_predecessor(more->log, topic->name);
    topic->modes = &private_topic.attributes.mode;
    topic->mode_count = 1;
    for (size_t g = 0; g < MODEL_GROUPS; g++) {
        const bool exists =
            predecessor && walrus_cursor_find(predecessor, more->expected.groups[g].name, NULL, NULL, NULL) == WALRUS_OK;
        topic->cursors[g] = (struct expected_cursor){.may_exist = exists, .must_exist = exists, .set_to = UINT64_MAX};
    }
    topic->first_low = topic->first_high = 0;
    topic->may_exist = topic->must_exist = true;
    walrus_topic_close(predecessor);
}

/* Opens or makes the topic, and makes room for more entries. */
static bool begin_more(struct continuation *more, size_t index)
{
    struct expected_topic *topic = &more->expected.topics[index];
    struct walrus_error error = {0};
    if (more->entries[index])
        return true;
    if (!topic->may_exist)
        expect_new_topic(more, index);
    if (walrus_topic_open(more->log, topic->name, WALRUS_CREATE | WALRUS_CREATE_PARENTS, &private_topic,
                          &more->handles[index], &error) != WALRUS_OK) {
        finding_set(&more->visits->finding, "after recovery: open %s: %s", topic->name, error.message);
        return false;
    }
    struct model_entry *entries = calloc(topic->max_count + MORE_MAX, sizeof *entries);
    if (!entries)
        abort();
    if (topic->max_count)
        memcpy(entries, topic->entries, topic->max_count * sizeof *entries);
    topic->entries = more->entries[index] = entries;
    more->old_count[index] = more->count[index] = topic->max_count;
    for (size_t i = 0; i < MODEL_NAMESPACES; i++) {
        if (model_is_parent(more->expected.namespaces[i].name, topic->name))
            more->expected.namespaces[i].may_exist = more->expected.namespaces[i].must_exist = true;
    }
    return true;
}

static struct model_entry *add_more(struct continuation *more, size_t index, bool starts_unit)
{
    struct expected_topic *topic = &more->expected.topics[index];
    struct model_entry *entry = &more->entries[index][more->count[index]++];
    entry->length = random_below(more->random, random_percent(more->random, 80) ? 300 : 9000);
    entry->bytes = malloc(entry->length + 1);
    entry->starts_unit = starts_unit;
    entry->shared = 0;
    payload_fill(entry->bytes, entry->length, random_next(more->random));
    topic->min_count = topic->max_count = more->count[index];
    return entry;
}

static bool check_more(struct continuation *more, size_t index, enum walrus_code code, uint64_t got, uint64_t wanted,
                       const struct walrus_error *error)
{
    const char *name = more->expected.topics[index].name;
    if (code != WALRUS_OK)
        finding_set(&more->visits->finding, "after recovery: append to %s: %s", name, error->message);
    else if (got != wanted)
        finding_set(&more->visits->finding, "after recovery: append to %s got sequence %llu, not %llu", name,
                    (unsigned long long)got, (unsigned long long)wanted);
    return !more->visits->finding.found;
}

static bool append_more(struct continuation *more, size_t index)
{
    struct walrus_error error = {0};
    size_t add_count = 1 + random_below(more->random, 6);
    struct walrus_slice slices[8];
    bool as_batch = random_percent(more->random, 40);
    if (!begin_more(more, index))
        return false;
    size_t first = more->count[index];
    for (size_t i = 0; i < add_count; i++) {
        const struct model_entry *entry = add_more(more, index, !as_batch || i == 0);
        slices[i] = (struct walrus_slice){entry->bytes, entry->length};
    }
    enum walrus_code code = WALRUS_OK;
    struct walrus_receipt receipt = {0};
    if (as_batch)
        code = sample_append(more->handles[index], slices, add_count, WALRUS_DURABLE, NULL, &receipt, &error);
    for (size_t i = 0; !as_batch && code == WALRUS_OK && i < add_count; i++)
        code = sample_append_one(more->handles[index], slices[i].data, slices[i].length,
                             i + 1 == add_count ? WALRUS_DURABLE : 0, &receipt, &error);
    return check_more(more, index, code, receipt.sequence, first + (as_batch ? 0 : add_count - 1), &error);
}

/* One batch over two topics, made durable through one of them. */
static bool append_more_shared(struct continuation *more, size_t index)
{
    size_t topics[2] = {index, (index + 1 + random_below(more->random, MODEL_TOPICS - 1)) % MODEL_TOPICS};
    size_t add_count = 2 + random_below(more->random, 4);
    struct walrus_batch_entry entries[8];
    struct walrus_receipt receipts[8];
    struct walrus_error error = {0};
    if (!begin_more(more, topics[0]) || !begin_more(more, topics[1]))
        return false;
    size_t number = more->expected.shared_count ? more->expected.shared_count : 1;
    for (size_t i = 0; i < add_count; i++) {
        size_t to = topics[i < 2 ? i : random_below(more->random, 2)];
        const struct model_entry *entry = add_more(more, to, i < 2);
        more->shared[number].ends[to] = more->count[to];
        entries[i] = (struct walrus_batch_entry){more->handles[to], entry->bytes, entry->length};
    }
    more->expected.shared_count = number + 1;
    bool synced = random_percent(more->random, 50);
    uint64_t wanted = more->old_count[topics[0]];
    enum walrus_code code =
        sample_append_topics(more->log, entries, add_count, synced ? 0 : WALRUS_DURABLE, receipts, &error);
    more->expected.may_be_unsynced = synced;
    if (code == WALRUS_OK && synced)
        code = walrus_topic_sync(more->handles[topics[random_below(more->random, 2)]], &error);
    return check_more(more, index, code, receipts[0].sequence, wanted, &error);
}

/* The batches whose parts were seen, with room for another. The sequences of the others will be used anew. */
static void keep_seen_shared(struct continuation *more)
{
    const struct expected_log *seen = &more->expected;
    more->shared = calloc(seen->shared_count + 2, sizeof *more->shared);
    if (!more->shared)
        abort();
    for (size_t s = 1; s < seen->shared_count; s++) {
        for (size_t t = 0; t < MODEL_TOPICS; t++) {
            bool there = seen->topics[t].must_exist && seen->shared[s].ends[t] <= seen->topics[t].max_count;
            more->shared[s].ends[t] = there ? seen->shared[s].ends[t] : 0;
        }
    }
    more->expected.shared = more->shared;
}

/* A last block may have the remains of a cut after its entries, which its pack drops. */
static void pack_recovered(struct crash_visits *visits, struct walrus_log *log, struct random_source *random)
{
    struct walrus_error error = {0};
    if (packing_is_forced && random_percent(random, 50) &&
        (packing_turn_on(log, &error) != WALRUS_OK || packing_finish(log, NULL, &error) != WALRUS_OK))
        finding_set(&visits->finding, "after recovery: pack: %s", error.message);
}

static void go_on(struct crash_visits *visits, struct memory_disk *disk, struct walrus_log *log,
                  const struct expected_log *recovered, struct random_source *random)
{
    struct continuation more = {.visits = visits, .log = log, .random = random, .expected = *recovered};
    struct finding finding = {0};
    struct seen_log seen;
    keep_seen_shared(&more);
    pack_recovered(visits, log, random);
    size_t first = random_below(random, MODEL_TOPICS);
    bool good = random_percent(random, 35) ? append_more_shared(&more, first) : append_more(&more, first);
    size_t second = random_below(random, MODEL_TOPICS);
    if (good && second != first && !more.entries[second] && random_percent(random, 50))
        good = append_more(&more, second);
    for (size_t i = 0; i < MODEL_TOPICS; i++)
        walrus_topic_close(more.handles[i]);
    pack_recovered(visits, log, random);
    if (good && !verify_log(log, &more.expected, false, &seen, &finding)) {
        finding_set(&visits->finding, "reading after recovery and append: %s", finding.text);
        good = false;
    }
    if (good) {
        visits->append_cuts++;
        more.expected.may_be_unsynced = false;
        cut_and_compare(visits, disk, &more.expected, random_next(random), "cut after recovery and append");
    }
    for (size_t i = 0; i < MODEL_TOPICS; i++) {
        for (size_t e = more.old_count[i]; e < more.count[i]; e++)
            free(more.entries[i][e].bytes);
        free(more.entries[i]);
    }
    free(more.shared);
}

void visit_crash(struct crash_visits *visits, struct memory_disk *disk, const struct expected_log *expected,
                 uint64_t crash_seed)
{
    struct random_source random = {random_mix(crash_seed, 101)};
    struct interruption interruption = {0};
    struct memory_disk *after = memory_disk_crash(disk, crash_seed);
    if (visits->keep && !memory_disk_save(after, visits->keep))
        fprintf(stderr, "%s: the log cannot be kept there\n", visits->keep);
    if (random_mix(crash_seed, 107) % 6 == 0) {
        struct random_source other = {random_mix(crash_seed, 109)};
        memory_disk_knobs(after)->capacity_bytes = 0;
        open_in_vain(visits, after, &other);
    }
    if (random_percent(&random, 20)) {
        interruption.operations_left = 1 + random_below(&random, 8);
        interruption.seed = random_next(&random);
        memory_disk_knobs(after)->on_operation = interrupt;
        memory_disk_knobs(after)->on_operation_context = &interruption;
    }
    memory_disk_knobs(after)->capacity_bytes = 0;
    bool with_stream = random_percent(&random, 15);
    bool second_cut = random_percent(&random, 40);
    bool goes_on = random_percent(&random, 25);
    bool close_cut = random_percent(&random, 10);
    bool looks = random_mix(crash_seed, 103) % 8 == 0;
    struct walrus_inspect_summary looked = {0};
    struct seen_log seen;
    struct expected_log exact = *expected;

    visits->first_cuts++;
    if (random_mix(crash_seed, 113) % 16 == 0) {
        uint64_t states = visits->states;
        compare_read_only(visits, after, expected);
        visits->states = states; /* the same one again */
    }
    struct walrus_log *log = NULL;
    if (!looks || look(visits, after, &looked))
        log = recover(visits, after, expected, with_stream, "first cut", &seen);
    memory_disk_knobs(after)->on_operation = NULL;
    if (log && packing_is_forced)
        check_pack_space(visits, after, log);
    if (log && looks)
        compare_look(visits, log, &seen, &looked);
    if (log) {
        expect_what_was_seen(&exact, &seen);
        if (second_cut) {
            visits->second_cuts++;
            cut_and_compare(visits, after, &exact, random_next(&random), "second cut");
        }
        if (goes_on && !visits->finding.found) {
            go_on(visits, after, log, &exact, &random);
            close_cut = false;
        }
        if (close_recovered(visits, log, "first cut") && close_cut) {
            visits->close_cuts++;
            cut_and_compare(visits, after, &exact, random_next(&random), "cut after recovery and close");
        }
    }
    if (interruption.left && !visits->finding.found) {
        struct seen_log again;
        visits->recovery_cuts++;
        log = recover(visits, interruption.left, expected, false, "cut in recovery", &again);
        if (log && random_percent(&random, 30)) {
            exact = *expected;
            expect_what_was_seen(&exact, &again);
            cut_and_compare(visits, interruption.left, &exact, random_next(&random), "cut after interrupted recovery");
        }
        close_recovered(visits, log, "cut in recovery");
    }
    memory_disk_destroy(interruption.left);
    memory_disk_destroy(after);
}

void visit_kill(struct crash_visits *visits, struct memory_disk *disk, const struct expected_log *expected,
                uint64_t crash_seed)
{
    struct memory_disk *after = memory_disk_clone(disk);
    struct expected_log exact = *expected;
    struct seen_log seen;
    memory_disk_knobs(after)->capacity_bytes = 0;
    visits->kills++;
    struct walrus_log *log = recover(visits, after, expected, false, "kill", &seen);
    if (log) {
        expect_what_was_seen(&exact, &seen);
        cut_and_compare(visits, after, &exact, crash_seed, "cut after a kill and recovery");
    }
    close_recovered(visits, log, "kill");
    memory_disk_destroy(after);
}
