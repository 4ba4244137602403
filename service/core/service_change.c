/*
 * service_change.c - the calls of service.h that change the log: each builds one mutation and submits it.
 *
 * An inline back end applies the mutation on the caller's thread. Any other gets a checked copy. It answers at once, or
 * completes the copy later on a thread of its own while the caller waits. After WALRUS_E_TIMED_OUT or a lost connection
 * the outcome is unknown: the mutation may still be applied.
 */
#include "service/core/backend.h"

#include <assert.h>
#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>

#include <walrus/walrus_lines.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/wait_scope.h"
#include "service/core/append_order.h"
#include "service/core/local.h"
#include "service/core/partition_guard.h"
#include "service/core/refusals.h"
#include "service/core/result_list.h"

/* ---- submitting -------------------------------------------------------------------------------------------------- */

/* A mutation that a back end may complete on another thread. */
struct awaited {
    struct mutation mutation; /* first, so that complete() finds the rest */
    sem_t completed;
    struct walrus_error error;
};

static void post_completed(struct mutation *mutation)
{
    sem_post(&((struct awaited *)mutation)->completed);
}

/* True if the outcome is pending. In either case finish() must follow. */
static bool begin(struct service *service, struct awaited *awaited, const struct mutation *mutation)
{
    struct mutation *own = &awaited->mutation;
    *own = *mutation;
    own->complete = post_completed;
    own->result.error = &awaited->error;
    sem_init(&awaited->completed, 0, 0);
    if (own->result.entries != NULL) {
        own->result.entries->count = 0;
        own->flags &= service->joins_lines ? ~0U : ~WALRUS_LINES;
    }
    own->result.code = mutation_check(own, &awaited->error);
    if (own->result.code != WALRUS_OK)
        return false;
    /* Another service's id or handle number could name a topic or cursor here by accident. */
    assert(own->topic == NULL || own->topic->service == NULL || own->topic->service == service);
    assert(own->cursor == NULL || own->cursor->service == service);
    enum submit_outcome outcome = service->backend->submit(service, own);
    if (outcome == SUBMIT_WOULD_WAIT && own->result.code == WALRUS_OK)
        own->result.code = service_fail(&awaited->error, WALRUS_E_WOULD_BLOCK, EAGAIN, "cannot %s without waiting",
                                        mutation_name(own->kind));
    return outcome == SUBMIT_PENDING;
}

static enum walrus_code finish(struct awaited *awaited, bool is_pending, struct walrus_error *error)
{
    INVARIANT(!is_pending || !wait_scope_is_loop());
    while (is_pending && sem_wait(&awaited->completed) != 0) {
    }
    sem_destroy(&awaited->completed);
    refusals_note(&awaited->mutation, awaited->mutation.result.code, &awaited->error);
    if (awaited->mutation.result.code != WALRUS_OK && error != NULL)
        *error = awaited->error;
    return awaited->mutation.result.code;
}

/* Not inlined, so that the local path does not pay for its stack frame. */
__attribute__((noinline)) static enum walrus_code
submit_and_wait(struct service *service, const struct mutation *mutation, struct walrus_error *error)
{
    struct awaited awaited;
    bool is_pending = begin(service, &awaited, mutation);
    return finish(&awaited, is_pending, error);
}

enum walrus_code service_submit(struct service *service, struct mutation *mutation, struct walrus_error *error)
{
    const enum walrus_code code = append_order_await(service, mutation, error);
    if (code != WALRUS_OK)
        return code;
    if (!service->backend->applies_inline)
        return submit_and_wait(service, mutation, error);
    mutation->result.error = error;
    return mutation_apply(service, mutation);
}

/* A replica passes over only so many jobs in one mutation. The caller must not take that for the end of the queue. */
static enum walrus_code search_and_take(struct service *service, const struct mutation *mutation,
                                        struct walrus_error *error)
{
    struct mutation take = *mutation;
    uint64_t moved_in_all = 0;
    bool is_searching = true;
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && is_searching) {
        uint64_t moved = 0;
        is_searching = false;
        take.result.number = &moved;
        take.result.is_searching = &is_searching;
        code = submit_and_wait(service, &take, error);
        moved_in_all += moved;
    }
    if (mutation->result.number != NULL)
        *mutation->result.number = moved_in_all;
    return code;
}

