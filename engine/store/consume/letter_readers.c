#include "store/consume/letter_readers.h"

#include <errno.h>
#include <string.h>

#include <walrus/walrus_once.h>

#include "base/bytes.h"
#include "base/error.h"
#include "format/metadata.h"
#include "format/name.h"
#include "store/state/log_state.h"
#include "store/topic/topic_table.h"

enum { MAY_READ = 4, MAY_WRITE = 2, MAY_SEARCH = 1 };

/* A topic or a namespace, as an obstacle to readers. Root and the owner always pass: an owner can change the mode. */
struct gate {
    uint32_t uid, gid;
    bool group, others; /* whether they pass */
};

/* The namespaces above a topic, outermost first. Left out are the root, which all topics share, and open ones. */
struct path {
    struct gate gates[WALRUS_NAME_MAX / 2 + 1];
    size_t count;
};

static struct gate gate_of(const struct walrus_attributes *attributes, uint32_t right)
{
    return (struct gate){attributes->uid, attributes->gid, (attributes->mode >> 3 & right) != 0,
                         (attributes->mode & right) != 0};
}

static bool is_open(const struct gate *gate)
{
    return gate->group && gate->others;
}

/* Whether everybody who passes `gate` also passes `model`, whatever groups they are in. */
static bool is_as_strict(const struct gate *gate, const struct gate *model)
{
    if (is_open(model))
        return true;
    if (gate->uid != 0 && gate->uid != model->uid)
        return false;
    if (gate->gid != model->gid)
        return !gate->group && !gate->others;
    return gate->group <= model->group && gate->others <= model->others;
}

static bool enforces(const struct path *path, const struct gate *model)
{
    for (size_t i = 0; i < path->count; i++) {
        if (is_as_strict(&path->gates[i], model))
            return true;
    }
    return is_open(model);
}

/* Returns false if one of the namespaces does not exist. */
static bool find_path(struct walrus_log *log, const char *topic, struct path *path)
{
    char name[WALRUS_NAME_MAX + 1];
    path->count = 0;
    for (const char *slash = strchr(topic, '/'); slash; slash = strchr(slash + 1, '/')) {
        struct walrus_node node;
        memcpy(name, topic, (size_t)(slash - topic));
        name[slash - topic] = '\0';
        if (names_lookup(log, name, &node, NULL) != WALRUS_OK)
            return false;
        path->gates[path->count] = gate_of(&node.attributes, MAY_SEARCH);
        path->count += !is_open(&path->gates[path->count]);
    }
    return true;
}

/* Takes away rights until the topic is as strict as `model`. The topic stays as strict as it was. */
static void narrow(struct walrus_attributes *topic, const struct gate *model)
{
    struct gate gate = gate_of(topic, MAY_READ);
    if (is_as_strict(&gate, model))
        return;
    if (topic->uid != model->uid)
        topic->uid = is_open(&gate) ? model->uid : 0;
    if (topic->gid != model->gid && is_open(&gate)) {
        topic->gid = model->gid;
        topic->mode &= ~070U | topic->mode << 3; /* the new group was among the others */
    }
    if (topic->gid != model->gid || !model->group)
        topic->mode &= ~070U;
    if (topic->gid != model->gid || !model->others)
        topic->mode &= ~07U;
}

static struct walrus_attributes attributes_of(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->log->names.lock);
    struct walrus_attributes attributes = topic->attributes;
    pthread_mutex_unlock(&topic->log->names.lock);
    return attributes;
}

static void find_source_path(struct walrus_topic *source, uint32_t owner, struct path *path)
{
    /* The namespaces of a deleted topic may be gone, and nobody knows whom they admitted. */
    if (!find_path(source->log, source->name, path))
        path->gates[path->count++] = (struct gate){.uid = owner};
}

static void restrict_to(const struct path *from, const struct path *to, struct walrus_attributes *attributes)
{
    for (size_t i = from->count; i-- > 0;) {
        if (!enforces(to, &from->gates[i]))
            narrow(attributes, &from->gates[i]);
    }
}

void dead_letter_restrict(struct walrus_topic *source, const char *name, struct walrus_attributes *attributes)
{
    struct path from, to;
    find_source_path(source, attributes->uid, &from);
    (void)find_path(source->log, name, &to);
    restrict_to(&from, &to, attributes);
}

