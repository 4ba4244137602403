/* fetch.h - Fetch and ListOffsets. */
#ifndef WALRUS_KAFKA_FETCH_H
#define WALRUS_KAFKA_FETCH_H

#include "service/kafka/server/client.h"

kafka_handler kafka_fetch;
kafka_handler kafka_list_offsets;

#endif
