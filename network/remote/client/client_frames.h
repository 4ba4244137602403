/*
 * client_frames.h - turns the frames of a packed reply into bytes of the stream, and finds the entries among them.
 *
 * Each reader that takes frames has an unpacker, which keeps its memory from one reply to the next. A process has only
 * a few, which bounds that memory. Further readers get plain bytes.
 */
#ifndef WALRUS_CLIENT_CLIENT_FRAMES_H
#define WALRUS_CLIENT_CLIENT_FRAMES_H

#include "service/base/buffer.h"
#include "service/core/service.h"

struct unpacker;

/* Whole entries, each of which ends at the next delimiter. Zeroed, it has none. */
struct unpacked {
    struct buffer text;
    uint64_t offset;       /* of the text in the stream */
    uint64_t end_sequence; /* of the entry after the text */
    /* A place in the text, and the sequence of the entry that has it. The next search starts there. */
    size_t mark;
    uint64_t mark_sequence;
};

/* nullptr if the process has too many, or no memory. */
struct unpacker *unpacker_create(void);
void unpacker_destroy(struct unpacker *unpacker);

/*
 * The text stays empty if the reply has no frames. False if they are of no use: a frame is not sound, or an entry
 * contains the delimiter, so that only the node can tell where it ends.
 */
[[nodiscard]] bool unpacker_unpack(struct unpacker *unpacker, const struct buffer *reply, struct unpacked *unpacked);

/* Empties `unpacked`, and keeps its memory for a later reply. The unpacker may be nullptr. */
void unpacker_take_back(struct unpacker *unpacker, struct unpacked *unpacked);

/* The position after a read that ends at this stream offset, which is in the text or at its end. */
struct walrus_position unpacked_position(struct unpacked *unpacked, uint64_t end);

#endif
