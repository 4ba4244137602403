#include "service/core/topic_history.h"

#include <errno.h>
#include <sys/param.h>

#include "service/core/backend.h"
#include "service/core/handover.h"

/* One count serves the whole process. Announcements are rare, and a needless comparison costs only time. */
static _Atomic uint64_t present_epoch = 1;

enum verdict {
    MARK_IS_KEPT,
    MARK_IS_LOST,
    MARK_IS_UNDECIDED /* the log may still get the mark's entry, so the next call compares again */
};

void topic_history_announce_change(void)
{
    present_epoch++;
}

/* A daemon's handle may be on a cluster, and the daemon does not pass its announcements on. */
static bool is_in_other_process(const struct service *service)
{
    return service->backend->is_remote && !service->backend->forwards_reads;
}

/* A node's copy can be behind for a while. A remote client's greeting waits until its node has caught up. */
static bool may_lag(const struct service *service)
{
    return !service->backend->applies_inline && (!service->backend->is_remote || is_in_other_process(service));
}

/* ---- comparing a mark with the log ---- */

static bool reaches(struct topic_mark mark, struct walrus_position end)
{
    return mark.sequence >= end.sequence && mark.offset >= end.offset;
}

static bool is_same(struct topic_mark one, struct topic_mark other)
{
    return one.sequence == other.sequence && one.time_ns == other.time_ns;
}

/* Finds the first retained entry of this time or later, or the end. */
static enum walrus_code seek(struct service_topic *topic, uint64_t time_ns, struct walrus_position *position,
                             enum read_mode mode, struct walrus_error *error)
{
    struct query query = {QUERY_SEEK_TIME, .topic = topic, .start = time_ns, .position = position};
    return service_query(topic->service, &query, mode, error);
}

/* No entry before the mark has its time. That proves nothing if those entries were freed, and none can be skipped. */
static enum walrus_code judge_by_first(struct service_topic *topic, const struct topic_mark *mark, enum read_mode mode,
                                       enum verdict *verdict, struct walrus_error *error)
{
    struct walrus_position first = {0};
    enum walrus_code code = seek(topic, 0, &first, mode, error);
    *verdict = first.sequence >= mark->sequence && first.offset >= mark->offset ? MARK_IS_KEPT : MARK_IS_LOST;
    return code;
}

/* A later entry comes before the mark. But the clock may have been set back between the two. */
static enum walrus_code judge_by_last(struct service_topic *topic, const struct topic_mark *mark, enum verdict *verdict,
                                      struct walrus_entries *last, struct walrus_error *error)
{
    struct walrus_position position = {.sequence = mark->sequence - 1};
    enum walrus_code code = service_read_entries_with(topic, &position, &(struct walrus_read_limits){.max_entries = 1},
                                                      last, READ_NO_WAIT, error);
    if (code == WALRUS_OK && last->count > 0 && last->items[0].time_ns == mark->time_ns)
        *verdict = MARK_IS_KEPT;
    return code;
}

/* The entries up to the mark's time end at `position`, which is too early. */
static enum walrus_code judge_by_next(struct service_topic *topic, const struct topic_mark *mark,
                                      const struct walrus_topic_info *info, struct walrus_position position,
                                      enum verdict *verdict, struct walrus_error *error)
{
    struct walrus_entries next = {0};
    enum walrus_code code = service_read_entries_with(topic, &position, &(struct walrus_read_limits){.max_entries = 1},
                                                      &next, READ_NO_WAIT, error);
    *verdict = MARK_IS_UNDECIDED;
    /* If a repair has given up the last entries, the topic still ends after them. */
    if (code == WALRUS_OK && next.count == 0 && info->next_sequence < mark->sequence && !may_lag(topic->service))
        *verdict = MARK_IS_LOST;
    else if (code == WALRUS_OK && next.count > 0 && next.items[0].time_ns > mark->time_ns)
        *verdict = next.items[0].sequence < mark->sequence ? MARK_IS_LOST : MARK_IS_KEPT;
    else if (code == WALRUS_E_DAMAGED) /* a seek stops before damage, which the reader meets by itself */
        *verdict = MARK_IS_KEPT;
    if (*verdict == MARK_IS_LOST && next.count > 0 && info->next_sequence >= mark->sequence)
        code = judge_by_last(topic, mark, verdict, &next, error);
    else if (*verdict == MARK_IS_LOST && next.count > 0 && may_lag(topic->service) &&
             info->appended_ns <= mark->time_ns)
        *verdict = MARK_IS_UNDECIDED;
    walrus_entries_free(&next);
    return code == WALRUS_E_DAMAGED || code == WALRUS_E_RANGE ? WALRUS_OK : code;
}

