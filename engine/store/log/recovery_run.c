#include "store/log/recovery.h"
#include "store/topic/topic_queue.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "store/consume/group_table.h"
#include "store/consume/queue_load.h"
#include "store/log/file_records.h"
#include "store/log/journal_replay.h"
#include "store/retain/retention.h"
#include "store/retain/unlinked.h"
#include "store/topic/eras.h"
#include "store/topic/former_names.h"
#include "store/topic/budget_table.h"
#include "store/topic/directory_settings.h"
#include "store/topic/log_settings.h"
#include "store/write/derived.h"
#include "store/topic/topic_queue.h"

/* The catalogue is rewritten when so many of its records say nothing any more. */
#define REWRITE_DEAD_MIN 1024u

static enum walrus_code no_memory(struct walrus_error *error)
{
    return error_set(error, WALRUS_E_NO_MEMORY, 0, "recovery: out of memory");
}

void recovery_note(struct recovery *recovery, uint64_t *counter, const char *format, ...)
{
    (*counter)++;
    char *note = recovery->log->findings.note;
    if (note[0] != '\0')
        return;
    va_list args;
    va_start(args, format);
    vsnprintf(note, sizeof(recovery->log->findings.note), format, args);
    va_end(args);
}

/* ---- 0. journal ---- */

static enum walrus_code replay_journal(struct recovery *recovery, struct walrus_error *error)
{
    struct journal_damage damage;
    enum walrus_code code = journal_replay_noting(recovery->log->io, &damage, &recovery->journal.there, &recovery->replayed, error);
    if (damage.what)
        recovery_note(recovery, &recovery->log->findings.damages, "%s: damaged at %" PRIu64 ": %s", JOURNAL_NAME,
                      damage.at, damage.what);
    return code;
}

/* ---- 4. topics ---- */

static enum walrus_code make_namespaces(struct recovery *recovery, struct walrus_error *error)
{
    for (struct found_node *node = recovery->nodes.first; node; node = node->next) {
        if (node->is_topic || node->deleted || !node->has_created)
            continue;
        struct walrus_attributes attributes = {node->record.mode, node->record.uid, node->record.gid};
        bool added;
        enum walrus_code code = topic_table_insert_namespace(&recovery->log->names, node->record.name, node->id,
                                                             &attributes, node->record.partitions,
                                                             node->record.time_ns, &added, error);
        if (code != WALRUS_OK)
            return code;
        const struct node_record *record = &node->record;
        const struct walrus_directory_settings settings = {
            .sync = {record->sync_mode, record->sync_interval_ms},
            .retention = {record->retention_mode, record->retention_limit},
            .retention_bytes = record->retention_bytes,
            .total_bytes = record->total_bytes};
        if (added)
            directory_take_settings(&recovery->log->names, record->name, settings);
        recovery->has_partitions |= node->record.partitions > 0;
    }
    return WALRUS_OK;
}

/* The topic as the catalogue knows it, and where its blocks say that it ends. */
static enum walrus_code find_topic(struct recovery *recovery, struct found_node *node, struct walrus_error *error)
{
    struct walrus_log *log = recovery->log;
    if (!node->has_created) {
        /* The blocks survived a crash that the catalogue's record did not: the topic is there, so it keeps its name. */
        recovery_note(recovery, &log->findings.adopted,
                      "topic '%s' was not in the catalog and was recovered from its blocks", node->record.name);
        log->names.has_unrecorded = true;
    }
    uint8_t framing = node->record.framing <= WALRUS_FRAMING_NUL ? node->record.framing : 0;
    struct walrus_topic *topic = topic_create(log, node->id, node->record.name, (enum walrus_framing)framing);
    if (!topic)
        return no_memory(error);
    topic->attributes = (struct walrus_attributes){node->record.mode, node->record.uid, node->record.gid};
    topic_take_settings(topic, (struct walrus_sync_policy){node->record.sync_mode, node->record.sync_interval_ms},
                        (struct walrus_retention){node->record.retention_mode, node->record.retention_limit});
    char *dead_letter = node->record.dead_letter ? strdup(node->record.dead_letter) : nullptr;
    topic_queue_take_locked(topic, &node->record.queue, dead_letter);
    if ((node->record.dead_letter && !dead_letter) ||
        !topic_take_extras(topic, node->record.retention_bytes, node->record.annotation)) {
        topic_release(topic);
        return no_memory(error);
    }
    topic->is_framing_guessed = node->record.is_framing_guessed == 1;
    topic->drops_unfinished = node->record.drops_unfinished == 1;
    topic->unique.time_ms = node->record.unique_ms;
    topic->created_ns = node->record.time_ns;
    topic->named_ns = node->record.named_ns;
    node->topic = topic;
    return recovery_walk(recovery, node, error);
}

