/* fetch.h - Fetch and ListOffsets. */
#ifndef WALRUS_KAFKA_FETCH_H
#define WALRUS_KAFKA_FETCH_H

#include "network/kafka/server/client.h"

kafka_handler kafka_fetch;
kafka_handler kafka_list_offsets;

/* The code for the result of a read. It logs a failure that is not routine. */
enum kafka_error kafka_error_of_read(const struct kafka_request *request, enum walrus_code code,
                                     const struct walrus_error *error);

#endif
