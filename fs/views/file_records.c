/*
 * file_records.c - .records: one line of JSON for each entry of a topic, made as it is read.
 *
 * How long the whole is nobody knows without making it, so st_size is 0 as for all that is made up, and lines are made
 * a few hundred kilobytes at a time. A read where the last one ended goes on; one elsewhere begins at the nearest place
 * that is known (places, one for each megabyte that was passed) and goes on to where it wants to be. The lines of an
 * entry never change, so every read of a file sees the same; only where trimming or retention took entries away, what
 * comes is the first that is left.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/views/file_topic.h"
#include "fs/state/fs_state.h"
#include "fs/state/open_files.h"
#include "fs/views/kinds.h"
#include "service/core/handover.h"
#include "service/report/metadata_json.h"
#include "fs/transport/request.h"
#include "service/base/buffer.h"

/* Of payload: read, and put into words, at a time. */
#define PART_BYTES ((size_t)192 << 10)
#define PART_ENTRIES ((size_t)1000)
#define PLACE_DISTANCE_BYTES ((uint64_t)1 << 20)
/* Open files that keep their text between two reads, some 400 KB each. Further ones make it anew for each read. */
#define HELD_MAX 64u

/* Where in the file the line of an entry begins. */
struct place {
    uint64_t offset;
    struct walrus_position position;
};

/* All guarded by the open file's mutex. */
struct records {
    struct buffer places; /* of struct place, by growing offset; the first is the beginning */

    struct buffer text;     /* what was made last */
    uint64_t text_offset; /* where in the file it begins */

    struct walrus_position position; /* of what is read from the topic next */
    struct walrus_entries entries;
    size_t entry_index;   /* that is put into words next */
    size_t payload_done;  /* of it; a large payload takes several parts */
    bool is_inside;       /* its line is begun */
    bool is_text;         /* its payload is UTF-8 */
    bool is_held;         /* the text and the entries have memory, and the file counts in fs->records_held */
    size_t counted_bytes; /* of both, in the file's share: one entry may be large */
};

static struct place *first_place(const struct records *records)
{
    return (void *)records->places.bytes;
}

static const struct place *last_place(const struct records *records)
{
    return first_place(records) + records->places.length / sizeof(struct place) - 1;
}

static struct records *attach(struct open_file *file)
{
    struct records *records = calloc(1, sizeof *records);
    file->state = records;
    if (records != NULL) {
        buffer_append(&records->places, &(struct place){0}, sizeof(struct place));
    }
    return records != NULL && !records->places.failed ? records : NULL;
}