/* With a damaged catalog the topic never expires: a lost record may have restored it. */
static void keep_unlinked(struct walrus_topic *topic, const struct found_unlink *unlink)
{
    topic->undo.deleted_ns = unlink->time_ns;
    topic->undo.record_number = unlink->record_number;
    topic->undo.parent = unlink->parent;
    topic_inherit(topic, unlink->inherited);
    topic->undo.partitions = unlink->partitions;
    topic->undo.namespace_ns = unlink->namespace_ns;
    unlinked_add_locked(topic, unlink->held || topic->log->catalog_damaged);
}

/* Whether only the lost deletion of the earlier topic can explain that two topics have one name. */
static bool was_deleted(const struct recovery *recovery, const struct walrus_topic *earlier)
{
    const struct walrus_topic *later = topic_table_holder(&recovery->log->names, earlier->name);
    /* With the feature, the lost record may be an unlink or a rename. */
    if (catalog_has(&recovery->log->catalog, FORMAT_UNLINKED))
        return false;
    /* A name that comes from a block may be one that its topic has given up. */
    return recovery_find_node(recovery, earlier->id)->has_created &&
           recovery_find_node(recovery, later->id)->has_created;
}

/*
 * The topic's name is taken, because a record is lost. One topic must do without the name. It stays restorable and
 * never expires, unless it must have been deleted. The catalogue is then written anew.
 */
static void settle_name(struct recovery *recovery, struct found_node *node)
{
    struct walrus_topic *nameless = topic_table_settle_name(&recovery->log->names, node->topic);
    recovery->log->names.has_unrecorded = true;
    if (nameless && was_deleted(recovery, nameless)) {
        topic_set_deleted(nameless, true);
        recovery_find_node(recovery, nameless->id)->topic = NULL;
        topic_release(nameless);
        return;
    }
    if (!nameless) {
        recovery_note(recovery, &recovery->log->findings.damages,
                      "topic %" PRIu64 " cannot have the name '%s', which is a namespace or lies in a topic; it is "
                      "kept as a deleted topic that can be restored",
                      node->id, node->record.name);
        nameless = node->topic;
    }
    struct walrus_attributes parent = {0700, nameless->attributes.uid, nameless->attributes.gid};
    keep_unlinked(nameless, &(struct found_unlink){.time_ns = clock_realtime_ns(), .parent = parent, .held = true});
}

/* Gives the topic its blocks and its name. */
static enum walrus_code make_topic(struct recovery *recovery, struct found_node *node, struct walrus_error *error)
{
    struct walrus_topic *topic = node->topic;
    bool added = false;
    enum walrus_code code = recovery_attach(recovery, node, error);
    if (code == WALRUS_OK)
        code = recovery_restore_cursors(recovery, node, error);
    if (code == WALRUS_OK && node->unlink.record_number != 0) {
        keep_unlinked(topic, &node->unlink);
        return WALRUS_OK;
    }
    if (code == WALRUS_OK)
        code = topic_table_insert_topic(&recovery->log->names, topic, &added, error);
    if (code != WALRUS_OK) {
        node->topic = NULL;
        topic_release(topic);
    } else if (!added) {
        settle_name(recovery, node);
    }
    return code;
}

/* Blocks of a topic whose deletion is durable, which a crash kept from being freed. */
static void free_deleted(struct recovery *recovery, struct found_node *node)
{
    for (size_t i = 0; i < node->block_count; i++)
        if (!recovery_release_block(recovery, &node->blocks[i]))
            recovery->dead_blocks_left = true;
}

