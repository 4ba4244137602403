/*
 * callers.h - the hooks for programs that mean something else by a call than a topic does, such as tail, mv and tac.
 *
 * Each operation calls one hook, which does nothing for most programs. A consuming file has further hooks under its
 * lock (fs/callers/consumers/take_hooks.h). docs/internals/mount.md lists every guess about a caller.
 */
#ifndef WALRUSFS_CALLERS_H
#define WALRUSFS_CALLERS_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/stat.h>

#include <walrus/walrus.h>

#include "fs/callers/stat_verdict.h"

struct fs;
struct handover;
struct handover_record;
struct node;
struct node_place;
struct open_file;
struct request;

/* As attributes_find() for the request's name, but some programs also find a topic under a name that it has lost. */
int callers_look_up(struct request *request, const struct node *parent, char joined[WALRUS_NAME_MAX + 1],
                    struct node_place *place, struct stat *st);

/* True if the kernel must not cache the attributes in the answer to this lookup. */
bool callers_need_fresh_stat(const struct request *request);

/* Call just before an open succeeds. `caller_kinds` are from caller_kinds_of_opener(), and 0 for a writer. */
void callers_open(struct request *request, const struct node *node, struct open_file *file, unsigned caller_kinds);

/* Call before answering with a node's attributes. It may change them. */
enum callers_stat callers_stat(struct request *request, const struct node *node, struct stat *st, bool may_wait);

/* Call for SEEK_END, which is a GETATTR with an open file. False: refuse it with ESPIPE. */
bool callers_seek_end(struct request *request, const struct node *node);

/* Call when a READ of `size` bytes arrives. True: it is answered. */
bool callers_read(struct request *request, struct open_file *file, size_t size);

/* Call once no search can find the closed file. */
void callers_forget(struct fs *fs, struct open_file *file);

/* For a restart. */
void callers_save(const struct open_file *file, struct handover *state);
void callers_restore(struct fs *fs, struct open_file *file, const struct handover_record *record);

#endif
