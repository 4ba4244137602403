/*
 * node_size.h - the size that the kernel has for a node, and the last page in its cache.
 *
 * read(2) goes to the daemon and ignores both. SEEK_END finds that size. Mappings, and on most kernels splice(2) and
 * sendfile(2), go through the page cache and end at it. A thread that has a node to itself always finds them right.
 * Where threads share a node, the kernel has five races:
 *
 *  1. It ignores an answer with a size if another answer, a write or an invalidation has overtaken it. The reader then
 *     stops before the size that fstat(2) gave, or that the topic had before the open.
 *  2. It pads a short page with zeros, and raises the size before it drops that page. A splice then gets the zeros.
 *  3. It never ignores the answer to a SETATTR, so that can bring an old size back.
 *  4. It adds each write to the size, although an unfinished line is not in the topic yet.
 *  5. After an answer has changed the size, it zeroes the cached page from that size on. If it has to wait for a read
 *     of that page, a larger size can come first. A splice then gets zeros in place of bytes that were read.
 *
 * So the daemon delivers a new size before it answers: it drops the last page, and then stores the last byte, which
 * always raises the size (fs/cache/page_cache.c). It also drops a short page before a write. This module says when.
 * Where every reader has called read(2) and none has used the cache, only SEEK_END and a reader's open get a delivery.
 *
 * The kernel does not tell when a thread has used an answer. A short page and the answer to a SETATTR are therefore
 * "in use" until that thread's next request, or for a limited time, and others wait for that. A splice that finds a
 * short page in the cache makes no request, so others also wait for a thread that has just opened the file or asked for
 * its size.
 *
 * No time is long enough for a thread that gets no CPU. A splice takes a page and then looks at the size, and a drop
 * does not take the page away from it. So between the drop and the new size, the daemon waits until /proc shows that
 * each thread that may splice the node sleeps or has run. A read waits in the same way for the writer of an unfinished
 * line. Race 2 remains for a thread that the daemon does not know or cannot see, or that gets no CPU for 5 s. It also
 * remains for a file that has called read(2) and finds its pages cached, because it looks like any plain reader.
 *
 * A store does not cause race 5, so it needs a size that was not delivered: one for a lone thread, one for a far stat,
 * or one from a time when no reader could use the cache. A delivery and a reader's open therefore wait for the threads
 * of such answers, the "resizers".
 *
 * All calls are thread-safe, and ignore a node that the kernel has forgotten.
 */
#ifndef WALRUSFS_NODE_SIZE_H
#define WALRUSFS_NODE_SIZE_H

#include "fs/state/node_table.h"

/* ---- answers with a size ---- */

enum size_question {
    SIZE_FOR_STAT,
    SIZE_FOR_FAR_STAT, /* the same on a cluster or a remote mount, where a delivery takes round trips */
    SIZE_FOR_SEEK,     /* the caller holds the inode's lock */
    SIZE_FOR_SETATTR,  /* likewise */
    SIZE_FOR_TOUCH     /* the SETATTR of node_size_touch() */
};

static inline bool size_question_sets(enum size_question question)
{
    return question == SIZE_FOR_SETATTR || question == SIZE_FOR_TOUCH;
}

enum size_answer {
    SIZE_ARRIVES,
    SIZE_MUST_BE_DELIVERED,
    SIZE_MUST_WAIT /* the same, but the caller may not wait, so the size was not noted */
};

struct size_delivery {
    uint64_t sure_size;     /* the kernel has at least this, and no short page before it */
    uint64_t size;          /* the largest in any answer */
    bool must_drop;         /* pages may be cached; a needless invalidation would cause race 1 */
    uint64_t resize_number; /* not 0: pass it to node_size_note_sent() */
};

/* Call before an answer gives the kernel this size. It may wait for answers that are in use. */
enum size_answer node_size_tell(struct node_table *table, uint64_t node_id, uint64_t size, enum size_question question,
                                pid_t caller, bool may_wait, struct size_delivery *delivery);

/* Call after sending an answer that has such a number. A thread that sleeps before then has not used that answer. */
void node_size_note_sent(struct node_table *table, uint64_t node_id, uint64_t resize_number);

/*
 * A node has one delivery at a time, because a store can leave a short page that another delivery has to drop. Such a
 * store also takes turns with writes. The first call may set `must_drop`. After the delivery, the kernel has at least
 * `size`.
 */
void node_size_begin_delivery(struct node_table *table, uint64_t node_id, struct size_delivery *delivery);
void node_size_end_delivery(struct node_table *table, uint64_t node_id, uint64_t size);

