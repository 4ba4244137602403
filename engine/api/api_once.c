/* api_once.c - the calls of walrus_once.h. */
#include <walrus/walrus_compress.h>
#include <walrus/walrus_once.h>

#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_lines.h>

#include "api/api_consume.h"
#include "api/api_room.h"
#include "base/array.h"
#include "base/bytes.h"
#include "format/metadata.h"
#include "store/files/must.h"
#include "store/consume/ack_commit.h"
#include "store/consume/letter_readers.h"
#include "store/retain/retention.h"
#include "store/state/log_state.h"
#include "store/topic/topic_faults.h"
#include "store/write/derived.h"

/* ---- unique entries ---- */

enum walrus_code walrus_topic_set_unique(struct walrus_topic *topic, uint32_t time_ms, struct walrus_error *error)
{
    enum walrus_code code = log_check_writable(topic->log, error);
    return code == WALRUS_OK ? derived_set_unique(topic, time_ms, error) : code;
}

enum walrus_code walrus_topic_get_unique(struct walrus_topic *topic, uint32_t *time_ms, struct walrus_error *error)
{
    if (!time_ms)
        return error_set(error, WALRUS_E_INVALID, 0, "'time_ms' must not be NULL");
    *time_ms = atomic_load(&topic->unique.time_ms);
    return WALRUS_OK;
}

/* ---- a list of results for another shard ---- */

/* Each result is the lengths of its metadata and its payload, and then their bytes. */
enum { AT_METADATA_BYTES = 0, AT_PAYLOAD_BYTES = 4, RESULT_HEAD_BYTES = 8 };

static uint8_t *put_result(uint8_t *at, struct walrus_slice metadata, struct walrus_slice payload)
{
    store_le32(at + AT_METADATA_BYTES, (uint32_t)metadata.length);
    store_le32(at + AT_PAYLOAD_BYTES, (uint32_t)payload.length);
    at += RESULT_HEAD_BYTES;
    if (metadata.length > 0)
        memcpy(at, metadata.data, metadata.length);
    if (payload.length > 0)
        memcpy(at + metadata.length, payload.data, payload.length);
    return at + metadata.length + payload.length;
}

/* Each line of the text becomes a result. */
static uint8_t *put_lines(uint8_t *at, struct walrus_slice text)
{
    struct splitter splitter = splitter_of(text.data, text.length, '\n');
    const char *line = splitter.at;
    for (const char *end; (end = splitter_next(&splitter)) != nullptr; line = end + 1)
        at = put_result(at, NO_METADATA, (struct walrus_slice){line, (size_t)(end - line)});
    return put_result(at, NO_METADATA, (struct walrus_slice){line, (size_t)(splitter.end - line)});
}

bool walrus_letter_next_result(struct walrus_slice *rest, struct walrus_result *result)
{
    const uint8_t *at = rest->data;
    if (rest->length < RESULT_HEAD_BYTES)
        return false;
    const uint64_t metadata_bytes = load_le32(at + AT_METADATA_BYTES);
    const uint64_t payload_bytes = load_le32(at + AT_PAYLOAD_BYTES);
    const uint64_t bytes = RESULT_HEAD_BYTES + metadata_bytes + payload_bytes;
    if (bytes > rest->length)
        return false;
    result->metadata = (struct walrus_slice){at + RESULT_HEAD_BYTES, (size_t)metadata_bytes};
    result->payload = (struct walrus_slice){at + RESULT_HEAD_BYTES + metadata_bytes, (size_t)payload_bytes};
    *rest = (struct walrus_slice){at + bytes, rest->length - (size_t)bytes};
    return true;
}

/* ---- results ---- */

/* A topic that some results name. */
struct target {
    const char *name;
    struct walrus_topic *topic; /* that one, or the transit topic */
    uint8_t *letter;            /* for a transit topic: the envelope, and the list of results after it */
};

struct finishing {
    struct walrus_topic *source;
    const struct walrus_result *results;
    size_t result_count;
    bool has_lines; /* the results for the first target are text */
    struct target *targets;
    size_t target_count, target_room;
    struct walrus_batch_entry *entries;
    struct walrus_slice *metadata; /* empty ones are not written, so that their pages cost nothing */
    size_t entry_count;
    bool has_metadata;
};

