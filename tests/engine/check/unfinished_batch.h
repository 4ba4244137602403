/*
 * unfinished_batch.h - a log whose topic "t0" ends in a batch without its mark, and the appends that follow it.
 */
#ifndef WALRUS_TESTS_UNFINISHED_BATCH_H
#define WALRUS_TESTS_UNFINISHED_BATCH_H

#include "checking.h"
#include "several_topics.h"

#define BLOCK_BYTES 4096U
#define SEGMENT_BYTES 65536U
#define QUOTA_BYTES ((size_t)4 * SEGMENT_BYTES)
#define KEPT_COUNT 3U
#define AFTER_LOST (KEPT_COUNT + 2U)
#define ENTRY_COUNT (AFTER_LOST + 2U)

struct loss {
    const char *batch; /* for append_to(); entries of "t1" make it a batch over several topics */
    size_t kept_bytes;
    size_t dropped_bytes;
    size_t lost_bytes;
    bool is_kept_batch;   /* the entries before it are a batch too */
    bool spans_files;     /* its second block is in a later segment file than its first */
    bool is_torn;         /* the batch has lost its first entry too */
    bool is_reopened;     /* the log is opened and closed before the next append */
    bool has_own_file;    /* the lost block is in a later segment file, whose syncs do not cover the batch */
    bool is_batched;      /* the first lost entry is a batch */
    bool is_unerased;     /* the log is as versions before 0.2.5 leave it */
    bool follows_refusal; /* a refused append comes before the first lost entry */
};

static struct checked checked;

HELPER void write_batch(struct temp_log *temp, void *context)
{
    const struct loss *loss = context;
    struct several several = {.next = {KEPT_COUNT}};
    open_several(temp, &several, strchr(loss->batch, '1') ? 2 : 1);
    const size_t kept_bytes = loss->kept_bytes > 0 ? loss->kept_bytes : 10;
    if (loss->is_kept_batch) {
        several.next[0] = 0;
        OK(append_to(temp, &several, "000", kept_bytes, 0, NULL));
    } else {
        append_keyed(several.topics[0], kept_bytes, KEPT_COUNT);
    }
    OK(walrus_topic_sync(several.topics[0], &failure));
    if (loss->spans_files) {
        /* Another topic begins a file and keeps it from being removed. After an open, blocks go to the newest file. */
        struct walrus_topic *pin = line_topic(temp, "pin");
        append_keyed(pin, 10, 1);
        walrus_topic_close(pin);
        reopen_several(temp, &several);
    }
    OK(append_to(temp, &several, loss->batch, loss->dropped_bytes, 0, NULL));
    close_several(&several);
    if (loss->has_own_file) {
        struct walrus_topic *filler = line_topic(temp, "filler");
        append_keyed(filler, BLOCK_BYTES - 300, SEGMENT_BYTES / BLOCK_BYTES);
        walrus_topic_close(filler);
        OK(walrus_topic_delete(temp->log, "filler", &failure));
    }
}

HELPER enum walrus_code append_first_lost(struct walrus_topic *topic, const struct loss *loss, unsigned flags)
{
    uint8_t data[BLOCK_BYTES];
    payload_fill(data, loss->lost_bytes, KEPT_COUNT);
    if (loss->is_batched) {
        return walrus_append_batch(topic, &(struct walrus_slice){data, loss->lost_bytes}, 1, flags, NULL, &failure);
    }
    return walrus_append(topic, data, loss->lost_bytes, flags, NULL, &failure);
}

/* The second block begins before the first is durable, so an open walks past the loss. */
HELPER void fill_two_blocks(struct walrus_topic *topic, const struct loss *loss)
{
    if (info_of(topic).next_sequence == KEPT_COUNT) {
        OK(append_first_lost(topic, loss, 0));
    }
    assert_int_equal(info_of(topic).next_sequence, KEPT_COUNT + 1);
    append_keyed(topic, loss->lost_bytes, AFTER_LOST - KEPT_COUNT - 1);
    append_keyed(topic, BLOCK_BYTES - 300, 1);
    OK(walrus_topic_sync(topic, &failure));
    append_keyed(topic, 10, 1);
}

HELPER void write_two_blocks(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = line_topic(temp, "t0");
    fill_two_blocks(topic, context);
    walrus_topic_close(topic);
}

/* The first item of that kind and sequence that is not superseded. */
HELPER const struct walrus_item *find_item(struct temp_log *temp, enum walrus_item_kind kind, uint64_t sequence)
{
    check_log(temp, &checked);
    const struct walrus_item *item = checked.items;
    while (item->kind != kind || item->sequence != sequence || item->verdict == WALRUS_VERDICT_SUPERSEDED) {
        assert_true(++item < checked.items + checked.count);
    }
    return item;
}

HELPER void erase(struct temp_log *temp, enum walrus_item_kind kind, uint64_t sequence)
{
    static const uint8_t zeros[BLOCK_BYTES];
    const struct walrus_item *item = find_item(temp, kind, sequence);
    assert_true(item->file_bytes <= sizeof(zeros));
    file_write(temp, item->file, zeros, item->file_bytes, item->file_offset);
}

HELPER void begin_log(struct temp_log *temp)
{
    temp_log_erase(temp);
    temp->options.block_bytes_max = BLOCK_BYTES;
    temp->options.segment_bytes = SEGMENT_BYTES;
    temp->options.topic_bytes_max = QUOTA_BYTES;
}

HELPER void leave_unfinished_batch(struct temp_log *temp, struct loss *loss)
{
    const bool is_shared = strchr(loss->batch, '1');
    begin_log(temp);
    in_child(temp, write_batch, loss);
    erase(temp, WALRUS_ITEM_MARK, is_shared ? strlen(strchr(loss->batch, '1')) : KEPT_COUNT + strlen(loss->batch));
    if (loss->is_torn) {
        erase(temp, WALRUS_ITEM_ENTRY, KEPT_COUNT);
    }
    if (loss->is_reopened) {
        temp_log_open(temp);
        temp_log_close(temp);
    }
}

/* The part of "t0" gets its place, and then the quota of "t1" refuses the batch. */
HELPER void refuse_batch(struct temp_log *temp)
{
    static const uint8_t data[QUOTA_BYTES];
    struct several several = {0};
    open_several(temp, &several, 2);
    const struct walrus_batch_entry entries[] = {{several.topics[0], data, 1}, {several.topics[1], data, sizeof(data)}};
    FAILS(WALRUS_E_NO_SPACE, walrus_append_batch_topics(temp->log, entries, 2, 0, NULL, &failure));
    close_several(&several);
}

HELPER void assert_no_damage(struct temp_log *temp)
{
    check_log(temp, &checked);
    assert_int_equal(checked.summary.damaged + checked.summary.missing, 0);
}

HELPER uint64_t count_items(struct temp_log *temp, enum walrus_item_kind kind)
{
    uint64_t count = 0;
    check_log(temp, &checked);
    for (size_t i = 0; i < checked.count; i++) {
        count += checked.items[i].kind == kind;
    }
    return count;
}

#endif
