/*
 * hard_links.h - files of a log that have a second name, as after cp -al.
 *
 * A write to such a file would also change the other directory. So a writer first replaces each by a copy of its own.
 * A link that is made while the log is open is a copy of an open log, and does not disturb the writer.
 */
#ifndef WALRUS_IO_HARD_LINKS_H
#define WALRUS_IO_HARD_LINKS_H

#include <sys/stat.h>

/* Of a copy that is about to replace its file. */
#define HARD_LINKS_COPY_NAME ".separating"

/*
 * Returns 0 if the file may be used, or else a negative errno. -EMLINK: it has a second name and is not of the
 * directory's owner, who may have planted it to get at it.
 */
int hard_links_check(int directory_fd, const struct stat *file);

/*
 * Replaces a regular file with a second name by a copy, unless hard_links_check() refuses it. Needs the directory's
 * lock. Returns 0 or a negative errno, which is -EMLINK if there is no space for the copy.
 */
int hard_links_separate(int directory_fd, const char *name);

#endif
