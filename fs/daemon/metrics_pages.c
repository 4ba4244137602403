#include "fs/daemon/metrics_pages.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

static void drop(struct metrics_pages *pages, struct metrics_page *page)
{
    DL_DELETE(pages->list, page);
    pages->bytes -= page->text.length;
    buffer_free(&page->text);
    page->pages = NULL;
}

struct metrics_page *metrics_pages_share(struct metrics_pages *pages, uint64_t now_ms)
{
    if (pages->bytes < METRICS_PAGES_BYTES || now_ms - pages->list->prev->made_ms > METRICS_PAGE_RECENT_MS)
        return NULL;
    pages->list->prev->readers++;
    return pages->list->prev;
}

struct metrics_page *metrics_pages_add(struct metrics_pages *pages, struct buffer *text, uint64_t now_ms)
{
    struct metrics_page *page = malloc(sizeof *page);
    if (page == NULL)
        return NULL;
    /* The previous page always stays, because its clients may have only just begun. */
    while (pages->list != NULL && pages->list->next != NULL && pages->bytes > METRICS_PAGES_BYTES)
        drop(pages, pages->list);
    *page = (struct metrics_page){.pages = pages, .text = *text, .made_ms = now_ms, .readers = 1};
    *text = (struct buffer){0};
    DL_APPEND(pages->list, page);
    pages->bytes += page->text.length;
    return page;
}

ssize_t metrics_page_read(const struct metrics_page *page, uint64_t offset, char *to, size_t size)
{
    if (offset >= page->text.length)
        return -1;
    size_t length = page->text.length - offset < size ? page->text.length - offset : size;
    memcpy(to, page->text.chars + offset, length);
    return (ssize_t)length;
}

void metrics_page_release(struct metrics_page *page)
{
    if (--page->readers > 0)
        return;
    if (page->pages != NULL)
        drop(page->pages, page);
    free(page);
}