static enum walrus_code compare(struct service_topic *topic, const struct topic_mark *mark,
                                const struct walrus_topic_info *info, enum read_mode mode, enum verdict *verdict,
                                struct walrus_error *error)
{
    struct walrus_position found = {0};
    *verdict = MARK_IS_KEPT;
    if (mark->sequence == 0 || (info->next_sequence == mark->sequence && info->appended_ns == mark->time_ns))
        return WALRUS_OK;

    enum walrus_code code = seek(topic, mark->time_ns, &found, mode, error);
    if (code == WALRUS_OK && found.sequence >= mark->sequence)
        return judge_by_first(topic, mark, mode, verdict, error);
    if (code == WALRUS_OK)
        code = seek(topic, mark->time_ns + 1, &found, mode, error);
    if (code == WALRUS_OK && found.sequence < mark->sequence)
        return judge_by_next(topic, mark, info, found, verdict, error);
    return code;
}

/* ---- the mark ---- */

struct snapshot {
    struct topic_mark mark;
    struct topic_mark anchor;
    struct walrus_position reach;
    uint64_t epoch;
    bool is_lost;
};

/*
 * Compares the mark, and the anchor if the log lacks the mark. After a loss, `safe` is the furthest position from which
 * a reader is sure to skip nothing. A seek cannot find that position: if the clock is behind, new entries look older
 * than the lost ones.
 */
static enum walrus_code judge(struct service_topic *topic, const struct snapshot *seen,
                              const struct walrus_topic_info *info, enum read_mode mode, enum verdict *verdict,
                              struct topic_mark *safe, struct walrus_error *error)
{
    enum walrus_code code = compare(topic, &seen->mark, info, mode, verdict, error);
    enum verdict of_anchor = *verdict;
    if (code == WALRUS_OK && *verdict != MARK_IS_KEPT && !is_same(seen->anchor, seen->mark))
        code = compare(topic, &seen->anchor, info, mode, &of_anchor, error);
    if (of_anchor == MARK_IS_LOST)
        *verdict = MARK_IS_LOST;
    *safe = seen->anchor;
    if (code != WALRUS_OK || *verdict != MARK_IS_LOST || of_anchor == MARK_IS_KEPT)
        return code;

    struct walrus_position first = {0};
    code = seek(topic, 0, &first, mode, error);
    *safe = (struct topic_mark){.sequence = first.sequence, .offset = first.offset};
    return code;
}

static struct snapshot come_to(struct topic_history *history, struct walrus_position position)
{
    pthread_mutex_lock(&history->mutex);
    history->reach.sequence = MAX(history->reach.sequence, position.sequence);
    history->reach.offset = MAX(history->reach.offset, position.offset);
    if (!reaches(history->anchor, history->reach))
        history->anchor = history->mark;
    const struct snapshot snapshot = {history->mark, history->anchor, history->reach, history->epoch, history->is_lost};
    pthread_mutex_unlock(&history->mutex);
    return snapshot;
}

static struct snapshot snapshot_of(struct topic_history *history)
{
    return come_to(history, (struct walrus_position){0});
}

static struct topic_mark mark_of(const struct walrus_topic_info *info)
{
    return (struct topic_mark){info->next_sequence, info->next_offset, info->appended_ns};
}

void topic_history_begin(struct topic_history *history, const struct walrus_topic_info *info)
{
    *history = (struct topic_history){.has_begun = true,
                                      .mutex = PTHREAD_MUTEX_INITIALIZER,
                                      .mark = mark_of(info),
                                      .anchor = mark_of(info),
                                      .epoch = present_epoch};
}

void topic_history_doubt(struct topic_history *history)
{
    if (!history->has_begun)
        return;
    pthread_mutex_lock(&history->mutex);
    history->epoch = 0;
    pthread_mutex_unlock(&history->mutex);
}

