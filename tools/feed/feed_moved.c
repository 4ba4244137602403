/*
 * feed_moved.c - finds the entries that a rename has taken away from a name while its reader was not running.
 *
 * The log does not record such a rename, but the topic takes the group's cursor along. So this looks for a renamed
 * topic in which the group has entries left. That is proof for a group that reads only this name. Any other group may
 * read that topic for its own sake, so there it is a guess, which decides only a note.
 */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/base/outage.h"
#include "service/base/wait_scope.h"
#include "service/core/broker.h"
#include "service/core/waiting_jobs.h"
#include "tools/feed/feed_state.h"

/* A group that may read all topics gets a report for each, and a script may begin each topic by itself. */
constexpr uint64_t SHARED_SEARCH_TOPICS_MAX = 1000;

struct suspect {
    uint64_t sequence, lag_entries;
    uint64_t checkpointed_ns;
    char name[WALRUS_NAME_MAX + 1];
};

struct search {
    struct feed_search wish;
    struct feed_name *name;
    struct service *log;
    const char *group;
    struct buffer suspects;
    size_t cursor_count;   /* of the group, on all topics */
    bool lacks_shard;      /* so the group may have further cursors */
    bool has_seen_current; /* one of them is on the topic that has the name */
};

static bool is_read_by(const struct feed *feed, const char *topic)
{
    for (const struct feed_name *name = feed->names; name != nullptr; name = name->hh.next) {
        const size_t length = strlen(name->text);

        if (strncmp(topic, name->text, length) == 0 && (topic[length] == '\0' || topic[length] == '/'))
            return true;
    }
    return false;
}

static int note_cursor(const struct service_cursor_report *report, void *context)
{
    struct search *search = context;
    const struct walrus_cursor_info *cursor = &report->cursor;
    struct suspect suspect = {cursor->sequence, cursor->lag_entries, cursor->checkpointed_ns};

    search->cursor_count++;
    search->has_seen_current |= strcmp(report->topic, search->name->text) == 0;
    if (cursor->lag_entries == 0 || cursor->handle_count > 0 || is_read_by(search->name->feed, report->topic))
        return 0;
    (void)snprintf(suspect.name, sizeof suspect.name, "%s", report->topic);
    buffer_append(&search->suspects, &suspect, sizeof suspect);
    return 0;
}

/* As old/app.log or app.log.aside is to app.log. */
static bool is_named_like(const char *topic, const char *name)
{
    const size_t length = strlen(basename(name));

    return strncmp(basename(topic), basename(name), length) == 0 &&
           (basename(topic)[length] == '\0' || basename(topic)[length] == '.');
}

struct verdict {
    const struct search *search;
    const struct suspect *suspect;
    bool has_moved;
    uint64_t moved_ns;
};

static int judge_row(const struct walrus_name_holder *row, void *context)
{
    struct verdict *verdict = context;
    const struct search *search = verdict->search;
    const struct chain_link *current = chain_current(&search->name->chain);
    const bool is_rotation = row->rotation_of != nullptr && row->rotation_of[0] != '\0';
    const bool was_renamed = row->is_current && row->named_ns > row->created_ns;
    const bool was_read_since = verdict->suspect->checkpointed_ns > row->named_ns;
    const bool left_name_free = current == nullptr || row->named_ns <= current->row.named_ns;

    verdict->moved_ns = row->named_ns;
    if (search->wish.is_own_group)
        verdict->has_moved = was_renamed && !(is_rotation && is_read_by(search->name->feed, row->rotation_of));
    else
        verdict->has_moved = was_renamed && !is_rotation && !was_read_since && left_name_free;
    return 0;
}

/* After a later rotation, the group has as a rule heard of the move. */
static int judge_rotation(const struct walrus_name_holder *row, void *context)
{
    struct verdict *verdict = context;

    verdict->has_moved &= row->is_current || row->named_ns < verdict->moved_ns;
    return 0;
}

struct mark {
    char text[sizeof FEED_MOVED_TEXT " 18446744073709551615"];
    bool is_stored;
    bool may_replace; /* the cursor has no text of a Kafka client */
};

