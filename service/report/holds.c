#include "service/report/holds.h"

#include <inttypes.h>
#include <search.h>
#include <stdio.h>

#include "service/base/array.h"
#include "service/partitions/partitions.h"
#include "service/core/backend.h"

/* A group that has a cursor somewhere. */
struct user {
    const char *name;
    const struct family *family;       /* the last one in whose list it was put */
    struct user *next;                 /* in that list */
    const struct partition *partition; /* the last one in which name_missing() found its cursor */
    char room[];
};

/* A topic that is named like a partition. */
struct partition {
    uint32_t index;
    bool has_full_block;
    struct hold_lag held; /* its retained entries with retention=consumed, and else 0 */
    size_t first_cursor;
    size_t cursor_count;
};

/* The neighbors among those topics that have the same parent. The parent may be an ordinary namespace. */
struct family {
    char *parent;
    size_t first_partition;
    size_t partition_count;
};

struct holds {
    void *users; /* a tree of struct user */
    struct family *families;
    size_t family_count, family_capacity;
    struct partition *partitions;
    size_t partition_count, partition_capacity;
    struct user **cursors; /* of the partitions */
    size_t cursor_count, cursor_capacity;

    struct hold_totals totals;
    bool is_in_partition; /* the last topic is the last of `partitions` */
    bool lacks_memory;

    /* For holds_read(). */
    struct service *service;
    enum read_mode mode;
    const struct hold_reader *reader;
    size_t named_count;
    bool is_sharded;
    bool has_listed_root;
    void *spread_topics; /* a tree of the partitioned names in that listing */
};

struct holds *holds_create(void)
{
    return calloc(1, sizeof(struct holds));
}

void holds_destroy(struct holds *holds)
{
    if (holds == NULL)
        return;
    for (size_t i = 0; i < holds->family_count; i++)
        free(holds->families[i].parent);
    tdestroy(holds->users, free);
    tdestroy(holds->spread_topics, free);
    free(holds->families);
    free(holds->partitions);
    free(holds->cursors);
    free(holds);
}

/* ---- collecting ---- */

/* Returns the last family if it has this parent, and else a new one. NULL without memory. */
static struct family *family_of(struct holds *holds, const char *name, size_t parent_length)
{
    if (holds->family_count > 0) {
        struct family *last = &holds->families[holds->family_count - 1];
        if (strncmp(last->parent, name, parent_length) == 0 && last->parent[parent_length] == '\0')
            return last;
    }
    if (!ARRAY_RESERVE(&holds->families, &holds->family_capacity, holds->family_count + 1))
        return NULL;
    char *parent = strndup(name, parent_length);
    if (parent == NULL)
        return NULL;
    struct family *family = &holds->families[holds->family_count++];
    *family = (struct family){.parent = parent, .first_partition = holds->partition_count};
    return family;
}

void holds_add_topic(struct holds *holds, const char *name, const struct walrus_topic_info *info)
{
    struct partition partition = {.has_full_block = info->block_count > 1, .first_cursor = holds->cursor_count};
    size_t parent_length = 0;

    if (info->settings.retention.mode == WALRUS_RETAIN_CONSUMED) {
        partition.held.entries = info->next_sequence - info->first_sequence - info->gone_entries;
        partition.held.bytes = info->next_offset - info->first_offset - info->gone_bytes;
    }

    holds->is_in_partition = false;
    if (!partitions_parse_name(name, &parent_length, &partition.index))
        return;
    struct family *family = family_of(holds, name, parent_length);
    if (family == NULL || !ARRAY_RESERVE(&holds->partitions, &holds->partition_capacity, holds->partition_count + 1)) {
        holds->lacks_memory = true;
        return;
    }
    holds->partitions[holds->partition_count++] = partition;
    family->partition_count++;
    holds->is_in_partition = true;
}

static int compare_users(const void *left, const void *right)
{
    return strcmp(((const struct user *)left)->name, ((const struct user *)right)->name);
}

static struct user *find_user(const struct holds *holds, const char *name)
{
    const struct user key = {.name = name};
    struct user **found = tfind(&key, &holds->users, compare_users);
    return found != NULL ? *found : NULL;
}

static struct user *add_user(struct holds *holds, const char *name)
{
    size_t name_bytes = strlen(name) + 1;
    struct user *user = calloc(1, sizeof *user + name_bytes);
    if (user == NULL)
        return NULL;
    user->name = memcpy(user->room, name, name_bytes);
    if (tsearch(user, &holds->users, compare_users) == NULL) {
        free(user);
        return NULL;
    }
    return user;
}

