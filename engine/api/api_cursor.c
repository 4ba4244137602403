/* api_cursor.c - consuming. A handle holds a reference to its topic. */
#include <walrus/walrus.h>

#include <string.h>

#include "api/api_check.h"
#include "api/api_consume.h"
#include "api/api_room.h"
#include "base/bytes.h"
#include "base/error.h"
#include "base/probes.h"
#include "store/consume/ack_commit.h"
#include "store/consume/acknowledge.h"
#include "store/consume/consumer_snapshot.h"
#include "store/consume/cursor.h"
#include "store/consume/cursor_report.h"
#include "store/consume/cursor_move.h"
#include "store/consume/cursor_table.h"
#include "store/consume/dead_letter.h"
#include "store/consume/letter_readers.h"
#include "store/consume/worker_mark.h"
#include "store/jobs/job_steer.h"
#include "store/state/log_state.h"
#include "store/read/read.h"
#include "store/topic/topic_faults.h"

enum walrus_code walrus_cursor_open(struct walrus_topic *topic, const char *group,
                                    const struct walrus_consistency *consistency, struct walrus_cursor **cursor,
                                    struct walrus_error *error)
{
    enum walrus_code code = consistency ? api_check_consistency(consistency, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    struct walrus_cursor *opened;
    code = group_cursor_open(topic, api_group_name(group), consistency, &opened, error);
    if (code != WALRUS_OK)
        return error_prefix(error, code, "open a cursor of '%s'", topic->name);
    topic_acquire(topic);
    *cursor = opened;
    return WALRUS_OK;
}

enum walrus_code walrus_cursor_close(struct walrus_cursor *cursor, struct walrus_error *error)
{
    if (!cursor)
        return WALRUS_OK;
    struct walrus_topic *topic = cursor->shared->topic;
    struct walrus_error own;
    api_end_started_finish(cursor);
    ack_commit_close(cursor);
    enum walrus_code code = topic_note_fault(topic, cursor_close(cursor, &own), &own, error);
    topic_release(topic);
    return code;
}

/* ---- expired jobs (store/consume/expiry.h) ---- */

/* A take without a limit was not checked for the right to write dead letters, so the group's owner must have it. */
static bool may_write_letters(const struct group_cursor *cursor, const char *name)
{
    struct walrus_log *log = cursor->topic->log;
    const uint32_t owner = atomic_load(&cursor->group->owner);
    struct walrus_node root = {0};
    struct walrus_node node = {0};
    (void)walrus_lookup(log, "", &root, nullptr);
    if (owner == 0 || owner == root.attributes.uid)
        return true;
    if (walrus_lookup(log, name, &node, nullptr) == WALRUS_OK)
        return node.attributes.uid == owner;
    return !atomic_load(&log->replica_forwards_dead_letters) &&
           dead_letter_owner_may_create(log, &(struct walrus_attributes){.uid = owner, .gid = UINT32_MAX}, name);
}

static enum walrus_code expire_jobs(struct walrus_cursor *cursor, uint64_t first, const char *dead_letter,
                                    uint64_t *moved, struct walrus_error *error)
{
    struct walrus_topic *topic = cursor->shared->topic;
    struct walrus_queue_settings of_group;
    if (!dead_letter) {
        group_queue_settings_on(cursor->shared->group, cursor->shared->topic, &of_group);
        dead_letter = of_group.dead_letter;
        if (dead_letter[0] == '\0' || strcmp(dead_letter, topic->name) == 0 ||
            !may_write_letters(cursor->shared, dead_letter))
            return jobs_expire(cursor, first, nullptr, moved, error);
    }
    struct letter_target target = {.kind = LETTER_OF_EXPIRY};
    struct room_wanted wanted = {.bytes = DEAD_LETTER_ROOM_BYTES};
    enum walrus_code code = api_open_dead_letter(cursor, dead_letter, &target, error);
    for (bool tries = code == WALRUS_OK; tries; tries = api_retry(topic->log, &wanted, &code, error))
        code = jobs_expire(cursor, first, &target, moved, error);
    walrus_topic_close(target.topic);
    /* Only consumers can free a full disk, so they must get past the job. The other replicas may have moved it. */
    if (code == WALRUS_E_NO_SPACE && !topic->log->is_replica && !atomic_load(&topic->log->syncs.any_failed)) {
        (void)topic_note_fault(topic, code, error, nullptr);
        return jobs_expire(cursor, first, nullptr, moved, error);
    }
    return code;
}

/* One take or read, for as long as it meets expired jobs. */
struct expiring {
    unsigned flags;
    const char *dead_letter; /* of a take under a limit; otherwise nullptr */
    unsigned rounds;
    uint64_t moved;
};

/* If an expired job has stopped the call with `*code`, finishes that job. True if the call is to be repeated. */
static bool gets_past_expired(struct walrus_cursor *cursor, struct expiring *call, enum walrus_code *code,
                              struct walrus_error *error)
{
    constexpr unsigned REPLICA_ROUNDS_MAX = 64; /* so that other commands are applied in between */
    if (*code != WALRUS_E_WOULD_BLOCK || (call->flags & (WALRUS_NONBLOCK | WALRUS_AT_HAND)) != 0)
        return false;
    *code = expire_jobs(cursor, error->sequence, call->dead_letter, &call->moved, error);
    if (*code == WALRUS_OK && cursor->shared->topic->log->is_replica && ++call->rounds == REPLICA_ROUNDS_MAX) {
        atomic_store(&cursor->is_searching, true);
        return false;
    }
    return *code == WALRUS_OK;
}

uint64_t walrus_cursor_count_expired(struct walrus_cursor *cursor)
{
    return atomic_load(&cursor->expired_letters) == 0 ? 0 : atomic_exchange(&cursor->expired_letters, 0);
}

/* ---- reading and taking ---- */

enum walrus_code walrus_cursor_read(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, struct walrus_entries *entries, struct walrus_error *error)
{
    if (!limits || !entries)
        return entries_outcome(entries,
                               error_set(error, WALRUS_E_INVALID, 0, "'limits' and 'entries' must not be NULL"));
    unsigned reserve = cursor->shared->topic->log->is_replica ? 0 : WALRUS_RESERVE;
    enum walrus_code code =
        api_check_flags(flags, reserve | WALRUS_PEEK | WALRUS_NONBLOCK | WALRUS_AT_HAND | WALRUS_KEEP | WALRUS_LINES, error);
    if (code == WALRUS_OK && !(flags & WALRUS_PEEK))
        code = log_check_writable(cursor->shared->topic->log, error);
    if (code != WALRUS_OK)
        return entries_outcome(entries, code);
    struct walrus_error own;
    struct walrus_topic *topic = cursor->shared->topic;
    PROBE3(read_begin, topic->id, topic->name, flags & WALRUS_PEEK ? PROBE_READ_PEEK : PROBE_READ_CURSOR);
    struct expiring expiring = {flags};
    do
        code = entries_outcome(entries, cursor_read(cursor, limits, flags, entries, &own));
    while (gets_past_expired(cursor, &expiring, &code, &own));
    if (expiring.moved > 0)
        atomic_fetch_add(&cursor->expired_letters, expiring.moved);
    PROBE4(read_end, topic->id, count_entries(entries), entries_stream_bytes(entries), code);
    return topic_note_fault(topic, code, &own, error);
}

enum walrus_code walrus_cursor_skip_damage(struct walrus_cursor *cursor, uint64_t *skipped_entries,
                                           struct walrus_error *error)
{
    uint64_t skipped = 0;
    struct walrus_error own;
    enum walrus_code code = log_check_writable(cursor->shared->topic->log, error);
    if (code != WALRUS_OK)
        return code;
    code = cursor_skip_damage(cursor, &skipped, &own);
    if (code == WALRUS_OK && skipped_entries)
        *skipped_entries = skipped;
    return topic_note_fault(cursor->shared->topic, code, &own, error);
}

enum walrus_code walrus_cursor_get(struct walrus_cursor *cursor, uint64_t *sequence, struct walrus_error *error)
{
    return cursor_get(cursor, sequence, error);
}

enum walrus_code walrus_cursor_move(struct walrus_cursor *cursor, uint64_t from, uint64_t to, uint64_t *dropped_entries,
                                    struct walrus_error *error)
{
    struct walrus_topic *topic = cursor->shared->topic;
    struct walrus_error own;
    uint64_t dropped = 0;
    enum walrus_code code = log_check_writable(topic->log, error);
    if (code == WALRUS_OK)
        code = topic_note_fault(topic, cursor_move(cursor, from, to, &dropped, &own), &own, error);
    if (dropped_entries)
        *dropped_entries = dropped;
    return code;
}

enum walrus_code walrus_cursor_set(struct walrus_cursor *cursor, uint64_t sequence, struct walrus_error *error)
{
    struct walrus_error own;
    enum walrus_code code = log_check_writable(cursor->shared->topic->log, error);
    if (code != WALRUS_OK)
        return code;
    return topic_note_fault(cursor->shared->topic, cursor_set(cursor, sequence, false, &own), &own, error);
}

enum walrus_code walrus_cursor_list(struct walrus_topic *topic,
                                    int (*visit)(const struct walrus_cursor_info *cursor, void *context), void *context,
                                    struct walrus_error *error)
{
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "'visit' must not be NULL");
    return cursors_list(topic, visit, context, error);
}

