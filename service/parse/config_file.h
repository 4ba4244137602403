/*
 * config_file.h - the one parser for settings text: the daemon's configuration file and a topic's .config.
 *
 * A line is `key = value` or `key`. It ends with LF, CRLF, CR or the end of the text. A byte order mark, blank lines and
 * spaces around keys and values are ignored. A `#` starts a comment at the start of a line or after a space. A value may
 * stand in single or double quotes, which keep spaces and `#`.
 */
#ifndef WALRUSFS_CONFIG_FILE_H
#define WALRUSFS_CONFIG_FILE_H

#include <stdbool.h>
#include <stddef.h>

#define CONFIG_LINE_BYTES_MAX 4096 /* without the comment */

struct config_reader {
    /* Valid until the next call of config_next(). */
    unsigned line;       /* the first line is 1 */
    const char *key;     /* in lower case */
    const char *value;   /* NULL if the line has no `=` */
    const char *problem; /* why the line is invalid; NULL if it is valid */
    /* private */
    const char *at;
    const char *end;
    char buffer[CONFIG_LINE_BYTES_MAX + 2];
};

void config_begin(struct config_reader *reader, const char *text, size_t length);

/* Moves to the next setting. False at the end of the text, and at an invalid line, which sets reader->problem. */
bool config_next(struct config_reader *reader);

#endif
