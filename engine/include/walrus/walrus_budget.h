/*
 * walrus_budget.h - the retention total:SIZE, which limits the disk space of many topics together.
 *
 * Such a *budget* belongs to a namespace (walrus_directories.h) or to the whole log. It is a part of their retention,
 * so whatever sets a retention without a total removes it. A total alone is stored beside WALRUS_RETAIN_ALL.
 */
#ifndef WALRUS_BUDGET_H
#define WALRUS_BUDGET_H

#include <walrus/walrus.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

/* The largest total, just below 64P. */
#define WALRUS_TOTAL_BYTES_MAX ((UINT64_C(1) << 56) - 1)

/* A retention with all its limits. */
struct walrus_retention_limits {
    struct walrus_retention rule;
    uint64_t size_bytes;  /* beside an age limit; or 0 */
    uint64_t total_bytes; /* or 0 */
};

/* Like walrus_retention_parse(), but also for any list of age:TIME, bytes:SIZE and total:SIZE. */
enum walrus_code walrus_retention_parse_limits(const char *text, struct walrus_retention_limits *limits,
                                               struct walrus_error *error);

/* Room for a retention with all its limits, and the final zero. */
#define WALRUS_LIMITS_TEXT_MAX 96

/* `text` has WALRUS_LIMITS_TEXT_MAX bytes. Returns it. */
const char *walrus_retention_limits_text(const struct walrus_retention_limits *limits, char *text);

/* walrus_log_configure(), with a total as a part of the retention. */
enum walrus_code walrus_log_configure_with_total(struct walrus_log *log, const struct walrus_sync_policy *sync,
                                                 const struct walrus_retention *retention, uint64_t total_bytes,
                                                 struct walrus_error *error);

/* The total of the log's own retention, or 0. */
uint64_t walrus_log_total_bytes(struct walrus_log *log);

/* Of the replicas of a cluster, only the leader knows another state than the first. */
enum walrus_budget_state {
    WALRUS_BUDGET_SUFFICES,
    WALRUS_BUDGET_FREES,      /* it frees entries that their topics' other limits would keep */
    WALRUS_BUDGET_JOBS_STAY,  /* it is exceeded, mostly because of unfinished jobs or dead letters */
    WALRUS_BUDGET_RULE_KEEPS, /* likewise, because of topics with the retention `all` or `consumed` */
    WALRUS_BUDGET_TOO_SMALL,  /* likewise, because of the newest blocks of its topics */
    WALRUS_BUDGET_SHRINKS,    /* it frees entries within its limit, because the disk is full */
    WALRUS_BUDGET_STATE_COUNT
};

struct walrus_budget {
    const char *directory; /* "": the whole log */
    uint64_t limit_bytes;
    uint64_t used_bytes;
    enum walrus_budget_state state;
    /* The rest describes the topic that has the largest part in that state. */
    const char *topic;     /* "" if there is none */
    uint64_t oldest_ns;    /* if it frees or shrinks: about when its oldest remaining entry was appended */
    uint64_t age_limit_ms; /* or 0 */
};

/* Calls visit for each budget, with no lock held. A non-zero return ends the walk. Waits for no I/O. */
enum walrus_code walrus_budget_list(struct walrus_log *log,
                                    int (*visit)(const struct walrus_budget *budget, void *context), void *context,
                                    struct walrus_error *error);

/* Hears of a budget that frees entries or cannot be met. */
typedef void walrus_budget_notice(const struct walrus_budget *budget);

/*
 * Has the log call `notice` when a budget frees entries or cannot be met, at most once an hour for each budget and
 * state. On a replica, only walrus_expiry_list() does that. `notice` may run in any thread, and must not call the
 * library.
 */
void walrus_budget_set_notice(struct walrus_log *log, walrus_budget_notice *notice);

/* The answer of walrus_replica_check_budgets(). */
enum walrus_budget_need { WALRUS_HAS_NO_BUDGET, WALRUS_BUDGETS_ARE_MET, WALRUS_BUDGET_IS_DUE };

/*
 * For a replica: whether walrus_expiry_list() should be called soon. `lacks_room` says that its cluster refuses appends
 * for lack of space, so that the budgets give way. Waits for no I/O.
 */
enum walrus_budget_need walrus_replica_check_budgets(struct walrus_log *log, bool lacks_room);

/* Whether an append was refused because the disk is full, and nothing has made room since. */
bool walrus_log_lacks_room(struct walrus_log *log);

#pragma GCC visibility pop

#endif
