#include "network/cluster/machine/replicated.h"

#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/param.h>

#include <walrus/walrus_replica.h>

#include "service/base/wait_scope.h"
#include "network/cluster/machine/replica_handles.h"
#include "service/core/retention_change.h"
#include "service/core/copy.h"
#include "service/core/empty_id.h"
#include "service/core/holders.h"
#include "service/core/local.h"
#include "service/core/lines.h"
#include "service/core/mutation_codec.h"
#include "service/core/points.h"
#include "service/core/result_list.h"
#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/outage.h"

/* A repair verifies the whole segment file that has damage, so they are smaller than those of a single node. */
#define SEGMENT_BYTES_MAX ((uint64_t)128 << 20)
#define REOPEN_WAIT_MS 10000
#define ENTRY_OVERHEAD_BYTES 40U
#define NAME_BYTES 4096U
#define HOLD_POLL_MS 2

struct replicated {
    struct replica_handles handles;
    struct replicated_config config;
    bool keeps_files;
};

static const struct replicated_config *config_of(const struct service *service)
{
    return &((const struct replicated *)service->own)->config;
}

static struct outbox *outbox_of(const struct service *service)
{
    return config_of(service)->outbox;
}

struct command_waiter {
    struct mutation mutation; /* first, so that complete() finds the rest */
    sem_t completed;
};

static void post(struct mutation *mutation)
{
    sem_post(&((struct command_waiter *)mutation)->completed);
}

enum walrus_code replicated_command(struct service *service, enum command_type type, const void *body, size_t size,
                                    struct walrus_error *error)
{
    struct command_waiter waiter = {.mutation = {.result.error = error, .complete = post}};
    INVARIANT(!wait_scope_is_loop());
    struct proposal *proposal = proposal_create(type, size);
    if (proposal == NULL)
        return service_fail_memory(error, "send a command");
    if (size > 0)
        memcpy(proposal_body(proposal), body, size);
    sem_init(&waiter.completed, 0, 0);
    outbox_add(outbox_of(service), proposal, &waiter.mutation, false, monotonic_ms());
    while (sem_wait(&waiter.completed) != 0) {
    }
    sem_destroy(&waiter.completed);
    return waiter.mutation.result.code;
}

enum walrus_code replicated_exchange_holders(struct service *service, const struct holder_id *one,
                                             const struct holder_id *other, struct walrus_error *error)
{
    uint8_t body[4 * sizeof(uint64_t)];
    if (outbox_is_stalled(outbox_of(service)))
        return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "this node reaches no majority");
    wire_store64(body, one->session);
    wire_store64(body + 8, one->number);
    wire_store64(body + 16, other->session);
    wire_store64(body + 24, other->number);
    return replicated_command(service, COMMAND_EXCHANGE, body, sizeof body, error);
}

/* await_current() also returns true when it gives up, and then stalls the outbox. */
static enum walrus_code strict_barrier(struct service *service, struct walrus_error *error)
{
    const struct replicated_config *config = config_of(service);
    uint64_t stall_count = outbox_stall_count(config->outbox);
    if (!outbox_is_stalled(config->outbox)) {
        if (config->await_current == NULL || !config->await_current(config->context))
            return replicated_command(service, COMMAND_BARRIER, NULL, 0, error);
        if (outbox_stall_count(config->outbox) == stall_count)
            return WALRUS_OK;
    }
    return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                        "this node reaches no majority, so its copy may be stale");
}

/*
 * A majority may be back before this node's own barrier command gets through, and a change through another node may
 * have succeeded by then. So a stale node asks once more. That takes no time while it knows of no leader.
 */
static bool is_current_again(const struct replicated_config *config)
{
    const uint64_t stall_count = outbox_stall_count(config->outbox);
    return outbox_has_timed_out(config->outbox) && config->await_current != nullptr &&
           config->await_current(config->context) && outbox_stall_count(config->outbox) == stall_count;
}

static enum walrus_code judge_stale_read(const struct replicated_config *config, struct walrus_error *error)
{
    const enum walrus_code code =
        config->check_stale != nullptr ? config->check_stale(config->context, error) : WALRUS_OK;
    if (code != WALRUS_OK || config->allows_stale_reads || wait_scope_uses_own_copy() || is_current_again(config))
        return code;
    return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                        OUTAGE_OF_MAJORITY
                        ", so its copy may be out of date; see 'walrus cluster status', or start the "
                        "node with --stale-reads");
}