static int compare_mark(const struct service_offset *row, void *context)
{
    struct mark *mark = context;

    mark->is_stored = strcmp(row->text, mark->text) == 0;
    mark->may_replace = row->text[0] == '\0' || strcmp(row->text, PIPE_FAILED_TEXT) == 0 ||
                        strncmp(row->text, FEED_MOVED_TEXT, strlen(FEED_MOVED_TEXT)) == 0;
    return 0;
}

/* True if the user has heard of these entries before. If the mark cannot be stored, the user only hears of them again.
 */
static bool swap_mark(const struct search *search, const struct suspect *suspect, struct service_topic *topic)
{
    struct mark mark = {};
    struct service_commit commit = {.topic = topic, .offset = -1, .text = mark.text};
    struct walrus_error error;

    (void)snprintf(mark.text, sizeof mark.text, FEED_MOVED_TEXT " %" PRIu64, suspect->sequence);
    if (service_offsets_list(search->log, search->group, topic, compare_mark, &mark, &error) == WALRUS_OK &&
        !mark.is_stored && mark.may_replace && search->wish.leaves_mark)
        (void)service_offsets_commit(search->log, search->group, 0, &commit, 1, &error);
    return mark.is_stored;
}

/* One user's topic is as a rule not replaced by that of another. */
static bool has_other_owner(const struct search *search, const struct walrus_topic_info *info)
{
    const struct chain_link *current = chain_current(&search->name->chain);
    const struct feed_topic *topic = current != nullptr ? current->own : nullptr;
    struct walrus_topic_info own;

    return topic != nullptr && service_topic_info(topic->set->topics[0], &own, &(struct walrus_error){}) == WALRUS_OK &&
           own.settings.attributes.uid != info->settings.attributes.uid;
}

static enum walrus_code tell(const struct search *search, const struct suspect *suspect, struct service_topic *topic,
                             uint64_t moved_ns, struct walrus_error *error)
{
    const struct cli *cli = search->name->feed->config.cli;
    struct walrus_topic_info info;
    struct walrus_position moved;
    enum walrus_code code = service_topic_info(topic, &info, error);

    if (code != WALRUS_OK || (code = service_seek_time(topic, moved_ns, &moved, error)) != WALRUS_OK)
        return code;
    /* What was appended after the rename has never belonged to the name. */
    const uint64_t count = MIN(suspect->lag_entries, moved.sequence - MIN(moved.sequence, suspect->sequence));
    cli_set_subject(nullptr);
    if (search->wish.is_own_group && !swap_mark(search, suspect, topic)) {
        search->name->chain.has_moved_entries |= count > 0;
        cli_note(cli,
                 "a topic of '%s' was renamed to '%s', which is no rotation: %" PRIu64 " unfinished %s moved there",
                 search->name->text, suspect->name, count, noun_for(count, "entry has", "entries have"));
    } else if (!search->wish.is_own_group && count > 0 && !has_other_owner(search, &info)) {
        cli_note(cli, "group '%s' has %" PRIu64 " unfinished %s in a topic that was renamed to '%s', perhaps from '%s'",
                 search->group, count, noun_for(count, "entry", "entries"), suspect->name, search->name->text);
    }
    return WALRUS_OK;
}

static enum walrus_code examine(const struct search *search, const struct suspect *suspect, struct walrus_error *error)
{
    const char *name = search->name->text;
    const bool has_no_other =
        search->cursor_count == 1 && !search->lacks_shard && strcmp(search->group, "default") != 0;
    struct verdict verdict = {search, suspect};
    struct service_topic *topic = nullptr;

    if (!search->wish.is_own_group && !has_no_other && !is_named_like(suspect->name, name))
        return WALRUS_OK;
    enum walrus_code code =
        service_name_holders(search->log, suspect->name, nullptr, UINT64_MAX, judge_row, &verdict, error);
    if (code == WALRUS_OK && verdict.has_moved && !search->wish.is_own_group)
        code = service_name_holders(search->log, name, nullptr, verdict.moved_ns, judge_rotation, &verdict, error);
    if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND)
        return code;
    if (!verdict.has_moved)
        return WALRUS_OK;
    if ((code = service_topic_open(search->log, suspect->name, 0, nullptr, &topic, error)) == WALRUS_OK)
        code = tell(search, suspect, topic, verdict.moved_ns, error);
    service_topic_close(topic);
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_PERMISSION ? WALRUS_OK : code;
}

