/* service_broker.c - the calls of broker.h. Appends in two steps are in service_change.c. */
#include "service/core/broker.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include <walrus/walrus_broker.h>

#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "service/core/backend.h"

/* ---- partitions ---- */

enum walrus_code service_partitions_create(struct service *service, const char *name,
                                           const struct walrus_attributes *attributes, uint32_t partitions,
                                           struct walrus_error *error)
{
    struct mutation create = {
        .kind = MUTATION_NAMESPACE_CREATE, .name = name, .partitions = partitions, .has_settings = attributes != NULL};
    if (partitions == 0)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "a topic needs at least one partition");
    if (attributes != NULL)
        create.settings.attributes = *attributes;
    return service_submit(service, &create, error);
}

enum walrus_code service_partitions_grow(struct service *service, const char *name, uint32_t partitions,
                                         struct walrus_error *error)
{
    struct mutation grow = {.kind = MUTATION_PARTITIONS_GROW, .name = name, .partitions = partitions};
    return service_submit(service, &grow, error);
}

enum walrus_code service_topic_split(struct service *service, const char *name, uint32_t partitions,
                                     struct walrus_error *error)
{
    struct mutation split = {.kind = MUTATION_TOPIC_SPLIT, .name = name, .partitions = partitions};
    return service_submit(service, &split, error);
}

const char *split_topic_name(const char *name, char first[WALRUS_NAME_MAX + 1])
{
    if (snprintf(first, WALRUS_NAME_MAX + 1, "%s/0", name) > (int)WALRUS_NAME_MAX)
        first[0] = '\0';
    return first;
}

/* ---- reads that are never stale ---- */

enum walrus_code service_lookup_current(struct service *service, const char *name, struct walrus_node *node,
                                        struct walrus_error *error)
{
    struct query lookup = {QUERY_LOOKUP_CURRENT, .name = name, .row = node};
    enum walrus_code code = service_query(service, &lookup, READ_FRESH, error);
    if (code == WALRUS_OK)
        node->name = NULL; /* it may point into a reply */
    return code;
}

enum walrus_code service_topic_info_current(struct service_topic *topic, struct walrus_topic_info *info,
                                            struct walrus_error *error)
{
    return service_query(topic->service, &(struct query){QUERY_TOPIC_INFO_CURRENT, .topic = topic, .row = info},
                         READ_FRESH, error);
}

enum walrus_code service_topic_info_awaited(struct service_topic *topic, struct walrus_topic_info *info,
                                            struct walrus_error *error)
{
    const uint64_t began_ms = monotonic_ms();
    enum walrus_code code = service_topic_info_current(topic, info, error);
    if (code != WALRUS_E_TIMED_OUT || error->system_errno != ETIMEDOUT || monotonic_ms() - began_ms >= WAIT_SPARE_MS)
        return code;
    /* A node that has lost its majority refuses that read at once. A sync waits for the majority, as a write does. */
    return service_topic_sync(topic, NULL) == WALRUS_OK ? service_topic_info_current(topic, info, error) : code;
}

/* ---- producers ---- */

enum walrus_code service_producer_id(uint64_t *id, struct walrus_error *error)
{
    uint64_t random = 0;
    if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random)
        return service_fail(error, WALRUS_E_IO, EIO, "cannot make a producer id: the system gives no random bytes");
    *id = random >> 1;
    return WALRUS_OK;
}

bool service_producer_is_known(struct service_topic *topic, uint64_t id)
{
    uint64_t is_known = 0;
    struct query query = {QUERY_PRODUCER, .topic = topic, .start = id, .row = &is_known};
    return service_query(topic->service, &query, READ_FRESH, &(struct walrus_error){}) == WALRUS_OK && is_known != 0;
}

/* ---- committed offsets ---- */

struct commit_run {
    const char *group;
    uint64_t epoch;
    struct service_batch_entry *batch;
    struct service_commit **commits; /* of the entries of `batch` */
    enum walrus_code first_failure;
    struct walrus_error *error;
};

static void note_outcome(struct commit_run *run, enum walrus_code code, const struct walrus_error *error)
{
    if (code == WALRUS_OK || run->first_failure != WALRUS_OK)
        return;
    run->first_failure = code;
    if (run->error != NULL)
        *run->error = *error;
}

