/* api_cursor.c - consuming. A handle holds a reference to its topic. */
#include <walrus/walrus.h>

#include <string.h>

#include "api/api_check.h"
#include "base/error.h"
#include "base/probes.h"
#include "store/consume/acknowledge.h"
#include "store/consume/cursor.h"
#include "store/log/log.h"
#include "store/read/read.h"
#include "store/topic/topic_faults.h"

/* "" is nobody's name: where a variable was not set, nothing is consumed. */
static const char *name_or_default(const char *group)
{
    return group ? group : DEFAULT_GROUP_NAME;
}

enum walrus_code walrus_cursor_open(struct walrus_topic *topic, const char *group,
                                    const struct walrus_consistency *consistency, struct walrus_cursor **cursor,
                                    struct walrus_error *error)
{
    enum walrus_code code = consistency ? api_check_consistency(consistency, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    struct walrus_cursor *opened;
    code = group_cursor_open(topic, name_or_default(group), consistency, &opened, error);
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
    enum walrus_code code = topic_note_fault(topic, cursor_close(cursor, &own), &own, error);
    topic_release(topic);
    return code;
}

enum walrus_code walrus_cursor_read(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, struct walrus_entries *entries, struct walrus_error *error)
{
    if (!limits || !entries)
        return entries_outcome(entries, error_set(error, WALRUS_E_INVALID, 0, "no limits or entries given"));
    enum walrus_code code =
        api_check_flags(flags, (unsigned)WALRUS_PEEK | WALRUS_NONBLOCK | WALRUS_AT_HAND | WALRUS_KEEP, error);
    if (code == WALRUS_OK && !(flags & WALRUS_PEEK))
        code = log_check_writable(cursor->shared->topic->log, error);
    if (code != WALRUS_OK)
        return entries_outcome(entries, code);
    struct walrus_error own;
    struct walrus_topic *topic = cursor->shared->topic;
    PROBE3(read_begin, topic->id, topic->name, flags & WALRUS_PEEK ? PROBE_READ_PEEK : PROBE_READ_CURSOR);
    code = entries_outcome(entries, cursor_read(cursor, limits, flags, entries, &own));
    PROBE4(read_end, topic->id, entries->count, entries_stream_bytes(entries), code);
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

enum walrus_code walrus_cursor_set(struct walrus_cursor *cursor, uint64_t sequence, struct walrus_error *error)
{
    struct walrus_error own;
    enum walrus_code code = log_check_writable(cursor->shared->topic->log, error);
    return code == WALRUS_OK ? topic_note_fault(cursor->shared->topic, cursor_set(cursor, sequence, &own), &own, error)
                             : code;
}

enum walrus_code walrus_cursor_list(struct walrus_topic *topic,
                                    int (*visit)(const struct walrus_cursor_info *cursor, void *context), void *context,
                                    struct walrus_error *error)
{
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "no visitor given");
    return cursors_list(topic, visit, context, error);
}

enum walrus_code walrus_cursor_delete(struct walrus_topic *topic, const char *group, struct walrus_error *error)
{
    enum walrus_code code = log_check_writable(topic->log, error);
    return code == WALRUS_OK ? cursors_delete(topic, name_or_default(group), error) : code;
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
    if (!limits || !entries || (flags & ~(unsigned)WALRUS_NONBLOCK) != 0)
        return entries_outcome(entries, error_set(error, WALRUS_E_INVALID, 0,
                                                  "no limits or entries given, or flags that taking does not have"));
    struct walrus_error own;
    struct walrus_topic *topic = cursor->shared->topic;
    enum walrus_code code = log_check_writable(topic->log, error);
    if (code != WALRUS_OK)
        return entries_outcome(entries, code);
    PROBE3(read_begin, topic->id, topic->name, PROBE_READ_TAKE);
    code = entries_outcome(entries, cursor_take(cursor, limits, flags, lease_ms, entries, &own));
    PROBE4(read_end, topic->id, entries->count, entries_stream_bytes(entries), code);
    return topic_note_fault(topic, code, &own, error);
}

enum walrus_code walrus_cursor_acknowledge(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                           struct walrus_error *error)
{
    struct walrus_error own;
    enum walrus_code code = log_check_writable(cursor->shared->topic->log, error);
    if (code != WALRUS_OK || count == 0)
        return code;
    return topic_note_fault(cursor->shared->topic, cursor_acknowledge(cursor, sequence, count, &own), &own, error);
}

enum walrus_code walrus_cursor_give_back(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                         struct walrus_error *error)
{
    struct walrus_error own;
    return count == 0
               ? WALRUS_OK
               : topic_note_fault(cursor->shared->topic, cursor_give_back(cursor, sequence, count, &own), &own, error);
}
