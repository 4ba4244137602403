/* mutation_codec.h - a mutation as bytes, payloads included. docs/internals/service.md has the layout. No I/O. */
#ifndef WALRUS_SERVICE_MUTATION_CODEC_H
#define WALRUS_SERVICE_MUTATION_CODEC_H

#include "service/core/backend.h"

#define MUTATION_VERSION 1

/* The exact length of the encoding. The mutation must have passed mutation_check(). */
size_t mutation_encoded_size(const struct mutation *mutation);

/* Writes mutation_encoded_size() bytes, and returns that number. */
size_t mutation_encode(const struct mutation *mutation, void *bytes);

/* `mutation` points into this struct and into the encoded bytes: move neither while it is in use. */
struct decoded_mutation {
    struct mutation mutation;
    struct service_topic topic;
    struct walrus_slice only_slice;
    void *storage;
    struct walrus_slice *metadata;
};

/*
 * Decodes exactly `length` bytes, which may be anything. Copies no payload, and allocates only for a batch, in
 * proportion to `length`. WALRUS_E_VERSION for an unknown version, kind or field; WALRUS_E_INVALID for malformed bytes;
 * WALRUS_E_NO_MEMORY. On success the mutation has passed mutation_check(); end it with decoded_mutation_free().
 */
enum walrus_code mutation_decode(const void *bytes, size_t length, struct decoded_mutation *decoded,
                                 struct walrus_error *error);
void decoded_mutation_free(struct decoded_mutation *decoded);

#endif
