#include "network/cluster/shards/backup_cut.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/parallel.h"
#include "service/base/say.h"
#include "service/core/backup.h"
#include "service/core/rows.h"
#include "network/cluster/shards/backup_points.h"
#include "network/cluster/shards/node_calls.h"

#define HOLD_MAX_MS 3000
#define ATTEMPTS_MAX 5

struct part {
    uint64_t shard;
    struct service *client; /* its own, because a replica holds one point for each connection */
    struct service_reply manifest;
    bool is_unchanged; /* since its point, at the last comparison */
    /* One step. */
    const char *request;
    uint64_t number;
    enum walrus_code code;
    struct walrus_error error;
};

struct cut {
    struct cluster_node *node;
    struct layout layout;
    unsigned count;
    struct part parts[SHARDS_MAX + 1];
};

static void release(void *held)
{
    struct cut *cut = held;
    for (unsigned i = 0; cut != NULL && i < cut->count; i++) {
        (void)service_close(cut->parts[i].client, NULL);
        free(cut->parts[i].manifest.data);
    }
    free(cut);
}

/* ---- asking all shards at once ---- */

/* A shard that has not changed since its point keeps that point. */
static bool needs_request(const void *argument)
{
    const struct part *part = argument;
    return !part->is_unchanged || strcmp(part->request, POINT_TAKE_REQUEST) != 0;
}

static void ask_part(void *argument)
{
    struct part *part = argument;
    struct service_reply reply = {0};
    uint8_t number[8];
    if (!needs_request(part))
        return;
    wire_store64(number, part->number);
    part->code = service_request(part->client, part->request, &(struct walrus_slice){number, sizeof number}, &reply,
                                 &part->error);
    if (strcmp(part->request, POINT_COMPARE_REQUEST) == 0) {
        part->is_unchanged = part->code == WALRUS_OK;
        part->code = part->code == WALRUS_E_BUSY ? WALRUS_OK : part->code;
    }
    if (strcmp(part->request, POINT_TAKE_REQUEST) == 0) {
        free(part->manifest.data);
        part->manifest = reply;
    } else {
        free(reply.data);
    }
}

static enum walrus_code ask_all(struct cut *cut, const char *request, uint64_t number, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (struct part *part = cut->parts; part < cut->parts + cut->count; part++) {
        part->request = request;
        part->number = number;
        part->code = WALRUS_OK;
    }
    const struct parallel_calls calls = {.items = cut->parts,
                                         .item_bytes = sizeof *cut->parts,
                                         .count = cut->count,
                                         .call = ask_part,
                                         .needs_thread = needs_request,
                                         .thread_name = "walrus-cut"};
    parallel_run(&calls);
    for (struct part *part = cut->parts; part < cut->parts + cut->count; part++) {
        if (code == WALRUS_OK && part->code == WALRUS_E_TOO_LARGE)
            code = service_fail(error, part->code, EMSGSIZE, "shard %" PRIu64 " " BACKUP_TOO_LARGE, part->shard);
        if (code == WALRUS_OK && part->code != WALRUS_OK)
            code = service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                                "shard %" PRIu64 " is unavailable (%s); see 'walrus cluster status'", part->shard,
                                part->error.message);
    }
    return code;
}

/* ---- the cut ---- */

static bool is_unchanged(const struct cut *cut)
{
    for (unsigned i = 0; i < cut->count; i++) {
        if (!cut->parts[i].is_unchanged)
            return false;
    }
    return true;
}

/* A shard that takes no names yet is empty. Those that do never stop, so `parts` only grows. */
static enum walrus_code add_parts(struct cut *cut, struct walrus_error *error)
{
    const struct layout *layout = &cut->layout;
    bool is_known[SHARDS_MAX + 1] = {0};
    struct walrus_error cause;
    if (layout_read(cut->node->directory->service, READ_FRESH, &cut->layout, &cause) != WALRUS_OK)
        return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                            "the directory of the shards is unavailable (%s); see 'walrus cluster status'",
                            cause.message);
    if (!layout->is_ready)
        return service_fail(error, WALRUS_E_TIMED_OUT, EAGAIN, "the cluster is being converted to shards; try again");
    for (unsigned i = 0; i < cut->count; i++)
        is_known[cut->parts[i].shard] = true;
    for (uint64_t id = DIRECTORY_SHARD; id <= layout->shard_count; id++) {
        if (is_known[id] || (id > FIRST_SHARD && !layout->shards[id].takes_names))
            continue;
        if (id != DIRECTORY_SHARD && layout->shards[id].awaits_restore)
            return service_fail(error, WALRUS_E_TIMED_OUT, EAGAIN, "shard %" PRIu64 " has not been restored yet", id);
        cut->parts[cut->count].shard = id;
        enum walrus_code code = node_connect_same(cut->node, id, &cut->parts[cut->count].client, error);
        if (code != WALRUS_OK)
            return code;
        cut->count++;
    }
    return WALRUS_OK;
}

/* Writes that were under way at the hold still arrive, so a shard may need a second point. */
static enum walrus_code take_while_held(struct cut *cut, uint64_t hold_ms, struct walrus_error *error)
{
    const uint64_t end_ms = monotonic_ms() + hold_ms;
    struct walrus_error ignored;
    enum walrus_code code = ask_all(cut, POINT_HOLD_REQUEST, hold_ms, error);
    do {
        if (code == WALRUS_OK)
            code = ask_all(cut, POINT_TAKE_REQUEST, 0, error);
        if (code == WALRUS_OK)
            code = ask_all(cut, POINT_COMPARE_REQUEST, 0, error);
    } while (code == WALRUS_OK && !is_unchanged(cut) && monotonic_ms() < end_ms);
    (void)ask_all(cut, POINT_HOLD_REQUEST, 0, &ignored);
    return code;
}

