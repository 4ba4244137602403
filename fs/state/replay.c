#include "fs/state/replay.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/revive/ledger.h"
#include "service/core/handover.h"
#include "service/core/topic_history.h"

/* Shells, head and stdio read at most so much before they seek back to the end of a line. */
#define LAST_READ_BYTES_MAX 8192

struct replay *replay_create(struct budget_share *share)
{
    struct replay *replay = calloc(1, sizeof *replay);
    if (replay != NULL) {
        pthread_mutex_init(&replay->mutex, NULL);
        replay->cut.share = share;
    }
    return replay;
}

void replay_destroy(struct replay *replay)
{
    if (replay != NULL) {
        pthread_mutex_lock(&replay->mutex);
        pthread_mutex_unlock(&replay->mutex);
        pthread_mutex_destroy(&replay->mutex);
        ledger_drop(&replay->kept);
        budget_shrink(replay->cut.share, &replay->last_bytes, &replay->last_capacity, 0);
        cut_entry_fini(&replay->cut);
        free(replay);
    }
}

void replay_note_read_locked(struct replay *replay, uint64_t offset, const void *bytes, size_t length)
{
    bool keeps = bytes != NULL && length > 0 && length <= LAST_READ_BYTES_MAX &&
                 budget_grow(replay->cut.share, &replay->last_bytes, &replay->last_capacity, length, false);
    replay->last_start = offset;
    replay->last_length = keeps ? length : 0;
    if (keeps) {
        memcpy(replay->last_bytes, bytes, length);
    }
}

bool replay_line_starts_locked(const struct replay *replay, uint64_t offset)
{
    uint8_t delimiter = replay->framing == WALRUS_FRAMING_NUL ? '\0' : '\n';
    return offset > replay->last_start && offset - replay->last_start <= replay->last_length &&
           replay->last_bytes[offset - replay->last_start - 1] == delimiter;
}

/* The position is only a hint, so it is left out. */
void replay_save(const struct replay *replay, struct handover *state)
{
    if (replay != NULL) {
        handover_put_number(state, "replays", true);
        handover_put_number(state, "replay_skipped", atomic_load(&replay->skipped_bytes));
        handover_put_number(state, "replay_skip_start", atomic_load(&replay->skip_start));
        /* The successor subtracts 1 again. */
        handover_put_number(state, "replay_skip_end", atomic_load(&replay->skip_end) + 1);
        handover_put_number(state, "replay_last_start", replay->last_start);
        handover_put_bytes(state, "replay_last", replay->last_bytes, replay->last_length);
        handover_put_number(state, "replay_end_reads", atomic_load(&replay->end_reads));
        handover_put_number(state, "replay_cut_start", replay->cut.start);
        handover_put_bytes(state, "replay_cut", replay->cut.bytes, replay->cut.length);
    }
}

void replay_keep(struct replay *replay, struct topic_history *history, uint64_t handle, uint64_t opened)
{
    if (replay == NULL || !ledger_is_on()) {
        return;
    }
    if (atomic_load(&replay->skipped_bytes) == 0 && replay->cut.length == 0 && !history->has_begun) {
        ledger_drop(&replay->kept);
        return;
    }
    struct handover *draft = ledger_draft(SIZE_MAX);
    handover_begin(draft, "replay");
    handover_put_number(draft, "handle", handle);
    handover_put_number(draft, "opened", opened);
    replay_save(replay, draft);
    topic_history_save(history, draft);
    ledger_put(&replay->kept, LEDGER_REPLAY, opened, NULL);
}

int replay_restore(const struct handover_record *record, struct budget_share *share, struct replay **replay)
{
    *replay = NULL;
    if (handover_number(record, "replays") == 0) {
        return 0;
    }
    *replay = replay_create(share);
    if (*replay == NULL) {
        return ENOMEM;
    }
    struct cut_entry *cut = &(*replay)->cut;
    size_t length = 0;
    const void *bytes = handover_bytes(record, "replay_last", &length);
    replay_note_read_locked(*replay, handover_number(record, "replay_last_start"), bytes, length);
    bytes = handover_bytes(record, "replay_cut", &length);
    atomic_store(&(*replay)->skipped_bytes, handover_number(record, "replay_skipped"));
    atomic_store(&(*replay)->skip_start, handover_number(record, "replay_skip_start"));
    atomic_store(&(*replay)->skip_end, handover_number(record, "replay_skip_end") - 1);
    atomic_store(&(*replay)->end_reads, (unsigned)handover_number(record, "replay_end_reads"));
    cut->start = handover_number(record, "replay_cut_start");
    if (length > 0) {
        if (!budget_grow(share, &cut->bytes, &cut->capacity, length, true)) {
            return ENOMEM;
        }
        memcpy(cut->bytes, bytes, length);
        cut->length = length;
    }
    return 0;
}
