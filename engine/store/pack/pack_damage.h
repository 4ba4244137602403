/* pack_damage.h - makes the damage known that the packer meets, which may be the only one to read an old block. */
#ifndef WALRUS_STORE_PACK_DAMAGE_H
#define WALRUS_STORE_PACK_DAMAGE_H

#include "store/block/block.h"
#include "store/pack/pack_builder.h"

struct walrus_topic;

/*
 * The builder could not verify the block. If that affects an entry, the topic counts the damage and keeps the error, as
 * after a reader has met it. Entries that were trimmed, or that a repair has given up, do not count.
 */
void pack_damage_report(struct walrus_topic *topic, const struct block *block, const struct pack_builder *builder);

#endif
