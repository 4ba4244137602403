#include "service/control/control_request.h"

/* ---- pieces ------------------------------------------------------------------------------------------------------ */

static uint64_t get_handle(struct control_reader *reader)
{
    uint64_t number = control_get_bounded(reader, CONTROL_HANDLES_MAX);
    reader->failed = reader->failed || number == 0;
    return number;
}

void control_bound_limits(struct walrus_read_limits *limits)
{
    if (limits->max_bytes > CONTROL_READ_BYTES_MAX) {
        limits->max_bytes = CONTROL_READ_BYTES_MAX;
    }
    if (limits->max_entries > WALRUS_BATCH_ENTRIES_MAX) {
        limits->max_entries = WALRUS_BATCH_ENTRIES_MAX;
    }
}

static void get_batch(struct control_reader *reader, struct control_batch *batch, bool names_topics)
{
    uint64_t count = control_get_number(reader);
    uint64_t payload_bytes = 0;
    if (count > reader->left / 8) { /* each takes at least the 8 bytes of its length */
        reader->failed = true;
        return;
    }
    *batch = (struct control_batch){.count = (size_t)count, .names_topics = names_topics, .heads = *reader};
    if (count > WALRUS_BATCH_ENTRIES_MAX) {
        (void)control_get_bytes(reader, reader->left); /* refused, whatever it is */
        return;
    }
    for (size_t i = 0; i < count && !reader->failed; i++) {
        if (names_topics) {
            (void)get_handle(reader);
        }
        payload_bytes += control_get_bounded(reader, CONTROL_BODY_MAX);
    }
    batch->payload = *reader;
    (void)control_get_bytes(reader, (size_t)payload_bytes);
}

uint64_t control_batch_next(struct control_batch *batch, struct walrus_slice *entry)
{
    uint64_t topic = batch->names_topics ? control_get_number(&batch->heads) : 0;
    entry->length = (size_t)control_get_number(&batch->heads);
    entry->data = control_get_bytes(&batch->payload, entry->length);
    return topic;
}

/* ---- calls ------------------------------------------------------------------------------------------------------- */

enum argument {
    NO_CALL,
    NOTHING, /* of calls that take nothing */
    TOPIC,
    CURSOR,
    NAME,
    VALUE,
    SEQUENCE,
    OFFSET,
    COUNT,
    SIZE,
    FLAGS,
    MILLISECONDS,
    SETTINGS,
    MAYBE_SETTINGS,
    MAYBE_CONSISTENCY,
    LIMITS,
    PAYLOAD,
    BATCH,
    BATCH_OF_TOPICS,
    NAMES,
    MAYBE_HANDLES, /* a topic and a cursor, each of which may be 0 */
    MAYBE_NAME,
};

#define ARGUMENTS_MAX 5u

static const uint8_t calls[CONTROL_CALL_END][ARGUMENTS_MAX] = {
    [CONTROL_HELLO] = {VALUE},
    [CONTROL_LOG_INFO] = {NOTHING},
    [CONTROL_SYNC] = {NOTHING},
    [CONTROL_TOPIC_LIST] = {NOTHING},
    [CONTROL_TOPIC_OPEN] = {NAME, FLAGS, MAYBE_SETTINGS},
    [CONTROL_TOPIC_CLOSE] = {TOPIC},
    [CONTROL_TOPIC_DELETE] = {NAME},
    [CONTROL_TOPIC_INFO] = {TOPIC},
    [CONTROL_TOPIC_SYNC] = {TOPIC},
    [CONTROL_TOPIC_TRIM] = {TOPIC, SEQUENCE},
    [CONTROL_TOPIC_CONFIGURE] = {TOPIC, SETTINGS, FLAGS},
    [CONTROL_TOPIC_WAIT] = {TOPIC, SEQUENCE, MILLISECONDS},
    [CONTROL_APPEND] = {TOPIC, FLAGS, PAYLOAD},
    [CONTROL_APPEND_BATCH] = {TOPIC, FLAGS, BATCH},
    [CONTROL_APPEND_TOPICS] = {FLAGS, BATCH_OF_TOPICS},
    [CONTROL_SEEK_SEQUENCE] = {TOPIC, VALUE},
    [CONTROL_SEEK_OFFSET] = {TOPIC, VALUE},
    [CONTROL_SEEK_TIME] = {TOPIC, VALUE},
    [CONTROL_READ_ENTRIES] = {TOPIC, SEQUENCE, OFFSET, LIMITS},
    [CONTROL_READ_STREAM] = {TOPIC, OFFSET, SIZE},
    [CONTROL_SKIP_DAMAGE] = {TOPIC, SEQUENCE, OFFSET},
    [CONTROL_GROUP_LIST] = {NOTHING},
    [CONTROL_GROUP_CREATE] = {NAME, MAYBE_CONSISTENCY},
    [CONTROL_GROUP_CONFIGURE] = {NAME, MAYBE_CONSISTENCY},
    [CONTROL_GROUP_DELETE] = {NAME},
    [CONTROL_CURSOR_LIST] = {TOPIC},
    [CONTROL_CURSOR_OPEN] = {TOPIC, NAME, MAYBE_CONSISTENCY},
    [CONTROL_CURSOR_CLOSE] = {CURSOR},
    [CONTROL_CURSOR_READ] = {CURSOR, FLAGS, LIMITS},
    [CONTROL_CURSOR_TAKE] = {CURSOR, FLAGS, MILLISECONDS, LIMITS},
    [CONTROL_CURSOR_GET] = {CURSOR},
    [CONTROL_CURSOR_SET] = {CURSOR, SEQUENCE},
    [CONTROL_CURSOR_SKIP_DAMAGE] = {CURSOR},
    [CONTROL_CURSOR_ACKNOWLEDGE] = {CURSOR, SEQUENCE, COUNT},
    [CONTROL_CURSOR_GIVE_BACK] = {CURSOR, SEQUENCE, COUNT},
    [CONTROL_CURSOR_DELETE] = {TOPIC, NAME},
    [CONTROL_CURSORS_FORGET_DAMAGED] = {NOTHING},
    [CONTROL_GROUP_FIND] = {NAME},
    [CONTROL_TOPIC_REPORTS] = {NAMES},
    [CONTROL_NAMESPACE_REMOVE] = {NAME},
    [CONTROL_MUTATE] = {MAYBE_HANDLES, FLAGS, PAYLOAD},
    [CONTROL_QUERY] = {VALUE, MAYBE_HANDLES, MAYBE_NAME, OFFSET, COUNT},
    [CONTROL_REQUEST] = {NAME, PAYLOAD},
    [CONTROL_TOPIC_WATCH] = {TOPIC},
    [CONTROL_FULL_REPORTS] = {NAMES},
};

