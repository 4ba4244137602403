/*
 * crowd.c - crowd COUNT FILE...: starts COUNT threads and gives them the FILEs in turn. Each reads once, must get one
 * line, and prints it. The line "started" says that all threads are about to read.
 *
 * This is in C because thousands of Python threads compete for the interpreter's lock, and a stall there looks like one
 * in the daemon.
 */
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#define STACK_BYTES ((size_t)256 << 10)

struct reader {
    pthread_t thread;
    int file;
};

static sem_t started;

static void print(const char *text, size_t length)
{
    if (write(STDOUT_FILENO, text, length) != (ssize_t)length) {
        err(EX_IOERR, "cannot print");
    }
}

static void *read_once(void *argument)
{
    const struct reader *reader = argument;
    char entry[100];
    sem_post(&started);
    ssize_t length = read(reader->file, entry, sizeof entry);
    if (length < 0) {
        err(EX_IOERR, "cannot read");
    }
    if (length == 0 || memchr(entry, '\n', (size_t)length) != entry + length - 1) {
        errx(EX_DATAERR, "a read got '%.*s' instead of one line", (int)length, entry);
    }
    print(entry, (size_t)length);
    return NULL;
}

static void start(struct reader *reader, const char *path, const pthread_attr_t *attributes)
{
    reader->file = open(path, O_RDONLY | O_CLOEXEC);
    if (reader->file < 0) {
        err(EX_NOINPUT, "cannot open %s", path);
    }
    int status = pthread_create(&reader->thread, attributes, read_once, reader);
    if (status != 0) {
        errx(EX_OSERR, "cannot start a thread: %s", strerror(status));
    }
}

int main(int argc, char **argv)
{
    int count = argc > 2 ? (int)strtol(argv[1], NULL, 10) : 0;
    if (count <= 0) {
        errx(EX_USAGE, "usage: crowd COUNT FILE...");
    }
    struct reader *readers = calloc((size_t)count, sizeof *readers);
    pthread_attr_t attributes;
    if (readers == NULL || sem_init(&started, 0, 0) != 0 || pthread_attr_init(&attributes) != 0 ||
        pthread_attr_setstacksize(&attributes, STACK_BYTES) != 0) {
        errx(EX_OSERR, "cannot prepare the threads");
    }
    for (int i = 0; i < count; i++) {
        start(&readers[i], argv[2 + i % (argc - 2)], &attributes);
    }
    for (int i = 0; i < count; i++) {
        sem_wait(&started);
    }
    print("started\n", strlen("started\n"));
    for (int i = 0; i < count; i++) {
        pthread_join(readers[i].thread, NULL);
    }
    free(readers);
    return 0;
}