static bool grants_owner(const struct walrus_attributes *queue, const struct walrus_attributes *node, uint32_t right)
{
    const unsigned shift = node->uid == queue->uid ? 6 : node->gid == queue->gid ? 3 : 0;
    return (node->mode >> shift & right) != 0;
}

bool dead_letter_owner_may_create(struct walrus_log *log, const struct walrus_attributes *queue, const char *name)
{
    char above[WALRUS_NAME_MAX + 1];
    struct walrus_node node;
    bool may_write = false;
    if (queue->uid == 0)
        return true;
    for (const char *end = name; end; end = strchr(end + 1, '/')) {
        memcpy(above, name, (size_t)(end - name));
        above[end - name] = '\0';
        if (names_lookup(log, above, &node, NULL) != WALRUS_OK)
            break;
        if (!grants_owner(queue, &node.attributes, MAY_SEARCH))
            return false;
        may_write = grants_owner(queue, &node.attributes, MAY_WRITE);
    }
    return may_write;
}

/* Adds the two topics to their paths. */
static enum walrus_code compare(struct walrus_slice source, struct path *from, const struct walrus_attributes *wanted,
                                struct path *to, const struct walrus_attributes *found, struct walrus_error *error)
{
    from->gates[from->count++] = gate_of(wanted, MAY_READ);
    to->gates[to->count++] = gate_of(found, MAY_READ);
    for (size_t i = 0; i < from->count; i++) {
        /* Not WALRUS_E_PERMISSION, which means that the log's own files cannot be written. */
        if (!enforces(to, &from->gates[i]))
            return error_set(error, WALRUS_E_INVALID, EACCES,
                             "it admits users who may not read '%.*s' (it has mode %04o and owner %u:%u); restrict it "
                             "with chmod and chown, or choose another dead-letter topic",
                             (int)source.length, (const char *)source.data, found->mode, found->uid, found->gid);
    }
    return WALRUS_OK;
}

enum walrus_code dead_letter_check_readers(struct walrus_topic *source, struct walrus_topic *target,
                                           struct walrus_error *error)
{
    const struct walrus_attributes wanted = attributes_of(source), found = attributes_of(target);
    struct path from, to;
    find_source_path(source, wanted.uid, &from);
    (void)find_path(target->log, target->name, &to);
    return compare((struct walrus_slice){source->name, strlen(source->name)}, &from, &wanted, &to, &found, error);
}

/* ---- letters in transit ---- */

#define ENVELOPE_NAME "walrus.transit"

enum { AT_MODE = 0, AT_UID = 4, AT_GID = 8, AT_FRAMING = 12, AT_GATE_COUNT = 13, AT_GATES = 14 };
enum { GATE_AT_UID = 0, GATE_AT_GID = 4, GATE_AT_PASSES = 8, GATE_BYTES = 9 };
enum { GROUP_PASSES = 1, OTHERS_PASS = 2 };

/* With so many, the envelope still fits beside the largest metadata and the five headers. */
#define GATES_MAX 100

static bool add_envelope(struct walrus_slice value, uint8_t *buffer, size_t *length)
{
    const struct walrus_field field = {
        .kind = WALRUS_FIELD_HEADER, .name = {ENVELOPE_NAME, strlen(ENVELOPE_NAME)}, .value = value};
    return metadata_add(buffer, WALRUS_METADATA_BUFFER_BYTES, length, &field);
}

static bool wrap_for_any_reader(const char *target, uint8_t framing, uint8_t *buffer, size_t *length)
{
    uint8_t value[AT_GATES + WALRUS_NAME_MAX + 1] = {[AT_FRAMING] = framing};
    store_le32(value + AT_MODE, 0444); /* as from a source that everybody may read */
    memcpy(value + AT_GATES, target, strlen(target) + 1);
    return add_envelope((struct walrus_slice){value, AT_GATES + strlen(target)}, buffer, length);
}

bool dead_letter_wrap_redriven(const char *target, uint8_t *buffer, size_t *length)
{
    return wrap_for_any_reader(target, 0, buffer, length);
}

bool dead_letter_wrap_results(const char *target, uint8_t *buffer, size_t *length)
{
    return wrap_for_any_reader(target, WALRUS_LETTER_OF_RESULTS, buffer, length);
}

