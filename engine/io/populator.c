#include "io/populator.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>

#include "base/bytes.h"
#include "base/clock.h"

#ifndef MADV_POPULATE_WRITE
#define MADV_POPULATE_WRITE 23
#endif

/* Nearer pages are left to the writer. It would reach them before they are ready, and wait instead of sharing the work.
 */
#define LEAD_BYTES (2 * POPULATOR_STEP_BYTES)

/* The kernel drops only clean pages. The first attempt starts writing the dirty ones, and later attempts drop them. */
#define DROP_ATTEMPTS 4u

static uint64_t step_start(uint64_t offset)
{
    return offset - offset % POPULATOR_STEP_BYTES;
}

static void unlist_locked(struct populator *populator, struct populated_file *file)
{
    struct populated_file **link = &populator->files;

    if (!file->listed)
        return;
    while (*link != file)
        link = &(*link)->next;
    *link = file->next;
    file->listed = false;
}

/* At the end, so that files take turns. */
static void list_locked(struct populator *populator, struct populated_file *file)
{
    struct populated_file **link = &populator->files;

    unlist_locked(populator, file);
    while (*link != NULL)
        link = &(*link)->next;
    *link = file;
    file->next = NULL;
    file->listed = true;
}

void populator_advise(uint8_t *view, uint64_t bytes)
{
    (void)madvise(view, bytes, MADV_RANDOM);
    (void)madvise(view, bytes, MADV_NOHUGEPAGE);
}

static uint64_t *step_slot(struct populated_file *file, uint64_t offset)
{
    return &file->steps[offset / POPULATOR_STEP_BYTES % POPULATOR_STEPS_KEPT];
}

/* Finds the next step to populate. */
static bool next_step(const struct populated_file *file, uint64_t *offset)
{
    *offset =
        max_u64(file->end, round_up(max_u64(file->writer + LEAD_BYTES, file->reserved_from), POPULATOR_STEP_BYTES));
    uint64_t limit = min_u64(min_u64(file->reserved_end, file->view_bytes), file->writer + POPULATOR_AHEAD_BYTES);
    return file->fast && *offset + POPULATOR_STEP_BYTES <= limit;
}

static void begin_work(struct populator *populator, struct populated_file *file, uint64_t from, uint64_t end)
{
    populator->busy_from = from;
    populator->busy_end = end;
    populator->busy = file;
    pthread_mutex_unlock(&populator->worker.lock);
}

static void end_work(struct populator *populator)
{
    pthread_mutex_lock(&populator->worker.lock);
    populator->busy = NULL;
    pthread_cond_broadcast(&populator->step_done);
}

static void populate_locked(struct populator *populator, struct populated_file *file, uint64_t offset)
{
    uint8_t *pages = file->view + offset;

    file->end = offset + POPULATOR_STEP_BYTES;
    *step_slot(file, offset) = file->end;
    list_locked(populator, file);
    begin_work(populator, file, offset, file->end);
    /* Without huge pages, reading ahead is what gives large folios. Single pages cost five times as much. */
    if (madvise(pages, POPULATOR_STEP_BYTES, MADV_HUGEPAGE) != 0)
        (void)madvise(pages, POPULATOR_STEP_BYTES, MADV_SEQUENTIAL);
    int error = madvise(pages, POPULATOR_STEP_BYTES, MADV_POPULATE_WRITE) == 0 ? 0 : errno;
    /* Neighbours with different advice are separate mappings, and a process may have only so many. */
    populator_advise(pages, POPULATOR_STEP_BYTES);
    end_work(populator);
    populator->unsupported = error == EINVAL;
    if (error != 0)
        file->period_bytes = 0;
    file->fast = file->fast && error == 0;
}

/* Includes the step that the writer is in: as a huge page, it would make each later sync write all of it. */
static void drop_unused_locked(struct populator *populator, struct populated_file *file)
{
    uint64_t from = step_start(file->writer - 1);
    uint64_t end = file->end;
    uint8_t *view = file->view;

    memset(file->steps, 0, sizeof(file->steps));
    if (--file->drops_left == 0 || end <= from) {
        file->end = 0;
        unlist_locked(populator, file);
    }
    if (end <= from)
        return;
    begin_work(populator, file, from, end);
    (void)madvise(view + from, end - from, MADV_DONTNEED);
    (void)posix_fadvise(file->fd, (off_t)from, (off_t)(end - from), POSIX_FADV_DONTNEED);
    end_work(populator);
}

