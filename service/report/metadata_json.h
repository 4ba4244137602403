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

/*
 * An entry's line is written as text, because a jansson object for each entry is ten times slower. The first call opens
 * the object, with "time" if `has_date`. The caller may then add members, each after a comma.
 */
void json_begin_entry(struct buffer *text, const struct walrus_entry *entry, bool has_date);

/* Adds the metadata, and opens the payload's string. Returns true if the payload is UTF-8; otherwise it is base64. */
bool json_begin_payload(struct buffer *text, const struct walrus_entry *entry);

/* Adds the next part of the payload, and counts it in *done. After the last, it ends the line and returns true. */
bool json_add_payload(struct buffer *text, const struct walrus_entry *entry, bool is_text, size_t *done);

#endif
