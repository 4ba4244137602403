#include "tools/server/backup_shards.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "service/core/rows.h"
#include "tools/server/backup_index.h"

#define ATTEMPTS_MAX 3

struct copy {
    struct run *run;
    uint64_t shard;
    pthread_t thread;
    struct walrus_copy_progress progress;
    struct walrus_backup_report report;
    struct walrus_error warning;
};

struct run {
    struct service *log;
    struct service_backup request;
    struct backup_index index;
    unsigned count;
    struct copy copies[SHARDS_MAX + 1];
    pthread_mutex_t mutex; /* guards the rest, the copies' progress, and the use of `log` */
    pthread_cond_t changed;
    unsigned fetched_count;
    enum walrus_code code; /* of the first failure */
    struct walrus_error error;
};

/* ---- one shard ---- */

static enum walrus_code fail_run_locked(struct run *run, enum walrus_code code, const struct walrus_error *error)
{
    if (run->code == WALRUS_OK && code != WALRUS_OK) {
        run->code = code;
        run->error = *error;
        pthread_cond_broadcast(&run->changed);
    }
    return run->code;
}

static enum walrus_code check_run_locked(const struct run *run, struct walrus_error *error)
{
    if (run->code != WALRUS_OK && error != NULL)
        *error = run->error;
    return run->code;
}

static enum walrus_code ask_shard(void *context, const char *name, const struct walrus_slice *argument,
                                  struct service_reply *reply, struct walrus_error *error)
{
    const struct copy *copy = context;
    struct run *run = copy->run;
    struct buffer whole = {0};
    wire_put_number(&whole, copy->shard);
    row_put_text(&whole, name);
    if (argument != NULL)
        buffer_append(&whole, argument->data, argument->length);
    pthread_mutex_lock(&run->mutex);
    enum walrus_code code = whole.failed ? service_fail_memory(error, "copy a shard") : check_run_locked(run, error);
    if (code == WALRUS_OK)
        code = service_request(run->log, BACKUP_SHARD_REQUEST, &(struct walrus_slice){whole.bytes, whole.length}, reply,
                               error);
    pthread_mutex_unlock(&run->mutex);
    buffer_free(&whole);
    return code;
}

static enum walrus_code report_sum_locked(const struct run *run, struct walrus_error *error)
{
    struct walrus_copy_progress sum = {.complete = run->fetched_count == run->count};
    for (const struct copy *copy = run->copies; copy < run->copies + run->count; copy++) {
        sum.total_bytes += copy->progress.total_bytes;
        sum.done_bytes += copy->progress.done_bytes;
        sum.copied_bytes += copy->progress.copied_bytes;
    }
    return run->request.progress(run->request.context, &sum, error);
}

static enum walrus_code on_progress(void *context, const struct walrus_copy_progress *progress,
                                    struct walrus_error *error)
{
    struct copy *copy = context;
    struct run *run = copy->run;
    struct walrus_error own;
    pthread_mutex_lock(&run->mutex);
    copy->progress = *progress;
    run->fetched_count += progress->complete;
    if (fail_run_locked(run, report_sum_locked(run, &own), &own) == WALRUS_OK && run->fetched_count == run->count) {
        (void)fail_run_locked(run, backup_index_write(run->request.destination, &run->index, &own), &own);
        pthread_cond_broadcast(&run->changed);
    }
    while (progress->complete && run->code == WALRUS_OK && run->fetched_count < run->count)
        pthread_cond_wait(&run->changed, &run->mutex);
    enum walrus_code code = check_run_locked(run, error);
    pthread_mutex_unlock(&run->mutex);
    return code;
}

static void *copy_shard(void *argument)
{
    struct copy *copy = argument;
    struct run *run = copy->run;
    char folder[PATH_MAX];
    struct walrus_error cause = {0};
    struct walrus_error error;
    const struct service_backup request = {.destination = folder,
                                           .flags = run->request.flags,
                                           .is_plain = run->request.is_plain,
                                           .report = &copy->report,
                                           .progress = on_progress,
                                           .context = copy,
                                           .request = ask_shard};
    enum walrus_code code = backup_shard_folder(run->request.destination, copy->shard, folder, &cause);
    if (code == WALRUS_OK)
        code = service_backup(run->log, &request, &cause);
    if (code == WALRUS_OK) {
        copy->warning = cause;
        return NULL;
    }
    (void)service_fail(&error, code, cause.system_errno, "shard %" PRIu64 ": %s", copy->shard, cause.message);
    pthread_mutex_lock(&run->mutex);
    (void)fail_run_locked(run, code, &error);
    pthread_mutex_unlock(&run->mutex);
    return NULL;
}

/* ---- all shards ---- */

