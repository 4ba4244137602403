#include "store/log/journal_contents.h"

#include <errno.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "format/block_header.h"
#include "format/journal_frame.h"
#include "format/queue_record.h"
#include "format/record_header.h"
#include "store/files/catalog.h"
#include "store/files/journal.h"

static int add_range(struct journal_contents *contents, const struct kept_range *range)
{
    if (!ARRAY_RESERVE(&contents->ranges, &contents->range_capacity, contents->range_count + 1))
        return -ENOMEM;
    contents->ranges[contents->range_count++] = *range;
    return 0;
}

static int add_queue_range(struct journal_contents *contents, const struct kept_range *range)
{
    if (!ARRAY_RESERVE(&contents->queue_ranges, &contents->queue_range_capacity, contents->queue_range_count + 1))
        return -ENOMEM;
    contents->queue_ranges[contents->queue_range_count++] = *range;
    return 0;
}

static bool is_possible(const struct journal_range *range)
{
    if (range->offset > SEGMENT_BYTES_MAX - range->length)
        return false;
    if (!range->is_of_queue)
        return range->offset >= SEGMENT_FIRST_BLOCK;
    return range->offset >= FILE_HEADER_BYTES && (range->offset | range->length) % QUEUE_RECORD_BYTES == 0;
}

static void note_damage(struct journal_contents *contents, const char *what, uint64_t at, bool loses)
{
    if (!contents->damage.what || (loses && !contents->damage.loses))
        contents->damage = (struct journal_damage){what, at, loses};
}

/* Files are visited in any order, so the first such frame is chosen here. */
static void note_misplaced(struct journal_contents *contents, uint64_t frame_at)
{
    static const char what[] = "an entry lies outside its segment file, and may be lost";
    if (contents->damage.what == what)
        contents->damage.at = min_u64(contents->damage.at, frame_at);
    else
        note_damage(contents, what, frame_at, true);
}

static int add_frame(struct journal_contents *contents, const struct journal_frame *frame, const uint8_t *bytes)
{
    struct journal_range range;
    uint32_t at = JOURNAL_FRAME_HEADER_BYTES;
    const uint64_t frame_at = (uint64_t)(bytes - contents->bytes);
    int rc = 0;
    while (rc == 0 && at < frame->bytes) {
        if (!journal_range_next(frame, bytes, &at, &range)) {
            note_damage(contents, "an entry is longer than its frame, and may be lost", frame_at, true);
            break;
        }
        const struct kept_range kept = {range.file_id, range.offset, range.length, bytes + at, frame_at};
        if (!is_possible(&range))
            note_damage(contents, "an entry has an impossible offset, and may be lost", frame_at, true);
        else
            rc = range.is_of_queue ? add_queue_range(contents, &kept) : add_range(contents, &kept);
        at += range.length;
    }
    return rc;
}

static bool holds_queue_records(const uint8_t *bytes, uint32_t length, uint64_t log_id)
{
    struct queue_record record;
    for (uint32_t at = 0; at + QUEUE_RECORD_BYTES <= length; at += QUEUE_RECORD_BYTES) {
        if (!bytes_are_zero(bytes + at, QUEUE_RECORD_BYTES) && !queue_record_decode(bytes + at, log_id, &record))
            return false;
    }
    return true;
}

/* Whether each range is whole records, whose content has its own checksum. */
static bool holds_records(const struct journal_frame *frame, const uint8_t *bytes, uint64_t log_id)
{
    struct journal_range range;
    uint32_t at = JOURNAL_FRAME_HEADER_BYTES;
    for (; journal_range_next(frame, bytes, &at, &range); at += range.length) {
        if (range.is_of_queue ? !holds_queue_records(bytes + at, range.length, log_id)
                              : !journal_range_holds_records(bytes + at, range.length))
            return false;
    }
    return at == frame->bytes;
}

/* A frame that holds, or does with one wrong bit put right. */
static bool find_frame(uint8_t *bytes, size_t size, const struct journal_identity *journal, struct journal_frame *frame,
                       bool *mended)
{
    *mended = false;
    if (journal_frame_decode(bytes, size, journal, frame))
        return true;
    *mended = journal_frame_mend(bytes, size, journal, frame) && holds_records(frame, bytes, journal->log_id);
    return *mended;
}

/*
 * Frames with rising numbers count. Behind the newest stand older ones, of before the journal began anew. One is
 * written when the one before it is durable, so a number left out is damage; but for one case. Where the newest stands
 * so near the end that the journal may have been full, it may have begun anew, and a crash have left some pages of its
 * first frame, over old ones that nobody needs any more.
 */