static enum walrus_code barrier(struct service *service, enum barrier_reason reason, struct walrus_error *error)
{
    const struct replicated_config *config = config_of(service);
    if (reason == BARRIER_STRICT)
        return strict_barrier(service, error);
    if (reason != BARRIER_NAMES)
        return WALRUS_OK;
    const uint64_t stall_count = outbox_stall_count(config->outbox);
    if (!outbox_is_stalled(config->outbox) &&
        (config->await_current == NULL || !config->await_current(config->context))) {
        enum walrus_code code = replicated_command(service, COMMAND_BARRIER, NULL, 0, error);
        if (code != WALRUS_E_TIMED_OUT)
            return code;
    }
    const bool has_given_up = outbox_is_stalled(config->outbox) || outbox_stall_count(config->outbox) != stall_count;
    return has_given_up ? judge_stale_read(config, error) : WALRUS_OK;
}

static enum walrus_code check_room(const struct service_topic *topic, size_t entries, uint64_t bytes,
                                   struct walrus_error *error)
{
    const struct walrus_options *options = &config_of(topic->service)->options;
    bool has_quota = options->topic_bytes_max > 0 || options->free_bytes_min > 0;
    return has_quota && topic->engine != NULL ? walrus_quota_check_append(topic->engine, entries, bytes, error)
                                              : WALRUS_OK;
}

static uint64_t metadata_bytes(const struct mutation *append, size_t index)
{
    return append->has_metadata ? append->metadata[index].length : 0;
}

/* Results for another shard are that shard's to check. */
static enum walrus_code check_room_for_results(struct service *service, const struct mutation *finish)
{
    const struct walrus_options *options = &config_of(service)->options;
    struct result_list list;
    if (service->log == NULL || (options->topic_bytes_max == 0 && options->free_bytes_min == 0))
        return WALRUS_OK;
    enum walrus_code code = result_list_get(finish, &list, finish->result.error);
    for (size_t t = 0; code == WALRUS_OK && t < list.topic_count; t++) {
        struct walrus_topic *topic = NULL;
        size_t count = 0;
        uint64_t bytes = 0;
        for (const struct walrus_result *result = list.results; result < list.results + list.result_count; result++) {
            count += result->topic == list.topics[t] ? result_list_count_entries(&list, result) : 0;
            bytes += result->topic == list.topics[t] ? result->payload.length + result->metadata.length : 0;
        }
        if (walrus_topic_open(service->log, list.topics[t], 0, NULL, &topic, NULL) == WALRUS_OK)
            code = walrus_quota_check_append(topic, count, bytes, finish->result.error);
        walrus_topic_close(topic);
    }
    result_list_free(&list);
    return code;
}

static uint64_t count_results(const struct mutation *finish)
{
    struct result_list list;
    uint64_t count = 0;
    const bool is_valid = result_list_get(finish, &list, NULL) == WALRUS_OK;
    for (size_t i = 0; is_valid && i < list.result_count; i++)
        count += result_list_count_entries(&list, &list.results[i]);
    result_list_free(&list);
    return count;
}

/* Quotas depend on this node's blocks and disk, so the node that is asked decides. */
static enum walrus_code check_quotas(struct service *service, const struct mutation *mutation)
{
    struct walrus_error *error = mutation->result.error;
    enum walrus_code code = WALRUS_OK;
    uint64_t bytes = 0;
    points_use_log(service->points);
    if (mutation->kind == MUTATION_APPEND) {
        for (size_t i = 0; i < mutation->count; i++)
            bytes += mutation->slices[i].length + metadata_bytes(mutation, i);
        code = check_room(mutation->topic, mutation_entry_count(mutation), bytes, error);
    } else if (mutation->kind == MUTATION_APPEND_TOPICS) {
        for (size_t i = 0, first = 0; code == WALRUS_OK && i < mutation->count; i++) {
            bytes += mutation->batch[i].length + metadata_bytes(mutation, i);
            if (i + 1 < mutation->count && mutation->batch[i + 1].topic == mutation->batch[i].topic)
                continue;
            code = check_room(mutation->batch[i].topic, i + 1 - first, bytes, error);
            first = i + 1;
            bytes = 0;
        }
    } else if (mutation->kind == MUTATION_COPY) {
        uint64_t count;
        copy_measure(mutation, &count, &bytes);
        code = count > 0 ? check_room(mutation->topic, count, bytes, error) : WALRUS_OK;
    } else if (mutation->kind == MUTATION_FINISH) {
        code = check_room_for_results(service, mutation);
    } else if (service->log != NULL &&
               (mutation->kind == MUTATION_TOPIC_CREATE || mutation->kind == MUTATION_NAMESPACE_CREATE)) {
        code = walrus_quota_check_create(service->log, mutation->name, error);
    }
    points_leave_log(service->points);
    return code;
}

