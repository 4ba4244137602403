/* log_notes.h - looks at a log's directory before it is opened, to tell the user when a command starts a new log. */
#ifndef WALRUS_TOOLS_LOG_NOTES_H
#define WALRUS_TOOLS_LOG_NOTES_H

#include <stdbool.h>

#include <walrus/walrus.h>

/* True if the log's directory has a file with this name. */
bool log_has_file(const struct walrus_options *options, const char *name);

/* True if the options have an instance key whose log does not exist yet, and the data directory holds another log. */
bool log_is_new_beside_another(const struct walrus_options *options);

/* False with WALRUS_QUIET. */
bool log_wants_notes(void);

#endif