static enum walrus_code make_topics(struct recovery *recovery, struct walrus_error *error)
{
    enum walrus_code code = make_namespaces(recovery, error);
    for (struct found_node *node = recovery->nodes.first; node; node = node->next) {
        if (code == WALRUS_OK && node->is_topic && !node->deleted && node->record.name[0] != '\0')
            code = find_topic(recovery, node, error);
    }
    if (code == WALRUS_OK)
        code = recovery_settle_batches(recovery, error);
    if (code == WALRUS_OK)
        code = recovery_blot_parts(recovery, error);
    /* A hole in one topic may be the only sign of a file that other topics lack too. */
    for (const struct found_node *node = recovery->nodes.first; code == WALRUS_OK && node; node = node->next)
        recovery->may_lack_data |= node->topic && recovery_ends_at_hole(node);
    recovery->log->names.next_id = max_u64(recovery->log->names.next_id, recovery->highest_id + 1);
    for (struct found_node *node = recovery->nodes.first; node; node = node->next) {
        if (code == WALRUS_OK && node->deleted)
            free_deleted(recovery, node);
        if (node->topic && code == WALRUS_OK) {
            code = make_topic(recovery, node, error);
        } else if (node->topic) {
            topic_release(node->topic);
            node->topic = NULL;
        }
    }
    for (struct found_node *node = recovery->nodes.first; code == WALRUS_OK && node; node = node->next)
        former_names_attach(&recovery->log->names, node->turns, node->topic);
    return code;
}

/* Needs all cursors restored. No block was consumed later than its topic's newest checkpoint. */
static void restore_undo(struct recovery *recovery)
{
    unlinked_sort(&recovery->log->names);
    for (struct found_node *node = recovery->nodes.first; node && log_undo_is_on(recovery->log); node = node->next) {
        uint64_t newest_ns = 0;
        for (size_t i = 0; i < node->cursor_count; i++) {
            if (node->cursors[i].record.group_id != CURSOR_GROUP_RETAINED)
                newest_ns = max_u64(newest_ns, node->cursors[i].record.time_ns);
        }
        if (node->topic)
            retention_account(node->topic, newest_ns);
    }
}

/* ---- the log's own settings ---- */

/* What the opener has not said is as it was stored. */
static void settle_retention(struct recovery *recovery)
{
    struct walrus_retention *stored = &recovery->stored_retention;
    struct walrus_retention *in_force = &recovery->log->options.retention;
    if (stored->mode == WALRUS_RETAIN_INHERIT)
        *stored = (struct walrus_retention){.mode = WALRUS_RETAIN_DEFAULT};
    else if (stored->mode > WALRUS_RETAIN_AGE)
        *stored = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL}; /* a newer version's; that one frees */
    if (in_force->mode != WALRUS_RETAIN_INHERIT) /* it replaces the whole rule, and so the total too */
        return;
    *in_force = *stored;
    budget_table_set_total_of_log(recovery->log, recovery->stored_total_bytes);
    if (recovery->stored_total_bytes != 0)
        janitor_note_budgets(&recovery->log->janitor);
}

static bool has_new_retention(const struct recovery *recovery)
{
    const struct walrus_retention *stored = &recovery->stored_retention, *in_force = &recovery->log->options.retention;
    return stored->mode != in_force->mode || stored->limit != in_force->limit ||
           recovery->stored_total_bytes != budget_table_total_of_log(recovery->log);
}

/* Before anything is freed by it: whoever opens the log next and says nothing must not free more. */
static enum walrus_code store_retention(struct recovery *recovery, struct walrus_error *error)
{
    struct walrus_log *log = recovery->log;
    if (!has_new_retention(recovery))
        return WALRUS_OK;
    struct catalog_record record = log_settings_record(&log->options.retention, budget_table_total_of_log(log));
    uint64_t ticket;
    enum walrus_code code = catalog_append(&log->catalog, &record, &ticket, error);
    if (code == WALRUS_OK)
        code = catalog_wait(&log->catalog, ticket, error);
    return error_prefix(error, code, "store the log's retention");
}

/* ---- all of it ---- */