enum walrus_code walrus_cursor_delete(struct walrus_topic *topic, const char *group, struct walrus_error *error)
{
    enum walrus_code code = log_check_writable(topic->log, error);
    return code == WALRUS_OK ? cursors_delete(topic, api_group_name(group), error) : code;
}

enum walrus_code walrus_cursors_forget_damaged(struct walrus_log *log, uint64_t *forgotten, struct walrus_error *error)
{
    uint64_t unwanted;
    enum walrus_code code = log_check_writable(log, error);
    return code == WALRUS_OK ? cursors_forget_damaged(log, forgotten ? forgotten : &unwanted, error) : code;
}

enum walrus_code walrus_cursor_take(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, uint32_t lease_ms, struct walrus_entries *entries,
                                    struct walrus_error *error)
{
    if (!limits || !entries)
        return entries_outcome(entries,
                               error_set(error, WALRUS_E_INVALID, 0, "'limits' and 'entries' must not be NULL"));
    unsigned at_hand = cursor->shared->topic->log->is_replica ? 0 : WALRUS_AT_HAND;
    if (api_check_flags(flags, WALRUS_NONBLOCK | WALRUS_LINES | at_hand, error) != WALRUS_OK)
        return entries_outcome(entries, WALRUS_E_INVALID);
    struct walrus_error own;
    struct walrus_topic *topic = cursor->shared->topic;
    enum walrus_code code = log_check_writable(topic->log, error);
    if (code != WALRUS_OK)
        return entries_outcome(entries, code);
    const struct take_terms terms = {.lease_ms = lease_ms};
    PROBE3(read_begin, topic->id, topic->name, PROBE_READ_TAKE);
    struct expiring expiring = {flags};
    do
        code = entries_outcome(entries, cursor_take(cursor, limits, flags, &terms, entries, NULL, &own));
    while (gets_past_expired(cursor, &expiring, &code, &own));
    if (expiring.moved > 0)
        atomic_fetch_add(&cursor->expired_letters, expiring.moved);
    PROBE4(read_end, topic->id, count_entries(entries), entries_stream_bytes(entries), code);
    return topic_note_fault(topic, code, &own, error);
}