static enum walrus_code take(struct cut *cut, struct walrus_error *error)
{
    /* A writer that waits for another node must not time out meanwhile. */
    const uint64_t half_ms = cut->node->config.write_timeout_ms / 2;
    const uint64_t hold_ms = half_ms < HOLD_MAX_MS ? half_ms : HOLD_MAX_MS;
    enum walrus_code code = add_parts(cut, error);
    for (unsigned attempt = 0; code == WALRUS_OK && attempt < ATTEMPTS_MAX; attempt++) {
        /* No shard is held while another one is known to be down. */
        code = ask_all(cut, POINT_PROBE_REQUEST, 0, error);
        const uint64_t began_ms = monotonic_ms();
        if (code == WALRUS_OK)
            code = take_while_held(cut, hold_ms, error);
        const uint64_t took_ms = monotonic_ms() - began_ms;
        if (code == WALRUS_OK)
            code = add_parts(cut, error);
        if (code == WALRUS_OK && is_unchanged(cut)) {
            say(SAY_INFO, "a backup has its point of %u shards; writes waited for up to %" PRIu64 " ms", cut->count - 1,
                took_ms);
            return WALRUS_OK;
        }
    }
    return code != WALRUS_OK ? code
                             : service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                                            "the shards were too slow to take their points while writes were held "
                                            "for %" PRIu64 " ms; try again under less load",
                                            hold_ms);
}

static void put_name(const char *credential, void *answer)
{
    row_put_text(answer, credential);
}

static enum walrus_code on_cut(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                               struct walrus_error *error)
{
    struct cluster_node *node = context;
    struct buffer answer = {0};
    (void)argument;
    release(reply->held);
    reply->held = NULL;
    if (node_directory(node) == NULL)
        return service_fail(error, WALRUS_E_TIMED_OUT, EAGAIN, "this node knows of no shards yet; try again");
    struct cut *cut = calloc(1, sizeof *cut);
    if (cut == NULL)
        return service_fail_memory(error, "begin a backup");
    cut->node = node;
    enum walrus_code code = take(cut, error);
    if (code != WALRUS_OK) {
        release(cut);
        return code;
    }
    wire_put_number(&answer, cut->count);
    for (unsigned i = 0; i < cut->count; i++)
        wire_put_number(&answer, cut->parts[i].shard);
    sessions_list_revoked(&node->directory->machine.clients, put_name, &answer);
    *reply = (struct service_reply){answer.bytes, answer.length, cut};
    return answer.failed ? service_fail_memory(error, "begin a backup") : WALRUS_OK;
}

/* ---- the copy ---- */

static enum walrus_code relay(const struct part *part, const char *name, const struct walrus_slice *argument,
                              struct service_reply *reply, struct walrus_error *error)
{
    const char *request = NULL;
    if (strcmp(name, BACKUP_READ_REQUEST) == 0)
        request = POINT_READ_REQUEST;
    else if (strcmp(name, BACKUP_CHECKSUM_REQUEST) == 0)
        request = POINT_CHECKSUM_REQUEST;
    else if (strcmp(name, BACKUP_CONFIRM_REQUEST) == 0)
        request = POINT_CONFIRM_REQUEST;
    struct service_reply answer = {0};
    struct walrus_error cause;
    if (request == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "a backup has no request '%.40s'", name);
    enum walrus_code code = service_request(part->client, request, argument, &answer, &cause);
    reply->data = answer.data;
    reply->length = answer.length;
    if (code == WALRUS_E_DAMAGED)
        *error = cause;
    else if (code != WALRUS_OK)
        code = service_fail(error, WALRUS_E_IO, ESTALE, "its point was lost: %s", cause.message);
    return code;
}

static enum walrus_code on_shard(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                 struct walrus_error *error)
{
    const struct cut *cut = reply->held;
    struct wire_reader from = {.at = argument->data, .left = argument->length};
    uint64_t shard = wire_number(&from);
    const char *name = row_get_text(&from);
    const struct part *part = NULL;
    (void)context;
    if (cut == NULL)
        return service_fail(error, WALRUS_E_IO, ESTALE, "its point was lost with the connection");
    for (unsigned i = 0; i < cut->count; i++)
        part = cut->parts[i].shard == shard ? &cut->parts[i] : part;
    if (from.failed || part == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "the backup has no such shard");
    if (strcmp(name, BACKUP_BEGIN_REQUEST) != 0)
        return relay(part, name, &(struct walrus_slice){from.at, from.left}, reply, error);
    reply->data = malloc(part->manifest.length);
    if (reply->data == NULL)
        return service_fail_memory(error, "begin a backup");
    memcpy(reply->data, part->manifest.data, part->manifest.length);
    reply->length = part->manifest.length;
    return WALRUS_OK;
}

enum walrus_code backup_cut_offer(struct cluster_node *node, struct walrus_error *error)
{
    const struct service_offer cut = {BACKUP_CUT_REQUEST, .handle = on_cut, .context = node, .release = release};
    const struct service_offer shard = {BACKUP_SHARD_REQUEST, .handle = on_shard, .release = release};
    enum walrus_code code = service_offer(node->router, &cut, error);
    return code == WALRUS_OK ? service_offer(node->router, &shard, error) : code;
}
