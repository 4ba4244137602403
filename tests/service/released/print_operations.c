/* The request of each released operation, and the replicated bytes of each released kind of mutation. */
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_metadata.h>

#include "released_bytes.h"
#include "service/core/mutation_codec.h"
#include "service/core/request.h"

struct released_operation {
    const char *name;
    bool is_read;
    unsigned kind;
    unsigned required;
    unsigned optional;
};

#define CHANGE(kind) #kind, false, MUTATION_##kind
#define READ(kind) #kind, true, QUERY_##kind

static const struct released_operation operations[] = {
    {CHANGE(APPEND), FIELD_TOPIC | FIELD_FLAGS | FIELD_ENTRIES, FIELD_PRODUCER | FIELD_DUE_TIME | FIELD_METADATA},
    {CHANGE(APPEND_TOPICS), FIELD_FLAGS | FIELD_BATCH, FIELD_DUE_TIME | FIELD_METADATA},
    {CHANGE(SYNC), 0, 0},
    {CHANGE(LOG_CONFIGURE), FIELD_FLAGS | FIELD_DEFAULTS, FIELD_TICKET},
    {CHANGE(NAMESPACE_CREATE), FIELD_NAME, FIELD_SETTINGS | FIELD_PARTITIONS | FIELD_TICKET},
    {CHANGE(NAMESPACE_REMOVE), FIELD_NAME, 0},
    {CHANGE(SET_ATTRIBUTES), FIELD_NAME | FIELD_ID | FIELD_FLAGS | FIELD_SETTINGS, FIELD_TICKET},
    {CHANGE(TOPIC_CREATE), FIELD_NAME | FIELD_FLAGS, FIELD_SETTINGS | FIELD_EXTRAS | FIELD_TICKET},
    {CHANGE(TOPIC_DELETE), FIELD_NAME, 0},
    {CHANGE(TOPIC_CONFIGURE), FIELD_TOPIC | FIELD_FLAGS | FIELD_SETTINGS, FIELD_EXTRAS},
    {CHANGE(TOPIC_SYNC), FIELD_TOPIC, 0},
    {CHANGE(TOPIC_TRIM), FIELD_TOPIC | FIELD_START, 0},
    {CHANGE(GROUP_CREATE), FIELD_NAME, FIELD_CONSISTENCY | FIELD_TICKET},
    {CHANGE(GROUP_CONFIGURE), FIELD_NAME, FIELD_CONSISTENCY | FIELD_TICKET},
    {CHANGE(GROUP_DELETE), FIELD_NAME, FIELD_TICKET},
    {CHANGE(CURSOR_OPEN), FIELD_TOPIC | FIELD_NAME, FIELD_CONSISTENCY},
    {CHANGE(CURSOR_CLOSE), FIELD_CURSOR, 0},
    {CHANGE(CURSOR_READ), FIELD_CURSOR | FIELD_FLAGS | FIELD_LIMITS, 0},
    {CHANGE(CURSOR_TAKE), FIELD_CURSOR | FIELD_FLAGS | FIELD_MILLISECONDS | FIELD_LIMITS, 0},
    {CHANGE(ACKNOWLEDGE), FIELD_CURSOR | FIELD_START | FIELD_COUNT, 0},
    {CHANGE(GIVE_BACK), FIELD_CURSOR | FIELD_START | FIELD_COUNT, 0},
    {CHANGE(CURSOR_SET), FIELD_CURSOR | FIELD_START, 0},
    {CHANGE(CURSOR_SKIP), FIELD_CURSOR, 0},
    {CHANGE(CURSOR_DELETE), FIELD_TOPIC | FIELD_NAME, 0},
    {CHANGE(FORGET_DAMAGED), 0, 0},
    {CHANGE(END_SESSION), 0, 0},
    {CHANGE(RELOADED), 0, 0},
    {CHANGE(UNDO_CONFIGURE), FIELD_UNDO, FIELD_TICKET},
    {CHANGE(TOPIC_UNLINK), FIELD_NAME, 0},
    {CHANGE(TOPIC_RESTORE), FIELD_ID, FIELD_NAME | FIELD_OTHER_NAME | FIELD_TICKET},
    {CHANGE(TOPIC_PURGE), FIELD_ID, FIELD_NAME},
    {CHANGE(GROUP_SET_QUEUE), FIELD_NAME | FIELD_QUEUE, FIELD_TICKET},
    {CHANGE(TAKE_JOBS), FIELD_CURSOR | FIELD_FLAGS | FIELD_LIMITS, FIELD_QUEUE},
    {CHANGE(REJECT), FIELD_CURSOR | FIELD_START | FIELD_COUNT, FIELD_QUEUE},
    {CHANGE(RELEASE), FIELD_CURSOR | FIELD_START | FIELD_COUNT, 0},
    {CHANGE(DEAD_LETTER), FIELD_CURSOR | FIELD_OTHER_NAME | FIELD_START, 0},
    {CHANGE(CLAIM), FIELD_CURSOR | FIELD_START | FIELD_COUNT | FIELD_MILLISECONDS, 0},
    {CHANGE(TAKE_MISSED), FIELD_CURSOR, 0},
    {CHANGE(EXPIRE), 0, 0},
    {CHANGE(DELAY), FIELD_CURSOR | FIELD_START | FIELD_COUNT | FIELD_DELAY, FIELD_QUEUE},
    {CHANGE(EXTEND), FIELD_CURSOR | FIELD_START | FIELD_COUNT | FIELD_MILLISECONDS, 0},
    {CHANGE(GROUP_SET_BACKOFF), FIELD_NAME | FIELD_DELAY, FIELD_TICKET},
    {CHANGE(PARTITIONS_GROW), FIELD_NAME | FIELD_PARTITIONS, 0},
    {CHANGE(OFFSETS_COMMIT), FIELD_NAME | FIELD_START | FIELD_BATCH, 0},
    {CHANGE(GROUP_RESERVE), FIELD_NAME | FIELD_START | FIELD_MILLISECONDS, 0},
    {CHANGE(GROUPS_EXPIRE), FIELD_MILLISECONDS, 0},
    {CHANGE(BROKER_ANNOUNCE), FIELD_NAME | FIELD_ID | FIELD_MILLISECONDS, 0},
    {CHANGE(FENCE), FIELD_TOPIC | FIELD_START, 0},
    {CHANGE(RETIRE), FIELD_NAME | FIELD_TICKET, 0},
    {CHANGE(GROUP_SET_ORDERED), FIELD_NAME | FIELD_FLAGS, FIELD_TICKET},
    {CHANGE(MEMBERS_STORE), FIELD_START | FIELD_ENTRIES, 0},
    {CHANGE(TOPIC_SPLIT), FIELD_NAME | FIELD_PARTITIONS, 0},
    {READ(LOOKUP), FIELD_NAME, 0},
    {READ(LIST), 0, FIELD_NAME},
    {READ(STREAM_AFTER), FIELD_TOPIC | FIELD_START | FIELD_COUNT, 0},
    {READ(STREAM_GONE), FIELD_TOPIC | FIELD_START | FIELD_COUNT, 0},
    {READ(CURSOR_REPORTS), 0, FIELD_TOPIC | FIELD_NAME},
    {READ(RELEASE_MEMORY), 0, 0},
    {READ(SPACE), 0, 0},
    {READ(DELETED), 0, 0},
    {READ(GROUP_QUEUE), 0, FIELD_NAME},
    {READ(DELIVERIES), FIELD_CURSOR | FIELD_START, 0},
    {READ(MISSED), FIELD_CURSOR, 0},
    {READ(LOG_INFO), 0, 0},
    {READ(TOPIC_OPEN), FIELD_NAME | FIELD_FLAGS, FIELD_SETTINGS},
    {READ(TOPIC_CLOSE), FIELD_TOPIC, 0},
    {READ(TOPIC_INFO), FIELD_TOPIC, 0},
    {READ(TOPIC_WAIT), FIELD_TOPIC | FIELD_START | FIELD_MILLISECONDS, 0},
    {READ(TOPIC_WATCH), FIELD_TOPIC, 0},
    {READ(SEEK_SEQUENCE), FIELD_TOPIC | FIELD_START, 0},
    {READ(SEEK_OFFSET), FIELD_TOPIC | FIELD_START, 0},
    {READ(SEEK_TIME), FIELD_TOPIC | FIELD_START, 0},
    {READ(ENTRIES), FIELD_TOPIC | FIELD_POSITION | FIELD_LIMITS, 0},
    {READ(STREAM), FIELD_TOPIC | FIELD_START | FIELD_COUNT, 0},
    {READ(SKIP_DAMAGE), FIELD_TOPIC | FIELD_POSITION, 0},
    {READ(GROUP_FIND), FIELD_NAME, 0},
    {READ(GROUP_LIST), 0, 0},
    {READ(CURSOR_PEEK), FIELD_CURSOR | FIELD_FLAGS | FIELD_LIMITS, 0},
    {READ(CURSOR_GET), FIELD_CURSOR, 0},
    {READ(CURSOR_LIST), FIELD_TOPIC, 0},
    {READ(TOPIC_REPORTS), FIELD_NAMES, 0},
    {READ(CURSOR_RUN), FIELD_CURSOR | FIELD_FLAGS | FIELD_START, 0},
    {READ(GROUP_BACKOFF), 0, FIELD_NAME},
    {READ(LOOKUP_CURRENT), FIELD_NAME, 0},
    {READ(TOPIC_INFO_CURRENT), FIELD_TOPIC, 0},
    {READ(OFFSETS), FIELD_NAME, FIELD_TOPIC},
    {READ(BROKERS), 0, 0},
    {READ(GROUP_ORDERED), 0, FIELD_NAME},
    {READ(MEMBERS), FIELD_COUNT, 0},
    {READ(REPEATS), FIELD_NAME, 0},
    {READ(TOPIC_EXTRAS), FIELD_TOPIC, 0},
};

