#include "store/consume/queue_load.h"

#include "store/consume/acknowledged_file.h"
#include "store/consume/dead_letter.h"
#include "store/consume/group_cursor.h"
#include "store/state/log_state.h"

/* Every open stream belongs to a cursor. */
static struct group_cursor *cursor_of(struct walrus_log *log, const struct queue_key *key)
{
    return (struct group_cursor *)group_table_find_cursor(log_groups(log),
                                                          (struct cursor_key){key->topic_id, key->group_id});
}

static uint64_t topic_end(const struct queue_key *key, void *log)
{
    return cursor_of(log, key)->topic->writer.next_sequence;
}

static enum walrus_code has_copy(const struct queue_move *move, void *log, bool *found, struct walrus_error *error)
{
    return dead_letter_find_copy(log, move, found, error);
}

static void restore(const struct queue_key *key, const struct claims *claims, const struct queue_totals *totals,
                    void *log)
{
    struct group_cursor *cursor = cursor_of(log, key);
    cursor->claims.outstanding = claims->outstanding;
    if (claims->position.sequence > cursor->claims.position.sequence)
        cursor->claims.position = claims->position;
    cursor->queue.redeliveries = totals->redeliveries;
    cursor->queue.dead_letters = totals->dead_letters;
    cursor->queue.missed = totals->missed;
}

enum walrus_code queue_load(struct walrus_log *log, uint64_t *invalid, struct walrus_error *error)
{
    struct group_table *groups = log_groups(log);
    const struct queue_loader loader = {topic_end, has_copy, restore, log};
    groups->queue.skips_syncs = log->is_replica;
    enum walrus_code code =
        queue_file_load(&groups->queue, log->small_io, log->log_id, &log->syncs, &loader, invalid, error);
    if (code == WALRUS_OK)
        code = acknowledged_file_load(log, error);
    for (struct cursor_link *link = groups->cursors; code == WALRUS_OK && link; link = link->hh.next) {
        struct group_cursor *cursor = (struct group_cursor *)link;
        if (!claims_drop_gaps(&cursor->claims, &cursor->topic->gaps))
            code = group_cursor_no_memory(cursor->topic, error);
    }
    return code;
}
