#include "tools/copy/copy_route.h"

#include <inttypes.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include <walrus/walrus_metadata.h>

#include "service/base/clock.h"
#include "service/base/crc.h"
#include "service/base/invariant.h"
#include "service/base/parallel.h"
#include "service/control/log_changes.h"
#include "tools/copy/copy_choice.h"
#include "tools/copy/copy_lag.h"
#include "tools/copy/copy_target.h"
#include "tools/copy/file_route.h"

#define NEW_TOPIC_MS 1000U
#define ATTEMPTS_MAX 8U /* of a visit, while the logs change under it */

/* ---- handles ---- */

static void wake(void *context)
{
    struct route *route = context;

    route->is_due = true;
    (void)eventfd_write(route->copier->wake_fd, 1);
}

void route_watch(struct route *route)
{
    if (route->watch == NULL && route->from != NULL &&
        service_watch_create(route->from, wake, route, &route->watch, &(struct walrus_error){0}) == WALRUS_OK)
        wake(route); /* the topic may have grown since the visit */
}

static void close_source(struct route *route)
{
    if (route->watch != NULL)
        service_watch_destroy(route->watch);
    copy_lag_close(route->copier, route->from);
    free(route->info);
    route->watch = NULL;
    route->from = NULL;
    route->info = NULL;
}

void route_close(struct route *route)
{
    close_source(route);
    service_topic_close(route->to);
    route->to = NULL;
}

enum walrus_code route_settle(struct route *route, struct walrus_error *error)
{
    struct walrus_copy_place stored;
    enum walrus_code code;

    if (route->file != nullptr)
        return file_route_settle(route, error);
    if (!route->is_unsettled || route->to == NULL || route->from == NULL)
        return WALRUS_OK;
    if ((code = service_topic_sync(route->to, error)) != WALRUS_OK ||
        (code = service_copy_find(route->to, &stored, error)) != WALRUS_OK)
        return code;
    /* A power cut may have taken entries before the sync. */
    if (stored.version != route->version || stored.copied != route->copied)
        return copy_fail_changed(error);
    route->is_unsettled = false;
    route->settled_ms = monotonic_ms();
    const struct walrus_name_holder open = {.id = route->info->id, .created_ns = route->info->created_ns};
    const struct copy_mark *mark = copy_place_mark_of(&route->place, &open);
    if (mark != NULL)
        copy_lag_set(route->copier, route->from, mark->next_sequence);
    return WALRUS_OK;
}

/* Makes route->from this topic, and route->info what it is now. */
static enum walrus_code use_holder(struct route *route, size_t index, struct walrus_error *error)
{
    const struct walrus_name_holder *holder = &route->copier->holders.items[index];
    enum walrus_code code = WALRUS_OK;

    if (route->from == NULL || route->info->id != holder->id) {
        if ((code = route_settle(route, error)) != WALRUS_OK)
            return code;
        close_source(route);
        route->is_unsettled = true;
        route->info = calloc(1, sizeof *route->info);
        if (route->info == NULL)
            return service_fail_memory(error, "open a topic");
        code = feed_open_holder(route->copier->feed, index, &route->from, error);
    }
    if (code == WALRUS_OK)
        code = service_topic_info(route->from, route->info, error);
    if (code == WALRUS_E_NOT_FOUND ||
        (code == WALRUS_OK && (route->info->id != holder->id || route->info->created_ns != holder->created_ns)))
        return copy_fail_changed(error);
    return code;
}

/* ---- one topic of the name ---- */

static enum walrus_code fail_restored(struct route *route, struct walrus_error *error)
{
    char name[WALRUS_NAME_MAX + 2];

    return service_fail(error, WALRUS_E_EXISTS, ESTALE,
                        "the source was restored or cloned, and lacks entries that '%s' in the target has; rename that "
                        "topic to start a new copy",
                        copy_target_name(route->copier, route->name, name));
}

/* Finds the mark's position, after comparing the entry before it with what was copied. */
static enum walrus_code resume(struct route *route, struct copy_mark *mark, struct walrus_position *position,
                               struct walrus_error *error)
{
    const uint64_t next = MAX(mark != NULL ? mark->next_sequence : 0, route->info->first_sequence);
    struct walrus_entries *entries = &route->copier->entries;

