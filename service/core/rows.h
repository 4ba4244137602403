/*
 * rows.h - the service's value structs as bytes between processes.
 *
 * A row is a block (wire.h) of numbers and texts, in the order of the struct's list in rows.c. New fields go at the
 * end. A reader skips the fields that it does not know, and reads missing ones as 0 or "".
 */
#ifndef WALRUS_SERVICE_ROWS_H
#define WALRUS_SERVICE_ROWS_H

#include <walrus/walrus_budget.h>
#include <walrus/walrus_copy.h>
#include <walrus/walrus_directories.h>
#include <walrus/walrus_logged.h>
#include <walrus/walrus_queue.h>

#include "service/base/wire.h"
#include "service/core/broker.h"
#include "service/core/excerpts.h"
#include "service/core/outcomes.h"

struct row_type {
    const struct row_field *fields;
    size_t field_count;
    size_t bytes; /* of the struct */
    /* The type of the struct's first member, whose fields come before `fields`. NULL: there is none. */
    const struct row_type *base;
};

extern const struct row_type row_blocks, row_broker, row_consistency, row_cursor, row_deleted, row_error, row_group,
    row_job, row_limits, row_log_info, row_node, row_number, row_offset, row_packing, row_queue, row_receipt,
    row_report, row_run, row_settings, row_extras, row_space, row_topic_info, row_topic_report, row_undo, row_unique,
    row_worker, row_outcome, row_excerpt, row_holder, row_copy_place, row_directory, row_job_rules, row_piece,
    row_budget;

/* Room for the result of any query. */
union any_row {
    uint64_t number;
    struct walrus_log_info log;
    struct walrus_topic_info topic;
    struct walrus_topic_extras extras;
    struct walrus_copy_place copy_place;
    struct walrus_directory_settings directory;
    struct walrus_budget budget;
    struct walrus_node node;
    struct walrus_name_holder holder;
    struct walrus_run run;
    struct walrus_deleted_topic deleted;
    struct walrus_group_info group;
    struct walrus_queue_settings queue;
    struct walrus_job_rules job_rules;
    struct service_space space;
    struct walrus_space blocks;
    struct walrus_unique_info unique;
    struct service_worker_report worker;
    struct service_offset offset;
    struct service_broker broker;
    struct service_cursor_report report;
    struct service_job job;
    struct topic_excerpt excerpt;
    struct outcome_row outcome;
    struct walrus_piece piece;
};

void row_put(struct buffer *wire, const struct row_type *type, const void *row);

/* Fills all of `row`. Its text pointers point into the message. */
void row_get(struct wire_reader *reader, const struct row_type *type, void *row);

/* A text is a block and a zero byte. The result points into the message, and is "" after a failure. */
void row_put_text(struct buffer *wire, const char *text);
const char *row_get_text(struct wire_reader *reader);

/* As wire_number(), and fails above `most`. */
uint64_t row_get_bounded(struct wire_reader *reader, uint64_t most);

/* For a bool or an unsigned field of 4 or 8 bytes. Storing returns false if the number does not fit. */
uint64_t row_load_number(const void *place, size_t bytes);
bool row_store_number(void *place, size_t bytes, uint64_t number);

#endif
