#include "fs/consuming/consuming_life.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/consuming/predecessors.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "service/core/handover.h"

static bool restore_entry(struct open_file *file, const struct handover_record *record)
{
    struct consuming *consuming = file->consuming;
    struct walrus_entries *entries = &consuming->entries;
    size_t length = 0;
    const void *data = handover_bytes(record, "entry", &length);
    *entries = (struct walrus_entries){.items = calloc(1, sizeof *entries->items), .buffer = malloc(length + 1)};
    if (entries->items == NULL || entries->buffer == NULL) {
        return false;
    }
    if (length > 0) {
        memcpy(entries->buffer, data, length);
    }
    entries->count = entries->items_capacity = 1;
    entries->buffer_used = length;
    entries->buffer_capacity = length + 1;
    entries->items[0] = (struct walrus_entry){
        .data = entries->buffer, .length = length, .sequence = handover_number(record, "entry_sequence")};
    (void)budget_count(&file->share, &consuming->entries_bytes, entries->buffer_capacity);
    return true;
}

int consuming_attach(struct fs *fs, struct open_file *file, const struct node *node, enum consumer_style style,
                     const struct service_worker *worker, const struct handover_record *record)
{
    struct walrus_error error;
    struct consumer_config config = consuming_config(fs, file, file->topic, file->topic_created_ns);
    config.style = style;
    config.group = node != NULL ? node->group : NULL;
    config.group_id = config.group != NULL ? node->group_id : 0;
    config.worker = worker != NULL ? *worker : (struct service_worker){0};
    struct consuming *consuming = calloc(1, sizeof *consuming);
    if (consuming == NULL) {
        return ENOMEM;
    }
    *consuming = (struct consuming){
        .last_start = handover_number(record, "last_start"),
        .last_end = handover_number(record, "last_end"),
        .worker_pid = worker != NULL ? worker->pid : (uint32_t)handover_number(record, "worker_pid"),
        .reader = {.thread_id = (pid_t)handover_number(record, "batch_reader")},
        .batch = {.is_joined = handover_number(record, "batch_reader") != 0},
        .peek = {.position = {.sequence = handover_number(record, "peek_sequence")},
                 .run = {handover_number(record, "peek_run_first"), handover_number(record, "peek_run_end")}},
        .may_probe = handover_number(record, "may_probe") != 0,
        .answered = (pid_t)handover_number(record, "answered"),
        .options = {.shows_metadata = handover_number(record, "shows_metadata") != 0,
                    .acks_on_read = handover_number(record, "acks_on_read") != 0,
                    .batch_jobs = (uint32_t)handover_number(record, "batch_jobs")},
        .piece_active = handover_number(record, "piece_active") != 0,
        .piece_done = handover_number(record, "piece_done")};
    file->consuming = consuming;
    fs->consuming_count++;
    if (handover_number(record, "has_entry") != 0 && !restore_entry(file, record)) {
        return ENOMEM;
    }
    if (predecessors_have_consumer(record)) { /* this one held nothing */
        config.worker = style == CONSUMER_HOLDS ? service_worker_here(consuming->worker_pid) : config.worker;
        record = NULL;
    }
    enum walrus_code code = record != NULL ? consumer_restore(&config, &record, &consuming->consumer, &error)
                                           : consumer_open(&config, &consuming->consumer, &error);
    return code == WALRUS_OK ? 0 : fs_errno(fs, &error);
}

int consuming_open(struct request *request, struct open_file *file, const struct node *node)
{
    return consuming_attach(request->fs, file, node, CONSUMER_SHARES, NULL, NULL);
}

int consuming_restore(struct fs *fs, struct open_file *file, const struct node *node,
                      const struct handover_record *record)
{
    return consuming_attach(fs, file, node, CONSUMER_SHARES, NULL, record);
}

void consuming_close(struct fs *fs, struct open_file *file)
{
    struct consuming *consuming = file->consuming;
    if (consuming == NULL) {
        return;
    }
    predecessors_close(fs, file);
    consuming_close_consumer(fs, file, predecessors_topic(file));
    walrus_entries_free(&consuming->entries);
    walrus_entries_free(&consuming->spare_entries);
    tail_output_fini(&consuming->hooks.tail_output);
    free(consuming);
    file->consuming = NULL;
    fs->consuming_count--;
}

void consuming_save(struct open_file *file, struct handover *state)
{
    const struct consuming *consuming = file->consuming;
    handover_put_number(state, "last_end", consuming->last_end);
    handover_put_number(state, "peek_sequence", consuming->peek.position.sequence);
    handover_put_number(state, "peek_run_first", consuming->peek.run.first);
    handover_put_number(state, "peek_run_end", consuming->peek.run.end);
    bool has_entry = consuming->piece_active || consuming->last_start != consuming->last_end;
    bool is_long = has_entry && handover_is_brief(state) && consuming->entries.items[0].length > HANDOVER_BRIEF_BYTES;
    if ((consuming->piece_active && handover_is_brief(state)) ||
        (is_long && atomic_load(&file->read_end) < consuming->last_end)) {
        handover_fail(state, EFBIG); /* the reader would miss the rest of its entry */
    }
    /* Of a long entry that was read to its end, a stream needs only to know that it awaits an answer. */
    has_entry = has_entry && (!is_long || file->kind->is_stream);
    handover_put_number(state, "last_start", has_entry ? consuming->last_start : consuming->last_end);
    if (has_entry) {
        /* The bytes go along, because the log may have freed a consumed entry. */
        handover_put_number(state, "has_entry", true);
        handover_put_bytes(state, "entry", consuming->entries.items[0].data,
                           is_long ? 0 : consuming->entries.items[0].length);
        handover_put_number(state, "batch_reader", consuming->batch.is_joined ? consuming->reader.thread_id : 0);
        handover_put_number(state, "piece_active", consuming->piece_active);
        handover_put_number(state, "piece_done", consuming->piece_done);
    }
    if (consuming->may_probe) {
        handover_put_number(state, "may_probe", true);
        handover_put_number(state, "answered", (uint64_t)consuming->answered);
    }
    if (consuming->options.shows_metadata) {
        handover_put_number(state, "shows_metadata", true);
    }
    if (consuming->options.acks_on_read) {
        handover_put_number(state, "acks_on_read", true);
    }
    if (consuming->options.batch_jobs > 1) {
        handover_put_number(state, "batch_jobs", consuming->options.batch_jobs);
    }
    predecessors_save(file, state);
    consumer_save(consuming->consumer, state);
}