    if (mark != NULL && mark->last_ns != 0 && next > route->info->first_sequence &&
        service_seek_sequence(route->from, next - 1, position, error) == WALRUS_OK &&
        service_read_entries(route->from, position, &(struct walrus_read_limits){0}, entries, error) == WALRUS_OK &&
        entries->count == 1 && entries->items->sequence == next - 1) {
        const uint64_t time_ns = entries->items->time_ns;

        if (time_ns > mark->last_ns || (time_ns < mark->last_ns && !mark->may_be_raised))
            return fail_restored(route, error);
        mark->last_ns = time_ns;
        mark->may_be_raised = false;
        return WALRUS_OK;
    }
    return service_seek_sequence(route->from, next, position, error);
}

/* Stores a place unless the target's next entry is `sequence` of this topic anyway. Tells of what that leaves out. */
static enum walrus_code turn_to(struct route *route, size_t index, uint64_t sequence, bool is_damage,
                                struct walrus_error *error)
{
    struct copier *copier = route->copier;
    struct copy_place *place = &route->place;
    const struct copy_mark *mark = copy_place_mark_of(place, &copier->holders.items[index]);
    /* A new copy begins with what the source had when the command found the topic. */
    const uint64_t begun = route->begun_id == copier->holders.items[index].id ? route->begun_sequence : sequence;
    const uint64_t missed = sequence - (mark != NULL       ? mark->next_sequence
                                        : place->count > 0 ? 0
                                                           : MIN(begun, sequence));
    char text[WALRUS_COPY_TEXT_MAX + 1];

    if (route->is_open && mark == &place->marks[place->active] && missed == 0)
        return WALRUS_OK;
    copy_place_turn_to(place, copier->holders.items, copier->holders.count, index, sequence);
    copy_place_write(place, text);
    const enum walrus_code code = copy_target_move(route, text, false, error);
    if (code != WALRUS_OK)
        return code;
    *(is_damage ? &copier->damaged_entries : &copier->missed_entries) += missed;
    if (missed > 0)
        cli_note(copier->cli, "%s: missed %" PRIu64 " %s that %s", route->name, missed,
                 missed == 1 ? "entry" : "entries",
                 is_damage ? "the source cannot read; run `walrus check`" : "the source has freed");
    return WALRUS_OK;
}

/* The work on one load. The next load is filled on another thread while this one is sent. */
struct shipment {
    struct route *route;
    struct copy_load *load;
    struct walrus_position position; /* after its entries */
    uint64_t end;
    uint64_t first; /* the sequence of its first entry, or with none, where to go on */
    bool is_filled;
    enum walrus_code code;
    struct walrus_error error;
};

/* Collects consecutive entries before `end`. */
static enum walrus_code fill_load(struct shipment *shipment, struct walrus_error *error)
{
    const struct route *route = shipment->route;
    const uint64_t end = shipment->end;
    struct walrus_position *position = &shipment->position;
    struct copy_load *load = shipment->load;
    struct walrus_entries *entries = &route->copier->entries;

    copy_load_clear(load);
    load->has_logged_times = route->info->has_logged_times && route->takes_logged_times;
    while (position->sequence < end && load->bytes.length < COPY_LOAD_BYTES &&
           load->count + WALRUS_BATCH_ENTRIES_MAX <= COPY_ENTRIES_MAX) {
        const struct walrus_read_limits limits = {COPY_LOAD_BYTES,
                                                  MIN(end - position->sequence, WALRUS_BATCH_ENTRIES_MAX)};
        struct walrus_position after = *position;
        enum walrus_code code = service_read_entries(route->from, &after, &limits, entries, error);

        /* What follows a gap needs a place of its own. So does a huge entry, which must fit a request. */
        if (load->count > 0 && (code != WALRUS_OK || entries->count == 0 || entries->items->length > COPY_LOAD_BYTES ||
                                entries->items->sequence != position->sequence))
            return WALRUS_OK;
        if (code == WALRUS_E_DAMAGED) {
            entries->count = 0;
            code = service_skip_damage(route->from, &after, &(uint64_t){0}, error);
        }
        if (code != WALRUS_OK || after.sequence == position->sequence)
            return code != WALRUS_OK ? code : copy_fail_changed(error);
        if (load->count == 0)
            shipment->first = entries->count > 0 ? entries->items->sequence : after.sequence;
        *position = after;
        if (entries->count == 0)
            return WALRUS_OK;
        walrus_entries_hide_redrive(entries);
        for (size_t i = 0; i < entries->count; i++)
            copy_load_add(load, &entries->items[i], walrus_entry_metadata(&entries->items[i]));
    }
    return WALRUS_OK;
}

static enum walrus_code send_load(struct route *route, const struct copy_load *load, struct walrus_error *error)
{
    struct copy_mark *mark = &route->place.marks[route->place.active];
    const enum walrus_code code = copy_target_send(route, load, error);

