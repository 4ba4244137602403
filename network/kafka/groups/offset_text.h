/*
 * offset_text.h - the metadata of an offset as the text of a commit. A text has no NUL, but C programs often send the
 * one that ends their string. Such metadata is stored with escapes, and all other metadata as it is.
 */
#ifndef WALRUS_KAFKA_OFFSET_TEXT_H
#define WALRUS_KAFKA_OFFSET_TEXT_H

#include "network/kafka/wire/codec.h"

/* The length of the text, without its NUL. */
size_t offset_text_length(struct walrus_slice metadata);

/* Writes the text and its NUL to *end, advances *end, and returns the text. */
const char *offset_text_write(char **end, struct walrus_slice metadata);

/* Turns a text back into the metadata, in place. */
struct walrus_slice offset_text_decode(char *text);

#endif
