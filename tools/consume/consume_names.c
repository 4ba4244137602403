#include "tools/consume/consume_names.h"

#include <stdlib.h>

#include "service/base/outage.h"
#include "service/consumer/topic_users.h"
#include "tools/consume/consume_lanes.h"

static void free_topic(struct consume *consume, struct consume_topic **at)
{
    struct consume_topic *topic = *at;

    for (uint32_t i = 0; consume->peek && i < PARTITIONS_MAX; i++) {
        if (topic->lanes[i].trail.steps.bytes != NULL)
            trail_free(&topic->lanes[i].trail);
    }
    topic->link->own = NULL;
    *at = topic->next;
    consume->topic = consume->topics;
    consume->lane = consume->topics != NULL ? consume->topics->lanes : NULL;
    free(topic);
}

void consume_names_free(struct consume *consume)
{
    while (consume->topics != NULL)
        free_topic(consume, &consume->topics);
    for (unsigned i = 0; consume->names != NULL && i < consume->topic_count; i++)
        chain_free(&consume->names[i]);
    free(consume->names);
}

/* Adds a closed topic for each new link, and puts the list into the order of the links. */
static int arrange(struct consume *consume)
{
    struct consume_topic **at = &consume->topics;
    bool lacks_memory = false;

    for (struct name_chain *chain = consume->names; chain < consume->names + consume->topic_count; chain++) {
        for (struct chain_link *link = chain->links; link != NULL; link = link->next) {
            struct consume_topic *topic = link->own;

            if (topic == NULL && link_is_listed(link) && (topic = link->own = calloc(1, sizeof(*topic))) != NULL) {
                topic->source = consume->source;
                topic->source.name = topic->name = chain->name;
                topic->link = link;
            }
            lacks_memory |= topic == NULL && link_is_listed(link);
            if (topic != NULL) {
                *at = topic;
                at = &topic->next;
            }
        }
    }
    *at = NULL;
    return lacks_memory ? cli_error(consume->cli, CLI_UNAVAILABLE, "out of memory") : CLI_OK;
}

static int fail(struct consume *consume, const struct walrus_error *error)
{
    return error_is_outage(error) ? consume_fail(consume, error) : cli_fail(consume->cli, error, NULL);
}

static int open_topic(struct consume *consume, struct consume_topic *topic)
{
    struct walrus_error error = {0};

    if (topic_set_open_link(&topic->set, topic->link, consume->look.log, &error) != WALRUS_OK)
        return fail(consume, &error);
    if (link_is_skipped(topic->link) && !link_is_former(topic->link))
        return cli_error(consume->cli, CLI_NO_INPUT, "topic '%s' was deleted", topic->name);
    job_source_begin(&topic->source, consume->look.log);
    return CLI_OK;
}

/* A forgotten -g must not run finished jobs again. has_group is true from the second opening on. */
static int check_group(struct consume *consume, struct consume_topic *topic)
{
    struct walrus_error error = {0};

    if (consume->has_group || !consume->takes || consume->output.name != NULL)
        return CLI_OK;
    /* The first partition that exists stands for the whole topic. */
    for (uint32_t i = 0; i < topic->set.found.count && topic_set_read(&topic->set, i, &error) == WALRUS_OK; i++) {
        if (topic->set.topics[i] == NULL)
            continue;
        if (topic_users_check_group(topic->set.topics[i], "add -g with their group, or else -g default", &error) ==
            WALRUS_OK)
            break;
        return cli_error(consume->cli, CLI_USAGE, "cannot work on '%s': %s", topic->name, error.message);
    }
    return CLI_OK;
}

