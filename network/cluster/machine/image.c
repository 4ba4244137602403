#include "network/cluster/machine/image.h"

#include <errno.h>
#include <stdlib.h>

#include <walrus/walrus_replica.h>

#include "service/base/invariant.h"
#include "service/core/holders.h"
#include "service/core/local.h"
#include "service/core/mutation_codec.h"

static enum walrus_code malformed(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_DAMAGED, EBADMSG, "the image of the replicated state is damaged");
}

enum walrus_code image_wrap(struct buffer *bytes, struct image **image, struct walrus_error *error)
{
    struct wire_reader from = {.at = bytes->bytes, .left = bytes->length};
    uint64_t version = wire_number(&from);
    uint64_t index = wire_number(&from);
    struct walrus_slice manifest = wire_block(&from);
    bool valid = !bytes->failed && version >= LEVEL_1 && version <= LEVEL_NEWEST && !from.failed && manifest.length > 0;
    struct image *made = valid ? malloc(sizeof *made) : NULL;
    if (made != NULL) {
        *made =
            (struct image){.references = 1, .bytes = *bytes, .level = version, .index = index, .manifest = manifest};
        *bytes = (struct buffer){0};
        *image = made;
        return WALRUS_OK;
    }
    bool no_memory = valid || bytes->failed;
    buffer_free(bytes);
    if (no_memory)
        return service_fail_memory(error, "keep the replicated state");
    return version > LEVEL_NEWEST ? service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                                                 "the replicated state needs a newer version of walrus")
                                  : malformed(error);
}

static struct wire_reader after_manifest(const struct image *image)
{
    const uint8_t *rest = (const uint8_t *)image->manifest.data + image->manifest.length;
    return (struct wire_reader){.at = rest, .left = image->bytes.length - (size_t)(rest - image->bytes.bytes)};
}

enum walrus_code image_with_manifest(const struct image *model, struct walrus_slice manifest, struct image **image,
                                     struct walrus_error *error)
{
    struct wire_reader rest = after_manifest(model);
    struct buffer to = {0};
    wire_put_number(&to, model->level);
    wire_put_number(&to, model->index);
    wire_put_block(&to, manifest.data, manifest.length);
    buffer_append(&to, rest.at, rest.left);
    return image_wrap(&to, image, error);
}

struct image *image_share(struct image *image)
{
    atomic_fetch_add(&image->references, 1);
    return image;
}

void image_release(struct image *image)
{
    if (image == NULL || atomic_fetch_sub(&image->references, 1) != 1)
        return;
    held_point_release(image->held);
    buffer_free(&image->bytes);
    free(image);
}

uint64_t image_packed_bytes(struct walrus_log *log)
{
    struct walrus_compression_info info;
    walrus_compression_info(log, &info);
    return info.space.plain_bytes;
}

static enum walrus_code nothing_to_load(void *context, struct walrus_error *error)
{
    (void)context;
    (void)error;
    return WALRUS_OK;
}

enum walrus_code machine_found(struct machine *machine, const struct replica_rules *rules, uint64_t segment_entries,
                               uint64_t level, struct walrus_error *error)
{
    machine->rules = *rules;
    machine->level = level;
    machine->segments = (struct segments){.size = segment_entries, .founder = outbox_origin(machine->outbox)->node};
    return replica_load(machine->service, (struct walrus_slice){0}, rules, nothing_to_load, NULL, error);
}

/* ---- saving ---- */

static enum walrus_code save_consumers(struct machine *machine, struct buffer *to, struct walrus_error *error)
{
    struct buffer opens = {0};
    void *state = NULL;
    size_t size = 0;
    machine_save_handles(machine, 0, &opens);
    enum walrus_code code = walrus_consumers_export(machine->service->log, &state, &size, error);
    wire_put_block(to, opens.bytes, opens.length);
    wire_put_block(to, state, size);
    to->failed |= opens.failed;
    buffer_free(&opens);
    free(state);
    return code;
}

