/* test_lost_files.c - an open log notices what others do to its files, and never takes its own work for that. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include <walrus/walrus_inspect.h>

#include "io/io.h"

struct rig {
    char top[PATH_MAX];
    struct walrus_log *log;
    struct walrus_topic *topic;
};

static struct walrus_error error;
static _Atomic int statx_errno;

/* Takes the place of the C library's. */
int statx(int dirfd, const char *restrict path, int flags, unsigned mask, struct statx *restrict buf)
{
    errno = statx_errno;
    return errno != 0 ? -1 : (int)syscall(SYS_statx, dirfd, path, flags, mask, buf);
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *walk)
{
    (void)st, (void)kind, (void)walk;
    return remove(path);
}

static int enter_directory(void **state)
{
    static struct rig rig;
    const char *temporary = getenv("TMPDIR");
    rig = (struct rig){0};
    (void)snprintf(rig.top, sizeof rig.top, "%s/walrus-test.XXXXXX", temporary != NULL ? temporary : "/tmp");
    *state = &rig;
    return mkdtemp(rig.top) != NULL ? chdir(rig.top) : -1;
}

static void close_log(struct rig *rig)
{
    walrus_topic_close(rig->topic);
    (void)walrus_close(rig->log, NULL);
    rig->topic = NULL;
    rig->log = NULL;
}

static int leave_directory(void **state)
{
    struct rig *rig = *state;
    statx_errno = 0;
    close_log(rig);
    return chdir("/") == 0 ? nftw(rig->top, remove_one, 8, FTW_DEPTH | FTW_PHYS) : -1;
}

static enum walrus_code append(const struct rig *rig)
{
    return walrus_append(rig->topic, "entry", 5, 0, NULL, &error);
}

static void open_log(struct rig *rig, const char *directory, enum walrus_backend backend, enum walrus_access access)
{
    struct walrus_options options;
    walrus_options_defaults(&options);
    options.data_dir = directory;
    options.backend = backend;
    options.access = access;
    assert_int_equal(walrus_open(&options, &rig->log, &error), WALRUS_OK);
    assert_int_equal(walrus_topic_open(rig->log, "t", WALRUS_CREATE, NULL, &rig->topic, &error), WALRUS_OK);
    assert_int_equal(append(rig), WALRUS_OK);
    assert_int_equal(walrus_log_check_files(rig->log, &error), WALRUS_OK);
}

static void expect_loss(const struct rig *rig, const char *words)
{
    assert_int_equal(walrus_log_check_files(rig->log, &error), WALRUS_E_REFUSED);
    assert_non_null(strstr(error.message, words));
    assert_int_equal(append(rig), WALRUS_E_REFUSED);
    assert_non_null(strstr(error.message, "deleted, replaced or moved"));
    assert_int_not_equal(walrus_sync(rig->log, &error), WALRUS_OK);
}

static void create(const char *path)
{
    assert_int_equal(close(open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)), 0);
}

static int is_of_log(const struct dirent *item)
{
    return item->d_name[0] != '.' && strcmp(item->d_name, IO_LOCK_NAME) != 0 && strcmp(item->d_name, "mark") != 0;
}

static void lose_each_file(struct rig *rig, enum walrus_backend backend, enum walrus_access access)
{
    struct dirent **names = NULL;
    char path[PATH_MAX];
    open_log(rig, "data", backend, WALRUS_READ_WRITE);
    close_log(rig);
    int count = scandir("data", &names, is_of_log, alphasort);
    assert_true(count >= 2);
    for (int i = 0; i < count; i++) {
        open_log(rig, "data", backend, access);
        (void)snprintf(path, sizeof path, "data/%s", names[i]->d_name);
        assert_int_equal(rename(path, "aside"), 0);
        expect_loss(rig, names[i]->d_name);
        create(path);
        expect_loss(rig, names[i]->d_name);
        assert_int_equal(rename("aside", path), 0);
        expect_loss(rig, "files");
        close_log(rig);
        free(names[i]);
    }
    free((void *)names);
}