#define OPERATION_COUNT (sizeof operations / sizeof operations[0])

/* ---- the values -------------------------------------------------------------------------------------------------- */

/* Numbers of 64 bits have their top byte set, so that a field that loses its upper half changes the bytes. */
#define WIDE(low) (UINT64_C(0x0100000000000000) | (low))

/* Includes the flags that mean "do not wait", which a request carries and a replicated mutation may not. */
#define FLAGS 0x0107U

enum { ENTRY_COUNT = 3 };

static struct service_topic orders = {.id = WIDE(0x11), .name = "orders", .number = WIDE(0x12)};
static struct service_topic refunds = {.id = WIDE(0x13), .name = "refunds", .number = WIDE(0x14)};
static struct service_cursor cursor = {.holder = {WIDE(0x15), WIDE(0x16)}, .number = WIDE(0x17)};
static const struct walrus_position position = {.sequence = WIDE(0x18), .offset = WIDE(0x19)};
static char *const names[] = {"north", "south"};
static const struct walrus_slice slices[ENTRY_COUNT] = {{"first", 5}, {"", 0}, {"another", 7}};
static const struct service_batch_entry batch[ENTRY_COUNT] = {
    {&orders, "first", 5}, {&orders, "", 0}, {&refunds, "another", 7}};

/* The first entry has a key, the second has nothing, and the third has a header. */
static const struct walrus_slice *metadata_with_header(const char *header)
{
    static uint8_t bytes[2][64];
    static struct walrus_slice metadata[ENTRY_COUNT];
    const struct walrus_field key = {.kind = WALRUS_FIELD_KEY, .value = {"customer", 8}};
    const struct walrus_field named = {
        .kind = WALRUS_FIELD_HEADER, .name = {header, strlen(header)}, .value = {"@1000", 5}};
    metadata[0] = (struct walrus_slice){bytes[0], 0};
    metadata[1] = (struct walrus_slice){"", 0};
    metadata[2] = (struct walrus_slice){bytes[1], 0};
    assert_int_equal(walrus_metadata_add(bytes[0], sizeof bytes[0], &metadata[0].length, &key, NULL), WALRUS_OK);
    assert_int_equal(walrus_metadata_add(bytes[1], sizeof bytes[1], &metadata[2].length, &named, NULL), WALRUS_OK);
    return metadata;
}

