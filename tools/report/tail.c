#include "tools/report/tail.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "service/base/clock.h"

#define SERVED_POLL_MS 50 /* for what no watch reports, such as a rotation */
#define OPEN_MAX 2048U    /* a daemon limits the handles of a client; further topics are opened for each look */
#define ALONE_POLL_MS 500
#define UNCHANGED_POLL_MS 100 /* while look_is_same() can tell, which keeps no writer out */
#define ALONE_SHARE 4
#define ALONE_PAUSE_MS_MAX 120000U   /* a pager can hold a look up for hours */
#define LISTING_PAUSE_NS 1000000000U /* between two searches for new topics */

/* How far the topic, or one partition, has been printed. It outlives the handles. */
struct tail_place {
    bool was_there; /* at the first look, so -n applies to it */
    bool begun;     /* what is next is known: the topic's id, and the sequence */
    bool is_early;  /* no entry has reached the time of --since */
    uint64_t topic_id;
    uint64_t created_ns;
    uint64_t sequence;
    struct topic_history history;
    struct trail trail;
};

struct tail_topic {
    UT_hash_handle hh;
    struct topic_set *set;    /* NULL while it is closed */
    uint32_t open_count;      /* its share of the tail's */
    struct name_chain *chain; /* NULL unless -f follows the name, which is an argument */
    struct chain_link *link;  /* of that chain, once the topic has been open */
    bool has_looked;          /* a partition that appears later is printed from its start */
    bool is_deleted;
    bool is_renamed;      /* it is followed under its new name */
    bool is_refused;      /* a follower has told the user that it may not read the topic */
    bool is_settled;      /* another look is needed only if the topic changes */
    uint32_t place_count; /* at least 1 */
    struct tail_place *places;
    char name[];
};

/* A listing finds the rotated topics of a directory, but not those that are deleted before it comes. */
struct found_chain {
    struct found_chain *next;
    struct name_chain chain;
    char name[];
};

static uint32_t part_count(const struct tail_topic *topic)
{
    return topic->set != NULL ? topic->set->found.count : 0;
}

static void close_topic(struct tail *tail, struct tail_topic *topic)
{
    if (topic->set == NULL)
        return;
    topic_sleep_unwatch_all(&tail->sleep);
    topic_set_close(topic->set);
    free(topic->set);
    topic->set = NULL;
    tail->open_count -= topic->open_count;
    topic->open_count = 0;
}

static bool reserve_places(struct tail_topic *topic, uint32_t count)
{
    struct tail_place *places =
        count > topic->place_count ? realloc(topic->places, count * sizeof(*places)) : topic->places;

    if (places == NULL)
        return false;
    topic->places = places;
    while (topic->place_count < count)
        places[topic->place_count++] = (struct tail_place){0};
    return true;
}

/* A daemon that ends is what the next look misses. */
static int fail(struct tail *tail, const struct walrus_error *error)
{
    tail->replay.follows = tail->follow ? tail->look.log : NULL;
    return replay_outlasts(&tail->replay, error) ? CLI_OK : cli_fail(tail->cli, error, NULL);
}

/* As in tail(1). JSON and a format can name the topic in each entry instead. */
static void print_heading(struct tail *tail, const struct tail_topic *topic)
{
    if (tail->print != NULL || !tail->choice.is_several || tail->cli->json || tail->printing.format != NULL ||
        (tail->headed != NULL && strcmp(tail->headed->name, topic->name) == 0))
        return;
    out_printf(&std_out, "%s==> %s <==\n", tail->has_heading ? "\n" : "", topic->name);
    tail->headed = topic;
    tail->has_heading = true;
}

