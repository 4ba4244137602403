#include "store/backup/verification.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "io/io_overlay.h"
#include "store/backup/point_files.h"
#include "store/check/inspect.h"
#include "store/log/log.h"

#define PLACE_BYTES 160

struct findings {
    const struct transfer *transfer;
    struct walrus_error source_error;
    struct walrus_error *error;
    enum walrus_code stopped; /* by the progress function */
    uint64_t unreported_bytes;
    struct walrus_inspect_summary summary;
    char first_damage[PLACE_BYTES];
    char first_flaw[PLACE_BYTES]; /* damage that costs no entry */
};

static void note_damage(struct findings *found, const struct walrus_item *item)
{
    /* A block's own item is damaged only if its header was corrected for reading. */
    bool is_flaw =
        item->kind == WALRUS_ITEM_BLOCK || (item->kind == WALRUS_ITEM_GAP && strstr(item->note, WALRUS_NOTE_NO_LOSS));
    char *first = is_flaw ? found->first_flaw : found->first_damage;
    if (first[0] == '\0')
        (void)snprintf(first, PLACE_BYTES, "at %.40s:%" PRIu64 "%s%.80s", item->file, item->file_offset,
                       item->topic_name ? " in topic " : "", item->topic_name ? item->topic_name : "");
}

static int note_item(const struct walrus_item *item, void *context)
{
    struct findings *found = context;
    const struct walrus_copy *copy = found->transfer->copy;
    if (item->verdict == WALRUS_VERDICT_DAMAGED || item->verdict == WALRUS_VERDICT_MISSING)
        note_damage(found, item);
    found->unreported_bytes += item->kind == WALRUS_ITEM_ENTRY ? item->file_bytes : 0;
    if (copy->progress && found->unreported_bytes >= TRANSFER_PIECE_BYTES) {
        struct walrus_copy_progress progress = found->transfer->progress;
        progress.complete = false;
        found->unreported_bytes = 0;
        found->stopped = copy->progress(copy->context, &progress, found->error);
    }
    return found->stopped != WALRUS_OK;
}

static enum walrus_code check_records(const struct verification *verification, struct findings *found)
{
    struct io *io = point_files_open(found->transfer->wanted, verification->source, &found->source_error);
    if (!io || !(io = io_overlay_open(io)))
        return error_system(found->error, -ENOMEM, "verify %s", verification->subject);
    enum walrus_code code = inspect_on(io, INSPECT_LOCK_HELD, note_item, found, &found->summary, found->error);
    io->ops->destroy(io);
    return code != WALRUS_OK ? error_prefix(found->error, code, "verify %s", verification->subject) : found->stopped;
}

static enum walrus_code check_end(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct findings *found = context;
    const struct manifest_topic *listed = manifest_find_topic(found->transfer->wanted, topic->id);
    (void)error;
    if (listed && topic->writer.next_sequence < listed->next_sequence && found->first_damage[0] == '\0')
        (void)snprintf(found->first_damage, sizeof(found->first_damage), "at entry %" PRIu64 " of topic %.80s",
                       topic->writer.next_sequence, topic->name);
    return WALRUS_OK;
}

/* Zeros over a topic's newest entries look like the effect of a crash. Only the manifest proves that they existed. */
static enum walrus_code check_ends(const struct verification *verification, struct findings *found)
{
    struct walrus_log *log = NULL;
    enum walrus_code code = point_log_open(found->transfer->wanted, verification->source, &found->source_error,
                                           verification->options, &log, found->error);
    if (code != WALRUS_OK)
        return error_prefix(found->error, code, "verify %s", verification->subject);
    code = topic_table_each(&log->names, check_end, found, found->error);
    (void)log_close(log, NULL);
    return code;
}

enum walrus_code verification_run(const struct verification *verification, uint64_t *entries,
                                  struct walrus_error *error)
{
    struct findings found = {.transfer = verification->transfer, .error = error};
    enum walrus_code code = check_records(verification, &found);
    if (code == WALRUS_OK && found.first_damage[0] == '\0')
        code = check_ends(verification, &found);
    if (found.source_error.code != WALRUS_OK)
        return error_pass(error, found.source_error.code, &found.source_error);
    if (code != WALRUS_OK)
        return code;
    if (found.first_damage[0] != '\0')
        return error_set(error, WALRUS_E_DAMAGED, 0, "%s is damaged %s; %s", verification->subject, found.first_damage,
                         verification->consequence);
    if (found.summary.unknown > 0)
        return error_set(error, WALRUS_E_VERSION, 0, "%s has records that need a newer version of walrus",
                         verification->subject);
    if (found.first_flaw[0] != '\0') {
        code = error_set(verification->warning ? verification->warning : error, WALRUS_E_DAMAGED, 0,
                         "%s is damaged %s, but " WALRUS_NOTE_NO_LOSS "; `walrus check --repair` corrects it",
                         verification->subject, found.first_flaw);
        if (!verification->warning)
            return code;
    }
    *entries = found.summary.entries;
    return WALRUS_OK;
}