static void get_argument(struct control_reader *reader, enum argument argument, struct control_request *request)
{
    switch (argument) {
    case NO_CALL:
    case NOTHING:
        break;
    case TOPIC:
        request->topic = get_handle(reader);
        break;
    case CURSOR:
        request->cursor = get_handle(reader);
        break;
    case MAYBE_HANDLES:
        request->topic = control_get_bounded(reader, CONTROL_HANDLES_MAX);
        request->cursor = control_get_bounded(reader, CONTROL_HANDLES_MAX);
        break;
    case MAYBE_NAME:
        request->name = control_get_flag(reader) ? control_get_text(reader) : NULL;
        break;
    case NAME:
        request->name = control_get_text(reader);
        break;
    case VALUE:
        request->value = control_get_number(reader);
        break;
    case SEQUENCE:
        request->sequence = control_get_number(reader);
        break;
    case OFFSET:
        request->offset = control_get_number(reader);
        break;
    case COUNT:
        request->count = control_get_number(reader);
        break;
    case SIZE:
        request->size = (size_t)control_get_bounded(reader, CONTROL_READ_BYTES_MAX);
        break;
    case FLAGS:
        request->flags = (uint32_t)control_get_bounded(reader, UINT32_MAX);
        break;
    case MILLISECONDS:
        request->milliseconds = (uint32_t)control_get_bounded(reader, UINT32_MAX);
        break;
    case MAYBE_SETTINGS:
        request->has_settings = control_get_flag(reader);
        if (!request->has_settings) {
            break;
        }
        /* fall through */
    case SETTINGS:
        control_get_struct(reader, &control_topic_settings_table, &request->settings);
        break;
    case MAYBE_CONSISTENCY:
        request->has_consistency = control_get_flag(reader);
        if (request->has_consistency) {
            control_get_struct(reader, &control_consistency_table, &request->consistency);
        }
        break;
    case LIMITS:
        control_get_struct(reader, &control_limits_table, &request->limits);
        control_bound_limits(&request->limits);
        break;
    case PAYLOAD:
        request->payload.length = reader->left;
        request->payload.data = control_get_bytes(reader, reader->left);
        break;
    case BATCH:
    case BATCH_OF_TOPICS:
        get_batch(reader, &request->batch, argument == BATCH_OF_TOPICS);
        break;
    case NAMES:
        request->names = *reader;
        while (reader->left > 0 && !reader->failed) {
            (void)control_get_text(reader);
        }
        break;
    }
}

bool control_request_may_begin(const struct control_header *header)
{
    return header->body_bytes <= CONTROL_BODY_MAX && header->kind < CONTROL_CALL_END &&
           calls[header->kind][0] != NO_CALL && header->flags == 0;
}

bool control_request_decode(uint32_t call, const void *body, size_t length, struct control_request *request)
{
    struct control_reader reader = {.data = body, .left = length};
    *request = (struct control_request){0};
    if (call >= CONTROL_CALL_END || calls[call][0] == NO_CALL) {
        return false;
    }
    for (size_t i = 0; i < ARGUMENTS_MAX; i++) {
        get_argument(&reader, calls[call][i], request);
    }
    return control_reader_is_done(&reader);
}
