/* file_work.c - see file_work.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "file_work.h"

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_compress.h>
#include <walrus/walrus_inspect.h>

#define LONG_BYTES 20000u
#define LONG_ENTRIES 12u /* of a batch that lies in several blocks */

static const struct walrus_read_limits limits = {.max_bytes = 1 << 20};

void file_work_begin(struct file_work *work)
{
    const char *temporary = getenv("TMPDIR");
    memset(work, 0, sizeof *work);
    snprintf(work->directory, sizeof work->directory, "%s/walrus-test.XXXXXX", temporary ? temporary : "/tmp");
    assert_non_null(mkdtemp(work->directory));
    snprintf(work->data_dir, sizeof work->data_dir, "%s/log", work->directory);
}

void file_work_choose(struct file_work *work, unsigned way)
{
    static const char *const ways[FILE_WORK_WAYS] = {"fd", "fd without io_uring", "mmap"};
    assert_int_equal(walrus_options_init(&work->options, NULL), WALRUS_OK);
    work->options.data_dir = work->data_dir;
    work->options.sync.mode = WALRUS_SYNC_NONE;
    work->options.block_bytes_max = 64 << 10;
    work->options.retention.mode = WALRUS_RETAIN_ALL;
    work->options.lock_wait_ms = 0;
    work->options.io_uring_disabled = way == FILE_WORK_NO_URING;
    work->options.backend = way == FILE_WORK_MMAP ? WALRUS_BACKEND_MMAP : WALRUS_BACKEND_FD;
    work->way = ways[way];
}

static int remove_one(const char *path, const struct stat *attributes, int type, struct FTW *place)
{
    (void)attributes;
    (void)type;
    (void)place;
    return remove(path);
}

