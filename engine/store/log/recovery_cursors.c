/*
 * recovery_cursors.c - persisted cursors, from the cursor file to the topics.
 *
 * The file is read before the topics are recovered: what is in its slots says how far a topic has been read, and so
 * where it must at least end (and, in the slot of the group CURSOR_GROUP_RETAINED, where it begins).
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "store/consume/checkpoint.h"
#include "store/consume/cursor_table.h"
#include "store/consume/queue_load.h"
#include "store/log/recovery.h"

/* A topic's head only moves forward, but a group's cursor can be moved back. */
static bool is_later(const struct cursor_record *record, const struct cursor_record *other)
{
    if (record->group_id == CURSOR_GROUP_RETAINED)
        return record->sequence >= other->sequence;
    return record->time_ns >= other->time_ns;
}

static bool add(struct found_node *node, const struct found_cursor *cursor)
{
    if (node->cursor_count == node->cursor_capacity) {
        size_t capacity = node->cursor_capacity ? node->cursor_capacity * 2 : 1;
        struct found_cursor *grown = realloc(node->cursors, capacity * sizeof(*grown));
        if (!grown)
            return false;
        node->cursors = grown;
        node->cursor_capacity = capacity;
    }
    /* Sorted by group, so that only neighbors can be of the same one. Slots mostly come in that order. */
    struct found_cursor *end = &node->cursors[node->cursor_count++], *added = end;
    while (added > node->cursors && added[-1].record.group_id > cursor->record.group_id)
        added--;
    memmove(added + 1, added, (size_t)(end - added) * sizeof(*added));
    *added = *cursor;
    /* Two slots for one group: the deletion of one of them was lost to damage. The later one counts. */
    for (struct found_cursor *other = added;
         other > node->cursors && other[-1].record.group_id == added->record.group_id;) {
        if ((--other)->obsolete)
            continue;
        bool later = is_later(&added->record, &other->record);
        other->obsolete = later;
        added->obsolete = !later;
    }
    return true;
}

bool recovery_is_of_lost_group(const struct recovery *recovery, const struct cursor_record *record)
{
    return record->topic_id != 0 && record->group_id != CURSOR_GROUP_RETAINED &&
           record->group_id > recovery->highest_recorded_id;
}

enum walrus_code recovery_keep_cursor(struct recovery *recovery, const struct found_cursor *cursor, bool *used,
                                      struct walrus_error *error)
{
    const struct cursor_record *record = &cursor->record;
    *used = false;
    recovery->highest_id = max_u64(recovery->highest_id, record->topic_id);
    if (record->group_id != CURSOR_GROUP_RETAINED) {
        recovery->highest_id = max_u64(recovery->highest_id, record->group_id);
        struct group *group = group_table_find_id(log_groups(recovery->log), record->group_id);
        if (!group)
            return WALRUS_OK; /* it was deleted */
        group_release(group);
    }
    struct found_node *node = recovery_find_node(recovery, record->topic_id);
    if (!node || !node->is_topic || node->deleted)
        return WALRUS_OK;
    if (!add(node, cursor))
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "recovery: out of memory");
    *used = true;
    return WALRUS_OK;
}

const struct found_cursor *recovery_cursor_of(const struct found_node *node, uint64_t group_id)
{
    for (size_t i = 0; i < node->cursor_count; i++)
        if (node->cursors[i].record.group_id == group_id && !node->cursors[i].obsolete && !node->cursors[i].lost)
            return &node->cursors[i];
    return NULL;
}

const struct found_cursor *recovery_farthest_cursor(const struct found_node *node)
{
    const struct found_cursor *farthest = NULL;
    for (size_t i = 0; i < node->cursor_count; i++)
        if (!node->cursors[i].obsolete && !node->cursors[i].lost &&
            (!farthest || node->cursors[i].record.sequence > farthest->record.sequence))
            farthest = &node->cursors[i];
    return farthest;
}

uint64_t recovery_passed_offset(const struct found_node *node)
{
    uint64_t offset = node->begin.offset;
    for (size_t i = 0; i < node->cursor_count; i++)
        if (!node->cursors[i].obsolete && !node->cursors[i].lost)
            offset = max_u64(offset, node->cursors[i].record.offset);
    return offset;
}

/* ---- damaged slots ---- */

/* Ids are given out one by one: what claims one far ahead of those that are known is not to be believed. */
#define CLAIMED_AHEAD_MAX ((uint64_t)1 << 20)

/* The topic or group that a slot was of may be lost itself; its id must not go to another one, whose the slot would
 * then seem to be. */
static void keep_claimed_id(struct recovery *recovery, uint64_t id)
{
    if (id > recovery->highest_id && id - recovery->highest_id <= CLAIMED_AHEAD_MAX)
        recovery->highest_id = id;
}