bool topic_history_is_lost(struct topic_history *history)
{
    return history->has_begun && snapshot_of(history).is_lost;
}

bool topic_history_is_undecided(struct topic_history *history)
{
    if (!history->has_begun)
        return false;
    pthread_mutex_lock(&history->mutex);
    const bool is_undecided = history->is_undecided;
    pthread_mutex_unlock(&history->mutex);
    return is_undecided;
}

struct topic_mark topic_history_mark(struct topic_history *history)
{
    return history->has_begun ? snapshot_of(history).mark : (struct topic_mark){0};
}

/*
 * False if the reader is lost, or if the verdict is outdated: a log may have changed since `epoch`, or the mark is no
 * longer the judged one.
 */
static bool apply(struct topic_history *history, const struct snapshot *judged, uint64_t epoch, enum verdict verdict,
                  struct topic_mark safe, const struct walrus_topic_info *info)
{
    pthread_mutex_lock(&history->mutex);
    const bool is_judged = is_same(history->mark, judged->mark);
    const bool counts = epoch == present_epoch && (is_judged || (verdict == MARK_IS_KEPT && history->epoch == epoch));
    if (counts && verdict == MARK_IS_LOST && !reaches(safe, history->reach))
        history->is_lost = true;
    const bool goes_on = counts && !history->is_lost;
    if (goes_on)
        history->is_undecided = verdict == MARK_IS_UNDECIDED;
    if (goes_on && verdict != MARK_IS_UNDECIDED) {
        history->epoch = epoch;
        if (verdict == MARK_IS_LOST || info->next_sequence > history->mark.sequence)
            history->mark = mark_of(info);
        if (verdict == MARK_IS_LOST && !is_same(safe, history->anchor))
            history->anchor = history->mark;
    }
    pthread_mutex_unlock(&history->mutex);
    return goes_on;
}

static enum walrus_code fail_lost(const struct service_topic *topic, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_IO, ESTALE,
                        "cannot read '%s': the log has gone back to an earlier state, as after a restore; open the "
                        "topic again",
                        topic->name);
}

enum walrus_code topic_history_info(struct topic_history *history, struct service_topic *topic,
                                    struct walrus_position at, struct walrus_topic_info *info, enum read_mode mode,
                                    struct walrus_error *error)
{
    if (!history->has_begun)
        return service_topic_info_with(topic, info, mode, error);
    for (;;) {
        const uint64_t epoch = present_epoch;
        const struct snapshot seen = come_to(history, at);
        if (seen.is_lost)
            return fail_lost(topic, error);
        enum walrus_code code = service_topic_info_with(topic, info, mode, error);
        if (code != WALRUS_OK)
            return code;

        enum verdict verdict = MARK_IS_KEPT;
        struct topic_mark safe = {0};
        if (seen.epoch != epoch || is_in_other_process(topic->service))
            code = judge(topic, &seen, info, mode, &verdict, &safe, error);
        if (code == WALRUS_E_DELETED) /* every read reports that by itself */
            verdict = MARK_IS_UNDECIDED;
        else if (code != WALRUS_OK)
            return code;
        if (apply(history, &seen, epoch, verdict, safe, info))
            return WALRUS_OK;
    }
}

/* ---- reading ---- */

/* A read can get further than the last info. The mark must follow, or a log that ends in between would pass. */
static enum walrus_code move_mark(struct topic_history *history, struct service_topic *topic,
                                  struct walrus_position start, struct walrus_position end, struct walrus_error *error)
{
    struct walrus_topic_info info = {0};
    const struct snapshot seen = come_to(history, start);
    if (seen.epoch == present_epoch && !seen.is_lost && reaches(seen.mark, end) && !is_in_other_process(topic->service))
        return WALRUS_OK;
    enum walrus_code code = topic_history_info(history, topic, start, &info, READ_NO_WAIT, error);
    if (code != WALRUS_OK || info.deleted || reaches(mark_of(&info), end))
        return code;
    if (snapshot_of(history).epoch != present_epoch || is_in_other_process(topic->service))
        return WALRUS_OK; /* the copy is behind */
    /* The reply has overtaken the push of the new info. A wait without a time makes a client ask its node. */
    code = service_topic_wait(topic, info.next_sequence, 0, error);
    return code == WALRUS_OK ? topic_history_info(history, topic, start, &info, READ_NO_WAIT, error) : code;
}

