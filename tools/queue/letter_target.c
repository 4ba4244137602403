#include "tools/queue/letter_target.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "service/base/buffer.h"
#include "service/partitions/partitions.h"

#define REFUSAL "cannot use '%s' as the dead-letter topic: "

/* True if `name` is a partition with a number below `count`, in the directory that has its first `length` bytes. */
static bool is_partition_of(const char *name, size_t length, uint32_t count)
{
    size_t directory_length;
    uint32_t index;

    return partitions_parse_name(name, &directory_length, &index) && directory_length == length && index < count;
}

static enum walrus_code check_itself(const char *name, const struct walrus_node *node, struct walrus_error *error)
{
    if (node->kind == WALRUS_NODE_TOPIC)
        return WALRUS_OK;
    if (node->partitions > 0)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, REFUSAL "it has partitions; name one, such as '%s/0'",
                            name, name);
    return service_fail(error, WALRUS_E_INVALID, EINVAL, REFUSAL "it is a namespace", name);
}

/* `parent` is the start of `name`, and `node` describes it. */
static enum walrus_code check_parent(const char *name, const char *parent, const struct walrus_node *node,
                                     struct walrus_error *error)
{
    const bool is_topic = node->kind == WALRUS_NODE_TOPIC;

    if (!is_topic && (node->partitions == 0 || is_partition_of(name, strlen(parent), node->partitions)))
        return WALRUS_OK;
    if (is_partition_of(name, strlen(parent), PARTITIONS_MAX))
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT,
                            "dead letters cannot go to '%s' until 'walrus topic grow' gives '%s' that partition", name,
                            parent);
    if (is_topic)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, REFUSAL "'%s' is a topic, not a namespace", name, parent);
    return service_fail(error, WALRUS_E_INVALID, EINVAL, REFUSAL "'%s' holds only the partitions 0 to %" PRIu32, name,
                        parent, node->partitions - 1);
}

enum walrus_code letter_target_check(struct service *log, const char *name, const char *previous,
                                     struct walrus_error *error)
{
    char parent[WALRUS_NAME_MAX + 1];
    struct walrus_node node;

    if (!walrus_name_is_valid(name) || strcmp(name, previous) == 0)
        return WALRUS_OK;
    for (const char *slash = strchr(name, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        (void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
        if (service_lookup(log, parent, &node, NULL) != WALRUS_OK)
            return WALRUS_OK;
        enum walrus_code code = check_parent(name, parent, &node, error);
        if (code != WALRUS_OK)
            return code;
    }
    if (service_lookup(log, name, &node, NULL) != WALRUS_OK)
        return WALRUS_OK;
    return check_itself(name, &node, error);
}

static int collect_name(const struct walrus_group_info *group, void *names)
{
    buffer_append(names, group->name, strlen(group->name) + 1);
    return 0;
}

bool letter_target_is_named(struct service *log, const char *name)
{
    struct buffer groups = {0};
    bool is_named = false;

    /* A remote service takes no request from inside a visitor, so the settings are read afterwards. */
    (void)service_group_list(log, collect_name, &groups, NULL);
    for (size_t at = 0; !is_named && at < groups.length; at += strlen(groups.chars + at) + 1) {
        struct walrus_queue_settings settings;

        is_named = service_group_get_queue(log, groups.chars + at, &settings, NULL) == WALRUS_OK &&
                   strcmp(settings.dead_letter, name) == 0;
    }
    buffer_free(&groups);
    return is_named;
}
