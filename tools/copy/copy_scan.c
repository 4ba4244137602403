#include "tools/copy/copy_scan.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/stat.h>

#include "service/base/array.h"
#include "service/base/clock.h"
#include "service/base/crc.h"
#include "tools/cli/excerpts.h"
#include "tools/copy/copy_route.h"

#define SUCCESSOR_MS 2000U /* a renamed topic waits so long for a successor that makes it a rotation */
#define CHECKS_PER_SCAN 16U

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

/* Whether this topic has left `name`, which is copied. With the id 0, whether any topic has it or has had it. */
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
        *is_so |= id == 0 || (!copier->holders.items[i].is_current && copier->holders.items[i].id == id);
    return code == WALRUS_E_PERMISSION ? WALRUS_OK : code;
}

/*
 * Finds the log of which `name` is an older part, as app.log for app.log.1, app-20270105.log and old/app.log.1. An
 * archive is a new topic, so for it a number or a date in the name must do. `base` is "" if there is none.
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
        const bool is_cut = strchr(".-_", *cut) != NULL && (!is_archive(name) || isdigit((unsigned char)cut[1]));

        for (unsigned way = 0; is_cut && code == WALRUS_OK && !is_found && way < 4; way++) {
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

/* A listing through the mount has no times. */
static enum walrus_code was_renamed(struct copier *copier, const char *name, const struct walrus_node *node,
                                    bool *is_so, struct walrus_error *error)
{
    const struct holder_list *holders = &copier->holders;

    *is_so = node->changed_ns > node->created_ns;
    if (node->created_ns != 0)
        return WALRUS_OK;
    enum walrus_code code = holder_list_read(&copier->holders, copier->source, name, error);
    for (size_t i = 0; code == WALRUS_OK && i < holders->count; i++)
        *is_so |= holders->items[i].is_current && holders->items[i].named_ns > holders->items[i].created_ns;
    return code == WALRUS_E_PERMISSION ? WALRUS_OK : code;
}

/*
 * Any other new name is that of a rotation too if the old name has a successor, unless it only drops an ending, as from
 * app.tmp to app. No log can be asked for a topic's old names, so this asks for the holders of each name.
 */
static enum walrus_code decide_renamed(struct copier *copier, struct walrus_error *error)
{
    const struct holder_list *holders = &copier->holders;
    struct route *route = copier->routes;

    while (route != NULL && route->decides_ms == 0)
        route = route->hh.next;
    copier->has_undecided = false;
    for (route = route != NULL ? copier->routes : NULL; route != NULL; route = route->hh.next) {
        if (route->scan != copier->scan || (route->is_rotation && route->decides_ms == 0))
            continue;
        enum walrus_code code = holder_list_read(&copier->holders, copier->source, route->name, error);
        if (code != WALRUS_OK && code != WALRUS_E_PERMISSION)
            return code;
        for (size_t i = 0; i + 1 < holders->count; i++) {
            const char *name = holders->items[i].name;
            struct route *renamed = NULL;

            HASH_FIND_STR(copier->routes, name, renamed);
            if (renamed == NULL || renamed->decides_ms == 0 || strncmp(route->name, name, strlen(name)) == 0)
                continue;
            renamed->decides_ms = route->decides_ms = 0;
            route->is_due = true;
            route->is_rotation = false; /* also if topics have swapped their names */
        }
    }
    for (route = copier->routes; route != NULL; route = route->hh.next) {
        if (route->decides_ms != 0 && route->decides_ms <= monotonic_ms()) {
            route->decides_ms = 0;
            route->is_rotation = false;
            route->is_due = true;
        }
        copier->has_undecided |= route->decides_ms != 0;
    }
    return WALRUS_OK;
}

