/*
 * pack_encoder.h - runs a pack builder, in the caller's thread or in one that has the lowest priority.
 *
 * Only the encoding runs at that priority, because it takes no lock. A thread that holds a topic's lock, or leads a
 * sync, would keep appends waiting for as long as the scheduler passes it over.
 */
#ifndef WALRUS_STORE_PACK_ENCODER_H
#define WALRUS_STORE_PACK_ENCODER_H

#include "store/pack/pack_builder.h"

struct pack_encoder;

/* NULL when out of memory. */
struct pack_encoder *pack_encoder_create(void);
void pack_encoder_destroy(struct pack_encoder *encoder);

struct pack_builder *pack_encoder_builder(struct pack_encoder *encoder);

/* As pack_builder_encode(). */
int pack_encoder_run(struct pack_encoder *encoder, const struct pack_source *source, bool in_background);

#endif
