/*
 * json.h - encodes a payload in parts, for .records and --json. An entry can have 1 GiB, and jansson needs the whole
 * string in a tree. All other JSON is built with jansson (json_value.h).
 */
#ifndef WALRUSFS_JSON_H
#define WALRUSFS_JSON_H

#include <stdbool.h>
#include <stddef.h>

#include "service/base/buffer.h"

/* Adds the inside of a JSON string: escaped, without the quotes. What is added in parts must be UTF-8 as a whole. */
void json_add_escaped(struct buffer *text, const void *bytes, size_t length);

/* Adds base64. All parts of one value but the last must be a multiple of 3 bytes long. */
void json_add_base64(struct buffer *text, const void *bytes, size_t length);

#endif
