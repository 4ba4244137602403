/* The loops that use the files in `place`, which is a mount or a plain directory. */
#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "tools/bench/loops/loop.h"

static constexpr char EMIT[] = "emit results\t";
static constexpr char ACK[] = "ack\n";

struct file {
    int fd;
    char text[];
};

static struct file *open_file(struct thread *thread, const char *directory, int flags, size_t text_bytes)
{
    struct file *file = allocate(sizeof(*file) + text_bytes);
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/%st%u", thread->plan->place, directory, thread->topic);
    file->fd = open(path, flags | O_CLOEXEC, 0644);
    if (file->fd < 0)
        err(EX_IOERR, "cannot open %s", path);
    thread->state = file;
    return file;
}

static void close_file(struct thread *thread)
{
    struct file *file = thread->state;

    if (close(file->fd) != 0)
        err(EX_IOERR, "cannot close a file");
    free(file);
}

static void put(const struct file *file, const char *text, size_t bytes)
{
    if (write(file->fd, text, bytes) != (ssize_t)bytes)
        err(EX_IOERR, "cannot write");
}

static void enter_writer(struct thread *thread)
{
    const struct plan *plan = thread->plan;
    const int durably = plan_syncs_each(plan) ? O_DSYNC : 0;

    (void)open_file(thread, "", O_WRONLY | O_APPEND | O_CREAT | durably, plan->batch * plan->max_bytes);
}

/* One write() with a batch of lines. */
static uint64_t append(struct thread *thread)
{
    struct file *file = thread->state;
    char *end = file->text;

    for (uint64_t i = 0; i < thread->plan->batch; i++) {
        end = mempcpy(end, payload, plan_next_bytes(thread->plan, &thread->seed) - 1);
        *end++ = '\n';
    }
    put(file, file->text, (size_t)(end - file->text));
    return thread->plan->batch;
}

static void enter_worker(struct thread *thread)
{
    const struct plan *plan = thread->plan;

    if (thread->is_producer) {
        enter_writer(thread);
        return;
    }
    struct file *file = open_file(thread, ".work/", O_RDWR, sizeof(EMIT) + plan->batch * JOB_BYTES + sizeof(ACK));
    memcpy(file->text, EMIT, strlen(EMIT));
    if (dprintf(file->fd, "%sbatch %" PRIu64 "\n", plan->acks_on_read ? "ack-on-read\n" : "", plan->batch) < 0)
        err(EX_IOERR, "cannot set the worker's options");
}

/* The job is read into its place between EMIT and ACK, so that one write has the result and the reply. */
static uint64_t take_and_acknowledge(struct thread *thread)
{
    const struct plan *plan = thread->plan;
    struct file *file = thread->state;
    char *job = file->text + strlen(EMIT);
    const ssize_t length = read(file->fd, job, plan->batch * JOB_BYTES + 1);

    if (length < 0)
        err(EX_IOERR, "cannot take a job");
    if (length == 0 || (size_t)length % JOB_BYTES != 0)
        errx(EX_DATAERR, "a read gave %zd bytes, which are no whole jobs", length);
    const char *reply = plan->has_results ? file->text : job + length;
    const char *end = stpcpy(job + length, plan->acks_on_read ? "" : ACK);
    if (end > reply)
        put(file, reply, (size_t)(end - reply));
    return (size_t)length / JOB_BYTES;
}

static void acknowledge_last(struct thread *thread)
{
    if (thread->plan->acks_on_read)
        put(thread->state, ACK, strlen(ACK));
}

static void add_job(struct thread *thread)
{
    (void)append(thread);
}

const struct loop file_append = {.name = "file-append", .enter = enter_writer, .step = append, .leave = close_file};
const struct loop mount_jobs = {.name = "mount-jobs",
                                .enter = enter_worker,
                                .step = take_and_acknowledge,
                                .add = add_job,
                                .last_step = acknowledge_last,
                                .leave = close_file};
