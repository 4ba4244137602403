/* excerpts.h - describes many topics and reads the small ones, in one request. */
#ifndef WALRUS_SERVICE_EXCERPTS_H
#define WALRUS_SERVICE_EXCERPTS_H

#include "service/core/query.h"

#define EXCERPTS_BYTES_MAX ((size_t)4 << 20) /* of all texts in one answer */
#define EXCERPTS_WITH_TIMES 1U               /* the query's flag */

/* The head of an entry is its time in eight bytes and its length in four, as in wire.h. */
enum { EXCERPT_AT_LENGTH = 8, EXCERPT_HEAD_BYTES = 12 };

/* The end of a topic's stream, in whole entries. */
struct topic_excerpt {
    uint64_t index; /* among the names */
    uint64_t id;
    uint64_t next_sequence;
    uint64_t appended_ns;
    uint64_t skipped; /* retained entries before the text */
    enum walrus_framing framing;
    bool has_text;  /* false: it is too long, or cannot be read this way */
    bool has_times; /* the text has each entry as a head and its payload, without a delimiter */
    struct walrus_slice text;
    /* What stat(2) needs besides. */
    struct walrus_attributes attributes;
    uint64_t created_ns;
    uint64_t first_offset;
    uint64_t stream_bytes; /* from that offset on, without what repairs have given up */
    uint64_t block_bytes;
};

struct excerpt_choice {
    uint64_t since_ns;
    size_t entries_max; /* the last so many, at most WALRUS_BATCH_ENTRIES_MAX; 0: all */
    size_t bytes_max;   /* of one text */
    bool wants_times;
};

/*
 * Calls `visit` with a struct topic_excerpt for the names of plain topics, in any order. It leaves out whatever is not
 * simple, such as a topic whose shard is slow, and what the user may not read. The caller reads those through handles,
 * which report their failures.
 */
enum walrus_code service_read_excerpts(struct service *service, char *const *names, size_t count,
                                       const struct excerpt_choice *choice,
                                       int (*visit)(const void *row, void *context), void *context,
                                       struct walrus_error *error);

/* The same for the local back end. */
void excerpts_answer(struct walrus_log *log, const struct query *query);

#endif
