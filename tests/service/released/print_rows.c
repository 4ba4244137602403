/*
 * The rows of replies. Each number is the position of its field. A row with flags is printed once without any, and
 * once for each flag.
 */
#include <stdlib.h>

#include "released_bytes.h"
#include "service/core/rows.h"

/* A later version may add fields at the end. They are zero here, so the length and the last zeros are not printed. */
static void print_row(FILE *out, const char *name, const struct row_type *type, const void *row)
{
    struct buffer wire = {0};
    row_put(&wire, type, row);
    assert_false(wire.failed);
    size_t length = wire.length - sizeof(uint64_t);
    const uint8_t *fields = wire.bytes + sizeof(uint64_t);
    assert_int_equal(wire_load64(wire.bytes), length);
    while (length > 0 && fields[length - 1] == 0)
        length--;
    fprintf(out, "row %s:", name);
    print_bytes(out, fields, length);

    struct wire_reader reader = {.at = wire.bytes, .left = wire.length};
    struct buffer again = {0};
    void *decoded = malloc(type->bytes);
    assert_non_null(decoded);
    row_get(&reader, type, decoded);
    assert_false(reader.failed);
    row_put(&again, type, decoded);
    assert_int_equal(again.length, wire.length);
    assert_memory_equal(again.bytes, wire.bytes, wire.length);
    free(decoded);
    buffer_free(&again);
    buffer_free(&wire);
}

static void print_error_row(FILE *out)
{
    const struct walrus_error row = {
        .code = 1, .system_errno = 2, .segment = 3, .segment_offset = 4, .sequence = 5, .message = "message"};
    print_row(out, "error", &row_error, &row);
}

static void print_log_info_row(FILE *out, int flag)
{
    const struct walrus_log_info row = {.topic_count = 1,
                                        .namespace_count = 2,
                                        .segment_count = 3,
                                        .block_count = 4,
                                        .block_bytes = 5,
                                        .sync.mode = 6,
                                        .sync.interval_ms = 7,
                                        .consistency.mode = 8,
                                        .consistency.interval_entries = 9,
                                        .retention.mode = 10,
                                        .retention.limit = 11,
                                        .backend = 12,
                                        .backend_reason = "backend_reason",
                                        .io_uring_active = flag == 1,
                                        .io_uring_writes = flag == 2,
                                        .io_uring_reads = flag == 3,
                                        .io_uring_reason = "io_uring_reason",
                                        .appended_entries = 18,
                                        .batches = 19,
                                        .syncs = 20,
                                        .sync_failures = 21,
                                        .checkpoints = 22,
                                        .freed_blocks = 23,
                                        .freed_bytes = 24,
                                        .clean_marks = 25,
                                        .recovery_ns = 26,
                                        .recovery_walked_bytes = 27,
                                        .recovered_torn_tails = 28,
                                        .recovered_batches_dropped = 29,
                                        .recovered_damages = 30,
                                        .recovered_adopted = 31,
                                        .recovery_note = "recovery_note",
                                        .damaged_cursors = 33,
                                        .sync_p50_ns = 34,
                                        .sync_p99_ns = 35,
                                        .sync_max_ns = 36,
                                        .reserved_bytes = 37,
                                        .read_only = flag == 4};
    print_row(out, "log_info", &row_log_info, &row);
}

