/* folder_aside.h - keeps the folder of a closed replica for the operator. */
#ifndef WALRUS_SHARDS_FOLDER_ASIDE_H
#define WALRUS_SHARDS_FOLDER_ASIDE_H

#include <stdint.h>

#include "service/base/failure.h"

/* Names the folder after `group_id`, or after the next free number, and logs "SUBJECT stays in FOLDER". */
enum walrus_code folder_set_aside(const char *dir, uint64_t shard, uint64_t group_id, const char *subject,
                                  struct walrus_error *error);

#endif
