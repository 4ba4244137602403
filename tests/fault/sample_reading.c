#include "sample_reading.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "store/log/log.h"

bool run_knows_all(const struct run *run)
{
    return run->sample->has_mark && !strstr(run->damage, "mark");
}

void run_complain(struct run *run, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (!run->found)
        vsnprintf(run->finding, sizeof(run->finding), format, args);
    run->found = true;
    va_end(args);
}

static void judge(struct run *run, size_t topic, const struct walrus_entry *entry, struct reading *reading)
{
    const struct sample_topic *of = &run->sample->topics[topic];
    if (entry->sequence >= of->next) {
        run_complain(run, "%s: entry %" PRIu64 " was never appended", of->name, entry->sequence);
        return;
    }
    size_t length = of->lengths[entry->sequence];
    if (entry->length != length || memcmp(entry->data, of->payloads[entry->sequence], length) != 0)
        run_complain(run, "%s: entry %" PRIu64 " has a wrong payload", of->name, entry->sequence);
    if (entry->offset != of->offsets[entry->sequence])
        run_complain(run, "%s: entry %" PRIu64 " stands at offset %" PRIu64 ", not %" PRIu64, of->name, entry->sequence,
                     entry->offset, of->offsets[entry->sequence]);
    reading->there[topic][entry->sequence] = true;
    reading->entries++;
}

/* All of a topic by position; past damage. */
static void read_topic(struct run *run, struct walrus_topic *handle, size_t topic, struct reading *reading)
{
    struct walrus_read_limits limits = {.max_bytes = 1 << 20};
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    struct walrus_topic_info info;
    struct walrus_error error;
    uint64_t skipped, last = 0;
    bool any = false;
    (void)walrus_topic_info(handle, &info, &error);
    reading->has_topic[topic] = true;
    reading->first[topic] = info.first_sequence;
    reading->next[topic] = info.next_sequence;
    enum walrus_code code = walrus_seek_sequence(handle, info.first_sequence, &position, &error);
    for (unsigned guard = 0; code == WALRUS_OK; guard++) {
        code = walrus_read_entries(handle, &position, &limits, &entries, &error);
        if (code == WALRUS_E_DAMAGED) {
            reading->damaged_reads++;
            code = walrus_skip_damage(handle, &position, &skipped, &error);
            if (guard > 2 * SAMPLE_ENTRIES_MAX)
                run_complain(run, "%s: stuck before the damage at entry %" PRIu64, run->sample->topics[topic].name,
                             position.sequence);
            if (run->found)
                break;
            continue;
        }
        if (code != WALRUS_OK || entries.count == 0)
            break;
        for (size_t i = 0; i < entries.count; i++) {
            if (any && entries.items[i].sequence <= last)
                run_complain(run, "%s: entry %" PRIu64 " comes after %" PRIu64, run->sample->topics[topic].name,
                             entries.items[i].sequence, last);
            last = entries.items[i].sequence;
            any = true;
            judge(run, topic, &entries.items[i], reading);
        }
    }
    if (code != WALRUS_OK)
        run_complain(run, "%s: read: %s", run->sample->topics[topic].name, error.message);
    walrus_entries_free(&entries);
}

/* All of it once more as bytes: the stream has the same entries at the same offsets. */
static void read_stream(struct run *run, struct walrus_topic *handle, size_t topic, bool whole)
{
    static uint8_t bytes[1 << 20];
    const struct sample_topic *of = &run->sample->topics[topic];
    struct walrus_position position = {0};
    struct walrus_topic_info info;
    struct walrus_error error;
    size_t got;
    (void)walrus_topic_info(handle, &info, &error);
    for (uint64_t offset = info.first_offset; offset < info.next_offset; offset += got) {
        enum walrus_code code = walrus_read_stream(handle, &position, offset, bytes, sizeof(bytes), &got, &error);
        if (code == WALRUS_E_RANGE && walrus_stream_after(handle, offset, 0) > offset) {
            got = (size_t)(walrus_stream_after(handle, offset, 0) - offset);
            continue;
        }
        if (code != WALRUS_OK) {
            if (whole)
                run_complain(run, "%s: stream at %" PRIu64 ": %s", of->name, offset, error.message);
            return; /* damaged, which is told */
        }
        if (got == 0)
            return;
        for (uint64_t s = 0; s < of->next; s++) {
            uint64_t at = of->offsets[s], length = of->lengths[s];
            if (at >= offset && at + length <= offset + got &&
                memcmp(bytes + (at - offset), of->payloads[s], length) != 0)
                run_complain(run, "%s: entry %" PRIu64 " has wrong bytes in the stream", of->name, s);
        }
    }
}