static void save_sessions(const struct machine *machine, struct buffer *to)
{
    wire_put_number(to, machine->session_count);
    for (size_t i = 0; i < machine->session_count; i++) {
        const struct session *session = &machine->sessions[i];
        wire_put_number(to, session->origin.node);
        wire_put_number(to, session->origin.epoch);
        wire_put_number(to, session->origin.session);
        wire_put_number(to, session->serial);
        wire_put_number(to, session->commands);
        wire_put_number(to, session->state);
        wire_put_block(to, session->partial.bytes, session->partial.length);
    }
}

enum walrus_code machine_save(struct machine *machine, uint64_t index, struct image **image, struct walrus_error *error)
{
    struct service *service = machine->service;
    struct held_point *held = NULL;
    struct buffer to = {0};
    INVARIANT(!replica_keeps_files(service)); /* the image would lack the consumers */
    const uint64_t packed_bytes = image_packed_bytes(service->log);
    enum walrus_code code = points_hold(service->points, service->log, &held, error);
    if (code != WALRUS_OK)
        return code;
    struct walrus_slice manifest = held_point_manifest(held);
    wire_put_number(&to, machine->level);
    wire_put_number(&to, index > machine->applied_index ? index : machine->applied_index);
    wire_put_block(&to, manifest.data, manifest.length);
    wire_put_number(&to, machine->time_ns);
    wire_put_number(&to, machine->policy_version);
    wire_put_number(&to, machine->rules.consistency.mode);
    wire_put_number(&to, machine->rules.consistency.interval_entries);
    wire_put_number(&to, machine->rules.batch_entries_max);
    if (machine->level >= LEVEL_2) {
        wire_put_number(&to, machine->input_sum);
        wire_put_number(&to, machine->fence.floor);
        wire_put_number(&to, machine->fence.directory_id);
    }
    save_sessions(machine, &to);
    segments_save(&machine->segments, &to);
    code = save_consumers(machine, &to, error);
    if (machine->level >= LEVEL_2)
        sessions_save(&machine->clients, &to);
    if (machine->level >= LEVEL_3)
        sessions_save_histories(&machine->clients, &to);
    if (code == WALRUS_OK)
        code = image_wrap(&to, image, error);
    buffer_free(&to);
    if (code != WALRUS_OK) {
        held_point_release(held);
        return code;
    }
    (*image)->held = held;
    (*image)->packed_bytes = packed_bytes;
    return WALRUS_OK;
}

/* ---- loading ---- */

struct loading {
    struct machine *machine;
    struct image *image;
    struct walrus_slice opens;
    struct walrus_slice consumers;
};

static bool load_sessions_locked(struct machine *machine, struct wire_reader *from)
{
    uint64_t partial_bytes = 0;
    for (uint64_t left = wire_number(from); left > 0 && !from->failed; left--) {
        struct session *session = machine_add_session_locked(machine);
        if (session == NULL)
            return false;
        session->origin.node = wire_number(from);
        session->origin.epoch = wire_number(from);
        session->origin.session = wire_number(from);
        session->serial = wire_number(from);
        session->commands = wire_number(from);
        session->state = wire_number(from);
        struct walrus_slice partial = wire_block(from);
        if (partial.length > 0)
            buffer_append(&session->partial, partial.data, partial.length);
        if (session->partial.failed)
            return false;
        partial_bytes += partial.length;
    }
    machine->partial_bytes = partial_bytes;
    return !from->failed;
}

/* Not through mutation_apply(): listeners may read, and readers are kept out. */
static enum walrus_code load_holder(struct service *service, struct walrus_slice bytes, struct walrus_error *error)
{
    struct decoded_mutation decoded;
    struct walrus_topic *topic = NULL;
    struct walrus_cursor *cursor = NULL;
    enum walrus_code code = mutation_decode(bytes.data, bytes.length, &decoded, error);
    if (code != WALRUS_OK)
        return code;
    /* By its id: a handle can outlive the deletion of a rotated topic, whose last name then goes to another one. */
    code = decoded.mutation.kind == MUTATION_CURSOR_OPEN
               ? local_find_topic(service->log, decoded.mutation.topic, &topic, error)
               : malformed(error);
    if (code == WALRUS_OK)
        code = holders_open(service->holders, &decoded.mutation, topic, &cursor, error);
    walrus_topic_close(topic);
    decoded_mutation_free(&decoded);
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DELETED ? WALRUS_OK : code;
}

