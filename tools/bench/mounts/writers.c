#include "tools/bench/mounts/writers.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/base/clock.h"

struct writer {
    pthread_t thread;
    char path[PATH_MAX];
    uint64_t count;
    int status; /* errno */
    pthread_barrier_t *start;
    atomic_bool *end;
};

static void *write_lines(void *argument)
{
    struct writer *writer = argument;
    char line[64];
    int fd = open(writer->path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
    memset(line, 'x', sizeof(line));
    line[sizeof(line) - 1] = '\n';
    writer->status = fd < 0 ? errno : 0;
    pthread_barrier_wait(writer->start);
    while (writer->status == 0 && !atomic_load_explicit(writer->end, memory_order_relaxed)) {
        if (write(fd, line, sizeof(line)) != (ssize_t)sizeof(line))
            writer->status = errno;
        writer->count++;
    }
    if (fd >= 0)
        close(fd);
    return NULL;
}

int writers_run(const struct cli *cli, const char *dir, const struct mount_side *side, uint64_t duration_ns,
                struct work_done *done)
{
    struct writer *writers = calloc(side->threads, sizeof(*writers));
    pthread_barrier_t barrier;
    atomic_bool end = false;
    int status = 0;
    unsigned started = 0;
    if (writers == NULL)
        return cli_error(cli, CLI_UNAVAILABLE, "out of memory");
    pthread_barrier_init(&barrier, NULL, side->threads + 1);
    for (; started < side->threads; started++) {
        struct writer *writer = &writers[started];
        writer->start = &barrier;
        writer->end = &end;
        snprintf(writer->path, sizeof(writer->path), "%s/t%u", dir, side->one_file ? 0 : started);
        if (pthread_create(&writer->thread, NULL, write_lines, writer) != 0)
            exit(cli_error(cli, CLI_UNAVAILABLE, "cannot start a thread"));
    }
    pthread_barrier_wait(&barrier);
    uint64_t begun_ns = monotonic_ns();
    usleep((useconds_t)(duration_ns / 1000));
    atomic_store(&end, true);
    for (unsigned i = 0; i < started; i++) {
        pthread_join(writers[i].thread, NULL);
        done->count += writers[i].count;
        status = status != 0 ? status : writers[i].status;
    }
    done->elapsed_ns += monotonic_ns() - begun_ns;
    pthread_barrier_destroy(&barrier);
    free(writers);
    return status == 0 ? CLI_OK : cli_error(cli, CLI_IO, "cannot write into %s: %s", dir, strerror(status));
}
