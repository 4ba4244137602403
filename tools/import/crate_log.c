/* Files, headers and checksums of the Rust crate. */
#include "import/crate_log.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* size_of the archived struct: two u64, a string of 8 bytes, a u32, and padding. */
#define ARCHIVED_BYTES 32u
#define INLINE_MAX 7u

bool crate_fail(struct crate_error *error, int error_number, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(error->message, sizeof(error->message), format, arguments);
    va_end(arguments);
    error->error_number = error_number;
    return false;
}

static uint32_t get_u32(const uint8_t *bytes)
{
    uint32_t value = 0;

    for (int i = 3; i >= 0; i--)
        value = value << 8 | bytes[i];
    return value;
}

static uint64_t get_u64(const uint8_t *bytes)
{
    return get_u32(bytes) | (uint64_t)get_u32(bytes + 4) << 32;
}

uint64_t crate_checksum(const uint8_t *data, size_t length)
{
    uint64_t hash = 0xcbf29ce484222325u;

    for (size_t i = 0; i < length; i++)
        hash = (hash ^ data[i]) * 0x00000100000001b3u;
    return hash;
}

bool crate_string_decode(const uint8_t *archive, size_t size, size_t place, const uint8_t **text, size_t *length)
{
    const uint8_t *string = archive + place;

    if (place + 8 > size)
        return false;
    if ((string[7] & 0x80) == 0) { /* up to seven bytes stand in the place itself */
        *length = string[7];
        *text = string;
        return *length <= INLINE_MAX;
    }
    int64_t at = (int64_t)place + (int32_t)get_u32(string + 4);
    *length = get_u32(string);
    if (at < 0 || (uint64_t)at > size || *length > size - (uint64_t)at)
        return false;
    *text = archive + at;
    return true;
}

bool crate_header_is_zero(const uint8_t *bytes)
{
    return bytes[0] == 0 && bytes[1] == 0;
}

bool crate_header_decode(const struct crate_layout *layout, const uint8_t *bytes, struct crate_header *header)
{
    size_t size = bytes[0] | (size_t)bytes[1] << 8;
    const uint8_t *archive = bytes + 2;

    if (size < ARCHIVED_BYTES || size > CRATE_HEADER_BYTES - 2)
        return false;
    const uint8_t *archived = archive + size - ARCHIVED_BYTES;
    header->payload_bytes = get_u32(archived + layout->size);
    header->next_block = get_u64(archived + layout->next);
    header->checksum = get_u64(archived + layout->checksum);
    return crate_string_decode(archive, size, size - ARCHIVED_BYTES + layout->topic, &header->topic,
                               &header->topic_bytes) &&
           header->next_block % CRATE_UNIT_BYTES == 0 && header->next_block > 0;
}

/* Files are mostly holes: where the last data of a part ends, from its beginning. */
static uint64_t data_bytes(int fd, uint64_t offset, uint64_t bytes)
{
    uint64_t end = 0;

    for (uint64_t at = offset; at < offset + bytes;) {
        off_t data = lseek(fd, (off_t)at, SEEK_DATA);
        off_t hole = data < 0 ? -1 : lseek(fd, data, SEEK_HOLE);

        if (data < 0 && errno == ENXIO)
            break;
        if (data < 0 || hole <= data)
            return bytes; /* not known */
        if ((uint64_t)data >= offset + bytes)
            break;
        at = (uint64_t)hole;
        end = (at < offset + bytes ? at : offset + bytes) - offset;
    }
    return end;
}

/* Zeros, for whatever is not read. */
static bool make_room(struct crate_log *log, uint64_t bytes, struct crate_error *error)
{
    if (bytes <= log->buffer_bytes)
        return true;
    free(log->buffer);
    log->buffer = calloc(1, bytes);
    log->buffer_bytes = log->buffer == NULL ? 0 : bytes;
    log->loaded_bytes = 0;
    return log->buffer != NULL || crate_fail(error, ENOMEM, "out of memory for a block of %" PRIu64 " bytes", bytes);
}

bool crate_load(struct crate_log *log, uint32_t file, uint64_t offset, uint64_t bytes, struct crate_error *error)
{
    uint64_t wanted = data_bytes(log->files[file].fd, offset, bytes);
    uint64_t done = 0;

    if (!make_room(log, bytes, error))
        return false;
    while (done < wanted) {
        ssize_t got = pread(log->files[file].fd, log->buffer + done, wanted - done, (off_t)(offset + done));

        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0 && done > log->loaded_bytes)
            log->loaded_bytes = done;
        if (got < 0)
            return crate_fail(error, errno, "cannot read %s at offset %" PRIu64 ": %s", log->files[file].name,
                              offset + done, strerror(errno));
        if (got == 0)
            break;
        done += (uint64_t)got;
    }
    if (done < log->loaded_bytes)
        memset(log->buffer + done, 0, log->loaded_bytes - done);
    log->loaded_bytes = done;
    return true;
}

