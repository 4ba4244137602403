/* bare_topic.h - the error of a creation that has left its topic without one of the settings. */
#ifndef WALRUS_SERVICE_BARE_TOPIC_H
#define WALRUS_SERVICE_BARE_TOPIC_H

#include <stdio.h>
#include <string.h>

#include <walrus/walrus_error.h>

/* `error` names the setting, and may be NULL. */
static inline void service_note_bare_topic(struct walrus_error *error)
{
    static const char note[] = "; the topic was created without it";
    if (error == NULL || strstr(error->message, note) != NULL)
        return;
    const size_t length = strlen(error->message);
    (void)snprintf(error->message + length, sizeof error->message - length, "%s", note);
}

#endif