static void print_topic_info_row(FILE *out, int flag)
{
    const struct walrus_topic_info row = {.id = 1,
                                          .settings.attributes.mode = 2,
                                          .settings.attributes.uid = 3,
                                          .settings.attributes.gid = 4,
                                          .settings.sync.mode = 5,
                                          .settings.sync.interval_ms = 6,
                                          .settings.framing = 7,
                                          .settings.retention.mode = 8,
                                          .settings.retention.limit = 9,
                                          .sync_inherited = flag == 1,
                                          .retention_inherited = flag == 2,
                                          .deleted = flag == 3,
                                          .refuses_appends = flag == 4,
                                          .first_sequence = 14,
                                          .next_sequence = 15,
                                          .first_offset = 16,
                                          .next_offset = 17,
                                          .durable_sequence = 18,
                                          .block_count = 19,
                                          .block_bytes = 20,
                                          .created_ns = 21,
                                          .appended_ns = 22,
                                          .damages = 23,
                                          .last_error = 24,
                                          .last_errno = 25,
                                          .last_error_ns = 26,
                                          .last_error_message = "last_error_message",
                                          .gone_entries = 28,
                                          .gone_bytes = 29,
                                          .drops_unfinished = flag == 5,
                                          .has_size_limit = flag == 6,
                                          .has_annotation = flag == 7};
    print_row(out, "topic_info", &row_topic_info, &row);
}

static void print_settings_row(FILE *out)
{
    const struct walrus_topic_settings row = {.attributes.mode = 1,
                                              .attributes.uid = 2,
                                              .attributes.gid = 3,
                                              .sync.mode = 4,
                                              .sync.interval_ms = 5,
                                              .framing = 6,
                                              .retention.mode = 7,
                                              .retention.limit = 8};
    print_row(out, "settings", &row_settings, &row);
}

static void print_extras_row(FILE *out)
{
    const struct walrus_topic_extras row = {.retention_bytes = 1, .version = 2, .annotation = "annotation"};
    print_row(out, "extras", &row_extras, &row);
}

static void print_node_row(FILE *out)
{
    const struct walrus_node row = {.kind = 1,
                                    .id = 2,
                                    .name = "name",
                                    .attributes.mode = 4,
                                    .attributes.uid = 5,
                                    .attributes.gid = 6,
                                    .created_ns = 7,
                                    .changed_ns = 8,
                                    .partitions = 9};
    print_row(out, "node", &row_node, &row);
}

static void print_consistency_row(FILE *out)
{
    const struct walrus_consistency row = {.mode = 1, .interval_entries = 2};
    print_row(out, "consistency", &row_consistency, &row);
}

static void print_group_row(FILE *out, int flag)
{
    const struct walrus_group_info row = {.name = "name",
                                          .id = 2,
                                          .consistency.mode = 3,
                                          .consistency.interval_entries = 4,
                                          .consistency_inherited = flag == 1,
                                          .created_ns = 6,
                                          .is_temporary = flag == 2};
    print_row(out, "group", &row_group, &row);
}

static void print_cursor_row(FILE *out, int flag)
{
    const struct walrus_cursor_info row = {.group = "group",
                                           .sequence = 2,
                                           .durable_sequence = 3,
                                           .lag_entries = 4,
                                           .lag_bytes = 5,
                                           .taken_entries = 6,
                                           .overtaken_entries = 7,
                                           .checkpointed_ns = 8,
                                           .handle_count = 9,
                                           .consistency.mode = 10,
                                           .consistency.interval_entries = 11,
                                           .damaged = flag == 1};
    print_row(out, "cursor", &row_cursor, &row);
}

static void print_receipt_row(FILE *out)
{
    const struct walrus_receipt row = {.sequence = 1, .offset = 2};
    print_row(out, "receipt", &row_receipt, &row);
}

static void print_limits_row(FILE *out, int flag)
{
    const struct walrus_read_limits row = {.max_bytes = 1, .max_entries = 2, .count_delimiters = flag == 1};
    print_row(out, "limits", &row_limits, &row);
}