enum walrus_code walrus_cursor_acknowledge(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                           struct walrus_error *error)
{
    struct walrus_error own;
    enum walrus_code code = log_check_writable(cursor->shared->topic->log, error);
    if (code != WALRUS_OK || count == 0)
        return code;
    code = ack_commit(&(struct ack_request){cursor, sequence, count}, ACK_COMPLETE, &own);
    return topic_note_fault(cursor->shared->topic, code, &own, error);
}

enum walrus_code walrus_cursor_acknowledge_start(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                                 bool *waits, struct walrus_error *error)
{
    const struct ack_request request = {cursor, sequence, count};
    *waits = count > 0 && ack_commit(&request, ACK_TRY, NULL) != WALRUS_OK;
    /* A log that is read-only until its first change would have to wait for that here. */
    if (!*waits || cursor->shared->topic->log->read_only_errno != 0)
        return WALRUS_OK;
    enum walrus_code code = ack_commit(&request, ACK_START, error);
    *waits = code == WALRUS_OK;
    return code;
}

static enum walrus_code give_back(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                  const struct return_terms *terms, struct walrus_error *error)
{
    struct walrus_error own;
    if (count == 0)
        return WALRUS_OK;
    return topic_note_fault(cursor->shared->topic, cursor_give_back(cursor, sequence, count, terms, &own), &own, error);
}

