#include "store/backup/succession.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "store/backup/point_files.h"
#include "store/backup/transfer.h"
#include "store/log/history.h"
#include "store/log/log.h"
#include "store/read/read.h"
#include "store/read/seek.h"

static enum walrus_code refuse(const struct succession *succession, const char *reason, struct walrus_error *error)
{
    return error_set(error, WALRUS_E_EXISTS, 0, "'%s' %s; copy to a new directory", succession->copy->destination,
                     reason);
}

static enum walrus_code refuse_history(const struct succession *succession, struct walrus_error *error)
{
    return refuse(succession,
                  "holds another history of this log, with entries or topics that the source never had (was the "
                  "source restored from an older copy?)",
                  error);
}

struct comparison {
    const struct succession *succession;
    struct walrus_topic **topics; /* of the destination: references, at the indexes of present->topics */
    struct walrus_entries ours, theirs;
};

static struct walrus_topic **place_of(const struct comparison *comparison, uint64_t id)
{
    const struct manifest *present = comparison->succession->present;
    const struct manifest_topic *found = manifest_find_topic(present, id);
    return found ? &comparison->topics[found - present->topics] : NULL;
}

static enum walrus_code keep_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct walrus_topic **place = place_of(context, topic->id);
    (void)error;
    if (place) {
        topic_acquire(topic);
        *place = topic;
    }
    return WALRUS_OK;
}

/* Leaves `entries` empty if the entry is damaged or no longer retained, because such an entry proves nothing. */
static enum walrus_code read_entry(struct walrus_topic *topic, uint64_t sequence, struct walrus_entries *entries,
                                   struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    struct walrus_position position;
    struct walrus_error own;
    enum walrus_code code = topic_seek_sequence(topic, sequence, &position, &own);
    if (code == WALRUS_OK)
        code = topic_read_entries(topic, &position, &one, entries, &own);
    if (code != WALRUS_OK || (entries->count > 0 && entries->items[0].sequence != sequence))
        entries_reset(entries);
    return code == WALRUS_E_NO_MEMORY ? error_pass(error, code, &own) : WALRUS_OK;
}

/* An entry's time has nanoseconds, so two histories that agree on the destination's last entry parted after it. */
static enum walrus_code compare_last_entry(struct comparison *comparison, struct walrus_topic *ours,
                                           struct walrus_topic *theirs, struct walrus_error *error)
{
    uint64_t last = ours->writer.next_sequence - 1;
    enum walrus_code code = read_entry(ours, last, &comparison->ours, error);
    if (code == WALRUS_OK)
        code = read_entry(theirs, last, &comparison->theirs, error);
    if (code != WALRUS_OK || comparison->ours.count == 0 || comparison->theirs.count == 0)
        return code;
    const struct walrus_entry *a = comparison->ours.items, *b = comparison->theirs.items;
    struct walrus_slice ours_has = metadata_before(a->data), theirs_has = metadata_before(b->data);
    bool same = ours_has.length == theirs_has.length && memcmp(ours_has.data, theirs_has.data, ours_has.length) == 0 &&
                a->time_ns == b->time_ns && a->offset == b->offset && a->length == b->length &&
                (a->length == 0 || memcmp(a->data, b->data, a->length) == 0);
    return same ? WALRUS_OK : refuse_history(comparison->succession, error);
}

/* Sets *sequence to the first entry from there on that can be read, or to at least `end` if none before `end` can. */
static enum walrus_code find_intact(struct walrus_topic *topic, uint64_t *sequence, uint64_t end,
                                    struct walrus_entries *entries, struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    while (*sequence < end) {
        struct walrus_position position = {.sequence = *sequence};
        struct walrus_error own;
        uint64_t skipped = 0;
        enum walrus_code code = topic_read_entries(topic, &position, &one, entries, &own);
        if (code == WALRUS_OK && entries->count > 0) {
            *sequence = entries->items[0].sequence;
            break;
        }
        if (code == WALRUS_E_DAMAGED)
            code = topic_skip_damage(topic, &position, &skipped, &own);
        if (code != WALRUS_OK && code != WALRUS_E_DAMAGED && code != WALRUS_E_RANGE)
            return error_pass(error, code, &own);
        *sequence = max_u64(*sequence + 1, position.sequence);
    }
    return WALRUS_OK;
}

/* The destination may have the only copy of what a repair of the source gave up. Trimmed entries do not count. */
static enum walrus_code compare_gaps(struct comparison *comparison, struct walrus_topic *ours,
                                     struct walrus_topic *theirs, struct walrus_error *error)
{
    struct topic_view our_view, their_view;
    topic_view(ours, &our_view);
    topic_view(theirs, &their_view);
    uint64_t retained = max_u64(our_view.first_sequence, their_view.first_sequence);
    for (size_t i = 0; i < theirs->gaps.count; i++) {
        const struct entry_gap *gap = &theirs->gaps.items[i];
        uint64_t sequence = max_u64(gap->first_sequence, retained);
        uint64_t end = min_u64(gap->next_sequence, our_view.end_sequence);
        enum walrus_code code = find_intact(ours, &sequence, end, &comparison->ours, error);
        if (code != WALRUS_OK)
            return code;
        if (sequence < end)
            return error_set(error, WALRUS_E_EXISTS, 0,
                             "this copy still has entries that a repair of the source gave up, between %" PRIu64
                             " and %" PRIu64 " of topic %.80s; keep it to read or restore them, and copy the source "
                             "to a new directory",
                             sequence, end - 1, theirs->name);
    }
    return WALRUS_OK;
}