static void set_handles_and_names(struct mutation *arguments, unsigned fields)
{
    if (fields & FIELD_TOPIC)
        arguments->topic = &orders;
    if (fields & FIELD_CURSOR) {
        arguments->cursor = &cursor;
        arguments->holder = cursor.holder;
    }
    if (fields & FIELD_NAME)
        arguments->name = "name";
    if (fields & FIELD_OTHER_NAME)
        arguments->other_name = "other";
}

static void set_numbers(struct mutation *arguments, unsigned fields)
{
    if (fields & FIELD_ID)
        arguments->id = WIDE(0x21);
    if (fields & FIELD_FLAGS)
        arguments->flags = FLAGS;
    if (fields & FIELD_START)
        arguments->sequence = WIDE(0x22);
    if (fields & FIELD_COUNT)
        arguments->count = 0x23;
    if (fields & FIELD_MILLISECONDS)
        arguments->lease_ms = 0x24;
    if (fields & FIELD_DELAY)
        arguments->delay_ms = 0x25;
    if (fields & FIELD_PARTITIONS)
        arguments->partitions = 0x26;
    if (fields & FIELD_TICKET)
        arguments->ticket = WIDE(0x27);
    if (fields & FIELD_LIMITS)
        arguments->limits =
            (struct walrus_read_limits){.max_bytes = 0x28, .max_entries = 0x29, .count_delimiters = true};
}

