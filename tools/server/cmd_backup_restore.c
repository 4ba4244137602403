/*
 * walrus cluster restore - puts shards of a backup into a new data directory.
 *
 * The copies are made in a folder that no node looks at, and get their names only when all are complete.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <fcntl.h>
#include <unistd.h>

#include "service/core/backup.h"
#include "service/core/local.h"
#include "tools/cli/output.h"
#include "tools/cli/progress.h"
#include "tools/server/backup_index.h"
#include "tools/server/backup_switch.h"
#include "tools/server/commands.h"

#define STAGING ".restoring"

struct restore {
    const char *backup;
    const char *dir;
    bool chooses;
    bool is_chosen[SHARDS_MAX + 1];
    bool verifies;
    struct backup_index index;
    struct backup_part parts[SHARDS_MAX + 1];
    struct progress shown;
    uint64_t bytes;       /* of the shards that are complete */
    uint64_t shard_bytes; /* of the one that is being copied */
};

enum { KEY_SHARDS = CLI_KEY_PRIVATE, KEY_VERIFY };

static bool parse_shards(const char *list, bool is_chosen[SHARDS_MAX + 1])
{
    for (char *end = NULL;; list = end + 1) {
        if (*list < '0' || *list > '9')
            return false;
        unsigned long first = strtoul(list, &end, 10);
        unsigned long last = end[0] == '-' && end[1] >= '0' && end[1] <= '9' ? strtoul(end + 1, &end, 10) : first;
        if (first > last || last > SHARDS_MAX)
            return false;
        while (first <= last)
            is_chosen[first++] = true;
        if (*end != ',')
            return *end == '\0';
    }
}

/* NOLINTNEXTLINE(readability-non-const-parameter): argp defines the signature */
static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct restore *restore = state->input;
    if (key != KEY_SHARDS && key != KEY_VERIFY)
        return ARGP_ERR_UNKNOWN;
    restore->verifies |= key == KEY_VERIFY;
    restore->chooses |= key == KEY_SHARDS;
    if (key == KEY_SHARDS && !parse_shards(argument, restore->is_chosen))
        argp_error(state, "invalid --shards '%s'; give numbers up to %d, such as 0,1,5-8", argument, SHARDS_MAX);
    return 0;
}

/* ---- the backup ---- */

static enum walrus_code check_shard(struct restore *restore, uint64_t shard, struct walrus_error *error)
{
    char folder[PATH_MAX];
    bool is_chosen = restore->is_chosen[shard];
    if (!restore->index.has_shard[shard])
        return !is_chosen ? WALRUS_OK
                          : service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "the backup has no shard %" PRIu64, shard);
    enum walrus_code code = backup_shard_folder(restore->backup, shard, folder, error);
    if (code != WALRUS_OK)
        return code;
    /* A machine needs only the folders that it restores. */
    if (access(folder, F_OK) != 0)
        return is_chosen ? backup_fail_system(error, "read", folder) : WALRUS_OK;
    struct backup_part *part = &restore->parts[shard];
    code = is_chosen ? backup_part_check(folder, shard, part, error) : backup_part_read(folder, part, error);
    if (code == WALRUS_OK && part->backup_id != backup_index_id(&restore->index))
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "'%s' is from another backup than " BACKUP_INDEX_NAME ", so the shards do not fit together",
                            folder);
    return code;
}

/* Version 0.2.2 wrote only the backup's id. The directory's folder tells the rest, if this machine has it. */
static void complete_labels(struct restore *restore)
{
    char folder[PATH_MAX];
    struct backup_part whole = restore->parts[DIRECTORY_SHARD];
    if (whole.backup_id == 0 || whole.last_group != UINT64_MAX ||
        backup_shard_folder(restore->backup, DIRECTORY_SHARD, folder, NULL) != WALRUS_OK ||
        backup_part_read_directory(folder, &whole, NULL) != WALRUS_OK || whole.cluster_id == 0)
        return;
    for (whole.shard = 0; whole.shard <= SHARDS_MAX; whole.shard++)
        restore->parts[whole.shard] = whole;
}