static enum walrus_code compare_topic(struct walrus_topic *theirs, void *context, struct walrus_error *error)
{
    struct comparison *comparison = context;
    struct walrus_topic **ours = place_of(comparison, theirs->id);
    if (!ours || !*ours || (*ours)->writer.next_sequence == 0)
        return WALRUS_OK;
    enum walrus_code code = compare_last_entry(comparison, *ours, theirs, error);
    return code == WALRUS_OK ? compare_gaps(comparison, *ours, theirs, error) : code;
}

static enum walrus_code compare_with(const struct succession *succession, struct walrus_log *source,
                                     struct walrus_error *error)
{
    size_t count = succession->present->topic_count;
    struct comparison comparison = {.succession = succession, .topics = calloc(count + 1, sizeof(void *))};
    if (!comparison.topics)
        return error_system(error, -ENOMEM, "compare the logs");
    enum walrus_code code = topic_table_each(&succession->log->names, keep_topic, &comparison, error);
    if (code == WALRUS_OK)
        code = topic_table_each(&source->names, compare_topic, &comparison, error);
    for (size_t i = 0; i < count; i++) {
        if (comparison.topics[i])
            topic_release(comparison.topics[i]);
    }
    free(comparison.topics);
    free(comparison.ours.items);
    free(comparison.ours.buffer);
    free(comparison.theirs.items);
    free(comparison.theirs.buffer);
    return code;
}

/* Opens the point as a log, because the nodes of a cluster store equal entries at different places. */
static enum walrus_code compare_entries(const struct succession *succession, struct walrus_error *error)
{
    struct walrus_error source_error = {0};
    struct walrus_log *source = NULL;
    enum walrus_code code = point_log_open(succession->wanted, &succession->copy->source, &source_error,
                                           &succession->log->options, &source, error);
    if (code == WALRUS_OK) {
        code = compare_with(succession, source, error);
        (void)log_close(source, NULL);
    }
    return source_error.code != WALRUS_OK ? error_pass(error, source_error.code, &source_error) : code;
}

/* A checksum of the catalog's records of entries that are gone. It is 0 if there are none. */
static uint32_t sum_gaps(const struct manifest *manifest)
{
    uint32_t sum = 0;
    for (size_t i = 0; i < manifest->file_count; i++) {
        const struct manifest_file *file = &manifest->files[i];
        if (strcmp(file->name, "catalog") != 0)
            continue;
        for (uint64_t at = FILE_HEADER_BYTES; at < file->size;) {
            struct catalog_record record;
            size_t size = catalog_record_decode(file->bytes + at, file->size - at, manifest->log_id, &record);
            at += max_u64(size, 8);
            if (size == 0 || record.type != CATALOG_ENTRIES_GONE)
                continue;
            sum = crc32c(sum, &record.node_id, sizeof(record.node_id));
            sum = crc32c(sum, &record.gap, sizeof(record.gap));
        }
    }
    return sum;
}

enum walrus_code succession_check(const struct succession *succession, struct walrus_error *error)
{
    const struct manifest *present = succession->present, *wanted = succession->wanted;
    if (present->log_id != wanted->log_id)
        return refuse(succession, "holds another log", error);
    /* A copy that was put to use has entries of its own, however far the source has come since. */
    if (!history_is_within(present, wanted) || !history_is_within(present, succession->received))
        return refuse(succession, "has entries or topics that the source lacks", error);
    int shared = history_is_shared(present, succession->received, wanted);
    if (shared <= 0)
        return shared < 0 ? error_system(error, shared, "compare the logs") : refuse_history(succession, error);
    uint32_t gaps = sum_gaps(wanted);
    bool has_other_gaps = gaps != 0 && gaps != sum_gaps(present);
    if (!succession->log && has_other_gaps)
        return error_set(error, WALRUS_E_EXISTS, 0,
                         "this copy does not open, but it may still have entries that a repair of the source gave up; "
                         "keep it, and copy the source to a new directory");
    if (!succession->log)
        return WALRUS_OK;
    if (has_other_gaps)
        return compare_entries(succession, error);
    /* No fork is on record for a copy by cp or a snapshot, or for a cluster. */
    bool continues = false;
    enum walrus_code code =
        transfer_continues(succession->log->io, succession->copy, wanted, present, &continues, error);
    return code != WALRUS_OK || continues ? code : compare_entries(succession, error);
}
