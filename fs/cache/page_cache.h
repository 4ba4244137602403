/*
 * page_cache.h - readers that go through the kernel's page cache: mappings, and on most kernels splice and sendfile.
 *
 * The cache takes a short answer for the end of the file and fills the rest with zeros. It also asks for any part of
 * the file, and for more than a program reads. So a topic answers it in full or with an error, always at the file's
 * own offsets, and never consumes. fs/cache/node_size.h says how the end stays right while threads share the inode.
 *
 * Control files refuse it, and `cat` then falls back to read(2). But the kernel would not even ask for a file of size
 * 0, and a splice would succeed with no bytes. So while a control file is open, the kernel's inode has a very large
 * size, although stat(2) shows 0.
 */
#ifndef WALRUSFS_PAGE_CACHE_H
#define WALRUSFS_PAGE_CACHE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

struct fs;
struct node;
struct open_file;
struct request;
struct walrus_topic_info;

/*
 * The steps of an open. Call the first when it arrives; `node` may be NULL. If it is true, the last must be allowed to
 * wait. The second follows once the node counts the file, also for a create. The last returns 0, or ESTALE if the file
 * must be closed and the open repeated (shared_node.h). `caller_kinds` are from caller_kinds_of_opener(), or 0.
 */
bool page_cache_open_waits(struct request *request, const struct node *node, unsigned caller_kinds);
void page_cache_add_file(struct request *request, const struct node *node, struct open_file *file);
int page_cache_open(struct request *request, struct node *node, const struct open_file *file,
                    const struct walrus_topic_info *info, unsigned caller_kinds, bool may_wait);

/* The part of page_cache_open() that gives a reader the present size. It may wait. */
void page_cache_prepare_reader(struct request *request, const struct node *node, const struct open_file *file,
                               const struct walrus_topic_info *info);

/* Call when a file is closed, before its node stops counting it. */
void page_cache_forget(struct fs *fs, struct open_file *file);

/* Whether a READ comes from the page cache. */
bool page_cache_asks(const struct request *request);

/* Call when any READ arrives. Returns the handler that must run for the page cache, and NULL for a direct read. */
typedef bool page_cache_handler(struct request *request, bool may_wait);
page_cache_handler *page_cache_begin_read(struct request *request);

/* Call when an append arrives. True if it must go through the handler below, which takes care of the cache first. */
bool page_cache_begin_append(struct request *request);
bool page_cache_write(struct request *request, bool may_wait);

/* Call before any WRITE is answered. */
void page_cache_end_write(struct request *request);

/*
 * The kernel maps a file without asking the daemon, and ripgrep takes the mapping of a control file for all of it. It
 * reads the file instead if the fstat(2) before the mapping fails. So that one call is refused, to the thread that has
 * opened the file.
 */
bool page_cache_refuses_stat(struct request *request, struct node *node);

/* Call before answering with a node's attributes. It may change the size. False: it would have to wait. */
bool page_cache_tell_size(struct request *request, const struct node *node, struct stat *st, bool may_wait);

/* The same for the answer to a lookup. It never waits. False: the kernel must not cache these attributes. */
bool page_cache_tell_lookup(struct request *request, const struct node *node, struct stat *st);

/* The same for the answer to a create. */
void page_cache_tell_created(struct fs *fs, const struct node *node, const struct stat *st);

/* Call after sending the answer with attributes or to a lookup. The kernel may have forgotten the node by then. */
void page_cache_note_sent(struct request *request, uint64_t node_id);

#endif