/* Whether the failure may concern only some topics of a batch. */
static bool may_be_partial(const struct service *service, enum walrus_code code, const struct walrus_error *error)
{
    if (code == WALRUS_OK)
        return false;
    /* A single server with a full disk refuses only some commits. A cluster would refuse each half as well. */
    if (code == WALRUS_E_NO_SPACE)
        return service->backend->applies_inline;
    return code == WALRUS_E_DELETED || error->system_errno == EXDEV; /* EXDEV: topics of several shards */
}

/* A mutation has one result, so a batch is halved until each commit has its own. */
static void commit_part(struct commit_run *run, struct service *service, size_t first, size_t count)
{
    struct walrus_error error;
    struct mutation commit = {.kind = MUTATION_OFFSETS_COMMIT,
                              .name = run->group,
                              .sequence = run->epoch,
                              .batch = run->batch + first,
                              .count = count};
    enum walrus_code code = service_submit(service, &commit, &error);
    if (count > 1 && may_be_partial(service, code, &error)) {
        commit_part(run, service, first, count / 2);
        commit_part(run, service, first + count / 2, count - count / 2);
        return;
    }
    note_outcome(run, code, &error);
    for (size_t i = first; i < first + count; i++)
        run->commits[i]->code = code;
}

/* By service, and then in the caller's order. */
static int compare_commits(const void *left, const void *right)
{
    const struct service_commit *a = *(struct service_commit *const *)left;
    const struct service_commit *b = *(struct service_commit *const *)right;
    uintptr_t first = (uintptr_t)a->topic->service;
    uintptr_t second = (uintptr_t)b->topic->service;
    return first != second ? (first > second) - (first < second) : (a > b) - (a < b);
}

static size_t text_bytes(const struct service_commit *commit)
{
    return commit->text != NULL ? strlen(commit->text) : 0;
}

/* Returns how many commits are valid, and adds the size of their payloads to `*bytes`. */
static size_t choose_valid(struct commit_run *run, struct service_commit *commits, size_t count, size_t *bytes)
{
    struct walrus_error error;
    size_t valid = 0;
    for (size_t i = 0; i < count; i++) {
        if (text_bytes(&commits[i]) <= SERVICE_COMMIT_TEXT_MAX) {
            run->commits[valid++] = &commits[i];
            *bytes += COMMIT_OFFSET_BYTES + text_bytes(&commits[i]);
            continue;
        }
        commits[i].code = service_fail(&error, WALRUS_E_TOO_LARGE, EMSGSIZE,
                                       "the text of a commit may have at most %u bytes", SERVICE_COMMIT_TEXT_MAX);
        note_outcome(run, commits[i].code, &error);
    }
    return valid;
}

static void commit_valid(struct commit_run *run, size_t count, uint8_t *payload)
{
    qsort(run->commits, count, sizeof(struct service_commit *), compare_commits);
    for (size_t i = 0; i < count; i++) {
        const struct service_commit *commit = run->commits[i];
        size_t length = text_bytes(commit);
        wire_store64(payload, (uint64_t)commit->offset);
        if (length > 0)
            memcpy(payload + COMMIT_OFFSET_BYTES, commit->text, length);
        run->batch[i] = (struct service_batch_entry){commit->topic, payload, COMMIT_OFFSET_BYTES + length};
        payload += run->batch[i].length;
    }
    for (size_t first = 0, end = 0; first < count; first = end) {
        struct service *service = run->batch[first].topic->service;
        while (end < count && run->batch[end].topic->service == service)
            end++;
        commit_part(run, service, first, end - first);
    }
}

enum walrus_code service_offsets_commit(struct service *service, const char *group, uint64_t epoch,
                                        struct service_commit *commits, size_t count, struct walrus_error *error)
{
    if (count == 0) {
        struct mutation create = {.kind = MUTATION_OFFSETS_COMMIT, .name = group, .sequence = epoch};
        return service_submit(service, &create, error);
    }
    struct commit_run run = {.group = group,
                             .epoch = epoch,
                             .batch = calloc(count, sizeof *run.batch),
                             .commits = calloc(count, sizeof(struct service_commit *)),
                             .error = error};
    size_t bytes = 1;
    size_t valid = run.commits != NULL ? choose_valid(&run, commits, count, &bytes) : 0;
    uint8_t *payloads = malloc(bytes);
    if (run.batch != NULL && run.commits != NULL && payloads != NULL) {
        commit_valid(&run, valid, payloads);
    } else {
        run.first_failure = service_fail_memory(error, "commit offsets");
        for (size_t i = 0; i < count; i++)
            commits[i].code = run.first_failure;
    }
    free(payloads);
    free(run.commits);
    free(run.batch);
    return run.first_failure;
}