static enum walrus_code no_memory(struct walrus_error *error)
{
    return error_system(error, -ENOMEM, "store the results");
}

static bool names_target(const struct walrus_result *result, const struct target *target)
{
    return result->topic && (result->topic == target->name || strcmp(result->topic, target->name) == 0);
}

static void add_entry(struct finishing *finishing, struct walrus_topic *topic, struct walrus_slice payload,
                      struct walrus_slice metadata)
{
    finishing->entries[finishing->entry_count] = (struct walrus_batch_entry){topic, payload.data, payload.length};
    if (metadata.length > 0) {
        finishing->metadata[finishing->entry_count] = metadata;
        finishing->has_metadata = true;
    }
    finishing->entry_count++;
}

static struct job_results call_of(const struct finishing *finishing, struct walrus_cursor *cursor,
                                  const struct walrus_run *runs, size_t run_count)
{
    const struct walrus_slice *metadata = finishing->has_metadata ? finishing->metadata : NULL;
    struct job_results call = {cursor, runs, run_count, finishing->entries, metadata, finishing->entry_count};
    /* A letter is one entry, whatever newlines it has. */
    call.has_lines = finishing->has_lines && finishing->entry_count > 0 && !finishing->targets->letter;
    return call;
}

/* All results for the target travel as one entry, so that they arrive as one batch. */
static enum walrus_code add_letter(struct finishing *finishing, struct target *target, struct walrus_error *error)
{
    const struct walrus_result *end = finishing->results + finishing->result_count;
    const bool is_text = finishing->has_lines && target == finishing->targets;
    uint64_t bytes = 0;
    for (const struct walrus_result *result = finishing->results; result < end; result++) {
        if (!names_target(result, target))
            continue;
        /* The other shard would refuse the list, and all later ones would wait behind it. */
        if (result->metadata.length + METADATA_PRODUCER_BYTES > WALRUS_METADATA_BUFFER_BYTES)
            return error_set(error, WALRUS_E_TOO_LARGE, EMSGSIZE, "a result's metadata is too large for another shard");
        bytes += RESULT_HEAD_BYTES + result->metadata.length + result->payload.length;
        if (is_text) /* each newline gives way to the head of the next line */
            bytes += (RESULT_HEAD_BYTES - 1) * count_delimiters(result->payload.data, result->payload.length, '\n');
    }
    if (bytes + RESULTS_ENVELOPE_BYTES > WALRUS_ENTRY_MAX)
        return error_set(error, WALRUS_E_TOO_LARGE, EFBIG, "the results for another shard are over the limit of 1 GiB");
    target->letter = malloc(RESULTS_ENVELOPE_BYTES + (size_t)bytes);
    size_t envelope_bytes = 0;
    if (!target->letter || !dead_letter_wrap_results(target->name, target->letter, &envelope_bytes))
        return no_memory(error);
    uint8_t *at = target->letter + envelope_bytes;
    for (const struct walrus_result *result = finishing->results; result < end; result++) {
        if (names_target(result, target))
            at = is_text ? put_lines(at, result->payload)
                         : put_result(at, metadata_without_mark(result->metadata), result->payload);
    }
    MUST(at == target->letter + envelope_bytes + bytes);
    add_entry(finishing, target->topic, (struct walrus_slice){target->letter + envelope_bytes, (size_t)bytes},
              (struct walrus_slice){target->letter, envelope_bytes});
    return WALRUS_OK;
}

static enum walrus_code add_target(struct finishing *finishing, const char *name, struct walrus_error *error)
{
    enum walrus_code code = api_check_name(name, error);
    if (code != WALRUS_OK)
        return code;
    if (!ARRAY_RESERVE(&finishing->targets, &finishing->target_room, finishing->target_count + 1))
        return no_memory(error);
    struct target *target = &finishing->targets[finishing->target_count++];
    *target = (struct target){.name = name};
    code = api_open_transit(finishing->source, name, "-results", &target->topic, error);
    if (code != WALRUS_OK)
        return code;
    if (target->topic)
        return add_letter(finishing, target, error);
    return walrus_topic_open(finishing->source->log, name, 0, NULL, &target->topic, error);
}

