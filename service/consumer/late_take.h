/* late_take.h - frees the entries of a take that has timed out, but that the cluster has applied afterwards. */
#ifndef WALRUS_SERVICE_LATE_TAKE_H
#define WALRUS_SERVICE_LATE_TAKE_H

#include "service/consumer/consumer.h"

/*
 * Releases the entries that the cursor holds although no take has returned them, so their delivery does not count.
 * Unsettled entries stay held, also those whose settling has failed, because the caller has seen them.
 */
enum walrus_code consumer_release_late_takes(struct consumer *consumer, struct walrus_error *error);

#endif
