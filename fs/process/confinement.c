#include "fs/process/confinement.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/landlock.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef LANDLOCK_ACCESS_FS_TRUNCATE
#define LANDLOCK_ACCESS_FS_TRUNCATE (1ULL << 14)
#endif
#ifndef LANDLOCK_ACCESS_FS_REFER
#define LANDLOCK_ACCESS_FS_REFER (1ULL << 13)
#endif
#define FIRST_VERSION_WITH_REFER 2
#define FIRST_VERSION_WITH_TRUNCATE 3

/* Moving to another directory is refused by every ruleset that does not allow for it. */
#define WRITING                                                                                                        \
    (LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_REMOVE_DIR | LANDLOCK_ACCESS_FS_REMOVE_FILE |                  \
     LANDLOCK_ACCESS_FS_MAKE_DIR | LANDLOCK_ACCESS_FS_MAKE_REG | LANDLOCK_ACCESS_FS_MAKE_SOCK)
/* The log needs none of these. */
#define NOWHERE                                                                                                        \
    (LANDLOCK_ACCESS_FS_EXECUTE | LANDLOCK_ACCESS_FS_MAKE_CHAR | LANDLOCK_ACCESS_FS_MAKE_BLOCK |                       \
     LANDLOCK_ACCESS_FS_MAKE_FIFO | LANDLOCK_ACCESS_FS_MAKE_SYM)

static int allow(int ruleset, const char *path, uint64_t access)
{
    int fd = open(path, O_PATH | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    struct landlock_path_beneath_attr rule = {.allowed_access = access, .parent_fd = fd};
    int status = syscall(SYS_landlock_add_rule, ruleset, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) == 0 ? 0 : errno;
    close(fd);
    return status;
}

int confine_writes_to(const char *directory, bool moves_files)
{
    long version = syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);
    if (version < 0) {
        return errno;
    }
    uint64_t truncating = version >= FIRST_VERSION_WITH_TRUNCATE ? LANDLOCK_ACCESS_FS_TRUNCATE : 0;
    uint64_t moving = moves_files && version >= FIRST_VERSION_WITH_REFER ? LANDLOCK_ACCESS_FS_REFER : 0;
    struct landlock_ruleset_attr attributes = {.handled_access_fs = WRITING | NOWHERE | truncating | moving};
    int ruleset = (int)syscall(SYS_landlock_create_ruleset, &attributes, sizeof attributes, 0);
    if (ruleset < 0) {
        return errno;
    }
    int status = directory != NULL ? allow(ruleset, directory, WRITING | truncating | moving) : 0;
    if (status == 0) {
        /* For what is to go nowhere, once the daemon has left its terminal; without it that stays as it is. */
        (void)allow(ruleset, "/dev/null", LANDLOCK_ACCESS_FS_WRITE_FILE | truncating);
        status = syscall(SYS_landlock_restrict_self, ruleset, 0) == 0 ? 0 : errno;
    }
    close(ruleset);
    return status;
}
