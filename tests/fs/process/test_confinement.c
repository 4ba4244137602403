/* test_confinement.c - what a process may still do to files when it may write to one directory only. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/process/confinement.h"
#include "in_child.h"

static int try_open(const char *path, int flags)
{
    int fd = open(path, flags | O_CLOEXEC, 0600);
    int status = errno_of(fd);
    if (fd >= 0) {
        close(fd);
    }
    return status;
}

/* All that is done to files: each succeeds, or each is refused. In the directory `name`, which has the file `old`. */
static void try_all(const char *name, int wanted)
{
    REQUIRE(chdir(name) == 0);
    REQUIRE(try_open("old", O_RDONLY) == 0);
    REQUIRE(try_open("old", O_WRONLY) == wanted);
    REQUIRE(try_open("old", O_RDONLY | O_TRUNC) == wanted);
    REQUIRE(try_open("new", O_WRONLY | O_CREAT) == wanted);
    REQUIRE(errno_of(mkdir("directory", 0700)) == wanted);
    REQUIRE(errno_of(rename("old", "moved")) == wanted);
    REQUIRE(errno_of(unlink(wanted == 0 ? "moved" : "old")) == wanted);
    REQUIRE(chdir("..") == 0);
}

static void *on_a_thread(void *context)
{
    (void)context;
    try_all("elsewhere", EACCES);
    try_all("data", 0);
    REQUIRE(errno_of(symlink("/etc/passwd", "data/link")) == EACCES);
    REQUIRE(errno_of(mkfifo("data/pipe", 0600)) == EACCES);
    REQUIRE(errno_of(rename("data/new", "elsewhere/new")) != 0);
    char *const arguments[] = {"/bin/true", NULL};
    REQUIRE(errno_of(execve(arguments[0], arguments, arguments + 1)) == EACCES);
    REQUIRE(try_open("/dev/null", O_RDWR) == 0);
    return NULL;
}

static void be_confined(const char *base)
{
    pthread_t thread;
    REQUIRE(chdir(base) == 0);
    for (const char *const *name = (const char *const[]){"before", "elsewhere", "data", NULL}; *name != NULL; name++) {
        char path[64];
        snprintf(path, sizeof path, "%s/old", *name);
        REQUIRE(mkdir(*name, 0700) == 0 && try_open(path, O_WRONLY | O_CREAT) == 0);
    }
    try_all("before", 0);
    REQUIRE(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    int status = confine_writes_to("data", false);
    if (status == ENOSYS || status == EOPNOTSUPP) {
        _exit(77);
    }
    REQUIRE(status == 0);
    REQUIRE(pthread_create(&thread, NULL, on_a_thread, NULL) == 0);
    REQUIRE(pthread_join(thread, NULL) == 0);
    _exit(0);
}

static void files_elsewhere_stay_as_they_are(void **state)
{
    (void)state;
    int status = 0;
    char base[] = "/tmp/test_confinement.XXXXXX";
    char removal[64];
    assert_non_null(mkdtemp(base));
    fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        be_confined(base);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    snprintf(removal, sizeof removal, "rm -rf %s", base);
    assert_int_equal(system(removal), 0);
    if (WIFEXITED(status) && WEXITSTATUS(status) == 77) {
        print_message("the kernel has no Landlock\n");
        skip();
    }
    assert_int_equal(status, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(files_elsewhere_stay_as_they_are)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
