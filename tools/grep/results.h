/* results.h - prints the selected records of searched chunks as grep does: with names, context and colour. */
#ifndef WALRUS_GREP_RESULTS_H
#define WALRUS_GREP_RESULTS_H

#include "tools/cli/format.h"
#include "tools/grep/chunk.h"
#include "tools/grep/gzip.h"

/* A queue of formatted records that wait to be printed. Each is a struct kept_record, and then its bytes. */
struct kept {
    struct buffer bytes;
    size_t start;
    size_t last; /* where the last record begins, counted from the end */
    uint64_t count;
};

struct kept_record {
    uint64_t time_ns;
    size_t length;
    bool begins_group;
};

/* The first record. The queue must not be empty. */
struct kept_record kept_first(const struct kept *kept);

/* With --records, the last record so far. open_record.h keeps it. */
struct open_record {
    enum { RECORD_NONE, RECORD_UNDECIDED, RECORD_PRINTED, RECORD_DROPPED } state;
    uint64_t time_ns;
    size_t bytes;
    struct buffer text;    /* its lines that are neither printed nor dropped yet */
    size_t searched_bytes; /* of that text, without a match */
};

/* What grep knows about a file: here a topic, or one partition. */
struct source {
    struct entry_printer printer;
    bool shows_name;
    enum counting { COUNTING_NOTHING, COUNTING_SELECTED, COUNTING_LINES } counting; /* instead of printing */
    uint64_t topic_id;
    uint64_t gzip_ns;      /* if the topic is a gzip file, the time that stands for all its lines; otherwise 0 */
    struct gzip gzip;      /* only with `gzip_ns` */
    uint64_t lines;        /* with -n: those before the next record */
    uint64_t unwanted;     /* so many of the next selected records count as not selected */
    uint64_t selected;     /* records so far */
    uint64_t context_owed; /* records to print after the last selected one */
    bool is_in_group;      /* no record was left out since the last printed one */
    struct kept context;   /* the last records that were not printed */
    uint64_t taken;        /* merged results so far, of all pieces */
    struct kept *merged;   /* if set, it gets each selected record with its context, instead of standard output */
    struct open_record open;
    size_t unmatched_bytes; /* searched since the last selected record, or since frames were skipped */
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
    bool has_numbers;
    struct matcher *matcher;

    size_t counted; /* the place in the chunk that the source's `lines` stands for */
    const struct source *last_printed;
    struct out scratch;
};

/* Call it for each chunk of the source, in order. */
void results_add(struct results *results, struct source *source, struct chunk *chunk);

/* The time by which a merge sorts the record at `place`. */
uint64_t results_time_ns(const struct source *source, const struct chunk *chunk, size_t place);

/* Counts a selected record that is in no chunk's spans. Returns whether it is to be printed. */
bool results_select(const struct results *results, struct source *source);

/* Takes the place of results_add() for a text that is one record, or a part of one. */
void results_add_lines(struct results *results, struct source *source, struct chunk *lines, bool prints);

/* Call it if the next record does not follow the last one. */
void results_drop_context(struct source *source);

/* Removes the first of the source's merged results. */
void results_take_merged(struct results *results, struct source *source, struct kept *merged, bool prints);

/* True if no later record of the source could be printed or counted. */
bool results_are_complete(const struct results *results, const struct source *source);

/* Prints the count or the name of a source. */
void results_summarize(const struct results *results, const struct source *source);

#endif
