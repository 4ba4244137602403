/*
 * produce_doubt.h - finds out whether a daemon that has crashed during an append has stored it.
 *
 * An append is stored whole and in one piece, or not at all. So it is lost if the topic lacks its entries. If the topic
 * has them, only another writer that has appended the very same entries in that moment can make the answer wrong.
 */
#ifndef WALRUS_TOOLS_PRODUCE_DOUBT_H
#define WALRUS_TOOLS_PRODUCE_DOUBT_H

#include "service/core/service.h"

enum append_fate {
    APPEND_IS_LOST,
    APPEND_IS_STORED,
    APPEND_IS_UNKNOWN, /* the entries since then are freed, or cannot be read */
};

/* `*sequence` is an end that the topic had before the append. For a stored append it becomes that of the first entry.
 */
enum append_fate produce_doubt_resolve(struct service_topic *topic, const struct walrus_slice *entries, size_t count,
                                       uint64_t *sequence);

#endif
