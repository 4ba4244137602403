#include "service/report/unused_groups.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/array.h"
#include "service/rules/group_rules.h"

static int add_group(const struct walrus_group_info *info, void *context)
{
    struct unused_groups *groups = context;

    if (info->id == 0 || info->is_temporary || info->was_used)
        return 0;
    if (!ARRAY_RESERVE(&groups->items, &groups->capacity, groups->count + 1))
        return 1;
    struct listed_group *group = &groups->items[groups->count++];
    group->has_cursor = false;
    (void)snprintf(group->name, sizeof group->name, "%s", info->name);
    return 0;
}

/* An item begins with its name, so a name can stand for one. */
static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

void unused_groups_begin(struct unused_groups *groups, struct service *log)
{
    (void)service_group_list(log, add_group, groups, &(struct walrus_error){0});
    if (groups->count > 0)
        qsort(groups->items, groups->count, sizeof *groups->items, compare_names);
}

void unused_groups_note(struct unused_groups *groups, const struct topic_report *topic)
{
    for (size_t i = 0; groups->count > 0 && i < topic->group_count; i++) {
        struct listed_group *group =
            bsearch(topic->groups[i].name, groups->items, groups->count, sizeof *groups->items, compare_names);

        if (group != NULL)
            group->has_cursor = true;
    }
}

static bool is_paused(struct service *log, const char *group)
{
    struct group_rules rules;

    return service_group_get_rules(log, group, RULE_BIT(GROUP_PAUSED), &rules, READ_FRESH, nullptr) == WALRUS_OK &&
           rules.is_paused;
}

void unused_groups_end(struct unused_groups *groups, struct service *log)
{
    size_t kept = 0;

    for (size_t i = 0; i < groups->count; i++) {
        if (groups->items[i].has_cursor)
            continue;
        groups->items[i].is_paused = is_paused(log, groups->items[i].name);
        groups->items[kept++] = groups->items[i];
    }
    groups->count = kept;
}

void unused_groups_free(struct unused_groups *groups)
{
    free(groups->items);
    *groups = (struct unused_groups){0};
}
