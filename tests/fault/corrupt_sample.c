#include "corrupt_sample.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_compress.h>

#include "store/log/log.h"
#include "crash/append_lines.h"
#include "support/payload.h"
#include "support/random.h"

static const enum walrus_framing framings[SAMPLE_TOPICS] = {
    WALRUS_FRAMING_LINE, WALRUS_FRAMING_WRITE, WALRUS_FRAMING_NUL, WALRUS_FRAMING_LINE, WALRUS_FRAMING_WRITE};

#define PACK_DELAY_MS 86400000u /* so that nothing is packed in the background */

struct walrus_options sample_options(void)
{
    return (struct walrus_options){.data_dir = "memory",
                                   .sync = {WALRUS_SYNC_EACH, 0},
                                   .consistency = {WALRUS_STRICTLY_AT_ONCE, 0},
                                   .create = true,
                                   .batch_entries_max = WALRUS_BATCH_ENTRIES_MAX,
                                   .segment_bytes = 65536,
                                   .block_bytes_max = 8192};
}

enum walrus_code sample_open(struct memory_disk *disk, struct walrus_log **log, struct walrus_error *error)
{
    struct walrus_options options = sample_options();
    enum walrus_code code = log_open_on(memory_disk_open(disk), &options, log, error);
    if (code == WALRUS_OK)
        walrus_compression_set_delay(*log, PACK_DELAY_MS);
    return code;
}

/* What entry `sequence` of the topic has in it. */
static size_t fill_payload(const struct sample *sample, size_t topic, uint64_t sequence, uint8_t *bytes)
{
    static const unsigned lengths[] = {0, 1, 20, 100, 400, 1500};
    struct random_source random = {random_mix(sample->seed + topic, sequence)};
    size_t length = random_below(&random, lengths[random_below(&random, 6)] + 1);
    if (random_percent(&random, sample->has_packs ? 10 : 1))
        length = SAMPLE_PAYLOAD_MAX - random_below(&random, 2000); /* more than a block */
    payload_fill(bytes, length, random_next(&random));
    for (size_t i = 0; sample->has_packs && i < length; i++)
        bytes[i] &= payload_is_line ? 0x47 : 0x4b; /* so that it shrinks to about half, and still has delimiters */
    return length;
}

size_t sample_find(const struct sample *sample, const char *name)
{
    size_t i = 0;
    while (i < SAMPLE_TOPICS && strcmp(sample->topics[i].name, name) != 0)
        i++;
    return i;
}

void sample_read_standing(const struct sample *sample, struct walrus_log *log, struct standing *standing)
{
    const char *names[SAMPLE_TOPICS];
    for (size_t i = 0; i < SAMPLE_TOPICS; i++)
        names[i] = sample->topics[i].name;
    standing_read(log, names, standing);
}

static void must(enum walrus_code code, const struct walrus_error *error)
{
    if (code == WALRUS_OK)
        return;
    fprintf(stderr, "making a sample: %s\n", error->message);
    abort();
}

/* ---- what is done to the log ---- */

struct making {
    struct sample *sample;
    struct random_source random;
    struct random_source settings; /* of what only samples with settings have: the others stay what they are */
    bool has_settings;
    struct walrus_log *log;
    struct walrus_topic *topics[SAMPLE_TOPICS];
    struct memory_disk *closed; /* when the log was closed last; NULL: never */
    uint8_t payloads[SAMPLE_TOPICS * 4][SAMPLE_PAYLOAD_MAX];
};

static bool has_room(const struct making *making, size_t topic)
{
    return making->sample->topics[topic].next + 8 < SAMPLE_ENTRIES_MAX;
}

static void keep(struct sample_topic *topic, const struct walrus_receipt *receipt, const void *payload, size_t length)
{
    topic->payloads[topic->next] = malloc(length + 1);
    if (!topic->payloads[topic->next])
        abort();
    memcpy(topic->payloads[topic->next], payload, length);
    topic->lengths[topic->next] = length;
    topic->offsets[topic->next++] = receipt->offset;
}

static void append(struct making *making, size_t topic)
{
    struct sample_topic *of = &making->sample->topics[topic];
    struct walrus_receipt receipt;
    struct walrus_error error;
    if (!has_room(making, topic))
        return;
    size_t length = fill_payload(making->sample, topic, of->next, making->payloads[0]);
    must(walrus_append(making->topics[topic], making->payloads[0], length, 0, &receipt, &error), &error);
    keep(of, &receipt, making->payloads[0], length);
}