enum walrus_code topic_history_read(struct topic_history *history, struct service_topic *topic,
                                    struct walrus_position start, topic_history_reader *read, void *context,
                                    struct walrus_error *error)
{
    for (;;) {
        const uint64_t epoch = present_epoch;
        struct walrus_position end = {0};
        struct walrus_error own;
        enum walrus_code code = read(context, &end, error);
        /* A position after the end of a log that has gone back is out of range. */
        if (!history->has_begun || (code != WALRUS_OK && code != WALRUS_E_RANGE))
            return code;
        if (code != WALRUS_OK)
            end = (struct walrus_position){0};
        enum walrus_code moved = move_mark(history, topic, start, end, &own);
        if (epoch != present_epoch)
            continue;
        if (moved == WALRUS_OK) /* only now, because the read may have come from the new history */
            (void)come_to(history, end);
        if (moved != WALRUS_OK && error != NULL)
            *error = own;
        return moved != WALRUS_OK ? moved : code;
    }
}

struct stream_read {
    struct service_topic *topic;
    struct walrus_position before;
    struct walrus_position *position;
    uint64_t offset;
    void *buffer;
    size_t size;
    size_t got;
    bool cached;
    enum read_mode mode;
};

static enum walrus_code read_stream(void *context, struct walrus_position *end, struct walrus_error *error)
{
    struct stream_read *read = context;
    enum walrus_code code;
    *read->position = read->before;
    read->got = 0;
    if (read->cached)
        code = service_read_stream_cached(read->topic, read->position, read->offset, read->buffer, read->size,
                                          &read->got, error);
    else
        code = service_read_stream_with(read->topic, read->position, read->offset, read->buffer, read->size, &read->got,
                                        read->mode, error);
    end->offset = read->got > 0 ? read->offset + read->got : 0;
    return code;
}

enum walrus_code topic_history_read_stream(struct topic_history *history, struct service_topic *topic,
                                           struct walrus_position *position, uint64_t offset, void *buffer, size_t size,
                                           size_t *got, bool cached, enum read_mode mode, struct walrus_error *error)
{
    struct stream_read read = {topic, *position, position, offset, buffer, size, 0, cached, mode};
    const struct walrus_position start = {.offset = offset};
    enum walrus_code code = topic_history_read(history, topic, start, read_stream, &read, error);
    *got = code == WALRUS_OK ? read.got : 0;
    return code;
}

/* ---- restarts ---- */

void topic_history_save(struct topic_history *history, struct handover *state)
{
    if (!history->has_begun)
        return;
    const struct snapshot now = snapshot_of(history);
    handover_put_number(state, "mark_sequence", now.mark.sequence);
    handover_put_number(state, "mark_offset", now.mark.offset);
    handover_put_number(state, "mark_time", now.mark.time_ns);
    handover_put_number(state, "mark_is_lost", now.is_lost);
    handover_put_number(state, "reach_sequence", now.reach.sequence);
    handover_put_number(state, "reach_offset", now.reach.offset);
    if (is_same(now.anchor, now.mark)) /* the usual case; a mount that can be revived saves this after each read */
        return;
    handover_put_number(state, "anchor_sequence", now.anchor.sequence);
    handover_put_number(state, "anchor_offset", now.anchor.offset);
    handover_put_number(state, "anchor_time", now.anchor.time_ns);
}

void topic_history_restore(struct topic_history *history, const struct handover_record *record)
{
    if (!history->has_begun || handover_number(record, "mark_time") == 0)
        return;
    history->mark = (struct topic_mark){handover_number(record, "mark_sequence"),
                                        handover_number(record, "mark_offset"), handover_number(record, "mark_time")};
    history->anchor =
        (struct topic_mark){handover_number(record, "anchor_sequence"), handover_number(record, "anchor_offset"),
                            handover_number(record, "anchor_time")};
    if (history->anchor.time_ns == 0)
        history->anchor = history->mark;
    history->reach.sequence = handover_number(record, "reach_sequence");
    history->reach.offset = handover_number(record, "reach_offset");
    history->is_lost = handover_number(record, "mark_is_lost") != 0;
    history->epoch = 0;
}
