/* partitions_private.h - what partitions.c and partitions_remove.c share. */
#ifndef WALRUS_SERVICE_PARTITIONS_PRIVATE_H
#define WALRUS_SERVICE_PARTITIONS_PRIVATE_H

#include "service/core/service.h"

struct partitions;

/*
 * Creates the directory with its count, and the namespaces above it. `attributes` are those of the partitions: whoever
 * may use them may enter the directory, and only the owner may change it.
 */
enum walrus_code partitions_create_directory(struct service *service, const char *name, uint32_t count,
                                             struct walrus_attributes attributes, struct walrus_error *error);

/* Creates the missing partitions with the settings of partition 0, and changes no other. */
enum walrus_code partitions_create_missing(const struct partitions *partitions, struct walrus_error *error);

#endif
