#include "tools/copy/file_reader.h"

#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/crc.h"
#include "service/parse/binary.h"
#include "service/parse/line_time.h"
#include "tools/copy/copy_names.h"
#include "tools/copy/copy_place.h"
#include "tools/copy/file_unpacker.h"

constexpr uint64_t LOOK_BACK_MIN = 4 << 10;
constexpr uint64_t LOOK_BACK_MAX = 16 << 20;
constexpr uint64_t LOOK_BACK_FACTOR = 16;
constexpr size_t CHUNK_BYTES = 64 << 10;
constexpr size_t SAMPLE_BYTES = 4096;  /* that tell text from binary data */
constexpr size_t CONTROL_SHARE = 24;   /* random bytes have one control character in ten */
constexpr size_t CONTROLS_IN_TEXT = 3; /* so many are allowed however short the text is */

static uint64_t ns_of(struct statx_timestamp time)
{
    return time.tv_sec > 0 ? (uint64_t)time.tv_sec * FILE_SECOND_NS + time.tv_nsec : 1;
}

/*
 * Without a birth time, the file's handle tells it from an earlier one with the same inode number, as on NFS. The
 * handles of FUSE do not last, so it gets 0 like a file system without handles.
 */
static uint64_t generation_of(int fd, const char *path, int flags)
{
    constexpr int fuse_handle_type = 0x81;
    alignas(struct file_handle) char bytes[sizeof(struct file_handle) + MAX_HANDLE_SZ];
    struct file_handle *handle = (struct file_handle *)bytes;

    handle->handle_bytes = MAX_HANDLE_SZ;
    flags = AT_EMPTY_PATH | ((flags & AT_SYMLINK_NOFOLLOW) != 0 ? 0 : AT_SYMLINK_FOLLOW);
    if (name_to_handle_at(fd, path, handle, &(int){}, flags) != 0 || handle->handle_type == fuse_handle_type)
        return 0;
    return crc64_sum(0, handle->f_handle, handle->handle_bytes);
}

int file_status_read(int fd, const char *path, int flags, struct file_status *status)
{
    struct statx got;

    if (statx(fd, path, AT_EMPTY_PATH | flags, STATX_BASIC_STATS | STATX_BTIME, &got) != 0)
        return errno;
    const uint64_t born_ns = (got.stx_mask & STATX_BTIME) != 0 ? ns_of(got.stx_btime) : 0;
    const uint64_t birth = born_ns != 0 || !S_ISREG(got.stx_mode) ? born_ns : generation_of(fd, path, flags);
    /* A device can have another number after a reboot, so the identity leaves that out. */
    *status = (struct file_status){crc64_sum(got.stx_ino, &birth, sizeof birth),
                                   (uint64_t)got.stx_dev_major << 32 | got.stx_dev_minor,
                                   got.stx_size,
                                   born_ns,
                                   ns_of(got.stx_mtime),
                                   ns_of(got.stx_ctime)};
    return S_ISREG(got.stx_mode) ? 0 : S_ISDIR(got.stx_mode) ? EISDIR : S_ISLNK(got.stx_mode) ? ELOOP : ENODEV;
}

void file_status_set(struct source_file *file, struct file_status status)
{
    status.id = file->listed.status.id;
    if (memcmp(&file->listed.status, &status, sizeof status) != 0)
        file->has_text[0] = file->has_text[1] = false;
    file->listed.status = status;
}

/* It opens without O_NONBLOCK, because a topic on a mount would then be consumed. */
void file_reader_open(struct file_reader *reader, const struct listed_file *file)
{
    const int held = ((const struct source_file *)file)->fd;
    struct file_status now = {};

    *reader =
        (struct file_reader){.trusted_size = UINT64_MAX, .is_named_as_archive = name_is_packed(file->names->path)};
    reader->fd = held >= 0 ? fcntl(held, F_DUPFD_CLOEXEC, 0) : open(file->names->path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    reader->error = reader->fd < 0 ? errno : file_status_read(reader->fd, "", 0, &now);
    if (reader->error == ENOENT || (reader->error == 0 && held < 0 && !file_is_same(&file->status, &now)))
        reader->error = ESTALE;
    reader->size = now.size;
    if (reader->error == 0)
        reader->error = unpacker_open(reader->fd, now.size, &reader->unpacker);
}

void file_reader_close(struct file_reader *reader)
{
    buffer_free(&reader->window);
    unpacker_close(reader->unpacker);
    if (reader->fd >= 0)
        close(reader->fd);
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
        reader->error = reader->error == EBADMSG ? 0 : reader->error;
    }
    while (reader->window_offset + window->length < offset + bytes && reader->error == 0) {
        /* The bytes before the offset stay for the next checksum, because an archive cannot seek back. */
        const size_t unwanted =
            MIN(MAX(offset - reader->window_offset, FILE_SHORT_BYTES), window->length + FILE_SHORT_BYTES) -
            FILE_SHORT_BYTES;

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
        if (reader->unpacker != nullptr)
            continue;
        const off_t data = lseek(reader->fd, (off_t)offset, SEEK_DATA);
        if (data < 0 && errno == ENXIO) /* the rest is a hole */
            return MAX(offset, reader->size);
        offset = (uint64_t)MAX(data, (off_t)offset);
    }
}

