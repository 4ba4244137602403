#include "tools/copy/copy_target.h"

#include <libgen.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/consumer/name_list.h"
#include "tools/copy/file_log.h"

#define LOOK_MS 100U /* between two looks for a rotation of the target */

const char *copy_target_name(const struct copier *copier, const char *source_name, char name[WALRUS_NAME_MAX + 2])
{
    (void)snprintf(name, WALRUS_NAME_MAX + 2, "%s%s%s", copier->into, copier->into[0] != '\0' ? "/" : "", source_name);
    return name;
}

/*
 * Another machine has other users with the same numbers. There the copy belongs to the credential's user or to root,
 * and its group gets no more than everybody.
 */
static struct walrus_attributes attributes_for(const struct copier *copier, struct walrus_attributes source,
                                               uint32_t owner_bits)
{
    const uint32_t everybody = source.mode & source.mode >> 3 & S_IRWXO;

    if (copier->keeps_owner)
        return source;
    return (struct walrus_attributes){owner_bits | everybody << 3 | everybody, copier->packs ? 0 : geteuid(),
                                      copier->packs ? 0 : getegid()};
}

struct walrus_attributes copy_target_attributes_of(const char *source_path, int fd)
{
    struct stat status = {};
    char path[PATH_MAX];

    if (realpath(source_path, path) == nullptr)
        (void)snprintf(path, sizeof path, "%s", source_path);
    (void)(fd >= 0 ? fstat(fd, &status) : stat(path, &status));
    struct walrus_attributes attributes = {status.st_mode & (S_ISDIR(status.st_mode) ? ACCESSPERMS : DEFFILEMODE),
                                           status.st_uid, status.st_gid};
    /* With an ACL, the bits of the group are only a limit, and some other users may be kept out. */
    if (getxattr(path, "system.posix_acl_access", nullptr, 0) > 0)
        attributes.mode &= (attributes.mode & S_IROTH) != 0 ? ACCESSPERMS : S_IRWXU;
    for (char *slash; (slash = strrchr(path, '/')) != nullptr && slash > path;) {
        *slash = '\0';
        if (stat(path, &status) == 0)
            attributes =
                attributes_within((struct walrus_attributes){status.st_mode, status.st_uid, status.st_gid}, attributes);
    }
    return attributes;
}

/* Makes the directory that ends at `slash` of the target's name like the source's. */
static enum walrus_code make_directory(const struct copier *copier, const char *name, const char *slash,
                                       const char *file_path, struct walrus_error *error)
{
    char path[WALRUS_NAME_MAX + 2];
    const size_t into_bytes = strlen(copier->into);
    struct walrus_node like = {0};
    struct walrus_node node;
    struct walrus_attributes attributes = attributes_for(copier, (struct walrus_attributes){0755}, S_IRWXU);
    enum walrus_code code = WALRUS_OK;

    (void)snprintf(path, sizeof path, "%.*s", (int)(slash - name), name);
    if (strlen(path) > into_bytes && !copier->has_files) {
        if ((code = service_lookup(copier->source, path + into_bytes + (into_bytes > 0), &like, error)) != WALRUS_OK)
            return code;
        attributes = attributes_for(copier, like.attributes, S_IRWXU);
    }
    if (strlen(path) > into_bytes && file_path != nullptr) {
        char directory[PATH_MAX];

        (void)snprintf(directory, sizeof directory, "%s", file_path);
        for (const char *rest = slash; rest != nullptr; rest = strchr(rest + 1, '/'))
            (void)dirname(directory);
        attributes = attributes_for(copier, copy_target_attributes_of(directory, -1), S_IRWXU);
        attributes.mode = (attributes.mode & 0755) | S_IRWXU;
    }
    code = service_lookup(copier->target, path, &node, error);
    if (code == WALRUS_OK && node.kind == WALRUS_NODE_NAMESPACE && node.partitions < like.partitions)
        return service_partitions_grow(copier->target, path, like.partitions, error);
    if (code != WALRUS_E_NOT_FOUND)
        return code;
    code = like.partitions > 0 ? service_partitions_create(copier->target, path, &attributes, like.partitions, error)
                               : service_namespace_create(copier->target, path, &attributes, error);
    return code == WALRUS_E_EXISTS ? WALRUS_OK : code;
}

enum walrus_code copy_target_create(const struct copier *copier, const char *name, const char *file_path,
                                    struct walrus_topic_settings *settings, struct service_topic **topic,
                                    struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    for (const char *slash = strchr(name, '/'); code == WALRUS_OK && slash != NULL; slash = strchr(slash + 1, '/'))
        code = make_directory(copier, name, slash, file_path, error);
    settings->attributes = attributes_for(copier, settings->attributes, S_IRUSR | S_IWUSR);
    return code == WALRUS_OK ? service_topic_open(copier->target, name, WALRUS_CREATE, settings, topic, error) : code;
}

static enum walrus_code open_or_create(struct route *route, const char *name, bool creates, struct walrus_error *error)
{
    struct walrus_topic_settings settings;
    const enum walrus_code code = service_topic_open(route->copier->target, name, 0, NULL, &route->to, error);

    if (code != WALRUS_E_NOT_FOUND || !creates)
        return code;
    walrus_topic_settings_init(&settings);
    settings.attributes = route->attributes;
    settings.framing = route->framing;
    return copy_target_create(route->copier, name, route->file != nullptr ? route->file->path : nullptr, &settings,
                              &route->to, error);
}

/* After a rotation of the target, the copy goes on from the last place under that name. */
static enum walrus_code inherit_place(struct route *route, const char *name, struct walrus_copy_place *stored,
                                      struct walrus_error *error)
{
    struct name_list *former = nullptr;
    enum walrus_code code = name_list_read(route->copier->target, (struct name_question){name}, &former, error);