const char *crate_damage_text(enum crate_damage_kind kind)
{
    switch (kind) {
    case CRATE_DAMAGED_ENTRY:
        return "entry whose payload does not fit its checksum";
    case CRATE_DAMAGED_HEADER:
        return "no entry begins where one should";
    case CRATE_DAMAGED_ZEROS:
        return "zeros with entries behind them";
    case CRATE_UNFINISHED:
        return "unfinished write at the end of the topic";
    }
    return "?";
}

const char *crate_damage_message(enum crate_damage_kind kind)
{
    static const char *const messages[] = {
        [CRATE_DAMAGED_ENTRY] = "entry has a wrong checksum; skipped",
        [CRATE_DAMAGED_HEADER] = "invalid entry header; skipped",
        [CRATE_DAMAGED_ZEROS] = "zeros between entries; skipped",
        [CRATE_UNFINISHED] = "unfinished write at the end of the topic; skipped",
    };

    return messages[kind];
}

static bool is_log_file(const char *name)
{
    return name[0] != '\0' && strspn(name, "0123456789") == strlen(name);
}

/* By number, which is how they were made. */
static int compare_files(const void *a, const void *b)
{
    const char *left = ((const struct crate_file *)a)->name;
    const char *right = ((const struct crate_file *)b)->name;
    size_t left_bytes = strlen(left);
    size_t right_bytes = strlen(right);

    return left_bytes != right_bytes ? (left_bytes < right_bytes ? -1 : 1) : strcmp(left, right);
}

static bool add_file(struct crate_log *log, const char *name, struct crate_error *error)
{
    struct crate_file *larger = realloc(log->files, (log->file_count + 1) * sizeof(*larger));
    struct stat attributes;

    if (larger == NULL)
        return crate_fail(error, ENOMEM, "out of memory");
    log->files = larger;
    struct crate_file *file = &log->files[log->file_count];
    *file = (struct crate_file){.name = strdup(name), .fd = -1};
    if (file->name == NULL)
        return crate_fail(error, ENOMEM, "out of memory");
    log->file_count++;
    file->fd = openat(log->directory, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (file->fd < 0 || fstat(file->fd, &attributes) != 0)
        return crate_fail(error, errno, "cannot open %s: %s", name, strerror(errno));
    if (!S_ISREG(attributes.st_mode))
        return crate_fail(error, 0, "cannot import %s: it is not a regular file", name);
    file->bytes = (uint64_t)attributes.st_size;
    return true;
}

bool crate_log_open(struct crate_log *log, const char *directory, struct crate_error *error)
{
    bool well = true;

    log->directory = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (log->directory < 0)
        return crate_fail(error, errno, "cannot open %s: %s", directory, strerror(errno));
    DIR *listing = fdopendir(dup(log->directory));
    if (listing == NULL)
        return crate_fail(error, errno, "cannot open %s: %s", directory, strerror(errno));
    for (struct dirent *entry; well && (entry = readdir(listing)) != NULL;)
        if (is_log_file(entry->d_name))
            well = add_file(log, entry->d_name, error);
    closedir(listing);
    if (well && log->file_count == 0)
        return crate_fail(
            error, ENOENT,
            "%s contains no walrus-rust files (their names are numbers); if the instance has a key, name the "
            "subdirectory of that key",
            directory);
    if (well)
        qsort(log->files, log->file_count, sizeof(*log->files), compare_files);
    return well;
}

void crate_log_close(struct crate_log *log)
{
    for (uint32_t i = 0; i < log->file_count; i++) {
        free(log->files[i].name);
        if (log->files[i].fd >= 0)
            close(log->files[i].fd);
    }
    for (uint32_t i = 0; i < log->topic_count; i++)
        free(log->topics[i].name);
    if (log->directory > 0)
        close(log->directory);
    free(log->files);
    free(log->topics);
    free(log->blocks);
    free(log->damages);
    free(log->buffer);
    *log = (struct crate_log){0};
}

uint64_t crate_log_bytes(const struct crate_log *log)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < log->file_count; i++)
        bytes += log->files[i].bytes;
    return bytes;
}
