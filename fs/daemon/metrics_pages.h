/*
 * metrics_pages.h - the rendered /metrics pages that HTTP clients have not finished reading.
 *
 * A page can have many megabytes, and a client may read it slowly or never. Once the kept pages reach
 * METRICS_PAGES_BYTES, new clients share the newest page while it is recent, and a new page drops the oldest ones. So
 * stalled clients cost that limit plus two pages, and cannot lock a scraper out. Only the HTTP thread calls this.
 */
#ifndef WALRUSFS_METRICS_PAGES_H
#define WALRUSFS_METRICS_PAGES_H

#include <stdint.h>
#include <sys/types.h>

#include "service/base/buffer.h"

#define METRICS_PAGES_BYTES ((size_t)16 << 20)
#define METRICS_PAGE_RECENT_MS 5000

struct metrics_pages {
    struct metrics_page *list; /* oldest first */
    size_t bytes;
};

struct metrics_page {
    struct metrics_pages *pages; /* NULL once the page is dropped */
    struct metrics_page *prev;
    struct metrics_page *next;
    struct buffer text;
    uint64_t made_ms;
    unsigned readers;
};

/* The page that a new client must share, or NULL if it gets a new one. */
struct metrics_page *metrics_pages_share(struct metrics_pages *pages, uint64_t now_ms);

/* Moves `text` into a new page with one reader. NULL without memory. */
struct metrics_page *metrics_pages_add(struct metrics_pages *pages, struct buffer *text, uint64_t now_ms);

/* Copies up to `size` bytes from `offset` on, and returns their number. -1 if the page was dropped. */
ssize_t metrics_page_read(const struct metrics_page *page, uint64_t offset, char *to, size_t size);

void metrics_page_release(struct metrics_page *page);

#endif