/* The last one first, because the results for one topic mostly come together. */
static const struct target *find_target(const struct finishing *finishing, const struct walrus_result *result)
{
    for (size_t i = finishing->target_count; i-- > 0;) {
        if (names_target(result, &finishing->targets[i]))
            return &finishing->targets[i];
    }
    return NULL;
}

static enum walrus_code list_entries(struct finishing *finishing, struct walrus_error *error)
{
    finishing->entries = calloc(finishing->result_count + 1, sizeof(*finishing->entries));
    finishing->metadata = calloc(finishing->result_count + 1, sizeof(*finishing->metadata));
    if (!finishing->entries || !finishing->metadata)
        return no_memory(error);
    for (size_t i = 0; i < finishing->result_count; i++) {
        const struct walrus_result *result = &finishing->results[i];
        const struct target *target = find_target(finishing, result);
        if (!target) {
            enum walrus_code code = add_target(finishing, result->topic, error);
            if (code != WALRUS_OK)
                return error_prefix(error, code, "store the results");
            target = find_target(finishing, result);
        }
        MUST(target);
        if (!target->letter)
            add_entry(finishing, target->topic, result->payload, metadata_without_mark(result->metadata));
    }
    return WALRUS_OK;
}

static void end_finishing(struct finishing *finishing)
{
    for (size_t i = 0; i < finishing->target_count; i++) {
        walrus_topic_close(finishing->targets[i].topic);
        free(finishing->targets[i].letter);
    }
    free(finishing->targets);
    free(finishing->entries);
    free(finishing->metadata);
}

static enum walrus_code check_finish(struct walrus_log *log, const struct walrus_run *runs, size_t run_count,
                                     const struct walrus_result *results, size_t result_count, uint64_t *bytes,
                                     struct walrus_error *error)
{
    enum walrus_code code = api_check_runs(runs, run_count, error);
    if (code == WALRUS_OK && run_count == 0)
        code = error_set(error, WALRUS_E_INVALID, 0, "results need a job to acknowledge");
    return code == WALRUS_OK ? api_check_results(log, results, result_count, bytes, error) : code;
}

static enum walrus_code commit(struct job_results *call, enum ack_step step, struct walrus_error *error)
{
    return ack_commit(&(struct ack_request){.handle = call->handle, .results = call}, step, error);
}

/* ---- a call that was only started ---- */

/* It has its own copy of the results' bytes, because any thread's round may read them at any time. */
struct started_finish {
    struct walrus_run run;
    struct finishing finishing; /* its `results` are the caller's, and no longer valid */
    struct job_results call;
    uint8_t *bytes;
    uint64_t room_bytes; /* that the results need on the disk */
};

static const void *copy_to(uint8_t **at, const void *data, size_t length)
{
    const void *copy = length > 0 ? memcpy(*at, data, length) : data;
    *at += length;
    return copy;
}

static enum walrus_code copy_entries(struct started_finish *started, struct walrus_error *error)
{
    struct walrus_batch_entry *entries = started->finishing.entries;
    struct walrus_slice *metadata = started->finishing.metadata;
    struct target *targets = started->finishing.targets;
    uint64_t bytes = 0;
    for (size_t i = 0; i < started->finishing.entry_count; i++)
        bytes += entries[i].length + metadata[i].length;
    if (bytes > WALRUS_STARTED_RESULTS_MAX)
        return error_set(error, WALRUS_E_TOO_LARGE, EFBIG, "the results are too large to be started");
    for (size_t i = 0; i < started->finishing.target_count; i++)
        bytes += strlen(targets[i].name) + 1;
    uint8_t *at = started->bytes = malloc(bytes + 1);
    if (!at)
        return no_memory(error);
    for (size_t i = 0; i < started->finishing.target_count; i++)
        targets[i].name = copy_to(&at, targets[i].name, strlen(targets[i].name) + 1);
    for (size_t i = 0; i < started->finishing.entry_count; i++) {
        entries[i].data = copy_to(&at, entries[i].data, entries[i].length);
        metadata[i].data = copy_to(&at, metadata[i].data, metadata[i].length);
    }
    return WALRUS_OK;
}

