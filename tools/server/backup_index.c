#include "tools/server/backup_index.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define FORMAT 1
#define LABEL_BYTES 128

/* ---- files ---- */

enum walrus_code backup_fail_system(struct walrus_error *error, const char *action, const char *path)
{
    int cause = errno;
    enum walrus_code code = cause == ENOSPC || cause == EDQUOT                    ? WALRUS_E_NO_SPACE
                            : cause == EACCES || cause == EPERM || cause == EROFS ? WALRUS_E_PERMISSION
                            : cause == ENOENT                                     ? WALRUS_E_NOT_FOUND
                                                                                  : WALRUS_E_IO;
    return service_fail(error, code, cause, "cannot %s '%s': %s", action, path, strerror(cause));
}

static bool join_path(const char *folder, const char *name, const char *suffix, char path[PATH_MAX])
{
    errno = ENAMETOOLONG;
    return snprintf(path, PATH_MAX, "%s/%s%s", folder, name, suffix) < PATH_MAX;
}

enum walrus_code backup_sync_folder(const char *folder, struct walrus_error *error)
{
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    enum walrus_code code = fd >= 0 && fsync(fd) == 0 ? WALRUS_OK : backup_fail_system(error, "sync", folder);
    if (fd >= 0)
        close(fd);
    return code;
}

enum walrus_code backup_write_file(const char *folder, const char *name, const char *text, struct walrus_error *error)
{
    char path[PATH_MAX];
    char draft[PATH_MAX];
    if (!join_path(folder, name, "", path) || !join_path(folder, name, ".new", draft))
        return backup_fail_system(error, "write in", folder);
    FILE *file = fopen(draft, "we");
    bool is_written = file != NULL && fputs(text, file) >= 0 && fflush(file) == 0 && fsync(fileno(file)) == 0 &&
                      rename(draft, path) == 0;
    enum walrus_code code = is_written ? backup_sync_folder(folder, error) : backup_fail_system(error, "write", path);
    if (file != NULL)
        (void)fclose(file);
    return code;
}

static enum walrus_code check_names(const char *folder, const char *const *patterns, struct walrus_error *error)
{
    DIR *names = opendir(folder);
    enum walrus_code code = WALRUS_OK;
    if (names == NULL)
        return backup_fail_system(error, "list", folder);
    for (const struct dirent *entry; code == WALRUS_OK && (entry = readdir(names)) != NULL;) {
        const char *name = entry->d_name;
        const char *const *pattern = patterns;
        while (*pattern != NULL && fnmatch(*pattern, name, 0) != 0)
            pattern++;
        if (*pattern == NULL && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && strcmp(name, "lost+found") != 0)
            code = service_fail(error, WALRUS_E_NOT_EMPTY, ENOTEMPTY,
                                "'%s' holds other data, such as '%s'; choose a new directory", folder, name);
    }
    closedir(names);
    return code;
}

