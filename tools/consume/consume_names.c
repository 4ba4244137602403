#include "tools/consume/consume_names.h"

#include <stdlib.h>
#include <sys/param.h>

#include "tools/consume/consume_lanes.h"

struct consume_topic *consume_names_add(struct consume *consume, struct consume_topic **link, const char *name)
{
    struct consume_topic *topic = calloc(1, sizeof(*topic));

    if (topic == NULL)
        return NULL;
    topic->source = consume->source;
    topic->source.name = topic->name = name;
    topic->holder = (struct name_holder){.cli = consume->cli, .name = name};
    topic->next = *link;
    *link = topic;
    return topic;
}

void consume_names_remove(struct consume *consume, struct consume_topic **link)
{
    struct consume_topic *topic = *link;

    for (uint32_t i = 0; consume->peek && i < PARTITIONS_MAX; i++) {
        if (topic->lanes[i].trail.steps.bytes != NULL)
            trail_free(&topic->lanes[i].trail);
    }
    *link = topic->next;
    consume->topic = consume->topics;
    consume->lane = consume->topics != NULL ? consume->topics->lanes : NULL;
    free(topic);
}

static bool has_jobs(const struct worker *worker, const struct consume_topic *topic)
{
    for (unsigned i = 0; i < worker->slot_count; i++) {
        if (worker->slots[i].state != SLOT_FREE && worker->slots[i].origin.source == &topic->source)
            return true;
    }
    return false;
}

void consume_names_note_turn(struct consume *consume, bool has_entries)
{
    struct consume_topic *topic = consume->topic;
    struct walrus_topic_info info;

    if (has_entries)
        topic->finished_sequence =
            MAX(topic->finished_sequence, consume->entries.items[consume->entries.count - 1].sequence + 1);
    if (!topic->holder.is_former)
        return;
    rotation_note_look(&topic->holder, has_entries);
    if (has_entries)
        return;
    /* An entry can arrive between the read and the deletion, so one more turn must find nothing. */
    topic->holder.is_gone = topic->is_deleted && !has_jobs(&consume->worker, topic);
    topic->is_deleted =
        service_topic_info(consume->lane->topic, &info, &(struct walrus_error){0}) == WALRUS_OK && info.deleted;
}

/* The holders of a name are neighbors, and the oldest comes first. */
static bool is_one_too_many(const struct consume_topic *topic)
{
    unsigned count = 0;

    for (const struct consume_topic *later = topic; later != NULL && later->name == topic->name; later = later->next)
        count += later->holder.is_former;
    return count > ROTATION_FORMER_MAX && topic->holder.rests_ns != 0;
}

static int close_former(struct consume *consume, struct consume_topic **link)
{
    struct consume_topic *topic = *link;

    /* The cursor also knows of the jobs that were taken but have come back, such as for a backoff. */
    if (topic->is_deleted && consume->takes)
        topic->finished_sequence = 0;
    consume_note_cursor(consume, topic);
    if (topic->holder.is_gone)
        rotation_report_unread(&topic->holder, consume->look.log, topic->set.topics[0], topic->finished_sequence);
    int status = consume_close_lanes(consume, topic, false, CLI_OK);
    topic_set_close(&topic->set);
    consume_names_remove(consume, link);
    return status;
}

static int add_next(struct consume *consume, struct consume_topic *topic, const struct name_holder *holder)
{
    /* A rotation that was undone gives the name back to a topic that is still open. */
    for (struct consume_topic *other = consume->topics; other != NULL; other = other->next) {
        if (other->name == topic->name && other->holder.id == holder->id && holder->id != 0 && !other->holder.is_gone) {
            other->holder = *holder;
            return CLI_OK;
        }
    }
    struct consume_topic *next = consume_names_add(consume, &topic->next, topic->name);
    if (next == NULL)
        return cli_error(consume->cli, CLI_UNAVAILABLE, "out of memory");
    next->holder = *holder;
    return CLI_OK;
}

static int follow_name(struct consume *consume, struct consume_topic *topic)
{
    struct name_holder *holder = &topic->holder;
    struct name_holder next;

    if (topic->set.found.count == 0 && !holder->is_gone) {
        int status = consume_open_topic(consume, topic);

        if (status != CLI_OK || (status = consume_open_lanes(consume, topic)) != CLI_OK)
            return status;
        consume->round++;
    }
    if (rotation_find_next(holder, consume->look.log, &next))
        return add_next(consume, topic, &next);
    if (holder->is_gone && !holder->is_former && holder->is_nameless)
        return cli_error(consume->cli, CLI_NO_INPUT, "topic '%s' was deleted", topic->name);
    return CLI_OK;
}

int consume_names_follow(struct consume *consume)
{
    static bool has_begun;
    int status = CLI_OK;

    has_begun |= consume->pipe != NULL; /* see pipe_find_former_input() */
    for (const struct consume_topic *topic = consume->topics; !has_begun && topic != NULL; topic = topic->next)
        rotation_report_left(&topic->holder, consume->look.log, consume->group);
    has_begun = true;
    for (struct consume_topic **link = &consume->topics; status == CLI_OK && *link != NULL;) {
        struct consume_topic *topic = *link;

        status = follow_name(consume, topic);
        if (status == CLI_OK && topic->holder.is_former && (topic->holder.is_gone || is_one_too_many(topic)) &&
            !has_jobs(&consume->worker, topic))
            status = close_former(consume, link);
        else
            link = &topic->next;
    }
    return status;
}