/* A copy into a directory of the source would never end if it took its own topics. */
static bool is_own_copy(struct copier *copier, const char *name)
{
    struct service_topic *topic = NULL;
    struct walrus_copy_place stored;
    struct walrus_error error;
    struct copy_place place;

    if (copier->into[0] == '\0' || !is_below(name, copier->into) || name[strlen(copier->into)] == '\0')
        return false;
    const char *original = name + strlen(copier->into) + 1;
    const bool is_so = service_topic_open(copier->source, name, 0, NULL, &topic, &error) == WALRUS_OK &&
                       service_copy_find(topic, &stored, &error) == WALRUS_OK && copy_place_read(&place, &stored) &&
                       place.origin == crc64_sum(stored.log_id, original, strlen(original));
    service_topic_close(topic);
    return is_so;
}

/* ---- routes ---- */

/* NULL without memory. */
static struct route *route_of(struct copier *copier, const char *name)
{
    struct route *route = NULL;

    HASH_FIND_STR(copier->routes, name, route);
    if (route == NULL && (route = calloc(1, sizeof *route + strlen(name) + 1)) != NULL) {
        route->copier = copier;
        route->found_ms = route->settled_ms = monotonic_ms();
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
    if (route->attributes.mode != node->attributes.mode)
        route->is_due = route->has_new_mode = true;
    route->attributes = node->attributes;
    route->scan = copier->scan;
    route->is_rotation &= !is_named;
    if (route->listed_id == node->id)
        return WALRUS_OK;
    bool is_renamed = false;
    enum walrus_code code = is_named ? WALRUS_OK : was_renamed(copier, name, node, &is_renamed, error);
    if (code == WALRUS_OK && !is_named && (is_renamed || is_archive(name)))
        code = find_base(copier, name, node->id, base, error);
    if (code != WALRUS_OK)
        return code;
    route->listed_id = node->id;
    route->is_due = true;
    route->decides_ms = 0;
    route->is_rotation = base[0] != '\0' || (!is_named && is_own_copy(copier, name));
    if (is_renamed && !route->is_rotation) {
        route->is_rotation = true;
        route->decides_ms = monotonic_ms() + (copier->scan > 1 ? SUCCESSOR_MS : 0);
    }
    if (base[0] == '\0')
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
    const enum walrus_code listed = code = service_list(copier->source, name, add_found, &walk, error);
    while (walk.count > 0) {
        const struct found *next = (walk.directory = walk.items[--walk.count], &walk.directory);

        if (code == WALRUS_OK && next->node.kind == WALRUS_NODE_TOPIC)
            code = add_topic(copier, next->name, &next->node, false, error);
        else if (code == WALRUS_OK && !walk.has_failed)
            code = service_list(copier->source, next->name, add_found, &walk, error);
        if (code == WALRUS_E_PERMISSION && copier->scan == 1)
            cli_error(copier->cli, cli_exit_code(code), "%s: left out: %s", next->name, error->message);
        copier->has_left_out |= code == WALRUS_E_PERMISSION;
        code = code == WALRUS_E_NOT_FOUND || code == WALRUS_E_PERMISSION ? WALRUS_OK : code;
        free(next->name);
    }
    free(walk.items);
    return walk.has_failed ? service_fail_memory(error, "list the topics") : listed != WALRUS_OK ? listed : code;
}

/* One request tells for many names that they have not changed. */
void copy_scan_find_changes(struct copier *copier)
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

void copy_scan_check_some(struct copier *copier)
{
    const uint64_t turns = HASH_COUNT(copier->routes) / CHECKS_PER_SCAN + 1;
    uint64_t number = ++copier->checks;

    for (struct route *route = copier->routes; route != NULL; route = route->hh.next) {
        if (number++ % turns == 0 && !route->is_due) {
            route_close(route);
            route->has_place = false;
            route->is_due = true;
        }
    }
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
    for (struct route *route = copier->routes; route != NULL; route = route->hh.next) {
        if (route->scan + 1 == copier->scan) /* it has lost its name */
            route->is_due = true;
    }
    return decide_renamed(copier, error);
}
