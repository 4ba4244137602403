#include "store/pack/pack_damage.h"

#include "base/bytes.h"
#include "store/read/read.h"
#include "store/topic/topic_faults.h"

/* The read path knows what counts, and names the place. So this reads the entry at which the builder has stopped. */
void pack_damage_report(struct walrus_topic *topic, const struct block *block, const struct pack_builder *builder)
{
    struct walrus_position position = {.sequence = max_u64(pack_builder_sound_end(builder), block->first_sequence)};
    const struct walrus_read_limits one = {.max_entries = 1};
    struct walrus_entries entries = {0};
    struct walrus_error error;
    enum walrus_code code = topic_read_entries(topic, &position, &one, &entries, &error);
    if (code == WALRUS_E_DAMAGED || code == WALRUS_E_IO)
        topic_keep_fault(topic, &error);
    walrus_entries_free(&entries);
}