/* Over one topic or several. */
static void append_batch(struct making *making, size_t topic, bool shared)
{
    struct walrus_batch_entry entries[8];
    struct walrus_receipt receipts[8];
    struct walrus_error error;
    uint64_t next[SAMPLE_TOPICS];
    size_t of[8], count = 2 + random_below(&making->random, 7);
    for (size_t i = 0; i < SAMPLE_TOPICS; i++)
        next[i] = making->sample->topics[i].next;
    for (size_t i = 0; i < count; i++) {
        of[i] = shared ? random_below(&making->random, SAMPLE_TOPICS) : topic;
        if (payload_is_line && i % 2 == 0)
            of[i] = topic % 2 * 3;
        if (!has_room(making, of[i]))
            return;
        size_t length = fill_payload(making->sample, of[i], next[of[i]]++, making->payloads[i]);
        entries[i] = (struct walrus_batch_entry){making->topics[of[i]], making->payloads[i], length};
    }
    must((payload_is_line ? append_topics_as_lines : walrus_append_batch_topics)(making->log, entries, count, 0,
                                                                                 receipts, &error),
         &error);
    for (size_t i = 0; i < count; i++)
        keep(&making->sample->topics[of[i]], &receipts[i], entries[i].data, entries[i].length);
}

static void append_lines(struct making *making, size_t topic)
{
    struct sample_topic *of = &making->sample->topics[topic];
    struct walrus_slice entries[8];
    struct walrus_receipt receipt;
    struct walrus_error error;
    const size_t count = 2 + random_below(&making->random, 7);
    if (!has_room(making, topic))
        return;
    for (size_t i = 0; i < count; i++) {
        const size_t length = fill_payload(making->sample, topic, of->next + i, making->payloads[i]);
        entries[i] = (struct walrus_slice){making->payloads[i], length};
    }
    must(append_as_lines(making->topics[topic], entries, count, 0, nullptr, &receipt, &error), &error);
    for (size_t i = 0; i < count; i++) {
        keep(of, &receipt, entries[i].data, entries[i].length);
        receipt.offset += entries[i].length + (framings[topic] != WALRUS_FRAMING_WRITE);
    }
}

static void consume(struct making *making, size_t topic, const char *group)
{
    struct walrus_read_limits limits = {.max_bytes = 4000, .max_entries = 1 + random_below(&making->random, 9)};
    struct walrus_entries entries = {0};
    struct walrus_cursor *cursor;
    struct walrus_error error;
    must(walrus_cursor_open(making->topics[topic], group, NULL, &cursor, &error), &error);
    must(walrus_cursor_read(cursor, &limits, 0, &entries, &error), &error);
    walrus_entries_free(&entries);
    must(walrus_cursor_close(cursor, &error), &error);
}

static void trim(struct making *making, size_t topic)
{
    struct sample_topic *of = &making->sample->topics[topic];
    struct walrus_error error;
    uint64_t to = random_between(&making->random, of->first, of->next);
    must(walrus_topic_trim(making->topics[topic], to, &error), &error);
    of->first = to;
}

/* Topics keep all, what groups have not consumed, so many bytes, or what the log says. */
static struct walrus_retention draw_retention(struct making *making)
{
    static const enum walrus_retention_mode modes[] = {WALRUS_RETAIN_INHERIT, WALRUS_RETAIN_CONSUMED,
                                                       WALRUS_RETAIN_CONSUMED, WALRUS_RETAIN_ALL, WALRUS_RETAIN_BYTES};
    enum walrus_retention_mode mode = modes[random_below(&making->settings, 5)];
    return (struct walrus_retention){mode, mode == WALRUS_RETAIN_BYTES ? 20000 : 0};
}

static void configure(struct making *making, size_t topic)
{
    struct walrus_topic_settings settings = {.retention = draw_retention(making)};
    struct walrus_error error;
    must(walrus_topic_configure(making->topics[topic], &settings, WALRUS_SET_RETENTION, &error), &error);
}

/* Each stands somewhere: while one does not, nothing is freed as consumed. */
static void make_groups(struct making *making)
{
    static const struct walrus_consistency own[SAMPLE_GROUPS] = {
        [2] = {WALRUS_STRICTLY_AT_ONCE, 0}, [3] = {WALRUS_AT_LEAST_ONCE, 3}};
    struct walrus_error error;
    for (size_t i = 2; i < SAMPLE_GROUPS; i++)
        must(walrus_group_create(making->log, sample_groups[i], &own[i], &error), &error);
    for (size_t i = 0; i < SAMPLE_GROUPS; i++)
        consume(making, random_below(&making->settings, SAMPLE_TOPICS), sample_groups[i]);
}

/* A name that is gone in the end. */
static void make_and_delete(struct making *making)
{
    struct walrus_topic *topic = NULL;
    struct walrus_error error;
    if (random_percent(&making->settings, 50)) {
        must(walrus_group_create(making->log, "brief", NULL, &error), &error);
        must(walrus_group_delete(making->log, "brief", &error), &error);
        return;
    }
    must(walrus_topic_open(making->log, "space/brief", WALRUS_CREATE | WALRUS_CREATE_PARENTS, NULL, &topic, &error),
         &error);
    must(walrus_append(topic, "brief", 5, 0, NULL, &error), &error);
    walrus_topic_close(topic);
    must(walrus_topic_delete(making->log, "space/brief", &error), &error);
}

