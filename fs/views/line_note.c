#include "fs/views/line_note.h"

#include <dirent.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include <walrus/walrus_broker.h>

#include "service/base/buffer.h"
#include "service/base/crc.h"
#include "service/base/invariant.h"
#include "service/base/random_id.h"
#include "service/base/say.h"

#define NAME_PREFIX ".line-"

static constexpr size_t NAME_BYTES = 32;
static constexpr size_t NUMBER_MAX = 1 << 24;
static constexpr size_t PAGE_BYTES = 4096;
static constexpr uint64_t FORMAT = 2;

/* The line follows this header. A header of zeros promises nothing. */
enum field {
    FIELD_HEADER_SUM, /* of the rest of the header */
    FIELD_FORMAT,
    FIELD_DAEMON,
    FIELD_HANDLE,
    FIELD_TOPIC_ID,
    FIELD_TOPIC_CREATED_NS,
    FIELD_CLOSED_NS,
    FIELD_PRODUCER,
    FIELD_EPOCH,
    FIELD_IS_DURABLE,
    FIELD_LENGTH,
    FIELD_LINE_SUM,
    FIELD_COUNT,
};

struct header {
    uint64_t fields[FIELD_COUNT]; /* little-endian */
    char boot_name[40];
    char topic_name[WALRUS_NAME_MAX + 1];
};
static_assert(sizeof(struct header) <= PAGE_BYTES, "a kill must not tear the header");
static_assert(offsetof(struct header, topic_name) <= 512, "nor a power cut the part that changes for one line");
static_assert(sizeof((struct header){}).boot_name > WALRUS_BOOT_NAME_MAX);

enum file_use : uint8_t { FILE_ABSENT, FILE_SPARE, FILE_TAKEN };

static struct {
    int directory_fd;
    uint64_t daemon; /* names this process in its notes */
    char boot_name[WALRUS_BOOT_NAME_MAX + 1];
    struct buffer found; /* struct found_note */
    pthread_mutex_t mutex;
    struct buffer uses; /* enum file_use, by number less one; guarded by the mutex */
    _Atomic bool has_reported;
} notes = {.directory_fd = -1, .mutex = PTHREAD_MUTEX_INITIALIZER};

static const uint8_t zeros[PAGE_BYTES];

/* ---- the files ---- */

static const char *name_of(size_t number, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, NAME_PREFIX "%zu", number);
    return name;
}

/* 0 for any other name. */
static size_t number_in(const char *name)
{
    char own_name[NAME_BYTES];
    if (strncmp(name, NAME_PREFIX, strlen(NAME_PREFIX)) != 0) {
        return 0;
    }
    const size_t number = strtoul(name + strlen(NAME_PREFIX), nullptr, 10);
    return number <= NUMBER_MAX && strcmp(name, name_of(number, own_name)) == 0 ? number : 0;
}

