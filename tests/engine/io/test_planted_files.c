/* test_planted_files.c - who opens a log: not through what somebody planted, and not while another one has it. */
#include "temp_log.h"

#include <dirent.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <walrus/walrus_inspect.h>
#include <walrus/walrus_repair.h>

#include "io/io.h"
#include "io/io_fd.h"

/* ---- what somebody planted ---- */

#define STRANGER 12345

/* A hard link is refused only if the directory's owner does not own the file, and only root can arrange that. */
static bool can_plant(int how)
{
    return how != 1 || geteuid() == 0;
}

static void plant(const struct temp_log *temp, const char *name, int how)
{
    char path[600], aside[600];
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    file_path(temp, name, path);
    snprintf(aside, sizeof(aside), "%s/aside", temp->dir);
    switch (how) {
    case 0:
        assert_int_equal(symlink(aside, path), 0);
        return;
    case 1:
        assert_int_equal(link(aside, path), 0);
        assert_int_equal(chown(temp->options.data_dir, STRANGER, STRANGER), 0);
        return;
    case 2:
        assert_int_equal(mkdir(path, 0700), 0);
        return;
    case 3:
        assert_int_equal(mkfifo(path, 0600), 0);
        return;
    case 4:
        assert_int_equal(symlink("/nonexistent/walrus", path), 0);
        return;
    default: {
        int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
        assert_true(strlen(path) < sizeof(address.sun_path));
        memcpy(address.sun_path, path, strlen(path) + 1);
        assert_int_equal(bind(fd, (const struct sockaddr *)&address, sizeof(address)), 0);
        close(fd);
    }
    }
}

#define PLANTS 6

static void make_aside(const struct temp_log *temp, const void *bytes, size_t size)
{
    char path[600];
    snprintf(path, sizeof(path), "%s/aside", temp->dir);
    unlink(path);
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    assert_int_equal(write(fd, bytes, size), size);
    close(fd);
}

static void assert_aside(const struct temp_log *temp, const void *bytes, size_t size)
{
    char path[600];
    uint8_t *now = malloc(size + 1);
    snprintf(path, sizeof(path), "%s/aside", temp->dir);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    assert_int_equal(read(fd, now, size + 1), size);
    assert_memory_equal(now, bytes, size);
    close(fd);
    free(now);
}

static void planted_files_are_not_opened(void **state)
{
    struct temp_log *temp = *state;
    static const unsigned flags[] = {0, IO_READ_ONLY, IO_CREATE};
    struct io *io = NULL;
    assert_int_equal(io_fd_open(temp->options.data_dir, NULL, true, false, &io), 0);
    make_aside(temp, "untouched", 9);
    for (int how = 0; how < PLANTS; how++) {
        char name[] = {'p', (char)('0' + how), '\0'};
        if (!can_plant(how))
            continue;
        plant(temp, name, how);
        for (size_t i = 0; i < 3; i++) {
            struct io_file *file = NULL;
            int rc = io->ops->open(io, name, flags[i], &file);
            assert_true(rc < 0);
            assert_null(file);
            if (how == 0 && i < 2)
                assert_int_equal(rc, -ELOOP);
            if (how == 1 && i < 2)
                assert_int_equal(rc, -EMLINK);
            if (how == 2 && i < 2)
                assert_int_equal(rc, -EISDIR);
            if ((how == 3 || how == 5) && i < 2)
                assert_int_equal(rc, -EMEDIUMTYPE);
            if (i == 2)
                assert_int_equal(rc, -EEXIST);
        }
    }
    struct io_file *file = NULL;
    assert_int_equal(io->ops->open(io, "missing", 0, &file), -ENOENT);
    assert_true(io->ops->open(io, "../aside", 0, &file) < 0);
    assert_aside(temp, "untouched", 9);
    io->ops->destroy(io);
}