/* Only what adds entries or names is refused, so that a user can always make room. */
static enum walrus_code check_space(struct service *service, const struct mutation *mutation, size_t encoded_bytes)
{
    const struct replicated_config *config = config_of(service);
    uint64_t count = mutation->kind == MUTATION_FINISH ? count_results(mutation) : mutation_entry_count(mutation);
    uint64_t stored_bytes = encoded_bytes;
    if (mutation->kind == MUTATION_COPY)
        copy_measure(mutation, &count, &stored_bytes);
    bool appends = mutation->kind == MUTATION_APPEND || mutation->kind == MUTATION_APPEND_TOPICS ||
                   ((mutation->kind == MUTATION_FINISH || mutation->kind == MUTATION_COPY) && count > 0);
    bool creates = mutation->kind == MUTATION_TOPIC_CREATE || mutation->kind == MUTATION_NAMESPACE_CREATE;
    if (config->check_space == NULL || (!appends && !creates))
        return WALRUS_OK;
    uint64_t bytes = appends ? stored_bytes + ENTRY_OVERHEAD_BYTES * count : NAME_BYTES;
    return config->check_space(config->context, bytes, mutation->result.error);
}

static enum submit_outcome refuse(struct mutation *mutation, enum walrus_code code)
{
    mutation->result.code = code;
    return SUBMIT_DONE;
}

static bool is_held(struct outbox *outbox)
{
    uint64_t until_ms = outbox_held_until_ms(outbox);
    return until_ms != 0 && monotonic_ms() < until_ms;
}

static enum submit_outcome submit(struct service *service, struct mutation *mutation)
{
    struct outbox *outbox = outbox_of(service);
    struct walrus_error *error = mutation->result.error;
    if (mutation_must_not_wait(mutation))
        return SUBMIT_WOULD_WAIT;
    while (is_held(outbox)) {
        if (wait_scope_is_loop())
            return SUBMIT_WOULD_WAIT; /* a worker repeats the append, and waits */
        sleep_ms(HOLD_POLL_MS);
    }
    /* A Kafka client repeats its commit, and its heartbeats wait behind each attempt. */
    if (mutation->kind == MUTATION_OFFSETS_COMMIT && outbox_is_stalled(outbox))
        return refuse(mutation, service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                                             "this node reaches no majority; the commit was not applied"));
    const _Atomic uint64_t *level = config_of(service)->level;
    enum walrus_code code = level != NULL ? mutation_check_level(mutation, *level, error) : WALRUS_OK;
    if (code == WALRUS_OK)
        code = replica_check_topics(service, mutation);
    if (code == WALRUS_OK)
        code = check_quotas(service, mutation);
    if (code == WALRUS_OK)
        code = empty_id_check(service, mutation);
    if (code != WALRUS_OK)
        return refuse(mutation, code);
    mutation_resolve(mutation, realtime_ns());
    size_t size = mutation_encoded_size(mutation);
    if (size > COMMAND_BODY_MAX)
        return refuse(mutation, service_fail(error, WALRUS_E_TOO_LARGE, EMSGSIZE,
                                             "a cluster takes at most 1 GiB in one entry or batch"));
    while ((code = check_space(service, mutation, size)) == WALRUS_E_WOULD_BLOCK) {
        if (wait_scope_is_loop())
            return SUBMIT_WOULD_WAIT;
        sleep_ms(HOLD_POLL_MS);
    }
    if (code != WALRUS_OK)
        return refuse(mutation, code);
    struct proposal *proposal = proposal_create(COMMAND_MUTATION, size);
    if (proposal == NULL)
        return refuse(mutation, service_fail_memory(error, mutation_name(mutation->kind)));
    (void)mutation_encode(mutation, proposal_body(proposal));
    /* A handle is gone for its owner whatever happens, so its close must arrive, however late. */
    bool closes = mutation->kind == MUTATION_CURSOR_CLOSE;
    bool waits = !closes || !outbox_is_stalled(outbox);
    outbox_add(outbox, proposal, waits ? mutation : NULL, closes, monotonic_ms());
    return waits ? SUBMIT_PENDING : SUBMIT_DONE;
}