/* Of the bytes before the mark's offset. False if the text ends before that. */
static bool sum_tail(struct file_reader *reader, const struct file_mark *mark, uint64_t *sum)
{
    const size_t bytes = MIN(mark->offset - mark->start, FILE_SHORT_BYTES);
    const struct walrus_slice text = read_text(reader, mark->offset - bytes, bytes);

    *sum = crc32_sum(0, text.data, text.length);
    return text.length == bytes;
}

static uint64_t sum_without_zeros(uint64_t sum, const char *bytes, size_t length)
{
    for (size_t at = 0; at < length; at += count_zeros(bytes + at, length - at)) {
        const size_t run = strnlen(bytes + at, length - at);

        sum = crc32_sum((uint32_t)sum, bytes + at, run);
        at += run;
    }
    return sum;
}

/* A run of zeros counts as one control character, so that a stray zero or a power cut does not make a log binary. */
static enum file_kind kind_of(const char *text, size_t length)
{
    const char *format = binary_format_of(text, length);
    size_t controls = 0;
    size_t others = 0;
    size_t lone_zeros = 0;

    for (size_t i = 0; i < length; i++) {
        const bool is_control =
            (unsigned char)text[i] < ' ' && (text[i] == '\0' || !strchr("\a\b\t\n\f\r\033", text[i]));

        controls += is_control && (i == 0 || text[i] != '\0' || text[i - 1] != '\0');
        others += !is_control;
        lone_zeros += text[i] == '\0' && i > 1 && text[i - 1] != '\0' && text[i - 2] == '\0';
    }
    if (format != nullptr ? strncmp(format, "UTF", strlen("UTF")) == 0 : lone_zeros > 1 && 3 * lone_zeros > length)
        return FILE_IS_WIDE;
    /* Some formats separate their fields by control characters, as FIX does, but those have no zeros. */
    const bool has_zero = binary_is_likely(text, length);
    return format != nullptr || (has_zero && controls > MAX(CONTROLS_IN_TEXT, others / CONTROL_SHARE)) ? FILE_IS_BINARY
                                                                                                       : FILE_IS_TEXT;
}

/* What a text without a newline has in its place, if anything. Zeros at its end may only be room for more. */
static enum file_kind kind_without_newline(struct walrus_slice text)
{
    const char *bytes = text.data;

    if (text.length == 0 || memchr(bytes, '\n', text.length) != nullptr)
        return FILE_IS_TEXT;
    if (memchr(bytes, '\r', text.length - 1) != nullptr)
        return FILE_HAS_CR;
    const size_t first = strnlen(bytes, text.length);
    return first + count_zeros(bytes + first, text.length - first) < text.length ? FILE_HAS_NUL : FILE_IS_TEXT;
}

enum file_kind file_mark_start(struct file_reader *reader, struct file_mark *mark, bool takes_rest)
{
    const uint64_t start = skip_zeros(reader, 0);
    struct walrus_slice head = read_text(reader, start, SAMPLE_BYTES);

    *mark = (struct file_mark){.has_sum = true};
    if (head.length == 0 && reader->is_named_as_archive && reader->unpacker == nullptr && reader->error == 0)
        reader->error = EBADMSG;
    const enum file_kind kind = head.length > 0 ? kind_of(head.data, head.length) : FILE_HAS_NO_LINE;
    if (kind != FILE_IS_TEXT)
        return kind;
    if (kind_without_newline(head) != FILE_IS_TEXT)
        head = read_text(reader, start, FILE_LINE_MAX);
    if (kind_without_newline(head) != FILE_IS_TEXT)
        return kind_without_newline(head);
    const size_t most = MIN(head.length, FILE_SHORT_BYTES);
    const char *newline = memchr(head.data, '\n', most);
    const size_t bytes = newline != nullptr ? (size_t)(newline + 1 - (const char *)head.data) : most;
    if (newline == nullptr && !takes_rest && bytes < FILE_SHORT_BYTES)
        return FILE_HAS_NO_LINE;
    *mark = (struct file_mark){start, bytes, crc32_sum(0, head.data, bytes), start, .has_sum = true};
    return FILE_IS_TEXT;
}