    if (code == WALRUS_OK)
        *mark = (struct copy_mark){mark->id, mark->created_ns, mark->next_sequence + load->count, load->last_ns};
    return code;
}

/* Filling uses only the source, and sending only the target. */
static void fill_or_send(void *item)
{
    struct shipment *shipment = item;
    struct walrus_error *error = &shipment->error;

    if (shipment->is_filled)
        shipment->code = shipment->load->count > 0 ? send_load(shipment->route, shipment->load, error) : WALRUS_OK;
    else if ((shipment->code = fill_load(shipment, error)) == WALRUS_OK)
        shipment->code = copy_load_seal(shipment->load, shipment->route->copier->packs, error);
    shipment->is_filled = true;
}

static bool is_unfilled(const void *item)
{
    return !((const struct shipment *)item)->is_filled;
}

static enum walrus_code ship(struct route *route, size_t index, struct walrus_position position, unsigned *loads_left,
                             struct walrus_error *error)
{
    struct copier *copier = route->copier;
    const uint64_t end = copier->holders.items[index].next_sequence;
    struct shipment both[2] = {{route, &copier->loads[0], position, end}};
    struct shipment *now = &both[0];

    /* After a power cut, the source would give the sequences of lost entries out again. */
    if (route->info->durable_sequence < end && !route->info->deleted) {
        enum walrus_code code = service_topic_sync(route->from, error);

        if (code != WALRUS_OK && code != WALRUS_E_READ_ONLY)
            return code;
    }
    fill_or_send(now);
    for (unsigned turn = 1; now->code == WALRUS_OK; turn++) {
        const bool is_last = --*loads_left == 0 || now->position.sequence >= end;

        both[1] = (struct shipment){route, &copier->loads[turn % 2], now->position, end};
        if ((now->code = turn_to(route, index, now->first, true, &now->error)) == WALRUS_OK)
            parallel_run(&(struct parallel_calls){both, sizeof *both, is_last ? 1 : 2, fill_or_send, is_unfilled});
        if (is_last || now->code != WALRUS_OK)
            break;
        *now = both[1];
    }
    if (now->code != WALRUS_OK)
        *error = now->error;
    return now->code;
}

/* Copies up to the end that the list of holders shows, which keeps the order across a rotation. */
static enum walrus_code copy_holder(struct route *route, size_t index, unsigned *loads_left, struct walrus_error *error)
{
    const struct walrus_name_holder *holder = &route->copier->holders.items[index];
    struct copy_mark *mark = copy_place_mark_of(&route->place, holder);
    const uint64_t end = holder->next_sequence;
    struct walrus_position position = {.sequence = end};
    enum walrus_code code = WALRUS_OK;

    if (mark != NULL && mark->next_sequence > end)
        return fail_restored(route, error);
    if (holder->name[0] != '\0' && (code = use_holder(route, index, error)) == WALRUS_OK)
        code = resume(route, mark, &position, error);
    if (code == WALRUS_OK && (mark == NULL || mark->next_sequence < end || !route->is_open))
        code = turn_to(route, index, position.sequence, false, error);
    return code == WALRUS_OK && position.sequence < end ? ship(route, index, position, loads_left, error) : code;
}

/* ---- the name ---- */

/* The first holder that can have entries to copy. */
static size_t first_to_copy(struct route *route)
{
    const struct feed_holders *holders = &route->copier->holders;

    for (size_t i = 0; route->place.has_dropped && i < holders->count; i++) {
        if (copy_place_mark_of(&route->place, &holders->items[i]) != NULL)
            return i;
    }
    return 0;
}

/*
 * A topic that was deleted under the name counts if the copy has seen it, or if it came and went since the last visit.
 * One that was deleted before the copy began does not.
 */
static bool is_wanted(struct route *route, const struct walrus_name_holder *holder)
{
    struct copy_place *place = &route->place;

    if (!holder->is_deleted || !holder->is_finished || copy_place_mark_of(place, holder) != NULL)
        return true;
    return place->count > 0 && holder->created_ns > place->marks[place->count - 1].created_ns;
}

static bool has_news(struct route *route, size_t index)
{
    const struct feed_holders *holders = &route->copier->holders;
    const struct copy_mark *mark = copy_place_mark_of(&route->place, &holders->items[index]);

    return mark != NULL ? mark->next_sequence != holders->items[index].next_sequence
                        : is_wanted(route, &holders->items[index]) &&
                              (holders->items[index].next_sequence > 0 || index + 1 == holders->count);
}

