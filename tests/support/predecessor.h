/* predecessor.h - asks the log which topic a new one would follow. */
#ifndef WALRUS_TESTS_PREDECESSOR_H
#define WALRUS_TESTS_PREDECESSOR_H

#include <walrus/walrus_daemon.h>

static inline int note_predecessor(const struct walrus_name_holder *holder, void *id)
{
    *(uint64_t *)id = holder->is_predecessor ? holder->id : 0;
    return 0;
}

/* NULL if there is none. The caller closes it. */
static inline struct walrus_topic *open_predecessor(struct walrus_log *log, const char *name)
{
    struct walrus_topic *topic = NULL;
    uint64_t id = 0;
    if (walrus_name_holders(log, name, NULL, 0, note_predecessor, &id, NULL) == WALRUS_OK && id != 0)
        (void)walrus_topic_open_by_id(log, id, &topic, NULL);
    return topic;
}

#endif