/* The topic that may have lost the cursor that the copy seems to be of; NULL: none. */
static struct found_node *node_of_claim(const struct recovery *recovery, const struct cursor_record *claim)
{
    struct found_node *node = recovery_find_node(recovery, claim->topic_id);
    if (!node || !node->is_topic || node->deleted)
        return NULL;
    for (size_t i = 0; i < node->cursor_count; i++)
        if (node->cursors[i].record.group_id == claim->group_id)
            return NULL;
    if (claim->group_id == CURSOR_GROUP_RETAINED)
        return node->trimmed ? node : NULL;
    struct group *group = group_table_find_id(log_groups(recovery->log), claim->group_id);
    if (!group)
        return NULL;
    group_release(group);
    return node;
}

enum walrus_code recovery_keep_lost_cursor(struct recovery *recovery, uint64_t slot, const struct cursor_slot *content,
                                           struct found_cursor *cursor, bool *owned, struct walrus_error *error)
{
    struct found_node *owner = NULL;
    bool clear = true;
    *cursor = (struct found_cursor){.slot = slot, .lost = true};
    for (unsigned i = 0; i < content->claim_count; i++) {
        const struct cursor_record *claim = &content->claims[i];
        struct found_node *node = node_of_claim(recovery, claim);
        keep_claimed_id(recovery, claim->topic_id);
        if (claim->group_id != CURSOR_GROUP_RETAINED)
            keep_claimed_id(recovery, claim->group_id);
        cursor->record.generation = max_u64(cursor->record.generation, claim->generation);
        if (!node)
            continue;
        clear = clear && (!owner || (owner == node && cursor->record.group_id == claim->group_id));
        owner = node;
        cursor->record.topic_id = claim->topic_id;
        cursor->record.group_id = claim->group_id;
    }
    for (unsigned i = 0; i < 2; i++) {
        const struct found_node *named = recovery_find_node(recovery, content->topic_ids[i]);
        if (named && named != owner && named->is_topic && !named->deleted)
            clear = false;
    }
    /* The damage may have changed a topic's id, so both copies must have it. A missing head is proof by itself. */
    if (cursor->record.group_id != CURSOR_GROUP_RETAINED && content->topic_ids[0] != content->topic_ids[1])
        clear = false;
    *owned = owner && clear;
    if (*owned && !add(owner, cursor))
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "recovery: out of memory");
    return WALRUS_OK;
}

static void note_lost(struct recovery *recovery, const struct found_cursor *cursor, bool owned)
{
    uint64_t *damages = &recovery->log->findings.damages;
    struct group *group = owned ? group_table_find_id(log_groups(recovery->log), cursor->record.group_id) : NULL;
    const struct found_node *node = owned ? recovery_find_node(recovery, cursor->record.topic_id) : NULL;
    if (group)
        recovery_note(recovery, damages, "the cursor of group '%.60s' on '%.60s' is damaged", group->name,
                      node->record.name);
    else if (node)
        recovery_note(recovery, damages, "the stored first sequence of '%.80s' is damaged", node->record.name);
    else
        recovery_note(recovery, damages,
                      "%s: slot %" PRIu64 " is damaged and its owner is unknown; consumed entries are no longer freed",
                      CURSOR_FILE_NAME, cursor->slot);
    if (group)
        group_release(group);
}

/* ---- the file ---- */

static enum walrus_code visit(uint64_t slot, const struct cursor_slot *content, void *context,
                              enum cursor_slot_use *use, struct walrus_error *error)
{
    struct recovery *recovery = context;
    bool used;
    if (content->state == CURSOR_SLOT_DAMAGED) {
        struct found_cursor lost;
        enum walrus_code code = recovery_keep_lost_cursor(recovery, slot, content, &lost, &used, error);
        if (code == WALRUS_OK && !content->noted)
            note_lost(recovery, &lost, used);
        *use = used ? SLOT_USED : SLOT_UNUSED;
        return code;
    }
    uint64_t *damages = &recovery->log->findings.damages;
    struct found_cursor cursor = {.slot = slot, .torn = content->torn, .record = content->record};
    if (recovery_is_of_lost_group(recovery, &content->record)) {
        note_lost(recovery, &cursor, false);
        keep_claimed_id(recovery, content->record.group_id);
        *use = SLOT_OF_UNKNOWN;
        return WALRUS_OK;
    }
    enum walrus_code code = recovery_keep_cursor(recovery, &cursor, &used, error);
    *use = used ? SLOT_USED : SLOT_UNUSED;
    if (code == WALRUS_OK && used && content->state == CURSOR_SLOT_MENDED)
        recovery_note(recovery, damages, "%s: corrected one flipped bit in slot %" PRIu64, CURSOR_FILE_NAME, slot);
    if (code == WALRUS_OK && used && content->state == CURSOR_SLOT_OLD)
        recovery_note(recovery, damages,
                      "%s: the newer copy of slot %" PRIu64 " may be lost; entries may be delivered again",
                      CURSOR_FILE_NAME, slot);
    return code;
}