static void planted_log_files_stop_the_open(void **state)
{
    struct temp_log *temp = *state;
    static const char *const names[] = {"catalog", "cursors", "segment-0000000000000001", "segment-0000000000000002",
                                        "lock"};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 5);
    struct walrus_cursor *cursor = NULL;
    OK(walrus_cursor_open(topic, NULL, NULL, &cursor, &failure));
    OK(walrus_cursor_set(cursor, 3, &failure));
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
    struct image image;
    image_take(temp, &image);
    for (size_t i = 0; i < 5; i++) {
        for (int how = 0; how < PLANTS; how++) {
            char path[600];
            if (!can_plant(how))
                continue;
            /* The content would be right: only the way to it is not. */
            size_t size = 6;
            const void *bytes = "hello\n";
            for (size_t j = 0; j < image.count; j++) {
                if (strcmp(image.names[j], names[i]) == 0) {
                    bytes = image.bytes[j];
                    size = image.sizes[j];
                }
            }
            temp_dir_remove(temp->options.data_dir);
            image_put(temp, &image);
            make_aside(temp, bytes, size);
            file_path(temp, names[i], path);
            unlink(path);
            plant(temp, names[i], how);
            temp->log = NULL;
            if (walrus_open(&temp->options, &temp->log, &failure) == WALRUS_OK)
                fail_msg("%s, planted %d, was opened", names[i], how);
            assert_null(temp->log);
            assert_int_not_equal(failure.code, WALRUS_OK);
            assert_aside(temp, bytes, size);
        }
    }
    /* A leftover that nobody follows: it is removed as a name. */
    temp_dir_remove(temp->options.data_dir);
    image_put(temp, &image);
    make_aside(temp, "hello\n", 6);
    plant(temp, "catalog.new", 0);
    temp_log_open(temp);
    topic = line_topic(temp, "t");
    assert_keyed(topic, 0, 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
    assert_aside(temp, "hello\n", 6);
    image_free(&image);
}

static void assert_named(const char *name, int how)
{
    if (!strstr(failure.message, name) || !(strstr(failure.message, "move it") || strstr(failure.message, "a copy")))
        fail_msg("%s, planted %d: %s", name, how, failure.message);
}

/* A link, a directory, a FIFO or a socket: who opens, checks or repairs is told what is wrong with which file. */
static void what_is_no_file_is_named(void **state)
{
    struct temp_log *temp = *state;
    static const char *const names[] = {"catalog", "cursors", "segment-0000000000000001", "lock"};
    static const int kinds[] = {0, 1, 2, 3, 5};
    const size_t kind_count = sizeof(kinds) / sizeof(kinds[0]);
    char path[600];
    for (size_t i = 0; i < 4 * kind_count; i++) {
        const char *name = names[i / kind_count];
        int kind = kinds[i % kind_count];
        struct walrus_repair_summary repaired;
        struct walrus_inspect_summary seen;
        if (!can_plant(kind))
            continue;
        OK(walrus_open(&temp->options, &temp->log, &failure));
        struct walrus_topic *topic = line_topic(temp, "t");
        struct walrus_cursor *cursor = NULL;
        append_keyed(topic, 10, 5);
        OK(walrus_cursor_open(topic, NULL, NULL, &cursor, &failure));
        OK(walrus_cursor_set(cursor, 3, &failure));
        OK(walrus_cursor_close(cursor, &failure));
        walrus_topic_close(topic);
        temp_log_close(temp);
        file_path(temp, name, path);
        assert_int_equal(unlink(path), 0);
        make_aside(temp, "hello\n", 6);
        plant(temp, name, kind);
        assert_int_not_equal(walrus_open(&temp->options, &temp->log, &failure), WALRUS_OK);
        assert_named(name, kind);
        assert_int_not_equal(walrus_inspect(temp->options.data_dir, NULL, 0, NULL, NULL, &seen, &failure), WALRUS_OK);
        assert_named(name, kind);
        assert_int_not_equal(walrus_repair(temp->options.data_dir, NULL, 0, NULL, NULL, &repaired, &failure),
                             WALRUS_OK);
        assert_named(name, kind);
        temp_dir_remove(temp->options.data_dir);
    }
    /* Whatever else stands there an open removes. */
    temp_log_open(temp);
    temp_log_close(temp);
    plant(temp, "acknowledged", 2);
    FAILS(WALRUS_E_IO, walrus_open(&temp->options, &temp->log, &failure));
    FAILS(WALRUS_E_IO, walrus_inspect(temp->options.data_dir, NULL, 0, NULL, NULL, NULL, &failure));
    assert_named("acknowledged", 2);
}

/* ---- a copy made of hard links ---- */

static nlink_t links_of(const struct temp_log *temp, const char *name)
{
    char path[600];
    struct stat st;
    file_path(temp, name, path);
    assert_int_equal(stat(path, &st), 0);
    return st.st_nlink;
}

