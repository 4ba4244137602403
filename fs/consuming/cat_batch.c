#include "fs/consuming/cat_batch.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fs/helpers/output_probe.h"
#include "fs/revive/ledger.h"
#include "fs/state/caller_kind.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/transport/requester.h"
#include "fs/consuming/consuming.h"
#include "fs/consuming/plain_readers.h"
#include "service/base/clock.h"
#include "service/core/handover.h"

/* The manual states this as the most that a kill of the daemon loses of one reader. */
#define BATCH_BYTES_MAX ((size_t)256 << 10)
/* A thread's name can change, as with `exec cat`. */
#define NAME_VALID_NS UINT64_C(1000000000)

static bool is_name_stale(const struct batch_reader *reader, uint64_t now_ns)
{
    return reader->named_ns == 0 || now_ns - reader->named_ns > NAME_VALID_NS;
}

/* After an answer that fills its request, the kernel may ask for more in the same read(2), and that could wait. */
static size_t reply_bytes(struct take_read read, size_t limit)
{
    return read.size > 1 ? MIN(read.size - 1, limit) : 1;
}

/* The size of the batch if the reader is a cat. 0: one entry. */
static size_t wanted_bytes(struct open_file *file, struct take_read read, uint64_t now_ns)
{
    struct batch_reader *reader = &file->consuming->reader;
    if (reader->thread_id != read.thread_id) {
        *reader = (struct batch_reader){.thread_id = read.thread_id};
    }
    size_t bytes = read_pace_allow(&reader->pace, now_ns);
    /* Without a delimiter, only the end of a read shows where an entry ends. */
    if (read.thread_id == 0 || read.size == 0 || !file->framing_is_final || file->delimiter_length == 0 ||
        (!reader->reads_all && !is_name_stale(reader, now_ns))) {
        return 0;
    }
    /* With -o revive, the ledger must hold the batch, so that a successor can repeat the answer. */
    return MIN(bytes, ledger_is_on() ? HANDOVER_BRIEF_BYTES : BATCH_BYTES_MAX);
}

static bool reads_all(struct fs *fs, struct batch_reader *reader, uint64_t now_ns)
{
    if (is_name_stale(reader, now_ns)) {
        bool was_cat = reader->reads_all;
        reader->reads_all = caller_reads_all(fs, reader->thread_id);
        if (reader->reads_all != was_cat) { /* a cat never changes its output */
            reader->writes_to_file = reader->reads_all && output_probe_is_file(reader->thread_id);
        }
        reader->named_ns = now_ns;
    }
    return reader->reads_all;
}

/* Memory for a batch, or NULL if the file's user is near the buffer limit. consuming_unlocking() counts it. */
static uint8_t *allocate(struct open_file *file, size_t bytes)
{
    if (!budget_take(&file->share, 2 * bytes)) {
        return NULL;
    }
    budget_give_back(&file->share, 2 * bytes);
    return malloc(bytes);
}

/* Turns the entries into one, which owns `memory`. False if they do not fit. */
static bool join(struct open_file *file, struct walrus_entries *entries, uint8_t *memory, size_t bytes)
{
    size_t length = consuming_shown_length_of_all(file, entries);
    if (length > bytes) {
        return false;
    }
    consuming_show_all(file, entries, (char *)memory);
    file->consuming->batch = (struct batch){.is_joined = true, .count = entries->count};
    free(entries->buffer);
    entries->buffer = memory;
    entries->buffer_capacity = bytes;
    entries->buffer_used = length;
    entries->count = 1;
    entries->items[0].data = memory;
    entries->items[0].length = length - file->delimiter_length;
    return true;
}

/* The memory is allocated before the entries are consumed, because a failure after that would lose them. */
static enum walrus_code take_up_to(struct open_file *file, struct take_read read, size_t bytes,
                                   struct walrus_entries *entries, struct walrus_error *error)
{
    struct consumer *consumer = file->consuming->consumer;
    const struct consumer_room room = {.bytes = read.size,
                                       .delimiter_length = file->delimiter_length,
                                       .keeps = file->consuming->may_probe && file->consuming->last_end == 0};
    uint8_t *memory = bytes > 0 ? allocate(file, bytes) : NULL;
    if (memory == NULL) {
        return consumer_send_one(consumer, room, read.may_wait, entries, error);
    }
    enum walrus_code code = consumer_send_batch(consumer, room, bytes, reply_bytes(read, PIPE_BUF), entries, error);
    bool is_batch = code == WALRUS_OK && entries->count > 1;
    if (is_batch && join(file, entries, memory, bytes)) {
        return code;
    }
    free(memory);
    return is_batch ? service_fail(error, WALRUS_E_IO, EIO, "cannot consume: the server sent more than was asked for")
                    : code;
}