static int open_file(int directory_fd, size_t number, int flags)
{
    char name[NAME_BYTES];
    return openat(directory_fd, name_of(number, name), flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
}

static void remove_file(int directory_fd, size_t number, bool was_synced)
{
    char name[NAME_BYTES];
    if (unlinkat(directory_fd, name_of(number, name), 0) == 0 && was_synced) {
        (void)fsync(directory_fd);
    }
}

/* The log's owner must be able to read what a daemon of root has left. */
static int open_or_create(size_t number)
{
    struct stat directory;
    int fd = open_file(notes.directory_fd, number, O_WRONLY);
    if (fd < 0 && errno == ENOENT) {
        fd = open_file(notes.directory_fd, number, O_WRONLY | O_CREAT | O_EXCL);
        if (fd >= 0 && geteuid() == 0 && fstat(notes.directory_fd, &directory) == 0 && directory.st_uid != 0) {
            (void)!fchown(fd, directory.st_uid, directory.st_gid);
        }
    }
    return fd;
}

static int write_at(int fd, const void *bytes, size_t length, size_t offset)
{
    for (size_t done = 0; done < length;) {
        const ssize_t count = pwrite(fd, (const char *)bytes + done, length - done, (off_t)(offset + done));
        if (count < 0) {
            return errno;
        }
        done += (size_t)count;
    }
    return 0;
}

static bool set_use_locked(size_t number, enum file_use use)
{
    while (notes.uses.length < number && !notes.uses.failed) {
        buffer_append(&notes.uses, zeros, MIN(sizeof zeros, number - notes.uses.length));
    }
    if (number <= notes.uses.length) {
        notes.uses.bytes[number - 1] = use;
    }
    return number <= notes.uses.length;
}

/* 0 without memory. */
static size_t take_number(void)
{
    size_t number = 1;
    pthread_mutex_lock(&notes.mutex);
    while (number <= notes.uses.length && notes.uses.bytes[number - 1] == FILE_TAKEN) {
        number++;
    }
    const bool is_taken = set_use_locked(number, FILE_TAKEN);
    pthread_mutex_unlock(&notes.mutex);
    return is_taken ? number : 0;
}

static void give_back(struct line_note *note, enum file_use use)
{
    if (use == FILE_ABSENT) {
        remove_file(notes.directory_fd, note->number, note->is_synced);
    }
    pthread_mutex_lock(&notes.mutex);
    (void)set_use_locked(note->number, use);
    pthread_mutex_unlock(&notes.mutex);
    *note = (struct line_note){};
}

/* ---- headers ---- */

static uint64_t field_of(const struct header *header, enum field field)
{
    return le64toh(header->fields[field]);
}

/* Never 0. */
static uint64_t sum_of(const struct header *header)
{
    return crc64_sum(0, &header->fields[FIELD_FORMAT], sizeof *header - sizeof header->fields[0]) | 1;
}

static struct header header_of(const struct line_facts *facts, size_t length, uint64_t line_sum)
{
    struct header header = {.fields = {[FIELD_FORMAT] = htole64(FORMAT),
                                       [FIELD_DAEMON] = htole64(notes.daemon),
                                       [FIELD_HANDLE] = htole64(facts->handle),
                                       [FIELD_TOPIC_ID] = htole64(facts->topic_id),
                                       [FIELD_TOPIC_CREATED_NS] = htole64(facts->topic_created_ns),
                                       [FIELD_CLOSED_NS] = htole64(facts->closed_ns),
                                       [FIELD_PRODUCER] = htole64(facts->stamp.producer),
                                       [FIELD_EPOCH] = htole64(facts->stamp.epoch),
                                       [FIELD_IS_DURABLE] = htole64(facts->is_durable),
                                       [FIELD_LENGTH] = htole64(length),
                                       [FIELD_LINE_SUM] = htole64(line_sum)}};
    memcpy(header.boot_name, notes.boot_name, sizeof notes.boot_name);
    memcpy(header.topic_name, facts->topic_name, sizeof header.topic_name);
    header.fields[FIELD_HEADER_SUM] = htole64(sum_of(&header));
    return header;
}

/* False if the file promises nothing. */
static bool read_header(int directory_fd, size_t number, struct header *header)
{
    const int fd = open_file(directory_fd, number, O_RDONLY);
    if (fd < 0) {
        return false;
    }
    const bool is_whole = pread(fd, header, sizeof *header, 0) == sizeof *header;
    close(fd);
    return is_whole && field_of(header, FIELD_HEADER_SUM) == sum_of(header) && field_of(header, FIELD_FORMAT) == FORMAT;
}

static struct found_note note_of(size_t number, const struct header *header)
{
    const bool is_durable = field_of(header, FIELD_IS_DURABLE) != 0;
    const bool is_same_boot =
        notes.boot_name[0] != '\0' && memcmp(header->boot_name, notes.boot_name, sizeof notes.boot_name) == 0;
    struct found_note found = {.note = {.number = number,
                                        .length = field_of(header, FIELD_LENGTH),
                                        .line_sum = field_of(header, FIELD_LINE_SUM),
                                        .header_sum = field_of(header, FIELD_HEADER_SUM),
                                        .is_synced = is_durable},
                               .facts = {.topic_id = field_of(header, FIELD_TOPIC_ID),
                                         .topic_created_ns = field_of(header, FIELD_TOPIC_CREATED_NS),
                                         .handle = field_of(header, FIELD_HANDLE),
                                         .closed_ns = field_of(header, FIELD_CLOSED_NS),
                                         .stamp = {.producer = field_of(header, FIELD_PRODUCER),
                                                   .epoch = (uint32_t)field_of(header, FIELD_EPOCH)},
                                         .is_durable = is_durable},
                               .is_current = is_durable || is_same_boot};
    memcpy(found.facts.topic_name, header->topic_name, WALRUS_NAME_MAX);
    return found;
}

/* ---- all notes ---- */

static DIR *list_directory(int directory_fd)
{
    const int fd = openat(directory_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *listing = fd >= 0 ? fdopendir(fd) : nullptr;
    if (listing == nullptr) {
        report("cannot look for notes of closed lines in the data directory: %s", strerror(errno));
    }
    if (listing == nullptr && fd >= 0) {
        close(fd);
    }
    return listing;
}

/* 0 at the end, where it closes the listing. */
static size_t next_number(DIR *listing)
{
    for (const struct dirent *entry = nullptr; (entry = readdir(listing)) != nullptr;) {
        const size_t number = number_in(entry->d_name);
        if (number != 0) {
            return number;
        }
    }
    closedir(listing);
    return 0;
}

void line_notes_open(int directory_fd, bool is_read_only)
{
    struct header header;
    DIR *listing = list_directory(directory_fd);
    if (listing == nullptr) {
        return;
    }
    notes.directory_fd = directory_fd;
    notes.daemon = random_id();
    walrus_boot_name(notes.boot_name);
    for (size_t number = 0; (number = next_number(listing)) != 0;) {
        if (read_header(directory_fd, number, &header)) {
            const struct found_note found = note_of(number, &header);
            buffer_append(&notes.found, &found, sizeof found);
            (void)set_use_locked(number, FILE_TAKEN);
        } else if (!is_read_only) {
            remove_file(directory_fd, number, false);
        }
    }
}

void line_notes_close(void)
{
    for (size_t number = 1; number <= notes.uses.length; number++) {
        if (notes.uses.bytes[number - 1] == FILE_SPARE) {
            remove_file(notes.directory_fd, number, false);
        }
    }
    buffer_free(&notes.uses);
    buffer_free(&notes.found);
    notes.uses = notes.found = (struct buffer){};
    notes.directory_fd = -1;
}

struct found_note *line_notes_found(size_t *count)
{
    *count = notes.found.length / sizeof(struct found_note);
    return (void *)notes.found.bytes;
}

void line_notes_give_up(int directory_fd)
{
    struct header header;
    DIR *listing = list_directory(directory_fd);
    for (size_t number = 0; listing != nullptr && (number = next_number(listing)) != 0;) {
        if (read_header(directory_fd, number, &header) && field_of(&header, FIELD_DAEMON) == notes.daemon) {
            remove_file(directory_fd, number, field_of(&header, FIELD_IS_DURABLE) != 0);
        }
    }
}

/* ---- one note ---- */

void line_note_adopt(struct line_note *note, uint64_t handle, uint64_t topic_id)
{
    size_t count = 0;
    struct found_note *found = line_notes_found(&count);
    for (size_t i = 0; i < count && note->number == 0; i++) {
        if (found[i].facts.handle == handle && found[i].facts.topic_id == topic_id) {
            *note = found[i].note;
            found[i].note = (struct line_note){};
        }
    }
}

/* The header goes last, so that it promises only bytes that are there. */
static int write_note(const struct line_note *note, const struct header *header, struct walrus_slice line, size_t known)
{
    const bool is_durable = field_of(header, FIELD_IS_DURABLE) != 0;
    const int fd = open_or_create(note->number);
    if (fd < 0) {
        return errno;
    }
    int status = write_at(fd, (const char *)line.data + known, line.length - known, sizeof *header + known);
    if (status == 0) {
        status = write_at(fd, header, sizeof *header, 0);
    }
    if (status == 0 && (is_durable || note->is_synced) && fdatasync(fd) != 0) {
        status = errno;
    }
    if (status == 0 && is_durable && !note->is_synced && fsync(notes.directory_fd) != 0) {
        status = errno;
    }
    close(fd);
    return status;
}

void line_note_store(struct line_note *note, const struct line_facts *facts, struct walrus_slice line, bool has_grown)
{
    if (notes.directory_fd < 0 || (note->number == 0 && (note->number = take_number()) == 0)) {
        return;
    }
    const size_t known = has_grown ? note->length : 0;
    INVARIANT(known <= line.length);
    const uint64_t line_sum =
        crc64_sum(has_grown ? note->line_sum : 0, (const char *)line.data + known, line.length - known);
    const struct header header = header_of(facts, line.length, line_sum);
    const uint64_t header_sum = field_of(&header, FIELD_HEADER_SUM);
    const int status = header_sum != note->header_sum ? write_note(note, &header, line, known) : 0;
    *note = (struct line_note){.number = note->number,
                               .length = line.length,
                               .line_sum = line_sum,
                               .header_sum = header_sum,
                               .is_synced = facts->is_durable};
    if (status != 0) {
        give_back(note, FILE_ABSENT);
    }
    if (status != 0 && !atomic_exchange(&notes.has_reported, true)) {
        report("cannot note a closed line of '%s' in the data directory: %s; a kill of the daemon may lose such lines",
               facts->topic_name, strerror(status));
    }
}

/* A synced note must not come back in a power cut: its line may have gone on, or the log may forget its stamp. */
static bool erase(const struct line_note *note, size_t bytes)
{
    const int fd = open_file(notes.directory_fd, note->number, O_WRONLY);
    if (fd < 0) {
        return false;
    }
    const bool is_erased = write_at(fd, zeros, bytes, 0) == 0 && (!note->is_synced || fdatasync(fd) == 0);
    close(fd);
    return is_erased;
}

void line_note_withdraw(struct line_note *note)
{
    if (note->header_sum != 0 && !erase(note, sizeof(struct header))) {
        give_back(note, FILE_ABSENT);
    }
    note->header_sum = 0;
    note->is_synced = false;
}

void line_note_drop(struct line_note *note)
{
    const size_t bytes = sizeof(struct header) + note->length;
    if (note->number != 0) {
        give_back(note, bytes <= sizeof zeros && erase(note, bytes) ? FILE_SPARE : FILE_ABSENT);
    }
}

int line_note_read(const struct line_note *note, void *bytes)
{
    const int fd = open_file(notes.directory_fd, note->number, O_RDONLY);
    if (fd < 0) {
        return errno;
    }
    const ssize_t count = pread(fd, bytes, note->length, sizeof(struct header));
    const int status = count < 0 ? errno : EBADMSG;
    close(fd);
    return count == (ssize_t)note->length && crc64_sum(0, bytes, note->length) == note->line_sum ? 0 : status;
}
