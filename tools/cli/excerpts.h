/*
 * excerpts.h - saves a command that goes through many topics the requests for each of them.
 *
 * The command adds the names that come next, and then takes their excerpts in that order. It opens a topic that has
 * none as usual, so a failure here only costs time. That includes a topic that the user may not read.
 */
#ifndef WALRUS_TOOLS_EXCERPTS_H
#define WALRUS_TOOLS_EXCERPTS_H

#include "service/base/buffer.h"
#include "service/core/excerpts.h"

#define EXCERPT_NAMES_MAX 128
#define EXCERPT_BYTES_MAX (EXCERPTS_BYTES_MAX / EXCERPT_NAMES_MAX)

/* Set `choice`, zero the rest, and free `texts` at the end. */
struct excerpts {
    struct excerpt_choice choice;
    bool is_refused;
    size_t count;
    size_t taken;
    size_t name_bytes; /* in the request */
    char *names[EXCERPT_NAMES_MAX];
    struct topic_excerpt rows[EXCERPT_NAMES_MAX]; /* one that is missing has the id 0 */
    size_t starts[EXCERPT_NAMES_MAX];             /* in `texts` */
    struct buffer texts;
};

/* If all are taken, begins a new list of names and returns true. */
bool excerpts_need_names(struct excerpts *excerpts);

/* Returns false if the list is full. The name must be valid until the first excerpt is taken. */
bool excerpts_add(struct excerpts *excerpts, const char *name);

/* The excerpt for the next name, or NULL. It is valid until the next call. */
const struct topic_excerpt *excerpts_take(struct excerpts *excerpts, struct service *log);

#endif