static int show(struct tail *tail, const struct topic_part *part, struct tail_place *place,
                const struct walrus_topic_info *info, uint64_t since_ns, uint64_t end)
{
    tail->replay.position = (struct walrus_position){.sequence = place->sequence};
    tail->replay.trail = tail->follow ? &place->trail : NULL;
    tail->replay.topic = part->topic;
    tail->info = *info;
    tail->replay.follows = tail->follow ? tail->look.log : NULL;
    tail->replay.printer = topic_part_printer(part, tail->cli, tail->printing.format, info->settings.framing);
    tail->period = (struct period){since_ns, UINT64_MAX};
    int status = tail->print != NULL ? tail->print(tail, part, end)
                 : since_ns > 0      ? replay_print_period(&tail->replay, tail->period, end, UINT64_MAX)
                                     : replay_print(&tail->replay, end, UINT64_MAX);
    place->sequence = tail->replay.position.sequence;
    out_flush(&std_out);
    return status;
}

static uint64_t first_to_print(const struct tail *tail, const struct walrus_topic_info *info)
{
    uint64_t entries = info->next_sequence - info->first_sequence;
    uint64_t count = tail->printing.count;

    if (tail->from_start)
        return info->first_sequence + MIN(count > 0 ? count - 1 : 0, entries);
    return info->next_sequence - MIN(count, entries);
}

/* Without memory, the name's deleted topics are missed. */
static void add_found_chain(struct tail *tail, const char *name, uint64_t since_ns)
{
    struct found_chain **at = &tail->found_chains;

    while (*at != nullptr && strcmp((*at)->name, name) != 0)
        at = &(*at)->next;
    if (*at == nullptr && (*at = calloc(1, sizeof(**at) + strlen(name) + 1)) != nullptr)
        (*at)->chain = (struct name_chain){.name = memcpy((*at)->name, name, strlen(name) + 1), .since_ns = since_ns};
}

static void drop_found_chain(struct found_chain **at)
{
    struct found_chain *found = *at;

    *at = found->next;
    chain_free(&found->chain);
    free(found);
}

static void lose_place(struct tail *tail, const struct tail_topic *topic, struct tail_place *place)
{
    if (place->begun && tail->follow && topic->chain == nullptr && topic->place_count == 1)
        add_found_chain(tail, topic->name, place->created_ns);
    if (place->begun)
        tail->lost[tail->lost_count++ % LOST_PLACES] =
            (struct lost_place){place->topic_id, place->created_ns, place->sequence};
    place->begun = false;
    place->was_there = false;
}

