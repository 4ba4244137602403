#include "tests/cluster/scripted_pool.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <uv.h>

#define JOBS_MAX 16
#define EXPORTED __attribute__((visibility("default")))

void (*pool_pause)(void);

static uv_work_t *jobs[JOBS_MAX];
static unsigned job_count;
static bool is_in_job;

unsigned pool_jobs(void)
{
    return job_count;
}

/* A job has no work_cb once it has begun, and no loop while it works. */
void pool_advance(unsigned job)
{
    uv_work_t *work = jobs[job];
    uv_work_cb run = work->work_cb;
    uv_loop_t *loop = work->loop;
    if (run != NULL) {
        work->work_cb = NULL;
        work->loop = NULL;
        is_in_job = true;
        run(work);
        is_in_job = false;
        work->loop = loop;
    } else if (loop != NULL) {
        memmove((void *)&jobs[job], (void *)&jobs[job + 1], (--job_count - job) * sizeof(uv_work_t *));
        work->after_work_cb(work, 0);
    }
}

static void pause_job(void)
{
    if (!is_in_job || pool_pause == NULL)
        return;
    is_in_job = false;
    pool_pause();
    is_in_job = true;
}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name,performance-no-int-to-ptr) */
EXPORTED int uv_queue_work(uv_loop_t *loop, uv_work_t *work, uv_work_cb run, uv_after_work_cb ended)
{
    /* libuv's queue would break if a request came again before its end. */
    for (unsigned i = 0; i < job_count; i++) {
        if (jobs[i] == work)
            abort();
    }
    if (job_count == JOBS_MAX)
        abort();
    work->loop = loop;
    work->work_cb = run;
    work->after_work_cb = ended;
    jobs[job_count++] = work;
    return 0;
}

/* Without writes that never wait, libraft makes each write a job. */
static long submit(const struct iocb *request, struct io_event *event)
{
    if ((request->aio_rw_flags & RWF_NOWAIT) != 0) {
        errno = EOPNOTSUPP;
        return -1;
    }
    (void)fcntl((int)request->aio_fildes, F_SETFL, 0); /* O_DIRECT would wait for the disk */
    event->res = pwritev((int)request->aio_fildes, (const struct iovec *)(uintptr_t)request->aio_buf,
                         (int)request->aio_nbytes, request->aio_offset);
    return 1;
}

EXPORTED __attribute__((no_sanitize_address)) long syscall(long number, ...)
{
    static struct io_event event;
    long words[6];
    va_list arguments;
    va_start(arguments, number);
    for (size_t i = 0; i < 6; i++)
        words[i] = va_arg(arguments, long);
    va_end(arguments);
    switch (number) {
    case SYS_io_setup:
        *(aio_context_t *)words[1] = 1;
        return 0;
    case SYS_io_destroy:
        return 0;
    case SYS_io_submit:
        return submit(*(struct iocb **)words[2], &event);
    case SYS_io_getevents:
        *(struct io_event *)words[3] = event;
        return 1;
    default:
        break;
    }
    long (*usual)(long, ...) = NULL;
    *(void **)&usual = dlsym(RTLD_NEXT, "syscall");
    return usual(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}

EXPORTED int fsync(int fd)
{
    (void)fd;
    pause_job();
    return 0;
}

EXPORTED int fdatasync(int fd)
{
    return fsync(fd);
}

EXPORTED int unlink(const char *path)
{
    pause_job();
    return unlinkat(AT_FDCWD, path, 0);
}

EXPORTED int rename(const char *from, const char *to)
{
    pause_job();
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

EXPORTED int linkat(int from_fd, const char *from, int to_fd, const char *to, int flags)
{
    pause_job();
    return (int)syscall(SYS_linkat, from_fd, from, to_fd, to, flags);
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name,performance-no-int-to-ptr) */