int consume_names_open(struct consume *consume)
{
    struct walrus_error error = {0};
    int status = CLI_OK;

    for (struct name_chain *chain = consume->names; chain < consume->names + consume->topic_count; chain++) {
        if ((status = cli_check_topic_name(consume->cli, chain->name)) != CLI_OK)
            return status;
        enum walrus_code code = chain_update(chain, consume->look.log, &error);
        if (code != WALRUS_OK && (code != WALRUS_E_NOT_FOUND || chain->links == NULL))
            return fail(consume, &error);
    }
    status = arrange(consume);
    for (struct consume_topic *topic = consume->topics; status == CLI_OK && topic != NULL; topic = topic->next) {
        if (topic->link->place == LINK_FINISHED && topic->link->state == LINK_WANTED)
            link_set_state(topic->link, LINK_DRAINED);
        topic->must_reopen = topic->has_reopened = false;
        if (topic->link->state != LINK_DRAINED)
            status = open_topic(consume, topic);
        if (status == CLI_OK && !link_is_former(topic->link))
            status = check_group(consume, topic);
    }
    return status;
}

static bool has_jobs(const struct worker *worker, const struct consume_topic *topic)
{
    for (unsigned i = 0; i < worker->slot_count; i++) {
        if (worker->slots[i].state != SLOT_FREE && worker->slots[i].origin.source == &topic->source)
            return true;
    }
    return false;
}

bool consume_names_rests(const struct consume *consume, const struct consume_topic *topic)
{
    const struct chain_link *link = topic->link;

    if (topic->set.found.count == 0 || topic->must_reopen || link->state != LINK_WANTED)
        return true;
    if (link->place == LINK_ROTATED &&
        (link->row.is_finished ||
         (consume->peek && topic->lanes[0].place.position.sequence >= link->row.next_sequence)))
        return true;
    return !consume->peek && link_is_behind(link);
}

bool consume_names_wait(const struct consume *consume)
{
    for (const struct consume_topic *topic = consume->topics; topic != NULL && !consume->peek; topic = topic->next) {
        if (link_is_behind(topic->link))
            return true;
    }
    return false;
}

bool consume_names_note_turn(struct consume *consume, bool has_entries)
{
    struct chain_link *link = consume->topic->link;

    if (has_entries && consume->peek)
        return true;
    if (has_entries) {
        chain_recheck(link, consume->look.log);
        return !link_is_behind(link) && link->place != LINK_MOVED;
    }
    if (link_is_listed(link) && link->row.comes_first && !consume->peek)
        link->chain->polls_ns = 0; /* the next topic may be free now */
    else if (!link_is_listed(link) && link_is_former(link) && link->state == LINK_WANTED)
        link_set_state(link, LINK_DRAINED);
    return true;
}

static int close_topic(struct consume *consume, struct consume_topic *topic)
{
    int status = consume_close_lanes(consume, topic, !topic->must_reopen, CLI_OK);

    topic_set_close(&topic->set);
    topic->has_reopened |= topic->must_reopen;
    topic->must_reopen = false;
    return status;
}

static int follow_topic(struct consume *consume, struct consume_topic *topic)
{
    struct chain_link *link = topic->link;
    int status = CLI_OK;

    if (topic->set.found.count > 0 && (link->state == LINK_DRAINED || topic->must_reopen) &&
        !has_jobs(&consume->worker, topic))
        status = close_topic(consume, topic);
    if (status != CLI_OK || topic->set.found.count > 0 || link->state != LINK_WANTED)
        return status;
    consume->round++;
    status = open_topic(consume, topic);
    return status == CLI_OK ? consume_open_lanes(consume, topic) : status;
}

int consume_names_follow(struct consume *consume)
{
    for (unsigned i = 0; i < consume->topic_count; i++)
        chain_poll(&consume->names[i], consume->look.log);
    int status = arrange(consume);

    for (struct consume_topic **at = &consume->topics, *topic; status == CLI_OK && (topic = *at) != NULL;) {
        status = follow_topic(consume, topic);
        /* Each name keeps one topic, so that the list is never empty. */
        if (topic->set.found.count == 0 && !link_is_listed(topic->link) && topic->next != NULL &&
            topic->next->name == topic->name)
            free_topic(consume, at);
        else
            at = &topic->next;
    }
    return status;
}