/* How far a topic was printed under an earlier name, or 0. The follower of that name lets go of it. */
static uint64_t take_over(struct tail *tail, const struct tail_place *taker, const struct walrus_topic_info *info)
{
    if (info->created_ns > tail->known_ns)
        return 0;
    for (struct tail_topic *topic = tail->topics; topic != NULL; topic = topic->hh.next) {
        struct tail_place *place = &topic->places[0];

        if (place == taker || !place->begun || place->topic_id != info->id || topic->place_count > 1 ||
            (topic->set != NULL && topic->set->found.is_directory))
            continue;
        lose_place(tail, topic, place);
        close_topic(tail, topic);
        topic->is_renamed = true;
        if (topic->link != NULL)
            link_set_state(topic->link, LINK_GONE);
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

static int begin_place(struct tail *tail, const struct tail_topic *topic, struct tail_place *place,
                       const struct topic_part *part, const struct walrus_topic_info *info)
{
    if (place->begun) {
        cli_note(tail->cli, "topic '%s' was %s and created again; continuing at its first entry", part->name,
                 tail->choice.directories.length > 0 ? "deleted or renamed," : "deleted");
        lose_place(tail, topic, place);
        place->sequence = info->first_sequence;
    } else {
        int refusal = replay_check_empty(tail->cli, part->topic, info);
        if (refusal != CLI_OK)
            return refusal;
        place->sequence = place->was_there ? first_to_print(tail, info) : info->first_sequence;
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

static bool is_former(const struct tail_topic *topic)
{
    return topic->link != NULL && link_is_former(topic->link);
}

/* Newer entries wait for the next look, because an earlier topic of the name may have got some before them. */
static uint64_t end_of_look(const struct tail_topic *topic, const struct walrus_topic_info *info)
{
    const struct chain_link *link = topic->link;

    if (link == NULL || topic->set->found.is_directory ||
        (link->place != LINK_MOVED && (link == topic->chain->links || !link_is_listed(link))))
        return info->next_sequence;
    return MIN(MAX(link->row.next_sequence, topic->places[0].sequence), info->next_sequence);
}

/* One look at the open topic or partition: what was appended since the last one. */
static int look_at(struct tail *tail, struct tail_topic *topic, const struct topic_part *part)
{
    struct tail_place *place = &topic->places[part->index];
    struct walrus_position since = {0};
    struct walrus_topic_info info;
    struct walrus_error error = {0};

    /* Only the info has the id for every kind of handle. */
    if (service_topic_info(part->topic, &info, &error) != WALRUS_OK)
        return fail(tail, &error);
    bool is_new = !place->begun || info.id != place->topic_id;
    if (!is_new && !ends_at_mark(place, &info) && find_end(tail, place, part, &info, &error) != WALRUS_OK)
        return fail(tail, &error);
    const bool seeks = is_new ? tail->has_since : place->is_early && place->sequence < info.next_sequence;
    if (seeks && service_seek_time(part->topic, tail->since_ns, &since, &error) != WALRUS_OK)
        return fail(tail, &error);
    int status = is_new ? begin_place(tail, topic, place, part, &info) : CLI_OK;
    if (status != CLI_OK)
        return status;
    if (seeks) {
        place->sequence = MAX(place->sequence, MIN(since.sequence, info.next_sequence));
        place->is_early = since.sequence >= info.next_sequence;
    }
    place->created_ns = info.created_ns;
    tail->newest_ns = MAX(tail->newest_ns, info.created_ns);
    confirm_trail(tail, place, &info);
    const uint64_t end = end_of_look(topic, &info);
    const bool has_entries = place->sequence < end;
    if (has_entries)
        print_heading(tail, topic);
    status = show(tail, part, place, &info, seeks ? tail->since_ns : 0, end);
    topic->is_deleted |= info.deleted;
    topic->is_settled = end == info.next_sequence && (is_new || !has_entries);
    tail->has_found |= has_entries || end < info.next_sequence;
    /* Usually the next look confirms the entries. But the first ones can be old, and without a daemon it comes late. */
    if (status == CLI_OK && tail->follow && has_entries && (is_new || !look_is_served(&tail->look)) &&
        service_topic_info(part->topic, &info, NULL) == WALRUS_OK)
        confirm_trail(tail, place, &info);
    return status;
}

static enum walrus_code open_link(const struct tail *tail, struct tail_topic *topic, struct walrus_error *error)
{
    if (topic->link == NULL) {
        chain_free(topic->chain);
        enum walrus_code code = chain_update(topic->chain, tail->look.log, error);

        if (code != WALRUS_OK) {
            chain_free(topic->chain); /* it has not begun */
            return code;
        }
        topic->link = topic->chain->links;
        topic->link->own = topic;
    }
    return topic_set_open_link(topic->set, topic->link, tail->look.log, error);
}

/* After a failure that a follower outlasts, the set is empty. */
static int open_topic(struct tail *tail, struct tail_topic *topic)
{
    struct walrus_error error = {0};

    for (uint32_t i = 0; i < topic->place_count; i++)
        topic_history_doubt(&topic->places[i].history);
    close_topic(tail, topic);
    if ((topic->set = calloc(1, sizeof(*topic->set))) == NULL)
        return cli_error(tail->cli, CLI_UNAVAILABLE, "out of memory");
    topic->set->is_one_of_several = tail->choice.is_several;
    if ((topic->chain != NULL
             ? open_link(tail, topic, &error)
             : topic_set_open(topic->set, tail->look.log, topic->name, 0, NULL, &error)) == WALRUS_OK) {
        topic->is_deleted = topic->link != NULL && link_is_skipped(topic->link);
        return CLI_OK;
    }
    close_topic(tail, topic);
    topic->is_deleted = tail->choice.is_several && error.code == WALRUS_E_NOT_FOUND;
    return topic->is_deleted ? CLI_OK : fail(tail, &error);
}

/* The log tells when a former link has new entries, so only the last one stays open. */
static bool rests(struct tail *tail, struct tail_topic *topic)
{
    const struct chain_link *link = topic->link;

    if (link_is_skipped(link) || !link_is_former(link) || !link_is_listed(link) || !topic->places[0].begun ||
        topic->places[0].sequence != link->row.next_sequence)
        return link_is_skipped(link);
    if (link->next != NULL && link_is_former(link->next))
        close_topic(tail, topic);
    return true;
}

static int look_at_topic(struct tail *tail, struct tail_topic *topic)
{
    struct walrus_error error = {0};

    if (topic->link != NULL && rests(tail, topic))
        return CLI_OK;
    int status = part_count(topic) == 0 ? open_topic(tail, topic) : CLI_OK;

    if (status != CLI_OK || part_count(topic) == 0)
        return status;
    if (topic_set_refresh(topic->set, &error) != WALRUS_OK)
        return fail(tail, &error);
    tail->open_count += part_count(topic) - topic->open_count;
    topic->open_count = part_count(topic);
    if (!reserve_places(topic, part_count(topic)))
        return cli_error(tail->cli, CLI_UNAVAILABLE, "out of memory");
    for (uint32_t i = 0; status == CLI_OK && i < part_count(topic); i++) {
        if (topic_set_read(topic->set, i, &error) != WALRUS_OK)
            return fail(tail, &error);
        struct topic_part part = topic_set_part(topic->set, i);
        topic->places[i].was_there |= !topic->has_looked && part.topic != NULL;
        if (part.topic != NULL)
            status = look_at(tail, topic, &part);
    }
    topic->has_looked = true;
    topic->is_renamed = false;
    return status;
}

static void drop_topic(struct tail *tail, struct tail_topic *topic)
{
    if (tail->headed == topic)
        tail->headed = NULL;
    if (topic->link != NULL) {
        topic->link->own = NULL;
        link_set_state(topic->link, LINK_GONE);
    }
    lose_place(tail, topic, &topic->places[0]);
    close_topic(tail, topic);
    for (uint32_t i = 0; i < topic->place_count; i++)
        trail_free(&topic->places[i].trail);
    HASH_DEL(tail->topics, topic);
    free(topic->places);
    free(topic);
}

/* Through a mount, each followed topic is an open file. */
static void allow_all_files(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

static int add_topic(struct tail *tail, const char *name, struct name_chain *chain, struct chain_link *link,
                     bool is_later)
{
    struct tail_topic *topic = calloc(1, sizeof(*topic) + strlen(name) + 1);

    if (topic == NULL || !reserve_places(topic, 1)) {
        free(topic);
        return cli_error(tail->cli, CLI_UNAVAILABLE, "out of memory");
    }
    memcpy(topic->name, name, strlen(name) + 1);
    topic->chain = chain;
    topic->link = link;
    topic->has_looked = is_later;
    HASH_ADD_STR(tail->topics, name, topic);
    if (topic->hh.tbl == NULL) {
        free(topic->places);
        free(topic);
        return cli_error(tail->cli, CLI_UNAVAILABLE, "out of memory");
    }
    tail->found_count++;
    if (link != NULL)
        link->own = topic;
    return CLI_OK;
}

static struct name_chain *find_chain(const struct tail *tail, const char *name)
{
    for (unsigned i = 0; tail->names != NULL && i < tail->cli->argument_count; i++) {
        if (strcmp(tail->names[i].name, name) == 0)
            return &tail->names[i];
    }
    return NULL;
}

/* Finds the topics of the arguments, and later the new ones in their directories, which are printed whole. */
static int find_topics(struct tail *tail)
{
    struct walrus_error error = {0};
    const bool is_later = tail->listed_ns != 0;

    if (is_later && look_is_served(&tail->look) && monotonic_ns() - tail->listed_ns < LISTING_PAUSE_NS)
        return CLI_OK;
    if ((is_later ? topic_choice_refresh(&tail->choice, tail->look.log, &error)
                  : topic_choice_find(&tail->choice, tail->cli, tail->look.log, &error)) != WALRUS_OK)
        return fail(tail, &error);
    if (!tail->follow && topic_choice_next(&tail->choice, NULL) == NULL)
        return topic_choice_fail_empty(tail->cli);
    tail->listed_ns = monotonic_ns();
    if (!is_later && tail->choice.is_several && cli_goes_through_mount())
        allow_all_files();
    for (const char *name = NULL; (name = topic_choice_next(&tail->choice, name)) != NULL;) {
        struct tail_topic *topic;

        HASH_FIND_STR(tail->topics, name, topic);
        struct name_chain *chain = find_chain(tail, name);
        if (topic != NULL || (chain != nullptr && chain->since_ns != 0)) /* follow_names() adds the later topics */
            continue;
        int status = add_topic(tail, name, chain, NULL, is_later);
        if (status != CLI_OK)
            return status;
    }
    return CLI_OK;
}

/* Adds the topics that have got a followed name. Without a daemon, no further look may come. */
static int follow_names(struct tail *tail)
{
    int status = CLI_OK;

    for (unsigned i = 0; status == CLI_OK && tail->names != NULL && i < tail->cli->argument_count; i++) {
        struct name_chain *chain = &tail->names[i];

        if (chain->since_ns == 0)
            continue;
        if ((chain->links != NULL && chain->links->next != NULL) || !look_is_served(&tail->look))
            chain->polls_ns = 0;
        chain_poll(chain, tail->look.log);
        for (struct chain_link *link = chain->links; status == CLI_OK && link != NULL; link = link->next) {
            if (link->own == NULL && link_is_listed(link) && !link_is_skipped(link))
                status = add_topic(tail, chain->name, chain, link, true);
        }
    }
    return status;
}

/* Adds the deleted topics of those names. take_over() says how much of each was printed already. */
static int follow_found_chains(struct tail *tail)
{
    int status = CLI_OK;

    for (struct found_chain **at = &tail->found_chains, *found; status == CLI_OK && (found = *at) != nullptr;) {
        const enum walrus_code code = chain_update(&found->chain, tail->look.log, &(struct walrus_error){});
        bool is_needed = code != WALRUS_OK && code != WALRUS_E_NOT_FOUND;

        for (struct chain_link *link = found->chain.links; status == CLI_OK && link != nullptr; link = link->next) {
            is_needed |= link_is_former(link) || link->own != nullptr;
            if (link->own == nullptr && link->row.is_deleted && link->state == LINK_WANTED && link->path[0] != '\0')
                status = add_topic(tail, link->path, &found->chain, link, true);
        }
        if (is_needed)
            at = &found->next;
        else
            drop_found_chain(at);
    }
    return status;
}

/* Those that are no former links of a name. */
static unsigned count_topics(const struct tail *tail)
{
    unsigned count = 0;

    for (const struct tail_topic *topic = tail->topics; topic != NULL; topic = topic->hh.next)
        count += !is_former(topic);
    return count;
}

/* Call it after a look at a former link. Tells the user if a deletion has come too early. */
static bool is_finished(const struct tail *tail, const struct tail_topic *topic)
{
    const struct chain_link *link = topic->link;
    const uint64_t sequence = topic->places[0].sequence;

    if (link_is_listed(link) && !link_is_skipped(link))
        return false;
    cli_set_subject(NULL);
    if (!topic->is_renamed && link->place != LINK_MOVED && sequence < link->row.next_sequence)
        cli_note(tail->cli, "a former topic '%s' was deleted before its entries %" PRIu64 " to %" PRIu64 " were read",
                 topic->name, sequence, link->row.next_sequence - 1);
    return true;
}

/* True if another topic has the name of the open one, which was moved out of the followed directories or deleted. */
static bool has_lost_name(const struct tail *tail, const struct tail_topic *topic)
{
    struct topic_set named = {0};
    struct walrus_topic_info info;
    struct walrus_error error = {0};

    if (topic->chain != NULL || part_count(topic) == 0 || topic->set->found.is_directory || !topic->places[0].begun)
        return false;
    /* A topic that was split keeps its id, as partition 0. */
    bool is_other = topic_set_open(&named, tail->look.log, topic->name, 0, NULL, &error) == WALRUS_OK &&
                    topic_set_read(&named, 0, &error) == WALRUS_OK &&
                    (named.topics[0] == NULL || (service_topic_info(named.topics[0], &info, &error) == WALRUS_OK &&
                                                 info.id != topic->places[0].topic_id));
    topic_set_close(&named);
    return is_other;
}

static bool may_read(const struct tail *tail, const struct tail_topic *topic)
{
    struct topic_set set = {0};
    struct walrus_position position;
    struct walrus_error error = {0};

    if (topic_set_open(&set, tail->look.log, topic->name, 0, NULL, &error) == WALRUS_OK &&
        topic_set_read(&set, 0, &error) == WALRUS_OK && set.topics[0] != NULL)
        (void)service_seek_time(set.topics[0], 0, &position, &error);
    topic_set_close(&set);
    return error.code != WALRUS_E_PERMISSION;
}

static int report_loss(const struct tail *tail, const struct tail_topic *topic)
{
    if (topic->is_renamed)
        return CLI_NO_INPUT;
    return cli_error(tail->cli, CLI_NO_INPUT, "topic '%s' was deleted%s", topic->name,
                     tail->choice.directories.length > 0 ? " or renamed" : "");
}

/* The next topics' excerpts come in one request. Returns true if the excerpt makes a look at the topic needless. */
static bool use_excerpt(struct tail *tail, struct tail_topic *topic)
{
    struct tail_place *place = &topic->places[0];

    if (excerpts_need_names(&tail->excerpts)) {
        for (const struct tail_topic *next = topic; next != NULL && excerpts_add(&tail->excerpts, next->name);)
            next = next->hh.next;
    }
    const struct topic_excerpt *excerpt = excerpts_take(&tail->excerpts, tail->look.log);
    if (excerpt == NULL)
        return false;
    if (tail->follow)
        return topic->is_settled && !is_former(topic) && place->begun && excerpt->id == place->topic_id &&
               excerpt->next_sequence == place->sequence &&
               excerpt->appended_ns == topic_history_mark(&place->history).time_ns;
    if (!excerpt->has_text || tail->print != NULL)
        return excerpt->has_text && tail->print_excerpt(tail, topic->name, excerpt);
    if (excerpt->text.length > 0)
        print_heading(tail, topic);
    out_write(&std_out, excerpt->text.data, excerpt->text.length);
    return true;
}

/* A follower only asks which topics have changed, and only if it has too many to watch. */
static void begin_excerpts(struct tail *tail)
{
    const uint64_t count = tail->printing.count;
    const bool is_stream = tail->print != NULL || (!tail->cli->json && tail->printing.format == NULL);
    const bool can_choose =
        !tail->from_start && count > 0 && (count <= WALRUS_BATCH_ENTRIES_MAX || count == UINT64_MAX);
    struct excerpts *excerpts = &tail->excerpts;

    excerpts->taken = excerpts->count = 0;
    excerpts->is_refused = tail->follow
                               ? HASH_COUNT(tail->topics) <= TOPIC_SLEEP_WATCHES_MAX
                               : (tail->print != NULL && !tail->choice.is_several) || !is_stream || !can_choose;
    if (!tail->follow)
        excerpts->choice = (struct excerpt_choice){tail->since_ns, count == UINT64_MAX ? 0 : count, EXCERPT_BYTES_MAX,
                                                   tail->wants_times};
}

/*
 * A failure ends the command after this look. A deletion does so only if there is nothing left to follow, and a refusal
 * only if the user has named the topic.
 */
static int look(struct tail *tail)
{
    struct tail_topic *topic;
    struct tail_topic *next;
    const uint64_t listed_before_ns = tail->listed_ns;
    int status = find_topics(tail);
    const bool checks_names = tail->listed_ns != listed_before_ns && tail->choice.directories.length > 0;

    if (status != CLI_OK || (status = follow_names(tail)) != CLI_OK)
        return status;
    if (checks_names && (status = follow_found_chains(tail)) != CLI_OK)
        return status;
    tail->known_ns = tail->newest_ns;
    tail->has_found = false;
    begin_excerpts(tail);
    for (topic = tail->topics; topic != NULL && !tail->is_done && !out_is_stopped(&std_out); topic = next) {
        next = topic->hh.next;
        if (use_excerpt(tail, topic)) {
            if (!tail->follow)
                drop_topic(tail, topic);
            continue;
        }
        if (topic->is_refused && !(checks_names && may_read(tail, topic)))
            continue;
        const bool is_replaced = checks_names && has_lost_name(tail, topic);
        int result = look_at_topic(tail, topic);

        next = topic->hh.next;
        /* Directories of logs have topics of other users, and logrotate sets the owner of a new one only later. */
        topic->is_refused = result == CLI_PERMISSION && tail->follow && topic->chain == NULL;
        if (topic->is_refused) {
            close_topic(tail, topic);
            continue;
        }
        if (result == CLI_OK && is_former(topic)) {
            if (is_finished(tail, topic))
                drop_topic(tail, topic);
            continue;
        }
        if (result == CLI_OK && topic->is_deleted && topic->link != NULL) {
            (void)chain_update(topic->chain, tail->look.log, &(struct walrus_error){0});
            if (link_is_former(topic->link))
                continue;
        }
        if (is_replaced) { /* the next look opens the new topic */
            lose_place(tail, topic, &topic->places[0]);
            close_topic(tail, topic);
        }
        if (result == CLI_OK && tail->follow && topic->is_deleted)
            result = report_loss(tail, topic);
        bool may_go_on = topic->is_deleted && (count_topics(tail) > 1 || tail->choice.directories.length > 0);
        if (status == CLI_OK && !may_go_on)
            status = result;
        if (result != CLI_OK || !tail->follow)
            drop_topic(tail, topic);
        else if (tail->open_count > OPEN_MAX)
            close_topic(tail, topic);
    }
    return status;
}

/* Lets go of the topics, and of the log. */
static int let_go(struct tail *tail, int status)
{
    struct walrus_error error = {0};

    for (struct tail_topic *topic = tail->topics; topic != NULL; topic = topic->hh.next)
        close_topic(tail, topic);
    if (look_end(&tail->look, &error) != WALRUS_OK && status == CLI_OK)
        status = cli_fail(tail->cli, &error, NULL);
    return status;
}

/* The log stays closed if somebody else has it for the moment, or if nothing has changed. */
static int open_again(struct tail *tail)
{
    struct walrus_error error = {0};

    if (look_is_same(&tail->look) || look_begin(&tail->look, false, &error) == WALRUS_OK)
        return CLI_OK;
    return error.code == WALRUS_E_BUSY ? CLI_OK : cli_fail(tail->cli, &error, NULL);
}

/* Watches the topics if they are few. Others make the pause longer, since a look at each costs time. */
static int prepare_pause_ms(struct tail *tail)
{
    const size_t count = MAX(tail->open_count, HASH_COUNT(tail->topics));

    topic_sleep_note_look(&tail->sleep, tail->has_found);
    if (count > TOPIC_SLEEP_WATCHES_MAX)
        return SERVED_POLL_MS + (int)MIN(count, PARTITIONS_MAX);
    for (const struct tail_topic *topic = tail->topics; topic != NULL; topic = topic->hh.next) {
        for (uint32_t i = 0; i < part_count(topic); i++) {
            if (topic->set->topics[i] != NULL)
                (void)topic_sleep_watch(&tail->sleep, topic->set->topics[i]);
        }
    }
    return SERVED_POLL_MS;
}

int tail_follow(struct tail *tail)
{
    uint64_t opened_ns = monotonic_ns();
    int status = CLI_OK;

    while (status == CLI_OK && !tail->is_done) {
        bool served = look_is_served(&tail->look);
        int pause_ms = served ? prepare_pause_ms(tail) : 0;

        if (!served) { /* who appends has the log for most of the time, also where it takes long to open */
            /* A look that has waited out a daemon's outage has kept nobody from the log. */
            const bool had_log = tail->look.log != NULL && !service_is_remote(tail->look.log);

            status = let_go(tail, CLI_OK);
            const uint64_t held_ms = had_log ? (monotonic_ns() - opened_ns) / 1000000u : 0;
            pause_ms = (tail->look.sum != 0 ? UNCHANGED_POLL_MS : ALONE_POLL_MS) +
                       (int)MIN(held_ms * ALONE_SHARE, ALONE_PAUSE_MS_MAX);
        }
        if (status != CLI_OK || !topic_sleep_wait(&tail->sleep, pause_ms))
            break;
        opened_ns = monotonic_ns();
        if (tail->look.log == NULL)
            status = open_again(tail);
        if (status == CLI_OK && tail->look.log != NULL)
            status = look(tail);
    }
    return status;
}

int tail_begin(struct tail *tail)
{
    tail->cli->only_reads = true;
    tail->look.cli = tail->replay.cli = tail->cli;
    tail->sleep.wake_fd = tail->follow ? eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK) : -1;
    tail->replay.skip_damage = tail->printing.skip_damage;
    int status = cli_open_log(tail->cli, false, &tail->look.log);
    if (status == CLI_OK)
        status = topic_choice_check_names(tail->cli);
    if (tail->cli->argument_count == 0) {
        static char *whole_log[] = {(char *)""};

        tail->cli->arguments = whole_log;
        tail->cli->argument_count = 1;
    }
    if (tail->follow && (tail->names = calloc(tail->cli->argument_count, sizeof(*tail->names))) == NULL)
        return cli_error(tail->cli, CLI_UNAVAILABLE, "out of memory");
    for (unsigned i = 0; tail->follow && i < tail->cli->argument_count; i++)
        tail->names[i] = cli_name_chain(tail->cli, tail->cli->arguments[i], nullptr);
    return status == CLI_OK ? look(tail) : status;
}

int tail_end(struct tail *tail, int status)
{
    replay_free(&tail->replay);
    while (tail->topics != NULL)
        drop_topic(tail, tail->topics); // NOLINT(clang-analyzer-unix.Malloc): it assumes a predecessor of the first
    for (unsigned i = 0; tail->names != NULL && i < tail->cli->argument_count; i++)
        chain_free(&tail->names[i]);
    free(tail->names);
    while (tail->found_chains != nullptr)
        drop_found_chain(&tail->found_chains);
    topic_choice_free(&tail->choice);
    buffer_free(&tail->excerpts.texts);
    if (tail->sleep.wake_fd >= 0)
        close(tail->sleep.wake_fd);
    return let_go(tail, status);
}