/* Once the file grows, its new blank slots would look lost if the mark still counted them. */
static void lower_marked_slots(struct recovery *recovery, uint64_t slots)
{
    struct mark_state *mark = &recovery->mark.state;
    if (mark->cursors.slots <= slots)
        return;
    const struct mark_state in_use = {.mark_id = mark->mark_id, .cursors.slots = slots};
    (void)clean_mark_set_state(recovery->log->io, recovery->log->log_id, &in_use);
    mark->cursors = in_use.cursors;
}

enum walrus_code recovery_load_cursors(struct recovery *recovery, struct walrus_error *error)
{
    struct walrus_log *log = recovery->log;
    struct mark_state *mark = &recovery->mark.state;
    uint64_t damages_before = log->findings.damages;
    int rc = position_file_load(&log->positions);
    if (rc < 0)
        return error_system(error, rc, "open %s", POSITION_FILE_NAME);
    enum walrus_code code = cursor_file_load(&log->cursors, mark, visit, recovery, error);
    if (code == WALRUS_OK && log->cursors.changed && log->findings.damages == damages_before)
        recovery_note(recovery, &log->findings.damages,
                      "%s: changed since the log was closed; entries may be delivered again",
                      CURSOR_FILE_NAME);
    bool was_there = recovery->cursors_on_record || mark->cursors.slots > 0;
    if (code == WALRUS_OK)
        lower_marked_slots(recovery, log->cursors.slot_count);
    if (code != WALRUS_OK || !was_there || log->cursors.file)
        return code;
    recovery_note(recovery, &log->findings.damages,
                  "the cursor file is missing: groups restart at the first entry, consumed entries are no longer "
                  "freed, and trimmed entries may reappear");
    return cursor_file_note_loss(&log->cursors, error);
}

/* A cursor never passes what is durable: one behind the topic's end says that entries which were safe are gone. */
static void check_end(struct recovery *recovery, struct found_node *node)
{
    struct walrus_topic *topic = node->topic;
    const struct found_cursor *farthest = recovery_farthest_cursor(node);
    if (!farthest || farthest->record.sequence <= topic->writer.next_sequence)
        return;
    const struct cursor_record *record = &farthest->record;
    recovery_raise_end(recovery, node, record->sequence, record->offset,
                       record->group_id == CURSOR_GROUP_RETAINED ? "its first retained entry stands at"
                                                                 : "its cursor stands at");
}

enum walrus_code recovery_restore_cursors(struct recovery *recovery, struct found_node *node,
                                          struct walrus_error *error)
{
    struct walrus_log *log = recovery->log;
    enum walrus_code code = WALRUS_OK;
    check_end(recovery, node);
    struct head *head = &node->topic->head;
    const struct found_cursor *retained = recovery_cursor_of(node, CURSOR_GROUP_RETAINED);
    head->on_record = node->trimmed;
    for (size_t i = 0; !retained && i < node->cursor_count; i++)
        if (node->cursors[i].record.group_id == CURSOR_GROUP_RETAINED && !node->cursors[i].obsolete)
            retained = &node->cursors[i]; /* lost: the next head is put over it */
    if (retained)
        *head = (struct head){node->trimmed, true, retained->slot, retained->record.generation};
    for (size_t i = 0; code == WALRUS_OK && i < node->cursor_count; i++) {
        const struct found_cursor *found = &node->cursors[i];
        struct group *group = found->obsolete ? NULL : group_table_find_id(log_groups(log), found->record.group_id);
        if (group) {
            code = group_cursor_restore(node->topic, group, found->slot, &found->record, found->lost, error);
            group_release(group);
        } else if (found->obsolete) {
            cursor_file_free_slot(&log->cursors, found->slot, found->record.generation);
        }
    }
    return code;
}

/* A full disk must not stop the open. The file then stays, and the cursor's next use tries again. */
void recovery_write_back_cursors(struct recovery *recovery)
{
    bool is_exact = true;
    for (const struct found_node *node = recovery->nodes.first; node; node = node->next) {
        struct group_cursor *cursor = node->topic && !node->deleted ? node->topic->cursors : NULL;
        for (; cursor; cursor = cursor->next) {
            pthread_mutex_lock(&cursor->lock);
            is_exact &= checkpoint_write_back_locked(cursor, NULL) == WALRUS_OK;
            pthread_mutex_unlock(&cursor->lock);
        }
    }
    if (is_exact)
        position_file_remove(&recovery->log->positions);
}

enum walrus_code recovery_load_queues(struct recovery *recovery, struct walrus_error *error)
{
    uint64_t invalid = 0;
    enum walrus_code code = queue_load(recovery->log, !recovery->mark.clean, &invalid, error);
    /* After a crash they may be writes that never finished. The stored state counts even if other files differ. */
    if (code == WALRUS_OK && invalid > 0 && recovery->mark.state.clean)
        recovery_note(recovery, &recovery->log->findings.damages,
                      "%s: %" PRIu64 " damaged records were dropped; acknowledged entries may be delivered again",
                      QUEUE_FILE_NAME, invalid);
    return code;
}