static bool has_mark(struct route *route, const struct copy_mark *mark)
{
    const struct feed_holders *holders = &route->copier->holders;

    for (size_t i = 0; i < holders->count; i++) {
        const struct copy_mark *found = copy_place_mark_of(&route->place, &holders->items[i]);

        if (found != NULL && (mark == NULL || found == mark))
            return true;
    }
    return false;
}

/* Says what has become of the topic that was copied last, which no longer belongs to the name. */
static void tell_gone(struct route *route, const struct copy_mark *mark)
{
    struct copier *copier = route->copier;
    const struct topic_identity wanted = {mark->id, mark->created_ns, route->name};
    char name[WALRUS_NAME_MAX + 1];
    const bool is_renamed =
        service_topic_locate(copier->source, &wanted, name, READ_FRESH, &(struct walrus_error){}) == WALRUS_OK;
    const uint64_t missed = is_renamed ? 0 : copy_lag_take_missed(copier, route->from);

    if (is_renamed && copy_choice_has(copier, name))
        return;
    if (!is_renamed && copy_choice_has_archive(route)) {
        cli_note(copier->cli,
                 "%s: the source has deleted the topic for good; any entries after its first %" PRIu64
                 " arrive only in its archive",
                 route->name, mark->next_sequence);
        return;
    }
    if (missed > 0)
        cli_note(copier->cli, "%s: missed %" PRIu64 " %s that the source has deleted for good", route->name, missed,
                 missed == 1 ? "entry" : "entries");
    else if (is_renamed)
        cli_note(copier->cli,
                 "%s: the topic was renamed to '%s', which is no rotation; missed any entries after its first %" PRIu64,
                 route->name, name, mark->next_sequence);
    else
        cli_note(copier->cli,
                 "%s: the source has deleted the topic for good; missed any entries after its first %" PRIu64,
                 route->name, mark->next_sequence);
    copier->missed_entries += missed;
    copier->has_lost = true;
}

/* Looks at a source that no longer has the topic which was copied last. */
static enum walrus_code check_succession(struct route *route, struct walrus_error *error)
{
    struct copier *copier = route->copier;
    const struct feed_holders *holders = &copier->holders;
    const struct copy_mark *active = &route->place.marks[route->place.active];
    const uint64_t listing = copier->listing;

    if (route->place.count == 0 || has_mark(route, active))
        return WALRUS_OK;
    /* It may have been deleted since the last scan. */
    if (route->listing != listing) {
        const enum walrus_code code = copy_choice_list_deleted(copier, error);

        route->listing = copier->listing;
        return code == WALRUS_OK ? copy_fail_changed(error) : code;
    }
    if (route->place.active + 1 == route->place.count &&
        holders->items[holders->count - 1].named_ns < active->created_ns)
        return fail_restored(route, error);
    /* A backup brings back a topic from before all marks, and a rotation does not make its entries new. */
    for (size_t i = 0; i < holders->count && !has_mark(route, NULL); i++) {
        const struct walrus_name_holder *holder = &holders->items[i];

        if (!holder->is_current && !holder->is_deleted && holder->created_ns < route->place.marks->created_ns)
            return fail_restored(route, error);
    }
    tell_gone(route, active);
    route->is_open = false;
    return WALRUS_OK;
}

static bool needs_turn(struct route *route, size_t index, bool is_first)
{
    const struct feed_holders *holders = &route->copier->holders;
    /* The cursor of a finished topic may have stayed behind, if the last run was killed. */
    const bool is_checked = is_first && copy_place_mark_of(&route->place, &holders->items[index]) != nullptr;
    const bool lacks_place = (is_first || !route->is_open) && index + 1 == holders->count;

    return has_news(route, index) || is_checked || (lacks_place && is_wanted(route, &holders->items[index]));
}

static enum walrus_code copy_holders(struct route *route, bool is_first, struct walrus_error *error)
{
    struct feed *feed = route->copier->feed;
    unsigned loads_left = COPY_LOADS_PER_VISIT;
    enum walrus_code code = check_succession(route, error);
    const size_t first = first_to_copy(route);
    struct lane *lane;

    feed_rewind(feed);
    for (size_t turn = 0; code == WALRUS_OK && loads_left > 0; turn++) {
        const enum feed_step step = feed_next(feed, &lane, error);

        if (step == FEED_FAILED)
            return error->code;
        /* A later mark would hide a topic that has had no turn. */
        INVARIANT(turn == (step == FEED_LANE ? feed_index_of(lane->owner) : route->copier->holders.count));
        if (step != FEED_LANE)
            break;
        if (turn >= first && needs_turn(route, turn, is_first))
            code = copy_holder(route, turn, &loads_left, error);
        feed_note_empty(lane);
    }
    route->is_behind = loads_left == 0;
    if (route->is_behind)
        route->is_due = true;
    return code;
}