enum walrus_code service_submit_held(struct service_cursor *cursor, struct mutation *mutation,
                                     struct walrus_error *error)
{
    mutation->holder = cursor->holder;
    mutation->cursor = cursor;
    if (!cursor->service->backend->applies_inline && mutation->result.entries != NULL)
        return search_and_take(cursor->service, mutation, error);
    return service_submit(cursor->service, mutation, error);
}

/* ---- changing in two steps --------------------------------------------------------------------------------------- */

/* The engine does not see this struct walrus_pending, so its pointer can carry the mutation to the second step. */
static enum walrus_code start_elsewhere(struct service *service, struct mutation *mutation,
                                        struct walrus_pending *pending, struct walrus_error *error)
{
    enum walrus_code code = append_order_await(service, mutation, error);
    if (code != WALRUS_OK)
        return code;
    struct awaited *awaited = malloc(sizeof *awaited);
    if (awaited == NULL)
        return service_fail_memory(error, mutation_name(mutation->kind));
    mutation->deferred = true;
    if (begin(service, awaited, mutation)) {
        *pending = (struct walrus_pending){.waits = true, .segment = awaited};
        return WALRUS_OK;
    }
    code = finish(awaited, false, error);
    free(awaited);
    return code;
}

static enum walrus_code complete_elsewhere(const struct walrus_pending *pending, struct walrus_error *error)
{
    enum walrus_code code = finish(pending->segment, true, error);
    free(pending->segment);
    return code;
}