static int add_frames(struct journal_contents *contents, const struct journal_identity *journal, uint64_t size)
{
    struct journal_frame frame;
    uint64_t last = 0, end = 0;
    uint64_t left_out_in_front = 0, left_out_behind = 0; /* the first places, where a first frame reaches, or not */
    int rc = 0;
    for (uint64_t at = JOURNAL_FIRST_FRAME; rc == 0 && at < size;) {
        bool mended;
        if (!find_frame(contents->bytes + at, size - at, journal, &frame, &mended) || frame.number <= last) {
            at += JOURNAL_FRAME_ALIGNMENT;
            continue;
        }
        if (mended)
            note_damage(contents, "a frame had one wrong bit, which was corrected", at, false);
        uint64_t *left_out = end < JOURNAL_FIRST_FRAME + JOURNAL_FRAME_MAX ? &left_out_in_front : &left_out_behind;
        if (last != 0 && frame.number != last + 1 && *left_out == 0)
            *left_out = end;
        last = frame.number;
        rc = add_frame(contents, &frame, contents->bytes + at);
        at = end = at + round_up(frame.bytes, JOURNAL_FRAME_ALIGNMENT);
    }
    bool may_be_full = end + JOURNAL_FRAME_MAX > size;
    uint64_t damaged_at = left_out_in_front != 0 && !may_be_full ? left_out_in_front : left_out_behind;
    if (damaged_at != 0)
        note_damage(contents, "a frame is invalid; its entries may be lost", damaged_at, true);
    return rc;
}

/* For a journal whose header is lost: which log it is in. 0: that is not known either. */
static int read_log_id(struct io *io, uint64_t *log_id)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header header;
    struct io_file *file = NULL;
    int rc = io->ops->open(io, CATALOG_NAME, IO_READ_ONLY, &file);
    *log_id = 0;
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    rc = io_read_padded(file, bytes, sizeof(bytes), 0);
    file->ops->close(file);
    if (rc == 0 && file_header_decode(bytes, FILE_CATALOG, &header) == FILE_HEADER_OK)
        *log_id = header.log_id;
    return rc;
}

/* One that was never finished has no frames: they are written once the header is durable. */
static int add_without_header(struct journal_contents *contents, struct io *io, uint64_t size)
{
    struct journal_identity journal;
    struct journal_frame frame;
    int rc = read_log_id(io, &journal.log_id);
    if (rc < 0 || size <= JOURNAL_FIRST_FRAME ||
        bytes_are_zero(contents->bytes + JOURNAL_FIRST_FRAME, size - JOURNAL_FIRST_FRAME))
        return rc;
    for (uint64_t at = JOURNAL_FIRST_FRAME; at + JOURNAL_FRAME_HEADER_BYTES <= size; at += JOURNAL_FRAME_ALIGNMENT) {
        journal.journal_id = journal_frame_journal_id(contents->bytes + at);
        if (!journal_frame_decode(contents->bytes + at, size - at, &journal, &frame))
            continue;
        note_damage(contents, "its header is invalid, but its frames are valid", 0, false);
        contents->log_id = journal.log_id;
        return add_frames(contents, &journal, size);
    }
    note_damage(contents, "its header and frames are invalid; its entries may be lost", 0, true);
    return 0;
}

static int read_file(struct journal_contents *contents, struct io *io, struct io_file *file)
{
    uint64_t size;
    struct file_header header;
    int rc = file->ops->size(file, &size);
    if (rc < 0)
        return rc;
    contents->byte_count = size = min_u64(size, JOURNAL_BYTES_MAX);
    contents->bytes = malloc(size + FILE_HEADER_BYTES);
    rc = contents->bytes ? io_read_padded(file, contents->bytes, size + FILE_HEADER_BYTES, 0) : -ENOMEM;
    if (rc < 0)
        return rc;
    switch (file_header_decode(contents->bytes, FILE_JOURNAL, &header)) {
    case FILE_HEADER_VERSION:
        return -ENOTSUP;
    case FILE_HEADER_INVALID:
        return add_without_header(contents, io, size);
    default:
        break;
    }
    contents->log_id = header.log_id;
    if (size < header.file_bytes)
        note_damage(contents, "it was truncated; its entries may be lost", size, true);
    return add_frames(contents, &(struct journal_identity){header.log_id, header.file_id}, size);
}

int journal_contents_read(struct io *io, struct journal_contents *contents)
{
    struct io_file *file = NULL;
    int rc = io->ops->open(io, JOURNAL_NAME, IO_READ_ONLY, &file);
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    contents->there = true;
    rc = read_file(contents, io, file);
    file->ops->close(file);
    return rc;
}

void journal_contents_free(struct journal_contents *contents)
{
    free(contents->ranges);
    free(contents->queue_ranges);
    free(contents->bytes);
    *contents = (struct journal_contents){0};
}

bool journal_contents_are_of(const struct journal_contents *contents, uint64_t segment_id,
                             const uint8_t header[FILE_HEADER_BYTES])
{
    struct file_header decoded;
    return file_header_decode(header, FILE_SEGMENT, &decoded) == FILE_HEADER_INVALID ||
           (decoded.log_id == contents->log_id && decoded.file_id == segment_id);
}

int kept_range_applies(struct journal_contents *contents, const struct kept_range *range, struct io_file *file,
                       uint64_t file_size)
{
    uint8_t before[RECORD_HEADER_BYTES];
    if (range->length > file_size || range->offset > file_size - range->length) {
        note_misplaced(contents, range->frame_at);
        return 0;
    }
    int rc = io_read_padded(file, before, sizeof(before), range->offset);
    return rc < 0 ? rc : !record_is_blotted(before);
}
