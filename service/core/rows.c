#include "service/core/rows.h"

#include <errno.h>
#include <string.h>

#define ERRNO_MAX 511 /* the kernel refuses a FUSE reply with a higher one */

enum form { FORM_NUMBER, FORM_FLAG, FORM_CHARACTERS, FORM_POINTER, FORM_SLICE };

struct row_field {
    uint16_t offset;
    uint16_t bytes;
    enum form form;
};

#define FIELD(field, form) {offsetof(STRUCT, field), sizeof(((STRUCT *)NULL)->field), form}
#define NUMBER(field) FIELD(field, FORM_NUMBER)
#define FLAG(field) FIELD(field, FORM_FLAG)
#define CHARACTERS(field) FIELD(field, FORM_CHARACTERS)
#define POINTER(field) FIELD(field, FORM_POINTER)
#define SLICE(field) FIELD(field, FORM_SLICE)

/*
 * If a struct grows, append the new field to its list and correct the size. tests/structure/test_control_fields.py
 * finds a new field that fits in the padding.
 */
#define TABLE(name, size, ...)                                                                                         \
    _Static_assert(sizeof(STRUCT) == (size), "a field of this struct is not sent");                                    \
    const struct row_type row_##name = {name##_fields, sizeof name##_fields / sizeof name##_fields[0], sizeof(STRUCT), \
                                        __VA_ARGS__}

static const struct row_field number_field = {.bytes = sizeof(uint64_t), .form = FORM_NUMBER};
const struct row_type row_number = {&number_field, 1, sizeof(uint64_t)};

#define STRUCT struct walrus_error
static const struct row_field error_fields[] = {
    NUMBER(code), NUMBER(system_errno), NUMBER(segment), NUMBER(segment_offset), NUMBER(sequence), CHARACTERS(message),
};
TABLE(error, 432);
#undef STRUCT

#define STRUCT struct outcome_row
static const struct row_field outcome_fields[] = {
    NUMBER(kind),   NUMBER(outcome),   NUMBER(first),  NUMBER(end),        SLICE(text),
    FLAG(has_more), FLAG(has_expired), SLICE(letters), NUMBER(deliveries),
};
TABLE(outcome, 72);
#undef STRUCT

#define STRUCT struct topic_excerpt
static const struct row_field excerpt_fields[] = {
    NUMBER(index),          NUMBER(id),         NUMBER(next_sequence), NUMBER(appended_ns),     NUMBER(skipped),
    NUMBER(framing),        FLAG(has_text),     SLICE(text),           NUMBER(attributes.mode), NUMBER(attributes.uid),
    NUMBER(attributes.gid), NUMBER(created_ns), NUMBER(first_offset),  NUMBER(stream_bytes),    NUMBER(block_bytes),
    FLAG(has_times),
};
TABLE(excerpt, 112);
#undef STRUCT

#define STRUCT struct walrus_copy_place
static const struct row_field copy_place_fields[] = {
    NUMBER(log_id),   NUMBER(version), NUMBER(copied),   NUMBER(last_ns),
    NUMBER(floor_ns), FLAG(is_open),   CHARACTERS(text), FLAG(takes_logged_times),
};
TABLE(copy_place, 944);
#undef STRUCT

#define STRUCT struct walrus_piece
static const struct row_field piece_fields[] = {NUMBER(first), NUMBER(end), NUMBER(oldest_s), NUMBER(newest_s)};
TABLE(piece, 32);
#undef STRUCT

#define STRUCT struct walrus_log_info
static const struct row_field log_info_fields[] = {
    NUMBER(topic_count),
    NUMBER(namespace_count),
    NUMBER(segment_count),
    NUMBER(block_count),
    NUMBER(block_bytes),
    NUMBER(sync.mode),
    NUMBER(sync.interval_ms),
    NUMBER(consistency.mode),
    NUMBER(consistency.interval_entries),
    NUMBER(retention.mode),
    NUMBER(retention.limit),
    NUMBER(backend),
    CHARACTERS(backend_reason),
    FLAG(io_uring_active),
    FLAG(io_uring_writes),
    FLAG(io_uring_reads),
    CHARACTERS(io_uring_reason),
    NUMBER(appended_entries),
    NUMBER(batches),
    NUMBER(syncs),
    NUMBER(sync_failures),
    NUMBER(checkpoints),
    NUMBER(freed_blocks),
    NUMBER(freed_bytes),
    NUMBER(clean_marks),
    NUMBER(recovery_ns),
    NUMBER(recovery_walked_bytes),
    NUMBER(recovered_torn_tails),
    NUMBER(recovered_batches_dropped),
    NUMBER(recovered_damages),
    NUMBER(recovered_adopted),
    CHARACTERS(recovery_note),
    NUMBER(damaged_cursors),
    NUMBER(sync_p50_ns),
    NUMBER(sync_p99_ns),
    NUMBER(sync_max_ns),
    NUMBER(reserved_bytes),
    FLAG(read_only),
};
TABLE(log_info, 672);
#undef STRUCT

