/* file_order.h - the order of the rotated files that a copy has not read yet. docs/internals/copy.md has the rules. */
#ifndef WALRUS_TOOLS_FILE_ORDER_H
#define WALRUS_TOOLS_FILE_ORDER_H

#include "tools/copy/file_part.h"

/* The parts are in the order of their times. Changes that where their names know better, or sets parts->unordered. */
void file_order_by_names(const char *log_path, uint64_t floor_ns, struct file_parts *parts);

#endif