/* Does one piece of work and returns 0, or returns when to look again. */
static uint64_t work_locked(struct populator *populator)
{
    uint64_t now_ns = clock_monotonic_ns();
    uint64_t wake_ns = UINT64_MAX;
    uint64_t offset;

    for (struct populated_file *file = populator->files; file != NULL; file = file->next) {
        if (now_ns >= file->period_ns + POPULATOR_PERIOD_NS) {
            file->fast = file->fast && file->period_bytes >= POPULATOR_FAST_BYTES;
            file->period_ns = now_ns;
            file->period_bytes = 0;
            if (!file->fast) {
                drop_unused_locked(populator, file);
                return 0;
            }
        }
        if (next_step(file, &offset)) {
            populate_locked(populator, file, offset);
            return 0;
        }
        wake_ns = min_u64(wake_ns, file->period_ns + POPULATOR_PERIOD_NS);
    }
    return wake_ns;
}

static void *run(void *argument)
{
    struct populator *populator = argument;

    pthread_mutex_lock(&populator->worker.lock);
    while (!populator->worker.ending) {
        uint64_t wake_ns = work_locked(populator);

        if (wake_ns != 0)
            worker_thread_sleep_locked(&populator->worker, wake_ns);
    }
    pthread_mutex_unlock(&populator->worker.lock);
    return NULL;
}

/* While a file is listed, the thread ends its periods. */
static void count_locked(struct populator *populator, struct populated_file *file, uint64_t length)
{
    if (!file->listed) {
        uint64_t now_ns = clock_monotonic_ns();

        if (now_ns >= file->period_ns + POPULATOR_PERIOD_NS) {
            file->period_ns = now_ns;
            file->period_bytes = 0;
        }
    }
    file->period_bytes += length;
    if (file->fast || file->period_bytes < POPULATOR_FAST_BYTES || populator->unsupported ||
        !worker_thread_ready_locked(&populator->worker, run, populator))
        return;
    file->fast = true;
    file->drops_left = DROP_ATTEMPTS;
    file->end = 0;
    list_locked(populator, file);
    pthread_cond_signal(&populator->worker.wake);
}

bool populator_expect(struct populator *populator, struct populated_file *file, uint8_t *view, uint64_t view_bytes,
                      uint64_t offset, uint64_t length)
{
    uint64_t next;

    pthread_mutex_lock(&populator->worker.lock);
    if (view_bytes > file->view_bytes) {
        file->view = view;
        file->view_bytes = view_bytes;
    }
    file->writer = max_u64(file->writer, offset + length);
    count_locked(populator, file, length);
    bool populated = *step_slot(file, offset) == step_start(offset + length - 1) + POPULATOR_STEP_BYTES;
    bool has_work = next_step(file, &next);
    pthread_mutex_unlock(&populator->worker.lock);
    if (has_work)
        pthread_cond_signal(&populator->worker.wake);
    return populated;
}

void populator_note_reserved(struct populator *populator, struct populated_file *file, uint64_t offset, uint64_t length)
{
    pthread_mutex_lock(&populator->worker.lock);
    if (offset != file->reserved_end)
        file->reserved_from = offset;
    file->reserved_end = offset + length;
    pthread_mutex_unlock(&populator->worker.lock);
}

void populator_note_freed(struct populator *populator, struct populated_file *file, uint64_t offset, uint64_t length)
{
    uint64_t end = length < UINT64_MAX - offset ? offset + length : UINT64_MAX;

    pthread_mutex_lock(&populator->worker.lock);
    if (offset < file->reserved_end && end > file->reserved_from)
        file->reserved_from = min_u64(end, file->reserved_end);
    /* The thread starts no new step in the range, but it may be in the middle of one. */
    while (populator->busy == file && offset < populator->busy_end && end > populator->busy_from)
        pthread_cond_wait(&populator->step_done, &populator->worker.lock);
    pthread_mutex_unlock(&populator->worker.lock);
}

void populator_remove(struct populator *populator, struct populated_file *file)
{
    pthread_mutex_lock(&populator->worker.lock);
    unlist_locked(populator, file);
    while (populator->busy == file)
        pthread_cond_wait(&populator->step_done, &populator->worker.lock);
    pthread_mutex_unlock(&populator->worker.lock);
}

void populator_init(struct populator *populator)
{
    *populator = (struct populator){0};
    worker_thread_init(&populator->worker, "walrus-populate");
    pthread_cond_init(&populator->step_done, NULL);
}

void populator_fini(struct populator *populator)
{
    worker_thread_end(&populator->worker);
    worker_thread_fini(&populator->worker);
    pthread_cond_destroy(&populator->step_done);
}