static void link_all(const struct temp_log *temp, const char *name, char copy[600])
{
    snprintf(copy, 600, "%s/%s", temp->dir, name);
    assert_int_equal(mkdir(copy, 0700), 0);
    int copy_fd = open(copy, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *directory = opendir(temp->options.data_dir);
    for (const struct dirent *entry; (entry = readdir(directory));) {
        if (entry->d_type != DT_DIR)
            assert_int_equal(linkat(dirfd(directory), entry->d_name, copy_fd, entry->d_name, 0), 0);
    }
    closedir(directory);
    close(copy_fd);
}

static void append_lines(struct temp_log *temp, uint64_t count)
{
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, count);
    walrus_topic_close(topic);
}

static void assert_lines(struct temp_log *temp, uint64_t count)
{
    struct walrus_topic_info info;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(walrus_topic_info(topic, &info, &failure));
    assert_int_equal(info.next_sequence, count);
    assert_keyed(topic, 0, count);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void logs_that_share_their_files_go_their_own_ways(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_options options = temp->options;
    char closed[600], opened[600];
    temp_log_open(temp);
    append_lines(temp, 5);
    temp_log_close(temp);
    link_all(temp, "closed", closed);
    temp->options.access = WALRUS_READ_ONLY;
    assert_lines(temp, 5);
    assert_int_equal(links_of(temp, "segment-0000000000000001"), 2); /* a reader copies nothing */
    temp->options = options;
    temp_log_open(temp);
    append_lines(temp, 3);
    link_all(temp, "opened", opened);
    append_lines(temp, 2);
    temp_log_close(temp);
    temp->options.data_dir = opened;
    temp_log_open(temp);
    append_lines(temp, 7);
    temp_log_close(temp);
    temp->options.data_dir = closed;
    assert_lines(temp, 5);
    temp->options = options;
    assert_lines(temp, 10);
}

/* ---- who may write to the directory ---- */

static unsigned mode_of(const char *path)
{
    struct stat st;
    assert_int_equal(stat(path, &st), 0);
    return st.st_mode & 07777;
}

static void an_empty_directory_is_closed_to_writes_of_others(void **state)
{
    struct temp_log *temp = *state;
    const char *dir = temp->options.data_dir;
    static const unsigned modes[][2] = {{0775, 0755}, {0777, 0755}, {0770, 0750}, {0755, 0755}};
    for (size_t i = 0; i < 4; i++) {
        assert_int_equal(mkdir(dir, 0700), 0);
        assert_int_equal(chmod(dir, modes[i][0]), 0);
        temp->options.create = false; /* nothing is made, and nothing changed */
        assert_int_not_equal(walrus_open(&temp->options, &temp->log, &failure), WALRUS_OK);
        assert_int_equal(mode_of(dir), modes[i][0]);
        temp->options.create = true;
        OK(walrus_open(&temp->options, &temp->log, &failure));
        temp_log_close(temp);
        assert_int_equal(mode_of(dir), modes[i][1]);
        temp_dir_remove(dir);
    }
}

static void a_directory_that_everybody_may_write_to_is_refused(void **state)
{
    struct temp_log *temp = *state;
    const char *dir = temp->options.data_dir;
    char file[600];
    struct walrus_repair_summary summary;
    OK(walrus_open(&temp->options, &temp->log, &failure));
    temp_log_close(temp);
    assert_int_equal(chmod(dir, 0777), 0);
    FAILS(WALRUS_E_PERMISSION, walrus_open(&temp->options, &temp->log, &failure));
    assert_non_null(strstr(failure.message, "0777"));
    assert_non_null(strstr(failure.message, "chmod go-w '"));
    assert_non_null(strstr(failure.message, dir));
    FAILS(WALRUS_E_PERMISSION, walrus_repair(dir, NULL, 0, NULL, NULL, &summary, &failure));
    /* Who asks for what this library does not know does not want a repair. */
    FAILS(WALRUS_E_INVALID, walrus_repair(dir, NULL, WALRUS_REPAIR_DRY_RUN | 1u << 1, NULL, NULL, &summary, &failure));
    FAILS(WALRUS_E_INVALID, walrus_inspect(dir, NULL, 1u << 30, NULL, NULL, NULL, &failure));
    OK(walrus_repair(dir, NULL, WALRUS_REPAIR_DRY_RUN, NULL, NULL, &summary, &failure));
    assert_int_equal(mode_of(dir), 0777);
    /* Who may only read, and a group that was given the directory, are its owner's matter. */
    static const unsigned modes[] = {0755, 0775, 02770};
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(chmod(dir, modes[i]), 0);
        OK(walrus_open(&temp->options, &temp->log, &failure));
        temp_log_close(temp);
        assert_int_equal(mode_of(dir), modes[i]);
    }
    /* As /tmp: it stays as it is, also while it is empty, and `chmod` is no advice. */
    temp_dir_remove(dir);
    assert_int_equal(mkdir(dir, 0700), 0);
    assert_int_equal(chmod(dir, 01777), 0);
    FAILS(WALRUS_E_PERMISSION, walrus_open(&temp->options, &temp->log, &failure));
    assert_null(strstr(failure.message, "chmod"));
    assert_int_equal(mode_of(dir), 01777);
    file_path(temp, "lock", file);
    assert_int_equal(access(file, F_OK), -1);
    /* A directory in it is one of its own. */
    temp->options.instance_key = "own";
    OK(walrus_open(&temp->options, &temp->log, &failure));
    temp_log_close(temp);
    /* One with files of others in it is not closed behind them. */
    temp->options.instance_key = NULL;
    assert_int_equal(chmod(dir, 0777), 0);
    FAILS(WALRUS_E_PERMISSION, walrus_open(&temp->options, &temp->log, &failure));
    assert_int_equal(mode_of(dir), 0777);
}

