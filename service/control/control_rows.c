#include "service/control/control_rows.h"

#include "service/control/control_fields.h"

static const struct control_field number_field = {.bytes = sizeof(uint64_t), .kind = CONTROL_NUMBER};
static const struct control_table number_table = {&number_field, 1, sizeof(uint64_t)};

#define STRUCT struct service_cursor_report
static const struct control_field control_report_fields[] = {
    POINTER(topic),
    NUMBER(next_sequence),
    POINTER(cursor.group),
    NUMBER(cursor.sequence),
    NUMBER(cursor.durable_sequence),
    NUMBER(cursor.lag_entries),
    NUMBER(cursor.lag_bytes),
    NUMBER(cursor.taken_entries),
    NUMBER(cursor.overtaken_entries),
    NUMBER(cursor.checkpointed_ns),
    NUMBER(cursor.handle_count),
    NUMBER(cursor.consistency.mode),
    NUMBER(cursor.consistency.interval_entries),
    FLAG(cursor.damaged),
    NUMBER(queue.in_flight),
    NUMBER(queue.oldest_age_ns),
    NUMBER(queue.waiting_again),
    NUMBER(queue.redeliveries),
    NUMBER(queue.dead_letters),
    NUMBER(queue.missed_entries),
    CHARACTERS(last_consumer.program),
    NUMBER(last_consumer.pid),
    NUMBER(last_consumer.time_ns),
    NUMBER(last_consumer.first_sequence),
};
TABLE(control_report, 232);
#undef STRUCT

#define STRUCT struct service_space
static const struct control_field control_space_fields[] = {
    NUMBER(free_bytes),          NUMBER(total_bytes),        NUMBER(undo.settings.time_ms),
    NUMBER(undo.settings.bytes), FLAG(undo.configured),      FLAG(undo.default_retention),
    NUMBER(undo.consumed_bytes), NUMBER(undo.deleted_bytes), NUMBER(undo.deleted_topics),
};
TABLE(control_space, 64);
#undef STRUCT

#define STRUCT struct walrus_deleted_topic
static const struct control_field control_deleted_fields[] = {
    POINTER(name),          NUMBER(id),           NUMBER(attributes.mode), NUMBER(attributes.uid),
    NUMBER(attributes.gid), NUMBER(deleted_ns),   NUMBER(expires_ns),      NUMBER(first_sequence),
    NUMBER(next_sequence),  NUMBER(stream_bytes), NUMBER(block_bytes),
};
TABLE(control_deleted, 80);
#undef STRUCT

#define STRUCT struct walrus_queue_settings
static const struct control_field control_queue_fields[] = {NUMBER(job_timeout_ms), NUMBER(max_deliveries),
                                                            CHARACTERS(dead_letter)};
TABLE(control_queue, 1032);
#undef STRUCT

const struct control_table *control_row_table(uint64_t kind)
{
    static const struct control_table *const tables[QUERY_KIND_END] = {
        [QUERY_LOOKUP] = &control_node_table,
        [QUERY_LIST] = &control_node_table,
        [QUERY_STREAM_AFTER] = &number_table,
        [QUERY_STREAM_GONE] = &number_table,
        [QUERY_CURSOR_REPORTS] = &control_report_table,
        [QUERY_SPACE] = &control_space_table,
        [QUERY_DELETED] = &control_deleted_table,
        [QUERY_GROUP_QUEUE] = &control_queue_table,
        [QUERY_DELIVERIES] = &number_table,
        [QUERY_MISSED] = &number_table,
    };
    return kind < QUERY_KIND_END ? tables[kind] : NULL;
}
