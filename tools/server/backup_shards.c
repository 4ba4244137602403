#include "tools/server/backup_shards.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "service/base/parallel.h"
#include "service/core/rows.h"
#include "tools/server/backup_index.h"
#include "tools/server/backup_switch.h"

#define ATTEMPTS_MAX 3

struct copy {
    struct run *run;
    uint64_t shard;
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
    enum walrus_code code; /* of the first failure */
    struct walrus_error error;
};

/* ---- one shard ---- */

static enum walrus_code fail_run_locked(struct run *run, enum walrus_code code, const struct walrus_error *error)
{
    if (run->code == WALRUS_OK && code != WALRUS_OK) {
        run->code = code;
        run->error = *error;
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
    struct walrus_copy_progress sum = {0};
    for (const struct copy *copy = run->copies; copy < run->copies + run->count; copy++) {
        sum.total_bytes += copy->progress.total_bytes;
        sum.done_bytes += copy->progress.done_bytes;
        sum.copied_bytes += copy->progress.copied_bytes;
    }
    return run->request.progress(run->request.context, &sum, error);
}

/* Any thread may call it. It fails once the run has, so that the other threads stop. */
static enum walrus_code report_sum(struct run *run, struct walrus_error *error)
{
    struct walrus_error own;
    pthread_mutex_lock(&run->mutex);
    (void)fail_run_locked(run, report_sum_locked(run, &own), &own);
    enum walrus_code code = check_run_locked(run, error);
    pthread_mutex_unlock(&run->mutex);
    return code;
}

static enum walrus_code on_progress(void *context, const struct walrus_copy_progress *progress,
                                    struct walrus_error *error)
{
    struct copy *copy = context;
    pthread_mutex_lock(&copy->run->mutex);
    copy->progress = *progress;
    pthread_mutex_unlock(&copy->run->mutex);
    return report_sum(copy->run, error);
}

static void prepare_shard(void *argument)
{
    struct copy *copy = argument;
    struct run *run = copy->run;
    char folder[PATH_MAX];
    struct walrus_error cause = {0};
    struct walrus_error error;
    const struct service_backup request = {.destination = folder,
                                           .flags = run->request.flags,
                                           .prepared_id = &run->index.point_ids[copy->shard],
                                           .report = &copy->report,
                                           .progress = on_progress,
                                           .context = copy,
                                           .request = ask_shard};
    enum walrus_code code = backup_shard_folder(run->request.destination, copy->shard, folder, &cause);
    if (code == WALRUS_OK)
        code = service_backup(run->log, &request, &cause);
    if (code == WALRUS_OK) {
        copy->warning = cause;
        return;
    }
    (void)service_fail(&error, code, cause.system_errno, "shard %" PRIu64 ": %s", copy->shard, cause.message);
    pthread_mutex_lock(&run->mutex);
    (void)fail_run_locked(run, code, &error);
    pthread_mutex_unlock(&run->mutex);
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

/* A failure costs only space, until the next run. */
static void discard_prepared(const struct run *run)
{
    for (uint64_t shard = 0; shard <= SHARDS_MAX; shard++) {
        char folder[PATH_MAX];
        if (run->index.point_ids[shard] != 0 &&
            backup_shard_folder(run->request.destination, shard, folder, NULL) == WALRUS_OK)
            (void)walrus_backup_discard(folder, NULL);
    }
}

static enum walrus_code on_verified(void *run, const struct walrus_copy_progress *progress, struct walrus_error *error)
{
    (void)progress;
    return report_sum(run, error);
}

static enum walrus_code copy_all(struct run *run, struct walrus_error *error)
{
    const struct walrus_backup whole = {
        .copy = {.destination = run->request.destination, .progress = on_verified, .context = run},
        .flags = run->request.flags};
    struct walrus_backup_report sum = {0};
    parallel_run(&(struct parallel_calls){
        .items = run->copies, .item_bytes = sizeof *run->copies, .count = run->count, .call = prepare_shard});
    if (check_run_locked(run, error) != WALRUS_OK) {
        discard_prepared(run);
        return run->code;
    }
    /* This step commits the backup. Even a write that fails may be visible, so nothing is discarded from here on. */
    enum walrus_code code = backup_index_write(run->request.destination, &run->index, error);
    if (code == WALRUS_OK)
        code = backup_switch(&whole, &run->index, &sum.verified_entries, error);
    for (const struct copy *copy = run->copies; copy < run->copies + run->count; copy++)
        sum.repaired_bytes += copy->report.repaired_bytes;
    if (code == WALRUS_OK && run->request.report != NULL)
        *run->request.report = sum;
    return code;
}

/* A new copy would discard what an interrupted run has committed. A backup that is beyond help needs that new copy. */
static enum walrus_code finish_previous(const char *destination, struct walrus_error *error)
{
    struct backup_index index;
    enum walrus_code code = backup_index_read(destination, &index, error);
    if (code == WALRUS_OK && !index.is_finished)
        code = backup_switch(&(struct walrus_backup){.copy.destination = destination}, &index, NULL, error);
    json_decref(index.revoked);
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DAMAGED ? WALRUS_OK : code;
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
    *run = (struct run){log, *request, .mutex = PTHREAD_MUTEX_INITIALIZER};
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
    for (unsigned attempts = 1; (code = finish_previous(request->destination, error)) == WALRUS_OK; attempts++) {
        code = attempt(log, request, error);
        if (code != WALRUS_E_IO || error->system_errno != ESTALE || attempts == ATTEMPTS_MAX)
            break;
        cli_note(cli, "%s; the backup begins again", error->message);
    }
    close(lock_fd);
    return code;
}
