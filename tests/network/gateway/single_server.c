#include "tests/network/gateway/single_server.h"

#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define RECORD_HEADER_BYTES 16

struct single_server server;
struct disk_fault disk_fault;

static char directory[PATH_MAX];

/* The log's own threads must not see these. */
static _Thread_local bool is_in_session_file;
static _Thread_local uint64_t skipped_ms;

/* ---- the disk and the clock ---- */

static bool has_name(int fd, const char *name)
{
    struct stat opened;
    struct stat named;
    return fstat(fd, &opened) == 0 && fstatat(server.directory_fd, name, &named, 0) == 0 &&
           opened.st_ino == named.st_ino;
}

static bool is_session_file(int fd)
{
    return is_in_session_file && (has_name(fd, SESSION_FILE_NAME) || has_name(fd, SESSION_FILE_NAME ".new"));
}

static bool strikes(void)
{
    if (disk_fault.number == 0 || (disk_fault.passes && disk_fault.has_struck))
        return false;
    if (disk_fault.good_count > 0) {
        disk_fault.good_count--;
        return false;
    }
    disk_fault.has_struck = true;
    errno = disk_fault.number;
    return true;
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
ssize_t __real_pwrite64(int fd, const void *bytes, size_t size, off_t at);
ssize_t __wrap_pwrite64(int fd, const void *bytes, size_t size, off_t at);
int __wrap_fdatasync(int fd);
int __wrap_fsync(int fd);
int __real_renameat(int from_fd, const char *from, int to_fd, const char *to);
int __wrap_renameat(int from_fd, const char *from, int to_fd, const char *to);
int __real_clock_gettime(clockid_t clock, struct timespec *time);
int __wrap_clock_gettime(clockid_t clock, struct timespec *time);

/* A record that fails leaves its first half behind. */
ssize_t __wrap_pwrite64(int fd, const void *bytes, size_t size, off_t at)
{
    if (!is_session_file(fd) || !strikes())
        return __real_pwrite64(fd, bytes, size, at);
    if (at > 0)
        (void)__real_pwrite64(fd, bytes, size / 2, at);
    errno = disk_fault.number;
    return -1;
}

/* No test cuts the power, so syncs would only cost time. */
int __wrap_fdatasync(int fd)
{
    (void)fd;
    return 0;
}

int __wrap_fsync(int fd)
{
    return (is_session_file(fd) || (is_in_session_file && fd == server.directory_fd)) && strikes() ? -1 : 0;
}

int __wrap_renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    return strcmp(to, SESSION_FILE_NAME) == 0 && strikes() ? -1 : __real_renameat(from_fd, from, to_fd, to);
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *time)
{
    int status = __real_clock_gettime(clock, time);
    if (clock == CLOCK_MONOTONIC && is_in_session_file)
        time->tv_sec += (time_t)(skipped_ms / 1000);
    return status;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

void server_skip_ms(uint64_t ms)
{
    skipped_ms += ms;
}

uint64_t session_file_bytes(void)
{
    struct stat file;
    assert_int_equal(fstatat(server.directory_fd, SESSION_FILE_NAME, &file, 0), 0);
    return (uint64_t)file.st_size;
}

/* ---- the process ---- */

static void open_log(void)
{
    struct walrus_options options;
    walrus_options_defaults(&options);
    options.data_dir = directory;
    options.backend = WALRUS_BACKEND_FD;
    options.io_uring_disabled = true;
    options.segment_bytes = 1 << 20;
    OK(service_open_local(&options, &server.service, &server.error));
}

void server_kill(void)
{
    session_file_close(server.session_file);
    server.session_file = NULL;
    OK(service_close(server.service, &server.error));
    open_log();
}

void server_kill_before_result(void)
{
    uint8_t header[RECORD_HEADER_BYTES];
    off_t last = 0;
    server_kill();
    int fd = openat(server.directory_fd, SESSION_FILE_NAME, O_RDWR | O_CLOEXEC);
    for (off_t at = 0; pread(fd, header, sizeof header, at) > 0; at += (off_t)(sizeof header + wire_load64(header)))
        last = at;
    assert_int_equal(ftruncate(fd, last), 0);
    close(fd);
}

void server_start(void)
{
    is_in_session_file = true;
    OK(session_file_open(server.service, server.directory_fd, &server.session_file, &server.error));
    is_in_session_file = false;
}

void server_return(void)
{
    server_start();
    OK(server_attach(SESSION_RESUME));
}

int server_set_up(void **state)
{
    const char *temporary = access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp";
    (void)state;
    (void)snprintf(directory, sizeof directory, "%s/walrus-sessions-XXXXXX", temporary);
    assert_non_null(mkdtemp(directory));
    server = (struct single_server){.directory_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    disk_fault = (struct disk_fault){0};
    open_log();
    OK(service_undo_configure(server.service, &(struct walrus_undo_settings){86400000, 1 << 30}, &server.error));
    service_topic_close(local_open("a"));
    service_topic_close(local_open("b"));
    server_start();
    OK(server_attach(SESSION_CREATE));
    return 0;
}

static int remove_file(const char *path, const struct stat *file, int kind, struct FTW *place)
{
    (void)file, (void)kind, (void)place;
    return remove(path);
}

int server_tear_down(void **state)
{
    (void)state;
    session_file_close(server.session_file);
    OK(service_close(server.service, &server.error));
    buffer_free(&server.reply);
    close(server.directory_fd);
    return nftw(directory, remove_file, 8, FTW_DEPTH | FTW_PHYS);
}

/* ---- the client ---- */

enum walrus_code server_command(struct session_command command)
{
    is_in_session_file = true;
    enum walrus_code code = session_file_command(server.session_file, &command, &server.error);
    is_in_session_file = false;
    return code;
}

enum walrus_code server_attach(enum session_verb verb)
{
    server.token += SESSION_COUNT_MASK + 1;
    server.change_count = 0;
    return server_command((struct session_command){verb, SESSION, server.token, "client"});
}

enum walrus_code server_change(uint64_t serial, const char *topic, struct mutation change)
{
    enum walrus_code code = WALRUS_OK;
    change.topic = topic != NULL ? local_open(topic) : NULL;
    change.session = server.token | server.change_count++;
    change.serial = serial;
    change.result.error = &server.error;
    is_in_session_file = true;
    OK(session_file_change(server.session_file, &change, &server.error));
    is_in_session_file = false;
    if (topic != NULL)
        service_topic_close(change.topic);

    buffer_clear(&server.reply);
    if (sessions_recall(session_file_sessions(server.session_file), server.token, serial, &code, &server.reply) !=
        RECALL_KEPT)
        return WALRUS_E_INVALID;
    return code;
}

enum walrus_code server_append(uint64_t serial, const char *topic)
{
    const struct walrus_slice entry = {&serial, sizeof serial};
    return server_change(serial, topic, (struct mutation){MUTATION_APPEND, .slices = &entry, .count = 1});
}

/* ---- a local program ---- */

struct service_topic *local_open(const char *topic)
{
    const struct walrus_topic_settings settings = {.attributes.mode = 0666, .retention.mode = WALRUS_RETAIN_ALL};
    struct service_topic *opened = NULL;
    OK(service_topic_open(server.service, topic, WALRUS_CREATE, &settings, &opened, &server.error));
    return opened;
}

void local_append(const char *topic, uint64_t number)
{
    struct service_topic *opened = local_open(topic);
    OK(service_append(opened, &number, sizeof number, 0, NULL, &server.error));
    service_topic_close(opened);
}

unsigned local_count(const char *topic, uint64_t number)
{
    struct service_topic *opened = local_open(topic);
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    unsigned count = 0;
    do {
        OK(service_read_entries(opened, &position, &(struct walrus_read_limits){.max_bytes = 1 << 16}, &entries,
                                &server.error));
        for (size_t i = 0; i < entries.count; i++)
            count += memcmp(entries.items[i].data, &number, sizeof number) == 0;
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    service_topic_close(opened);
    return count;
}
