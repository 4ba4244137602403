#include "store/log/log.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/system_clock.h"
#include "base/random.h"
#include "format/record_header.h"
#include "io/io_mirror.h"
#include "io/io_overlay.h"
#include "io/lock_file.h"
#include "store/consume/cursor_table.h"
#include "store/consume/cursor_worker.h"
#include "store/consume/group_limits.h"
#include "store/consume/group_table.h"
#include "store/consume/overdue.h"
#include "store/files/filled_holes.h"
#include "store/files/idle_space.h"
#include "store/files/rollback.h"
#include "store/log/history.h"
#include "store/log/recovery.h"
#include "store/pack/packer.h"
#include "store/retain/room.h"
#include "store/topic/log_settings.h"
#include "store/topic/key_filters.h"
#include "store/topic/watch.h"
#include "store/write/producers.h"
#include "store/write/derived.h"

/* ---- open ---- */

static void look_for(const char *name, void *context)
{
    bool *found = context;
    uint64_t id;
    if (strcmp(name, CATALOG_NAME) == 0)
        found[0] = true;
    else if (segment_name_parse(name, &id) || strcmp(name, CURSOR_FILE_NAME) == 0 || strcmp(name, MARK_NAME) == 0)
        found[1] = true;
}

int log_look_for_files(struct io *io, bool *has_catalog, bool *has_others)
{
    bool found[2] = {false, false};
    int rc = io->ops->list(io, look_for, found);
    *has_catalog = found[0];
    *has_others = found[1];
    return rc;
}

static _Thread_local bool compresses_new_logs __attribute__((tls_model("initial-exec")));

bool log_compress_new(bool is_on)
{
    bool before = compresses_new_logs;
    compresses_new_logs = is_on;
    return before;
}

static _Thread_local bool opens_paused __attribute__((tls_model("initial-exec")));

void log_open_paused(bool is_paused)
{
    opens_paused = is_paused;
}

static enum walrus_code create_catalog(struct io *io, struct walrus_error *error)
{
    if (!compresses_new_logs)
        return catalog_create(io, random_id(), 0, NULL, error);
    struct catalog_record settings = log_settings_record(&(struct walrus_retention){.mode = WALRUS_RETAIN_DEFAULT}, 0);
    settings.compression = WALRUS_COMPRESSION_ON;
    return catalog_create(io, random_id(), FORMAT_PACKS, &settings, error);
}

/* Makes an empty log where there is none. A directory with data but no catalogue is not "none". */
static enum walrus_code ready_directory(struct io *io, bool create, bool *is_new, struct walrus_error *error)
{
    bool has_catalog, has_others;
    int rc = log_look_for_files(io, &has_catalog, &has_others);
    if (rc < 0)
        return error_system(error, rc, "list the log's directory");
    if (has_catalog)
        return WALRUS_OK;
    if (has_others)
        return error_set(
            error, WALRUS_E_DAMAGED, 0,
            "%s is missing, but other files of a log exist; nothing was changed; run `walrus check --repair`",
            CATALOG_NAME);
    if (!create)
        return error_set(error, WALRUS_E_NOT_FOUND, 0, "there is no log in this directory");
    *is_new = true;
    return create_catalog(io, error);
}

static void look_for_any(const char *name, void *context)
{
    bool found[2] = {false, false};
    look_for(name, found);
    if (found[0] || found[1] || strcmp(name, IO_LOCK_NAME) == 0)
        *(bool *)context = true;
}

struct stranger {
    struct io *io;
    char name[256]; /* "": none */
};

/* What is hidden (.gitignore, .snapshot) or comes with a file system says nothing of what a directory is for. */
static void look_for_stranger(const char *name, void *context)
{
    struct stranger *found = context;
    if (found->name[0] != '\0' || name[0] == '.' || strcmp(name, "lost+found") == 0 ||
        strcmp(name, IO_LOCK_NAME) == 0 || strcmp(name, CATALOG_NEW_NAME) == 0 || strcmp(name, REPLICA_NAME) == 0)
        return;
    /* A log with an instance key may just be being made: its lock comes first. */
    if (found->io->ops->is_foreign(found->io, name, IO_LOCK_NAME))
        snprintf(found->name, sizeof(found->name), "%s", name);
}

