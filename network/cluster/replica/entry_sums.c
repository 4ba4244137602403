#include "network/cluster/replica/entry_sums.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include <walrus/walrus_metadata.h>
#include <walrus/walrus_undo.h>

#include "service/base/array.h"
#include "service/base/clock.h"
#include "service/base/crc.h"
#include "network/cluster/machine/digest.h"
#include "network/cluster/machine/replica_handles.h"
#include "network/cluster/replica/health.h"

#define LIST_LIFE_MS 1000
#define READ_BYTES ((size_t)1 << 20)
#define ENTRY_OVERHEAD_BYTES 32 /* so that empty entries use a budget up, too */

/* ---- the topics ---- */

struct listing {
    struct topic_list *list;
    bool lacks_memory;
};

static int add_topic(struct listing *listing, uint64_t id, const char *name)
{
    struct topic_list *list = listing->list;
    if (!ARRAY_RESERVE(&list->items, &list->capacity, list->count + 1)) {
        listing->lacks_memory = true;
        return 1;
    }
    char *copy = name != NULL ? strdup(name) : NULL;
    list->items[list->count++] = (struct listed_topic){.id = id, .name = copy};
    listing->lacks_memory |= name != NULL && copy == NULL;
    return listing->lacks_memory;
}

static int add_live(const struct walrus_node *node, void *context)
{
    return add_topic(context, node->id, node->name);
}

static int add_deleted(const struct walrus_deleted_topic *topic, void *context)
{
    return add_topic(context, topic->id, NULL);
}

static int by_id(const void *a, const void *b)
{
    uint64_t x = ((const struct listed_topic *)a)->id;
    uint64_t y = ((const struct listed_topic *)b)->id;
    return (x > y) - (x < y);
}

void topic_list_free(struct topic_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        free(list->items[i].name);
    free(list->items);
    *list = (struct topic_list){0};
}

/* The deleted topics are listed twice, so that one which is deleted or restored meanwhile is not left out. */
static enum walrus_code list_topics(struct topic_list *list, struct walrus_log *log, struct walrus_error *error)
{
    struct listing listing = {.list = list};
    topic_list_free(list);
    enum walrus_code code = walrus_deleted_list(log, add_deleted, &listing, error);
    if (code == WALRUS_OK)
        code = walrus_list_topics(log, add_live, &listing, error);
    if (code == WALRUS_OK)
        code = walrus_deleted_list(log, add_deleted, &listing, error);
    if (code == WALRUS_OK && listing.lacks_memory)
        code = service_fail_memory(error, "list the topics");
    if (code != WALRUS_OK) {
        topic_list_free(list);
        return code;
    }
    if (list->count > 0)
        qsort(list->items, list->count, sizeof *list->items, by_id);
    list->renew_at_ms = monotonic_ms() + LIST_LIFE_MS;
    return WALRUS_OK;
}

enum walrus_code topic_list_renew(struct topic_list *list, struct replica *replica, struct walrus_error *error)
{
    enum walrus_code code = replica_enter(replica->service, NULL, error);
    if (code == WALRUS_OK)
        code = list_topics(list, replica->service->log, error);
    points_leave_log(replica->service->points);
    return code;
}

struct open_topic {
    struct walrus_topic *handle;
    struct walrus_topic_info info;
};

static enum walrus_code open_listed(const struct topic_list *list, struct walrus_log *log, uint64_t id,
                                    struct open_topic *topic, struct walrus_error *error)
{
    const struct listed_topic key = {.id = id};
    const struct listed_topic *found =
        list->count > 0 ? bsearch(&key, list->items, list->count, sizeof key, by_id) : NULL;
    if (found == NULL)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "the topic does not exist");
    if (found->name == NULL)
        return service_fail(error, WALRUS_E_DELETED, ESTALE, "the topic is deleted");
    if (walrus_topic_open(log, found->name, 0, NULL, &topic->handle, NULL) == WALRUS_OK &&
        walrus_topic_info(topic->handle, &topic->info, NULL) == WALRUS_OK && topic->info.id == id)
        return WALRUS_OK;
    walrus_topic_close(topic->handle);
    topic->handle = NULL;
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "cannot open topic '%s'", found->name);
}

