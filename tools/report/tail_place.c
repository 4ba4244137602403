#include "tools/report/tail_place.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "service/core/logged_times.h"

/* As in tail(1). JSON and a format can name the topic in each entry instead. */
void tail_print_heading(struct tail *tail, const char *name)
{
    if (tail->print != NULL || !tail->choice.is_several || tail->cli->json || tail->printing.format != NULL ||
        strcmp(tail->headed, name) == 0)
        return;
    out_printf(&std_out, "%s==> %s <==\n", tail->has_heading ? "\n" : "", name);
    (void)snprintf(tail->headed, sizeof(tail->headed), "%s", name);
    tail->has_heading = true;
}

/* ---- topics that change their names ---- */

void tail_lose_place(struct tail *tail, const struct feed_topic *topic, struct tail_place *place)
{
    const bool is_from_listing = feed_row(topic) == nullptr && feed_width_so_far(topic) == 1;

    /* A listing misses a rotated topic that is deleted before it comes. Without memory, the feed does too. */
    if (place->begun && tail->follow && is_from_listing)
        (void)feed_add(tail->feed, (struct feed_wish){feed_topic_name(topic), FEED_DELETED, place->created_ns, true});
    if (place->begun)
        tail->lost[tail->lost_count++ % LOST_PLACES] =
            (struct lost_place){place->topic_id, place->created_ns, place->sequence};
    place->begun = false;
    place->was_there = false;
}

static void note_unread(const struct tail *tail, const struct feed_topic *topic)
{
    const uint64_t sequence = tail_first_place(topic)->sequence;
    const uint64_t end = feed_row(topic)->next_sequence;

    cli_set_subject(NULL);
    if (sequence < end)
        cli_note(tail->cli, "a former topic '%s' was deleted before its entries %" PRIu64 " to %" PRIu64 " were read",
                 feed_topic_name(topic), sequence, end - 1);
}

void tail_forget(void *context, struct feed_topic *topic)
{
    struct tail *tail = context;
    struct tail_topic *own = feed_state(topic);
    const enum feed_place place = feed_place_of(topic);
    const bool was_wanted = !own->is_renamed && (own->has_looked || !feed_is_initial(topic));

    if (tail->follow && was_wanted && (place == FEED_ROTATED || place == FEED_PAST))
        note_unread(tail, topic);
    if (place == FEED_CURRENT && strcmp(tail->headed, feed_topic_name(topic)) == 0)
        tail->headed[0] = '\0';
    tail_lose_place(tail, topic, tail_first_place(topic));
    for (uint32_t i = 0; i < feed_width_so_far(topic); i++)
        trail_free(&((struct tail_place *)feed_lane(topic, i)->state)->trail);
    if (own->topic != nullptr)
        DL_DELETE(tail->begun, own);
}

static bool is_partitioned(const struct feed_topic *topic)
{
    return feed_width_so_far(topic) > 1 || (feed_set(topic) != nullptr && feed_set(topic)->found.is_directory);
}

/* How far a topic was printed under an earlier name, or 0. The follower of that name lets go of it. */
static uint64_t take_over(struct tail *tail, const struct tail_place *taker, const struct walrus_topic_info *info)
{
    if (info->created_ns > tail->known_ns)
        return 0;
    for (struct tail_topic *other = tail->begun; other != NULL; other = other->next) {
        struct tail_place *place = tail_first_place(other->topic);

        if (place == taker || !place->begun || place->topic_id != info->id || is_partitioned(other->topic))
            continue;
        tail_lose_place(tail, other->topic, place);
        other->is_renamed = true;
        if (feed_row(other->topic) != nullptr)
            feed_drop(other->topic);
        else /* its next look opens the topic that has the name then */
            feed_close_topic(other->topic);
    }
    for (size_t i = 0; i < MIN(tail->lost_count, LOST_PLACES); i++) {
        struct lost_place *lost = &tail->lost[i];

        if (lost->topic_id == info->id && lost->created_ns == info->created_ns) {
            lost->topic_id = 0;
            return lost->sequence;
        }
    }
    return 0;
}

/* ---- one look ---- */

static int show(struct tail *tail, const struct topic_part *part, struct tail_place *place,
                const struct walrus_topic_info *info, uint64_t since_ns, uint64_t end)
{
    tail->replay.position = (struct walrus_position){.sequence = place->sequence};
    tail->replay.trail = tail->follow ? &place->trail : NULL;
    tail->replay.topic = part->topic;
    tail->info = *info;
    tail->replay.printer = topic_part_printer(part, tail->cli, tail->printing.format, info);
    tail->period = (struct period){since_ns, UINT64_MAX};
    int status = tail->print != NULL ? tail->print(tail, part, end)
                 : since_ns > 0      ? replay_print_period(&tail->replay, tail->period, end, UINT64_MAX)
                                     : replay_print(&tail->replay, end, UINT64_MAX);
    place->sequence = tail->replay.position.sequence;
    out_flush(&std_out);
    return status;
}

static uint64_t first_to_print(struct tail *tail, const struct topic_part *part, const struct walrus_topic_info *info)
{
    uint64_t entries = info->next_sequence - info->first_sequence;
    uint64_t count = tail->printing.count;

    if (tail->counts_name && !part->is_partition) {
        const uint64_t unwanted = MIN(tail->unwanted, entries);

        tail->unwanted -= unwanted;
        return info->first_sequence + unwanted;
    }
    if (tail->from_start)
        return info->first_sequence + MIN(count > 0 ? count - 1 : 0, entries);
    return info->next_sequence - MIN(count, entries);
}