/* A new log does not mix its files with others: whoever names such a directory meant another one. */
static enum walrus_code check_free(struct io *io, struct walrus_error *error)
{
    bool has_catalog, has_others;
    struct stranger found = {.io = io};
    if (!io->ops->is_foreign)
        return WALRUS_OK;
    int rc = log_look_for_files(io, &has_catalog, &has_others);
    if (rc == 0 && !has_catalog && !has_others)
        rc = io->ops->list(io, look_for_stranger, &found);
    if (rc < 0)
        return error_system(error, rc, "list the log's directory");
    if (found.name[0] == '\0')
        return WALRUS_OK;
    return error_set(error, WALRUS_E_NOT_EMPTY, 0,
                     "the directory has no log but has other files ('%s'); give a new log a directory of its own",
                     found.name);
}

enum walrus_code log_lock(struct io *io, bool create, uint32_t wait_ms, struct walrus_error *error)
{
    char holder[128] = "";
    bool there = create;
    enum walrus_code code = create ? check_free(io, error) : WALRUS_OK; /* before there is a lock file */
    if (code != WALRUS_OK)
        return code;
    int rc = create ? 0 : io->ops->list(io, look_for_any, &there);
    if (rc == 0 && !there)
        return error_set(error, WALRUS_E_NOT_FOUND, 0, "there is no log in this directory");
    rc = io->ops->lock(io, wait_ms, holder, sizeof(holder));
    if (rc == 0)
        return rollback_finish(io, error);
    return holder[0] ? error_set(error, WALRUS_E_BUSY, 0, "held by %s", holder) : error_system(error, rc, "lock");
}

struct walrus_log *log_allocate(void)
{
    struct {
        struct walrus_log log;
        struct group_table groups;
        struct system_clock clock;
        struct cursor_worker cursor_worker;
        struct producer_table producers;
    } *whole = calloc(1, sizeof(*whole));
    if (!whole)
        return NULL;
    whole->log.groups = &whole->groups;
    whole->log.clock = &whole->clock;
    whole->log.timer.due_ns = UINT64_MAX;
    whole->log.cursor_worker = &whole->cursor_worker;
    whole->log.producers = &whole->producers;
    return &whole->log;
}

static void detach_topic(struct walrus_topic *topic)
{
    derived_detach(topic);
    group_cursors_destroy(topic);
    watch_list_destroy(atomic_load(&topic->watches));
    key_filters_destroy(topic->key_filters);
}

static void write_mark(struct walrus_log *log)
{
    struct walrus_error ignored; /* the mark before this one stays; the next try comes with the next blocks */
    (void)clean_mark_write(log, false, &ignored);
    (void)derived_save(log, false, &ignored);
}

static void free_log(struct walrus_log *log)
{
    batch_order_fini(&log->batch_order);
    log_settings_fini(log);
    pthread_mutex_destroy(&log->thaw_lock);
    log_free_spare_buffers(log);
    if (log->small_io && log->small_io != log->io)
        log->small_io->ops->destroy(log->small_io);
    log->io->ops->destroy(log->io);
    room_fini(log);
    free(log);
}

/* Releases what recovery or use has opened; no thread of the log is running. */
static void release_parts(struct walrus_log *log)
{
    topic_table_fini(&log->names);
    group_table_fini(log_groups(log));
    producers_fini(log->producers);
    notes_fini(&log->notes);
    cursor_worker_fini(log_cursor_worker(log));
    segment_set_fini(&log->segments);
    journal_fini(&log->journal);
    packer_fini(&log->packer);
    frame_cache_fini(&log->frames);
    janitor_fini(&log->janitor);
    pthread_mutex_destroy(&log->timer.call_lock);
    pthread_mutex_destroy(&log->timer.round_lock);
    pthread_mutex_destroy(&log->timer.move_lock);
    marker_fini(&log->marker);
    if (log->catalog.file)
        catalog_close(&log->catalog);
    if (log->cursors.io)
        cursor_file_fini(&log->cursors);
    if (log->positions.io)
        position_file_fini(&log->positions);
}