static enum walrus_code load_consumers(void *context, struct walrus_error *error)
{
    struct loading *loading = context;
    struct service *service = loading->machine->service;
    struct wire_reader opens = {.at = loading->opens.data, .left = loading->opens.length};
    const struct walrus_stamp stamp = {.time_ns = loading->machine->time_ns};
    const struct walrus_stamp *before = walrus_stamp_use(&stamp);
    machine_apply_level(loading->machine);
    walrus_replica_set_time(service->log, loading->machine->time_ns);
    loading->image->packed_bytes = image_packed_bytes(service->log);
    enum walrus_code code = walrus_point_check(service->log, loading->image->manifest, error);
    if (code == WALRUS_OK)
        code = points_hold(service->points, service->log, &loading->image->held, error);
    /* A log that can only be read has no consumers. */
    const bool has_consumers = !replica_keeps_files(service);
    while (code == WALRUS_OK && has_consumers && opens.left > 0)
        code = load_holder(service, wire_block(&opens), error);
    if (code == WALRUS_OK && has_consumers)
        code = walrus_consumers_import(service->log, loading->consumers.data, loading->consumers.length, error);
    (void)walrus_stamp_use(before);
    machine_mark_away(loading->machine);
    return code;
}

/* Reads everything but the log into the machine, and finds the consumers. */
static bool load_state(struct machine *machine, struct loading *loading)
{
    struct wire_reader from = after_manifest(loading->image);
    machine->level = loading->image->level;
    machine->time_ns = wire_number(&from);
    machine->policy_version = wire_number(&from);
    machine->rules.consistency.mode = (enum walrus_consistency_mode)wire_number(&from);
    machine->rules.consistency.interval_entries = (uint32_t)wire_number(&from);
    machine->rules.batch_entries_max = (uint32_t)wire_number(&from);
    machine->input_sum = machine->level >= LEVEL_2 ? wire_number(&from) : 0;
    machine->fence.floor = machine->level >= LEVEL_2 ? wire_number(&from) : 0;
    machine->fence.directory_id = machine->level >= LEVEL_2 ? wire_number(&from) : 0;
    pthread_mutex_lock(&machine->mutex);
    machine_clear_locked(machine);
    bool valid = load_sessions_locked(machine, &from) && segments_load(&machine->segments, &from);
    pthread_mutex_unlock(&machine->mutex);
    loading->opens = wire_block(&from);
    loading->consumers = wire_block(&from);
    return valid && !from.failed && sessions_load(&machine->clients, &from) &&
           sessions_load_histories(&machine->clients, &from);
}

static enum walrus_code load(struct machine *machine, struct machine *state, struct image *image,
                             struct walrus_error *error)
{
    struct loading loading = {.machine = machine, .image = image};
    held_point_release(image->held);
    image->held = NULL;
    if (!load_state(state, &loading))
        return malformed(error);
    return replica_load(machine->service, image->manifest, &machine->rules, load_consumers, &loading, error);
}

enum walrus_code machine_load_log(struct machine *machine, struct image *image, struct walrus_error *error)
{
    struct machine unused;
    INVARIANT(image->index >= machine->applied_index); /* the rest of the state stays as it is */
    machine_init(&unused, NULL, NULL);
    enum walrus_code code = load(machine, &unused, image, error);
    machine_fini(&unused);
    return code;
}

enum walrus_code machine_load(struct machine *machine, struct image *image, uint64_t now_ms, struct walrus_error *error)
{
    /* Raft does not send an applied entry again, so an older image would lose it. */
    INVARIANT(image->index >= machine->applied_index);
    enum walrus_code code = load(machine, machine, image, error);
    if (code != WALRUS_OK)
        return code;
    machine->applied_index = image->index;
    for (size_t i = 0; i < machine->session_count; i++) {
        const struct session *session = &machine->sessions[i];
        if (session->origin.session == outbox_origin(machine->outbox)->session)
            outbox_passed(machine->outbox, session->serial, session->commands, now_ms);
        /* The image may have come in place of the entries that would have shown this. */
        else if (session->origin.node == outbox_origin(machine->outbox)->node)
            outbox_pass_epoch(machine->outbox, session->origin.epoch);
    }
    return WALRUS_OK;
}
