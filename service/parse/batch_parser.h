/*
 * batch_parser.h - the language of .batch, fed in pieces of any size. Knows nothing of FUSE and writes nothing.
 *
 *   <topic> TAB <payload> NL               stages one entry
 *   <topic> SPACE = <length> NL <bytes> NL stages one entry of any bytes
 *   @key TAB <key> NL                      gives the next entry a key
 *   @header TAB <name> [= <value>] NL      gives it a header; without "=" the value is null
 *   @time TAB <time> NL                    gives it a producer's time
 *   @null NL                               marks it as null; its payload must be empty
 *   COMMIT NL                              the staged entries are to be appended as one batch
 *   ABORT NL                               drops them
 *
 * @key, @header and @time also have the form with a length, for any bytes, such as a CR at the end. Only that form may
 * have a key, a header or a topic that field_doubt.h doubts.
 *
 * Commands may have any letter case, and white space or a # comment around them. Blank lines, comment lines without a
 * TAB, and a byte order mark at the start of a line are skipped. A CR before NL belongs to the payload of a text
 * entry, and is ignored elsewhere.
 *
 * The entries of a batch may be for any number of topics. After an error nothing more is staged and every further input
 * is the same error, so that a COMMIT which follows cannot append half of what was meant; an input that is exactly
 * "ABORT\n" ends that. (Only such a one: after an error it is unknown whether a line is a line or the inside of a
 * payload.)
 *
 * Not thread-safe: the owner's mutex guards it.
 */
#ifndef WALRUSFS_BATCH_PARSER_H
#define WALRUSFS_BATCH_PARSER_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus_metadata.h>

#include "service/base/buffer.h"
#include "service/host/budget.h"
#include "service/parse/time_text.h"

/* Why a batch cannot end while the parser's metadata_length is not 0. */
#define BATCH_LOOSE_METADATA "no entry follows the last @key, @header, @time or @null"

#define BATCH_CR_ALONE "the lines end in CR alone, which is part of a payload; save the text with LF"

enum batch_event {
    BATCH_MORE,   /* all input is taken */
    BATCH_COMMIT, /* append what is staged, then batch_parser_reset() */
    BATCH_ABORT,  /* what was staged is dropped */
    BATCH_FAILED, /* parser->failed_errno and parser->reason say why; all input is taken */
};

struct batch_limits {
    size_t entry_count;   /* over it: E2BIG */
    uint64_t total_bytes; /* of payload and metadata, over it: EFBIG */
    uint64_t entry_bytes; /* over it: EMSGSIZE */
    /* For the message about total_bytes: how to raise it. A constant, or NULL. */
    const char *total_advice;
};

struct batch_staged_entry {
    size_t topic;  /* in topics */
    size_t offset; /* in data */
    size_t length;
    size_t metadata_length; /* the metadata is in data too, and ends at offset */
};

/* A restart saves these numbers: add new ones at the end. */
enum batch_parser_state {
    BATCH_IN_HEAD,
    BATCH_IN_TEXT,
    BATCH_IN_BYTES,
    BATCH_AFTER_BYTES,
    BATCH_IN_FAILURE,
    BATCH_AFTER_CR
};

struct batch_parser {
    struct batch_limits limits;
    struct budget_share *share; /* that what is staged counts in; not owned. NULL, until the owner sets it: none */
    /* what is staged; owned, valid until reset or fini */
    char **topics; /* names, in the order in which they came first */
    size_t topic_count;
    uint8_t *data;
    struct batch_staged_entry *entries;
    size_t entry_count;
    bool has_metadata;      /* one of the entries has */
    size_t metadata_length; /* of what is staged for the next entry; in data, after the last entry */
    /* after BATCH_FAILED */
    int failed_errno;
    char reason[240]; /* with the number of the line */
    /* after BATCH_ABORT */
    size_t aborted_count;
    /* the first @time that needs a note; a reset keeps it */
    struct typed_time doubtful_time;
    uint64_t doubtful_time_line; /* 0 if there is none */
    /* set by result_parser.h: a call takes only one entry or field, and there are no commands or comments */
    bool takes_results;

    /* private, except to a restart, which saves and sets state, line, head and bytes_left, and reads the next two */
    enum walrus_field_kind field_kind; /* of the field that is being read, or 0 */
    size_t field_length;               /* of its text so far, which is the end of data */
    bool is_null;                      /* the last entry has the null mark */
    enum batch_parser_state state;
    uint64_t line; /* number of the line that is being read, from 1 */
    char head[WALRUS_NAME_MAX + 32];
    size_t head_length;
    size_t data_length;
    size_t data_capacity;
    size_t entry_capacity;
    size_t entry_bytes; /* of memory for entries, in the share */
    size_t topic_capacity;
    uint64_t bytes_left; /* of a binary entry */
};

void batch_parser_init(struct batch_parser *parser, const struct batch_limits *limits);
void batch_parser_fini(struct batch_parser *parser);

/* Takes input up to the next event; *data and *length move past what was taken. Call again while *length > 0. */
enum batch_event batch_parser_feed(struct batch_parser *parser, const void **data, size_t *length);

static inline bool batch_parser_is_between_lines(const struct batch_parser *parser)
{
    return parser->state == BATCH_IN_HEAD && parser->head_length == 0;
}

/* The command on a last line that has no newline yet, or BATCH_MORE. Changes nothing. */
enum batch_event batch_parser_last_command(const struct batch_parser *parser);

/* For a batch that was never committed: says why, if its COMMIT became part of a payload. Else NULL. */
const char *batch_parser_missed_commit(const struct batch_parser *parser);

/* True if that reason is BATCH_CR_ALONE. */
bool batch_parser_has_commit_after_cr(const struct batch_parser *parser);

/* For a restart: stages an entry again. Returns false after an error, as BATCH_FAILED. */
bool batch_parser_restage(struct batch_parser *parser, const char *topic, const void *payload, size_t length);

/* For a restart: stages the next entry's metadata again, and the start of a field unless `kind` is 0. */
bool batch_parser_restage_metadata(struct batch_parser *parser, struct walrus_slice metadata,
                                   enum walrus_field_kind kind, struct walrus_slice field);

static inline struct walrus_slice batch_parser_payload(const struct batch_parser *parser, size_t index)
{
    const struct batch_staged_entry *entry = &parser->entries[index];
    assert(entry->offset + entry->length <= parser->data_length);
    return (struct walrus_slice){entry->length > 0 ? parser->data + entry->offset : NULL, entry->length};
}

static inline struct walrus_slice batch_parser_metadata(const struct batch_parser *parser, size_t index)
{
    const struct batch_staged_entry *entry = &parser->entries[index];
    size_t length = entry->metadata_length;
    return (struct walrus_slice){length > 0 ? parser->data + entry->offset - length : NULL, length};
}

/* Adds the lines that give this metadata to the next entry. False if a header's name is empty or has a "=". */
bool batch_add_metadata_lines(struct buffer *text, struct walrus_slice metadata);

/* Drops what is staged and starts the next batch. Line numbers go on. */
void batch_parser_reset(struct batch_parser *parser);

#endif