static void set_settings(struct mutation *arguments, unsigned fields)
{
    if (fields & FIELD_CONSISTENCY) {
        arguments->has_consistency = true;
        arguments->consistency = (struct walrus_consistency){WALRUS_AT_LEAST_ONCE, 0x31};
    }
    if (fields & (FIELD_SETTINGS | FIELD_DEFAULTS)) {
        arguments->has_settings = (fields & FIELD_SETTINGS) != 0;
        arguments->settings = (struct walrus_topic_settings){.attributes = {0x32, 0x33, 0x34},
                                                             .sync = {WALRUS_SYNC_EVERY, 0x35},
                                                             .framing = WALRUS_FRAMING_WRITE,
                                                             .retention = {WALRUS_RETAIN_AGE, WIDE(0x36)}};
    }
    if (fields & FIELD_QUEUE) {
        arguments->has_queue = true;
        arguments->lease_ms = 0x37;
        arguments->max_deliveries = 0x38;
        arguments->other_name = "letters";
    }
    if (fields & FIELD_UNDO)
        arguments->undo = (struct walrus_undo_settings){.time_ms = WIDE(0x39), .bytes = WIDE(0x3a)};
    if (fields & FIELD_EXTRAS) {
        arguments->has_extras = true;
        arguments->retention_bytes = WIDE(0x3b);
        arguments->extras_version = WIDE(0x3c);
        arguments->annotation = "annotation";
    }
}

static void set_entries(struct mutation *arguments, unsigned fields)
{
    if (fields & FIELD_PRODUCER) {
        arguments->has_producer = true;
        arguments->producer = (struct service_producer){.id = WIDE(0x41), .epoch = 0x42, .first_number = 0x43};
    }
    if (fields & FIELD_METADATA) {
        arguments->has_metadata = true;
        arguments->metadata = metadata_with_header(fields & FIELD_DUE_TIME ? WALRUS_NOT_BEFORE : "header");
    }
    if (fields & FIELD_ENTRIES)
        arguments->slices = slices;
    if (fields & FIELD_BATCH)
        arguments->batch = batch;
    if (fields & (FIELD_ENTRIES | FIELD_BATCH))
        arguments->count = ENTRY_COUNT;
}

static struct mutation arguments_of(const struct released_operation *operation, unsigned fields)
{
    struct mutation arguments = {.kind = operation->is_read ? 0 : operation->kind};
    set_handles_and_names(&arguments, fields);
    set_numbers(&arguments, fields);
    set_settings(&arguments, fields);
    set_entries(&arguments, fields);
    return arguments;
}

/* ---- comparing --------------------------------------------------------------------------------------------------- */

#define SAME(member) assert_int_equal(got->member, sent->member)

