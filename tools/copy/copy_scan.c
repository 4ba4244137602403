#include "tools/copy/copy_scan.h"

#include <stdio.h>
#include <sys/stat.h>

#include "service/base/array.h"
#include "tools/cli/excerpts.h"
#include "tools/copy/copy_route.h"

/* ---- rotated logs ---- */

static bool is_archive(const char *name)
{
    static const char *const endings[] = {".gz", ".xz", ".zst", ".bz2", ".lz4"};
    const char *dot = strrchr(name, '.');

    for (size_t i = 0; dot != NULL && i < sizeof endings / sizeof endings[0]; i++) {
        if (strcmp(dot, endings[i]) == 0)
            return true;
    }
    return false;
}

static bool is_below(const char *name, const char *directory)
{
    const size_t length = strlen(directory);

    return length == 0 || (strncmp(name, directory, length) == 0 && (name[length] == '\0' || name[length] == '/'));
}

/* Whether the topic with this id has had `name`, which is copied. With the id 0, whether any renamed topic has. */
static enum walrus_code has_left(struct copier *copier, const char *name, uint64_t id, bool *is_so,
                                 struct walrus_error *error)
{
    bool is_copied = false;

    for (unsigned i = 0; i < copier->cli->argument_count; i++)
        is_copied |= is_below(name, copier->cli->arguments[i]);
    if (!is_copied || !walrus_name_is_valid(name))
        return WALRUS_OK;
    enum walrus_code code = holder_list_read(&copier->holders, copier->source, name, error);
    for (size_t i = 0; code == WALRUS_OK && i < copier->holders.count; i++)
        *is_so |= !copier->holders.items[i].is_current && (id == 0 || copier->holders.items[i].id == id);
    return code == WALRUS_E_PERMISSION ? WALRUS_OK : code;
}

/*
 * Finds the log of which `name` is an older part, as app.log for app.log.1, app-20270105.log and old/app.log.1. An
 * archive is a new topic, so for it the name must do. `base` is "" if there is none.
 */
static enum walrus_code find_base(struct copier *copier, const char *name, uint64_t id, char base[WALRUS_NAME_MAX + 1],
                                  struct walrus_error *error)
{
    const char *slash = strrchr(name, '/');
    const char *last = slash != NULL ? slash + 1 : name;
    const char *above = slash != NULL ? memrchr(name, '/', (size_t)(slash - name)) : NULL;
    const int directory_bytes[] = {(int)(last - name), above != NULL ? (int)(above + 1 - name) : 0};
    const char *end = is_archive(name) ? strrchr(name, '.') : strchr(name, '\0');
    const char *ending = memrchr(last, '.', (size_t)(end - last));
    enum walrus_code code = WALRUS_OK;
    bool is_found = false;

    for (const char *cut = last + 1; code == WALRUS_OK && !is_found && cut < end; cut++) {
        for (unsigned way = 0; strchr(".-_", *cut) != NULL && code == WALRUS_OK && !is_found && way < 4; way++) {
            const bool keeps_ending = way % 2 != 0;

            if (keeps_ending && (ending == NULL || ending <= cut))
                continue;
            (void)snprintf(base, WALRUS_NAME_MAX + 1, "%.*s%.*s%.*s", directory_bytes[way / 2], name, (int)(cut - last),
                           last, keeps_ending ? (int)(end - ending) : 0, keeps_ending ? ending : "");
            code = has_left(copier, base, is_archive(name) ? 0 : id, &is_found, error);
        }
    }
    if (!is_found)
        base[0] = '\0';
    return code;
}

/* ---- routes ---- */

/* NULL without memory. */
static struct route *route_of(struct copier *copier, const char *name)
{
    struct route *route = NULL;

    HASH_FIND_STR(copier->routes, name, route);
    if (route == NULL && (route = calloc(1, sizeof *route + strlen(name) + 1)) != NULL) {
        route->copier = copier;
        route->is_due = true;
        memcpy(route->name, name, strlen(name));
        HASH_ADD_KEYPTR(hh, copier->routes, route->name, strlen(name), route);
    }
    return route;
}

void copy_scan_remove(struct route *route)
{
    route_close(route);
    HASH_DEL(route->copier->routes, route);
    free(route);
}

/* The attributes of a name, less the permissions of those whom the directories above it keep out. */
static struct walrus_attributes within(struct walrus_attributes directory, struct walrus_attributes own)
{
    const bool admits_all = (directory.mode & S_IXGRP) != 0 && (directory.mode & S_IXOTH) != 0;

    own.mode &= ACCESSPERMS;
    if (!admits_all)
        own.mode &= (directory.mode & S_IXGRP) != 0 && directory.gid == own.gid ? S_IRWXU | S_IRWXG : S_IRWXU;
    return own;
}