void file_mark_end(struct file_reader *reader, struct file_mark *mark, bool takes_rest)
{
    if (reader->unpacker == nullptr && reader->size > mark->offset + FILE_SMALL_BYTES) {
        const struct walrus_slice text = read_text(reader, reader->size - CHUNK_BYTES, CHUNK_BYTES);
        const char *newline = text.length > 0 ? memrchr(text.data, '\n', text.length) : nullptr;

        if (newline != nullptr) {
            mark->offset = reader->size - CHUNK_BYTES + (uint64_t)(newline - (const char *)text.data);
            mark->has_sum = false;
        }
    }
    while (file_take_lines(reader, mark, UINT64_MAX, takes_rest, nullptr) > 0)
        continue;
}

/* Reads ever more of the text before the mark, until the times of the next lines are certain. */
static void look_back(struct file_reader *reader, const struct file_mark *mark)
{
    /* An archive is unpacked anew for each step back. */
    for (uint64_t bytes = reader->unpacker != nullptr ? LOOK_BACK_MAX : LOOK_BACK_MIN;; bytes *= LOOK_BACK_FACTOR) {
        const uint64_t from = mark->offset - MIN(bytes, mark->offset - mark->start);
        struct walrus_slice text = read_text(reader, from, mark->offset - from);
        const char *newline = from > mark->start && text.length > 0 ? memchr(text.data, '\n', text.length) : nullptr;

        if (newline != nullptr)
            text = (struct walrus_slice){newline + 1, text.length - (size_t)(newline + 1 - (const char *)text.data)};
        if (file_times_resume(reader->times, text) || from == mark->start || bytes >= LOOK_BACK_MAX)
            return;
    }
}

bool file_may_be_late(struct file_reader *reader, const struct file_mark *mark, uint64_t earlier_write_ns)
{
    if (mark->offset > mark->start && mark->offset != reader->times->offset) {
        look_back(reader, mark);
        reader->times->offset = mark->offset;
    }
    return file_times_may_be_late(reader->times, earlier_write_ns, read_text(reader, mark->offset, LOOK_BACK_MIN));
}

size_t file_take_lines(struct file_reader *reader, struct file_mark *mark, uint64_t most, bool takes_rest,
                       struct copy_load *load)
{
    struct file_times *times = load != nullptr ? reader->times : nullptr;

    if (times != nullptr && mark->offset > mark->start && mark->offset != times->offset)
        look_back(reader, mark);
    const uint64_t offset = skip_zeros(reader, mark->offset);
    struct walrus_slice text = read_text(reader, offset, COPY_LOAD_BYTES);
    struct walrus_entry line = {.time_ns = realtime_ns()};
    size_t count = 0;

    if (text.length == COPY_LOAD_BYTES && memchr(text.data, '\n', text.length) == nullptr) {
        text = read_text(reader, offset, FILE_LINE_MAX + 1);
        most = 1;
    }
    const char *const bytes = text.data;
    if (text.length > 0 && offset + text.length > reader->trusted_size) {
        const size_t trusted = reader->trusted_size - MIN(offset, reader->trusted_size);
        const bool has_skipped = offset > MAX(mark->offset, reader->trusted_size);
        const size_t length = has_skipped ? 0 : trusted + strnlen(bytes + trusted, text.length - trusted);

        reader->has_met_zero |= length < text.length;
        takes_rest &= length == text.length;
        text.length = length;
    }
    if (times != nullptr && mark->offset == mark->start)
        file_times_start(times, text);
    if (times != nullptr)
        load->has_logged_times = true;
    for (size_t at = 0; count < most && at < text.length; at += count_zeros(bytes + at, text.length - at)) {
        const char *newline = memchr(bytes + at, '\n', text.length - at);

        /* Only the first line of the window is known to end with the text. */
        if (newline == nullptr && (count > 0 || (text.length <= FILE_LINE_MAX && !takes_rest)))
            break;
        line.data = bytes + at;
        line.length = newline != nullptr ? (size_t)(newline - bytes) - at : MIN(text.length, FILE_LINE_MAX);
        reader->has_cut |= newline == nullptr && text.length > FILE_LINE_MAX;
        if (times != nullptr)
            copy_load_add_logged(load, &line, file_times_next(times, line.data, line.length));
        else if (load != nullptr)
            copy_load_add(load, &line, (struct walrus_slice){});
        at += line.length + (newline != nullptr);
        mark->offset = offset + at;
        count++;
    }
    if (times != nullptr)
        times->offset = mark->offset;
    if (count > 0) {
        mark->sum = sum_without_zeros(mark->sum, bytes, mark->offset - offset);
        (void)sum_tail(reader, mark, &mark->tail_sum);
    }
    return count;
}

