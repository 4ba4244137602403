/* results.h - prints the selected records of searched chunks as grep does: with names, context and colour. */
#ifndef WALRUS_GREP_RESULTS_H
#define WALRUS_GREP_RESULTS_H

#include "tools/cli/format.h"
#include "tools/grep/chunk.h"

/* A queue of formatted records that wait to be printed. Each is a struct kept_record, and then its bytes. */
struct kept {
    struct buffer bytes;
    size_t start;
    uint64_t count;
};

struct kept_record {
    uint64_t time_ns;
    size_t length;
};

/* The first record. The queue must not be empty. */
struct kept_record kept_first(const struct kept *kept);

/* Prints the first record, and removes it. */
void kept_print_first(struct kept *kept);

/* What grep knows about a file: here a topic, or one partition. */
struct source {
    struct entry_printer printer;
    bool shows_name;
    uint64_t selected;     /* records so far */
    uint64_t context_owed; /* records to print after the last selected one */
    bool is_in_group;      /* no record was left out since the last printed one */
    struct kept context;   /* the last records that were not printed */
    struct kept *merged;   /* if set, it gets the selected records instead of standard output */
};

/* Zero-initialize it, and set the first part. */
struct results {
    const struct selection *selection;
    enum { RESULTS_RECORDS, RESULTS_MATCHES, RESULTS_COUNTS, RESULTS_NAMES, RESULTS_NOTHING } kind;
    uint64_t selected_max; /* for each source */
    bool has_context;
    uint64_t before;
    uint64_t after;
    bool has_colour;

    const struct source *last_printed;
    struct out scratch;
};

/* Call it for each chunk of the source, in order. */
void results_add(struct results *results, struct source *source, struct chunk *chunk);

/* True if no later record of the source could be printed or counted. */
bool results_are_complete(const struct results *results, const struct source *source);

/* Prints the count or the name of a source. */
void results_summarize(const struct results *results, const struct source *source);

#endif