/* What is lost may have said so, and the next open knows of no loss. */
static enum walrus_code keep_all(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context;
    (void)error;
    if (topic->retention.mode != WALRUS_RETAIN_INHERIT)
        topic->retention = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL};
    return WALRUS_OK;
}

static enum walrus_code emit_names(struct catalog *into, void *context, struct walrus_error *error)
{
    struct recovery *recovery = context;
    uint64_t highest_id = ROOT_NODE_ID;
    enum walrus_code code = group_table_emit(log_groups(recovery->log), into, &highest_id, error);
    struct catalog_record of_log =
        log_settings_record(&recovery->log->options.retention, budget_table_total_of_log(recovery->log));
    uint64_t ticket;
    if (recovery->log->catalog_damaged) {
        of_log.retention_mode = WALRUS_RETAIN_ALL;
        of_log.total_bytes = 0;
        directories_keep_all(&recovery->log->names);
        (void)topic_table_each(&recovery->log->names, keep_all, NULL, error);
    }
    if (recovery->log->undo.configured)
        log_record_undo(&of_log, recovery->log->undo.time_ms, recovery->log->undo.bytes_max);
    of_log.compression = (uint8_t)atomic_load(&recovery->log->packer.setting);
    if (code == WALRUS_OK && (of_log.retention_mode != WALRUS_RETAIN_INHERIT || of_log.has_undo || of_log.compression))
        code = catalog_append(into, &of_log, &ticket, error);
    if (code == WALRUS_OK)
        code = topic_table_emit(&recovery->log->names, into, highest_id, error);
    if (code == WALRUS_OK)
        code = former_names_emit(&recovery->log->names, into, error);
    if (code == WALRUS_OK)
        code = recovery_emit_deletions(recovery, into, error);
    /* Where nobody looked, since the clean mark vouches for it, parts of batches may name deleted topics, too. Those
     * that do not count were wiped before this. */
    struct catalog_record settled = {.type = CATALOG_NAMES_WRITTEN, .node_id = recovery->log->names.next_id - 1};
    if (code == WALRUS_OK)
        code = catalog_append(into, &settled, &ticket, error);
    return code == WALRUS_OK ? log_emit_files(recovery->log, into, error) : code;
}

/* Whether dead records outweigh the living so far that a rewrite pays, or names have to be written that the file lacks.
 */
static bool should_rewrite(const struct recovery *recovery)
{
    if (recovery->dead_blocks_left)
        return false;
    /* Somebody who saw a name must find it after the next crash too. */
    if (recovery->log->names.has_unrecorded)
        return true;
    bool has_partitions_flag = catalog_has(&recovery->log->catalog, FORMAT_PARTITIONS);
    if (recovery->has_partitions && !has_partitions_flag && !recovery->log->catalog_damaged)
        return true;
    /* Dead records can wait. The first change would have to store the rewrite, and fail on a full disk. */
    if (recovery->log->options.access == WALRUS_READ_UNTIL_CHANGED)
        return false;
    return recovery->dead_records > REWRITE_DEAD_MIN && recovery->dead_records * 2 > recovery->record_count;
}

/* Closed, a log has nothing in it. */
static enum walrus_code settle_journal(struct recovery *recovery, struct walrus_error *error)
{
    struct walrus_log *log = recovery->log;
    log->journal.on_record = recovery->journal_on_record;
    if (!recovery->journal_on_record || recovery->journal.there)
        return WALRUS_OK;
    if (!recovery->mark.clean)
        recovery_note(recovery, &log->findings.damages, "%s is missing: the most recently synced entries may be lost",
                      JOURNAL_NAME);
    int rc = journal_make_empty(log->io);
    return rc < 0 && !io_lacks_room(rc) ? error_system(error, rc, "create %s", JOURNAL_NAME) : WALRUS_OK;
}