static void each_file_is_missed_until_the_next_open(void **state)
{
    lose_each_file(*state, WALRUS_BACKEND_FD, WALRUS_READ_WRITE);
    lose_each_file(*state, WALRUS_BACKEND_MMAP, WALRUS_READ_WRITE);
    lose_each_file(*state, WALRUS_BACKEND_FD, WALRUS_READ_UNTIL_CHANGED);
}

static void a_directory_is_lost_only_to_a_copy(void **state)
{
    struct rig *rig = *state;
    open_log(rig, "data", WALRUS_BACKEND_FD, WALRUS_READ_WRITE);
    assert_int_equal(unlink("data/" IO_LOCK_NAME), 0);
    assert_int_equal(rename("data", "renamed"), 0);
    assert_int_equal(walrus_log_check_files(rig->log, &error), WALRUS_OK);
    assert_int_equal(symlink("renamed", "data"), 0);
    assert_int_equal(walrus_log_check_files(rig->log, &error), WALRUS_OK);
    assert_int_equal(unlink("data"), 0);
    assert_int_equal(mkdir("data", 0700), 0);
    assert_int_equal(walrus_log_check_files(rig->log, &error), WALRUS_OK);
    assert_int_equal(append(rig), WALRUS_OK);
    struct rig next = {0};
    open_log(&next, "data", WALRUS_BACKEND_FD, WALRUS_READ_WRITE);
    close_log(&next);
    assert_int_equal(walrus_log_check_files(rig->log, &error), WALRUS_OK);
    assert_int_equal(append(rig), WALRUS_OK);
    assert_int_equal(unlink("data/catalog"), 0);
    assert_int_equal(link("renamed/catalog", "data/catalog"), 0);
    assert_int_equal(chdir("/"), 0);
    expect_loss(rig, "a copy");
}

/* An NFS server answers with ESTALE while it does not export the directory. */
static void a_lookup_that_fails_is_no_loss(void **state)
{
    struct rig *rig = *state;
    const int failures[] = {ESTALE, EIO, EACCES, ENOMEM};
    open_log(rig, "data", WALRUS_BACKEND_FD, WALRUS_READ_WRITE);
    for (size_t i = 0; i < sizeof failures / sizeof failures[0]; i++) {
        statx_errno = failures[i];
        assert_int_equal(walrus_log_check_files(rig->log, &error), WALRUS_OK);
    }
    statx_errno = ENOENT;
    expect_loss(rig, "was deleted");
}

static void the_backend_follows_its_own_changes(void **state)
{
    struct io *io = NULL;
    struct io_file *files[3];
    char lost[NAME_MAX + 1];
    (void)state;
    assert_int_equal(io_fd_open("data", NULL, true, false, &io), 0);
    assert_int_equal(io->ops->open(io, "old", IO_CREATE, &files[0]), 0);
    assert_int_equal(io->ops->open(io, "new", IO_CREATE, &files[1]), 0);
    assert_int_equal(io->ops->open(io, "removed", IO_CREATE, &files[2]), 0);
    assert_int_equal(io->ops->rename(io, "new", "old"), 0);
    assert_int_equal(io->ops->unlink(io, "removed"), 0);
    assert_false(io->ops->find_lost(io, lost, sizeof lost));
    assert_int_equal(unlink("data/old"), 0);
    assert_true(io->ops->find_lost(io, lost, sizeof lost));
    assert_string_equal(lost, "old");
    for (size_t i = 0; i < 3; i++)
        files[i]->ops->close(files[i]);
    assert_false(io->ops->find_lost(io, lost, sizeof lost));
    io->ops->destroy(io);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_file_is_missed_until_the_next_open, enter_directory, leave_directory),
        cmocka_unit_test_setup_teardown(a_directory_is_lost_only_to_a_copy, enter_directory, leave_directory),
        cmocka_unit_test_setup_teardown(a_lookup_that_fails_is_no_loss, enter_directory, leave_directory),
        cmocka_unit_test_setup_teardown(the_backend_follows_its_own_changes, enter_directory, leave_directory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