enum walrus_code cat_batch_take(struct fs *fs, struct open_file *file, struct take_read read,
                                struct walrus_entries *entries, struct walrus_error *error)
{
    struct batch_reader *reader = &file->consuming->reader;
    uint64_t now_ns = monotonic_ns();
    size_t bytes = wanted_bytes(file, read, now_ns);
    file->consuming->batch = (struct batch){0};
    atomic_store_explicit(&file->consuming->answered, 0, memory_order_relaxed);
    if (bytes > 0 && !read.may_wait) {
        return WALRUS_E_WOULD_BLOCK;
    }
    enum walrus_code code =
        take_up_to(file, read, bytes > 0 && reads_all(fs, reader, now_ns) ? bytes : 0, entries, error);
    if (code == WALRUS_OK && entries->count > 0) {
        plain_readers_took(file, read.thread_id, entries->items, MAX(file->consuming->batch.count, 1));
    } else if (code == WALRUS_OK) {
        read_pace_found_none(&reader->pace);
        if (reader->reads_all) {
            walrus_entries_free(entries); /* a cat that waits needs no memory for batches */
        }
    }
    return code;
}

/* The length of the whole lines that fit into `room`, or else of the first line. */
static size_t whole_lines(const struct open_file *file, const uint8_t *text, size_t length, size_t room)
{
    if (length < room) { /* the last delimiter is not part of the text */
        return length + 1;
    }
    const uint8_t *end = memrchr(text, file->delimiter, room);
    if (end == NULL) {
        end = memchr(text, file->delimiter, length);
    }
    return end != NULL ? (size_t)(end - text) + 1 : length + 1;
}

size_t cat_batch_send(struct open_file *file, uint64_t offset, struct take_read read)
{
    struct consuming *consuming = file->consuming;
    size_t start = (size_t)(offset - consuming->last_start);
    size_t size = (size_t)(consuming->last_end - offset);
    if (consuming->batch.is_joined) {
        const struct walrus_entry *joined = &consuming->entries.items[0];
        size_t limit = start > 0 && consuming->reader.writes_to_file ? SIZE_MAX : PIPE_BUF;
        size_t room = read.thread_id == consuming->reader.thread_id ? reply_bytes(read, limit) : 1;
        size = whole_lines(file, (const uint8_t *)joined->data + start, joined->length - start, room);
    }
    size = MIN(size, read.size);
    consuming->batch.sent_bytes = MAX(consuming->batch.sent_bytes, start + size);
    atomic_store_explicit(&consuming->answered, read.thread_id, memory_order_relaxed);
    return size;
}

/* A copier that closes the file without asking for more has not copied its last entry. A killed one may have. */
static bool ends_probe(const struct consuming *consuming, pid_t closer)
{
    struct requester_state state;
    return consuming->may_probe && closer != 0 && closer == consuming->answered &&
           requester_read_state(closer, &state) && state.has_memory;
}

static void give_back_probed(struct open_file *file)
{
    struct consuming *consuming = file->consuming;
    if (consuming->last_start != 0 || consuming->entries.count == 0) {
        return;
    }
    const uint64_t sequence = consuming->entries.items[0].sequence;
    if (consumer_unsend(consuming->consumer, sequence, 1, NULL) == WALRUS_OK) {
        plain_readers_gave_back(file, sequence);
        consuming->answered = 0;
    }
}

bool cat_batch_flush(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (ends_probe(file->consuming, fuse_req_ctx(request->req)->pid)) {
        if (!may_wait) {
            request->workers = &request->fs->changers; /* this close waits for the log */
            return false;
        }
        if (!open_file_lock_or_answer(request, true)) {
            return true;
        }
        give_back_probed(file);
        open_file_unlock(file);
    }
    fuse_reply_err(request->req, 0);
    return true;
}

/* Gives back the entries that lie wholly within the batch's last `unsent_bytes`. */
static void give_back(struct open_file *file, size_t unsent_bytes)
{
    struct consuming *consuming = file->consuming;
    const struct walrus_entry *items = consuming->entries.items;
    const size_t end = consuming->batch.count;
    size_t first = end;
    while (first > 1 && consuming_shown_length(file, &items[first - 1]) <= unsent_bytes) {
        unsent_bytes -= consuming_shown_length(file, &items[--first]);
    }
    /* A gap holds jobs that were finished or are not due, which a give-back of the range would deliver. */
    if (first == end || items[end - 1].sequence - items[first].sequence != end - 1 - first) {
        (void)consumer_unsend(consuming->consumer, 0, 0, NULL);
    } else if (consumer_unsend(consuming->consumer, items[first].sequence, end - first, NULL) == WALRUS_OK) {
        plain_readers_gave_back(file, items[first].sequence);
    }
}

void cat_batch_close(struct open_file *file)
{
    const struct consuming *consuming = file->consuming;
    if (consuming->consumer == NULL || consuming->batch.count == 0) {
        return;
    }
    /* `sent_bytes` starts anew at a restart, and at a take that finds nothing. */
    uint64_t sent_end = MAX(consuming->last_start + consuming->batch.sent_bytes, atomic_load(&file->read_end));
    give_back(file, sent_end < consuming->last_end ? (size_t)(consuming->last_end - sent_end) : 0);
}
