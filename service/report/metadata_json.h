/* metadata_json.h - an entry's key, headers and producer's time in JSON, for .records, --json and dump. */
#ifndef WALRUS_SERVICE_METADATA_JSON_H
#define WALRUS_SERVICE_METADATA_JSON_H

#include <walrus/walrus_metadata.h>

#include "service/report/json_value.h"

/*
 * Sets those of "key", "headers", "producer_time", "producer_time_ns" and "null" that the metadata has. Bytes that are
 * not UTF-8 go into "key_base64" or "value_base64" instead. False without memory.
 */
bool json_set_metadata(json_t *object, struct walrus_slice metadata);

/* Adds the same members to an object that is being written as text, each after a comma. */
void json_add_metadata(struct buffer *text, struct walrus_slice metadata);

#endif
