/*
 * format.h - how cat and consume print an entry: as the stream has it, by a format string, or as JSON.
 */
#ifndef WALRUS_TOOLS_FORMAT_H
#define WALRUS_TOOLS_FORMAT_H

#include <walrus/walrus_logged.h>

#include "tools/cli/output.h"

/* The tokens, for --help texts. */
#define FORMAT_HELP                                                                                                    \
    "%t topic, %p partition, %o sequence, %s payload, %S payload length, %T time in ms, "                              \
    "%I time as a date in UTC, %R length as 4 big-endian bytes, %k key, "                                              \
    "%K key length or -1, %h all headers, %{NAME} one header's value, %P producer's time in ms or -1, %%, and "        \
    "the escapes \\n \\t \\r \\0 \\\\ \\xHH"

struct entry_printer {
    const char *topic; /* of a partition, its own name */
    bool is_partition; /* the command has named a partitioned topic */
    uint32_t partition;
    bool json;
    bool json_has_topic;
    const char *format; /* NULL: payload and delimiter */
    enum walrus_framing framing;
    bool cleans_lines; /* see printed_payload() */
    bool has_logged_times; /* as in the topic's info */
};

/* The time that the entry is shown and sorted by. */
static inline uint64_t printed_time_ns(const struct entry_printer *printer, const struct walrus_entry *entry)
{
    return printer->has_logged_times ? walrus_entry_logged_ns(entry) : entry->time_ns;
}

/* Whether it prints each payload and a newline, so that it can also print lines that a read has joined. */
static inline bool printer_is_plain(const struct entry_printer *printer)
{
    return printer->framing == WALRUS_FRAMING_LINE && printer->format == nullptr && !printer->json && !printer->cleans_lines;
}

/* True when `format` has only known tokens and escapes; else `*bad` points at the first that is not. */
bool format_check(const char *format, const char **bad);

/* Prints NAME=VALUE,NAME=VALUE on one line. A null value has no "=". Bytes with a meaning there become \xHH. */
void print_headers(struct out *out, struct walrus_slice metadata);

/* With `cleans_lines`, a line loses its byte order mark and the CR of a Windows line end. */
struct walrus_slice printed_payload(const struct entry_printer *printer, const struct walrus_entry *entry);

bool print_entry(struct out *out, const struct entry_printer *printer, const struct walrus_entry *entry);

/* As print_entry() for each. `ends` gets out->queued as it is after each. */
void print_entries(struct out *out, const struct entry_printer *printer, const struct walrus_entry *entries, size_t count,
                   uint64_t *ends);

#endif
