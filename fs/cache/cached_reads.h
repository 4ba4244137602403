/*
 * cached_reads.h - the open files whose read(2) goes through the page cache, which saves a request for each call.
 *
 * Such a file is to the daemon what a splice is (page_cache.h). It starts alone on its node, and later opens are sent
 * to other nodes. So as a rule only the reader itself changes the kernel's size, when it reads past the end, and it
 * holds no page meanwhile. The races of node_size.h remain only for another thread that uses the same open file.
 *
 * The pages outlive the file. An open keeps them only if the node's last open was such a file too, and found the same
 * size. A local topic that has freed nothing and was never repaired has the same bytes then. Any other open drops them.
 */
#ifndef WALRUSFS_CACHED_READS_H
#define WALRUSFS_CACHED_READS_H

#include <stdint.h>

struct file_kind;
struct node;
struct open_file;
struct request;
struct walrus_topic_info;

/* True if the open may become such a file, so that the call below should be allowed to wait. */
bool cached_reads_open_waits(const struct request *request, const struct node *node, const struct file_kind *kind,
                             const struct walrus_topic_info *info);

/* Call once the node counts the file. It may change the flags of the answer to the open. */
void cached_reads_choose(struct request *request, struct node *node, struct open_file *file,
                         const struct walrus_topic_info *info, bool may_wait);

/* Whether the caller, whose open the node has counted, has come to the node of such a file. */
bool cached_reads_disturbs(const struct node *node);

/* The size for the answer to the SETATTR that raises an inotify event. It must not be a new one for such a file. */
uint64_t cached_reads_size_for_touch(const struct node *node, uint64_t size);

#endif
