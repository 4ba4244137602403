/* cut_library.c - the log by the library, on real files, maybe through an I/O table that is broken on purpose. */
#include "cut_access.h"

#include "append_lines.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cut_break.h"
#include "store/log/log.h"
#include "crash/packing.h"

struct library {
    struct cut_access access;
    struct walrus_log *log;
    struct walrus_topic *topics[CUT_TOPICS];
    struct walrus_cursor *cursors[CUT_CONSUMERS];
};

static struct library *of(struct cut_access *access)
{
    return (struct library *)access;
}

static bool fine(enum walrus_code code, const struct walrus_error *error, char why[200])
{
    if (code != WALRUS_OK)
        snprintf(why, 200, "%s: %.150s", walrus_code_name(code), error->message);
    return code == WALRUS_OK;
}

static bool library_append(struct cut_access *access, struct cut_piece *piece, bool durable, char why[200])
{
    struct walrus_error error;
    struct walrus_receipt receipt;
    if (!fine(walrus_append(of(access)->topics[piece->topic], piece->data, piece->length, durable ? WALRUS_DURABLE : 0,
                            &receipt, &error),
              &error, why))
        return false;
    piece->sequence = receipt.sequence;
    return true;
}

static bool library_lines(struct cut_access *access, struct cut_piece *pieces, size_t count, bool durable,
                          char why[200])
{
    struct walrus_error error;
    struct walrus_slice entries[CUT_PIECES_MAX] = {};
    struct walrus_receipt receipt;
    for (size_t i = 0; i < count; i++)
        entries[i] = (struct walrus_slice){pieces[i].data, pieces[i].length};
    if (!fine(append_as_lines(of(access)->topics[pieces->topic], entries, count, durable ? WALRUS_DURABLE : 0, nullptr,
                              &receipt, &error),
              &error, why))
        return false;
    for (size_t i = 0; i < count; i++)
        pieces[i].sequence = receipt.sequence + i;
    return true;
}

static bool library_batch(struct cut_access *access, struct cut_piece *pieces, size_t count, bool durable,
                          char why[200])
{
    if (cut_goes_as_lines(pieces, count))
        return library_lines(access, pieces, count, durable, why);
    struct library *library = of(access);
    struct walrus_error error;
    struct walrus_batch_entry entries[CUT_PIECES_MAX] = {0};
    struct walrus_receipt receipts[CUT_PIECES_MAX];
    for (size_t i = 0; i < count; i++)
        entries[i] = (struct walrus_batch_entry){library->topics[pieces[i].topic], pieces[i].data, pieces[i].length};
    if (!fine(walrus_append_batch_topics(library->log, entries, count, durable ? WALRUS_DURABLE : 0, receipts, &error),
              &error, why))
        return false;
    for (size_t i = 0; i < count; i++)
        pieces[i].sequence = receipts[i].sequence;
    return true;
}

static bool library_sync(struct cut_access *access, unsigned topic, char why[200])
{
    struct walrus_error error;
    return fine(walrus_topic_sync(of(access)->topics[topic], &error), &error, why);
}

static bool library_sync_all(struct cut_access *access, char why[200])
{
    struct walrus_error error;
    return fine(walrus_sync(of(access)->log, &error), &error, why);
}

static uint64_t library_told_durable(struct cut_access *access, unsigned topic)
{
    struct walrus_topic_info info;
    return walrus_topic_info(of(access)->topics[topic], &info, NULL) == WALRUS_OK ? info.durable_sequence : 0;
}

static bool library_make_name(struct cut_access *access, const char *name, char why[200])
{
    struct walrus_error error;
    struct walrus_topic *topic;
    if (!fine(walrus_topic_open(of(access)->log, name, WALRUS_CREATE | WALRUS_EXCLUSIVE, NULL, &topic, &error), &error,
              why))
        return false;
    bool done = fine(walrus_topic_sync(topic, &error), &error, why);
    walrus_topic_close(topic);
    return done;
}

static bool library_remove_name(struct cut_access *access, const char *name, char why[200])
{
    struct walrus_error error;
    return fine(walrus_topic_delete(of(access)->log, name, &error), &error, why);
}

static bool library_name_exists(struct cut_access *access, const char *name)
{
    struct walrus_node node;
    return walrus_lookup(of(access)->log, name, &node, NULL) == WALRUS_OK;
}

static bool library_read_all(struct cut_access *access, unsigned topic,
                             bool (*visit)(const void *data, size_t length, void *context), void *context,
                             char why[200])
{
    struct walrus_error error;
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20};
    bool going = true;
    do {
        if (!fine(walrus_read_entries(of(access)->topics[topic], &position, &limits, &entries, &error), &error, why)) {
            walrus_entries_free(&entries);
            return false;
        }
        for (size_t i = 0; going && i < entries.count; i++)
            going = visit(entries.items[i].data, entries.items[i].length, context);
    } while (going && entries.count > 0);
    walrus_entries_free(&entries);
    return true;
}

static bool library_cursor(struct cut_access *access, unsigned consumer, uint64_t *sequence, char why[200])
{
    struct walrus_error error;
    return fine(walrus_cursor_get(of(access)->cursors[consumer], sequence, &error), &error, why);
}

