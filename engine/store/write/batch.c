#include "store/write/batch.h"

#include <walrus/walrus_lines.h>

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

/* Writes the part, whose turn has begun. It ends the turn. */
static enum walrus_code write_part(struct batch_part *part, struct append_terms terms, unsigned flags,
                                   struct walrus_pending *pending, struct walrus_receipt *receipt,
                                   struct walrus_error *error)
{
    struct walrus_topic *topic = part->topic;
    struct batch_plan plan = {.log = topic->log, .parts = part, .part_count = 1, .flags = flags};
    enum walrus_code code = batch_lay_out(&plan, error);
    if (code == WALRUS_OK)
        code = append_announce(topic, &part->turn, terms.witness, plan.time_ns, error);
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
        append_end(topic, &part->turn);
        return error_prefix(error, code, "batch append to '%s'", topic->name);
    }

    struct append_result result = {.end = batch_end(&plan, part)};
    const struct walrus_receipt got =
        part->repeat_count > 0 ? RECEIPT_OF_REPEAT : (struct walrus_receipt){part->first_sequence, part->first_offset};
    batch_adopt(&plan, part);
    if (terms.producer)
        producers_note(topic, terms.producer, got);
    note_runs(&plan, part, &result);
    atomic_fetch_add(&topic->log->batches, 1);
    batch_free(&plan);
    code = append_finish(topic, &part->turn, &result, pending, error);
    if (code == WALRUS_OK && receipt)
        *receipt = got;
    return code;
}

static enum walrus_code finish_repeats(const struct batch_part *part, struct append_terms terms,
                                       struct walrus_pending *pending, struct walrus_receipt *receipt,
                                       struct walrus_error *error)
{
    if (terms.producer)
        producers_note(part->topic, terms.producer, RECEIPT_OF_REPEAT);
    enum walrus_code code = append_finish_repeats(part->topic, &part->turn, part->repeat_count, pending, error);
    if (code == WALRUS_OK && receipt)
        *receipt = RECEIPT_OF_REPEAT;
    return code;
}

enum walrus_code topic_append_batch(struct walrus_topic *topic, const struct walrus_slice *entries,
                                    const struct walrus_slice *metadata, size_t entry_count, struct append_terms terms,
                                    unsigned flags, struct walrus_pending *pending, struct walrus_receipt *receipt,
                                    struct walrus_error *error)
{
    struct batch_part part = {.topic = topic, .entries = entries, .metadata = metadata, .entry_count = entry_count};
    enum walrus_code code = marker_await(&topic->log->marker, flags, error);
    if (code == WALRUS_OK)
        code = append_begin(topic, flags, true, &part.turn, error);
    if (code != WALRUS_OK)
        return code;

    code = append_admit(topic, &part.turn, terms.producer, error);
    if (code == WALRUS_OK && (flags & WALRUS_LINES))
        code = batch_part_cut_lines(&part, flags, error);
    if (code == WALRUS_OK)
        code = batch_part_drop_repeats(&part, terms, error);
    if (code != WALRUS_OK) {
        append_end(topic, &part.turn);
        code = error_prefix(error, code, "batch append to '%s'", topic->name);
    } else if (part.entry_count == 0) {
        code = finish_repeats(&part, terms, pending, receipt, error);
    } else {
        code = write_part(&part, terms, flags, pending, receipt, error);
    }
    batch_part_free(&part);
    return code;
}

enum walrus_code topic_append_some(struct walrus_topic *topic, const struct walrus_slice *entries,
                                   const struct walrus_slice *metadata, size_t entry_count, struct append_terms terms,
                                   unsigned flags, struct walrus_pending *pending, struct walrus_receipt *receipt,
                                   struct walrus_error *error)
{
    if (entry_count > 1 || (flags & WALRUS_LINES))
        return topic_append_batch(topic, entries, metadata, entry_count, terms, flags, pending, receipt, error);
    return topic_append_on_terms(topic, entries[0], metadata ? metadata[0] : NO_METADATA, terms, flags, pending,
                                 receipt, error);
}