enum walrus_code service_append_start(struct service_topic *topic, const struct walrus_slice *entries,
                                      size_t entry_count, unsigned flags, struct walrus_pending *pending,
                                      struct walrus_receipt *receipt, struct walrus_error *error)
{
    struct mutation append = {.kind = MUTATION_APPEND,
                              .topic = topic,
                              .slices = entries,
                              .count = entry_count,
                              .flags = flags,
                              .result.receipts = receipt};
    if (pending == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot append: no place given for what is pending");
    if (topic->service->backend->applies_inline) {
        append.pending = pending;
        return service_submit(topic->service, &append, error);
    }
    *pending = (struct walrus_pending){0};
    return receipt != NULL ? service_submit(topic->service, &append, error)
                           : start_elsewhere(topic->service, &append, pending, error);
}

enum walrus_code service_append_complete(struct service_topic *topic, const struct walrus_pending *pending,
                                         struct walrus_error *error)
{
    enum walrus_code code;
    if (pending == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot complete an append: nothing pending given");
    if (!pending->waits)
        return WALRUS_OK;
    if (topic->service->backend->applies_inline) {
        code = walrus_append_complete(topic->engine, pending, error);
        if (code == WALRUS_OK)
            service_tell_applied(topic->service, &(struct mutation){.kind = MUTATION_APPEND, .topic = topic});
    } else {
        code = complete_elsewhere(pending, error);
    }
    return code;
}

/* An acknowledgement between its two steps. */
struct started_ack {
    struct mutation mutation;
    struct walrus_pending pending;
    struct buffer list; /* of its results; see result_list.h */
    struct walrus_slice slice;
};

static void free_started(struct started_ack *ack)
{
    buffer_free(&ack->list);
    free(ack);
}

static void describe_ack(struct started_ack *ack, struct walrus_run run, const struct walrus_result *results,
                         size_t result_count)
{
    if (results == NULL) {
        ack->mutation =
            (struct mutation){.kind = MUTATION_ACKNOWLEDGE, .sequence = run.first, .count = run.end - run.first};
        return;
    }
    result_list_put(&ack->list, &run, 1, results, result_count);
    ack->slice = (struct walrus_slice){ack->list.bytes, ack->list.length};
    ack->mutation = (struct mutation){.kind = MUTATION_FINISH, .slices = &ack->slice, .count = 1};
}

enum ack_start service_cursor_ack_start(struct service_cursor *cursor, struct walrus_run run,
                                        const struct walrus_result *results, size_t result_count)
{
    struct service *service = cursor->service;
    const bool is_inline = cursor->engine != NULL;
    const bool can_start = is_inline || (service->backend->defers_acks && results == NULL);
    struct started_ack *ack = can_start ? calloc(1, sizeof *ack) : NULL;
    assert(cursor->started_ack == NULL);
    if (ack == NULL)
        return ACK_NOT_STARTED;
    describe_ack(ack, run, results, result_count);
    ack->mutation.holder = cursor->holder;
    ack->mutation.cursor = cursor;
    ack->mutation.pending = is_inline ? &ack->pending : NULL;
    enum walrus_code code = WALRUS_E_NO_MEMORY;
    if (!ack->list.failed)
        code = is_inline ? service_submit(service, &ack->mutation, NULL)
                         : start_elsewhere(service, &ack->mutation, &ack->pending, NULL);
    if (ack->pending.waits) {
        cursor->started_ack = ack;
        return ACK_PENDING;
    }
    free_started(ack);
    return code == WALRUS_OK ? ACK_DONE : ACK_NOT_STARTED;
}

enum walrus_code service_cursor_ack_complete(struct service_cursor *cursor, struct walrus_error *error)
{
    struct started_ack *ack = cursor->started_ack;
    INVARIANT(ack != NULL);
    cursor->started_ack = NULL;
    enum walrus_code code = cursor->engine != NULL ? mutation_complete(cursor->service, &ack->mutation, error)
                                                   : complete_elsewhere(&ack->pending, error);
    free_started(ack);
    return code;
}

/* ---- arguments --------------------------------------------------------------------------------------------------- */

static enum walrus_code submit_named(struct service *service, enum mutation_kind kind, const char *name,
                                     struct walrus_error *error)
{
    return service_submit(service, &(struct mutation){.kind = kind, .name = name}, error);
}

static void set_consistency(struct mutation *mutation, const struct walrus_consistency *consistency)
{
    mutation->has_consistency = consistency != NULL;
    if (consistency != NULL)
        mutation->consistency = *consistency;
}

static void set_settings(struct mutation *mutation, const struct walrus_topic_settings *settings)
{
    mutation->has_settings = settings != NULL;
    if (settings != NULL)
        mutation->settings = *settings;
}

static void set_extras(struct mutation *mutation, const struct walrus_topic_extras *extras)
{
    if (extras == NULL)
        return;
    mutation->has_extras = true;
    mutation->retention_bytes = extras->retention_bytes;
    mutation->extras_version = extras->version;
    mutation->annotation = extras->annotation;
}

static void set_attributes(struct mutation *mutation, const struct walrus_attributes *attributes)
{
    mutation->has_settings = attributes != NULL;
    if (attributes != NULL)
        mutation->settings.attributes = *attributes;
}

/* ---- log and names ----------------------------------------------------------------------------------------------- */

enum walrus_code service_log_configure(struct service *service, const struct walrus_sync_policy *sync,
                                       const struct walrus_retention *retention, struct walrus_error *error)
{
    struct mutation configure = {.kind = MUTATION_LOG_CONFIGURE};
    if (sync != NULL) {
        configure.flags |= WALRUS_SET_SYNC;
        configure.settings.sync = *sync;
    }
    if (retention != NULL) {
        configure.flags |= WALRUS_SET_RETENTION;
        configure.settings.retention = *retention;
    }
    return service_submit(service, &configure, error);
}

enum walrus_code service_namespace_create(struct service *service, const char *name,
                                          const struct walrus_attributes *attributes, struct walrus_error *error)
{
    struct mutation create = {.kind = MUTATION_NAMESPACE_CREATE, .name = name};
    set_attributes(&create, attributes);
    return service_submit(service, &create, error);
}

enum walrus_code service_namespace_remove(struct service *service, const char *name, struct walrus_error *error)
{
    return submit_named(service, MUTATION_NAMESPACE_REMOVE, name, error);
}

enum walrus_code service_set_attributes(struct service *service, const char *name,
                                        const struct walrus_attributes *attributes, struct walrus_error *error)
{
    return service_change_attributes(service, name, 0, attributes, WALRUS_SET_MODE | WALRUS_SET_UID | WALRUS_SET_GID,
                                     error);
}

enum walrus_code service_change_attributes(struct service *service, const char *name, uint64_t id,
                                           const struct walrus_attributes *attributes, unsigned which,
                                           struct walrus_error *error)
{
    struct mutation set = {.kind = MUTATION_SET_ATTRIBUTES, .name = name, .id = id, .flags = which};
    set_attributes(&set, attributes);
    return service_submit(service, &set, error);
}

/* ---- topics ------------------------------------------------------------------------------------------------------ */

static enum walrus_code open_topic(struct service *service, const char *name, unsigned flags,
                                   const struct walrus_topic_settings *settings,
                                   const struct walrus_topic_extras *extras, struct service_topic **topic,
                                   enum read_mode mode, struct walrus_error *error)
{
    bool creates = (flags & WALRUS_CREATE) != 0;
    if (name == NULL || topic == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot open a topic: no name or no result given");
    /* Opening a topic that exists is a read, even with WALRUS_CREATE. */
    if (!creates || (flags & WALRUS_EXCLUSIVE) == 0) {
        struct walrus_error own;
        unsigned read_flags = creates ? flags & ~(unsigned)(WALRUS_CREATE | WALRUS_CREATE_PARENTS) : flags;
        struct query open = {QUERY_TOPIC_OPEN, .name = name, .flags = read_flags, .settings = settings,
                             .opened = topic};
        enum walrus_code code = service_query(service, &open, mode, &own);
        if (!creates || code != WALRUS_E_NOT_FOUND) {
            if (code != WALRUS_OK && error != NULL)
                *error = own;
            return code;
        }
        code = partition_guard_creation(service, name, error);
        if (code != WALRUS_OK)
            return code;
    }
    struct mutation create = {.kind = MUTATION_TOPIC_CREATE, .name = name, .flags = flags, .result.topic = topic};
    set_settings(&create, settings);
    set_extras(&create, extras);
    return service_submit(service, &create, error);
}

enum walrus_code service_topic_open_with(struct service *service, const char *name, unsigned flags,
                                         const struct walrus_topic_settings *settings, struct service_topic **topic,
                                         enum read_mode mode, struct walrus_error *error)
{
    return open_topic(service, name, flags, settings, NULL, topic, mode, error);
}

enum walrus_code service_topic_open(struct service *service, const char *name, unsigned flags,
                                    const struct walrus_topic_settings *settings, struct service_topic **topic,
                                    struct walrus_error *error)
{
    return service_topic_open_with(service, name, flags, settings, topic, READ_FRESH, error);
}

enum walrus_code service_topic_open_with_extras(struct service *service, const char *name, unsigned flags,
                                                const struct walrus_topic_settings *settings,
                                                const struct walrus_topic_extras *extras, struct service_topic **topic,
                                                struct walrus_error *error)
{
    return open_topic(service, name, flags, settings, extras, topic, READ_FRESH, error);
}

enum walrus_code service_topic_delete(struct service *service, const char *name, struct walrus_error *error)
{
    enum walrus_code code = partition_guard_removal(service, name, error);
    return code == WALRUS_OK ? submit_named(service, MUTATION_TOPIC_DELETE, name, error) : code;
}

enum walrus_code service_topic_configure(struct service_topic *topic, const struct walrus_topic_settings *settings,
                                         unsigned which, struct walrus_error *error)
{
    return service_topic_configure_with_extras(topic, settings, NULL, which, error);
}

enum walrus_code service_topic_configure_with_extras(struct service_topic *topic,
                                                     const struct walrus_topic_settings *settings,
                                                     const struct walrus_topic_extras *extras, unsigned which,
                                                     struct walrus_error *error)
{
    struct mutation configure = {.kind = MUTATION_TOPIC_CONFIGURE, .topic = topic, .flags = which};
    set_settings(&configure, settings);
    set_extras(&configure, extras);
    return service_submit(topic->service, &configure, error);
}

enum walrus_code service_topic_sync(struct service_topic *topic, struct walrus_error *error)
{
    return service_submit(topic->service, &(struct mutation){.kind = MUTATION_TOPIC_SYNC, .topic = topic}, error);
}

enum walrus_code service_topic_trim(struct service_topic *topic, uint64_t sequence, struct walrus_error *error)
{
    struct mutation trim = {.kind = MUTATION_TOPIC_TRIM, .topic = topic, .sequence = sequence};
    return service_submit(topic->service, &trim, error);
}

/* ---- undo -------------------------------------------------------------------------------------------------------- */

enum walrus_code service_undo_configure(struct service *service, const struct walrus_undo_settings *settings,
                                        struct walrus_error *error)
{
    return service_submit(service, &(struct mutation){.kind = MUTATION_UNDO_CONFIGURE, .undo = *settings}, error);
}

enum walrus_code service_topic_unlink(struct service *service, const char *name, bool *restorable,
                                      struct walrus_error *error)
{
    uint64_t kept = 0;
    struct mutation unlink = {.kind = MUTATION_TOPIC_UNLINK, .name = name, .result.number = &kept};
    enum walrus_code code = partition_guard_removal(service, name, error);
    if (code == WALRUS_OK)
        code = service_submit(service, &unlink, error);
    if (code == WALRUS_OK && restorable != NULL)
        *restorable = kept != 0;
    return code;
}

enum walrus_code service_topic_restore(struct service *service, const char *name, uint64_t id, const char *new_name,
                                       struct walrus_error *error)
{
    struct mutation restore = {.kind = MUTATION_TOPIC_RESTORE, .name = name, .id = id, .other_name = new_name};
    return service_submit(service, &restore, error);
}

enum walrus_code service_topic_purge(struct service *service, const char *name, uint64_t id, uint64_t *purged,
                                     struct walrus_error *error)
{
    struct mutation purge = {.kind = MUTATION_TOPIC_PURGE, .name = name, .id = id};
    purge.result.number = purged;
    return service_submit(service, &purge, error);
}

/* ---- appending --------------------------------------------------------------------------------------------------- */

/* Flattened for the same reason as mutation_apply(). */
__attribute__((flatten)) enum walrus_code service_append(struct service_topic *topic, const void *data, size_t length,
                                                         unsigned flags, struct walrus_receipt *receipt,
                                                         struct walrus_error *error)
{
    return service_append_batch(topic, &(struct walrus_slice){.data = data, .length = length}, 1, flags, receipt,
                                error);
}

enum walrus_code service_append_batch(struct service_topic *topic, const struct walrus_slice *entries,
                                      size_t entry_count, unsigned flags, struct walrus_receipt *receipt,
                                      struct walrus_error *error)
{
    return service_append_with_metadata(topic, entries, NULL, entry_count, flags, receipt, error);
}

/* Metadata that is all empty does not travel. */
static void set_metadata(struct mutation *append, const struct walrus_slice *metadata)
{
    for (size_t i = 0; metadata != NULL && !append->has_metadata && i < append->count; i++)
        append->has_metadata = metadata[i].length > 0;
    if (append->has_metadata)
        append->metadata = metadata;
}

enum walrus_code service_append_with_metadata(struct service_topic *topic, const struct walrus_slice *entries,
                                              const struct walrus_slice *metadata, size_t entry_count, unsigned flags,
                                              struct walrus_receipt *receipt, struct walrus_error *error)
{
    struct mutation append = {.kind = MUTATION_APPEND,
                              .topic = topic,
                              .slices = entries,
                              .count = entry_count,
                              .flags = flags,
                              .result.receipts = receipt};
    set_metadata(&append, metadata);
    return service_submit(topic->service, &append, error);
}

enum walrus_code service_batch_start(struct service_batch *batch, struct walrus_error *error)
{
    struct service *service = batch->topic->service;
    struct mutation append = {.kind = MUTATION_APPEND,
                              .topic = batch->topic,
                              .slices = batch->entries,
                              .count = batch->count,
                              .flags = batch->flags,
                              .has_producer = batch->has_producer,
                              .result.receipts = &batch->receipt};
    if (batch->has_producer)
        append.producer = batch->producer;
    set_metadata(&append, batch->metadata);
    batch->pending = (struct walrus_pending){0};
    if (!service->backend->applies_inline)
        return start_elsewhere(service, &append, &batch->pending, error);
    append.pending = (batch->flags & WALRUS_NONBLOCK) == 0 ? &batch->pending : nullptr;
    return service_submit(service, &append, error);
}

enum walrus_code service_batch_complete(struct service_batch *batch, struct walrus_error *error)
{
    return service_append_complete(batch->topic, &batch->pending, error);
}

enum walrus_code service_append_topics_with_metadata(struct service *service, const struct service_batch_entry *entries,
                                                     const struct walrus_slice *metadata, size_t entry_count,
                                                     unsigned flags, struct walrus_receipt *receipts,
                                                     struct walrus_error *error)
{
    struct mutation append = {.kind = MUTATION_APPEND_TOPICS,
                              .batch = entries,
                              .count = entry_count,
                              .flags = flags,
                              .result.receipts = receipts};
    set_metadata(&append, metadata);
    /* Another service's id or handle number could name a topic here by accident. */
    for (size_t i = 0; entries != NULL && i < entry_count; i++) {
        if (entries[i].topic == NULL || entries[i].topic->service != service)
            return service_fail(error, WALRUS_E_INVALID, EINVAL,
                                "cannot append a batch: entry %zu has no topic of this log", i);
    }
    return service_submit(service, &append, error);
}

/* ---- groups ------------------------------------------------------------------------------------------------------ */

enum walrus_code service_group_create(struct service *service, const char *group,
                                      const struct walrus_consistency *consistency, struct walrus_error *error)
{
    struct mutation create = {.kind = MUTATION_GROUP_CREATE, .name = group};
    set_consistency(&create, consistency);
    return service_submit(service, &create, error);
}

enum walrus_code service_group_delete(struct service *service, const char *group, struct walrus_error *error)
{
    return submit_named(service, MUTATION_GROUP_DELETE, group, error);
}

/* ---- cursors ----------------------------------------------------------------------------------------------------- */

static const char *name_or_default(const char *group)
{
    return group != NULL ? group : "default";
}

static enum walrus_code submit_open(struct service_cursor *cursor, struct mutation *open,
                                    const struct service_worker *worker, struct walrus_error *error)
{
    if (worker != NULL && worker->pid != 0) {
        open->worker_pid = worker->pid;
        open->worker_machine = worker->machine;
        open->keeps_keys = worker->keeps_keys;
    }
    return service_submit_held(cursor, open, error);
}

enum walrus_code service_cursor_open(struct service_topic *topic, const char *group,
                                     const struct walrus_consistency *consistency, struct service_cursor **cursor,
                                     struct walrus_error *error)
{
    return service_cursor_open_for(topic, group, consistency, NULL, cursor, error);
}

enum walrus_code service_cursor_open_for(struct service_topic *topic, const char *group,
                                         const struct walrus_consistency *consistency,
                                         const struct service_worker *worker, struct service_cursor **cursor,
                                         struct walrus_error *error)
{
    struct service *service = topic->service;
    struct mutation open = {.kind = MUTATION_CURSOR_OPEN, .topic = topic, .name = name_or_default(group)};
    struct service_cursor *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "open a cursor");
    *made = (struct service_cursor){.service = service,
                                    .holder = {.session = service->session, .number = ++service->last_holder_number}};
    set_consistency(&open, consistency);
    enum walrus_code code = submit_open(made, &open, worker, error);
    if (code == WALRUS_E_TIMED_OUT) /* it may still be applied, and the handle would hold entries back for ever */
        (void)service_submit_held(made, &(struct mutation){.kind = MUTATION_CURSOR_CLOSE}, NULL);
    if (code == WALRUS_OK)
        *cursor = made;
    else
        free(made);
    return code;
}

enum walrus_code service_cursor_close(struct service_cursor *cursor, struct walrus_error *error)
{
    if (cursor == NULL)
        return WALRUS_OK;
    if (cursor->started_ack != NULL)
        (void)service_cursor_ack_complete(cursor, NULL);
    enum walrus_code code = service_submit_held(cursor, &(struct mutation){.kind = MUTATION_CURSOR_CLOSE}, error);
    free(cursor);
    return code;
}

static enum walrus_code refuse_read(struct walrus_entries *entries, struct walrus_error *error)
{
    if (entries != NULL)
        entries->count = 0;
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot consume: no limits or entries given");
}

enum walrus_code service_cursor_read(struct service_cursor *cursor, const struct walrus_read_limits *limits,
                                     unsigned flags, struct walrus_entries *entries, struct walrus_error *error)
{
    if (limits == NULL || entries == NULL)
        return refuse_read(entries, error);
    if ((flags & WALRUS_PEEK) != 0 && cursor->engine != NULL) /* see service_read.c */
        return walrus_cursor_read(cursor->engine, limits, flags, entries, error);
    if ((flags & WALRUS_PEEK) != 0) {
        struct query peek = {QUERY_CURSOR_PEEK, .cursor = cursor, .flags = flags, .limits = limits, .entries = entries};
        entries->count = 0;
        return service_query(cursor->service, &peek, READ_FRESH, error);
    }
    struct mutation read = {.kind = MUTATION_CURSOR_READ, .limits = *limits, .flags = flags, .result.entries = entries};
    return service_submit_held(cursor, &read, error);
}

enum walrus_code service_cursor_take(struct service_cursor *cursor, const struct walrus_read_limits *limits,
                                     unsigned flags, uint32_t lease_ms, struct walrus_entries *entries,
                                     struct walrus_error *error)
{
    if (limits == NULL || entries == NULL)
        return refuse_read(entries, error);
    struct mutation take = {.kind = MUTATION_CURSOR_TAKE,
                            .limits = *limits,
                            .flags = flags,
                            .lease_ms = lease_ms,
                            .result.entries = entries};
    return service_submit_take(cursor, &take, error);
}

enum walrus_code service_cursor_acknowledge(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                            struct walrus_error *error)
{
    struct mutation acknowledge = {.kind = MUTATION_ACKNOWLEDGE, .sequence = sequence, .count = count};
    return service_submit_held(cursor, &acknowledge, error);
}

enum walrus_code service_cursor_give_back(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                          struct walrus_error *error)
{
    struct mutation give_back = {.kind = MUTATION_GIVE_BACK, .sequence = sequence, .count = count};
    return service_submit_held(cursor, &give_back, error);
}

enum walrus_code service_cursor_set(struct service_cursor *cursor, uint64_t sequence, struct walrus_error *error)
{
    return service_submit_held(cursor, &(struct mutation){.kind = MUTATION_CURSOR_SET, .sequence = sequence}, error);
}

enum walrus_code service_cursor_delete(struct service_topic *topic, const char *group, struct walrus_error *error)
{
    struct mutation remove = {.kind = MUTATION_CURSOR_DELETE, .topic = topic, .name = name_or_default(group)};
    return service_submit(topic->service, &remove, error);
}

void service_note_consumer(struct service_topic *topic, const char *group, const struct service_last_consumer *consumer)
{
    struct mutation note = {.kind = MUTATION_NOTE_READER,
                            .topic = topic,
                            .name = name_or_default(group),
                            .id = consumer->pid,
                            .sequence = consumer->first_sequence,
                            .has_detail = consumer->program[0] != '\0',
                            .detail = consumer->program};
    (void)service_submit(topic->service, &note, nullptr);
}

enum walrus_code service_cursors_forget_damaged(struct service *service, uint64_t *forgotten,
                                                struct walrus_error *error)
{
    struct mutation forget = {.kind = MUTATION_FORGET_DAMAGED};
    forget.result.number = forgotten;
    return service_submit(service, &forget, error);
}
