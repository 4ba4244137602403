/* walrus_names.h - which renames are rotations. docs/internals/names.md says what the log records of them. */
#ifndef WALRUS_NAMES_H
#define WALRUS_NAMES_H

#include <walrus/walrus.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

/*
 * Whether `new_name` is `name` with a number or a date added: '.', '-' or '_', a digit and any further text, at the end
 * or before an extension. So app.log.1, app.log.2.gz, app-20270105.log and app-1.log.2 are rotations of app.log.
 * So is the whole name with .old, .bak or .tmp added, also if a later rotation has added to that.
 *
 * Only the last components count. The names need not be valid, so they can also be the paths of plain files.
 */
bool walrus_name_is_rotation(const char *name, const char *new_name);

/* Whether a rotation can add `text` to the end of a name. */
bool walrus_name_begins_rotation(const char *text);

/*
 * A flag of walrus_topic_configure() beside WALRUS_SET_FRAMING: the framing was chosen for the topic's first bytes and
 * not by the user, so a successor does not get it. A replica before level 8 refuses the flag.
 */
#define WALRUS_FRAMING_IS_GUESSED (1U << 16)

#pragma GCC visibility pop

#endif
