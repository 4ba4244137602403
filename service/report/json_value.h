/*
 * json_value.h - how walrus writes JSON. Build a document with jansson and the values below, then add it to a buffer
 * with json_add(). A NULL value means a lack of memory; jansson passes it on, so only the final call needs a check.
 */
#ifndef WALRUS_SERVICE_JSON_VALUE_H
#define WALRUS_SERVICE_JSON_VALUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include "service/base/buffer.h"
#include "service/report/figures.h"

/* WALRUS_NOWHERE, and anything else above INT64_MAX, becomes null. */
json_t *json_u64(uint64_t value);

/* A string if the bytes are UTF-8, else NULL. */
json_t *json_text(const void *data, size_t length);

/* A name or a message. Bytes that are not UTF-8 become \xHH. */
json_t *json_name(const char *name);

/* The same for the text in a buffer, which it frees. */
json_t *json_of_buffer(struct buffer *text);

/* Sets `text_member` to a string or, if the bytes are not UTF-8, sets `base64_member`. False without memory. */
bool json_set_bytes(json_t *object, const char *text_member, const char *base64_member, const void *data,
                    size_t length);

/* Sets "data" to a string or, if the bytes are not UTF-8, sets "base64". False without memory. */
bool json_set_payload(json_t *object, const void *data, size_t length);

/* Adds the figures that belong in JSON to `object`, and returns it. Frees it and returns NULL without memory. */
json_t *json_with_figures(json_t *object, const struct figures *figures);

/* Likewise for the settings in `which`. `rules` is the struct that the table describes. */
json_t *json_with_rules(json_t *object, const struct rule_table *table, const void *rules, unsigned which);

/* Passes `value` to `write` in compact form, with every control character escaped, and drops the reference. */
bool json_write(json_t *value, json_dump_callback_t write, void *context);

/* Passes JSON text of whole characters to `write`, and escapes as json_write() does. Returns 0, or -1 if that fails. */
int json_write_text(const char *text, size_t length, json_dump_callback_t write, void *context);

/* json_write() into a buffer. A failure sets buffer->failed. */
void json_add(struct buffer *buffer, json_t *value);

#endif