/* Not part of recovery, because a reader must not pay for it, and a thaw would then need space in order to succeed. */
static void settle_space(struct walrus_log *log)
{
    filled_holes_free(&log->segments);
    room_settle(log);
    if (idle_space_note_leftovers(&log->segments))
        janitor_note_reserved(&log->janitor, log->segments.idle_ns);
}

static void start_writing(struct walrus_log *log)
{
    janitor_start(&log->janitor);
    marker_start(&log->marker);
    if (!log->is_replica) /* its first point does that */
        packer_start(&log->packer);
}

static void make_writable(struct walrus_log *log)
{
    pthread_mutex_lock(&log->thaw_lock);
    if (log->awaits_change) {
        ballast_adopt(&log->room.ballast);
        int rc = io_overlay_thaw(log->io);
        if (rc == 0) {
            (void)notes_sync(&log->notes, NULL); /* the next sync tries again */
            settle_space(log);
        }
        log->read_only_errno = -rc;
        log->awaits_change = false;
        if (rc == 0)
            start_writing(log);
    }
    pthread_mutex_unlock(&log->thaw_lock);
}

static enum walrus_code open_on(struct io *io, const struct walrus_options *options, bool is_replica,
                                struct walrus_log **log, struct walrus_error *error)
{
    bool until_changed = options->access == WALRUS_READ_UNTIL_CHANGED;
    bool read_only = options->access == WALRUS_READ_ONLY || until_changed, create = options->create && !read_only;
    struct io *below = io;
    if (read_only)
        io = io_overlay_open(io);
    if (io && until_changed)
        below->only_looks = false;
    struct walrus_log *made = io ? log_allocate() : NULL;
    if (!made) {
        if (io)
            io->ops->destroy(io);
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "log: out of memory");
    }
    made->io = made->small_io = io;
    made->is_replica = is_replica;
    made->hooks = (struct log_hooks){detach_topic, topic_consumed_locked, make_writable, limits_unlock};
    pthread_mutex_init(&made->thaw_lock, NULL);
    made->options = *options;
    made->options.data_dir = made->options.instance_key = NULL;
    room_init(made, below);
    batch_order_init(&made->batch_order);
    log_settings_init(made);
    atomic_init(&made->salts, random_id());
    enum walrus_code code = log_lock(io, create, options->lock_wait_ms, error);
    if (code == WALRUS_OK)
        code = ready_directory(io, create, &made->is_new, error);
    if (code == WALRUS_OK && !read_only)
        ballast_adopt(&made->room.ballast);
    if (code == WALRUS_OK && is_replica && !read_only && !(made->small_io = io_mirror_open(io)))
        code = error_set(error, WALRUS_E_NO_MEMORY, 0, "log: out of memory");
    if (code == WALRUS_OK)
        code = topic_table_init(&made->names, error);
    if (code == WALRUS_OK) {
        code = group_table_init(log_groups(made), error);
        if (code != WALRUS_OK)
            topic_table_fini(&made->names);
    }
    if (code != WALRUS_OK) {
        free_log(made);
        return code;
    }
    notes_init(&made->notes, io, &made->syncs, is_replica);
    producers_init(made->producers);
    cursor_worker_init(log_cursor_worker(made), made->clock);
    journal_init(&made->journal, io, options->journal_bytes, &made->syncs);
    segment_set_init(&made->segments, io, options->segment_bytes, &made->syncs,
                     options->journal_bytes > 0 ? &made->journal : NULL);
    if (is_replica) /* the Raft log needs the free space too */
        made->segments.reserve_ahead_bytes = REPLICA_RESERVE_AHEAD_BYTES;
    else
        made->segments.ahead_spare_bytes = options->free_bytes_min;
    janitor_init(&made->janitor, made);
    made->janitor.paused = opens_paused && !is_replica;
    pthread_mutex_init(&made->timer.call_lock, NULL);
    pthread_mutex_init(&made->timer.round_lock, NULL);
    pthread_mutex_init(&made->timer.move_lock, NULL);
    packer_init(&made->packer, made);
    frame_cache_init(&made->frames);
    marker_init(&made->marker, made, write_mark, options->mark_bytes, io->no_threads);
    uint64_t begin_ns = clock_monotonic_ns();
    struct walrus_error own;
    code = error_pass(error, recovery_run(made, &own), &own);
    made->findings.took_ns = clock_monotonic_ns() - begin_ns;
    if (code != WALRUS_OK) {
        release_parts(made);
        free_log(made);
        return code;
    }
    made->births = lock_file_births;
    made->before_growth = room_before_growth;
    flusher_start(&made->flusher, &made->catalog, &made->segments, options->sync);
    made->awaits_change = until_changed && !io->refuses_writes;
    if (!read_only || made->awaits_change)
        history_note_fork(made);
    if (read_only) {
        io_overlay_freeze(io);
        made->read_only_errno = EROFS;
    } else {
        settle_space(made);
        start_writing(made);
    }
    *log = made;
    return WALRUS_OK;
}

