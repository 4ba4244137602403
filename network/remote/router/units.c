/* units.c - asks the directory, wherever it is, and has the helpers for names. */
#include "network/remote/router/router_state.h"

#include <search.h>
#include <stdio.h>
#include <stdlib.h>

#include "service/core/local.h"

/* ---- names ---- */

bool units_top(const char *name, char top[WALRUS_NAME_COMPONENT_MAX + 1])
{
    size_t length = strcspn(name, "/");
    (void)snprintf(top, WALRUS_NAME_COMPONENT_MAX + 1, "%.*s", (int)length, name);
    return name[length] != '\0';
}

enum walrus_code units_check_name(const char *name, struct walrus_error *error)
{
    if (walrus_name_is_valid(name))
        return !name_is_transit(name) ? WALRUS_OK
                                      : service_fail(error, WALRUS_E_INVALID, EPERM, "the name '%s' is reserved", name);
    bool is_long = strlen(name) > WALRUS_NAME_MAX;
    for (const char *at = name; *at != '\0' && !is_long; at += *at == '/') {
        is_long = strcspn(at, "/") > WALRUS_NAME_COMPONENT_MAX;
        at += strcspn(at, "/");
    }
    return is_long ? service_fail(error, WALRUS_E_NAME_TOO_LONG, ENAMETOOLONG, "the name is too long")
                   : service_fail(error, WALRUS_E_INVALID, EINVAL, "invalid topic or namespace name");
}

/* FNV-1a */
uint64_t units_hash(const char *name, size_t length)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < length; i++)
        hash = (hash ^ (uint8_t)name[i]) * UINT64_C(0x100000001b3);
    return hash;
}

static int compare_names(const void *left, const void *right)
{
    return strcmp(left, right);
}

enum walrus_code units_see(void **seen, const char *name, bool *is_new, struct walrus_error *error)
{
    const char *const *first = tsearch(name, seen, compare_names);
    *is_new = first != NULL && *first == name;
    return first != NULL ? WALRUS_OK : service_fail_memory(error, "list");
}

bool units_have_seen(void *seen, const char *name)
{
    return tfind(name, &seen, compare_names) != NULL;
}

static void free_nothing(void *name)
{
    (void)name;
}

void units_forget(void *seen)
{
    tdestroy(seen, free_nothing);
}

/* ---- the directory ---- */

static enum walrus_code begin_visit(struct router *router, bool is_current, struct route **route,
                                    struct walrus_error *error)
{
    enum walrus_code code = route_enter(&router->shards[DIRECTORY_SHARD], USE_READ, route, error);
    if (code != WALRUS_OK)
        return code;
    if (route_telling() != NULL && (is_current || !(*route)->is_local)) {
        route_leave(*route, USE_READ);
        return service_fail(error, WALRUS_E_IO, EAGAIN, "a listener cannot ask another node");
    }
    return WALRUS_OK;
}

static enum walrus_code end_visit(struct route *route, enum walrus_code code)
{
    if (code == WALRUS_OK)
        route->shard->router->is_converted = true;
    route_leave(route, USE_READ);
    return code;
}

enum walrus_code units_find(struct router *router, const char *name, bool is_current, struct assignment *assignment,
                            struct walrus_error *error)
{
    struct route *route = NULL;
    enum walrus_code code = begin_visit(router, is_current, &route, error);
    if (code == WALRUS_OK)
        code = end_visit(route, directory_find(route->service, name, is_current, assignment, error));
    if (code == WALRUS_E_NOT_FOUND)
        return service_fail(error, code, ENOENT, "no topic or namespace '%s'", name);
    return code;
}

enum walrus_code units_assign(struct router *router, const struct assignment_wish *wish, struct assignment *assignment,
                              struct walrus_error *error)
{
    struct route *route = NULL;
    enum walrus_code code = begin_visit(router, true, &route, error);
    return code == WALRUS_OK ? end_visit(route, directory_assign(route->service, wish, assignment, error)) : code;
}

enum walrus_code units_count_shards(struct router *router, bool is_current, unsigned *count, struct walrus_error *error)
{
    struct route *route = NULL;
    *count = 0;
    enum walrus_code code = begin_visit(router, is_current, &route, error);
    if (code == WALRUS_OK)
        code = end_visit(route, directory_shards(route->service, is_current, count, error));
    return code;
}

/* ---- lists ---- */

static int keep_unit(const char *unit, const struct assignment *assignment, void *context)
{
    struct unit_list *list = context;
    const char *slash = strchr(unit, '/');
    row_put_text(&list->bytes, slash != NULL ? slash + 1 : unit);
    wire_put_number(&list->bytes, assignment->shard);
    list->count++;
    return list->bytes.failed;
}

static int compare_units(const void *left, const void *right)
{
    return strcmp(((const struct unit *)left)->name, ((const struct unit *)right)->name);
}

enum walrus_code units_list(struct router *router, const char *topic, struct unit_list *list,
                            struct walrus_error *error)
{
    struct route *route = NULL;
    enum walrus_code code = begin_visit(router, true, &route, error);
    if (code == WALRUS_OK)
        code = end_visit(route, directory_list(route->service, topic, true, keep_unit, list, error));
    list->units = code == WALRUS_OK && !list->bytes.failed ? calloc(list->count + 1, sizeof *list->units) : NULL;
    if (list->units == NULL) {
        list->count = 0;
        return code != WALRUS_OK ? code : service_fail_memory(error, "list");
    }
    struct wire_reader from = {.at = list->bytes.bytes, .left = list->bytes.length};
    for (size_t i = 0; i < list->count; i++) {
        list->units[i].name = row_get_text(&from);
        list->units[i].shard = wire_number(&from);
    }
    qsort(list->units, list->count, sizeof *list->units, compare_units);
    return WALRUS_OK;
}

void units_free(struct unit_list *list)
{
    free(list->units);
    buffer_free(&list->bytes);
    *list = (struct unit_list){0};
}

uint64_t units_shard_of(const struct unit_list *list, const char *name)
{
    const struct unit *found =
        list->count > 0 ? bsearch(&(struct unit){name}, list->units, list->count, sizeof *found, compare_units) : NULL;
    return found != NULL ? found->shard : 0;
}