static int open_records(struct request *request, struct open_file *file, const struct node *node)
{
    (void)node;
    struct walrus_topic_info info;
    struct walrus_error error;
    struct records *records = attach(file);
    if (records == NULL) {
        return ENOMEM;
    }
    /* Offsets are no use before the first read: what is retained then is found by the first seek. */
    if (service_topic_info(file->topic, &info, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    records->position = (struct walrus_position){.sequence = info.first_sequence, .offset = info.first_offset};
    first_place(records)->position = records->position;
    return 0;
}

static void free_text(struct fs *fs, struct open_file *file, struct records *records)
{
    walrus_entries_free(&records->entries);
    buffer_free(&records->text);
    (void)budget_count(&file->share, &records->counted_bytes, 0);
    if (records->is_held) {
        records->is_held = false;
        atomic_fetch_sub(&fs->records_held, 1);
    }
}

static void close_records(struct fs *fs, struct open_file *file)
{
    struct records *records = file->state;
    if (records != NULL) {
        free_text(fs, file, records);
        buffer_free(&records->places);
        free(records);
    }
}

/* Remembers that an entry's line begins at `offset`, if no place near is known. Without memory it is found from further
 * away. */
static void note_place(struct records *records, uint64_t offset, const struct walrus_position *position)
{
    if (offset >= last_place(records)->offset + PLACE_DISTANCE_BYTES) {
        buffer_append(&records->places, &(struct place){offset, *position}, sizeof(struct place));
    }
}

/* Goes on from the nearest place at or before `offset`. */
static void go_back(struct records *records, uint64_t offset)
{
    const struct place *place = last_place(records);
    while (place > first_place(records) && place->offset > offset) {
        place--;
    }
    records->position = place->position;
    records->entries.count = 0;
    records->entry_index = 0;
    records->is_inside = false;
    buffer_clear(&records->text);
    records->text_offset = place->offset;
}

/* Reads the next entries; where they are gone, those that are left. 0 or an errno; no entries: the end. */
static int read_entries(struct fs *fs, struct open_file *file, struct records *records)
{
    const struct walrus_read_limits limits = {.max_bytes = PART_BYTES, .max_entries = PART_ENTRIES};
    struct walrus_error error;
    records->entry_index = 0;
    if (file_topic_read_entries(file, &records->position, &limits, &records->entries, &error) != WALRUS_OK) {
        records->entries.count = 0;
        return fs_errno(fs, &error);
    }
    return 0;
}

/* Adds the next part of the entry's line. */
static void add_part(struct records *records, const struct walrus_entry *entry)
{
    if (!records->is_inside) {
        json_begin_entry(&records->text, entry, true);
        records->is_text = json_begin_payload(&records->text, entry);
        records->payload_done = 0;
    }
    records->is_inside = !json_add_payload(&records->text, entry, records->is_text, &records->payload_done);
    records->entry_index += !records->is_inside;
}

/* Makes what comes behind the text that is there, in its place. Nothing: the end. 0 or an errno. */
static int make_next(struct fs *fs, struct open_file *file, struct records *records)
{
    uint64_t begun = records->text_offset + records->text.length;
    struct walrus_position before = records->position;
    buffer_clear(&records->text);
    records->text_offset = begun;
    if (records->entry_index == records->entries.count) {
        int status = read_entries(fs, file, records);
        if (status != 0) {
            return status;
        }
        /* Only a restart leaves a line begun without its entry, which may have been freed since. */
        if (!records->is_inside) {
            note_place(records, begun, &before);
        } else if (records->entries.count == 0 || records->entries.items[0].sequence != before.sequence) {
            buffer_append(&records->text, "\"}\n", 3);
            records->is_inside = false;
        }
    }
    while (records->entry_index < records->entries.count && records->text.length < PART_BYTES) {
        add_part(records, &records->entries.items[records->entry_index]);
    }
    return records->text.failed ? ENOMEM : 0;
}

/* Has the text hold the byte `offset`, unless that is at or behind the end. 0 or an errno. */
static int move_to(struct fs *fs, struct open_file *file, struct records *records, uint64_t offset)
{
    if (offset < records->text_offset) {
        go_back(records, offset);
    }
    while (offset >= records->text_offset + records->text.length) {
        int status = make_next(fs, file, records);
        if (status != 0) {
            go_back(records, records->text_offset);
            return status;
        }
        if (records->text.length == 0) {
            break;
        }
    }
    return 0;
}

/* After a read: the next one may be long in coming. */
static void hold_or_free(struct fs *fs, struct open_file *file, struct records *records, uint64_t next_offset)
{
    size_t size = records->entries.buffer_capacity + records->text.capacity;
    bool may_keep = budget_count(&file->share, &records->counted_bytes, size);
    if (!records->is_held && records->text.bytes != NULL) {
        records->is_held = true;
        atomic_fetch_add(&fs->records_held, 1);
    }
    if (records->text.length == 0) { /* the end: what comes is read from there */
        free_text(fs, file, records);
    } else if (!may_keep || atomic_load(&fs->records_held) > HELD_MAX) {
        go_back(records, next_offset);
        free_text(fs, file, records);
    }
}

static bool read_records(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    struct records *records = file->state;
    uint64_t offset = (uint64_t)request->offset;
    if (!open_file_lock_or_answer(request, may_wait)) {
        return may_wait;
    }
    uint64_t end = records->text_offset + records->text.length;
    if ((offset < records->text_offset || offset >= end) && !may_wait) {
        open_file_unlock(file);
        return false;
    }
    int status = move_to(request->fs, file, records, offset);
    end = records->text_offset + records->text.length;
    if (status != 0) {
        fuse_reply_err(request->req, status);
    } else if (offset >= end) {
        fuse_reply_buf(request->req, NULL, 0);
    } else {
        size_t left = (size_t)(end - offset);
        file->read_end = offset + (left < request->size ? left : request->size);
        fuse_reply_buf(request->req, records->text.chars + (offset - records->text_offset),
                       left < request->size ? left : request->size);
    }
    hold_or_free(request->fs, file, records, offset + request->size);
    open_file_unlock(file);
    return true;
}

static void save_position(struct handover *state, uint64_t sequence, uint64_t offset)
{
    handover_put_number(state, "sequence", sequence);
    handover_put_number(state, "stream_offset", offset);
}

static struct walrus_position saved_position(const struct handover_record *record)
{
    return (struct walrus_position){.sequence = handover_number(record, "sequence"),
                                    .offset = handover_number(record, "stream_offset")};
}

static void save_records(struct open_file *file, struct handover *state)
{
    const struct records *records = file->state;
    if (records->entry_index < records->entries.count) {
        const struct walrus_entry *next = &records->entries.items[records->entry_index];
        save_position(state, next->sequence, next->offset);
    } else {
        save_position(state, records->position.sequence, records->position.offset);
    }
    handover_put_bytes(state, "text", records->text.bytes, records->text.length);
    handover_put_number(state, "text_offset", records->text_offset);
    handover_put_number(state, "inside_line", records->is_inside);
    handover_put_number(state, "payload_is_text", records->is_text);
    handover_put_number(state, "payload_done", records->payload_done);
    for (const struct place *place = first_place(records); place <= last_place(records); place++) {
        handover_begin(state, "records_place");
        handover_put_number(state, "file_offset", place->offset);
        save_position(state, place->position.sequence, place->position.offset);
    }
}

static int restore_records(struct fs *fs, struct open_file *file, const struct node *node,
                           const struct handover_record *record)
{
    (void)fs;
    (void)node;
    struct records *records = attach(file);
    if (records == NULL) {
        return ENOMEM;
    }
    const struct handover_record *place = handover_following(record, "records_place");
    first_place(records)->position = saved_position(place);
    for (; place != NULL; place = handover_following(place, "records_place")) {
        const struct walrus_position position = saved_position(place);
        note_place(records, handover_number(place, "file_offset"), &position);
    }
    size_t length = 0;
    const void *text = handover_bytes(record, "text", &length);
    if (length > 0) {
        buffer_append(&records->text, text, length);
    }
    (void)budget_count(&file->share, &records->counted_bytes, records->text.capacity);
    records->position = saved_position(record);
    records->text_offset = handover_number(record, "text_offset");
    records->is_inside = handover_number(record, "inside_line") != 0;
    records->is_text = handover_number(record, "payload_is_text") != 0;
    records->payload_done = handover_number(record, "payload_done");
    return records->text.failed ? ENOMEM : 0;
}

const struct file_kind file_kind_records = {
    .reads_on_readers = true,
    .open = open_records,
    .read = read_records,
    .close = close_records,
    .save = save_records,
    .restore = restore_records,
};