static void free_started(struct started_finish *started)
{
    end_finishing(&started->finishing);
    free(started->bytes);
    free(started);
}

enum walrus_code walrus_cursor_finish_start(struct walrus_cursor *cursor, struct walrus_run run,
                                            const struct walrus_result *results, size_t result_count,
                                            struct walrus_error *error)
{
    struct walrus_topic *source = cursor->shared->topic;
    uint64_t bytes = 0;
    enum walrus_code code = check_finish(source->log, &run, 1, results, result_count, &bytes, error);
    if (code != WALRUS_OK)
        return code;
    /* A log that is read-only until its first change would have to wait for that, and a replica for a transit topic. */
    if (source->log->read_only_errno != 0 || source->log->is_replica || atomic_load(&cursor->started_finish))
        return error_set(error, WALRUS_E_BUSY, 0, "results for '%s' cannot be started now", source->name);
    struct started_finish *started = malloc(sizeof(*started));
    if (!started)
        return no_memory(error);
    *started = (struct started_finish){.run = run, .finishing = {source, results, result_count}, .room_bytes = bytes};
    code = list_entries(&started->finishing, error);
    if (code == WALRUS_OK)
        code = copy_entries(started, error);
    started->call = call_of(&started->finishing, cursor, &started->run, 1);
    if (code == WALRUS_OK)
        code = commit(&started->call, ACK_START, error);
    if (code == WALRUS_OK)
        atomic_store(&cursor->started_finish, started);
    else
        free_started(started);
    return code;
}

static void pack_targets(const struct finishing *finishing)
{
    for (size_t i = 0; i < finishing->target_count; i++) {
        struct walrus_topic *topic = finishing->targets[i].topic;
        struct walrus_packing packing = {0};
        while (!packing.complete && walrus_compress_step(topic->log, topic, &packing, NULL) == WALRUS_OK)
            continue;
    }
}

/* Draws on the ballast only when nothing else can be freed, and only for jobs that free space. */
static enum walrus_code commit_or_draw(struct job_results *call, uint64_t bytes, struct walrus_error *error)
{
    struct walrus_topic *source = call->handle->shared->topic;
    struct room_wanted wanted = {.bytes = bytes};
    enum walrus_code code;
    call->may_draw = false;
    do
        code = commit(call, ACK_COMPLETE, error);
    while (api_retry_append(source->log, &wanted, &code, error));
    call->may_draw = api_lacks_disk_space(source->log, code, error) && retention_frees_next(source, call->runs->first);
    return call->may_draw ? commit(call, ACK_COMPLETE, error) : code;
}

static enum walrus_code commit_with_room(const struct finishing *finishing, struct job_results *call, uint64_t bytes,
                                         struct walrus_error *error)
{
    struct walrus_log *log = finishing->source->log;
    enum walrus_code code = commit_or_draw(call, bytes, error);
    /* A packed input frees less than its results take, until those are packed too. */
    if (api_lacks_disk_space(log, code, error) && packer_is_on(&log->packer)) {
        pack_targets(finishing);
        code = commit_or_draw(call, bytes, error);
    }
    if (!api_lacks_disk_space(log, code, error) || call->entry_count == 0)
        return code;
    /* This replaces the usual advice to trim topics, because the largest topic is probably the input. */
    return error_set(error, code, error->system_errno, "store the results: the disk is full%s, and %s",
                     log->options.free_bytes_min > 0 ? " apart from free_bytes_min" : "",
                     call->may_draw ? "they need more than the ballast has left"
                                    : "finishing their jobs would free no space yet");
}

static bool has_bytes(struct walrus_slice slice, const void *data, size_t length)
{
    return slice.length == length && (length == 0 || memcmp(slice.data, data, length) == 0);
}