static void remove_all(const char *path)
{
    assert_true(nftw(path, remove_one, 4, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT);
}

void file_work_forget(struct file_work *work)
{
    remove_all(work->data_dir);
    work->tried = 0;
    work->failures = 0;
}

void file_work_end(struct file_work *work)
{
    remove_all(work->directory);
}

static bool fine(struct file_work *work, enum walrus_code code, const struct walrus_error *error)
{
    if (code == WALRUS_OK)
        return true;
    work->failures++;
    work->error = *error;
    if (error->code != code || error->system_errno == 0 || error->message[0] == '\0' || !work->was_hit())
        fail_msg("%s, %s: %s: %s", work->way, work->fault, walrus_code_name(code), error->message);
    return false;
}

/* ---- work ---- */

/* Entries hold their number; a long one goes on with one letter. */
static void append(struct file_work *work, struct walrus_topic *topic, size_t count, size_t length, unsigned flags)
{
    static char data[LONG_ENTRIES][LONG_BYTES];
    struct walrus_slice slices[LONG_ENTRIES];
    struct walrus_error error;
    size_t first = work->tried;
    for (size_t i = 0; i < count; i++) {
        memset(data[i], 'x', length);
        snprintf(data[i], length, "%zu", first + i);
        slices[i] = (struct walrus_slice){data[i], length};
        work->batch_of[first + i] = first;
    }
    work->tried += count;
    enum walrus_code code = count == 1 ? walrus_append(topic, slices[0].data, length, flags, NULL, &error)
                                       : walrus_append_batch(topic, slices, count, flags, NULL, &error);
    bool done = fine(work, code, &error);
    for (size_t i = 0; i < count; i++)
        work->acknowledged[first + i] = done;
}

static void read_and_consume(struct file_work *work, struct walrus_topic *topic)
{
    struct walrus_error error;
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    struct walrus_cursor *cursor = NULL;
    fine(work, walrus_read_entries(topic, &position, &limits, &entries, &error), &error);
    if (fine(work, walrus_cursor_open(topic, NULL, NULL, &cursor, &error), &error)) {
        fine(work, walrus_cursor_read(cursor, &limits, 0, &entries, &error), &error);
        fine(work, walrus_cursor_close(cursor, &error), &error);
    }
    walrus_entries_free(&entries);
}

static void pack_and_read(struct file_work *work, struct walrus_log *log, struct walrus_topic *topic)
{
    struct walrus_error error;
    struct walrus_packing packing = {0};
    struct walrus_entries entries = {0};
    walrus_compression_set_delay(log, UINT64_MAX); /* the log's thread must not take over any of the work */
    bool works = fine(work, walrus_compression_set(log, true, &error), &error);
    while (works && !packing.complete)
        works = fine(work, walrus_compress_step(log, topic, &packing, &error), &error);
    fine(work, walrus_read_entries(topic, &(struct walrus_position){0}, &limits, &entries, &error), &error);
    walrus_entries_free(&entries);
}

void file_work_run(struct file_work *work)
{
    struct walrus_error error;
    struct walrus_log *log = NULL;
    struct walrus_topic *topic;
    if (!fine(work, walrus_open(&work->options, &log, &error), &error))
        return;
    if (fine(work, walrus_topic_open(log, "t", WALRUS_CREATE, NULL, &topic, &error), &error)) {
        append(work, topic, 1, 20, WALRUS_DURABLE);
        append(work, topic, LONG_ENTRIES, LONG_BYTES, 0);
        append(work, topic, 1, 20, 0);
        append(work, topic, 3, 500, WALRUS_DURABLE);
        read_and_consume(work, topic);
        pack_and_read(work, log, topic);
        append(work, topic, 1, LONG_BYTES, 0);
        fine(work, walrus_topic_sync(topic, &error), &error);
        walrus_topic_close(topic);
    }
    fine(work, walrus_close(log, &error), &error);
    fine(work, walrus_inspect(work->data_dir, NULL, 0, NULL, NULL, NULL, &error), &error);
}

/* ---- comparison ---- */

/* The entry is the next one that was acknowledged, or one that may appear. */
static void take_entry(struct file_work *work, const struct walrus_entry *entry, size_t *next)
{
    char number[24] = "";
    memcpy(number, entry->data, entry->length < 20 ? entry->length : 20);
    size_t is = strtoul(number, NULL, 10);
    while (*next < work->tried && *next < is) {
        if (work->acknowledged[*next])
            fail_msg("%s, %s: entry %zu was acknowledged, and is gone", work->way, work->fault, *next);
        (*next)++;
    }
    if (is != *next || is >= work->tried)
        fail_msg("%s, %s: entry %zu where %zu was due", work->way, work->fault, is, *next);
    if (!work->acknowledged[is] && !work->failed_may_appear)
        fail_msg("%s, %s: entry %zu failed, and is there", work->way, work->fault, is);
    (*next)++;
}

void file_work_compare(struct file_work *work)
{
    struct walrus_error error;
    struct walrus_log *log = NULL;
    struct walrus_topic *topic;
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    size_t next = 0;
    if (walrus_open(&work->options, &log, &error) != WALRUS_OK)
        fail_msg("%s, %s: does not open again: %s", work->way, work->fault, error.message);
    if (walrus_topic_open(log, "t", 0, NULL, &topic, &error) == WALRUS_OK) {
        do {
            if (walrus_read_entries(topic, &position, &limits, &entries, &error) != WALRUS_OK)
                fail_msg("%s, %s: entry %zu: %s", work->way, work->fault, next, error.message);
            for (size_t i = 0; i < entries.count; i++)
                take_entry(work, &entries.items[i], &next);
        } while (entries.count > 0);
        walrus_entries_free(&entries);
        walrus_topic_close(topic);
    }
    for (; next < work->tried; next++) {
        if (work->acknowledged[next])
            fail_msg("%s, %s: entry %zu was acknowledged, and is gone", work->way, work->fault, next);
    }
    assert_int_equal(walrus_close(log, &error), WALRUS_OK);
}
