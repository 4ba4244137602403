/* log_notes.h - looks at a log's directory without opening the log, as to tell the user that it will be a new one. */
#ifndef WALRUS_TOOLS_LOG_NOTES_H
#define WALRUS_TOOLS_LOG_NOTES_H

#include <stdbool.h>

#include <walrus/walrus.h>

/* True if the log's directory has a file with this name. */
bool log_has_file(const struct walrus_options *options, const char *name);

/* True if a process holds the log. False also if this user cannot tell. */
bool log_is_held(const struct walrus_options *options);

/* True if the options have an instance key whose log does not exist yet, and the data directory holds another log. */
bool log_is_new_beside_another(const struct walrus_options *options);

/* False with WALRUS_QUIET. */
bool log_wants_notes(void);

#endif