static enum walrus_code add_topic(struct copier *copier, const char *name, const struct walrus_node *node,
                                  bool is_named, struct walrus_error *error)
{
    struct route *route = route_of(copier, name);
    char base[WALRUS_NAME_MAX + 1] = "";

    if (route == NULL)
        return service_fail_memory(error, "list the topics");
    if (route->attributes.mode != node->attributes.mode) {
        route->has_place = false;
        route->is_due = true;
    }
    route->attributes = node->attributes;
    route->scan = copier->scan;
    route->is_rotation &= !is_named;
    if (route->listed_id == node->id)
        return WALRUS_OK;
    if (!is_named && (node->changed_ns > node->created_ns || is_archive(name))) {
        enum walrus_code code = find_base(copier, name, node->id, base, error);

        if (code != WALRUS_OK)
            return code;
    }
    route->listed_id = node->id;
    route->is_rotation = base[0] != '\0';
    if (!route->is_rotation)
        return WALRUS_OK;
    if (is_archive(name) && copier->scan == 1)
        cli_note(copier->cli, "%s: left out as an archive of '%s'; name it to copy it", name, base);
    /* Between a rotation and the next write, the log's own name is in no listing. */
    if ((route = route_of(copier, base)) == NULL)
        return service_fail_memory(error, "list the topics");
    if (route->listed_id == 0)
        route->attributes = node->attributes;
    route->scan = copier->scan;
    return WALRUS_OK;
}

/* ---- directories ---- */

struct found {
    struct walrus_node node; /* with the attributes of within() */
    char *name;
};

/* The names that the scan has yet to look at. */
struct walk {
    struct found *items;
    size_t count, capacity;
    struct found directory; /* that is being listed */
    bool has_failed;
};

static int add_found(const struct walrus_node *node, void *context)
{
    struct walk *walk = context;
    struct found found = {*node};
    const char *directory = walk->directory.name;

    found.node.attributes = within(walk->directory.node.attributes, node->attributes);
    walk->has_failed = !ARRAY_RESERVE(&walk->items, &walk->capacity, walk->count + 1) ||
                       asprintf(&found.name, "%s%s%s", directory, directory[0] != '\0' ? "/" : "", node->name) < 0;
    if (!walk->has_failed)
        walk->items[walk->count++] = found;
    return walk->has_failed;
}

static enum walrus_code look_up(struct copier *copier, const char *name, struct walrus_node *node,
                                struct walrus_error *error)
{
    char path[WALRUS_NAME_MAX + 1];
    enum walrus_code code = service_lookup(copier->source, "", node, error);

    for (size_t end = 0; code == WALRUS_OK && name[end] != '\0';) {
        const struct walrus_attributes directory = node->attributes;

        end += 1 + strcspn(name + end + 1, "/");
        (void)snprintf(path, sizeof path, "%.*s", (int)end, name);
        code = service_lookup(copier->source, path, node, error);
        node->attributes = within(directory, node->attributes);
    }
    return code;
}

static enum walrus_code add_argument(struct copier *copier, char *name, struct walrus_error *error)
{
    struct walk walk = {.directory.name = name};
    enum walrus_code code = look_up(copier, name, &walk.directory.node, error);

    if (code != WALRUS_OK)
        return code;
    if (walk.directory.node.kind == WALRUS_NODE_TOPIC)
        return add_topic(copier, name, &walk.directory.node, true, error);
    code = service_list(copier->source, name, add_found, &walk, error);
    while (walk.count > 0) {
        const struct found *next = (walk.directory = walk.items[--walk.count], &walk.directory);

        if (code == WALRUS_OK && next->node.kind == WALRUS_NODE_TOPIC)
            code = add_topic(copier, next->name, &next->node, false, error);
        /* A copy into the source's own directory would never end. */
        else if (code == WALRUS_OK && !walk.has_failed && strcmp(next->name, copier->into) != 0)
            code = service_list(copier->source, next->name, add_found, &walk, error);
        code = code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
        free(next->name);
    }
    free(walk.items);
    return walk.has_failed ? service_fail_memory(error, "list the topics") : code;
}

/* One request tells for many names that they have not changed. */
static void find_changes(struct copier *copier)
{
    struct excerpts excerpts = {0};
    struct route *asked = copier->routes;

    for (struct route *route = copier->routes; route != NULL; route = route->hh.next) {
        if (excerpts_need_names(&excerpts)) {
            while (asked != NULL && excerpts_add(&excerpts, asked->name))
                asked = asked->hh.next;
        }
        const struct topic_excerpt *excerpt = excerpts_take(&excerpts, copier->source);
        if (excerpt == NULL || excerpt->id != route->seen_id || excerpt->next_sequence != route->seen_sequence)
            route->is_due = true;
    }
    buffer_free(&excerpts.texts);
}

enum walrus_code copy_scan(struct copier *copier, struct walrus_error *error)
{
    const struct cli *cli = copier->cli;

    copier->scan++;
    for (unsigned i = 0; i < cli->argument_count; i++) {
        enum walrus_code code = add_argument(copier, cli->arguments[i], error);

        if (code == WALRUS_E_NOT_FOUND && copier->follows && copier->scan == 1)
            cli_note(cli, "waiting for '%s'", cli->arguments[i]);
        if (code != WALRUS_OK && (code != WALRUS_E_NOT_FOUND || !copier->follows))
            return code;
    }
    find_changes(copier);
    return WALRUS_OK;
}