enum file_fit file_compare(struct file_reader *reader, const struct file_mark *mark, bool reads_all)
{
    uint64_t sum = 0;

    /* Zeros before the first line can turn into lines too. */
    if (mark->start > 0 && skip_zeros(reader, mark->start - 1) != mark->start)
        return FILE_DIFFERS;
    struct walrus_slice text = read_text(reader, mark->start, mark->first_bytes);
    if (text.length != mark->first_bytes || crc32_sum(0, text.data, text.length) != mark->first_sum)
        return FILE_DIFFERS;
    if (mark->has_sum && (reads_all || mark->offset - mark->start <= FILE_SMALL_BYTES)) {
        for (uint64_t at = mark->start; at < mark->offset; at += text.length) {
            if ((text = read_text(reader, at, MIN(mark->offset - at, CHUNK_BYTES))).length == 0)
                return FILE_IS_SHORT;
            sum = sum_without_zeros(sum, text.data, text.length);
        }
        if (sum != mark->sum)
            return FILE_DIFFERS;
    }
    if (!sum_tail(reader, mark, &sum))
        return FILE_IS_SHORT;
    return sum == mark->tail_sum ? FILE_FITS : FILE_DIFFERS;
}

/* ---- the questions of the plan ---- */

static struct file_text examine(const struct listed_file *listed, bool is_end)
{
    struct source_file *file = (struct source_file *)listed;
    struct file_text *text = &file->texts[is_end];
    struct file_reader reader;

    if (file->has_text[is_end])
        return *text;
    file_reader_open(&reader, listed);
    reader.size = MIN(reader.size, listed->status.size);
    *text = (struct file_text){.is_packed = reader.unpacker != nullptr};
    if (reader.error == 0)
        text->kind = file_mark_start(&reader, &text->mark, is_end);
    if (is_end && text->kind == FILE_IS_TEXT)
        file_mark_end(&reader, &text->mark, true);
    text->error = reader.error;
    file->has_text[is_end] = text->error == 0 || text->error == EBADMSG;
    file_reader_close(&reader);
    return *text;
}

static struct file_text examine_start(const struct listed_file *file)
{
    return examine(file, false);
}

static struct file_text examine_end(const struct listed_file *file)
{
    return examine(file, true);
}

static struct file_text compare_row(const struct listed_file *file, const struct ledger_row *row, bool reads_all)
{
    struct file_text text = reads_all && row->id != file->status.id ? examine_start(file) : (struct file_text){};
    struct file_reader reader;

    /* Many rows may ask about one new file, so its first line is read only once. */
    if (text.kind > FILE_IS_TEXT || (text.kind == FILE_IS_TEXT && text.mark.first_sum != row->mark.first_sum))
        return text;
    file_reader_open(&reader, file);
    text = (struct file_text){.is_packed = reader.unpacker != nullptr, .mark = row->mark};
    if (reader.error == 0)
        text.fit = file_compare(&reader, &row->mark, reads_all);
    if (text.fit == FILE_FITS && row->uncounted > 0 && row->ahead.offset != 0)
        text.fit = file_compare(&reader, &row->ahead, false);
    for (uint64_t lines = row->uncounted, count; text.fit == FILE_FITS && lines > 0; lines -= count) {
        if ((count = file_take_lines(&reader, &text.mark, lines, true, nullptr)) == 0)
            text.fit = FILE_IS_SHORT;
    }
    text.error = reader.error;
    file_reader_close(&reader);
    return text;
}

static bool is_timed(const struct listed_file *file, const struct file_mark *mark, uint64_t written_ns)
{
    const size_t length = MIN(mark->offset - mark->start, CHUNK_BYTES);
    struct line_times parser = {};
    struct file_reader reader;
    bool is_near = false;

    file_reader_open(&reader, file);
    const struct walrus_slice tail =
        reader.error == 0 ? read_text(&reader, mark->offset - length, length) : (struct walrus_slice){};
    for (size_t at = 0; at < tail.length && !is_near;) {
        const char *line = (const char *)tail.data + at;
        const char *newline = memchr(line, '\n', tail.length - at);
        const size_t bytes = newline != nullptr ? (size_t)(newline - line) : tail.length - at;
        uint64_t time_ns = 0;

        is_near = line_time_read(&parser, line, bytes, written_ns, &time_ns) &&
                  !file_has_rested(time_ns, written_ns, FILE_DAY_NS);
        at += bytes + 1;
    }
    file_reader_close(&reader);
    return is_near;
}

const struct file_texts file_texts_on_disk = {examine_start, examine_end, compare_row, is_timed};
