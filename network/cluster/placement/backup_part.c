#include "network/cluster/placement/backup_part.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "network/cluster/placement/layout.h"

#define LABEL_BYTES 128
#define LABEL_NUMBERS 4
#define LABEL_HEX_NUMBERS 2

/* ---- the labels ---- */

/* Leaves the numbers alone if the file is missing. */
static enum walrus_code read_numbers(const char *folder, const char *name, uint64_t *numbers, unsigned count,
                                     struct walrus_error *error)
{
    char path[PATH_MAX];
    char line[LABEL_BYTES] = "";
    errno = ENAMETOOLONG;
    FILE *file = snprintf(path, sizeof path, "%s/%s", folder, name) < (int)sizeof path ? fopen(path, "re") : NULL;
    if (file == NULL && errno == ENOENT)
        return WALRUS_OK;
    if (file == NULL)
        return service_fail(error, WALRUS_E_IO, errno, "cannot read '%s': %s", path, strerror(errno));
    bool is_valid = fgets(line, sizeof line, file) != NULL;
    (void)fclose(file);
    char *at = line;
    for (unsigned i = 0; is_valid && i < count; i++) {
        const char *start = at;
        numbers[i] = strtoull(start, &at, i < LABEL_HEX_NUMBERS ? 16 : 10);
        is_valid = at != start && (*at == ' ' || *at == '\n' || *at == '\0');
    }
    return is_valid ? WALRUS_OK : service_fail(error, WALRUS_E_DAMAGED, EBADMSG, "'%s' is damaged", path);
}

enum walrus_code backup_part_read(const char *folder, struct backup_part *part, struct walrus_error *error)
{
    uint64_t backup_id = 0;
    uint64_t label[LABEL_NUMBERS] = {0};
    enum walrus_code code = read_numbers(folder, PART_ID_FILE, &backup_id, 1, error);
    if (code == WALRUS_OK)
        code = read_numbers(folder, PART_LABEL_FILE, label, LABEL_NUMBERS, error);
    *part = (struct backup_part){backup_id, label[1], label[2], UINT64_MAX};
    /* Version 0.2.2 may have updated the folder since the label was written. Its cluster and shard never change. */
    if (backup_id != 0 && label[0] == backup_id)
        part->last_group = label[3];
    return code;
}

/* ---- the contents ---- */

static enum walrus_code open_log(const char *folder, struct service **log, struct walrus_error *error)
{
    struct walrus_options options;
    walrus_options_defaults(&options);
    options.data_dir = folder;
    options.access = WALRUS_READ_ONLY;
    return service_open_local(&options, log, error);
}

/* Gives 0 if the log is not a directory. */
static enum walrus_code read_cluster_id(struct service *log, uint64_t *cluster_id, struct walrus_error *error)
{
    struct layout *layout = malloc(sizeof *layout);
    if (layout == NULL)
        return service_fail_memory(error, "read the layout of the shards");
    enum walrus_code code = layout_read(log, READ_STALE, layout, error);
    *cluster_id = code == WALRUS_OK ? layout->cluster_id : 0;
    free(layout);
    return code;
}

static int note_group(const struct walrus_group_info *group, void *context)
{
    uint64_t *last = context;
    if (group->id > *last)
        *last = group->id;
    return 0;
}

enum walrus_code backup_part_read_directory(const char *folder, struct backup_part *part, struct walrus_error *error)
{
    struct service *log = NULL;
    part->last_group = 0;
    enum walrus_code code = open_log(folder, &log, error);
    if (code == WALRUS_OK)
        code = read_cluster_id(log, &part->cluster_id, error);
    if (code == WALRUS_OK)
        code = service_group_list(log, note_group, &part->last_group, error);
    (void)service_close(log, NULL);
    return code;
}

struct search {
    uint64_t expected;
    uint64_t found; /* the shard that gave out the last id that was seen */
};

static int compare_id(struct search *search, uint64_t id)
{
    search->found = FIRST_SHARD + (id >> SHARD_ID_BITS);
    return search->found != search->expected;
}

static int compare_node(const struct walrus_node *node, void *search)
{
    return compare_id(search, node->id);
}

static int compare_group(const struct walrus_group_info *group, void *search)
{
    return group->id != 0 && compare_id(search, group->id);
}

/* An empty log that was made by hand may keep a deleted topic, whose id is among those of the first shard. */
static int compare_deleted(const struct walrus_deleted_topic *topic, void *search)
{
    return topic->id >> SHARD_ID_BITS != 0 && compare_id(search, topic->id);
}

/* Leaves `found` alone if the log has no id that tells. */
static enum walrus_code find_shard(struct service *log, struct search *search, struct walrus_error *error)
{
    uint64_t cluster_id = 0;
    /* Any shard may have a topic or a namespace with the layout's name, so only a valid layout counts. */
    enum walrus_code code = read_cluster_id(log, &cluster_id, error);
    if (cluster_id != 0) {
        search->found = DIRECTORY_SHARD;
        return WALRUS_OK;
    }
    if (search->expected == DIRECTORY_SHARD && code != WALRUS_OK)
        return code;
    if (search->expected == DIRECTORY_SHARD)
        search->found = FIRST_SHARD;
    code = service_list(log, "", compare_node, search, error);
    if (code == WALRUS_OK && search->found == search->expected)
        code = service_group_list(log, compare_group, search, error);
    if (code == WALRUS_OK && search->found == search->expected)
        code = service_deleted_list(log, compare_deleted, search, error);
    return code;
}

enum walrus_code backup_part_check(const char *folder, uint64_t shard, struct backup_part *part,
                                   struct walrus_error *error)
{
    struct service *log = NULL;
    struct search search = {shard, shard};
    enum walrus_code code = backup_part_read(folder, part, error);
    if (code == WALRUS_OK && part->cluster_id != 0)
        search.found = part->shard;
    if (code == WALRUS_OK && search.found == shard && (code = open_log(folder, &log, error)) == WALRUS_OK)
        code = find_shard(log, &search, error);
    (void)service_close(log, NULL);
    if (code != WALRUS_OK || search.found == shard)
        return code;
    return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                        "'%s' holds the part of shard %" PRIu64 ", not of shard %" PRIu64, folder, search.found, shard);
}
