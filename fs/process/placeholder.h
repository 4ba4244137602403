/*
 * placeholder.h - replaces a dead mount without ever uncovering the directory below it.
 *
 * A writer whose path lookup reaches that directory can be delayed for any time, and then creates a file that the new
 * mount hides. So an empty, read-only file system holds the place while libfuse mounts. Each exchange puts the next
 * mount beneath the visible one, and then removes that. This needs CAP_SYS_ADMIN and Linux 6.5. Without them, only the
 * guard (guard.h) protects the directory.
 */
#ifndef WALRUSFS_PLACEHOLDER_H
#define WALRUSFS_PLACEHOLDER_H

#include <stdbool.h>

/* Puts the placeholder in place of the dead mount. False: there is no placeholder, and the dead mount may be there. */
bool placeholder_begin(const char *mountpoint);

/* Removes the placeholder. `is_covered`: the new mount lies on it and stays. Returns 0, or an errno if that is lost. */
int placeholder_end(const char *mountpoint, bool is_covered);

#endif