/* Call just before answering a SETATTR whose size was told. Other deliveries wait for this. */
void node_size_answer_setattr(struct node_table *table, uint64_t node_id, pid_t caller);

struct lookup_answer {
    uint64_t size;
    uint64_t resize_number; /* as in a delivery */
    bool must_withdraw;     /* the kernel must ignore this answer's size, and all other answers on their way */
    bool may_cache;         /* the kernel may show that size to stat(2) without asking again */
};

/* Call before the answer to a lookup, which may not wait. */
struct lookup_answer node_size_tell_lookup(struct node_table *table, uint64_t node_id, uint64_t size, pid_t caller);

/* Call at an open, whose thread has used the answers to its lookup. True if a reader needs the two calls below. */
bool node_size_note_open(struct node_table *table, uint64_t node_id, pid_t caller);

/*
 * Call both before the answer to a reader's open, once it is counted: it may splice without asking for the size. Both
 * may wait. The first gets the present size, and is true if a size must be delivered.
 */
bool node_size_tell_open(struct node_table *table, uint64_t node_id, uint64_t size, pid_t caller,
                         struct size_delivery *delivery);
void node_size_await_resizers(struct node_table *table, uint64_t node_id);

/* As notify_process_touch(), without a time limit. */
int node_size_touch(struct node_table *table, uint64_t node_id, int stop_fd);

/* ---- reads through the page cache ---- */

bool node_size_has_reader(struct node_table *table, uint64_t node_id);

/* The open and the close of a file that may read that way. The address of its flags identifies it. */
void node_size_add_reader(struct node_table *table, uint64_t node_id, const unsigned *uses, pid_t caller);
void node_size_remove_reader(struct node_table *table, uint64_t node_id, const unsigned *uses);

/*
 * Notes such a read, and adds NODE_CACHES to the flags of its open file. Returns the largest size told, up to which the
 * read must be whole.
 */
uint64_t node_size_use_cache(struct node_table *table, uint64_t node_id, unsigned *uses);

/* Notes a read that bypasses the cache, and adds NODE_HAS_READ to those flags. */
void node_size_note_plain_read(struct node_table *table, uint64_t node_id, unsigned *uses);

/*
 * A notification waits inside the kernel for a read of its page, and a daemon that is killed then cannot exit. So reads
 * near the end are counted from their arrival to their answer, and node_size_await_reads() waits for them instead.
 * node_size_begin_read() is true if it has counted the read, whose last byte is before `end`.
 */
bool node_size_begin_read(struct node_table *table, uint64_t node_id, uint64_t end);
void node_size_end_read(struct node_table *table, uint64_t node_id);
void node_size_await_reads(struct node_table *table, uint64_t node_id);

/* How many short pages the kernel has got, or 0 if no splice can hold any of them. */
uint64_t node_size_count_short_pages(struct node_table *table, uint64_t node_id);

/*
 * Call once that many short pages are dropped. Waits until these threads, except the caller, cannot hold one. The time
 * limit counts from `began_ms`, so that the waits of queued deliveries do not add up.
 */
void node_size_await_splices(struct node_table *table, uint64_t node_id, uint64_t page_count,
                             const struct node_ids *threads, pid_t caller, uint64_t began_ms);

enum short_page {
    SHORT_PAGE_IS_SAFE,
    SHORT_PAGE_IS_OLD,   /* the topic has grown meanwhile: read it again */
    SHORT_PAGE_MUST_FAIL /* the kernel's size may be past the topic's end; its next attempt will correct that */
};

/* Call before answering a read that arrived at `arrived_ms` and has found the end at `end`. It may wait for a write. */
enum short_page node_size_end_page(struct node_table *table, uint64_t node_id, uint64_t end, pid_t caller,
                                   uint64_t arrived_ms);

/* ---- writes ---- */

/*
 * False if no node has both readers and writers, so that the two calls below are needless. Takes no lock. Update the
 * node's `last_write` first, so that a reader that opens it meanwhile finds the write there.
 */
bool node_size_watches_writes(const struct node_table *table);

enum write_start {
    WRITE_MAY_START,
    WRITE_MUST_DROP, /* drop the cached pages from *sure_size on, and ask again */
    WRITE_MUST_WAIT
};

/* Call before a write that makes the kernel's size `end`. It may be repeated until the write is answered. */
enum write_start node_size_begin_write(struct node_table *table, uint64_t node_id, uint64_t end, pid_t caller,
                                       bool may_wait, uint64_t *sure_size);
void node_size_end_write(struct node_table *table, uint64_t node_id);

#endif
