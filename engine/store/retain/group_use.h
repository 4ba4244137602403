/* group_use.h - which groups have never had a cursor. While there is one, retention frees nothing as consumed. */
#ifndef WALRUS_STORE_GROUP_USE_H
#define WALRUS_STORE_GROUP_USE_H

#include "store/consume/group_table.h"

/* The calls of walrus_shard.h. */
bool group_use_is_unused(struct group_table *table, uint64_t id);
void group_use_note_elsewhere(struct group_table *table, uint64_t id);

#endif