/*
 * Opens the target for the newest topic, route->from. This also brings the mode up to date, so that no entry follows a
 * chmod unprotected.
 */
static enum walrus_code open_target(struct route *route, const struct walrus_name_holder *newest,
                                    struct walrus_error *error)
{
    const bool is_young = route->copier->follows && monotonic_ms() < route->found_ms + NEW_TOPIC_MS;
    struct walrus_copy_place source = {};
    bool creates = false;
    enum walrus_code code = WALRUS_OK;

    route->attributes = attributes_within(route->above, route->info->settings.attributes);
    route->framing = route->info->settings.framing;
    /* A copied topic gets its place before its first entry. */
    const bool is_new = !route->has_place || route->place.count == 0 || route->place.marks->next_sequence == 0;
    if (is_new && (code = service_copy_find(route->from, &source, error)) == WALRUS_OK)
        route->origin = crc64_sum(source.log_id, route->name, strlen(route->name));
    if (code == WALRUS_OK)
        code = copy_choice_decide(route, newest, is_new ? &source : nullptr, &creates, error);
    if (code != WALRUS_OK || route->waits || (code = copy_target_open(route, creates, error)) != WALRUS_OK)
        return code == WALRUS_E_NOT_FOUND && !creates ? WALRUS_OK : code;
    if (is_new)
        route->is_open &= !copy_place_add_source(&route->place, &source);
    /* logrotate gives a new log its mode in a second step. The target could not take the first one back. */
    if (newest->next_sequence == 0 && route->place.count > 0)
        return WALRUS_OK;
    if (is_young && copy_target_would_lose(route)) {
        route->is_due = route->waits = true;
        return WALRUS_OK;
    }
    route->has_new_mode = false;
    return copy_target_protect(route, error);
}

static enum walrus_code try_visit(struct route *route, struct walrus_error *error)
{
    const struct feed_holders *holders = &route->copier->holders;
    const bool is_first = !route->has_place;
    bool has_work = is_first || route->has_new_mode;
    enum walrus_code code = copy_choice_holders(route, error);

    route->seen_id = 0;
    route->is_behind = route->waits = false;
    for (size_t i = 0; i < COPY_MARKS_MAX; i++)
        route->change_bits[i] = i < holders->count ? log_change_of_topic(holders->items[holders->count - 1 - i].id) : 0;
    /* A topic that cannot be read counts as missed once another one follows it. */
    size_t count = holders->count;
    while (count > 0 && holders->items[count - 1].name[0] == '\0')
        count--;
    if (code != WALRUS_OK || count == 0)
        return code;
    const struct walrus_name_holder *newest = &holders->items[count - 1];
    /* A new topic often gets its mode in a second step, which a target may not let us repeat. */
    if (route->copier->follows && count == 1 && newest->next_sequence == 0 &&
        monotonic_ms() < route->found_ms + NEW_TOPIC_MS) {
        route->is_due = true;
        return WALRUS_OK;
    }
    for (size_t i = first_to_copy(route); i < holders->count; i++)
        has_work |= has_news(route, i);
    if (has_work) {
        if ((code = use_holder(route, count - 1, error)) != WALRUS_OK ||
            (code = open_target(route, newest, error)) != WALRUS_OK || route->to == nullptr || route->waits)
            return code;
        code = copy_holders(route, is_first, error);
        /* A restored source mixes with nothing in a target that was rotated since. */
        if (code == WALRUS_E_EXISTS && route->is_inherited) {
            route->place.count = route->place.active = route->place.has_dropped = 0;
            code = copy_holders(route, is_first, error);
        }
    }
    if (code == WALRUS_OK && !route->is_behind && route->from != NULL && route->info->id != newest->id)
        code = use_holder(route, count - 1, error);
    if (code == WALRUS_OK && holders->count == 1) {
        route->seen_id = newest->id;
        route->seen_sequence = newest->next_sequence;
    }
    return code;
}

enum walrus_code route_visit(struct route *route, struct walrus_error *error)
{
    enum walrus_code (*const visit)(struct route *, struct walrus_error *) =
        route->file != nullptr ? file_route_visit : try_visit;
    enum walrus_code code = visit(route, error);

    for (unsigned i = 1; i < ATTEMPTS_MAX && (code == WALRUS_E_RANGE || code == WALRUS_E_DELETED); i++) {
        route_close(route);
        route->has_place = false;
        code = visit(route, error);
    }
    return code;
}