static enum walrus_code open_files(struct recovery *recovery, struct walrus_error *error)
{
    struct walrus_log *log = recovery->log;
    struct catalog_contents contents;
    struct mark_summary said;
    const int marked = recovery_peek_mark(log->io, &said);
    /* A mark that stays unreadable is damage, and must not keep the log closed. So recovery_load_mark() decides. */
    recovery->mark_peek_error = marked < 0 ? marked : 0;
    enum walrus_code code = catalog_open(&log->catalog, log->small_io, &log->syncs, marked > 0 ? &said : NULL,
                                         recovery_take_record, recovery, &contents, error);
    if (code != WALRUS_OK)
        return code;
    recovery->highest_recorded_id = recovery->highest_id;
    log->log_id = log->catalog.log_id;
    log->segments.log_id = log->journal.log_id = log->log_id;
    log->catalog_damaged = contents.damages > 0;
    if (contents.damages > 0)
        recovery_note(recovery, &log->findings.damages, "catalog: damaged at %" PRIu64, contents.damage_place);
    settle_retention(recovery);
    cursor_file_init(&log->cursors, log->small_io, log->log_id, &log->syncs);
    position_file_init(&log->positions, log->io, log->log_id);
    log_keep_record(log);
    code = recovery_load_mark(recovery, error); /* which may say that what was stored is lost */
    log_settings_take_options(log);
    if (code == WALRUS_OK)
        code = recovery_find_blocks(recovery, error);
    for (size_t i = 0; code == WALRUS_OK && i < recovery->expected_segment_count; i++) {
        if (!recovery->expected_segments[i].settled)
            recovery_note(recovery, &log->findings.damages, "segment file %016" PRIx64 " is missing",
                          recovery->expected_segments[i].id);
    }
    return code == WALRUS_OK ? settle_journal(recovery, error) : code;
}

/*
 * A power cut may have left bytes on the disk that the file's size does not cover. In the page that it ends in they
 * would show as soon as it grows, where what is written over them is lost by the next one.
 */
static enum walrus_code clear_behind_ends(struct segment_set *segments, struct walrus_error *error)
{
    static const uint8_t zeros[BLOCK_ALIGNMENT];
    for (size_t i = 0; i < segments->count; i++) {
        struct io_file *file = segments->segments[i]->file;
        uint64_t size = 0;
        int rc = file->ops->size(file, &size);
        if (rc == 0 && size % BLOCK_ALIGNMENT != 0)
            rc = io_full_write_bytes(file, zeros, round_up(size, BLOCK_ALIGNMENT) - size, size);
        if (rc < 0 && !io_lacks_room(rc)) /* a full disk can be opened */
            return error_system(error, rc, "clear the end of segment %" PRIu64, segments->segments[i]->id);
    }
    return WALRUS_OK;
}

/* Step 5. The names too: a topic that somebody saw must not be gone after the next crash. */
static enum walrus_code make_durable(struct recovery *recovery, struct walrus_error *error)
{
    struct walrus_log *log = recovery->log;
    if (recovery->mark.clean)
        return WALRUS_OK; /* it was before the mark said so */
    enum walrus_code code = catalog_clear_tail(&log->catalog, error);
    int rc = code == WALRUS_OK ? log->io->ops->sync_directory(log->io) : 0;
    if (rc < 0)
        code = error_system(error, rc, "sync the log's directory");
    if (code == WALRUS_OK)
        code = clear_behind_ends(&log->segments, error);
    return code == WALRUS_OK ? segment_set_sync(&log->segments, error) : code;
}

static enum walrus_code load_notes(struct recovery *recovery, struct walrus_error *error)
{
    struct walrus_log *log = recovery->log;
    uint64_t invalid = 0;
    enum walrus_code code = notes_load(&log->notes, log->log_id, recovery->mark.clean, &invalid, error);
    /* After a crash they may be writes that never finished. The stored state counts even if other files differ. */
    bool has_damage = invalid > 0 && recovery->mark.state.clean;
    if (code == WALRUS_OK && has_damage)
        recovery_note(recovery, &log->findings.damages,
                      "%s: damaged records were dropped; producers, revocations and the texts of commits may be"
                      " forgotten, and so may the ids of unique topics",
                      NOTES_NAME);
    struct walrus_topic *incomplete = NULL;
    if (code == WALRUS_OK) {
        queue_load_doubt_successes(log, has_damage);
        code = eras_load(log, error);
    }
    if (code == WALRUS_OK)
        code = queue_load_rates(log, !recovery->mark.clean, error);
    if (code == WALRUS_OK)
        code = derived_load(log, has_damage, &incomplete, error);
    if (code == WALRUS_OK && incomplete)
        recovery_note(recovery, &log->findings.damages,
                      "topic '%.80s' has lost the ids of some entries, and will store their repeats", incomplete->name);
    /* A thaw fails with any change of the overlay that it cannot repeat, so a reader leaves this to make_writable(). */
    const bool is_overlaid = log->io != log->room.ballast.io;
    if (code == WALRUS_OK && !is_overlaid)
        (void)notes_sync(&log->notes, NULL); /* a full disk can be opened, and the next sync tries again */
    return code;
}

