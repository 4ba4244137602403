/*
 * model_rename.c - a topic takes another name. In the model only its name changes, so all other calls compare its
 * entries, settings, cursors and open handles as before. A later topic may get the old name,
 * and then its settings and cursors too. A topic that it replaces must behave as a deleted one.
 */
#include <walrus/walrus_daemon.h>
#include <walrus/walrus_undo.h>

#include <string.h>

#include "../support/predecessor.h"
#include "model.h"

static enum walrus_code expected_code(const struct run *run, const struct model_topic *topic, size_t other,
                                      bool replaces)
{
    if (topic->partitions != 0)
        return WALRUS_E_INVALID;
    if (other >= TOPICS || !run->topics[other].exists)
        return WALRUS_OK;
    const struct model_topic *holder = &run->topics[other];
    return replaces && holder != topic && holder->partitions == 0 ? WALRUS_OK : WALRUS_E_EXISTS;
}

static void check_id(struct run *run, const struct model_topic *topic)
{
    struct walrus_error error = {0};
    struct walrus_topic *found = NULL;
    struct walrus_node node;
    must(run, walrus_lookup(run->log, name_of(run, topic), &node, &error), &error, "look up");
    must(run, walrus_topic_open_by_id(run->log, node.id, &found, &error), &error, "open by id");
    if (found != topic->handle)
        differ(run, "%s: its id leads to %s", name_of(run, topic), walrus_topic_name(found));
    walrus_topic_close(found);
}

/* Returns the topic that had left the name, or NULL. */
static struct model_topic *take_name(struct run *run, const char *name)
{
    for (struct model_topic *topic = run->topics; topic < run->topics + TOPICS; topic++) {
        if (topic->exists && topic->free_name == name) {
            topic->free_name = NULL;
            return topic;
        }
    }
    return NULL;
}

/* The model knows the predecessor after a topic's first rename. After later ones it takes the log's word. */
static const struct model_topic *find_predecessor(struct run *run, const char *name)
{
    const struct model_topic *known = take_name(run, name), *found = NULL;
    struct walrus_topic *handle = open_predecessor(run->log, name);
    for (const struct model_topic *topic = run->topics; handle && topic < run->topics + TOPICS; topic++) {
        if (topic->exists && topic->was_renamed && strcmp(name_of(run, topic), walrus_topic_name(handle)) == 0)
            found = topic;
    }
    if ((handle && !found) || (known && known != found))
        differ(run, "%s: the predecessor is %s", name, handle ? walrus_topic_name(handle) : "missing");
    walrus_topic_close(handle);
    return found;
}

void inherit(struct run *run, struct model_topic *topic)
{
    const struct model_topic *predecessor = find_predecessor(run, name_of(run, topic));
    if (!predecessor)
        return;
    topic->name_durable = true;
    if (topic->framing == WALRUS_FRAMING_LINE)
        topic->framing = predecessor->framing;
    if (topic->sync.mode == WALRUS_SYNC_INHERIT)
        topic->sync = predecessor->sync;
    if (topic->retention.mode == WALRUS_RETAIN_INHERIT) {
        topic->retention = predecessor->retention;
        topic->extras.retention_bytes = predecessor->extras.retention_bytes;
    }
    if (topic->extras.annotation[0] == '\0')
        memcpy(topic->extras.annotation, predecessor->extras.annotation, sizeof topic->extras.annotation);
    for (unsigned g = 0; g < GROUPS; g++)
        topic->cursors[g].exists = predecessor->cursors[g].exists;
}

void rename_topic(struct run *run)
{
    struct model_topic *topic = some_topic(run);
    size_t *own = &run->names[topic - run->topics];
    const bool replaces = random_percent(&run->random, 25);
    size_t other = random_below(&run->random, NAMES);
    /* That opens the topic to be replaced. */
    if (replaces && other < TOPICS)
        other = (size_t)(some_topic(run) - run->topics);
    const char *name = name_of(run, topic);
    enum walrus_code expected = expected_code(run, topic, other, replaces);
    const char *new_name = topic_names[run->names[other]];
    enum walrus_code code = replaces ? walrus_topic_rename(run->log, name, new_name, WALRUS_REPLACE, NULL, NULL)
                                     : walrus_topic_rename(run->log, name, new_name, 0, NULL, NULL);
    if (code != expected)
        differ(run, "%s: a rename gives %s, not %s", name, walrus_code_name(code), walrus_code_name(expected));
    if (code == WALRUS_OK) {
        struct walrus_node node;
        size_t former = *own;
        note_limit(run, topic); /* the policy of the old directory has held until now */
        *own = run->names[other];
        run->names[other] = former;
        topic->name_durable = true;
        (void)take_name(run, new_name);
        if (!topic->was_renamed)
            topic->free_name = name;
        topic->was_renamed = true;
        if (other < TOPICS && run->topics[other].exists)
            note_deleted(run, &run->topics[other]);
        if (walrus_lookup(run->log, name, &node, NULL) != WALRUS_E_NOT_FOUND)
            differ(run, "%s: the name is still there after a rename", name);
    }
    check_id(run, topic);
    check_split(run, topic);
    check_topic_info(run, topic);
    check_cursors(run, topic);
}
