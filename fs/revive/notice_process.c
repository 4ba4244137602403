#include "fs/revive/notice_process.h"

#include <errno.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/process/device_hook.h"

/* It runs in the daemon's memory, so it must take no lock. A port or socket that stayed open would stop a successor. */
static _Noreturn void write_and_exit(int device_fd, const struct iovec *parts, int part_count)
{
    if (dup2(device_fd, STDIN_FILENO) < 0)
        _exit(errno);
    closefrom(STDIN_FILENO + 1);
    _exit(syscall(SYS_writev, STDIN_FILENO, parts, part_count) < 0 ? errno : 0);
}

ssize_t notice_process_write(int device_fd, const struct iovec *parts, int part_count)
{
    /* NOLINTBEGIN(clang-analyzer-*.Vfork,clang-analyzer-*.vfork): fork(2) would copy the daemon's page tables. */
    pid_t child = vfork();
    if (child == 0)
        write_and_exit(device_fd, parts, part_count);
    /* NOLINTEND(clang-analyzer-*.Vfork,clang-analyzer-*.vfork) */
    if (child < 0)
        return device_writev(device_fd, parts, part_count);
    int status = 0;
    if (TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) < 0)
        return -1;
    if (status != 0) {
        errno = WIFEXITED(status) ? WEXITSTATUS(status) : EINTR;
        return -1;
    }
    size_t length = 0;
    for (int i = 0; i < part_count; i++)
        length += parts[i].iov_len;
    return (ssize_t)length;
}