    if (code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_NAMESPACE)
        return WALRUS_OK;
    for (size_t i = name_list_count(former); code == WALRUS_OK && stored->version == 0 && i-- > 0;) {
        const struct walrus_name_holder *row = name_list_row(former, i);
        struct service_topic *topic = nullptr;
        struct partitions found;

        if (row->is_current || row->name[0] == '\0')
            continue;
        code = name_list_open(former, i, &found, &topic, error);
        if (code == WALRUS_OK)
            code = service_copy_find(topic, stored, error);
        service_topic_close(topic);
    }
    name_list_free(former);
    return code == WALRUS_E_NOT_FOUND ? copy_fail_changed(error) : code;
}

static enum walrus_code read_place(struct route *route, const char *name, struct walrus_error *error)
{
    struct walrus_copy_place stored;
    struct walrus_topic_info info;
    enum walrus_code code;

    if ((code = service_topic_info(route->to, &info, error)) != WALRUS_OK ||
        (code = service_copy_find(route->to, &stored, error)) != WALRUS_OK)
        return code;
    route->to_id = info.id;
    route->version = stored.version;
    route->copied = stored.copied;
    route->is_open = stored.is_open;
    route->takes_logged_times = stored.takes_logged_times;
    if (route->version == 0 && (code = inherit_place(route, name, &stored, error)) != WALRUS_OK)
        return code;
    if (route->file != nullptr && (code = route->file->take_place(route, &stored, error)) != WALRUS_OK)
        return code;

    const bool is_ours = route->file != nullptr
                             ? file_log_is_stored(route->file)
                             : copy_place_read(&route->place, &stored) && route->place.origin == route->origin;
    route->is_inherited = is_ours && route->version == 0;
    route->has_place = is_ours || (route->version == 0 && info.next_sequence == 0);
    if (!is_ours)
        route->place = (struct copy_place){.origin = route->origin, .mode = ACCESSPERMS};
    if (!route->has_place)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST, "'%s' in the target %s; choose another --into", name,
                            route->version != 0 ? "is the copy of another source" : "has entries of its own");
    if (info.settings.framing != route->framing && !is_ours)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST, "'%s' in the target has another framing", name);
    if (route->version != 0 && !route->is_open)
        cli_note(route->copier->cli, "%s: another writer has appended to '%s' in the target; the copy goes on after it",
                 route->name, name);
    return WALRUS_OK;
}

enum walrus_code copy_target_open(struct route *route, bool creates, struct walrus_error *error)
{
    char name[WALRUS_NAME_MAX + 2];
    struct walrus_node node = {0};

    if (route->to != NULL && monotonic_ms() - route->looked_ms < LOOK_MS)
        return WALRUS_OK;
    copy_target_name(route->copier, route->name, name);
    route->looked_ms = monotonic_ms();
    if (route->to != NULL) {
        enum walrus_code code = service_lookup(route->copier->target, name, &node, error);

        if (code == WALRUS_OK ? node.id == route->to_id : code != WALRUS_E_NOT_FOUND)
            return code;
        service_topic_close(route->to);
        route->to = NULL;
    }
    enum walrus_code code = open_or_create(route, name, creates, error);
    return code == WALRUS_OK ? read_place(route, name, error) : code;
}

enum walrus_code copy_target_move(struct route *route, const char *text, bool has_logged_load,
                                  struct walrus_error *error)
{
    const enum walrus_code code = (has_logged_load ? service_copy_move_logged : service_copy_move)(
        route->to, route->version, route->copied, text, error);

    if (code != WALRUS_OK)
        return code;
    route->version++;
    route->copied = 0;
    route->is_open = route->is_unsettled = true;
    route->is_inherited = false;
    return WALRUS_OK;
}

enum walrus_code copy_target_send(struct route *route, const struct copy_load *load, struct walrus_error *error)
{
    const enum walrus_code code = service_copy_append(route->to, route->version, route->copied, load, error);

    if (code != WALRUS_OK)
        return code;
    route->copied += load->count;
    route->is_unsettled = true;
    route->used_ms = monotonic_ms();
    route->copier->copied_entries += load->count;
    return WALRUS_OK;
}

static uint32_t lost_permissions(const struct route *route)
{
    return (uint32_t)route->place.mode & ~attributes_for(route->copier, route->attributes, S_IRWXU).mode &
           (S_IRWXG | S_IRWXO);
}

bool copy_target_would_lose(const struct route *route)
{
    return (route->place.count > 0 || route->file != nullptr) && lost_permissions(route) != 0;
}

/* Permissions that somebody has added in the target stay, unless the source loses them later. */
enum walrus_code copy_target_protect(struct route *route, struct walrus_error *error)
{
    const uint32_t mode = attributes_for(route->copier, route->attributes, S_IRWXU).mode;
    const uint32_t lost = lost_permissions(route);
    char name[WALRUS_NAME_MAX + 2];
    struct walrus_topic_info info;
    enum walrus_code code = lost != 0 ? service_topic_info(route->to, &info, error) : WALRUS_OK;

    if (code == WALRUS_OK && lost != 0 && (info.settings.attributes.mode & lost) != 0) {
        info.settings.attributes.mode &= ~lost;
        code = service_change_attributes(route->copier->target, copy_target_name(route->copier, route->name, name),
                                         info.id, &info.settings.attributes, WALRUS_SET_MODE, error);
        if (code == WALRUS_E_PERMISSION)
            return service_fail(error, code, EACCES, "'%s' in the target is less private; give it the mode %03o", name,
                                (unsigned)info.settings.attributes.mode);
    }
    if (code == WALRUS_OK && route->place.mode != mode) {
        route->place.mode = mode;
        route->is_open = false; /* so that the next entries store the place again */
    }
    return code;
}