enum walrus_code walrus_cursor_give_back(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                         struct walrus_error *error)
{
    return give_back(cursor, sequence, count, &(struct return_terms){0}, error);
}

/* ---- work queues ---- */

/* Checks the caller's settings, or gets the group's into `stored`. Sets *max_deliveries to the limit in force. */
static enum walrus_code resolve_settings(const struct walrus_cursor *cursor,
                                         const struct walrus_queue_settings **settings,
                                         struct walrus_queue_settings *stored, uint32_t *max_deliveries,
                                         struct walrus_error *error)
{
    const struct walrus_topic *topic = cursor->shared->topic;
    enum walrus_code code = *settings ? api_check_queue(*settings, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    if (!*settings) {
        group_queue_settings_on(cursor->shared->group, cursor->shared->topic, stored);
        *settings = stored;
    }
    *max_deliveries = strcmp((*settings)->dead_letter, topic->name) == 0 ? 0 : (*settings)->max_deliveries;
    return log_check_writable(topic->log, error);
}

static bool is_groups_target(const struct walrus_cursor *cursor, const char *dead_letter)
{
    struct walrus_queue_settings of_group;
    group_queue_settings_on(cursor->shared->group, cursor->shared->topic, &of_group);
    return strcmp(of_group.dead_letter, dead_letter) == 0;
}

/* Leaves `target` empty if the letter may go straight to `name`. */
static enum walrus_code open_transit(struct walrus_topic *source, const char *name, struct letter_target *target,
                                     struct walrus_error *error)
{
    enum walrus_code code = api_open_transit(source, name, "", &target->topic, error);
    target->forward_to = target->topic ? name : NULL;
    return code;
}

/*
 * Root's group serves the queues of all users, and only a private topic of root may take the letters of each. So a
 * queue's owner does not get a topic that only root's settings have allowed. letters.c does the same between shards.
 */
static bool is_for_root(const struct walrus_cursor *cursor, const char *name, const struct walrus_attributes *queue)
{
    struct walrus_log *log = cursor->shared->topic->log;
    if (group_is_of_queue(cursor->shared->group, cursor->shared->topic))
        return false;
    return log_has_level(log, 7) && atomic_load(&cursor->shared->group->owner) == 0 && is_groups_target(cursor, name) &&
           !dead_letter_owner_may_create(log, queue, name);
}

static enum walrus_code open_at_home(struct walrus_cursor *cursor, const char *name, struct walrus_topic **target,
                                     struct walrus_error *error)
{
    struct walrus_topic *source = cursor->shared->topic;
    bool keep_private = log_has_level(source->log, 2);
    struct walrus_topic_info info;
    enum walrus_code code = walrus_topic_info(source, &info, error);
    if (code == WALRUS_OK) {
        struct walrus_topic_settings settings = {.attributes = info.settings.attributes,
                                                 .framing = info.settings.framing};
        if (is_for_root(cursor, name, &info.settings.attributes))
            settings.attributes = (struct walrus_attributes){.mode = 0600};
        else if (keep_private)
            dead_letter_restrict(source, name, &settings.attributes);
        code = walrus_topic_open(source->log, name, WALRUS_CREATE | WALRUS_CREATE_PARENTS, &settings, target, error);
    }
    if (code == WALRUS_OK && keep_private)
        code = dead_letter_check_readers(source, *target, error);
    return code;
}

enum walrus_code api_open_dead_letter(struct walrus_cursor *cursor, const char *name, struct letter_target *target,
                                      struct walrus_error *error)
{
    enum walrus_code code = open_transit(cursor->shared->topic, name, target, error);
    if (code == WALRUS_OK && !target->topic)
        code = open_at_home(cursor, name, &target->topic, error);
    return error_prefix(error, code, "open the dead-letter topic '%s'", name);
}

static enum walrus_code move_exhausted(struct walrus_cursor *cursor, const struct exhausted_jobs *jobs,
                                       const char *dead_letter, const char *detail, uint64_t *moved,
                                       struct walrus_error *error)
{
    struct letter_target target = {.detail = detail};
    enum walrus_code code = api_open_dead_letter(cursor, dead_letter, &target, error);
    struct room_wanted wanted = {.bytes = DEAD_LETTER_ROOM_BYTES};
    for (bool tries = code == WALRUS_OK; tries; tries = api_retry(target.topic->log, &wanted, &code, error))
        code = dead_letter_move_exhausted(cursor, jobs, &target, moved, error);
    walrus_topic_close(target.topic);
    return code;
}

enum walrus_code walrus_cursor_take_jobs(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                         unsigned flags, const struct walrus_queue_settings *settings,
                                         struct walrus_entries *entries, uint64_t *dead_letters,
                                         struct walrus_error *error)
{
    struct walrus_topic *topic = cursor->shared->topic;
    struct walrus_queue_settings stored;
    struct take_terms terms = {.as_jobs = true};
    uint64_t unwanted, *moved = dead_letters ? dead_letters : &unwanted;
    *moved = 0;
    if (!limits || !entries)
        return entries_outcome(entries,
                               error_set(error, WALRUS_E_INVALID, 0, "'limits' and 'entries' must not be NULL"));
    unsigned before_last = log_has_level(topic->log, 5) ? WALRUS_BEFORE_LAST : 0;
    unsigned at_hand = topic->log->is_replica ? 0 : WALRUS_AT_HAND;
    enum walrus_code code = api_check_flags(flags, WALRUS_NONBLOCK | WALRUS_LINES | at_hand | before_last, error);
    if (code == WALRUS_OK)
        code = resolve_settings(cursor, &settings, &stored, &terms.max_deliveries, error);
    if (code != WALRUS_OK)
        return entries_outcome(entries, code);
    struct walrus_error own;
    terms.lease_ms = settings->job_timeout_ms;
    terms.dead_letter = settings->dead_letter;
    terms.is_groups_target =
        terms.max_deliveries > 0 && (settings == &stored || is_groups_target(cursor, settings->dead_letter));
    terms.stops_before_last = (flags & WALRUS_BEFORE_LAST) != 0;
    api_prepare_timer(topic->log);
    code = worker_mark_set(cursor->shared, (flags & (WALRUS_NONBLOCK | WALRUS_AT_HAND)) == 0, &own);
    PROBE3(read_begin, topic->id, topic->name, PROBE_READ_TAKE);
    struct expiring expiring = {flags, terms.max_deliveries > 0 ? settings->dead_letter : nullptr};
    while (code == WALRUS_OK) {
        uint64_t exhausted = NOTHING_EXHAUSTED;
        code = cursor_take(cursor, limits, flags, &terms, entries, &exhausted, &own);
        if (gets_past_expired(cursor, &expiring, &code, &own))
            continue;
        if (exhausted == NOTHING_EXHAUSTED)
            break;
        struct exhausted_jobs job = {exhausted, exhausted + 1, terms.max_deliveries};
        code = move_exhausted(cursor, &job, settings->dead_letter, NULL, moved, &own);
        /* The other replicas may have moved the job, so a replica must not go on without it. */
        if (code == WALRUS_E_NO_SPACE && !topic->log->is_replica && !atomic_load(&topic->log->syncs.any_failed)) {
            (void)topic_note_fault(topic, code, &own, NULL);
            dead_letter_postpone(cursor, exhausted, terms.max_deliveries);
            code = WALRUS_OK;
        }
    }
    *moved += expiring.moved;
    code = entries_outcome(entries, code);
    PROBE4(read_end, topic->id, count_entries(entries), entries_stream_bytes(entries), code);
    return topic_note_fault(topic, code, &own, error);
}

enum walrus_code walrus_cursor_deliveries(struct walrus_cursor *cursor, uint64_t sequence, uint32_t *deliveries,
                                          struct walrus_error *error)
{
    if (!deliveries)
        return error_set(error, WALRUS_E_INVALID, 0, "'deliveries' must not be NULL");
    return cursor_deliveries(cursor, sequence, deliveries, error);
}

enum walrus_code walrus_cursor_find_run(struct walrus_cursor *cursor, enum walrus_run_kind kind, uint64_t from,
                                        struct walrus_run *run, struct walrus_error *error)
{
    if (!run || (kind != WALRUS_RUN_NEXT && kind != WALRUS_RUN_HELD))
        return error_set(error, WALRUS_E_INVALID, 0, "'run' must not be NULL, and 'kind' must be a walrus_run_kind");
    return cursor_find_run(cursor, kind, from, run, error);
}

/* A replica repeats a call that has lacked space. Giving back cannot be repeated, so it must not ask for that. */
static enum walrus_code give_back_once(struct walrus_cursor *cursor, const struct exhausted_jobs *jobs,
                                       const struct return_terms *terms, uint64_t *moved, struct walrus_error *error)
{
    if (!cursor->shared->topic->log->is_replica)
        return give_back(cursor, jobs->first, jobs->end - jobs->first, terms, error);
    const struct unfinished_rejection earlier = cursor->rejection;
    cursor->rejection = (struct unfinished_rejection){0};
    if (earlier.jobs.first == jobs->first && earlier.jobs.end == jobs->end) {
        *moved = earlier.moved;
        return WALRUS_OK;
    }
    enum walrus_code code = give_back(cursor, jobs->first, jobs->end - jobs->first, terms, error);
    if (code == WALRUS_E_NO_SPACE)
        return error_set(error, WALRUS_E_IO, ENOSPC,
                         "cannot give jobs back, because the disk is full or a quota is reached");
    return code;
}

enum walrus_code walrus_cursor_retry(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                     const struct walrus_retry *retry, uint64_t *dead_letters,
                                     struct walrus_error *error)
{
    if (!retry)
        return error_set(error, WALRUS_E_INVALID, 0, "'retry' must not be NULL");
    struct return_terms terms = {.has_delay = retry->has_delay, .delay_ms = retry->has_delay ? retry->delay_ms : 0};
    const struct walrus_queue_settings *settings = retry->settings;
    const char *detail = retry->detail;
    struct walrus_queue_settings stored;
    struct exhausted_jobs jobs = {.first = sequence, .end = sequence + count};
    uint64_t moved = 0;
    enum walrus_code code = resolve_settings(cursor, &settings, &stored, &jobs.max_deliveries, error);
    terms.max_deliveries = jobs.max_deliveries;
    if (code == WALRUS_OK && count == 1 && detail)
        dead_letter_note_reason(cursor, sequence, detail, settings->dead_letter);
    if (code == WALRUS_OK)
        code = give_back_once(cursor, &jobs, &terms, &moved, error);
    if (code == WALRUS_OK && jobs.max_deliveries > 0 && dead_letter_is_due(cursor, &jobs)) {
        struct walrus_error own;
        enum walrus_code move_code = move_exhausted(cursor, &jobs, settings->dead_letter, detail, &moved, &own);
        /* The other replicas may have moved the entry, so a replica must not hide its failure. */
        if (cursor->shared->topic->log->is_replica && move_code != WALRUS_E_NOT_TOPIC &&
            move_code != WALRUS_E_NOT_NAMESPACE)
            code = error_pass(error, move_code, &own);
        if (code == WALRUS_E_NO_SPACE)
            cursor->rejection = (struct unfinished_rejection){{jobs.first, jobs.end}, moved};
    }
    if (code == WALRUS_OK && dead_letters)
        *dead_letters = moved;
    return code;
}

enum walrus_code walrus_cursor_reject(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                      const struct walrus_queue_settings *settings, uint64_t *dead_letters,
                                      struct walrus_error *error)
{
    const struct walrus_retry retry = {.settings = settings};
    return walrus_cursor_retry(cursor, sequence, count, &retry, dead_letters, error);
}

enum walrus_code walrus_cursor_extend(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                      uint32_t job_timeout_ms, struct walrus_error *error)
{
    return count > 0 ? cursor_extend(cursor, sequence, count, job_timeout_ms, error) : WALRUS_OK;
}

enum walrus_code walrus_cursor_release(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                       struct walrus_error *error)
{
    return give_back(cursor, sequence, count, &(struct return_terms){.is_uncounted = true}, error);
}

enum walrus_code walrus_cursor_dead_letter(struct walrus_cursor *cursor, uint64_t sequence, const char *dead_letter,
                                           const char *detail, struct walrus_error *error)
{
    struct walrus_topic *topic = cursor->shared->topic;
    struct letter_target target = {.detail = detail};
    struct walrus_error own;
    uint32_t deliveries;
    enum walrus_code code = error_prefix(error, api_check_name(dead_letter, error), "dead-letter topic");
    if (code == WALRUS_OK && strcmp(dead_letter, topic->name) == 0)
        code = error_set(error, WALRUS_E_INVALID, 0, "'%s' cannot be its own dead-letter topic; name another one",
                         topic->name);
    if (code == WALRUS_OK)
        code = log_check_writable(topic->log, error);
    /* A call that is refused should not create the topic. */
    if (code == WALRUS_OK)
        code = cursor_deliveries(cursor, sequence, &deliveries, error);
    if (code != WALRUS_OK)
        return code;
    code = api_open_dead_letter(cursor, dead_letter, &target, &own);
    struct room_wanted wanted = {.bytes = DEAD_LETTER_ROOM_BYTES};
    for (bool tries = code == WALRUS_OK; tries; tries = api_retry(topic->log, &wanted, &code, &own))
        code = dead_letter_move_held(cursor, sequence, &target, &own);
    walrus_topic_close(target.topic);
    return topic_note_fault(topic, code, &own, error);
}

/* The way back creates no topic, and its target may have more readers than the dead-letter topic. */
static enum walrus_code open_origin(struct walrus_topic *letters, const char *name, struct letter_target *target,
                                    struct walrus_error *error)
{
    enum walrus_code code = api_check_name(name, error);
    if (code == WALRUS_OK && strcmp(name, letters->name) == 0)
        code = error_set(error, WALRUS_E_INVALID, EINVAL, "dead letters cannot go back to '%s' itself", name);
    if (code == WALRUS_OK)
        code = log_check_writable(letters->log, error);
    if (code == WALRUS_OK)
        code = open_transit(letters, name, target, error);
    if (code == WALRUS_OK && !target->topic)
        code = walrus_topic_open(letters->log, name, 0, NULL, &target->topic, error);
    return code;
}

enum walrus_code walrus_cursor_redrive(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                       const char *target, uint64_t *moved, struct walrus_error *error)
{
    if (moved)
        *moved = 0;
    if (api_check_runs(runs, run_count, error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    struct walrus_topic *topic = cursor->shared->topic;
    struct letter_target origin = {.kind = LETTER_GOES_BACK};
    struct room_wanted wanted = {.bytes = DEAD_LETTER_ROOM_BYTES};
    struct walrus_error own;
    uint64_t copies = 0;
    enum walrus_code code = open_origin(topic, target, &origin, &own);
    for (bool tries = code == WALRUS_OK; tries; tries = api_retry(topic->log, &wanted, &code, &own))
        code = dead_letter_redrive(cursor, runs, run_count, &origin, &copies, &own);
    walrus_topic_close(origin.topic);
    if (moved)
        *moved = copies;
    return topic_note_fault(topic, code, &own, error);
}

enum walrus_code walrus_cursor_claim(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                     uint32_t job_timeout_ms, struct walrus_error *error)
{
    const struct walrus_queue_settings settings = {.job_timeout_ms = job_timeout_ms};
    return walrus_cursor_claim_jobs(cursor, sequence, count, &settings, error);
}

enum walrus_code walrus_cursor_claim_jobs(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                          const struct walrus_queue_settings *settings, struct walrus_error *error)
{
    struct walrus_topic *topic = cursor->shared->topic;
    struct walrus_queue_settings stored;
    struct walrus_error own;
    uint32_t max_deliveries = 0;
    enum walrus_code code = resolve_settings(cursor, &settings, &stored, &max_deliveries, error);
    if (code != WALRUS_OK || count == 0)
        return code;
    const struct take_terms terms = {.lease_ms = settings->job_timeout_ms,
                                     .max_deliveries = log_has_level(topic->log, 5) ? max_deliveries : 0,
                                     .dead_letter = settings->dead_letter,
                                     .is_groups_target = is_groups_target(cursor, settings->dead_letter)};
    api_prepare_timer(topic->log);
    return topic_note_fault(topic, cursor_claim(cursor, sequence, count, &terms, &own), &own, error);
}

enum walrus_code walrus_cursor_missed(struct walrus_cursor *cursor, uint64_t *missed_entries,
                                      struct walrus_error *error)
{
    if (!missed_entries)
        return error_set(error, WALRUS_E_INVALID, 0, "'missed_entries' must not be NULL");
    return cursor_missed(cursor, missed_entries, error);
}

enum walrus_code walrus_cursor_count_missed(struct walrus_cursor *cursor, uint64_t *missed_entries,
                                            struct walrus_error *error)
{
    if (!missed_entries)
        return error_set(error, WALRUS_E_INVALID, 0, "'missed_entries' must not be NULL");
    return cursor_count_missed(cursor, missed_entries, error);
}

enum walrus_code walrus_cursor_find(struct walrus_topic *topic, const char *group, struct walrus_cursor_info *info,
                                    const struct walrus_cursor_parts *parts, struct walrus_error *error)
{
    static const struct walrus_cursor_parts none = {0};
    return cursors_describe(topic, api_group_name(group), info, parts ? parts : &none, error);
}

/* ---- consumers of a replica ---- */

bool walrus_cursor_is_searching(const struct walrus_cursor *cursor)
{
    return atomic_load(&cursor->is_searching);
}

void walrus_cursor_set_holder(struct walrus_cursor *cursor, uint64_t holder_id)
{
    consumer_snapshot_identify(cursor, holder_id);
}

enum walrus_code walrus_consumers_export(struct walrus_log *log, void **bytes, size_t *size, struct walrus_error *error)
{
    if (!bytes || !size)
        return error_set(error, WALRUS_E_INVALID, 0, "'bytes' and 'size' must not be NULL");
    return consumer_snapshot_export(log, bytes, size, error);
}

enum walrus_code walrus_consumers_import(struct walrus_log *log, const void *bytes, size_t size,
                                         struct walrus_error *error)
{
    struct walrus_error own;
    if (!bytes)
        return error_set(error, WALRUS_E_INVALID, 0, "'bytes' must not be NULL");
    enum walrus_code code = log_check_writable(log, error);
    api_prepare_timer(log);
    return code == WALRUS_OK ? error_pass(error, consumer_snapshot_import(log, bytes, size, &own), &own) : code;
}