static enum walrus_code close_replica(struct service *service, struct walrus_error *error)
{
    struct replicated *replicated = service->own;
    (void)error;
    /* The next start goes back to the stored point, so its blocks must stay. */
    points_use_log(service->points);
    if (service->log != NULL)
        walrus_point_preserve(service->log);
    points_leave_log(service->points);
    if (replicated->config.stop != NULL)
        replicated->config.stop(replicated->config.context);
    replica_handles_fini(&replicated->handles);
    free(replicated);
    return WALRUS_OK;
}

static const struct service_backend backend = {.reads = &replica_reads,
                                               .defers_acks = true,
                                               .submit = submit,
                                               .barrier = barrier,
                                               .topic_opened = replica_topic_opened,
                                               .close = close_replica};

enum walrus_code replicated_create(const struct replicated_config *config, struct service **service,
                                   struct walrus_error *error)
{
    struct replicated *replicated = calloc(1, sizeof *replicated);
    if (replicated == NULL)
        return service_fail_memory(error, "open the log");
    replica_handles_init(&replicated->handles, config->report_damage, config->context);
    replicated->config = *config;
    enum walrus_code code =
        service_create(&backend, replicated, NULL, outbox_origin(config->outbox)->session, service, error);
    if (code != WALRUS_OK) {
        replica_handles_fini(&replicated->handles);
        free(replicated);
        return code;
    }
    (*service)->joins_lines = true;
    local_set_directory(*service, config->options.data_dir);
    return WALRUS_OK;
}

void replica_keep_files(struct service *service, bool keeps_files)
{
    ((struct replicated *)service->own)->keeps_files = keeps_files;
}

bool replica_keeps_files(const struct service *service)
{
    return ((const struct replicated *)service->own)->keeps_files;
}

static enum walrus_code reopen(struct service *service, struct walrus_slice manifest, const struct replica_rules *rules,
                               struct walrus_error *error)
{
    const struct replicated_config *config = config_of(service);
    struct walrus_options options = config->options;
    if (options.free_bytes_min < config->reserve_bytes)
        options.free_bytes_min = config->reserve_bytes;
    options.consistency = rules->consistency;
    options.batch_entries_max = rules->batch_entries_max;
    options.access = WALRUS_READ_WRITE;
    options.create = manifest.length == 0;
    options.fail_fast = false;
    /* The Raft log makes changes durable, and a restart goes back to a point. */
    options.journal_bytes = 0;
    options.mark_bytes = 0;
    options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    if (options.segment_bytes > SEGMENT_BYTES_MAX)
        options.segment_bytes = SEGMENT_BYTES_MAX;
    if (manifest.length > 0) {
        options.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_INHERIT};
        options.lock_wait_ms = REOPEN_WAIT_MS;
    }
    if (replica_keeps_files(service))
        return walrus_open_point(&options, manifest, &service->log, error);
    enum walrus_code code = WALRUS_OK;
    if (manifest.length > 0)
        code = walrus_replica_restore(options.data_dir, manifest, config->take_space, config->context, error);
    if (code == WALRUS_OK)
        code = walrus_open_replica(&options, &service->log, error);
    if (code == WALRUS_OK)
        retention_start_reports(service);
    return code;
}

static void close_log(struct service *service)
{
    if (service->log != NULL)
        walrus_point_preserve(service->log); /* the next point may use its blocks */
    points_end_holds(service->points);
    replica_handles_detach(service);
    (void)holders_end_session(service->holders, 0, NULL, NULL);
    (void)walrus_close(service->log, NULL);
    service->log = NULL;
}

void replica_unload(struct service *service)
{
    points_replace_log(service->points);
    close_log(service);
    points_leave_log(service->points);
}

enum walrus_code replica_load(struct service *service, struct walrus_slice manifest, const struct replica_rules *rules,
                              enum walrus_code (*loaded)(void *context, struct walrus_error *error), void *context,
                              struct walrus_error *error)
{
    points_replace_log(service->points);
    close_log(service);
    enum walrus_code code = reopen(service, manifest, rules, error);
    if (code == WALRUS_OK) {
        compression_use_delay(service->log, &config_of(service)->compression);
        replica_handles_attach(service);
        code = loaded(context, error);
    }
    if (code != WALRUS_OK)
        close_log(service);
    points_leave_log(service->points);
    replica_handles_wake(service);
    service_tell_applied(service, &(struct mutation){.kind = MUTATION_RELOADED});
    return code;
}