enum walrus_code service_offsets_fence(struct service_topic *topic, uint64_t epoch, struct walrus_error *error)
{
    struct mutation fence = {.kind = MUTATION_FENCE, .topic = topic, .sequence = epoch};
    return service_submit(topic->service, &fence, error);
}

/* The caller's visitor, of which one is set. */
struct visitor {
    service_offset_visitor *offset;
    service_broker_visitor *broker;
    void *context;
};

static int visit_row(const void *row, void *context)
{
    const struct visitor *visitor = context;
    return visitor->offset != NULL ? visitor->offset(row, visitor->context) : visitor->broker(row, visitor->context);
}

enum walrus_code service_offsets_list(struct service *service, const char *group, struct service_topic *topic,
                                      service_offset_visitor *visit, void *context, struct walrus_error *error)
{
    struct visitor visitor = {.offset = visit, .context = context};
    struct query list = {QUERY_OFFSETS, .topic = topic, .name = group, .visit = visit_row, .context = &visitor};
    if (group == NULL || visit == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot list offsets: no group or visitor given");
    return service_query(topic != NULL ? topic->service : service, &list, READ_FRESH, error);
}

enum walrus_code service_repeats_list(struct service *service, const char *group, service_offset_visitor *visit,
                                      void *context, enum read_mode mode, struct walrus_error *error)
{
    struct visitor visitor = {.offset = visit, .context = context};
    struct query list = {QUERY_REPEATS, .name = group, .visit = visit_row, .context = &visitor};
    return service_query(service, &list, mode, error);
}

enum walrus_code service_group_reserve(struct service *service, const char *group, uint64_t epoch, uint32_t lease_ms,
                                       struct walrus_error *error)
{
    struct mutation reserve = {.kind = MUTATION_GROUP_RESERVE, .name = group, .sequence = epoch, .lease_ms = lease_ms};
    return service_submit(service, &reserve, error);
}

enum walrus_code service_groups_expire(struct service *service, uint32_t idle_ms, uint64_t *deleted,
                                       struct walrus_error *error)
{
    struct mutation expire = {.kind = MUTATION_GROUPS_EXPIRE, .lease_ms = idle_ms};
    expire.result.number = deleted;
    return service_submit(service, &expire, error);
}

/* ---- brokers ---- */

enum walrus_code service_broker_announce(struct service *service, uint64_t node, const char *address, uint32_t lease_ms,
                                         uint64_t *epoch, struct walrus_error *error)
{
    struct mutation announce = {.kind = MUTATION_BROKER_ANNOUNCE, .id = node, .name = address, .lease_ms = lease_ms};
    announce.result.number = epoch;
    return service_submit(service, &announce, error);
}

enum walrus_code service_broker_list(struct service *service, service_broker_visitor *visit, void *context,
                                     enum read_mode mode, struct walrus_error *error)
{
    struct visitor visitor = {.broker = visit, .context = context};
    if (visit == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot list brokers: no visitor given");
    return service_query(service, &(struct query){QUERY_BROKERS, .visit = visit_row, .context = &visitor}, mode, error);
}

enum walrus_code service_members_store(struct service *service, uint64_t epoch, struct walrus_slice bytes,
                                       struct walrus_error *error)
{
    struct mutation store = {
        .kind = MUTATION_MEMBERS_STORE, .sequence = epoch, .slices = &bytes, .count = bytes.length > 0};
    return service_submit(service, &store, error);
}

enum walrus_code service_members_load(struct service *service, void *bytes, size_t *size, struct walrus_error *error)
{
    struct query load = {QUERY_MEMBERS, .count = WALRUS_MEMBERS_BYTES_MAX, .bytes = bytes};
    load.got = size;
    return service_query(service, &load, READ_FRESH, error);
}
