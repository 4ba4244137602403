#include "service/core/backup.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "service/core/backend.h"
#include "service/core/points.h"

#define BEGIN_REQUEST "backup.begin"
#define CONFIRM_REQUEST "backup.confirm"

static void release(void *held)
{
    held_point_release(held);
}

static enum walrus_code reply_manifest(const struct held_point *held, struct service_reply *reply,
                                       struct walrus_error *error)
{
    struct walrus_slice manifest = held_point_manifest(held);
    reply->data = malloc(manifest.length);
    if (reply->data == NULL)
        return service_fail_memory(error, "begin a backup");
    memcpy(reply->data, manifest.data, manifest.length);
    reply->length = manifest.length;
    return WALRUS_OK;
}

static enum walrus_code begin(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                              struct walrus_error *error)
{
    struct service *service = context;
    struct held_point *held = NULL;
    (void)argument;
    held_point_release(reply->held);
    enum walrus_code code = service_barrier(service, BARRIER_NAMES, error);
    points_use_log(service->points);
    if (code == WALRUS_OK) {
        service_pause(service);
        code = points_hold(service->points, service->log, &held, error);
        service_resume(service);
    }
    /* The copy must not have entries that a power cut could still take from the source. */
    if (code == WALRUS_OK)
        code = walrus_sync(service->log, error);
    if (code == WALRUS_OK)
        code = reply_manifest(held, reply, error);
    points_leave_log(service->points);
    reply->held = held;
    return code;
}

static enum walrus_code confirm(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                struct walrus_error *error)
{
    (void)argument;
    (void)context;
    if (reply->held == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "no backup was begun on this connection");
    return held_point_check(reply->held, error);
}

enum walrus_code service_offer_backup(struct service *service, struct walrus_error *error)
{
    struct service_offer offer = {.name = BEGIN_REQUEST, .handle = begin, .context = service, .release = release};
    enum walrus_code code = service_offer(service, &offer, error);
    offer.name = CONFIRM_REQUEST;
    offer.handle = confirm;
    return code == WALRUS_OK ? service_offer(service, &offer, error) : code;
}

struct run {
    struct service *service;
    const struct service_backup *backup;
};

/* If the daemon has exited, its hold has ended, and the bytes that were read may have been freed. */
static enum walrus_code on_progress(void *context, const struct walrus_copy_progress *progress,
                                    struct walrus_error *error)
{
    const struct run *run = context;
    struct service_reply reply = {0};
    enum walrus_code code =
        run->backup->progress != NULL ? run->backup->progress(run->backup->context, progress, error) : WALRUS_OK;
    if (code == WALRUS_OK && progress->complete)
        code = service_request(run->service, CONFIRM_REQUEST, NULL, &reply, error);
    free(reply.data);
    return code;
}

enum walrus_code service_backup(struct service *service, const struct service_backup *backup,
                                struct walrus_error *error)
{
    struct run run = {.service = service, .backup = backup};
    struct walrus_copy copy = {.destination = backup->destination, .progress = on_progress, .context = &run};
    struct service_reply manifest = {0};
    /* A daemon has made the offer already, and a remote service ignores this one. */
    (void)service_offer_backup(service, NULL);
    enum walrus_code code = walrus_point_source_open(backup->data_dir, backup->instance_key, &copy.source, error);
    if (code == WALRUS_OK)
        code = service_request(service, BEGIN_REQUEST, NULL, &manifest, error);
    copy.manifest = (struct walrus_slice){manifest.data, manifest.length};
    if (code == WALRUS_OK)
        code = walrus_point_copy(&copy, error);
    walrus_point_source_close(&copy.source);
    free(manifest.data);
    return code;
}
