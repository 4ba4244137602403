/*
 * remains.h - erases what an unfinished write has left after a topic's end, before its sequences are used again.
 *
 * A new block supersedes such remains, but they would count again if its header were lost. So the first append after a
 * crash or a failed write takes these steps before it writes an entry:
 *  1. It makes the new block durable while that is still empty. From then on no recovery depends on the remains,
 *     neither as entries nor as proofs of what was durable, so a crash may leave any part of the next step.
 *  2. It durably zeroes the header checksum of each superseded record, and frees the blocks that recovery has dropped.
 *
 * An open must not do this. What looks unfinished may be damage, or follow a file that is missing for now. Until a
 * block supersedes those entries, a repair or a later open can still keep them.
 *
 * This guards only against a second fault, so in doubt the remains stay. Recovery asks for no erasure if files or
 * blocks may be missing or incomplete. Nor does it resume one, which on a bad sector would fail after every open.
 */
#ifndef WALRUS_STORE_REMAINS_H
#define WALRUS_STORE_REMAINS_H

#include "store/topic/topic.h"

/*
 * Call it if writer.may_have_remains is set, before choosing the place of an append. `need` and `want` are as for
 * topic_block_create(). It may give the topic an empty tail block, even if it fails. Needs append_lock.
 *
 * If a read or write of the remains gives an I/O error, they stay and the call succeeds. A failed sync fails it.
 */
enum walrus_code topic_erase_remains(struct walrus_topic *topic, uint64_t need, uint64_t want,
                                     struct walrus_error *error);

#endif
