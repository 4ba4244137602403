/* job_table.h - the table that `walrus job ls` prints for people. */
#ifndef WALRUS_TOOLS_JOB_TABLE_H
#define WALRUS_TOOLS_JOB_TABLE_H

#include "service/base/buffer.h"
#include "tools/cli/topic_set.h"

enum job_column {
    JOB_COLUMN_TOPIC,
    JOB_COLUMN_PARTITION,
    JOB_COLUMN_SEQUENCE,
    JOB_COLUMN_KEY,
    JOB_COLUMN_STATE,
    JOB_COLUMN_DELIVERIES,
    JOB_COLUMN_DETAIL,
    JOB_COLUMN_PAYLOAD,
    JOB_COLUMN_COUNT
};

/*
 * The table keeps rows back, so that their content can decide the widths of the columns. A long table is printed in
 * pieces, and a column can then become wider. Zero-initialize it, and end it with job_table_finish().
 */
struct job_table {
    struct buffer cells; /* of the rows that are not printed yet; each ends with a NUL */
    size_t widths[JOB_COLUMN_COUNT];
    bool has_heading;
    bool has_partitions;
    bool has_topics; /* the first jobs are in a rotated topic */
};

void job_table_add(struct job_table *table, const struct topic_part *part, const struct service_job *job);

/* Prints the remaining rows and frees the table. False if rows are missing for lack of memory. */
bool job_table_finish(struct job_table *table);

/* Adds "pid 4711 on web1" for a held job. */
void job_describe_worker(struct buffer *text, const struct service_job *job);

#endif