static void consume(struct run *run, struct walrus_topic *handle, size_t topic, const char *group)
{
    struct walrus_read_limits limits = {.max_bytes = 4000};
    struct walrus_entries entries = {0};
    struct walrus_cursor *cursor;
    struct walrus_error error;
    struct reading ignored = {0};
    if (walrus_cursor_open(handle, group, NULL, &cursor, &error) != WALRUS_OK)
        return; /* the group is lost */
    for (unsigned guard = 0; !run->found; guard++) {
        uint64_t skipped;
        if (guard > 2 * SAMPLE_ENTRIES_MAX)
            run_complain(run, "%s: a consumer is stuck before damage", run->sample->topics[topic].name);
        enum walrus_code code = walrus_cursor_read(cursor, &limits, 0, &entries, &error);
        if (code == WALRUS_E_DAMAGED)
            code = walrus_cursor_skip_damage(cursor, &skipped, &error);
        else if (code != WALRUS_OK || entries.count == 0)
            break;
        for (size_t i = 0; code == WALRUS_OK && i < entries.count; i++)
            judge(run, topic, &entries.items[i], &ignored);
        entries.count = 0;
    }
    walrus_entries_free(&entries);
    (void)walrus_cursor_close(cursor, &error);
}

static void append_behind(struct run *run, struct walrus_topic *handle, size_t topic, const struct reading *reading)
{
    const struct sample_topic *of = &run->sample->topics[topic];
    struct walrus_receipt receipt;
    struct walrus_error error;
    if (walrus_append(handle, "x", 1, 0, &receipt, &error) != WALRUS_OK) {
        run_complain(run, "%s: append: %s", of->name, error.message);
        return;
    }
    for (uint64_t s = receipt.sequence; s < of->next; s++) {
        if (reading->there[topic][s])
            run_complain(run, "%s: an append got the sequence %" PRIu64 ", and entry %" PRIu64 " is there", of->name,
                         receipt.sequence, s);
    }
}

static size_t consumer_of(const struct run *run, size_t topic)
{
    return (run->number + topic) % SAMPLE_GROUPS;
}

/* By what retention has to go: how all stood before the damage, where nothing of that may be taken for what a crash has
 * left. Else as the log now says; but a group that had its cursor at the last close has it still. */
static void find_standing(const struct run *run, const struct reading *reading, struct standing *standing)
{
    const struct sample *sample = run->sample;
    *standing = run_knows_all(run) ? sample->standing : reading->standing;
    if (run_knows_all(run) || !run->killed_too || strstr(run->damage, "mark"))
        return;
    for (size_t t = 0; t < SAMPLE_TOPICS; t++) {
        for (size_t f = TOPIC_CURSORS; f < TOPIC_FACTS; f++) {
            if (sample->closed.topics[t][f] != 0 && standing->topics[t][f] == 0)
                standing->topics[t][f] = sample->standing.topics[t][f];
        }
    }
}

/* What a group has not read stays, also where it is not known any more that it was there. */
static void free_consumed(struct run *run, struct walrus_log *log, bool repaired, const struct reading *reading)
{
    struct standing standing;
    find_standing(run, reading, &standing);
    janitor_look(&log->janitor, UINT64_MAX);
    for (size_t i = 0; i < SAMPLE_TOPICS; i++) {
        struct walrus_topic *topic = NULL;
        struct walrus_topic_info info;
        if (!reading->has_topic[i] ||
            walrus_topic_open(log, run->sample->topics[i].name, 0, NULL, &topic, NULL) != WALRUS_OK)
            continue;
        (void)walrus_topic_info(topic, &info, NULL);
        walrus_topic_close(topic);
        run->freed += info.first_sequence - reading->first[i];
        const struct left_topic left = {
            i, consumer_of(run, i), info.first_sequence, info.first_offset, info.next_offset, reading->there[i]};
        if (info.first_sequence > reading->first[i] && !standing_allows(&standing, &left))
            run_complain(run, "%s: entries %" PRIu64 " to %" PRIu64 " were freed%s, which were to be kept",
                         run->sample->topics[i].name, reading->first[i], info.first_sequence - 1,
                         repaired ? " after the repair" : "");
    }
}

