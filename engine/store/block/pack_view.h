/*
 * pack_view.h - a pack as a read-only file that has the bytes of the plain block.
 *
 * The block begins at the pack's own offset, so code that reads a plain block only needs another file. The header's
 * bytes, and those after the last record, read as zeros. A frame that cannot be decoded reads as PACK_BAD_BYTE: that is
 * no record, and unlike zeros it cannot pass for a write that a crash tore. The sizes of both ranges are only claims,
 * so a scan steps over the last zeros with next_data(), and over bad frames with next_readable().
 */
#ifndef WALRUS_STORE_PACK_VIEW_H
#define WALRUS_STORE_PACK_VIEW_H

#include "format/pack_index.h"
#include "io/io.h"
#include "store/block/frame_cache.h"

#define PACK_BAD_BYTE 0xa5

/* What a pack is known by before any of it is read. */
struct pack_place {
    struct io_file *file; /* the segment file */
    uint64_t log_id;
    uint64_t segment_id;
    uint64_t segment_offset;
    uint64_t disk_bytes;
    uint64_t plain_bytes;
    uint32_t seed;
};

/* It owns nothing. Scan windows know a file by its address, so a view must not move while one is in use. */
struct pack_view {
    struct io_file file;
    struct frame_cache *cache;
    struct pack_place place;
};

void pack_view_init(struct pack_view *view, struct frame_cache *cache, const struct pack_place *place);

/* A pack's index, with what its frames need from the header. */
struct pack_contents {
    struct frame_origin origin;
    uint32_t frame_count; /* 0: neither copy of the header, or of the index, is valid */
    struct pack_frame frames[];
};

/*
 * *contents is valid until the caller gives *part to frame_cache_release(). If the header or the index is damaged, the
 * trailer's copy serves. Returns 0 or a negated errno.
 */
int pack_view_contents(struct pack_view *view, struct cached_part **part, const struct pack_contents **contents);

/* The same for a caller that takes the contents from the part. Without `may_wait`, -EAGAIN if that needs the disk. */
int pack_view_index(struct pack_view *view, bool may_wait, struct cached_part **part);

/* The same for the struct frame_stream of a frame. Without `may_wait`, -EAGAIN unless it is decoded or queued. */
int pack_view_stream(struct pack_view *view, const struct pack_contents *contents, uint32_t number, bool may_wait,
                     struct cached_part **part);

/* Has another thread decode the stream or the records of a frame, unless the cache has them. Returns false if it
 * cannot. */
bool pack_view_decode_ahead(struct pack_view *view, const struct pack_contents *contents, uint32_t number,
                            bool is_stream, bool may_wait);

/* Shortens a read of records at `place` so that it needs only one frame, unless that would cut a record. */
size_t pack_view_clip(struct pack_view *view, uint64_t place, size_t size);

/* Tells the cache that a reader of records has passed the pack's last entry. */
void pack_view_finish(struct pack_view *view);

/* Decodes every frame from the file. 1: none is bad; 0: one is; below 0: negated errno. */
int pack_view_is_whole(struct pack_view *view);

#endif
