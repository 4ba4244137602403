/* cut_mount.c - the log through the files of a mount, by nothing but system calls. */
#include "cut_access.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "cut_entry.h"

static const char *const group_directory[CUT_CONSUMERS] = {"", "@g/", "@k/"};

/* The mount's root, held open: who is still at work when it is taken away must not find the directory below it. */
static int root = -1;

/* Of the calling thread: topics for appending, without and with O_SYNC, and consumers. 0: not open. */
static _Thread_local int writing[CUT_TOPICS][2], consuming[CUT_CONSUMERS];

static bool failed(char why[200], const char *what, const char *path)
{
    snprintf(why, 200, "%s %.100s: %s", what, path, strerror(errno));
    return false;
}

static void path_of(struct cut_access *access, char path[400], const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void path_of(struct cut_access *access, char path[400], const char *format, ...)
{
    (void)access;
    int length = snprintf(path, 400, "/proc/self/fd/%d/", root);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(path + length, 400 - (size_t)length, format, arguments);
    va_end(arguments);
}

/* As open(2), but remembers the descriptor in *fd. */
static bool open_once(int *fd, const char *path, int flags, char why[200])
{
    if (*fd > 0)
        return true;
    *fd = open(path, flags | O_CLOEXEC, 0644);
    return *fd > 0 || failed(why, "open", path);
}

/* The entry and its newline, in one write. */
static bool mount_append(struct cut_access *access, struct cut_piece *piece, bool durable, char why[200])
{
    char path[400];
    struct iovec iov[2] = {{(void *)(uintptr_t)piece->data, piece->length}, {(void *)(uintptr_t) "\n", 1}};
    int *fd = &writing[piece->topic][durable];
    path_of(access, path, "t%u", piece->topic);
    if (!open_once(fd, path, O_WRONLY | O_APPEND | O_CREAT | (durable ? O_SYNC : 0), why))
        return false;
    ssize_t n = writev(*fd, iov, 2);
    if (n < 0)
        return failed(why, "write", path);
    if ((size_t)n != piece->length + 1) {
        snprintf(why, 200, "write %s: %zd of %zu bytes", path, n, piece->length + 1);
        return false;
    }
    return true;
}

/* One write, which is small enough for one request, and so is atomic. */
static bool mount_lines(struct cut_access *access, const struct cut_piece *pieces, size_t count, bool durable,
                        char why[200])
{
    char *text = malloc(count * (CUT_ENTRY_BYTES_MAX + 1));
    char *at = text;
    if (text == nullptr)
        return failed(why, "allocate", "lines");
    for (size_t i = 0; i < count; i++) {
        at = mempcpy(at, pieces[i].data, pieces[i].length);
        *at++ = '\n';
    }
    struct cut_piece all = {pieces->topic, text, (size_t)(at - text) - 1, CUT_NOT_TOLD};
    const bool done = mount_append(access, &all, durable, why);
    free(text);
    return done;
}

static bool mount_batch(struct cut_access *access, struct cut_piece *pieces, size_t count, bool durable, char why[200])
{
    if (cut_goes_as_lines(pieces, count))
        return mount_lines(access, pieces, count, durable, why);
    char path[400];
    char *text = malloc(count * (CUT_ENTRY_BYTES_MAX + 8) + 8);
    size_t length = 0;
    for (size_t i = 0; text && i < count; i++) {
        length += (size_t)sprintf(text + length, "t%u\t", pieces[i].topic);
        memcpy(text + length, pieces[i].data, pieces[i].length);
        length += pieces[i].length;
        text[length++] = '\n';
    }
    path_of(access, path, ".batch");
    int fd = text ? open(path, O_WRONLY | O_CLOEXEC) : -1;
    if (fd < 0) {
        free(text);
        return failed(why, "open", path);
    }
    memcpy(text + length, "COMMIT\n", 7);
    length += 7;
    ssize_t n = write(fd, text, length);
    bool done = n == (ssize_t)length || failed(why, "write", path);
    close(fd);
    free(text);
    return done;
}

static bool mount_sync(struct cut_access *access, unsigned topic, char why[200])
{
    char path[400];
    path_of(access, path, "t%u", topic);
    return open_once(&writing[topic][0], path, O_WRONLY | O_APPEND | O_CREAT, why) &&
           (fsync(writing[topic][0]) == 0 || failed(why, "fsync", path));
}

static uint64_t mount_told_durable(struct cut_access *access, unsigned topic)
{
    (void)access;
    (void)topic;
    return 0;
}

static bool mount_make_name(struct cut_access *access, const char *name, char why[200])
{
    char path[400];
    path_of(access, path, "%s", name);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd < 0)
        return failed(why, "open", path);
    bool done = fsync(fd) == 0 || failed(why, "fsync", path);
    close(fd);
    return done;
}

static bool mount_remove_name(struct cut_access *access, const char *name, char why[200])
{
    char path[400];
    path_of(access, path, "%s", name);
    return unlink(path) == 0 || failed(why, "unlink", path);
}

static bool mount_name_exists(struct cut_access *access, const char *name)
{
    char path[400];
    path_of(access, path, "%s", name);
    return faccessat(AT_FDCWD, path, F_OK, 0) == 0;
}

/* The whole file; *length of it. NULL: why. A topic that was never made is empty. */
static char *read_file(const char *path, size_t *length, char why[200])
{
    size_t capacity = 1 << 20, got = 0;
    char *data = malloc(capacity);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    *length = 0;
    if (fd < 0 && errno == ENOENT)
        return data;
    ssize_t n = fd < 0 ? -1 : 1;
    while (data && n > 0) {
        if (capacity - got < 1 << 19) {
            char *more = realloc(data, capacity *= 2);
            if (!more)
                break;
            data = more;
        }
        n = read(fd, data + got, capacity - got - 1);
        got += n > 0 ? (size_t)n : 0;
    }
    if (n < 0) {
        failed(why, "read", path);
        free(data);
        data = NULL;
    }
    if (fd >= 0)
        close(fd);
    *length = got;
    return data;
}