static void expect_text(const char *got, const char *sent)
{
    assert_string_equal(got != NULL ? got : "(none)", sent != NULL ? sent : "(none)");
}

static void expect_topic(const struct service_topic *got, const struct service_topic *sent)
{
    assert_int_equal(got != NULL, sent != NULL);
    if (got == NULL || sent == NULL)
        return;
    SAME(id);
    expect_text(got->name, sent->name);
}

static void expect_entries(const struct mutation *got, const struct mutation *sent)
{
    for (size_t i = 0; sent->slices != NULL && i < ENTRY_COUNT; i++) {
        SAME(slices[i].length);
        assert_memory_equal(got->slices[i].data, sent->slices[i].data, sent->slices[i].length);
    }
    for (size_t i = 0; sent->batch != NULL && i < ENTRY_COUNT; i++) {
        expect_topic(got->batch[i].topic, sent->batch[i].topic);
        SAME(batch[i].length);
        assert_memory_equal(got->batch[i].data, sent->batch[i].data, sent->batch[i].length);
    }
    for (size_t i = 0; sent->metadata != NULL && i < ENTRY_COUNT; i++) {
        SAME(metadata[i].length);
        assert_memory_equal(got->metadata[i].data, sent->metadata[i].data, sent->metadata[i].length);
    }
}

static void expect_settings(const struct mutation *got, const struct mutation *sent)
{
    SAME(has_queue);
    SAME(max_deliveries);
    SAME(has_consistency);
    SAME(consistency.mode);
    SAME(consistency.interval_entries);
    SAME(has_settings);
    SAME(settings.attributes.mode);
    SAME(settings.attributes.uid);
    SAME(settings.attributes.gid);
    SAME(settings.sync.mode);
    SAME(settings.sync.interval_ms);
    SAME(settings.framing);
    SAME(settings.retention.mode);
    SAME(settings.retention.limit);
    SAME(undo.time_ms);
    SAME(undo.bytes);
    SAME(has_extras);
    SAME(retention_bytes);
    SAME(extras_version);
    expect_text(got->annotation, sent->annotation);
}

static void expect_arguments(const struct mutation *got, const struct mutation *sent)
{
    SAME(kind);
    SAME(session);
    SAME(serial);
    SAME(stamp.time_ns);
    SAME(stamp.first_id);
    SAME(stamp.uid);
    SAME(stamp.gid);
    expect_topic(got->topic, sent->topic);
    SAME(holder.session);
    SAME(holder.number);
    expect_text(got->name, sent->name);
    expect_text(got->other_name, sent->other_name);
    SAME(id);
    SAME(flags);
    SAME(lease_ms);
    SAME(delay_ms);
    SAME(sequence);
    SAME(count);
    SAME(has_metadata);
    SAME(has_producer);
    SAME(producer.id);
    SAME(producer.epoch);
    SAME(producer.first_number);
    SAME(partitions);
    SAME(ticket);
    SAME(limits.max_bytes);
    SAME(limits.max_entries);
    SAME(limits.count_delimiters);
    expect_settings(got, sent);
    expect_entries(got, sent);
}

/* ---- requests ---------------------------------------------------------------------------------------------------- */

static struct service_topic *find_topic(void *context, uint64_t number)
{
    (void)context;
    if (number == orders.number)
        return &orders;
    return number == refunds.number ? &refunds : NULL;
}

static struct service_cursor *find_cursor(void *context, uint64_t number)
{
    (void)context;
    return number == cursor.number ? &cursor : NULL;
}

static void make_read_request(struct operation_request *request, enum query_kind kind, const struct mutation *arguments,
                              unsigned fields)
{
    struct walrus_position from = position;
    struct query query = {.kind = kind,
                          .flags = arguments->flags,
                          .timeout_ms = arguments->lease_ms,
                          .topic = arguments->topic,
                          .cursor = arguments->cursor,
                          .name = arguments->name,
                          .start = arguments->sequence,
                          .count = arguments->count,
                          .limits = &arguments->limits,
                          .settings = arguments->has_settings ? &arguments->settings : NULL,
                          .position = &from};
    if (fields & FIELD_NAMES) {
        query.names = names;
        query.count = sizeof names / sizeof names[0];
    }
    request_from_query(request, &query);
}