void holds_add_cursor(struct holds *holds, const struct walrus_cursor_info *cursor)
{
    if (cursor->damaged)
        holds->totals.lost_positions++;
    struct user *user = find_user(holds, cursor->group);
    if (user == NULL)
        user = add_user(holds, cursor->group);
    if (user == NULL || !ARRAY_RESERVE(&holds->cursors, &holds->cursor_capacity, holds->cursor_count + 1)) {
        holds->lacks_memory = true;
    } else if (holds->is_in_partition) {
        holds->cursors[holds->cursor_count++] = user;
        holds->partitions[holds->partition_count - 1].cursor_count++;
    }
}

/* ---- partitions ---- */

/* Links the groups that have a cursor in some partition of the family, and returns their number. */
static size_t list_users(const struct holds *holds, const struct family *family, struct user **list)
{
    const struct partition *partitions = holds->partitions + family->first_partition;
    const struct partition *last = &partitions[family->partition_count - 1];
    size_t count = 0;

    *list = NULL;
    for (size_t i = partitions->first_cursor; i < last->first_cursor + last->cursor_count; i++) {
        struct user *user = holds->cursors[i];
        if (user->family != family) {
            user->family = family;
            user->next = *list;
            *list = user;
            count++;
        }
    }
    return count;
}

static void name_missing(struct holds *holds, const struct partition *partition, const char *name,
                         const struct user *users)
{
    for (size_t i = 0; i < partition->cursor_count; i++)
        holds->cursors[partition->first_cursor + i]->partition = partition;
    for (const struct user *user = users; user != NULL && holds->named_count < HOLDS_NAMED_MAX; user = user->next) {
        if (user->partition != partition) {
            holds->reader->missing_cursor(name, user->name, partition->held, holds->reader->context);
            holds->named_count++;
        }
    }
}

static int compare_names(const void *left, const void *right)
{
    return strcmp(left, right);
}

static int keep_if_partitioned(const struct walrus_node *node, void *context)
{
    struct holds *holds = context;
    if (node->partitions == 0)
        return 0;
    char *name = strdup(node->name);
    char **kept = name != NULL ? tsearch(name, &holds->spread_topics, compare_names) : NULL;
    if (kept == NULL)
        holds->lacks_memory = true;
    if (kept == NULL || *kept != name)
        free(name);
    return holds->lacks_memory;
}

static bool is_partitioned(struct holds *holds, const struct family *family)
{
    struct walrus_node node;
    struct walrus_error ignored;

    /* With shards, a lookup of a top-level name may wait for another node. A listing can use this node's copies. */
    if (holds->is_sharded && strchr(family->parent, '/') == NULL) {
        if (!holds->has_listed_root)
            (void)service_list_with(holds->service, "", keep_if_partitioned, holds, holds->mode, &ignored);
        holds->has_listed_root = true;
        return tfind(family->parent, &holds->spread_topics, compare_names) != NULL;
    }
    return service_lookup_with(holds->service, family->parent, &node, holds->mode, &ignored) == WALRUS_OK &&
           node.partitions > 0;
}

static void read_family(struct holds *holds, const struct family *family)
{
    struct user *users = NULL;
    size_t user_count = list_users(holds, family, &users);
    bool is_checked = false;

    for (size_t i = 0; i < family->partition_count; i++) {
        const struct partition *partition = &holds->partitions[family->first_partition + i];
        uint64_t missing = user_count - partition->cursor_count;
        bool shows_cursors = holds->is_sharded && partition->has_full_block;
        char name[WALRUS_NAME_MAX + 1];

        if (partition->held.entries == 0 || (missing == 0 && !shows_cursors))
            continue;
        /* The lookup can be a request, so it is made only for a family with something to show. */
        if (!is_checked && !is_partitioned(holds, family))
            return;
        is_checked = true;
        holds->totals.missing_cursors += missing;
        holds->totals.lag.entries += missing * partition->held.entries;
        holds->totals.lag.bytes += missing * partition->held.bytes;
        (void)snprintf(name, sizeof name, "%s/%" PRIu32, family->parent, partition->index);
        name_missing(holds, partition, name, users);
        if (shows_cursors)
            holds->reader->shard_partition(name, family->parent, partition->cursor_count, holds->reader->context);
    }
}

bool holds_read(struct holds *holds, struct service *service, enum read_mode mode, const struct hold_reader *reader,
                struct hold_totals *totals)
{
    if (holds->lacks_memory)
        return false;
    holds->service = service;
    holds->is_sharded = service_is_sharded(service);
    holds->mode = mode;
    holds->reader = reader;
    for (size_t i = 0; i < holds->family_count; i++)
        read_family(holds, &holds->families[i]);
    *totals = holds->totals;
    return !holds->lacks_memory;
}