static void change_settings(struct making *making)
{
    size_t topic = random_below(&making->settings, SAMPLE_TOPICS);
    unsigned what = (unsigned)random_below(&making->settings, 100);
    if (what < 70)
        consume(making, topic, sample_groups[random_below(&making->settings, SAMPLE_GROUPS)]);
    else if (what < 90)
        configure(making, topic);
    else
        make_and_delete(making);
}

static void open_log(struct making *making, uint64_t journal_bytes)
{
    struct walrus_error error;
    struct walrus_options options = sample_options();
    if (!making->has_settings || making->sample->seed % 2) /* stored in the log */
        options.retention.mode = WALRUS_RETAIN_ALL;
    options.journal_bytes = journal_bytes;
    if (making->sample->has_packs) {
        options.block_bytes_max = 32768;
        options.segment_bytes = 131072;
    }
    must(log_open_on(memory_disk_open(making->sample->disk), &options, &making->log, &error), &error);
    walrus_compression_set_delay(making->log, PACK_DELAY_MS);
    if (making->sample->has_packs)
        must(walrus_compression_set(making->log, true, &error), &error);
    for (size_t i = 0; i < SAMPLE_TOPICS; i++) {
        struct walrus_topic_settings settings = {.attributes = {.mode = 0644}, .framing = framings[i]};
        if (making->has_settings)
            settings.retention = draw_retention(making);
        must(walrus_topic_open(making->log, making->sample->topics[i].name, WALRUS_CREATE | WALRUS_CREATE_PARENTS,
                               &settings, &making->topics[i], &error),
             &error);
    }
}

static void close_log(struct making *making)
{
    struct walrus_error error;
    for (size_t i = 0; i < SAMPLE_TOPICS; i++)
        walrus_topic_close(making->topics[i]);
    must(walrus_close(making->log, &error), &error);
    if (making->closed)
        memory_disk_destroy(making->closed);
    making->closed = memory_disk_clone(making->sample->disk);
}

static void do_something(struct making *making)
{
    size_t topic = random_below(&making->random, SAMPLE_TOPICS);
    unsigned what = (unsigned)random_below(&making->random, 100);
    if (payload_is_line && what < 40)
        append_lines(making, what % 4 == 0 ? topic : what % 2 * 3); /* mostly to the two topics of lines */
    else if (payload_is_line && what < 43)
        trim(making, what % 2 * 3);
    else if (what < 60)
        append(making, topic);
    else if (what < 75)
        append_batch(making, topic, false);
    else if (what < 85)
        append_batch(making, topic, true);
    else if (what < 93)
        consume(making, topic, what % 2 ? "group" : NULL);
    else if (what < 94)
        trim(making, topic);
    else if (what < 96) {
        close_log(making);
        open_log(making, 0);
    }
}

/* ---- packs ---- */

/* topic: NULL for all. */
static void pack(struct making *making, struct walrus_topic *topic)
{
    struct walrus_packing packing = {0};
    struct walrus_error error;
    while (!packing.complete)
        must(walrus_compress_step(making->log, topic, &packing, &error), &error);
}

struct interruption {
    struct random_source random;
    uint64_t operations;
    struct memory_disk *left;
};

/* Each operation is as likely as any other to be the one before which the power goes. */
static void consider_cut(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct interruption *interruption = context;
    (void)kind;
    if (random_below(&interruption->random, ++interruption->operations) != 0)
        return;
    if (interruption->left)
        memory_disk_destroy(interruption->left);
    interruption->left = memory_disk_crash(disk, random_next(&interruption->random));
}

/* Leaves twins, packs without a header, and the remains of both. */
static struct memory_disk *cut_packing(struct making *making)
{
    struct memory_disk *disk = making->sample->disk;
    struct interruption interruption = {.random = {random_mix(making->sample->seed, 3)}};
    close_log(making);
    open_log(making, 0);
    memory_disk_knobs(disk)->on_operation_context = &interruption;
    memory_disk_knobs(disk)->on_operation = consider_cut;
    pack(making, NULL);
    memory_disk_knobs(disk)->on_operation = NULL;
    return interruption.left ? interruption.left : memory_disk_clone(disk);
}

/* ---- what a power cut leaves to the journal ---- */

