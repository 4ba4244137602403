/* field_doubt.h - finds what an editor or a spreadsheet may have added to a key, a header or a topic's name. */
#ifndef WALRUS_SERVICE_FIELD_DOUBT_H
#define WALRUS_SERVICE_FIELD_DOUBT_H

#include <walrus/walrus_metadata.h>

/* A constant phrase such as "quotes around it", or NULL. Binary data raises no doubt. */
const char *field_doubt(const struct walrus_field *field);
const char *field_doubt_of_topic(const char *name);

/* For a message with a noun such as "key", and that phrase. */
#define FIELD_DOUBT_FORMAT "a %s has %s; that is stored as part of it, so correct the input if it is not meant"

static inline const char *field_noun(enum walrus_field_kind kind)
{
    return kind == WALRUS_FIELD_KEY ? "key" : "header";
}

#endif