static void expect_request(const struct buffer *wire, unsigned number, const struct mutation *sent, unsigned fields)
{
    struct operation_source source = {
        .reader = {.at = wire->bytes, .left = wire->length}, .topic = find_topic, .cursor = find_cursor};
    struct operation_request got = {0};
    assert_int_equal(request_decode(&source, &got, NULL), WALRUS_OK);
    assert_int_equal(got.number, number);
    expect_arguments(&got.arguments, sent);
    assert_ptr_equal(got.arguments.cursor, sent->cursor);
    if (fields & FIELD_POSITION) {
        assert_int_equal(got.position.sequence, position.sequence);
        assert_int_equal(got.position.offset, position.offset);
    }
    for (size_t i = 0; (fields & FIELD_NAMES) && i < sizeof names / sizeof names[0]; i++)
        assert_string_equal(row_get_text(&got.name_list), names[i]);
    assert_int_equal(got.name_list.left, 0);
    free(got.storage);
}

static void print_request(FILE *out, const struct released_operation *operation, const char *variant, unsigned fields)
{
    const struct mutation arguments = arguments_of(operation, fields);
    struct operation_request request;
    struct buffer wire = {0};
    if (operation->is_read)
        make_read_request(&request, operation->kind, &arguments, fields);
    else
        request_from_mutation(&request, &arguments);
    request_encode(&wire, &request);
    fprintf(out, "request %s%s:", operation->name, variant);
    print_bytes(out, wire.bytes, wire.length);

    /* The sender adds the payloads. */
    for (size_t i = 0; (fields & (FIELD_ENTRIES | FIELD_BATCH)) && i < ENTRY_COUNT; i++)
        buffer_append(&wire, slices[i].data, slices[i].length);
    assert_false(wire.failed);
    expect_request(&wire, request.number, &arguments, fields);
    buffer_free(&wire);
}

/* ---- mutations --------------------------------------------------------------------------------------------------- */

static void print_mutation(FILE *out, const struct released_operation *operation, const char *variant, unsigned fields)
{
    struct mutation sent = arguments_of(operation, fields);
    sent.session = 0x51;
    sent.serial = 0x52;
    sent.stamp = (struct walrus_stamp){.time_ns = WIDE(0x53), .first_id = 0x54, .uid = 0x55, .gid = 0x56};
    if (sent.kind == MUTATION_CURSOR_OPEN || sent.kind == MUTATION_END_SESSION)
        sent.holder = cursor.holder;
    assert_int_equal(mutation_check(&sent, NULL), WALRUS_OK);
    size_t length = mutation_encoded_size(&sent);
    uint8_t *bytes = malloc(length);
    assert_non_null(bytes);
    assert_int_equal(mutation_encode(&sent, bytes), length);
    fprintf(out, "mutation %s%s:", operation->name, variant);
    print_bytes(out, bytes, length);

    struct decoded_mutation got;
    assert_int_equal(mutation_decode(bytes, length, &got, NULL), WALRUS_OK);
    sent.flags &= ~mutation_haste_flags(&sent);
    expect_arguments(&got.mutation, &sent);
    decoded_mutation_free(&got);
    free(bytes);
}

/* ---- all operations ---------------------------------------------------------------------------------------------- */

typedef void printer(FILE *out, const struct released_operation *operation, const char *variant, unsigned fields);

static void print_variants(FILE *out, const struct released_operation *operation, printer *print)
{
    unsigned all = operation->required | operation->optional;
    print(out, operation, "", all);
    if (all & FIELD_DUE_TIME)
        print(out, operation, " without a due time", all & ~(unsigned)FIELD_DUE_TIME);
    if (operation->optional != 0)
        print(out, operation, " without optional fields", operation->required);
}

void print_requests(FILE *out)
{
    for (size_t i = 0; i < OPERATION_COUNT; i++)
        print_variants(out, &operations[i], print_request);
}

void print_mutations(FILE *out)
{
    for (size_t i = 0; i < OPERATION_COUNT; i++) {
        if (!operations[i].is_read)
            print_variants(out, &operations[i], print_mutation);
    }
}