static int begin_place(struct tail *tail, struct feed_topic *topic, struct tail_place *place,
                       const struct topic_part *part, const struct walrus_topic_info *info)
{
    struct tail_topic *own = feed_state(topic);

    if (own->topic == nullptr)
        DL_APPEND(tail->begun, own);
    own->topic = topic;
    if (place->begun) {
        cli_note(tail->cli, "topic '%s' was %s and created again; continuing at its first entry", part->name,
                 tail->choice.directories.length > 0 ? "deleted or renamed," : "deleted");
        tail_lose_place(tail, topic, place);
        place->sequence = info->first_sequence;
    } else {
        int refusal = replay_check_empty(tail->cli, part->topic, info);
        if (refusal != CLI_OK)
            return refusal;
        place->sequence = place->was_there ? first_to_print(tail, part, info) : info->first_sequence;
    }
    /* A topic that gets another followed name must not be printed again. */
    if (!place->was_there && part->index == 0) {
        const uint64_t printed = take_over(tail, place, info);

        place->sequence = MAX(place->sequence, MIN(printed, info->next_sequence));
    }
    place->begun = true;
    place->is_early = tail->has_since;
    place->topic_id = info->id;
    topic_history_begin(&place->history, info);
    trail_free(&place->trail);
    return CLI_OK;
}

static enum walrus_code find_end(struct tail *tail, struct tail_place *place, const struct topic_part *part,
                                 struct walrus_topic_info *info, struct walrus_error *error)
{
    for (;;) {
        const struct walrus_position at = {.sequence = place->sequence};
        enum walrus_code code = topic_history_info(&place->history, part->topic, at, info, READ_FRESH, error);
        if (code == WALRUS_OK)
            return code;
        code = replay_go_back(tail->cli, &place->history, &place->trail, part->topic, &place->sequence, code, error);
        if (code != WALRUS_OK)
            return code;
    }
}

static bool ends_at_mark(struct tail_place *place, const struct walrus_topic_info *info)
{
    const struct topic_mark mark = topic_history_mark(&place->history);

    return info->next_sequence == mark.sequence && info->appended_ns == mark.time_ns;
}

static void confirm_trail(const struct tail *tail, struct tail_place *place, const struct walrus_topic_info *info)
{
    if (tail->follow && ends_at_mark(place, info))
        trail_confirm(&place->trail, topic_history_mark(&place->history), place->sequence);
}

int tail_look_at(struct tail *tail, const struct lane *lane)
{
    const struct topic_part own_part = feed_part(lane);
    const struct topic_part *part = &own_part;
    struct tail_topic *topic = feed_state(lane->owner);
    struct tail_place *place = lane->state;
    uint64_t since = 0;
    struct walrus_topic_info info;
    struct walrus_error error = {0};

    place->was_there |= feed_is_initial(lane->owner) && !topic->has_looked;
    /* Only the info has the id for every kind of handle. */
    if (service_topic_info(part->topic, &info, &error) != WALRUS_OK)
        return replay_fail(&tail->replay, &error);
    bool is_new = !place->begun || info.id != place->topic_id;
    if (!is_new && !ends_at_mark(place, &info) && find_end(tail, place, part, &info, &error) != WALRUS_OK)
        return replay_fail(&tail->replay, &error);
    const bool seeks = is_new ? tail->has_since : place->is_early && place->sequence < info.next_sequence;
    if (seeks && service_seek_logged(part->topic, &info, tail->since_ns, &since, &error) != WALRUS_OK)
        return replay_fail(&tail->replay, &error);
    int status = is_new ? begin_place(tail, lane->owner, place, part, &info) : CLI_OK;
    if (status != CLI_OK)
        return status;
    if (seeks) {
        place->sequence = MAX(place->sequence, MIN(since, info.next_sequence));
        place->is_early = since >= info.next_sequence;
    }
    place->created_ns = info.created_ns;
    tail->newest_ns = MAX(tail->newest_ns, info.created_ns);
    confirm_trail(tail, place, &info);
    const uint64_t end = MAX(feed_end_of(lane, info.next_sequence), MIN(place->sequence, info.next_sequence));
    const bool has_entries = place->sequence < end;
    if (has_entries)
        tail_print_heading(tail, feed_topic_name(lane->owner));
    /* A backlog can arrive at any time, so its old lines are left out also after the first wanted one. */
    const bool filters = seeks || (tail->has_since && info.has_logged_times);
    status = show(tail, part, place, &info, filters ? tail->since_ns : 0, end);
    topic->is_deleted |= info.deleted;
    topic->is_settled = end == info.next_sequence && (is_new || !has_entries);
    tail->has_found |= has_entries || end < info.next_sequence;
    /* Usually the next look confirms the entries. But the first ones can be old, and without a daemon it comes late. */
    if (status == CLI_OK && tail->follow && has_entries && (is_new || !contact_is_served(tail->contact)) &&
        service_topic_info(part->topic, &info, NULL) == WALRUS_OK)
        confirm_trail(tail, place, &info);
    return status;
}
