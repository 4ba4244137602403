#include "tools/copy/file_reader.h"

#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/crc.h"
#include "tools/copy/file_unpacker.h"

constexpr size_t CHUNK_BYTES = 64 << 10;

void file_reader_init(struct file_reader *reader, int fd, uint64_t size)
{
    *reader = (struct file_reader){fd, size};
    reader->error = unpacker_open(fd, size, &reader->unpacker);
}

void file_reader_free(struct file_reader *reader)
{
    buffer_free(&reader->window);
    unpacker_close(reader->unpacker);
    reader->unpacker = nullptr;
}

static size_t read_file(struct file_reader *reader, void *to, size_t bytes, uint64_t offset)
{
    const ssize_t got = pread(reader->fd, to, MIN(bytes, reader->size - MIN(offset, reader->size)), (off_t)offset);

    if (got < 0)
        reader->error = errno;
    return (size_t)MAX(got, 0);
}

/* The result is valid until the next call. It is shorter than `bytes` only at the end of the text. */
static struct walrus_slice read_text(struct file_reader *reader, uint64_t offset, size_t bytes)
{
    struct buffer *window = &reader->window;

    if (reader->unpacker == nullptr) {
        if (buffer_reserve(window, MIN(bytes, reader->size - MIN(offset, reader->size)) + 1) == nullptr)
            reader->error = ENOMEM;
        return (struct walrus_slice){window->bytes,
                                     reader->error == 0 ? read_file(reader, window->bytes, bytes, offset) : 0};
    }
    if (offset < reader->window_offset) {
        unpacker_rewind(reader->unpacker);
        reader->window_offset = window->length = 0;
    }
    while (reader->window_offset + window->length < offset + bytes && reader->error == 0) {
        /* The bytes before the offset stay for the next checksum, because an archive cannot seek back. */
        const size_t unwanted =
            MIN(MAX(offset - reader->window_offset, FILE_SUM_BYTES), window->length + FILE_SUM_BYTES) - FILE_SUM_BYTES;

        if (unwanted > 0)
            memmove(window->bytes, window->bytes + unwanted, window->length -= unwanted);
        reader->window_offset += unwanted;
        if (!unpacker_read(reader->unpacker, window, &reader->error))
            break;
    }
    const size_t before = MIN(offset - reader->window_offset, window->length);
    return (struct walrus_slice){before > 0 ? window->bytes + before : window->bytes,
                                 MIN(bytes, window->length - before)};
}

static size_t count_zeros(const char *bytes, size_t length)
{
    size_t count = 0;

    while (count < length && bytes[count] == '\0')
        count++;
    return count;
}

static uint64_t skip_zeros(struct file_reader *reader, uint64_t offset)
{
    for (size_t bytes = 1;; bytes = CHUNK_BYTES) {
        const struct walrus_slice text = read_text(reader, offset, bytes);
        const size_t zeros = count_zeros(text.data, text.length);

        offset += zeros;
        if (zeros < bytes)
            return offset;
        if (reader->unpacker == nullptr)
            offset = (uint64_t)MAX(lseek(reader->fd, (off_t)offset, SEEK_DATA), (off_t)offset);
    }
}

/* Of the bytes before the mark's offset. False if the text ends before that. */
static bool sum_tail(struct file_reader *reader, const struct file_mark *mark, uint64_t *sum)
{
    const size_t bytes = MIN(mark->offset - mark->start, FILE_SUM_BYTES);
    const struct walrus_slice text = read_text(reader, mark->offset - bytes, bytes);

    *sum = crc32_sum(0, text.data, text.length);
    return text.length == bytes;
}

enum file_start file_mark_start(struct file_reader *reader, struct file_mark *mark, bool takes_rest)
{
    const uint64_t start = skip_zeros(reader, 0);
    const struct walrus_slice head = read_text(reader, start, FILE_SUM_BYTES);
    const char *text = head.data;

    if (head.length == 0)
        return FILE_HAS_NO_LINE;
    for (size_t i = 1; i < head.length; i++) {
        if (text[i] == '\0' && text[i - 1] != '\0' && text[i - 1] != '\n')
            return FILE_IS_BINARY;
    }
    const char *newline = memchr(text, '\n', head.length);
    const size_t bytes = newline != nullptr ? (size_t)(newline + 1 - text) : head.length;
    *mark = (struct file_mark){
        .id = mark->id, .start = start, .first_bytes = bytes, .first_sum = crc32_sum(0, text, bytes), .offset = start};
    return newline != nullptr || takes_rest || bytes == FILE_SUM_BYTES ? FILE_IS_TEXT : FILE_HAS_NO_LINE;
}

void file_mark_end(struct file_reader *reader, struct file_mark *mark, bool takes_rest)
{
    if (reader->unpacker == nullptr && reader->size > mark->offset + CHUNK_BYTES) {
        const struct walrus_slice text = read_text(reader, reader->size - CHUNK_BYTES, CHUNK_BYTES);
        const char *newline = text.length > 0 ? memrchr(text.data, '\n', text.length) : nullptr;

        if (newline != nullptr)
            mark->offset = reader->size - CHUNK_BYTES + (uint64_t)(newline - (const char *)text.data);
    }
    while (file_take_lines(reader, mark, UINT64_MAX, takes_rest, nullptr) > 0)
        continue;
}

size_t file_take_lines(struct file_reader *reader, struct file_mark *mark, uint64_t most, bool takes_rest,
                       struct copy_load *load)
{
    const uint64_t offset = skip_zeros(reader, mark->offset);
    struct walrus_slice text = read_text(reader, offset, COPY_LOAD_BYTES);
    struct walrus_entry line = {.time_ns = realtime_ns()};
    size_t count = 0;

    if (text.length == COPY_LOAD_BYTES && memchr(text.data, '\n', text.length) == nullptr) {
        text = read_text(reader, offset, FILE_LINE_MAX + 1);
        most = 1;
    }
    const char *const bytes = text.data;
    for (size_t at = 0; count < most && at < text.length; at += count_zeros(bytes + at, text.length - at)) {
        const char *newline = memchr(bytes + at, '\n', text.length - at);

        /* Only the first line of the window is known to end with the text. */
        if (newline == nullptr && (count > 0 || (text.length <= FILE_LINE_MAX && !takes_rest)))
            break;
        line.data = bytes + at;
        line.length = newline != nullptr ? (size_t)(newline - bytes) - at : MIN(text.length, FILE_LINE_MAX);
        reader->has_cut |= newline == nullptr && text.length > FILE_LINE_MAX;
        if (load != nullptr)
            copy_load_add(load, &line, (struct walrus_slice){});
        at += line.length + (newline != nullptr);
        mark->offset = offset + at;
        count++;
    }
    if (count > 0)
        (void)sum_tail(reader, mark, &mark->tail_sum);
    return count;
}

enum file_fit file_find_mark(struct file_reader *reader, struct file_mark *mark, uint64_t lines)
{
    const struct walrus_slice first = read_text(reader, mark->start, mark->first_bytes);
    uint64_t sum = 0;

    if (first.length != mark->first_bytes || crc32_sum(0, first.data, first.length) != mark->first_sum)
        return FILE_DIFFERS;
    if (!sum_tail(reader, mark, &sum))
        return FILE_IS_SHORT;
    if (sum != mark->tail_sum)
        return FILE_DIFFERS;
    for (size_t count = 1; lines > 0 && count > 0; lines -= count)
        count = file_take_lines(reader, mark, lines, true, nullptr);
    return lines == 0 ? FILE_FITS : FILE_IS_SHORT;
}
