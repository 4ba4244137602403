#include "tools/consume/consume_names.h"

#include <stdlib.h>

#include "service/base/outage.h"
#include "tools/consume/consume_lanes.h"

static void free_topic(struct consume *consume, struct consume_topic **link)
{
    struct consume_topic *topic = *link;

    for (uint32_t i = 0; consume->peek && i < PARTITIONS_MAX; i++) {
        if (topic->lanes[i].trail.steps.bytes != NULL)
            trail_free(&topic->lanes[i].trail);
    }
    topic->holder->own = NULL;
    *link = topic->next;
    consume->topic = consume->topics;
    consume->lane = consume->topics != NULL ? consume->topics->lanes : NULL;
    free(topic);
}

void consume_names_free(struct consume *consume)
{
    while (consume->topics != NULL)
        free_topic(consume, &consume->topics);
    for (unsigned i = 0; consume->names != NULL && i < consume->topic_count; i++)
        name_reader_free(&consume->names[i]);
    free(consume->names);
}

/* Adds a closed topic for each new holder, and puts the list into the order of the holders. */
static int arrange(struct consume *consume)
{
    struct consume_topic **link = &consume->topics;
    bool lacks_memory = false;

    for (struct name_reader *reader = consume->names; reader < consume->names + consume->topic_count; reader++) {
        for (struct name_holder *holder = reader->holders; holder != NULL; holder = holder->next) {
            struct consume_topic *topic = holder->own;

            if (topic == NULL && holder->is_listed && (topic = holder->own = calloc(1, sizeof(*topic))) != NULL) {
                topic->source = consume->source;
                topic->source.name = topic->name = reader->name;
                topic->holder = holder;
            }
            lacks_memory |= topic == NULL && holder->is_listed;
            if (topic != NULL) {
                *link = topic;
                link = &topic->next;
            }
        }
    }
    *link = NULL;
    return lacks_memory ? cli_error(consume->cli, CLI_UNAVAILABLE, "out of memory") : CLI_OK;
}

static int fail(struct consume *consume, const struct walrus_error *error)
{
    return error_is_outage(error) ? consume_fail(consume, error) : cli_fail(consume->cli, error, NULL);
}

static int open_topic(struct consume *consume, struct consume_topic *topic)
{
    struct walrus_error error = {0};

    if (name_holder_open(topic->holder, &topic->set, consume->look.log, &error) != WALRUS_OK)
        return fail(consume, &error);
    if (topic->holder->is_gone && !topic->holder->is_former)
        return cli_error(consume->cli, CLI_NO_INPUT, "topic '%s' was deleted", topic->name);
    job_source_begin(&topic->source, consume->look.log);
    return CLI_OK;
}

int consume_names_open(struct consume *consume)
{
    struct walrus_error error = {0};
    int status = CLI_OK;

    for (struct name_reader *reader = consume->names; reader < consume->names + consume->topic_count; reader++) {
        if ((status = cli_check_topic_name(consume->cli, reader->name)) != CLI_OK)
            return status;
        enum walrus_code code = name_reader_update(reader, consume->look.log, &error);
        if (code != WALRUS_OK && (code != WALRUS_E_NOT_FOUND || reader->holders == NULL))
            return fail(consume, &error);
    }
    status = arrange(consume);
    for (struct consume_topic *topic = consume->topics; status == CLI_OK && topic != NULL; topic = topic->next) {
        topic->holder->is_gone |= topic->holder->is_tracked && !topic->holder->is_listed;
        topic->must_reopen = topic->has_reopened = false;
        status = open_topic(consume, topic);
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
    const struct name_holder *holder = topic->holder;

    if (topic->set.found.count == 0 || topic->must_reopen)
        return true;
    if (holder->is_listed && holder->is_former &&
        (holder->row.is_finished ||
         (consume->peek && topic->lanes[0].place.position.sequence >= holder->row.next_sequence)))
        return true;
    return !consume->peek && name_holder_is_behind(holder);
}

bool consume_names_wait(const struct consume *consume)
{
    for (const struct consume_topic *topic = consume->topics; topic != NULL && !consume->peek; topic = topic->next) {
        if (name_holder_is_behind(topic->holder))
            return true;
    }
    return false;
}

bool consume_names_note_turn(struct consume *consume, bool has_entries)
{
    struct consume_topic *topic = consume->topic;
    struct name_holder *holder = topic->holder;
    struct walrus_topic_info info;

    if (has_entries)
        return consume->peek || !name_holder_must_wait(holder, consume->look.log);
    if (holder->is_listed && holder->row.comes_first && !consume->peek) {
        holder->reader->polls_ns = 0; /* the next topic may be free now */
    } else if (!holder->is_listed && holder->is_former) {
        /* An entry can arrive between the read and the deletion, so one more turn must find nothing. */
        topic->is_drained = holder->is_tracked || topic->is_deleted;
        topic->is_deleted = !topic->is_drained && consume->lane->topic != NULL &&
                            service_topic_info(consume->lane->topic, &info, NULL) == WALRUS_OK && info.deleted;
    }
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
    struct name_holder *holder = topic->holder;
    int status = CLI_OK;

    topic->is_drained &= !holder->is_listed;
    if (topic->set.found.count > 0 && (topic->is_drained || topic->must_reopen) && !has_jobs(&consume->worker, topic))
        status = close_topic(consume, topic);
    if (status != CLI_OK || topic->set.found.count > 0 || topic->is_drained || holder->is_gone)
        return status;
    consume->round++;
    status = open_topic(consume, topic);
    return status == CLI_OK ? consume_open_lanes(consume, topic) : status;
}

int consume_names_follow(struct consume *consume)
{
    for (unsigned i = 0; i < consume->topic_count; i++)
        name_reader_poll(&consume->names[i], consume->look.log);
    int status = arrange(consume);

    for (struct consume_topic **link = &consume->topics, *topic; status == CLI_OK && (topic = *link) != NULL;) {
        status = follow_topic(consume, topic);
        /* Each name keeps one topic, so that the list is never empty. */
        if (topic->set.found.count == 0 && !topic->holder->is_listed && topic->next != NULL &&
            topic->next->name == topic->name)
            free_topic(consume, link);
        else
            link = &topic->next;
    }
    return status;
}