/*
 * A group finishes the earlier topics of a name first. So nothing can have moved away since it has begun the present
 * one. A shared group leaves no mark, so it looks only until it has a cursor there.
 */
static enum walrus_code needs_search(const struct search *search, bool *is_needed, struct walrus_error *error)
{
    const struct chain_link *current = chain_current(&search->name->chain);
    const struct feed_topic *topic = current != nullptr ? current->own : nullptr;
    struct service_cursor_report report;
    struct walrus_log_info info;
    enum walrus_code code = WALRUS_E_NOT_FOUND;

    *is_needed = false;
    if (current != nullptr && (topic == nullptr || topic->set == nullptr || topic->set->found.is_directory))
        return WALRUS_OK;
    if (current != nullptr)
        code = service_cursor_find(topic->set->topics[0], search->group, &report, error);
    if (code != WALRUS_E_NOT_FOUND) {
        *is_needed = code == WALRUS_OK && search->wish.is_own_group && report.cursor.sequence == 0;
        return code;
    }
    *is_needed = search->wish.is_own_group;
    if (*is_needed)
        return WALRUS_OK;
    code = service_log_info(search->log, &info, error);
    *is_needed = code == WALRUS_OK && info.topic_count <= SHARED_SEARCH_TOPICS_MAX;
    return code;
}

static int give_up_on_shard(struct wait_scope *, uint64_t silent_ms)
{
    return silent_ms >= WAIT_FAILOVER_MS ? ETIMEDOUT : 0;
}

/*
 * Returns WALRUS_OK if the shards that have answered are enough, and otherwise leaves the outage in `error`.
 *
 * A rename stays within its shard, but the name's next topic can be on another. A group that has a cursor there has
 * either searched before or followed a rotation, which keeps the shard. A group that is younger has lost nothing.
 */
static enum walrus_code do_without_shard(const struct search *search, struct walrus_error *error)
{
    const struct chain_link *current = chain_current(&search->name->chain);
    struct walrus_group_info group;

    if (!search->wish.is_own_group || search->has_seen_current)
        return WALRUS_OK;
    if (current == nullptr)
        return error->code;
    const enum walrus_code found = service_group_find(search->log, search->group, &group, &(struct walrus_error){});
    const bool is_younger = found == WALRUS_OK && group.created_ns > current->row.named_ns;
    return is_younger || found == WALRUS_E_NOT_FOUND ? WALRUS_OK : error->code;
}

/* A shard that is down must not stop the readers of the others, so a client on the network waits only briefly. */
static enum walrus_code list_suspects(struct search *search, struct walrus_error *error)
{
    struct wait_scope brief = {.began_ms = monotonic_ms(), .gives_up = give_up_on_shard};
    struct wait_scope *outer = wait_scope_enter(service_is_sharded(search->log) ? &brief : wait_scope_current());
    const enum walrus_code code = service_cursor_reports(search->log, search->group, note_cursor, search, error);

    (void)wait_scope_enter(outer);
    search->lacks_shard = code == WALRUS_E_IO && error_is_outage(error);
    return search->lacks_shard ? do_without_shard(search, error) : code;
}

static enum walrus_code search_name(struct search *search, struct walrus_error *error)
{
    bool is_needed = false;
    enum walrus_code code = needs_search(search, &is_needed, error);

    if (code == WALRUS_OK && is_needed)
        code = list_suspects(search, error);
    const struct suspect *suspects = (const void *)search->suspects.bytes;
    for (size_t i = 0; code == WALRUS_OK && i < search->suspects.length / sizeof *suspects; i++)
        code = examine(search, &suspects[i], error);
    buffer_free(&search->suspects);
    return code;
}

enum walrus_code feed_find_moved(struct feed *feed, struct feed_search wish, struct walrus_error *error)
{
    struct service *log = contact_log(feed->config.contact);

    for (struct feed_name *name = feed->names; name != nullptr; name = name->hh.next) {
        struct search search = {wish, name, log, feed->config.group};

        /* A user who may not see the group's other cursors can still read this name. */
        if (search_name(&search, error) != WALRUS_OK && contact_trouble_of(feed->config.contact, error) != TROUBLE_NONE)
            return error->code;
        if (!name->has_begun || wish.is_own_group) /* the later ones have not been asked about, or serve the first */
            break;
    }
    return WALRUS_OK;
}
