/* control_rows.h - the rows of the answers to queries, as the control socket sends them. */
#ifndef WALRUS_SERVICE_CONTROL_ROWS_H
#define WALRUS_SERVICE_CONTROL_ROWS_H

#include "service/control/control_message.h"
#include "service/core/query.h"

/* Room for a row of any kind. */
union control_row {
    uint64_t number;
    struct walrus_node node;
    struct walrus_deleted_topic deleted;
    struct service_space space;
    struct walrus_queue_settings queue;
    struct service_cursor_report report;
};

/* NULL for a kind that is unknown or has no rows. */
const struct control_table *control_row_table(uint64_t kind);

#endif
