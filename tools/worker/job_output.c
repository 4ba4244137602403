#include "tools/worker/job_output.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <unistd.h>

#define READ_BYTES ((size_t)64 << 10)
#define WIDE_BYTES ((size_t)1 << 20)      /* the kernel's default limit */
#define KEPT_BYTES_MAX ((size_t)16 << 20) /* of memory, from one job to the next */
#define SPARE_BYTES_MAX ((size_t)1 << 20) /* of that, beyond what the last job has needed */

int job_output_open(struct job_output *output, bool collects)
{
    int ends[2];

    if (output->bytes.capacity > MIN(SPARE_BYTES_MAX + 2 * output->bytes.length, KEPT_BYTES_MAX))
        buffer_free(&output->bytes);
    buffer_clear(&output->bytes);
    *output = (struct job_output){.job_fd = -1, .fd = -1, .bytes = output->bytes};
    if (!collects)
        return 0;
    if (pipe2(ends, O_CLOEXEC) != 0)
        return errno;
    output->fd = ends[0];
    output->job_fd = ends[1];
    return fcntl(output->fd, F_SETFL, O_NONBLOCK) == 0 ? 0 : errno;
}

static void close_end(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

void job_output_hand_over(struct job_output *output)
{
    close_end(&output->job_fd);
}

void job_output_read(struct job_output *output)
{
    const size_t size = output->is_wide ? WIDE_BYTES : READ_BYTES;
    char dropped[READ_BYTES];
    void *room = output->lost_errno == 0 ? buffer_reserve(&output->bytes, size) : NULL;
    ssize_t count = room != NULL ? read(output->fd, room, size) : read(output->fd, dropped, sizeof(dropped));

    if (count > 0 && output->bytes.length < READ_BYTES && output->bytes.length + (size_t)count >= READ_BYTES)
        output->is_wide = fcntl(output->fd, F_SETPIPE_SZ, (int)WIDE_BYTES) >= 0;
    output->rests = output->is_wide && count > 0 && (size_t)count < WIDE_BYTES / 2;
    if (count < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (count != 0 && output->lost_errno == 0 && (count < 0 || room == NULL))
        output->lost_errno = count < 0 ? errno : ENOMEM;
    if (count <= 0)
        close_end(&output->fd);
    else if (room != NULL && (output->bytes.length += (size_t)count) > JOB_OUTPUT_BYTES_MAX)
        output->lost_errno = EFBIG;
}

void job_output_close(struct job_output *output)
{
    close_end(&output->job_fd);
    close_end(&output->fd);
}
