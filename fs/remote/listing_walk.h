/*
 * listing_walk.h - one round trip for each name when a thread stats what it has listed on a remote mount (ls -l).
 *
 * For stat("d/t") the kernel sends LOOKUP d, GETATTR d to check the search permission, and LOOKUP t. While a thread
 * follows the order of its listing, the first is answered from memory, without attributes that the kernel may keep. The
 * second asks a node for d and for the next name together. The third takes that answer. The kernel sends no LOOKUP t
 * without a GETATTR d in the same system call, so both answers are newer than that call.
 *
 * Thread-safe. All functions do nothing on other mounts.
 */
#ifndef WALRUSFS_LISTING_WALK_H
#define WALRUSFS_LISTING_WALK_H

#include <stdbool.h>
#include <sys/stat.h>

#include "fs/state/node_table.h"
#include "service/base/buffer.h"

struct request;

/* The caller has listed `directory`. `names` holds texts, starting at `first`, and is constant until the walk ends. */
void listing_walk_begin(const struct request *request, const struct node *directory, const struct buffer *names,
                        size_t first);
void listing_walk_end(const struct buffer *names);

/* Call it first for each LOOKUP. If it returns a node, its lookup is counted and `st` is filled in. */
struct node *listing_walk_look_up(const struct request *request, const struct node *parent, struct stat *st);

/* Call them before and after a GETATTR finds the attributes. `st` is NULL after a failure. */
void listing_walk_ask(const struct request *request);
void listing_walk_note(const struct request *request, const struct stat *st);

/* True while the kernel keeps no attributes of this node, and must not get any to keep. */
bool listing_walk_is_in(uint64_t node_id);

#endif