/* Restores share the lock of the backup. One that must first finish an interrupted backup takes the lock alone. */
static enum walrus_code lock_and_read_index(struct restore *restore, int backup_fd, int lock,
                                            struct walrus_error *error)
{
    if (flock(backup_fd, lock | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return service_fail(error, WALRUS_E_BUSY, EBUSY,
                            lock == LOCK_SH ? "a backup to it is running" : "another command is using it");
    json_decref(restore->index.revoked);
    enum walrus_code code = backup_index_read(restore->backup, &restore->index, error);
    if (code == WALRUS_E_NOT_FOUND)
        return service_fail(
            error, code, ENOENT,
            "it is no finished backup of a cluster with shards; restore an ordinary one with 'walrus -D "
            "BACKUP backup DIR'");
    return code;
}

static enum walrus_code finish_backup(struct restore *restore, int backup_fd, struct walrus_error *error)
{
    struct walrus_error cause;
    enum walrus_code code = lock_and_read_index(restore, backup_fd, LOCK_EX, error);
    if (code != WALRUS_OK || restore->index.is_finished)
        return code;
    code = backup_switch(&(struct walrus_backup){.copy.destination = restore->backup}, &restore->index, NULL, &cause);
    (void)flock(backup_fd, LOCK_SH | LOCK_NB);
    if (code == WALRUS_OK)
        return code;
    if (code == WALRUS_E_NOT_FOUND)
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "the last backup to it is unfinished, so its shards may be of different moments; run that "
                            "backup again, or use another one");
    return service_fail(error, code, cause.system_errno,
                        "the last backup to it was interrupted, and finishing it needs write access: %s",
                        cause.message);
}

static enum walrus_code check_backup(struct restore *restore, int backup_fd, struct walrus_error *error)
{
    enum walrus_code code = lock_and_read_index(restore, backup_fd, LOCK_SH, error);
    if (code == WALRUS_OK && !restore->index.is_finished)
        code = finish_backup(restore, backup_fd, error);
    for (uint64_t shard = 0; code == WALRUS_OK && shard <= SHARDS_MAX; shard++) {
        restore->is_chosen[shard] |= !restore->chooses && restore->index.has_shard[shard];
        code = check_shard(restore, shard, error);
    }
    if (code == WALRUS_OK)
        complete_labels(restore);
    return code;
}

/* ---- the data directory ---- */

static enum walrus_code on_progress(void *context, const struct walrus_copy_progress *progress,
                                    struct walrus_error *error)
{
    struct restore *restore = context;
    restore->shard_bytes = progress->total_bytes;
    progress_update(&restore->shown, restore->bytes + progress->done_bytes);
    return cli_stop_signal() == 0 ? WALRUS_OK : service_fail(error, WALRUS_E_IO, EINTR, "interrupted");
}

static void name_replica(const struct restore *restore, const char *within, uint64_t shard, const char *below,
                         char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s%s/.shard-%" PRIu64 "%s", restore->dir, within, shard, below);
}

static enum walrus_code make_folder(const char *path, struct walrus_error *error)
{
    return mkdir(path, 0700) == 0 || errno == EEXIST ? WALRUS_OK : backup_fail_system(error, "create", path);
}

static enum walrus_code copy_shard(struct restore *restore, uint64_t shard, struct walrus_error *error)
{
    char from[PATH_MAX];
    char to[PATH_MAX];
    struct walrus_options options;
    struct service *log = NULL;
    struct walrus_error cause;
    const struct service_backup request = {.data_dir = from,
                                           .destination = to,
                                           .flags = restore->verifies ? WALRUS_BACKUP_VERIFY : 0,
                                           .progress = on_progress,
                                           .context = restore};
    walrus_options_defaults(&options);
    options.data_dir = from;
    options.access = WALRUS_READ_ONLY;
    name_replica(restore, "/" STAGING, shard, "", to);
    enum walrus_code code = make_folder(to, &cause);
    name_replica(restore, "/" STAGING, shard, "/log", to);
    if (code == WALRUS_OK)
        code = backup_shard_folder(restore->backup, shard, from, &cause);
    if (code == WALRUS_OK)
        code = service_open_local(&options, &log, &cause);
    if (code == WALRUS_OK)
        code = service_backup(log, &request, &cause);
    if (code == WALRUS_OK)
        code = backup_stamp(to, &restore->parts[shard], &cause);
    (void)service_close(log, NULL);
    restore->bytes += restore->shard_bytes;
    name_replica(restore, "/" STAGING, shard, "", to);
    return code == WALRUS_OK
               ? backup_sync_folder(to, error)
               : service_fail(error, code, cause.system_errno, "shard %" PRIu64 ": %s", shard, cause.message);
}

static enum walrus_code write_revoked(const struct restore *restore, struct walrus_error *error)
{
    const json_t *revoked = restore->index.revoked;
    struct buffer lines = {0};
    if (!restore->is_chosen[DIRECTORY_SHARD] || json_array_size(revoked) == 0)
        return WALRUS_OK;
    for (size_t i = 0; i < json_array_size(revoked); i++)
        buffer_printf(&lines, "%s\n", json_string_value(json_array_get(revoked, i)));
    buffer_append(&lines, "", 1);
    enum walrus_code code = lines.failed ? service_fail_memory(error, "list the revoked credentials")
                                         : backup_write_file(restore->dir, BACKUP_REVOKED_FILE, lines.chars, error);
    buffer_free(&lines);
    return code;
}

/* The directory comes last, because a node that has it founds a cluster. */
static enum walrus_code publish(const struct restore *restore, struct walrus_error *error)
{
    char from[PATH_MAX];
    char to[PATH_MAX];
    for (uint64_t shard = SHARDS_MAX + 1; shard-- > 0;) {
        name_replica(restore, "/" STAGING, shard, "", from);
        name_replica(restore, "", shard, "", to);
        if (restore->is_chosen[shard] && rename(from, to) != 0)
            return backup_fail_system(error, "create", to);
    }
    return backup_sync_folder(restore->dir, error);
}

static enum walrus_code fill(struct restore *restore, struct walrus_error *error)
{
    char staging[PATH_MAX];
    (void)snprintf(staging, sizeof staging, "%s/" STAGING, restore->dir);
    /* The mark keeps a node from creating an empty log beside an unfinished restore. */
    enum walrus_code code = backup_write_file(restore->dir, SHARDED_MARKER, "", error);
    if (code == WALRUS_OK)
        code = make_folder(staging, error);
    for (uint64_t shard = 0; code == WALRUS_OK && shard <= SHARDS_MAX; shard++)
        code = restore->is_chosen[shard] ? copy_shard(restore, shard, error) : WALRUS_OK;
    if (code == WALRUS_OK)
        code = write_revoked(restore, error);
    if (code == WALRUS_OK)
        code = publish(restore, error);
    if (code == WALRUS_OK)
        (void)rmdir(staging); /* it stays if an interrupted run had chosen other shards */
    return code;
}

static enum walrus_code restore_shards(struct restore *restore, struct walrus_error *error)
{
    static const char *const leftovers[] = {STAGING, SHARDED_MARKER "*", BACKUP_REVOKED_FILE "*", NULL};
    int lock_fd = -1;
    int backup_fd = open(restore->backup, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (backup_fd < 0)
        return backup_fail_system(error, "read", restore->backup);
    enum walrus_code code = check_backup(restore, backup_fd, error);
    if (code == WALRUS_OK)
        code = backup_claim_folder(restore->dir, leftovers, &lock_fd, error);
    if (code == WALRUS_OK) {
        code = fill(restore, error);
        close(lock_fd);
    }
    close(backup_fd);
    return code;
}

/* ---- the command ---- */

static void report(const struct cli *cli, const struct restore *restore)
{
    char bytes[NUMBER_TEXT_MAX];
    json_t *restored = json_array();
    json_t *others = json_array();
    for (json_int_t shard = 0; shard <= SHARDS_MAX; shard++) {
        if (restore->index.has_shard[shard])
            (void)json_array_append_new(restore->is_chosen[shard] ? restored : others, json_integer(shard));
    }
    if (cli->json) {
        out_json(&std_out, json_pack("{s:o, s:o, s:o, s:o}", "destination", json_name(restore->dir), "shards", restored,
                                     "other_shards", others, "bytes", json_u64(restore->bytes)));
        return;
    }
    out_printf(&std_out, "%s: restored %zu of %zu folders, with %s bytes\n", restore->dir, json_array_size(restored),
               json_array_size(restored) + json_array_size(others), bytes_text((double)restore->bytes, bytes));
    out_printf(&std_out, "%s\n",
               restore->is_chosen[DIRECTORY_SHARD]
                   ? "start this node first, without --join; then let the others join it"
                   : "start this node with --join, once the node with shard 0 is running");
    json_decref(restored);
    json_decref(others);
}

static int run_restore(struct cli *cli, int argc, char **argv)
{
    struct restore restore = {0};
    struct walrus_options options;
    struct walrus_error error;
    cli_parse(cli, argc, argv, &restore);
    int status = cli_options(cli, &options);
    if (status != CLI_OK)
        return status;
    if (options.instance_key != NULL)
        return cli_error(cli, CLI_USAGE, "a cluster node has no instance key; leave out -k");
    if (strlen(options.data_dir) > PATH_MAX / 2)
        return cli_error(cli, CLI_USAGE, "the path of the data directory is too long");
    restore.backup = cli->arguments[0];
    restore.dir = options.data_dir;
    cli_catch_signals();
    progress_begin(&restore.shown, "restore", true, 0);
    enum walrus_code code = restore_shards(&restore, &error);
    progress_end(&restore.shown);
    if (code == WALRUS_OK)
        report(cli, &restore);
    else
        status = cli_error(cli, cli_exit_code(code), "cannot restore '%s': %s", restore.backup, error.message);
    json_decref(restore.index.revoked);
    return status;
}

const struct command cmd_cluster_restore = {
    .name = "cluster restore",
    .summary = "put shards of a backup into a new data directory",
    .arguments = "BACKUP",
    .arguments_min = 1,
    .arguments_max = 1,
    .options =
        (const struct argp_option[]){
            {"shards", KEY_SHARDS, "LIST", 0, "restore only these shards, such as 0,1,5-8 (default: all)", 0},
            {"verify", KEY_VERIFY, NULL, 0, "check every entry of the backup and of the copy", 0},
            {0}},
    .parse = parse,
    .doc = "Copies shards of BACKUP, which `walrus backup` has made of a cluster with shards, into the empty data "
           "directory of a new node. Give each shard to exactly one node, all from the same backup. Shard 0 is the "
           "directory: start its node first, and the others with --join. The cluster then adds the other copies. A "
           "running cluster that has lost a shard takes it from any of its backups.\v"
           "Exit code 65: the backup is unfinished, mixed or damaged, or a folder holds another shard.\n"
           "--json: one object: destination, shards, other_shards, bytes.",
    .run = run_restore,
};
