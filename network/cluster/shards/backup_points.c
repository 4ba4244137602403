#include "network/cluster/shards/backup_points.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "service/core/backend.h"
#include "service/core/backup.h"

struct taken {
    struct held_point *point;
    uint64_t mutation_count; /* read before the point, so it may be too low but never too high */
};

static void release(void *held)
{
    struct taken *taken = held;
    if (taken != NULL)
        held_point_release(taken->point);
    free(taken);
}

static enum walrus_code await_current(struct replica *replica, struct walrus_error *error)
{
    return service_barrier(replica->service, BARRIER_STRICT, error);
}

static enum walrus_code on_probe(const struct walrus_slice *argument, struct service_reply *reply, void *shard,
                                 struct walrus_error *error)
{
    (void)argument, (void)reply;
    return await_current(shard, error);
}

static enum walrus_code on_hold(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                struct walrus_error *error)
{
    const struct replica *replica = context;
    (void)reply;
    if (argument->length != sizeof(uint64_t))
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "the time of a hold is malformed");
    return replicated_command(replica->service, COMMAND_HOLD, argument->data, argument->length, error);
}

/* The point has only committed changes, so it needs no sync. */
static enum walrus_code capture(struct replica *replica, struct taken *taken, struct service_reply *reply,
                                struct walrus_error *error)
{
    struct service *service = replica->service;
    if (service->log == NULL)
        return service_fail(error, WALRUS_E_IO, EIO, "this node is repairing its copy");
    taken->mutation_count = replica->machine.mutation_count;
    service_pause(service);
    enum walrus_code code = points_hold_with_source(service->points, service->log, &taken->point, error);
    service_resume(service);
    if (code != WALRUS_OK)
        return code;
    struct walrus_slice manifest = held_point_manifest(taken->point);
    reply->data = malloc(manifest.length);
    if (reply->data == NULL)
        return service_fail_memory(error, "begin a backup");
    memcpy(reply->data, manifest.data, manifest.length);
    reply->length = manifest.length;
    return WALRUS_OK;
}

static enum walrus_code on_take(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                struct walrus_error *error)
{
    struct replica *replica = context;
    (void)argument;
    release(reply->held);
    reply->held = calloc(1, sizeof(struct taken));
    if (reply->held == NULL)
        return service_fail_memory(error, "hold a point");
    enum walrus_code code = await_current(replica, error);
    points_use_log(replica->service->points);
    if (code == WALRUS_OK)
        code = capture(replica, reply->held, reply, error);
    points_leave_log(replica->service->points);
    return code;
}

static struct held_point *point_of(const struct service_reply *reply)
{
    return reply->held != NULL ? ((const struct taken *)reply->held)->point : NULL;
}

static enum walrus_code on_confirm(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                   struct walrus_error *error)
{
    (void)argument, (void)context;
    return point_of(reply) != NULL
               ? held_point_check(point_of(reply), error)
               : service_fail(error, WALRUS_E_DELETED, ESTALE, "the connection to its node was lost");
}

static enum walrus_code on_compare(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                   struct walrus_error *error)
{
    struct replica *replica = context;
    enum walrus_code code = await_current(replica, error);
    if (code == WALRUS_OK && (on_confirm(argument, reply, replica, error) != WALRUS_OK ||
                              ((const struct taken *)reply->held)->mutation_count != replica->machine.mutation_count))
        return service_fail(error, WALRUS_E_BUSY, EBUSY, "it has changed since its point");
    return code;
}

static enum walrus_code on_read(const struct walrus_slice *argument, struct service_reply *reply, void *shard,
                                struct walrus_error *error)
{
    return backup_answer_range(((struct replica *)shard)->service, point_of(reply), argument, false, reply, error);
}

static enum walrus_code on_checksum(const struct walrus_slice *argument, struct service_reply *reply, void *shard,
                                    struct walrus_error *error)
{
    return backup_answer_range(((struct replica *)shard)->service, point_of(reply), argument, true, reply, error);
}

enum walrus_code backup_points_offer(struct replica *replica, struct walrus_error *error)
{
    static const struct service_offer offers[] = {
        {POINT_PROBE_REQUEST, .handle = on_probe},      {POINT_HOLD_REQUEST, .handle = on_hold},
        {POINT_TAKE_REQUEST, .handle = on_take},        {POINT_COMPARE_REQUEST, .handle = on_compare},
        {POINT_CONFIRM_REQUEST, .handle = on_confirm},  {POINT_READ_REQUEST, .handle = on_read},
        {POINT_CHECKSUM_REQUEST, .handle = on_checksum}};
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < sizeof offers / sizeof *offers; i++) {
        struct service_offer offer = offers[i];
        offer.context = replica;
        offer.release = release;
        if (service_find_offer(replica->service, offer.name) == NULL)
            code = service_offer(replica->service, &offer, error);
    }
    return code;
}

/* ---- after a restore ---- */

static enum walrus_code revoke_name(struct replica *directory, const char *name, struct walrus_error *error)
{
    struct buffer command = {0};
    if (sessions_is_revoked(&directory->machine.clients, name))
        return WALRUS_OK;
    session_command_encode(&(struct session_command){SESSION_REVOKE, .text = name}, &command);
    enum walrus_code code =
        command.failed ? service_fail_memory(error, "revoke a credential")
                       : replicated_command(directory->service, COMMAND_CLIENTS, command.bytes, command.length, error);
    buffer_free(&command);
    return code;
}

enum walrus_code backup_points_revoke_again(struct replica *directory, const char *dir, struct walrus_error *error)
{
    char path[PATH_MAX];
    char *line = NULL;
    size_t size = 0;
    enum walrus_code code = WALRUS_OK;
    (void)snprintf(path, sizeof path, "%s/" BACKUP_REVOKED_FILE, dir);
    FILE *names = fopen(path, "re");
    if (names == NULL)
        return errno == ENOENT ? WALRUS_OK
                               : service_fail(error, WALRUS_E_IO, errno, "cannot read '%s': %s", path, strerror(errno));
    while (code == WALRUS_OK && getline(&line, &size, names) > 0) {
        line[strcspn(line, "\n")] = '\0';
        code = revoke_name(directory, line, error);
    }
    if (code == WALRUS_OK && ferror(names))
        code = service_fail(error, WALRUS_E_IO, EIO, "cannot read '%s'", path);
    free(line);
    (void)fclose(names);
    if (code == WALRUS_OK)
        (void)unlink(path); /* a repeat would change nothing */
    return code;
}