/* The members from `retention_bytes` on are not sent. Front ends get them from queries and reports of their own. */
#define STRUCT struct walrus_topic_info
static const struct row_field topic_info_fields[] = {
    NUMBER(id),
    NUMBER(settings.attributes.mode),
    NUMBER(settings.attributes.uid),
    NUMBER(settings.attributes.gid),
    NUMBER(settings.sync.mode),
    NUMBER(settings.sync.interval_ms),
    NUMBER(settings.framing),
    NUMBER(settings.retention.mode),
    NUMBER(settings.retention.limit),
    FLAG(sync_inherited),
    FLAG(retention_inherited),
    FLAG(deleted),
    FLAG(refuses_appends),
    NUMBER(first_sequence),
    NUMBER(next_sequence),
    NUMBER(first_offset),
    NUMBER(next_offset),
    NUMBER(durable_sequence),
    NUMBER(block_count),
    NUMBER(block_bytes),
    NUMBER(created_ns),
    NUMBER(appended_ns),
    NUMBER(damages),
    NUMBER(last_error),
    NUMBER(last_errno),
    NUMBER(last_error_ns),
    CHARACTERS(last_error_message),
    NUMBER(gone_entries),
    NUMBER(gone_bytes),
    FLAG(drops_unfinished),
    FLAG(has_size_limit),
    FLAG(has_annotation),
    FLAG(is_unique),
    NUMBER(sync_directory),
    NUMBER(retention_directory),
    FLAG(is_queue),
    FLAG(has_logged_times),
    FLAG(has_total),
};
TABLE(topic_info, 448);
#undef STRUCT

/* In a report, the last fields of the info follow the space. */
#define INFO_FIELDS_AFTER_SPACE 6
static const struct row_type row_topic_info_of_report = {
    topic_info_fields, sizeof topic_info_fields / sizeof topic_info_fields[0] - INFO_FIELDS_AFTER_SPACE,
    sizeof(struct walrus_topic_info)};

#define STRUCT struct service_topic_report
static const struct row_field topic_report_fields[] = {
    NUMBER(space.disk_bytes), NUMBER(space.packed_bytes), NUMBER(space.plain_bytes),   NUMBER(space.waiting_bytes),
    FLAG(info.is_unique),     NUMBER(unique.ids),         NUMBER(unique.repeats),      NUMBER(waiting_letters),
    NUMBER(refusal_errno),    FLAG(ids_have_expired),     NUMBER(info.sync_directory), NUMBER(info.retention_directory),
    FLAG(awaits_worker),      FLAG(info.is_queue),        FLAG(info.has_logged_times), FLAG(info.has_total),
    FLAG(is_rotation),        FLAG(ends_with_single_run),
};
TABLE(topic_report, 512, .base = &row_topic_info_of_report);
#undef STRUCT

#define STRUCT struct walrus_job_rules
static const struct row_field job_rules_fields[] = {
    NUMBER(queue.job_timeout_ms),
    NUMBER(queue.max_deliveries),
    CHARACTERS(queue.dead_letter),
    NUMBER(backoff_ms),
    NUMBER(limits.max_running),
    NUMBER(limits.rate_entries),
    NUMBER(limits.rate_period_ms),
    FLAG(is_ordered),
    FLAG(is_paused),
    FLAG(is_queue),
    FLAG(has_own_letters),
    NUMBER(owner),
};
TABLE(job_rules, 1056);
#undef STRUCT

#define STRUCT struct walrus_unique_info
static const struct row_field unique_fields[] = {NUMBER(ids), NUMBER(repeats)};
TABLE(unique, 16);
#undef STRUCT

