#include "store/write/batch.h"

#include "base/error.h"
#include "store/write/batch_plan.h"
#include "store/state/log_state.h"

/* Nothing fails here: batch_reserve() has made the room. Readers see all at once, with the last run. */
static void note_runs(const struct batch_plan *plan, const struct batch_part *part, struct append_result *result)
{
    for (size_t i = 0; i < part->run_count; i++) {
        const struct topic_end_of_stream *visible =
            !part->turn.wait_durable && i + 1 == part->run_count ? &result->end : NULL;
        result->segment = plan->runs[part->first_run + i].block->segment;
        (void)topic_note_write(part->topic, result->segment, NULL, visible, &result->ticket, NULL);
    }
}

/* `announce` may be NULL. */
static enum walrus_code append_part(struct batch_part part, struct producer_turn *producer, append_announce *announce,
                                    void *context, unsigned flags, struct walrus_pending *pending,
                                    struct walrus_receipt *receipt, struct walrus_error *error)
{
    struct walrus_topic *topic = part.topic;
    struct batch_plan plan = {.log = topic->log, .parts = &part, .part_count = 1, .flags = flags};
    enum walrus_code code = marker_await(&topic->log->marker, flags, error);
    if (code == WALRUS_OK)
        code = append_begin(topic, flags, true, &part.turn, error);
    if (code != WALRUS_OK)
        return code;

    code = append_admit(topic, &part.turn, producer, error);
    if (code == WALRUS_OK)
        code = batch_lay_out(&plan, error);
    if (code == WALRUS_OK && announce)
        code = announce(topic->writer.next_sequence, plan.time_ns, context, error);
    if (code == WALRUS_OK)
        code = batch_reserve(&plan, 0, error);
    if (code != WALRUS_OK) {
        batch_withdraw(&plan);
    } else {
        code = batch_write(&plan, error);
        if (code != WALRUS_OK)
            batch_give_up(&plan);
    }
    if (code != WALRUS_OK) {
        batch_free(&plan);
        append_end(topic, &part.turn);
        return error_prefix(error, code, "batch append to '%s'", topic->name);
    }

    struct append_result result = {.end = batch_end(&plan, &part)};
    batch_adopt(&plan, &part);
    if (producer)
        producers_note(topic, producer, (struct walrus_receipt){part.first_sequence, part.first_offset});
    note_runs(&plan, &part, &result);
    atomic_fetch_add(&topic->log->batches, 1);
    batch_free(&plan);
    code = append_finish(topic, &part.turn, &result, pending, error);
    if (code == WALRUS_OK && receipt)
        *receipt = (struct walrus_receipt){.sequence = part.first_sequence, .offset = part.first_offset};
    return code;
}

enum walrus_code topic_append_batch(struct walrus_topic *topic, const struct walrus_slice *entries,
                                    const struct walrus_slice *metadata, size_t entry_count,
                                    struct producer_turn *producer, unsigned flags, struct walrus_pending *pending,
                                    struct walrus_receipt *receipt, struct walrus_error *error)
{
    const struct batch_part part = {
        .topic = topic, .entries = entries, .metadata = metadata, .entry_count = entry_count};
    return append_part(part, producer, NULL, NULL, flags, pending, receipt, error);
}

enum walrus_code topic_append_batch_announced(struct walrus_topic *topic, const struct walrus_slice *entries,
                                              const struct walrus_slice *metadata, size_t entry_count,
                                              append_announce *announce, void *context, struct walrus_error *error)
{
    const struct batch_part part = {
        .topic = topic, .entries = entries, .metadata = metadata, .entry_count = entry_count};
    if (entry_count == 1)
        return topic_append_announced(topic, entries[0], metadata[0], announce, context, error);
    return append_part(part, NULL, announce, context, WALRUS_DURABLE, NULL, NULL, error);
}