enum walrus_code log_open_on(struct io *io, const struct walrus_options *options, struct walrus_log **log,
                             struct walrus_error *error)
{
    return open_on(io, options, false, log, error);
}

enum walrus_code log_open_replica_on(struct io *io, const struct walrus_options *options, struct walrus_log **log,
                                     struct walrus_error *error)
{
    return open_on(io, options, true, log, error);
}

/* ---- sync and close ---- */

/* Says at the end of a topic that all before is durable: what a later open finds broken below it is damage, not a torn
 * tail. */
static enum walrus_code mark_durable(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    bool *marked = context;
    struct block *tail = topic->writer.tail;
    if (!topic->writer.appended || !tail || atomic_load(&topic->refuses) || sync_point_failed(&tail->segment->sync))
        return WALRUS_OK;
    struct record_header header = {
        .index = (uint32_t)(topic->writer.next_sequence - tail->first_sequence),
        .stream_offset = (uint32_t)(topic->writer.next_offset - tail->first_offset),
        .kind = RECORD_DURABLE_MARK,
        .time_ns = clock_realtime_ns(),
    };
    uint8_t bytes[RECORD_HEADER_BYTES];
    /* The reserve at a block's end has room for one; a log opened and closed often may fill it, and then goes without.
     */
    if (topic->writer.tail_place + RECORD_HEADER_BYTES > tail->bytes)
        return WALRUS_OK;
    record_header_encode(&header, tail->seed, bytes);
    int rc =
        io_full_write_bytes(tail->segment->file, bytes, sizeof(bytes), tail->segment_offset + topic->writer.tail_place);
    if (io_lacks_room(rc)) /* where overwriting needs space, the topic goes without as well */
        return WALRUS_OK;
    if (rc < 0)
        return error_system(error, rc, "write the end mark of '%s'", topic->name);
    sync_point_note_write(&tail->segment->sync);
    topic->writer.tail_place += RECORD_HEADER_BYTES;
    *marked = true;
    return WALRUS_OK;
}

static enum walrus_code persist_cursors(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context;
    return cursors_persist(topic, error);
}

/* On a full disk the next open replays the producers. The file may have a torn end then, so no clean mark follows. */
static enum walrus_code save_notes(struct walrus_log *log, struct walrus_error *error)
{
    enum walrus_code code = derived_save(log, true, error);
    return code == WALRUS_OK ? notes_close(&log->notes, error) : code;
}

/* All that a close writes. */
static enum walrus_code leave_clean(struct walrus_log *log, struct walrus_error *error)
{
    bool marked = false;
    enum walrus_code code = log_sync(log, error);
    if (code == WALRUS_OK)
        code = topic_table_each(&log->names, mark_durable, &marked, error);
    if (code == WALRUS_OK && marked)
        code = log_sync(log, error);
    struct walrus_error second;
    enum walrus_code cursors =
        topic_table_each(&log->names, persist_cursors, NULL, code == WALRUS_OK ? error : &second);
    if (cursors == WALRUS_OK)
        position_file_remove(&log->positions);
    code = code == WALRUS_OK ? cursors : code;
    enum walrus_code noted = code == WALRUS_OK ? save_notes(log, &second) : WALRUS_OK;
    if (noted != WALRUS_OK && noted != WALRUS_E_NO_SPACE)
        code = error_pass(error, noted, &second);
    if (code == WALRUS_OK)
        code = journal_clear(&log->journal, error);
    if (code != WALRUS_OK)
        return code;
    segment_set_unreserve(&log->segments);
    room_close(log);
    if (noted == WALRUS_OK)
        clean_mark_close(log);
    return code;
}