#define STRUCT struct walrus_space
static const struct row_field blocks_fields[] = {NUMBER(disk_bytes), NUMBER(packed_bytes), NUMBER(plain_bytes),
                                                 NUMBER(waiting_bytes)};
TABLE(blocks, 32);
#undef STRUCT

#define STRUCT struct walrus_packing
static const struct row_field packing_fields[] = {NUMBER(topic_id), NUMBER(end_sequence), NUMBER(done_bytes),
                                                  NUMBER(saved_bytes), FLAG(complete)};
TABLE(packing, 40);
#undef STRUCT

#define STRUCT struct walrus_topic_settings
static const struct row_field settings_fields[] = {
    NUMBER(attributes.mode),  NUMBER(attributes.uid), NUMBER(attributes.gid), NUMBER(sync.mode),
    NUMBER(sync.interval_ms), NUMBER(framing),        NUMBER(retention.mode), NUMBER(retention.limit),
};
TABLE(settings, 48);
#undef STRUCT

#define STRUCT struct walrus_directory_settings
static const struct row_field directory_fields[] = {
    NUMBER(sync.mode),       NUMBER(sync.interval_ms), NUMBER(retention.mode),      NUMBER(retention.limit),
    NUMBER(retention_bytes), NUMBER(sync_directory),   NUMBER(retention_directory), NUMBER(total_bytes),
};
TABLE(directory, 48);
#undef STRUCT

#define STRUCT struct walrus_budget
static const struct row_field budget_fields[] = {
    POINTER(directory), NUMBER(limit_bytes), NUMBER(used_bytes),   NUMBER(state),
    POINTER(topic),     NUMBER(oldest_ns),   NUMBER(age_limit_ms),
};
TABLE(budget, 56);
#undef STRUCT

#define STRUCT struct walrus_topic_extras
static const struct row_field extras_fields[] = {NUMBER(retention_bytes), NUMBER(version), CHARACTERS(annotation)};
TABLE(extras, 848);
#undef STRUCT

#define STRUCT struct walrus_node
static const struct row_field node_fields[] = {
    NUMBER(kind),           NUMBER(id),         POINTER(name),      NUMBER(attributes.mode), NUMBER(attributes.uid),
    NUMBER(attributes.gid), NUMBER(created_ns), NUMBER(changed_ns), NUMBER(partitions),
};
TABLE(node, 56);
#undef STRUCT

#define STRUCT struct walrus_name_holder
static const struct row_field holder_fields[] = {
    POINTER(name),         NUMBER(id),           NUMBER(created_ns),   NUMBER(named_ns),
    NUMBER(next_sequence), FLAG(is_current),     FLAG(is_partitioned), FLAG(is_deleted),
    FLAG(comes_first),     FLAG(is_predecessor), FLAG(is_finished),    POINTER(rotation_of),
};
TABLE(holder, 56);
#undef STRUCT

#define STRUCT struct walrus_consistency
static const struct row_field consistency_fields[] = {NUMBER(mode), NUMBER(interval_entries)};
TABLE(consistency, 8);
#undef STRUCT

#define STRUCT struct walrus_group_info
static const struct row_field group_fields[] = {
    POINTER(name),
    NUMBER(id),
    NUMBER(consistency.mode),
    NUMBER(consistency.interval_entries),
    FLAG(consistency_inherited),
    NUMBER(created_ns),
    FLAG(is_temporary),
    FLAG(was_used),
};
TABLE(group, 40);
#undef STRUCT

#define STRUCT struct walrus_cursor_info
static const struct row_field cursor_fields[] = {
    POINTER(group),
    NUMBER(sequence),
    NUMBER(durable_sequence),
    NUMBER(lag_entries),
    NUMBER(lag_bytes),
    NUMBER(taken_entries),
    NUMBER(overtaken_entries),
    NUMBER(checkpointed_ns),
    NUMBER(handle_count),
    NUMBER(consistency.mode),
    NUMBER(consistency.interval_entries),
    FLAG(damaged),
    FLAG(is_reader),
};
TABLE(cursor, 128);
#undef STRUCT

#define STRUCT struct walrus_receipt
static const struct row_field receipt_fields[] = {NUMBER(sequence), NUMBER(offset)};
TABLE(receipt, 16);
#undef STRUCT

#define STRUCT struct walrus_read_limits
static const struct row_field limits_fields[] = {NUMBER(max_bytes), NUMBER(max_entries), FLAG(count_delimiters)};
TABLE(limits, 24);
#undef STRUCT