static bool mount_read_all(struct cut_access *access, unsigned topic,
                           bool (*visit)(const void *data, size_t length, void *context), void *context, char why[200])
{
    char path[400];
    size_t length;
    path_of(access, path, "t%u", topic);
    char *data = read_file(path, &length, why);
    if (!data)
        return false;
    bool going = true;
    for (size_t at = 0; going && at < length;) {
        const char *end = memchr(data + at, '\n', length - at);
        if (!end) {
            snprintf(why, 200, "no newline at the end");
            free(data);
            return false;
        }
        going = visit(data + at, (size_t)(end - (data + at)), context);
        at = (size_t)(end - data) + 1;
    }
    free(data);
    return true;
}

static bool mount_cursor(struct cut_access *access, unsigned consumer, uint64_t *sequence, char why[200])
{
    char path[400];
    size_t length;
    path_of(access, path, ".cursor/%st%u", group_directory[consumer], cut_consumer_topic(consumer));
    char *text = read_file(path, &length, why);
    if (!text)
        return false;
    text[length] = '\0';
    *sequence = strtoull(text, NULL, 10);
    free(text);
    return true;
}

/* Counts the entries of a cat's read, and checks that they are whole. */
static bool count_batch(const char *data, size_t length, size_t *count, char why[200])
{
    struct cut_entry entry;
    *count = 0;
    for (const char *at = data; at < data + length; ++*count) {
        const char *end = memchr(at, '\n', (size_t)(data + length - at));
        if (!end || !cut_entry_parse(at, (size_t)(end - at), cut_consumer_topic(CUT_CAT), &entry)) {
            snprintf(why, 200, "entry %zu of a cat's read is not what anybody appended", *count);
            return false;
        }
        at = end + 1;
    }
    return true;
}

_Static_assert(CUT_CAT_BYTES == CUT_ENTRY_BYTES_MAX + 1, "the size of a consumer's buffer");

/* One read is one entry, except for the cat. The daemon knows that by the name of its thread. */
static bool mount_consume(struct cut_access *access, unsigned consumer, size_t most, uint64_t *first, size_t *count,
                          char why[200])
{
    (void)most;
    static char buffers[CUT_CONSUMERS][CUT_ENTRY_BYTES_MAX + 1]; /* each has one thread */
    char path[400];
    path_of(access, path, ".drain/%st%u", group_directory[consumer], cut_consumer_topic(consumer));
    *count = 0;
    *first = CUT_NOT_TOLD;
    bool cat_starts = consumer == CUT_CAT && consuming[consumer] == 0;
    if (cat_starts)
        prctl(PR_SET_NAME, "cat");
    if (!open_once(&consuming[consumer], path, O_RDONLY, why))
        return false;
    ssize_t n = read(consuming[consumer], buffers[consumer], sizeof(buffers[consumer]));
    if (n < 0)
        return failed(why, "read", path);
    *count = n > 0;
    if (n == 0) {
        close(consuming[consumer]);
        consuming[consumer] = 0;
    }
    /* A cat gets single entries at first. Let that time pass, so that entries are left for its batches. */
    if (cat_starts && n > 0)
        usleep(20000);
    return consumer != CUT_CAT || count_batch(buffers[consumer], (size_t)n, count, why);
}

static void mount_damage(struct cut_access *access, char text[200])
{
    char path[400];
    size_t length;
    text[0] = '\0';
    path_of(access, path, ".walrus/stats.json");
    char *stats = read_file(path, &length, text);
    if (!stats)
        return;
    stats[length] = '\0';
    if (!strstr(stats, "\"recovered_damages\":0,") || !strstr(stats, "\"damaged_cursors\":0,")) {
        const char *note = strstr(stats, "\"recovery_note\":");
        snprintf(text, 200, "%.190s", note ? note : "stats.json says nothing");
    }
    free(stats);
}

static const struct cut_access_ops mount_ops = {
    .name = "mount",
    .has_cat = true,
    .append = mount_append,
    .batch = mount_batch,
    .sync = mount_sync,
    .told_durable = mount_told_durable,
    .make_name = mount_make_name,
    .remove_name = mount_remove_name,
    .name_exists = mount_name_exists,
    .read_all = mount_read_all,
    .cursor = mount_cursor,
    .consume = mount_consume,
    .damage = mount_damage,
};

struct cut_access *cut_mount_open(const struct cut_setup *setup, char why[200])
{
    struct cut_access *access = calloc(1, sizeof(*access));
    if (!access)
        return NULL;
    access->ops = &mount_ops;
    access->setup = setup;
    struct statfs st;
    root = open(setup->mount_point, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root < 0 || fstatfs(root, &st) != 0 || st.f_type != FUSE_SUPER_MAGIC) {
        snprintf(why, 200, "%.100s: the mount is gone", setup->mount_point);
        free(access);
        return NULL;
    }
    char path[400];
    for (unsigned i = 0; i < CUT_TOPICS; i++) {
        path_of(access, path, "t%u", i);
        int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
        if (fd < 0) {
            failed(why, "open", path);
            free(access);
            return NULL;
        }
        close(fd);
    }
    for (unsigned i = 1; i < CUT_CONSUMERS; i++) {
        path_of(access, path, ".consume/%s", group_directory[i]);
        path[strlen(path) - 1] = '\0';
        if (mkdir(path, 0755) != 0 && errno != EEXIST) {
            failed(why, "mkdir", path);
            free(access);
            return NULL;
        }
    }
    return access;
}
