/*
 * control_request.h - a request of the control socket, taken apart: docs/internals/control-socket.md has what each call wants.
 *
 * All that a client can send is looked at here, without a log and without I/O, so that it can be tried by itself
 * (tests/fuzz/fuzz_request.c). Whether the topics and cursors that it names are open is the session's to say.
 */
#ifndef WALRUSFS_CONTROL_REQUEST_H
#define WALRUSFS_CONTROL_REQUEST_H

#include "service/control/control_message.h"

/* Entries to append, as they stand in the request. */
struct control_batch {
    size_t count;
    bool names_topics;             /* each entry has its own, else all are for the request's */
    struct control_reader heads;   /* (topic,) length of each */
    struct control_reader payload; /* one after the other */
};

/* What a call does not take is zero. Pointers point into the message. */
struct control_request {
    uint64_t topic; /* numbers of what the client has open, from 1 on */
    uint64_t cursor;
    const char *name; /* of a topic or group */
    uint64_t value;   /* a version, or what is sought */
    uint64_t sequence;
    uint64_t offset;
    uint64_t count; /* of sequences from `sequence` on */
    size_t size;    /* bytes to read, up to CONTROL_READ_BYTES_MAX */
    uint32_t flags; /* those of the library's call; TOPIC_CONFIGURE: which settings */
    uint32_t milliseconds;
    bool has_settings;
    bool has_consistency;
    struct walrus_topic_settings settings;
    struct walrus_consistency consistency;
    struct walrus_read_limits limits; /* no more than one reply may have */
    struct walrus_slice payload;
    struct control_batch batch;  /* of more than WALRUS_BATCH_ENTRIES_MAX only the count */
    struct control_reader names; /* TOPIC_REPORTS: texts to its end, each of them whole */
};

/* False: no request begins so, and its body is not to be waited for. */
bool control_request_may_begin(const struct control_header *header);

/* False: the body is not what `call` wants, or has something behind it; then `request` means nothing. */
bool control_request_decode(uint32_t call, const void *body, size_t length, struct control_request *request);

/* Lowers limits to what one reply may hold. */
void control_bound_limits(struct walrus_read_limits *limits);

/* Takes the next entry, of those that are left, out of the batch. Returns its topic's number, or 0: the request's. */
uint64_t control_batch_next(struct control_batch *batch, struct walrus_slice *entry);

#endif