static enum walrus_code open_by_id(struct topic_list *list, struct walrus_log *log, uint64_t id,
                                   struct open_topic *topic, struct walrus_error *error)
{
    enum walrus_code code = open_listed(list, log, id, topic, error);
    if (code == WALRUS_OK || monotonic_ms() < list->renew_at_ms)
        return code;
    code = list_topics(list, log, error);
    return code == WALRUS_OK ? open_listed(list, log, id, topic, error) : code;
}

/* ---- the sums ---- */

/* Nodes of different versions compare these, so what the sum covers must never change. */
static uint64_t add_entry(uint64_t sum, const struct walrus_entry *entry)
{
    const struct walrus_slice metadata = walrus_entry_metadata(entry);
    sum = DIGEST_OF(sum, entry->sequence, entry->length, metadata.length);
    if (entry->length > 0)
        sum = crc64_sum(sum, entry->data, entry->length);
    if (metadata.length > 0)
        sum = crc64_sum(sum, metadata.data, metadata.length);
    return sum;
}

/* Sums result->range, and shortens it if the budget ends first. */
static enum walrus_code sum_range(struct walrus_topic *topic, uint64_t most_bytes, struct entry_sum *result,
                                  struct walrus_error *error)
{
    struct entry_range *range = &result->range;
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    uint64_t bytes = 0;
    enum walrus_code code = walrus_seek_sequence(topic, range->from, &position, error);
    while (code == WALRUS_OK && position.sequence < range->until && bytes < most_bytes) {
        code = walrus_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = READ_BYTES}, &entries,
                                   error);
        if (code != WALRUS_OK || entries.count == 0)
            break;
        for (size_t i = 0; i < entries.count && entries.items[i].sequence < range->until; i++) {
            result->sum = add_entry(result->sum, &entries.items[i]);
            bytes += entries.items[i].length + ENTRY_OVERHEAD_BYTES;
        }
    }
    if (bytes >= most_bytes)
        range->until = MIN(range->until, position.sequence);
    walrus_entries_free(&entries);
    return code;
}

enum walrus_code entry_sums_read(struct replica *replica, struct topic_list *topics, struct entry_range range,
                                 uint64_t most_bytes, struct entry_sum *result, struct walrus_error *error)
{
    struct service *service = replica->service;
    struct open_topic topic = {0};
    enum walrus_code code = replica_enter(service, NULL, error);
    if (code == WALRUS_OK)
        code = open_by_id(topics, service->log, range.topic_id, &topic, error);
    if (code == WALRUS_OK) {
        range.until = MIN(range.until, topic.info.next_sequence);
        range.from = MIN(MAX(range.from, topic.info.first_sequence), range.until);
        *result = (struct entry_sum){.range = range, .next_sequence = topic.info.next_sequence};
    }
    bool reads = code == WALRUS_OK && range.from < range.until;
    if (reads)
        code = sum_range(topic.handle, most_bytes, result, error);
    /* Reported before the log can be replaced, so that no finding outlives its repair. */
    if (code == WALRUS_E_DAMAGED || (reads && code == WALRUS_E_IO))
        health_report_damage(replica, error);
    walrus_topic_close(topic.handle);
    points_leave_log(service->points);
    return code;
}

enum walrus_code entry_sums_answer(struct replica *replica, struct topic_list *topics, const struct peer_call *call,
                                   struct buffer *reply, struct walrus_error *error)
{
    const struct entry_range range = {call->arguments[0], call->arguments[1], call->arguments[2]};
    struct entry_sum own = {0};
    enum walrus_code code = entry_sums_read(replica, topics, range, UINT64_MAX, &own, error);
    if (code != WALRUS_OK)
        return code;
    if (own.range.from != range.from || own.range.until != range.until)
        return service_fail(error, WALRUS_E_RANGE, ERANGE, "it does not have all of these entries");
    wire_put_number(reply, own.sum);
    return WALRUS_OK;
}
