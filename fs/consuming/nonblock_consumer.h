/*
 * nonblock_consumer.h - remembers who consumed by reading a topic with O_NONBLOCK. Many programs set that flag out of
 * habit, so .stat and `walrus group describe` name the last one.
 */
#ifndef WALRUSFS_NONBLOCK_CONSUMER_H
#define WALRUSFS_NONBLOCK_CONSUMER_H

#include <stdint.h>

struct open_file;
struct request;

/* Call with the file locked, before the reply, when a read has taken entries. Acts once for each open file. */
void nonblock_consumer_note(const struct request *request, struct open_file *file, uint64_t first_sequence);

#endif