/* ---- the lock ---- */

static void a_second_opener_is_told_who_holds_the_log(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_log *second = NULL;
    char holder[64];
    temp->options.lock_wait_ms = 30;
    temp_log_open(temp);
    snprintf(holder, sizeof(holder), "process %ld", (long)getpid());
    FAILS(WALRUS_E_BUSY, walrus_open(&temp->options, &second, &failure));
    assert_non_null(strstr(failure.message, holder));
    assert_int_equal(failure.system_errno, EBUSY);
    assert_null(second);
    /* Another process, which got neither the memory nor the descriptors of this one's log. */
    fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        REQUIRE(walrus_open(&temp->options, &second, &failure) == WALRUS_E_BUSY);
        REQUIRE(strstr(failure.message, holder) && strstr(failure.message, "test_planted"));
        _exit(0);
    }
    int status = 0;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    /* Other logs are not concerned. */
    struct walrus_options other = temp->options;
    other.instance_key = "other";
    OK(walrus_open(&other, &second, &failure));
    OK(walrus_close(second, &failure));
    temp_log_close(temp);
    temp_log_open(temp);
    temp_log_close(temp);
}

static void a_held_lock_is_waited_for(void **state)
{
    struct temp_log *temp = *state;
    int ready[2], may_end[2], status = 0;
    char byte;
    assert_int_equal(pipe(ready), 0);
    assert_int_equal(pipe(may_end), 0);
    fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        REQUIRE(walrus_open(&temp->options, &temp->log, &failure) == WALRUS_OK);
        REQUIRE(write(ready[1], "x", 1) == 1);
        close(may_end[1]);
        REQUIRE(read(may_end[0], &byte, 1) == 0);
        usleep(150000); /* the parent begins to wait */
        _exit(0);
    }
    assert_int_equal(read(ready[0], &byte, 1), 1);
    temp->options.lock_wait_ms = 0;
    FAILS(WALRUS_E_BUSY, walrus_open(&temp->options, &temp->log, &failure));
    close(may_end[0]);
    close(may_end[1]);
    temp->options.lock_wait_ms = WAIT_LIMIT_MS;
    temp_log_open(temp);
    temp_log_close(temp);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    close(ready[0]);
    close(ready[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(planted_files_are_not_opened),
        LOG_TEST(planted_log_files_stop_the_open),
        LOG_TEST(what_is_no_file_is_named),
        LOG_TEST(logs_that_share_their_files_go_their_own_ways),
        LOG_TEST(an_empty_directory_is_closed_to_writes_of_others),
        LOG_TEST(a_directory_that_everybody_may_write_to_is_refused),
        LOG_TEST(a_second_opener_is_told_who_holds_the_log),
        LOG_TEST(a_held_lock_is_waited_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
