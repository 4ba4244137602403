/* grep.h - the state of `walrus grep`, and what it does with each topic: which entries it searches, and how. */
#ifndef WALRUS_GREP_GREP_H
#define WALRUS_GREP_GREP_H

#include "tools/grep/merge.h"
#include "tools/report/tail.h"

#define UNSET UINT64_MAX

struct grep {
    struct tail tail; /* the first member, so that the calls below find the rest */
    struct search search;
    uint64_t context; /* of -C, which -A and -B override */
    uint64_t until_ns;
    uint64_t last;
    uint64_t last_found;       /* at most `last` for each topic */
    uint64_t earlier_selected; /* in the earlier topics of the name that is being searched */
    bool has_pattern;
    struct buffer returned; /* the patterns of -f that have lost a carriage return */
    bool is_following;      /* the entries that were there at the start are done */
    enum { NAMES_IF_SEVERAL, NAMES_ALWAYS, NAMES_NEVER } names;
    bool merges;
    struct merge merge;
    struct named_source *sources;
    struct buffer pieces; /* of the topic that is being searched */
    struct {
        uint64_t sequence; /* 0: none */
        uint64_t lines;
    } counted; /* with -n: so many lines of that topic come before this entry, so that no piece counts them again */
    struct chunk excerpt;
    struct buffer excerpt_entries; /* the items of that chunk's entries */
};

/* The tail's print() and print_excerpt(). */
int grep_topic(struct tail *tail, const struct topic_part *part, uint64_t end);
bool grep_excerpt(struct tail *tail, const char *name, const struct topic_excerpt *excerpt);

/* Returns whether a record was selected. */
bool grep_free_sources(struct grep *grep);

#endif