enum walrus_code log_close(struct walrus_log *log, struct walrus_error *error)
{
    /* There is nobody to wait for, and nothing that this process may write. What the log takes goes with it. */
    if (log->births != lock_file_births)
        return WALRUS_OK;
    overdue_stop_timer(log);
    packer_stop(&log->packer);
    cursor_worker_stop(log_cursor_worker(log));
    marker_stop(&log->marker);
    flusher_stop(&log->flusher);
    janitor_stop(&log->janitor);
    topic_table_keep_unlinked(&log->names);
    enum walrus_code code = log->read_only_errno == 0 ? leave_clean(log, error) : WALRUS_OK;
    release_parts(log);
    free_log(log);
    return error_prefix(error, code, "close the log");
}

/* ---- information ---- */

static void fill_io_info(const struct walrus_log *log, struct walrus_log_info *info)
{
    const struct io *io = log->io;
    int map_error = atomic_load(&io->map_error);
    char text[80];
    info->backend = log->options.backend;
    if (map_error != 0)
        snprintf(info->backend_reason, sizeof(info->backend_reason), "a segment file could not be mapped: %s",
                 strerror_r(map_error, text, sizeof(text)));
    int uring_error = atomic_load(&io->uring_error);
    info->io_uring_active = info->io_uring_writes = info->io_uring_reads = io->uring_active && uring_error == 0;
    if (log->options.access == WALRUS_READ_ONLY)
        snprintf(info->io_uring_reason, sizeof(info->io_uring_reason), "the log is open read-only");
    else if (uring_error != 0)
        snprintf(info->io_uring_reason, sizeof(info->io_uring_reason), "io_uring_enter: %s",
                 strerror_r(uring_error, text, sizeof(text)));
    else
        snprintf(info->io_uring_reason, sizeof(info->io_uring_reason), "%s", io->uring_reason);
}

void log_fill_info(struct walrus_log *log, struct walrus_log_info *info)
{
    memset(info, 0, sizeof(*info));
    for (size_t i = 0; i < LOG_COUNTER_STRIPES; i++)
        info->appended_entries += atomic_load(&log->appended[i].entries);
    info->block_count = atomic_load(&log->block_count);
    info->block_bytes = atomic_load(&log->block_bytes);
    info->reserved_bytes = atomic_load(&log->segments.reserved_bytes);
    pthread_mutex_lock(&log->names.lock);
    info->topic_count = log->names.topic_count;
    info->namespace_count = log->names.namespace_count;
    pthread_mutex_unlock(&log->names.lock);
    info->segment_count = atomic_load(&log->segments.count);
    info->sync = log_sync_policy(log);
    info->consistency = log->options.consistency;
    info->retention = log_retention(log);
    fill_io_info(log, info);
    info->read_only = !log->awaits_change && log->read_only_errno != 0;
    info->batches = atomic_load(&log->batches);
    info->syncs = atomic_load(&log->syncs.count);
    info->sync_failures = atomic_load(&log->syncs.failures);
    info->sync_p50_ns = sync_figures_quantile(&log->syncs, 0.5);
    info->sync_p99_ns = sync_figures_quantile(&log->syncs, 0.99);
    info->sync_max_ns = atomic_load(&log->syncs.longest_ns);
    info->checkpoints = atomic_load(&log->checkpoints);
    info->freed_blocks = atomic_load(&log->freed_blocks);
    info->freed_bytes = atomic_load(&log->freed_bytes);
    info->clean_marks = atomic_load(&log->mark.written);
    info->damaged_cursors = atomic_load(&log->cursors.unowned_count);
    info->recovery_ns = log->findings.took_ns;
    info->recovery_walked_bytes = log->findings.walked_bytes;
    info->recovered_torn_tails = log->findings.torn_tails;
    info->recovered_batches_dropped = log->findings.batches_dropped;
    info->recovered_damages = log->findings.damages;
    info->recovered_adopted = log->findings.adopted;
    snprintf(info->recovery_note, sizeof(info->recovery_note), "%s", log->findings.note);
}