void recovery_fini(struct recovery *recovery)
{
    recovery_free_nodes(recovery);
    recovery_free_packs(recovery);
    free(recovery->expected_segments);
    free(recovery->bad_places);
    free(recovery->parts);
    journal_contents_free(&recovery->journal);
    recovery_mark_fini(&recovery->mark);
    recovery_free_windows(recovery);
}

enum walrus_code recovery_run(struct walrus_log *log, struct walrus_error *error)
{
    struct recovery recovery = {.log = log, .highest_id = ROOT_NODE_ID};
    recovery_init_windows(&recovery);
    enum walrus_code code = replay_journal(&recovery, error);
    if (code == WALRUS_OK)
        code = open_files(&recovery, error);
    recovery.may_lack_data |= log->findings.damages > 0; /* no entry has been read yet, so this is damage to files */
    if (code == WALRUS_OK && recovery.root_changed)
        topic_table_set_root(&log->names, &recovery.root);
    if (code == WALRUS_OK)
        code = recovery_load_cursors(&recovery, error);
    /* Before any number is given out: parents made for adopted topics must not take one that a later node has. */
    log->names.next_id = max_u64(log->names.next_id, recovery.highest_id + 1);
    if (code == WALRUS_OK)
        code = make_topics(&recovery, error);
    if (code == WALRUS_OK)
        code = make_durable(&recovery, error);
    if (code == WALRUS_OK)
        recovery_free_twins(&recovery);
    if (code == WALRUS_OK)
        recovery_write_back_cursors(&recovery);
    /* Only now: it trusts the dead-letter copies that it finds. */
    if (code == WALRUS_OK)
        code = recovery_load_queues(&recovery, error);
    if (code == WALRUS_OK)
        code = load_notes(&recovery, error);
    if (code == WALRUS_OK)
        restore_undo(&recovery);
    bool rewrite = code == WALRUS_OK && should_rewrite(&recovery);
    if (rewrite) {
        uint32_t features = FORMAT_INCOMPATIBLE | (log->names.unlinked ? FORMAT_UNLINKED : 0) |
                            (recovery.has_partitions ? FORMAT_PARTITIONS : 0) |
                            (log->catalog.features & (FORMAT_DIRECTORIES | FORMAT_QUEUES | FORMAT_LOGGED_TIMES |
                                                      FORMAT_METADATA | FORMAT_PACKS | FORMAT_RUNS));
        code = catalog_rewrite(&log->catalog, features, emit_names, &recovery, error);
        /* Who wants to free space on a full disk has to open the log. What is not on record is found by its blocks. */
        rewrite = code != WALRUS_E_NO_SPACE;
        log->names.has_unrecorded = !rewrite;
        code = rewrite ? code : WALRUS_OK;
    }
    if (code == WALRUS_OK && !rewrite)
        code = store_retention(&recovery, error);
    if (code == WALRUS_OK && has_new_retention(&recovery) && !log->is_replica)
        retention_measure_open(log);
    log->mark.state = recovery.mark.state;
    if (!recovery.mark.clean || rewrite)
        log->mark.state.mark_id = 0;
    /* Where there is damage the mark is the witness of what there was: the next open needs it, too. */
    if (code != WALRUS_OK && !recovery.read_only)
        (void)clean_mark_put_back(log, recovery.mark.file);
    if (code == WALRUS_OK)
        marker_note_growth(&log->marker, recovery.unmarked_bytes);
    if (code == WALRUS_OK) {
        catalog_keep_room(&log->catalog);
        cursor_file_keep_room(&log->cursors);
    }

    recovery_fini(&recovery);
    return code;
}
