/* query.h - one read of a log as a value. operation.c lists the fields and results of each kind. */
#ifndef WALRUS_SERVICE_QUERY_H
#define WALRUS_SERVICE_QUERY_H

#include "service/core/service.h"

/* The numbers travel over the control socket: never change or reuse one. */
enum query_kind {
    QUERY_LOOKUP = 1,
    QUERY_LIST = 2, /* without a name: all topics */
    QUERY_STREAM_AFTER = 3,
    QUERY_STREAM_GONE = 4,    /* count: the offset at which the range ends */
    QUERY_CURSOR_REPORTS = 5, /* name: the group; without a topic or a name: all of them */
    QUERY_RELEASE_MEMORY = 6,
    QUERY_SPACE = 7,
    QUERY_DELETED = 8,
    QUERY_GROUP_QUEUE = 9,
    QUERY_DELIVERIES = 10,
    QUERY_MISSED = 11, /* does not reset the count */
    QUERY_LOG_INFO = 12,
    QUERY_TOPIC_OPEN = 13, /* a back end never gets WALRUS_CREATE */
    QUERY_TOPIC_CLOSE = 14,
    QUERY_TOPIC_INFO = 15,
    QUERY_TOPIC_WAIT = 16,
    QUERY_TOPIC_WATCH = 17,
    QUERY_SEEK_SEQUENCE = 18,
    QUERY_SEEK_OFFSET = 19,
    QUERY_SEEK_TIME = 20,
    QUERY_ENTRIES = 21,
    QUERY_STREAM = 22,
    QUERY_SKIP_DAMAGE = 23,
    QUERY_GROUP_FIND = 24,
    QUERY_GROUP_LIST = 25,
    QUERY_CURSOR_PEEK = 26,
    QUERY_CURSOR_GET = 27,
    QUERY_CURSOR_LIST = 28,
    QUERY_TOPIC_REPORTS = 29,
    QUERY_CURSOR_RUN = 30, /* flags: enum walrus_run_kind */
    QUERY_GROUP_BACKOFF = 31,
    QUERY_LOOKUP_CURRENT = 32,
    QUERY_TOPIC_INFO_CURRENT = 33,
    QUERY_OFFSETS = 34, /* name: the group; without a topic: of all topics */
    QUERY_BROKERS = 35,
    QUERY_GROUP_ORDERED = 36,
    QUERY_MEMBERS = 37,
    QUERY_REPEATS = 38, /* as QUERY_OFFSETS, for the cursors that have finished entries after their offset */
    QUERY_TOPIC_EXTRAS = 39,
    QUERY_GROUP_RULE = 40, /* start: the tag of a row of group_rules.h */
    QUERY_JOBS = 41, /* name: the group; flags: the states; a last row without a state has the next page's start */
    QUERY_TOPIC_SPACE = 42,
    QUERY_TOPIC_LOCATE = 43, /* start: a topic's id; the one row has its whole name */
    QUERY_TOPIC_RULE = 44,   /* start: the tag of a row of topic_rules.h */
    QUERY_TOPIC_UNIQUE = 45,
    QUERY_WORKERS = 46,      /* name: the group */
    QUERY_FRAMES = 47,       /* see frames.h */
    QUERY_EXCERPTS = 48,     /* see excerpts.h */
    QUERY_NAME_HOLDERS = 49, /* other_name: the group; start: `since_ns` */
    QUERY_OUTCOMES = 50,     /* see outcomes.h; flags: the number of jobs; count: the place in the answers */
    QUERY_COPY_PLACE = 51,   /* see copy.h */
    QUERY_DIRECTORY_SETTINGS = 52,
    QUERY_SEEK_IN_ERA = 53, /* start: the time; count: the sequence. See walrus_era.h */
    QUERY_CALL_FIND = 54,   /* name: an id; start: where to look first. See walrus_call_find() */
    QUERY_LINES = 55,       /* QUERY_ENTRIES with joined lines; see walrus_read_lines() */
    QUERY_JOB_RULES = 56,   /* of a cursor, or of the group "default" on a topic; see job_rules.h */
    QUERY_LOGGED = 57,      /* see walrus_logged_find(); start: the sequence; count and id: the two times */
    QUERY_BUDGETS = 58,     /* see budgets.h */
    QUERY_PRODUCER = 59,    /* start: its id; the row is 1 if the topic remembers it */
    QUERY_KIND_END
};

/* What a read must have seen. A back end with replicas decides whether it waits for that. */
enum barrier_reason {
    BARRIER_NONE,
    BARRIER_NAMES,   /* an open, a lookup or a listing */
    BARRIER_FIGURES, /* the info of the log or of a topic, or the position of a cursor; these calls are frequent */
    BARRIER_STRICT   /* a stale answer would do harm, so a node without a majority fails */
};

/* Fields that the kind does not use are zero. A query owns nothing that it points to. */
struct query {
    enum query_kind kind;
    uint32_t flags; /* those of the engine's call */
    uint32_t timeout_ms;
    struct service_topic *topic;
    struct service_cursor *cursor;
    const char *name;
    const char *other_name;
    char *const *names; /* `count` of them */
    uint64_t start;     /* a sequence, an offset or a time */
    uint64_t count;
    uint64_t id; /* a third number */
    const struct walrus_read_limits *limits;
    const struct walrus_topic_settings *settings;
    struct walrus_position *position; /* an argument, a result, or both */

    /* The options of the call. */
    enum barrier_reason freshness; /* BARRIER_NONE: the caller leaves it to the table, or the back end may be stale */
    bool at_hand;                  /* QUERY_STREAM fails with WALRUS_E_WOULD_BLOCK rather than wait */
    bool may_block;                /* it may wait for a repair; service_query() sets it from the mode */
    uint32_t connect_ms;           /* a client gives up after so long without a node; 0: after its own timeout */

    /* Where the results go. No kind has two of these. */
    union {
        struct service_topic **opened;
        uint64_t *number;
        struct walrus_entries *entries;
        void *bytes;
        void *row;
        const struct service_report_reader *reader;
        int (*visit)(const void *row, void *context); /* non-zero ends the series */
    };
    union {
        size_t *got;   /* with `bytes` */
        void *context; /* with `visit` */
    };
};

#endif
