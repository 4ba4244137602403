#include "tests/simulation/groups.h"

#include <utlist.h>

#include "tests/simulation/kernel.h"

static struct group *groups;

struct group *group_with(uint64_t id, uint64_t generation_id)
{
    struct group *group = groups;
    while (group != NULL && (group->id != id || group->generation_id != generation_id))
        group = group->next;
    if (group == NULL) {
        group = sim_allocate(sizeof *group);
        *group = (struct group){.id = id, .generation_id = generation_id};
        LL_PREPEND(groups, group);
    }
    return group;
}

struct group *group_of(const struct replica *replica)
{
    return group_with(replica->group_id, replica->recovery.generation_id);
}

uint64_t table_get(const struct table *table, uint64_t key)
{
    return key < table->count ? table->values[key] : 0;
}

bool table_agrees(struct table *table, uint64_t key, uint64_t value)
{
    if (key >= table->count) {
        size_t count = 2 * key + 64;
        table->values = reallocarray(table->values, count, sizeof *table->values);
        SIM_CHECK(table->values != NULL, "out of memory");
        memset(table->values + table->count, 0, (count - table->count) * sizeof *table->values);
        table->count = count;
    }
    if (table->values[key] == 0)
        table->values[key] = value;
    return table->values[key] == value;
}
