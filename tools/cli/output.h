/*
 * output.h - data on stdout: one buffered writer that knows how far it got, JSON lines, short numbers.
 *
 * Not stdio, because consume must know which entries left the process when a write fails. Not thread-safe.
 */
#ifndef WALRUS_TOOLS_OUTPUT_H
#define WALRUS_TOOLS_OUTPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "service/base/buffer.h"
#include "service/parse/time_text.h"
#include "service/report/json_value.h"
#include "tools/cli/cli.h"

struct out {
    int fd;
    struct buffer *memory; /* if set, the bytes are added here instead */
    bool is_terminal;
    int error;         /* errno of the first failed write; everything after it is dropped */
    uint64_t queued;   /* bytes given to out_*() */
    uint64_t written;  /* of these, bytes that write(2) took */
    uint64_t grace_ns; /* so long a signal that ends the program waits for what is to be written; 0: not at all */
    uint64_t grace_end_ns;
    size_t used;
    char buffer[65536];
};

/* Standard output: main() begins and finishes it. */
extern struct out std_out;

/*
 * Makes `stderr` escape control characters other than newline and tab, so that no message, argp's included, can pass
 * them from a name or an argument to a terminal. Code that draws on the terminal writes to the descriptor.
 */
void out_escape_stderr(void);

void out_init(struct out *out, int fd);

/* False after an error. A write is given up on EINTR when cli_stop_signal() says so (error is EINTR then). */
bool out_write(struct out *out, const void *data, size_t length);
/* For reports, not for payloads: on a terminal these two escape control characters other than newline and tab. */
bool out_text(struct out *out, const char *text);
bool out_printf(struct out *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
bool out_flush(struct out *out);

/* Writes `object` as one line and drops the reference. NULL counts as out of memory. */
bool out_json(struct out *out, json_t *object);

/* True if a write has failed, or a signal asks to stop. */
static inline bool out_is_stopped(const struct out *out)
{
    return out->error != 0 || cli_stop_signal() != 0;
}

/* Waits so long; false when the reader of the output has gone or we are told to stop. */
bool out_idle(struct out *out, int milliseconds);

/*
 * Flushes; returns `status`, or what a failed write means when status is CLI_OK or CLI_BROKEN_PIPE: the latter without
 * a word, or CLI_IO with one.
 */
int out_finish(struct out *out, const struct cli *cli, int status);

/* Four figures and a unit at most: 0 12 1.5k 999k 12M. `text` has room for NUMBER_TEXT_MAX. */
#define NUMBER_TEXT_MAX 16
const char *number_text(double number, char text[NUMBER_TEXT_MAX]);
/* The same in powers of 1024: 4.0K 1.5G. */
const char *bytes_text(double bytes, char text[NUMBER_TEXT_MAX]);
/*
 * A size in a report on standard output. A terminal gets it with a unit (4.0K). Anything else gets the exact number,
 * because scripts read it.
 */
#define SIZE_TEXT_MAX 32
const char *size_text(uint64_t bytes, char text[SIZE_TEXT_MAX]);
/* The same inside a sentence: "4.0K", or "4096 bytes". */
const char *size_phrase(uint64_t bytes, char text[SIZE_TEXT_MAX]);
/* Chooses the words that follow `count` in a message. */
const char *noun_for(uint64_t count, const char *one, const char *many);
/* 850ns 12us 3.4ms 1.2s 4m10s 13h27m, or "-" for 0. */
const char *duration_text(uint64_t duration_ns, char text[NUMBER_TEXT_MAX]);

/* Writes bytes in C style: printable ASCII as is, the rest as \n \t \\ \" \xHH, without quotes around. */
bool out_escaped(struct out *out, const void *data, size_t length);

#endif
