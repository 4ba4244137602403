/* log_notes.h - tells the user when an instance key starts a second log, since -k is easily taken for a message key. */
#ifndef WALRUS_TOOLS_LOG_NOTES_H
#define WALRUS_TOOLS_LOG_NOTES_H

#include <stdbool.h>

#include <walrus/walrus.h>

/* True if the options have an instance key whose log does not exist yet, and the data directory holds another log. */
bool log_is_new_beside_another(const struct walrus_options *options);

#endif