static enum walrus_code request_consistent_snapshot(struct run *run, struct walrus_error *error)
{
    struct service_reply reply = {0};
    uint64_t id = 0;
    if (getrandom(&id, sizeof id, 0) != (ssize_t)sizeof id)
        return service_fail(error, WALRUS_E_IO, EIO, "the system gives no random bytes");
    (void)snprintf(run->index.id, sizeof run->index.id, "%016" PRIx64, id);
    enum walrus_code code = service_request(run->log, BACKUP_CUT_REQUEST, NULL, &reply, error);
    if (code != WALRUS_OK)
        return code;
    struct wire_reader from = {.at = reply.data, .left = reply.length};
    run->count = (unsigned)row_get_bounded(&from, SHARDS_MAX + 1);
    for (unsigned i = 0; i < run->count && !from.failed; i++) {
        run->copies[i] = (struct copy){run, row_get_bounded(&from, SHARDS_MAX)};
        run->index.has_shard[from.failed ? DIRECTORY_SHARD : run->copies[i].shard] = true;
    }
    run->index.revoked = json_array();
    while (code == WALRUS_OK && from.left > 0 && !from.failed) {
        if (json_array_append_new(run->index.revoked, json_string(row_get_text(&from))) != 0)
            code = service_fail_memory(error, "list the revoked credentials");
    }
    free(reply.data);
    return from.failed || run->count == 0
               ? service_fail(error, WALRUS_E_IO, EPROTO, "the reply to " BACKUP_CUT_REQUEST " is malformed")
               : code;
}

static enum walrus_code check_no_shard_is_lost(const struct run *run, struct walrus_error *error)
{
    for (uint64_t shard = 0; shard <= SHARDS_MAX; shard++) {
        char folder[PATH_MAX];
        if (!run->index.has_shard[shard] &&
            backup_shard_folder(run->request.destination, shard, folder, NULL) == WALRUS_OK &&
            access(folder, F_OK) == 0)
            return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                                "it has shard %" PRIu64 ", which the cluster lacks; choose a new directory", shard);
    }
    return WALRUS_OK;
}

static enum walrus_code stamp_all(const struct run *run, struct walrus_error *error)
{
    char folder[PATH_MAX];
    struct backup_part part = {.backup_id = backup_index_id(&run->index)};
    enum walrus_code code = backup_shard_folder(run->request.destination, DIRECTORY_SHARD, folder, error);
    if (code == WALRUS_OK)
        code = backup_part_read_directory(folder, &part, error);
    for (unsigned i = 0; code == WALRUS_OK && i < run->count; i++) {
        part.shard = run->copies[i].shard;
        code = backup_shard_folder(run->request.destination, part.shard, folder, error);
        if (code == WALRUS_OK)
            code = backup_stamp(folder, &part, error);
    }
    return code;
}

static enum walrus_code copy_all(struct run *run, struct walrus_error *error)
{
    struct walrus_backup_report sum = {0};
    unsigned started = 0;
    int cause = 0;
    while (started < run->count &&
           (cause = pthread_create(&run->copies[started].thread, NULL, copy_shard, &run->copies[started])) == 0)
        started++;
    if (cause != 0) {
        pthread_mutex_lock(&run->mutex);
        (void)fail_run_locked(
            run, service_fail(error, WALRUS_E_NO_MEMORY, cause, "cannot start a thread: %s", strerror(cause)), error);
        pthread_mutex_unlock(&run->mutex);
    }
    for (struct copy *copy = run->copies; copy < run->copies + started; copy++) {
        pthread_join(copy->thread, NULL);
        sum.verified_entries += copy->report.verified_entries;
        sum.repaired_bytes += copy->report.repaired_bytes;
    }
    if (check_run_locked(run, error) != WALRUS_OK)
        return run->code;
    if (run->request.report != NULL)
        *run->request.report = sum;
    run->index.is_finished = true;
    enum walrus_code code = stamp_all(run, error);
    return code == WALRUS_OK ? backup_index_write(run->request.destination, &run->index, error) : code;
}

/* See WALRUS_BACKUP_WARN. */
static void pass_first_warning(const struct run *run, struct walrus_error *error)
{
    *error = (struct walrus_error){0};
    for (const struct copy *copy = run->copies; copy < run->copies + run->count; copy++) {
        if (copy->warning.message[0] == '\0')
            continue;
        (void)service_fail(error, copy->warning.code, 0, "shard %" PRIu64 ": %s", copy->shard, copy->warning.message);
        return;
    }
}

static enum walrus_code attempt(struct service *log, const struct service_backup *request, struct walrus_error *error)
{
    struct walrus_log_info info;
    struct run *run = malloc(sizeof *run);
    if (run == NULL)
        return service_fail_memory(error, "begin a backup");
    *run = (struct run){log, *request, .mutex = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
    enum walrus_code code = request_consistent_snapshot(run, error);
    if (code == WALRUS_OK && service_log_info(log, &info, NULL) == WALRUS_OK && info.recovered_damages > 0)
        run->request.flags |= WALRUS_BACKUP_SUSPECT;
    if (code == WALRUS_OK)
        code = check_no_shard_is_lost(run, error);
    if (code == WALRUS_OK)
        code = copy_all(run, error);
    if (code == WALRUS_OK)
        pass_first_warning(run, error);
    json_decref(run->index.revoked);
    free(run);
    return code;
}

enum walrus_code backup_shards(const struct cli *cli, struct service *log, const struct service_backup *request,
                               struct walrus_error *error)
{
    static const char *const own_names[] = {"shard-[0-9]*", BACKUP_INDEX_NAME, BACKUP_INDEX_NAME ".new", NULL};
    int lock_fd = -1;
    enum walrus_code code = backup_claim_folder(request->destination, own_names, &lock_fd, error);
    if (code != WALRUS_OK)
        return code;
    for (unsigned attempts = 1; (code = attempt(log, request, error)) == WALRUS_E_IO && error->system_errno == ESTALE &&
                                attempts < ATTEMPTS_MAX;
         attempts++)
        cli_note(cli, "%s; the backup begins again", error->message);
    close(lock_fd);
    return code;
}
