/* partitions_private.h - what partitions.c and partitions_restore.c share. */
#ifndef WALRUS_SERVICE_PARTITIONS_PRIVATE_H
#define WALRUS_SERVICE_PARTITIONS_PRIVATE_H

#include "service/core/service.h"

struct partitions;

/*
 * Creates the directory with its count, and the namespaces above it. `attributes` are those of the partitions: whoever
 * may use them may enter the directory, and only the owner may change it. `mark` is 0 or PARTITIONS_RESTORING. Unless
 * `created_ns` is 0 or the log is too old for that, the directory gets this time and PARTITIONS_DATED.
 */
enum walrus_code partitions_create_directory(struct service *service, const char *name, uint32_t count,
                                             struct walrus_attributes attributes, uint32_t mark, uint64_t created_ns,
                                             struct walrus_error *error);

/* Clears the marks of a restore from a complete topic. A failure is ignored, because they affect only gaps. */
void partitions_end_restore(const struct partitions *partitions);

/*
 * Gives a partition the settings, owner and mode of another, and creates it if it is missing. With a `model_index`
 * beyond the count, it gets the defaults.
 */
enum walrus_code partitions_imitate(const struct partitions *partitions, uint32_t index, uint32_t model_index,
                                    struct walrus_error *error);

#endif
