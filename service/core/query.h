/*
 * query.h - a question about a log as a value. The answer is a series of rows of one struct type.
 *
 * A back end answers all kinds through one entry of its table, and the control socket carries them in one request. The
 * frequent reads, and those that older daemons serve, have entries of their own (backend.h).
 */
#ifndef WALRUS_SERVICE_QUERY_H
#define WALRUS_SERVICE_QUERY_H

#include "service/core/service.h"

/* The numbers travel over the control socket: never change or reuse one. Comments list the arguments, then the rows. */
enum query_kind {
    QUERY_LOOKUP = 1,         /* name; one struct walrus_node */
    QUERY_LIST = 2,           /* name (NULL: all topics); struct walrus_node */
    QUERY_STREAM_AFTER = 3,   /* topic, numbers (offset, bytes); one uint64_t */
    QUERY_STREAM_GONE = 4,    /* topic, numbers (from, to); one uint64_t */
    QUERY_CURSOR_REPORTS = 5, /* topic (NULL: all), name (the group; NULL: all); struct service_cursor_report */
    QUERY_RELEASE_MEMORY = 6, /* nothing; no rows */
    QUERY_SPACE = 7,          /* nothing; one struct service_space */
    QUERY_DELETED = 8,        /* nothing; struct walrus_deleted_topic */
    QUERY_GROUP_QUEUE = 9,    /* name (NULL: "default"); one struct walrus_queue_settings */
    QUERY_DELIVERIES = 10,    /* cursor, numbers (sequence); one uint64_t */
    QUERY_MISSED = 11,        /* cursor; one uint64_t, which is not reset */
    QUERY_KIND_END
};

struct query {
    enum query_kind kind;
    const struct service_topic *topic;
    const struct service_cursor *cursor;
    const char *name;
    uint64_t numbers[2];
    int (*visit)(const void *row, void *context); /* non-zero ends the series */
    void *context;
};

#endif