/* A caller that has given up after a start may hold the job again, with other results. */
static bool is_started_call(const struct started_finish *started, const struct walrus_run *runs, size_t run_count,
                            const struct walrus_result *results, size_t result_count)
{
    const struct job_results *call = &started->call;
    const struct walrus_slice *metadata = started->finishing.metadata;
    bool is_same = run_count == 1 && runs->first == call->runs->first && runs->end == call->runs->end &&
                   result_count == call->entry_count;
    for (size_t i = 0; is_same && i < result_count; i++) {
        const struct target *target = find_target(&started->finishing, &results[i]);
        is_same = target && target->topic == call->entries[i].topic &&
                  has_bytes(results[i].payload, call->entries[i].data, call->entries[i].length) &&
                  has_bytes(metadata_without_mark(results[i].metadata), metadata[i].data, metadata[i].length);
    }
    return is_same;
}

static void end_started(struct started_finish *started)
{
    if (!started)
        return;
    (void)commit(&started->call, ACK_COMPLETE, NULL);
    free_started(started);
}

void api_end_started_finish(struct walrus_cursor *cursor)
{
    end_started(atomic_exchange(&cursor->started_finish, NULL));
}

static enum walrus_code complete_started(struct started_finish *started, struct walrus_error *error)
{
    struct walrus_topic *source = started->finishing.source;
    struct walrus_error own;
    enum walrus_code code = commit_with_room(&started->finishing, &started->call, started->room_bytes, &own);
    free_started(started);
    return topic_note_fault(source, code, &own, error);
}

enum walrus_code walrus_cursor_finish_complete(struct walrus_cursor *cursor, struct walrus_error *error)
{
    struct started_finish *started = atomic_exchange(&cursor->started_finish, NULL);
    if (!started)
        return error_set(error, WALRUS_E_INVALID, 0, "no results for '%s' were started", cursor->shared->topic->name);
    return complete_started(started, error);
}

static enum walrus_code check_lines(const struct walrus_log *log, const struct walrus_result *results, size_t count,
                                    struct walrus_error *error)
{
    bool is_valid = log_has_level(log, 9) && count > 0 && results->topic;
    size_t line_count = count;
    for (const struct walrus_result *result = results; is_valid && result < results + count; result++) {
        if (!names_target(result, &(struct target){.name = results->topic}))
            continue;
        is_valid = result->metadata.length == 0;
        line_count += count_delimiters(result->payload.data, result->payload.length, '\n');
    }
    if (!is_valid)
        return error_set(error, WALRUS_E_INVALID, 0, "these results cannot be stored as text");
    if (line_count > log->options.batch_entries_max)
        return error_set(error, WALRUS_E_TOO_MANY, 0, "%zu results are over the limit of %u", line_count,
                         log->options.batch_entries_max);
    return WALRUS_OK;
}

static enum walrus_code finish(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                               const struct walrus_result *results, size_t result_count, bool has_lines,
                               struct walrus_error *error)
{
    struct finishing finishing = {cursor->shared->topic, results, result_count, has_lines};
    struct walrus_log *log = finishing.source->log;
    uint64_t bytes = 0;
    struct walrus_error own;
    enum walrus_code code = check_finish(log, runs, run_count, results, result_count, &bytes, error);
    if (code == WALRUS_OK && has_lines)
        code = check_lines(log, results, result_count, error);
    if (code != WALRUS_OK)
        return code;
    struct started_finish *started = atomic_exchange(&cursor->started_finish, NULL);
    if (started && !has_lines && is_started_call(started, runs, run_count, results, result_count))
        return complete_started(started, error);
    end_started(started);
    code = log_check_writable(log, error);
    if (code != WALRUS_OK)
        return code;

    code = list_entries(&finishing, &own);
    struct job_results call = call_of(&finishing, cursor, runs, run_count);
    if (code == WALRUS_OK)
        code = commit_with_room(&finishing, &call, bytes, &own);
    end_finishing(&finishing);
    return topic_note_fault(finishing.source, code, &own, error);
}

enum walrus_code walrus_cursor_finish(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                      const struct walrus_result *results, size_t result_count,
                                      struct walrus_error *error)
{
    return finish(cursor, runs, run_count, results, result_count, false, error);
}

enum walrus_code walrus_cursor_finish_lines(struct walrus_cursor *cursor, const struct walrus_run *runs,
                                            size_t run_count, const struct walrus_result *results, size_t result_count,
                                            struct walrus_error *error)
{
    return finish(cursor, runs, run_count, results, result_count, true, error);
}
