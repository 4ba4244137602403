#include "io/freed_space.h"

#include <linux/btrfs.h>
#include <sys/ioctl.h>

#include "io/io_fd.h"

/* Only a real directory copies on write. Unlike syncfs(2), a commit does not write out the data of other programs. */
void freed_space_await(struct io *directory)
{
    __u64 transaction = 0;
    if (!directory->copies_on_write)
        return;
    int fd = ((struct io_fd *)directory)->directory_fd;
    if (ioctl(fd, BTRFS_IOC_START_SYNC, &transaction) == 0)
        (void)ioctl(fd, BTRFS_IOC_WAIT_SYNC, &transaction);
}