#define STRUCT struct service_cursor_report
static const struct row_field report_fields[] = {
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
    NUMBER(backlog.lag_ns),
    NUMBER(backlog.delayed_entries),
    NUMBER(backlog.next_due_in_ns),
    NUMBER(schedule.waiting_for_key),
    NUMBER(schedule.due_later),
    FLAG(schedule.is_at_limit),
    NUMBER(held_sequence),
    NUMBER(held_worker.pid),
    CHARACTERS(held_worker.machine),
    FLAG(is_paused),
    NUMBER(activity.acknowledged),
    NUMBER(activity.failed),
    NUMBER(activity.cancelled),
    NUMBER(activity.quiet_ns),
    NUMBER(activity.longest_job_ns),
    NUMBER(activity.last_failure_age_ns),
    NUMBER(activity.workers),
    NUMBER(activity.busy_workers),
    NUMBER(activity.recent_answers),
    NUMBER(activity.recent_failures),
    FLAG(activity.has_kafka_members),
    NUMBER(ready_ns),
    NUMBER(limits.next_token_in_ns),
    NUMBER(limits.running),
    FLAG(limits.is_blocked),
    FLAG(limits.is_limited),
    FLAG(activity.has_had_workers),
    FLAG(activity.has_just_failed),
    NUMBER(activity.moves),
    FLAG(limits.is_serial),
    FLAG(has_letters),
    FLAG(cursor.is_reader),
    NUMBER(copier_state),
    FLAG(is_of_queue),
};
TABLE(report, 512);
#undef STRUCT

#define STRUCT struct service_worker_report
static const struct row_field worker_fields[] = {
    NUMBER(worker.pid),   CHARACTERS(worker.machine), FLAG(is_busy),
    NUMBER(held_entries), NUMBER(first_held),         NUMBER(held_ns),
};
TABLE(worker, 104);
#undef STRUCT

#define STRUCT struct service_job
static const struct row_field job_fields[] = {
    NUMBER(sequence),  NUMBER(state),       NUMBER(deliveries),  NUMBER(due_ns),
    NUMBER(waits_for), NUMBER(taken_ns),    NUMBER(worker.pid),  CHARACTERS(worker.machine),
    FLAG(has_key),     FLAG(is_unreadable), SLICE(key),          SLICE(start),
    NUMBER(length),    SLICE(failed_topic), SLICE(failed_group), SLICE(reason),
    SLICE(detail),     SLICE(progress),
};
TABLE(job, 240);
#undef STRUCT

#define STRUCT struct service_space
static const struct row_field space_fields[] = {
    NUMBER(free_bytes),          NUMBER(total_bytes),        NUMBER(undo.settings.time_ms),
    NUMBER(undo.settings.bytes), FLAG(undo.configured),      FLAG(undo.default_retention),
    NUMBER(undo.consumed_bytes), NUMBER(undo.deleted_bytes), NUMBER(undo.deleted_topics),
    NUMBER(compression),         FLAG(may_have_packs),       NUMBER(blocks.disk_bytes),
    NUMBER(blocks.packed_bytes), NUMBER(blocks.plain_bytes), NUMBER(blocks.waiting_bytes),
    NUMBER(budget_bytes),        FLAG(lacks_room),
};
TABLE(space, 120);
#undef STRUCT

#define STRUCT struct walrus_deleted_topic
static const struct row_field deleted_fields[] = {
    POINTER(name),       NUMBER(id),         NUMBER(attributes.mode), NUMBER(attributes.uid), NUMBER(attributes.gid),
    NUMBER(deleted_ns),  NUMBER(expires_ns), NUMBER(first_sequence),  NUMBER(next_sequence),  NUMBER(stream_bytes),
    NUMBER(block_bytes), NUMBER(named_ns),   NUMBER(namespace_ns),    NUMBER(partitions),
};
TABLE(deleted, 104);
#undef STRUCT

#define STRUCT struct walrus_queue_settings
static const struct row_field queue_fields[] = {NUMBER(job_timeout_ms), NUMBER(max_deliveries),
                                                CHARACTERS(dead_letter)};
TABLE(queue, 1032);
#undef STRUCT

#define STRUCT struct walrus_undo_settings
static const struct row_field undo_fields[] = {NUMBER(time_ms), NUMBER(bytes)};
TABLE(undo, 16);
#undef STRUCT

