/*
 * file_names.h - the names that files of a log may have in its directory.
 *
 * A log with an instance key lives in a directory of that name beside them, so none of these can be a key: it would
 * keep the log without a key from being made, or opened. The simulated disk of the tests takes no file from a log that
 * has another name: whoever adds one adds it to the list.
 */
#ifndef WALRUS_STORE_FILE_NAMES_H
#define WALRUS_STORE_FILE_NAMES_H

#include <stdbool.h>

#define REPLICA_NAME "replica" /* a cluster node creates it; it does not reserve the instance key */
#define MARK_NAME "mark"
#define MARK_NEW_NAME "mark.new"
#define ACKNOWLEDGED_NAME "acknowledged"
#define REPAIR_REPORT_PREFIX "repair-"
#define REPAIR_ASIDE_PREFIX "aside-"
#define REPAIR_BETWEEN_PREFIX "moved-"

/* Whether a file of a log has this name, now or some day: a repair's report, and what an open or a repair put aside. */
bool file_name_is_of_log(const char *name);

#endif
