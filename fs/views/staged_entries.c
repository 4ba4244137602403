#include "fs/views/staged_entries.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fs/state/access.h"
#include "fs/state/fs_state.h"
#include "service/core/handover.h"
#include "service/request/permission.h"

struct batch_limits staged_entries_limits(uint64_t total_bytes)
{
    return (struct batch_limits){.entry_count = WALRUS_BATCH_ENTRIES_MAX,
                                 .total_bytes = total_bytes,
                                 .entry_bytes = WALRUS_ENTRY_MAX,
                                 .total_advice = "split it or raise -o batch_bytes"};
}

/* ---- the topics ---- */

/* May the caller look into every namespace on the way to `name`? `parent` receives the last one's attributes. */
static int check_path(struct fs *fs, const struct caller *caller, const char *name, struct walrus_attributes *parent)
{
    char above[WALRUS_NAME_MAX + 1];
    struct walrus_error error;
    struct found_name found;
    const struct user user = access_user(caller);
    const char *slash = strrchr(name, '/');
    snprintf(above, sizeof above, "%.*s", slash != NULL ? (int)(slash - name) : 0, name);
    const struct permission_scope scope = {fs->log, fs->log, READ_FRESH};
    enum walrus_code code = permission_find(scope, &user, above, &found, &error);
    if (code == WALRUS_OK && !found.is_reachable) {
        return EACCES;
    }
    if (code != WALRUS_OK || !found.exists) {
        return fs_errno(fs, &error);
    }
    if (found.node.kind != WALRUS_NODE_NAMESPACE) {
        return ENOTDIR;
    }
    *parent = found.node.attributes;
    return permission_grants(&user, parent, ACCESS_EXECUTE) ? 0 : EACCES;
}

static int create_topic(struct fs *fs, const struct caller *caller, const char *name,
                        const struct walrus_attributes *parent, struct service_topic *source,
                        struct service_topic **topic)
{
    struct walrus_error error;
    struct walrus_topic_settings settings = {
        .attributes = {.mode = 0666 & ~caller->umask,
                       .uid = caller->uid,
                       .gid = (parent->mode & S_ISGID) != 0 ? parent->gid : caller->gid}};
    if (source != nullptr && permission_limit_readers(fs->log, source, &settings.attributes, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    if (service_topic_open(fs->log, name, WALRUS_CREATE, &settings, topic, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    return 0;
}

/* Whether the caller may write the topic: an existing one, or one that somebody else made in between. */
static int check_topic(struct fs *fs, const struct caller *caller, struct service_topic *topic)
{
    struct walrus_topic_info info;
    struct walrus_error error;
    if (service_topic_info(topic, &info, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    return access_allowed(caller, &info.settings.attributes, ACCESS_WRITE) ? 0 : EACCES;
}

int staged_entries_open_topic(struct fs *fs, const struct caller *caller, const char *name, bool create,
                              struct service_topic *source, struct service_topic **topic)
{
    struct walrus_attributes parent = {0};
    struct walrus_error error;
    *topic = NULL;
    service_look_early(fs->log, name, false); /* on a remote mount, the open shares a round trip with the check */
    int status = check_path(fs, caller, name, &parent);
    if (status != 0) {
        return status;
    }
    enum walrus_code code = service_topic_open(fs->log, name, 0, NULL, topic, &error);
    if (code == WALRUS_E_NOT_FOUND) {
        if (!access_allowed(caller, &parent, ACCESS_WRITE | ACCESS_EXECUTE)) {
            return EACCES;
        }
        if (!create) {
            return 0;
        }
        status = create_topic(fs, caller, name, &parent, source, topic);
    } else if (code != WALRUS_OK) {
        status = fs_errno(fs, &error);
    }
    if (status == 0) {
        status = check_topic(fs, caller, *topic);
    }
    if (status != 0) {
        service_topic_close(*topic);
        *topic = NULL;
    }
    return status;
}

/* ---- restarts ---- */

void staged_entries_save(const struct batch_parser *parser, struct handover *state)
{
    handover_put_number(state, "parser_state", parser->state);
    handover_put_number(state, "line", parser->line);
    handover_put_bytes(state, "head", parser->head, parser->head_length);
    handover_put_number(state, "bytes_left", parser->bytes_left);
    handover_put_number(state, "errno", (uint64_t)parser->failed_errno);
    handover_put_text(state, "reason", parser->reason);
    if (parser->metadata_length + parser->field_length > 0) {
        const uint8_t *field = parser->data + parser->data_length - parser->field_length;
        handover_put_bytes(state, "metadata", field - parser->metadata_length, parser->metadata_length);
        handover_put_bytes(state, "field", field, parser->field_length);
    }
    handover_put_number(state, "field_kind", parser->field_kind);
    for (size_t i = 0; i < parser->entry_count; i++) {
        const struct batch_staged_entry *entry = &parser->entries[i];
        handover_begin(state, "batch_entry");
        handover_put_text(state, "topic", parser->topics[entry->topic]);
        handover_put_bytes(state, "payload", entry->length > 0 ? parser->data + entry->offset : NULL, entry->length);
        if (entry->metadata_length > 0) {
            handover_put_bytes(state, "metadata", batch_parser_metadata(parser, i).data, entry->metadata_length);
        }
    }
}

/* Stages the metadata that the record has, for the entry that comes next. */
static bool restore_metadata(struct batch_parser *parser, const struct handover_record *record)
{
    struct walrus_slice metadata = {0};
    struct walrus_slice field = {0};
    metadata.data = handover_bytes(record, "metadata", &metadata.length);
    field.data = handover_bytes(record, "field", &field.length);
    return batch_parser_restage_metadata(parser, metadata,
                                         (enum walrus_field_kind)handover_number(record, "field_kind"), field);
}

int staged_entries_restore(struct batch_parser *parser, const struct handover_record *record)
{
    size_t length = 0;
    for (const struct handover_record *entry = handover_following(record, "batch_entry"); entry != NULL;
         entry = handover_following(entry, "batch_entry")) {
        const char *topic = handover_text(entry, "topic");
        const void *payload = handover_bytes(entry, "payload", &length);
        if (!restore_metadata(parser, entry) ||
            !batch_parser_restage(parser, topic != NULL ? topic : "", payload, length)) {
            return parser->failed_errno;
        }
    }
    if (!restore_metadata(parser, record)) {
        return parser->failed_errno;
    }
    const void *head = handover_bytes(record, "head", &length);
    const char *reason = handover_text(record, "reason");
    uint64_t parser_state = handover_number(record, "parser_state");
    bool in_entry = (parser_state == BATCH_IN_TEXT || parser_state == BATCH_IN_BYTES) && parser->field_kind == 0;
    if (length >= sizeof parser->head || parser_state > BATCH_AFTER_CR || (in_entry && parser->entry_count == 0)) {
        return EPROTO;
    }
    if (length > 0) {
        memcpy(parser->head, head, length);
    }
    parser->head_length = length;
    parser->state = (enum batch_parser_state)parser_state;
    parser->line = handover_number(record, "line");
    parser->bytes_left = handover_number(record, "bytes_left");
    parser->failed_errno = (int)handover_number(record, "errno");
    snprintf(parser->reason, sizeof parser->reason, "%s", reason != NULL ? reason : "");
    return 0;
}