#define STRUCT struct walrus_run
static const struct row_field run_fields[] = {NUMBER(first), NUMBER(end)};
TABLE(run, 16);
#undef STRUCT

#define STRUCT struct service_offset
static const struct row_field offset_fields[] = {POINTER(topic), NUMBER(offset), POINTER(text)};
TABLE(offset, 24);
#undef STRUCT

#define STRUCT struct service_broker
static const struct row_field broker_fields[] = {NUMBER(node), POINTER(address), NUMBER(epoch)};
TABLE(broker, 24);
#undef STRUCT

void row_put_text(struct buffer *wire, const char *text)
{
    wire_put_block(wire, text, strlen(text));
    buffer_append(wire, "", 1);
}

const char *row_get_text(struct wire_reader *reader)
{
    struct walrus_slice text = wire_block(reader);
    const uint8_t *end = wire_take(reader, 1);
    reader->failed |= end == NULL || memchr(text.data, '\0', text.length + 1) != end;
    return reader->failed ? "" : text.data;
}

uint64_t row_get_bounded(struct wire_reader *reader, uint64_t most)
{
    uint64_t number = wire_number(reader);
    reader->failed |= number > most;
    return reader->failed ? 0 : number;
}

uint64_t row_load_number(const void *place, size_t bytes)
{
    if (bytes == sizeof(bool))
        return *(const bool *)place;
    return bytes == sizeof(uint32_t) ? *(const uint32_t *)place : *(const uint64_t *)place;
}

bool row_store_number(void *place, size_t bytes, uint64_t number)
{
    if (bytes == sizeof(bool))
        *(bool *)place = number != 0;
    else if (bytes == sizeof(uint32_t))
        *(uint32_t *)place = (uint32_t)number;
    else
        *(uint64_t *)place = number;
    return row_load_number(place, bytes) == number;
}

static void put_fields(struct buffer *wire, const struct row_type *type, const void *row)
{
    for (const struct row_field *field = type->fields; field < type->fields + type->field_count; field++) {
        const void *place = (const char *)row + field->offset;
        if (field->form == FORM_CHARACTERS)
            row_put_text(wire, place);
        else if (field->form == FORM_POINTER)
            row_put_text(wire, *(const char *const *)place != NULL ? *(const char *const *)place : "");
        else if (field->form == FORM_SLICE)
            wire_put_block(wire, ((const struct walrus_slice *)place)->data,
                           ((const struct walrus_slice *)place)->length);
        else
            wire_put_number(wire, row_load_number(place, field->bytes));
    }
}

void row_put(struct buffer *wire, const struct row_type *type, const void *row)
{
    size_t start = wire->length;
    wire_put_number(wire, 0);
    if (type->base != NULL)
        put_fields(wire, type->base, row);
    put_fields(wire, type, row);
    if (!wire->failed)
        wire_store64(wire->bytes + start, wire->length - start - sizeof(uint64_t));
}

static void get_fields(struct wire_reader *fields, const struct row_type *type, void *row)
{
    for (const struct row_field *field = type->fields; field < type->fields + type->field_count; field++) {
        void *place = (char *)row + field->offset;
        if (field->form == FORM_POINTER) {
            *(const char **)place = fields->left > 0 ? row_get_text(fields) : "";
        } else if (fields->left > 0 && field->form == FORM_CHARACTERS) {
            const char *text = row_get_text(fields);
            memcpy(place, text, strnlen(text, field->bytes - 1U));
        } else if (fields->left > 0 && field->form == FORM_SLICE) {
            *(struct walrus_slice *)place = wire_block(fields);
        } else if (fields->left > 0) {
            (void)row_store_number(place, field->bytes, wire_number(fields));
        }
    }
}

/* Callers return the errno of a failure as their status, where 0 means success and negative values are special. */
static void settle_errno(struct walrus_error *error)
{
    if (error->system_errno <= 0 || error->system_errno > ERRNO_MAX)
        error->system_errno = EIO;
}

void row_get(struct wire_reader *reader, const struct row_type *type, void *row)
{
    struct walrus_slice block = wire_block(reader);
    struct wire_reader fields = {.at = block.data, .left = block.length};
    memset(row, 0, type->bytes);
    if (type->base != NULL)
        get_fields(&fields, type->base, row);
    get_fields(&fields, type, row);
    reader->failed |= fields.failed;
    if (type == &row_error)
        settle_errno(row);
}
