#include "tools/copy/copier.h"

#include "service/base/array.h"

static void remove_holder(struct holder_list *list, size_t index)
{
    free((char *)list->items[index].name);
    memmove(list->items + index, list->items + index + 1, (--list->count - index) * sizeof *list->items);
}

static int add_holder(const struct walrus_name_holder *holder, void *context)
{
    struct holder_list *list = context;

    /* Each partition is copied under its own name. */
    if (holder->is_partitioned)
        return 0;
    /* A topic can get a name back. */
    for (size_t i = list->count; i-- > 0;) {
        if (list->items[i].id == holder->id)
            remove_holder(list, i);
    }
    char *name = ARRAY_RESERVE(&list->items, &list->capacity, list->count + 1) ? strdup(holder->name) : NULL;
    list->has_failed = name == NULL;
    if (name != NULL) {
        list->items[list->count] = *holder;
        list->items[list->count++].name = name;
    }
    return list->has_failed;
}

enum walrus_code holder_list_read(struct holder_list *list, struct service *log, const char *name,
                                  struct walrus_error *error)
{
    holder_list_free(list);
    enum walrus_code code = service_name_holders(log, name, NULL, 1, add_holder, list, error);
    if (list->has_failed)
        return service_fail_memory(error, "list the topics of a name");
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

void holder_list_free(struct holder_list *list)
{
    while (list->count > 0)
        remove_holder(list, list->count - 1);
    free(list->items);
    *list = (struct holder_list){0};
}