/* An entry for each topic, and one sync for all. */
static void append_round(struct making *making)
{
    struct walrus_pending pending[SAMPLE_TOPICS];
    struct walrus_error error;
    for (size_t i = 0; i < SAMPLE_TOPICS; i++) {
        struct sample_topic *of = &making->sample->topics[i];
        struct walrus_receipt receipt;
        struct walrus_slice slice = {making->payloads[i],
                                     fill_payload(making->sample, i, of->next, making->payloads[i])};
        must(walrus_append_start(making->topics[i], &slice, 1, 0, &pending[i], &receipt, &error), &error);
        keep(of, &receipt, slice.data, slice.length);
    }
    for (size_t i = 0; i < SAMPLE_TOPICS; i++)
        must(walrus_append_complete(making->topics[i], &pending[i], &error), &error);
}

/* The last entries came to their places, or to the journal only, or both. All of them were acknowledged. */
static struct memory_disk *cut_power(struct making *making)
{
    close_log(making);
    open_log(making, 60 << 10); /* so small that there is one from the first sync on that it serves */
    for (uint64_t i = random_between(&making->random, 3, 12); i > 0; i--) {
        bool room = true;
        for (size_t t = 0; t < SAMPLE_TOPICS; t++)
            room &= has_room(making, t);
        if (room)
            append_round(making);
    }
    return memory_disk_crash(making->sample->disk, making->sample->seed);
}

/* ---- ends ---- */

/* Of a copy: to look changes what the log writes later. */
static void look_at_standing(const struct sample *sample, struct memory_disk *disk, struct standing *standing)
{
    struct memory_disk *copy = memory_disk_clone(disk);
    struct walrus_log *log = NULL;
    struct walrus_error error;
    must(sample_open(copy, &log, &error), &error);
    sample_read_standing(sample, log, standing);
    must(walrus_close(log, &error), &error);
    memory_disk_destroy(copy);
}

/* The log is closed, and has its clean mark or has lost it; or the process dies, or the power goes, and the mark is one
 * of before, if there is one. */
static void end_log(struct making *making)
{
    struct sample *sample = making->sample;
    struct memory_disk *left = NULL;
    bool cut = random_mix(sample->seed, 1) % 4 == 0;
    uint64_t end = cut ? 1 : random_below(&making->random, 3);
    if (sample->has_packs && !cut && random_percent(&making->settings, 50))
        pack(making, making->topics[random_below(&making->settings, SAMPLE_TOPICS)]);
    if (end == 1 && sample->has_packs && random_percent(&making->settings, 70))
        left = cut_packing(making);
    else if (end == 1)
        left = cut ? cut_power(making) : memory_disk_clone(sample->disk);
    if (end == 1 && making->closed && making->has_settings)
        look_at_standing(sample, making->closed, &sample->closed);
    close_log(making);
    if (left) {
        memory_disk_destroy(sample->disk);
        sample->disk = left;
    }
    if (end == 2) {
        struct io *io = memory_disk_open(sample->disk);
        (void)io->ops->unlink(io, "mark");
        io->ops->destroy(io);
    }
    sample->has_mark = end == 0;
    if (making->has_settings)
        look_at_standing(sample, sample->disk, &sample->standing);
}

static void make(struct sample *sample, uint64_t seed, bool has_settings, bool has_packs)
{
    struct making *making = calloc(1, sizeof(*making));
    struct walrus_error error;
    *sample = (struct sample){.seed = seed, .has_packs = has_packs, .disk = memory_disk_create()};
    making->sample = sample;
    making->random = (struct random_source){seed};
    making->settings = (struct random_source){random_mix(seed, 2)};
    making->has_settings = has_settings;
    for (size_t i = 0; i < SAMPLE_TOPICS; i++)
        snprintf(sample->topics[i].name, sizeof(sample->topics[i].name), i % 2 ? "space/topic%zu" : "topic%zu", i);
    open_log(making, 0);
    must(walrus_group_create(making->log, "group", NULL, &error), &error);
    if (has_settings)
        make_groups(making);
    uint64_t steps = random_between(&making->random, 50, 250), older = random_below(&making->settings, steps);
    for (uint64_t i = 0; i < steps; i++) {
        if (i == older)
            sample->older = memory_disk_clone(sample->disk);
        if (has_settings && random_percent(&making->settings, 10))
            change_settings(making);
        do_something(making);
        if (has_packs && random_percent(&making->settings, 5))
            pack(making, making->topics[random_below(&making->settings, SAMPLE_TOPICS)]);
    }
    end_log(making);
    memory_disk_destroy(making->closed);
    free(making);
}

void sample_make(struct sample *sample, uint64_t seed, bool has_settings)
{
    make(sample, seed, has_settings, false);
}

void sample_make_packed(struct sample *sample, uint64_t seed)
{
    make(sample, seed, true, true);
}

void sample_free(struct sample *sample)
{
    memory_disk_destroy(sample->disk);
    memory_disk_destroy(sample->older);
    for (size_t i = 0; i < SAMPLE_TOPICS; i++) {
        for (uint64_t s = 0; s < sample->topics[i].next; s++)
            free(sample->topics[i].payloads[s]);
    }
}
