/* produce_metadata.h - the keys, headers and times that the options of produce give to entries. */
#ifndef WALRUS_TOOLS_PRODUCE_METADATA_H
#define WALRUS_TOOLS_PRODUCE_METADATA_H

#include <walrus/walrus_metadata.h>

#include "service/base/buffer.h"
#include "service/parse/time_text.h"
#include "tools/cli/cli.h"

/* Of one batch of produce, which makes an append for each partition. */
#define PRODUCE_ENTRIES_MAX (1U << 17)

/* The keys of the options. */
enum {
    KEY_ENTRY_KEY = CLI_KEY_PRIVATE + 32,
    KEY_HEADER,
    KEY_KEY_SEPARATOR,
    KEY_PRODUCER_TIME,
    KEY_EMPTY_AS_NULL,
    KEY_DELAY,
    KEY_AT,
    KEY_ID,
    KEY_EXPIRES,
};

/* Zero-initialize it, and end it with produce_metadata_free(). */
struct produce_metadata {
    bool is_used; /* one of the options was given */
    const char *key;
    const char *id;
    uint64_t entry_count; /* so far; each entry after the first has its number in its id */
    bool has_separator;
    char separator;
    bool starts_lines;          /* the next entry starts a file of lines; set by the caller */
    char remark[160];           /* about the first thing in the input that may not be meant; empty if there is none */
    const char *typed_time;     /* the argument of --producer-time, or NULL */
    const char *typed_due_time; /* the argument of --at, or NULL */
    bool has_time;
    uint64_t time_ns;
    bool empty_is_null;
    bool has_delay;
    uint64_t delay_ns;
    bool has_due_time;
    uint64_t due_ns;      /* of --at */
    uint64_t lifetime_ns; /* of --expires; 0: not given */
    uint8_t headers[WALRUS_METADATA_BUFFER_BYTES];
    size_t header_bytes;
    size_t batch_header_bytes; /* also counts the times of the present batch, which follow those of --header */
    struct buffer id_text;     /* the id, a tab and the number of the last entry */
    size_t id_bytes;

    struct buffer bytes; /* the metadata of the entries that wait for their append; only once if it is the same */
    struct walrus_slice *slices; /* PRODUCE_ENTRIES_MAX of them, from the first entry on */
};

/* Takes one of the options, or returns ARGP_ERR_UNKNOWN. */
error_t produce_metadata_parse(const struct cli *cli, struct produce_metadata *metadata, int key, const char *argument,
                               struct argp_state *state);

/* Builds the metadata of the entry with this index, in order from 0. Cuts a key and its separator off the entry. */
enum walrus_code produce_metadata_add(struct produce_metadata *metadata, size_t index, struct walrus_slice *entry,
                                      struct walrus_error *error);

/* The metadata of the first `count` entries, or NULL if no option asks for any. */
const struct walrus_slice *produce_metadata_list(struct produce_metadata *metadata, size_t count);

void produce_metadata_free(struct produce_metadata *metadata);

#endif