static void print_report_row(FILE *out, int flag)
{
    const struct service_cursor_report row = {.topic = "topic",
                                              .next_sequence = 2,
                                              .cursor.group = "group",
                                              .cursor.sequence = 4,
                                              .cursor.durable_sequence = 5,
                                              .cursor.lag_entries = 6,
                                              .cursor.lag_bytes = 7,
                                              .cursor.taken_entries = 8,
                                              .cursor.overtaken_entries = 9,
                                              .cursor.checkpointed_ns = 10,
                                              .cursor.handle_count = 11,
                                              .cursor.consistency.mode = 12,
                                              .cursor.consistency.interval_entries = 13,
                                              .cursor.damaged = flag == 1,
                                              .queue.in_flight = 15,
                                              .queue.oldest_age_ns = 16,
                                              .queue.waiting_again = 17,
                                              .queue.redeliveries = 18,
                                              .queue.dead_letters = 19,
                                              .queue.missed_entries = 20,
                                              .last_consumer.program = "program",
                                              .last_consumer.pid = 22,
                                              .last_consumer.time_ns = 23,
                                              .last_consumer.first_sequence = 24,
                                              .backlog.lag_ns = 25,
                                              .backlog.delayed_entries = 26,
                                              .backlog.next_due_in_ns = 27,
                                              .schedule.waiting_for_key = 28,
                                              .schedule.due_later = 29,
                                              .schedule.is_at_limit = flag == 2};
    print_row(out, "report", &row_report, &row);
}

static void print_space_row(FILE *out, int flag)
{
    const struct service_space row = {.free_bytes = 1,
                                      .total_bytes = 2,
                                      .undo.settings.time_ms = 3,
                                      .undo.settings.bytes = 4,
                                      .undo.configured = flag == 1,
                                      .undo.default_retention = flag == 2,
                                      .undo.consumed_bytes = 7,
                                      .undo.deleted_bytes = 8,
                                      .undo.deleted_topics = 9};
    print_row(out, "space", &row_space, &row);
}

static void print_deleted_row(FILE *out)
{
    const struct walrus_deleted_topic row = {.name = "name",
                                             .id = 2,
                                             .attributes.mode = 3,
                                             .attributes.uid = 4,
                                             .attributes.gid = 5,
                                             .deleted_ns = 6,
                                             .expires_ns = 7,
                                             .first_sequence = 8,
                                             .next_sequence = 9,
                                             .stream_bytes = 10,
                                             .block_bytes = 11};
    print_row(out, "deleted", &row_deleted, &row);
}

static void print_queue_row(FILE *out)
{
    const struct walrus_queue_settings row = {.job_timeout_ms = 1, .max_deliveries = 2, .dead_letter = "dead_letter"};
    print_row(out, "queue", &row_queue, &row);
}

static void print_undo_row(FILE *out)
{
    const struct walrus_undo_settings row = {.time_ms = 1, .bytes = 2};
    print_row(out, "undo", &row_undo, &row);
}

static void print_run_row(FILE *out)
{
    const struct walrus_run row = {.first = 1, .end = 2};
    print_row(out, "run", &row_run, &row);
}

static void print_offset_row(FILE *out)
{
    const struct service_offset row = {.topic = "topic", .offset = 2, .text = "text"};
    print_row(out, "offset", &row_offset, &row);
}

static void print_broker_row(FILE *out)
{
    const struct service_broker row = {.node = 1, .address = "address", .epoch = 3};
    print_row(out, "broker", &row_broker, &row);
}

void print_rows(FILE *out)
{
    print_row(out, "number", &row_number, &(uint64_t){0x0807060504030201});
    print_error_row(out);
    for (int flag = 0; flag <= 4; flag++)
        print_log_info_row(out, flag);
    for (int flag = 0; flag <= 7; flag++)
        print_topic_info_row(out, flag);
    print_settings_row(out);
    print_extras_row(out);
    print_node_row(out);
    print_consistency_row(out);
    for (int flag = 0; flag <= 2; flag++)
        print_group_row(out, flag);
    for (int flag = 0; flag <= 1; flag++)
        print_cursor_row(out, flag);
    print_receipt_row(out);
    for (int flag = 0; flag <= 1; flag++)
        print_limits_row(out, flag);
    for (int flag = 0; flag <= 2; flag++)
        print_report_row(out, flag);
    for (int flag = 0; flag <= 2; flag++)
        print_space_row(out, flag);
    print_deleted_row(out);
    print_queue_row(out);
    print_undo_row(out);
    print_run_row(out);
    print_offset_row(out);
    print_broker_row(out);
}
