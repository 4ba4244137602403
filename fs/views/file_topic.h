/*
 * file_topic.h - replay, for other kinds that fall back to it.
 */
#ifndef WALRUSFS_FILE_TOPIC_H
#define WALRUSFS_FILE_TOPIC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <walrus/walrus.h>

#include "service/core/service.h"

struct fs;
struct open_file;
struct request;
struct service_topic;

/* What is left of a topic behind a place in an open file. */
struct file_rest {
    uint64_t bytes;
    bool fresh;   /* the last ones were appended a moment ago */
    bool deleted; /* no more will come */
};

/* 0 or an errno. It reads no entry, so it never waits for the disk. */
int file_topic_rest(const struct fs *fs, struct open_file *file, uint64_t offset, enum read_mode mode,
                    struct file_rest *rest);

/*
 * Reads from `offset` of the open file. 0 or an errno. May wait for the disk, but with `cached`: then it is EAGAIN, and
 * nothing has changed. The caller holds the mutex of file->replay.
 */
int file_topic_read_locked(const struct fs *fs, struct open_file *file, uint64_t offset, void *buffer, size_t size,
                           bool cached, enum read_mode mode, size_t *got);

/*
 * Fills the request's reply for the page cache. *got is less than its size only at the end of the topic. 0 or an errno.
 * May wait. The caller holds the mutex of file->replay.
 */
int file_topic_fill_locked(struct request *request, struct open_file *file, size_t *got);

/* As service_seek_sequence() and service_read_entries(), but what has been freed is passed over. May wait for the disk.
 */
enum walrus_code file_topic_seek(const struct open_file *file, uint64_t sequence, struct walrus_position *position,
                                 struct walrus_error *error);
enum walrus_code file_topic_read_entries(struct open_file *file, struct walrus_position *position,
                                         const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                         struct walrus_error *error);

/* The read handler of file_kind_topic: bytes of the stream, nothing consumed. */
bool file_topic_read(struct request *request, bool may_wait);

/* The same, but where there is nothing to read `at_end` answers. */
bool file_topic_read_or(struct request *request, bool may_wait, void (*at_end)(struct request *request));

/*
 * The punch handler: a hole from the head on trims the topic. Entries that lie in it whole are gone, one that reaches
 * beyond stays whole. A hole elsewhere cannot be.
 */
bool file_topic_punch(struct request *request, bool may_wait);

/* The sync handler: what the topic holds is durable. */
bool file_topic_sync(struct request *request, bool may_wait);

/* The `ready` handler. */
bool file_topic_ready(struct request *request, struct open_file *file);

/* The `close_waits` handler: the last handle of a deleted topic frees its disk space. */
bool file_topic_close_waits(struct open_file *file);

#endif