void read_log(struct run *run, struct memory_disk *disk, unsigned flags, struct reading *reading)
{
    bool whole = flags & READ_WHOLE;
    struct walrus_log *log = NULL;
    struct walrus_error error = {0};
    struct walrus_log_info info;
    memset(reading, 0, sizeof(*reading));
    if (sample_open(disk, &log, &error) != WALRUS_OK) {
        run->refused++;
        snprintf(run->refusal, sizeof(run->refusal), "%.199s", error.message);
        if (whole)
            run_complain(run, "cannot be opened after the repair: %s", error.message);
        return;
    }
    run->opened++;
    reading->opened = true;
    (void)walrus_log_info(log, &info, &error);
    reading->recovered_damages = info.recovered_damages;
    reading->tells = info.recovered_damages + info.damaged_cursors > 0;
    sample_read_standing(run->sample, log, &reading->standing);
    for (size_t i = 0; i < SAMPLE_TOPICS; i++) {
        struct walrus_topic *topic = NULL;
        if (walrus_topic_open(log, run->sample->topics[i].name, 0, NULL, &topic, &error) != WALRUS_OK)
            continue;
        read_topic(run, topic, i, reading);
        read_stream(run, topic, i, whole);
        consume(run, topic, i, sample_groups[consumer_of(run, i)]);
        if (flags & READ_APPENDS)
            append_behind(run, topic, i, reading);
        walrus_topic_close(topic);
    }
    if (flags & READ_FREES)
        free_consumed(run, log, whole, reading);
    run->entries += reading->entries;
    if (whole && reading->damaged_reads > 0)
        run_complain(run, "%" PRIu64 " reads meet damage after the repair", reading->damaged_reads);
    if (whole && reading->recovered_damages > 0)
        run_complain(run, "an open meets damage after the repair: %s", info.recovery_note);
    if (walrus_close(log, &error) != WALRUS_OK)
        run_complain(run, "close: %s", error.message);
}

void compare_readings(struct run *run, const struct reading *before, const struct reading *after, const char *what)
{
    bool has_mark = run_knows_all(run);
    for (size_t t = 0; t < SAMPLE_TOPICS; t++) {
        const struct sample_topic *of = &run->sample->topics[t];
        for (uint64_t s = of->first; s < of->next; s++) {
            if (before->there[t][s] && !after->there[t][s])
                run_complain(run, "%s: entry %" PRIu64 " could be read before %s, and cannot after it", of->name, s,
                             what);
        }
        if (has_mark && before->has_topic[t] && after->has_topic[t] && after->next[t] < before->next[t])
            run_complain(run, "%s: ended at %" PRIu64 " before %s, and ends at %" PRIu64 " after it", of->name,
                         before->next[t], what, after->next[t]);
    }
}

/* A group whose next entries are gone goes on behind them. */
static void pass_gone(const struct reading *before, const struct reading *after, struct standing *standing)
{
    for (size_t t = 0; t < SAMPLE_TOPICS; t++) {
        for (size_t f = TOPIC_CURSORS; f < TOPIC_FACTS; f++) {
            uint64_t stood = before->standing.topics[t][f], stands = standing->topics[t][f];
            if (stood == 0 || stood == STANDING_LOST || stands == STANDING_LOST)
                continue;
            while (stands > stood && stands <= SAMPLE_ENTRIES_MAX && !after->there[t][stands - 2])
                stands--;
            standing->topics[t][f] = stands == stood ? stood : standing->topics[t][f];
        }
    }
}

void compare_standings(struct run *run, const struct reading *before, const struct reading *after, const char *what)
{
    char text[200];
    struct standing standing = after->standing;
    pass_gone(before, after, &standing);
    if (standing_lost(&run->sample->standing, &before->standing, &standing, text, sizeof(text)))
        run_complain(run, "%s after %s", text, what);
}