static bool library_consume(struct cut_access *access, unsigned consumer, size_t most, uint64_t *first, size_t *count,
                            char why[200])
{
    struct walrus_error error;
    struct walrus_entries entries = {0};
    struct walrus_cursor *cursor = of(access)->cursors[consumer];
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20, .max_entries = most};
    unsigned flags = access->setup->reserves ? WALRUS_RESERVE : 0;
    static const struct walrus_queue_settings limited = {.max_deliveries = UINT32_MAX, .dead_letter = "unused"};
    enum walrus_code code = consumer == CUT_ACKNOWLEDGE
                                ? walrus_cursor_take_jobs(cursor, &limits, 0, &limited, &entries, NULL, &error)
                                : walrus_cursor_read(cursor, &limits, flags, &entries, &error);
    *count = entries.count;
    *first = code == WALRUS_OK && entries.count > 0 ? entries.items[0].sequence : CUT_NOT_TOLD;
    walrus_entries_free(&entries);
    return fine(code, &error, why);
}

static bool library_acknowledge(struct cut_access *access, unsigned consumer, uint64_t first, uint64_t count,
                                char why[200])
{
    struct walrus_error error;
    return fine(walrus_cursor_acknowledge(of(access)->cursors[consumer], first, count, &error), &error, why);
}

static bool library_deliveries(struct cut_access *access, uint64_t sequence, uint32_t *deliveries, char why[200])
{
    struct walrus_error error;
    struct walrus_cursor *cursor = of(access)->cursors[CUT_ACKNOWLEDGE];
    return fine(walrus_cursor_deliveries(cursor, sequence, deliveries, &error), &error, why);
}

static void library_damage(struct cut_access *access, char text[200])
{
    struct walrus_log_info info;
    text[0] = '\0';
    if (walrus_log_info(of(access)->log, &info, NULL) != WALRUS_OK)
        snprintf(text, 200, "no information");
    else if (info.recovered_damages > 0 || info.damaged_cursors > 0)
        snprintf(text, 200, "%llu damages, %llu damaged cursors: %.120s", (unsigned long long)info.recovered_damages,
                 (unsigned long long)info.damaged_cursors, info.recovery_note);
}

static const struct cut_access_ops library_ops = {
    .name = "library",
    .append = library_append,
    .batch = library_batch,
    .sync = library_sync,
    .sync_all = library_sync_all,
    .told_durable = library_told_durable,
    .make_name = library_make_name,
    .remove_name = library_remove_name,
    .name_exists = library_name_exists,
    .read_all = library_read_all,
    .cursor = library_cursor,
    .consume = library_consume,
    .acknowledge = library_acknowledge,
    .deliveries = library_deliveries,
    .damage = library_damage,
};

/* Small blocks and files, so that a short life fills many; a clean mark now and then. */
static bool open_log(struct library *library, const struct cut_setup *setup, char why[200])
{
    struct walrus_error error;
    struct walrus_options options;
    if (!fine(walrus_options_init(&options, &error), &error, why))
        return false;
    options.data_dir = setup->data_dir;
    options.sync = setup->sync;
    if (setup->flusher_off)
        options.sync.mode = WALRUS_SYNC_NONE;
    options.retention = (struct walrus_retention){WALRUS_RETAIN_ALL, 0};
    options.consistency.mode = WALRUS_STRICTLY_AT_ONCE;
    options.segment_bytes = 1 << 20;
    options.block_bytes_max = 64 << 10;
    options.mark_bytes = 1 << 20;
    options.journal_bytes = 256 << 10;
    struct io *io = NULL;
    int rc = setup->way == CUT_WAY_MMAP ? io_mmap_open(setup->data_dir, NULL, true, &io)
                                        : io_fd_open(setup->data_dir, NULL, true, setup->way == CUT_WAY_URING, &io);
    if (rc < 0) {
        snprintf(why, 200, "%s: %s", setup->data_dir, strerror(-rc));
        return false;
    }
    cut_break_io(io);
    return fine(log_open_on(io, &options, &library->log, &error), &error, why) &&
           (!setup->packs || fine(packing_turn_on(library->log, &error), &error, why));
}

static bool open_cursor(struct library *library, unsigned consumer, uint32_t margin, char why[200])
{
    static const char *const groups[CUT_CONSUMERS] = {NULL, "g", "k"};
    struct walrus_error error;
    const struct walrus_consistency least = {WALRUS_AT_LEAST_ONCE, margin};
    const struct walrus_consistency strict = {WALRUS_STRICTLY_AT_ONCE, 0};
    enum walrus_code code = WALRUS_OK;
    if (groups[consumer])
        code = walrus_group_create(library->log, groups[consumer], NULL, &error);
    if (code == WALRUS_OK || code == WALRUS_E_EXISTS)
        code = walrus_cursor_open(library->topics[cut_consumer_topic(consumer)], groups[consumer],
                                  margin > 0 ? &least : &strict, &library->cursors[consumer], &error);
    return fine(code, &error, why);
}

struct cut_access *cut_library_open(const struct cut_setup *setup, char why[200])
{
    struct library *library = calloc(1, sizeof(*library));
    struct walrus_error error;
    if (!library || !open_log(library, setup, why)) {
        free(library);
        return NULL;
    }
    library->access.ops = &library_ops;
    library->access.setup = setup;
    bool ready = true;
    for (unsigned i = 0; ready && i < CUT_TOPICS; i++) {
        char name[8];
        snprintf(name, sizeof(name), "t%u", i);
        ready =
            fine(walrus_topic_open(library->log, name, WALRUS_CREATE, NULL, &library->topics[i], &error), &error, why);
    }
    for (unsigned i = 0; ready && i < CUT_CONSUMERS; i++)
        ready = open_cursor(library, i, cut_margin(setup, i), why);
    return ready ? &library->access : NULL; /* the process ends without closing anything, ever */
}