bool dead_letter_wrap(struct walrus_topic *source, const char *target, uint8_t *buffer, size_t *length)
{
    uint8_t value[AT_GATES + GATES_MAX * GATE_BYTES + WALRUS_NAME_MAX + 1];
    const struct walrus_attributes attributes = attributes_of(source);
    struct path from;
    find_source_path(source, attributes.uid, &from);
    if (from.count > GATES_MAX) {
        from.gates[0] = (struct gate){0}; /* only root passes */
        from.count = 1;
    }
    store_le32(value + AT_MODE, attributes.mode);
    store_le32(value + AT_UID, attributes.uid);
    store_le32(value + AT_GID, attributes.gid);
    pthread_mutex_lock(&source->log->names.lock);
    value[AT_FRAMING] = (uint8_t)source->framing;
    pthread_mutex_unlock(&source->log->names.lock);
    value[AT_GATE_COUNT] = (uint8_t)from.count;
    uint8_t *at = value + AT_GATES;
    for (const struct gate *gate = from.gates; gate < from.gates + from.count; gate++, at += GATE_BYTES) {
        store_le32(at + GATE_AT_UID, gate->uid);
        store_le32(at + GATE_AT_GID, gate->gid);
        at[GATE_AT_PASSES] = (uint8_t)((gate->group ? GROUP_PASSES : 0) | (gate->others ? OTHERS_PASS : 0));
    }
    memcpy(at, target, strlen(target) + 1);
    return add_envelope((struct walrus_slice){value, (size_t)(at - value) + strlen(target)}, buffer, length);
}

static bool is_header(const struct walrus_field *field, const char *name)
{
    return field->kind == WALRUS_FIELD_HEADER && field->name.length == strlen(name) &&
           memcmp(field->name.data, name, field->name.length) == 0;
}

bool dead_letter_unwrap(struct walrus_slice metadata, struct walrus_letter *letter)
{
    struct walrus_slice rest = metadata;
    struct walrus_field field, last = {0};
    size_t before_last = 0;
    for (size_t at = 0; metadata_next(&rest, &field); at = metadata.length - rest.length) {
        before_last = at;
        last = field;
    }
    const uint8_t *value = last.value.data;
    if (!is_header(&last, ENVELOPE_NAME) || last.value.length < AT_GATES)
        return false;
    size_t readers_bytes = AT_GATES + (size_t)value[AT_GATE_COUNT] * GATE_BYTES;
    if (last.value.length <= readers_bytes || last.value.length - readers_bytes > WALRUS_NAME_MAX)
        return false;
    *letter = (struct walrus_letter){.framing = (enum walrus_framing)value[AT_FRAMING],
                                     .metadata = {metadata.data, before_last},
                                     .readers = {value, readers_bytes}};
    memcpy(letter->target, value + readers_bytes, last.value.length - readers_bytes);
    return name_check(letter->target) == NAME_OK;
}

enum walrus_code dead_letter_admit(const struct walrus_letter *letter, const struct walrus_attributes *path,
                                   size_t depth, bool is_new, struct walrus_attributes *target,
                                   struct walrus_error *error)
{
    const uint8_t *value = letter->readers.data;
    const struct walrus_attributes wanted = {load_le32(value + AT_MODE), load_le32(value + AT_UID),
                                             load_le32(value + AT_GID)};
    struct path from = {0}, to = {0};
    for (const uint8_t *at = value + AT_GATES; at < value + letter->readers.length; at += GATE_BYTES)
        from.gates[from.count++] =
            (struct gate){load_le32(at + GATE_AT_UID), load_le32(at + GATE_AT_GID),
                          (at[GATE_AT_PASSES] & GROUP_PASSES) != 0, (at[GATE_AT_PASSES] & OTHERS_PASS) != 0};
    for (size_t i = 0; i < depth; i++) {
        to.gates[to.count] = gate_of(&path[i], MAY_SEARCH);
        to.count += !is_open(&to.gates[to.count]);
    }
    if (is_new) {
        *target = wanted;
        restrict_to(&from, &to, target);
        return WALRUS_OK;
    }
    struct walrus_slice source = {"", 0}, rest = letter->metadata;
    for (struct walrus_field field; metadata_next(&rest, &field);)
        source = is_header(&field, "walrus.topic") ? field.value : source;
    return compare(source, &from, &wanted, &to, target, error);
}