enum walrus_code backup_claim_folder(const char *folder, const char *const *patterns, int *fd,
                                     struct walrus_error *error)
{
    char parent[PATH_MAX];
    bool is_new = mkdir(folder, 0700) == 0;
    *fd = is_new || errno == EEXIST ? open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (*fd < 0)
        return backup_fail_system(error, "create", folder);
    enum walrus_code code = check_names(folder, patterns, error);
    if (code == WALRUS_OK && flock(*fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        code = service_fail(error, WALRUS_E_BUSY, EBUSY, "'%s' is in use", folder);
    if (code == WALRUS_OK && is_new && join_path(folder, "..", "", parent))
        code = backup_sync_folder(parent, error);
    if (code != WALRUS_OK) {
        close(*fd);
        *fd = -1;
    }
    return code;
}

/* ---- the folders of shards ---- */

enum walrus_code backup_shard_folder(const char *backup, uint64_t shard, char folder[PATH_MAX],
                                     struct walrus_error *error)
{
    char name[32];
    (void)snprintf(name, sizeof name, "shard-%" PRIu64, shard);
    return join_path(backup, name, "", folder) ? WALRUS_OK : backup_fail_system(error, "use", backup);
}

enum walrus_code backup_stamp(const char *folder, const struct backup_part *part, struct walrus_error *error)
{
    char text[LABEL_BYTES];
    (void)snprintf(text, sizeof text, PART_LABEL_FORMAT, part->backup_id, part->cluster_id, part->shard,
                   part->last_group);
    enum walrus_code code = part->cluster_id != 0 ? backup_write_file(folder, PART_LABEL_FILE, text, error) : WALRUS_OK;
    (void)snprintf(text, sizeof text, "%016" PRIx64, part->backup_id);
    return code == WALRUS_OK ? backup_write_file(folder, PART_ID_FILE, text, error) : code;
}

/* ---- the index ---- */

uint64_t backup_index_id(const struct backup_index *index)
{
    return strtoull(index->id, NULL, 16);
}

static bool decode(json_t *json, struct backup_index *index)
{
    const char *id = NULL;
    json_t *shards = NULL;
    json_t *revoked = NULL;
    int is_finished = 0;
    if (json_unpack(json, "{s:s, s:b, s:o, s:o}", "id", &id, "finished", &is_finished, "shards", &shards, "revoked",
                    &revoked) != 0 ||
        strlen(id) != BACKUP_ID_BYTES - 1 || !json_is_array(revoked))
        return false;
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i);
        if (!json_is_integer(shard) || json_integer_value(shard) < 0 || json_integer_value(shard) > SHARDS_MAX)
            return false;
        const char *point = json_string_value(json_array_get(json_object_get(json, "points"), i));
        index->has_shard[json_integer_value(shard)] = true;
        index->point_ids[json_integer_value(shard)] = point != NULL ? strtoull(point, NULL, 16) : 0;
    }
    for (size_t i = 0; i < json_array_size(revoked); i++) {
        if (!json_is_string(json_array_get(revoked, i)))
            return false;
    }
    memcpy(index->id, id, BACKUP_ID_BYTES);
    index->is_finished = is_finished;
    index->revoked = json_incref(revoked);
    return index->has_shard[DIRECTORY_SHARD];
}

enum walrus_code backup_index_read(const char *backup, struct backup_index *index, struct walrus_error *error)
{
    char path[PATH_MAX];
    *index = (struct backup_index){0};
    FILE *file = join_path(backup, BACKUP_INDEX_NAME, "", path) ? fopen(path, "re") : NULL;
    if (file == NULL)
        return backup_fail_system(error, "read", path);
    json_t *json = json_loadf(file, 0, NULL);
    json_int_t format = json_integer_value(json_object_get(json, "format"));
    bool is_valid = format == FORMAT && decode(json, index);
    json_decref(json);
    (void)fclose(file);
    if (format > FORMAT)
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT, "'%s' needs a newer version of walrus", path);
    return is_valid ? WALRUS_OK : service_fail(error, WALRUS_E_DAMAGED, EBADMSG, "'%s' is damaged", path);
}

/* In the order of the shards. */
static bool add_points(json_t *json, const struct backup_index *index)
{
    json_t *points = json_array();
    bool is_whole = true;
    for (size_t shard = 0; shard <= SHARDS_MAX; shard++) {
        if (index->has_shard[shard])
            is_whole &= json_array_append_new(points, json_sprintf("%016" PRIx64, index->point_ids[shard])) == 0;
    }
    return json_object_set_new(json, "points", points) == 0 && is_whole;
}

enum walrus_code backup_index_write(const char *backup, const struct backup_index *index, struct walrus_error *error)
{
    json_t *shards = json_array();
    bool is_whole = true;
    for (json_int_t shard = 0; shard <= SHARDS_MAX; shard++)
        is_whole &= !index->has_shard[shard] || json_array_append_new(shards, json_integer(shard)) == 0;
    json_t *json = json_pack("{s:i, s:s, s:b, s:o, s:O}", "format", FORMAT, "id", index->id, "finished",
                             index->is_finished, "shards", shards, "revoked", index->revoked);
    is_whole &= index->is_finished || add_points(json, index);
    char *text = is_whole ? json_dumps(json, 0) : NULL;
    enum walrus_code code = text != NULL ? backup_write_file(backup, BACKUP_INDEX_NAME, text, error)
                                         : service_fail_memory(error, "write the index of a backup");
    free(text);
    json_decref(json);
    return code;
}
