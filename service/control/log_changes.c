#include "service/control/log_changes.h"

#include <sys/eventfd.h>

#include "service/core/mutation.h"

static void set_bit(const struct log_watchers *watchers, unsigned bit)
{
    for (struct log_watcher *watcher = watchers->first; watcher != NULL; watcher = watcher->next) {
        if (log_changes_have(&watcher->changes, bit))
            continue;
        watcher->changes.words[bit / 64] |= (uint64_t)1 << bit % 64;
        (void)eventfd_write(watcher->wake_fd, 1);
    }
}

static void set_all(const struct log_watchers *watchers)
{
    for (struct log_watcher *watcher = watchers->first; watcher != NULL; watcher = watcher->next) {
        for (unsigned i = 0; i < LOG_CHANGE_WORDS; i++)
            watcher->changes.words[i] = UINT64_MAX;
        (void)eventfd_write(watcher->wake_fd, 1);
    }
}

static void hear(const struct mutation *mutation, void *watchers)
{
    if (mutation->kind == MUTATION_APPEND) {
        set_bit(watchers, log_change_of_topic(service_topic_id(mutation->topic)));
    } else if (mutation->kind == MUTATION_APPEND_TOPICS) {
        for (size_t i = 0; i < mutation->count; i++)
            set_bit(watchers, log_change_of_topic(service_topic_id(mutation->batch[i].topic)));
    } else if (mutation->kind == MUTATION_RELOADED) {
        set_all(watchers);
    } else {
        set_bit(watchers, LOG_CHANGE_OF_NAMES);
    }
}

/* Adds the watcher to the list, or removes it if it is there. */
static enum walrus_code toggle(struct log_watchers *watchers, struct service *service, struct log_watcher *watcher,
                               struct walrus_error *error)
{
    const unsigned classes = CHANGE_APPEND | CHANGE_NAME | CHANGE_MOVE | CHANGE_RELOAD;
    struct log_watcher **link = &watchers->first;

    pthread_mutex_lock(&watchers->mutex);
    service_unlisten(service, hear, watchers);
    while (*link != NULL && *link != watcher)
        link = &(*link)->next;
    *link = *link == NULL ? watcher : watcher->next;
    enum walrus_code code = watchers->first ? service_listen(service, classes, hear, watchers, error) : WALRUS_OK;
    set_all(watchers); /* nobody has listened in between */
    pthread_mutex_unlock(&watchers->mutex);
    return code;
}

enum walrus_code log_watchers_add(struct log_watchers *watchers, struct service *service, struct log_watcher *watcher,
                                  struct walrus_error *error)
{
    watcher->next = NULL;
    return toggle(watchers, service, watcher, error);
}

void log_watchers_remove(struct log_watchers *watchers, struct service *service, struct log_watcher *watcher)
{
    (void)toggle(watchers, service, watcher, NULL);
}
