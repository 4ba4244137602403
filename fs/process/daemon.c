#include "fs/process/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "service/base/say.h"
#include "service/base/signals.h"


#define UNWATCH_SIGNAL SIGRTMIN

/* The write end of the pipe to the waiting parent, or -1. */
static int ready_fd = -1;

static volatile sig_atomic_t awaited_child;

static void stop_child(int signal_number)
{
    signal_process(awaited_child, SIGTERM);
    raise(signal_number);
}

static void pass_stop_on(pid_t child)
{
    static const int numbers[] = {SIGHUP, SIGINT, SIGTERM};
    const struct sigaction stop = {.sa_handler = stop_child, .sa_flags = (int)SA_RESETHAND};
    awaited_child = child;
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        struct sigaction present;
        if (sigaction(numbers[i], NULL, &present) == 0 && present.sa_handler != SIG_IGN) {
            sigaction(numbers[i], &stop, NULL);
        }
    }
}

static void wait_for_child(pid_t child, int fd)
{
    char byte;
    ssize_t got;
    do {
        got = read(fd, &byte, 1);
    } while (got < 0 && errno == EINTR);
    if (got == 1) {
        _exit(0);
    }
    int status = 0;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    if (WIFEXITED(status)) {
        /* Ending well before it was ready: somebody unmounted at once. */
        _exit(WEXITSTATUS(status));
    }
    report("the daemon was killed by signal %d while it was starting", WIFSIGNALED(status) ? WTERMSIG(status) : 0);
    _exit(EX_SOFTWARE);
}

int daemon_start(bool foreground, bool passes_stop_on)
{
    int ends[2];
    signal(SIGCHLD, SIG_DFL); /* where our caller ignores it, no child has an exit code */
    if (foreground) {
        return 0;
    }
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return errno;
    }
    pid_t child = fork();
    if (child < 0) {
        int status = errno;
        close(ends[0]);
        close(ends[1]);
        return status;
    }
    if (child > 0) {
        close(ends[1]);
        if (passes_stop_on) {
            pass_stop_on(child);
        }
        wait_for_child(child, ends[0]);
    }
    close(ends[0]);
    ready_fd = ends[1];
    setsid();
    return 0;
}

void daemon_leave_terminal(void)
{
    say_to_syslog();
    if (chdir("/") != 0) {
        report("cannot leave the current directory: %s", strerror(errno));
    }
    int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (null_fd >= 0) {
        dup2(null_fd, STDIN_FILENO);
        dup2(null_fd, STDOUT_FILENO);
        dup2(null_fd, STDERR_FILENO);
        if (null_fd > STDERR_FILENO) {
            close(null_fd);
        }
    }
}

void daemon_ready(void)
{
    if (ready_fd < 0) {
        return;
    }
    daemon_leave_terminal();
    char byte = 0;
    ssize_t written;
    do {
        written = write(ready_fd, &byte, 1);
    } while (written < 0 && errno == EINTR);
    close(ready_fd);
    ready_fd = -1;
}

static void watched_signals(sigset_t *set)
{
    sigemptyset(set);
    sigaddset(set, SIGHUP);
    sigaddset(set, SIGINT);
    sigaddset(set, SIGTERM);
    sigaddset(set, UNWATCH_SIGNAL);
}

void signals_block(void)
{
    sigset_t set;
    watched_signals(&set);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    signal(SIGPIPE, SIG_IGN);
    /* A file size limit is an error of a write, not the end of the daemon. */
    signal(SIGXFSZ, SIG_IGN);
}

static void *watch_main(void *argument)
{
    struct signal_watch *watch = argument;
    sigset_t set;
    const struct timespec tick = {.tv_sec = 2};
    watched_signals(&set);
    while (!atomic_load(&watch->ended)) {
        int signal_number = sigtimedwait(&set, NULL, watch->on_tick != NULL ? &tick : NULL);
        if (signal_number < 0) {
            if (watch->on_tick != NULL) {
                watch->on_tick(watch->context);
            }
        } else if (signal_number == SIGHUP && watch->on_hangup != NULL) {
            watch->on_hangup(watch->context);
        } else if (signal_number != UNWATCH_SIGNAL) {
            watch->on_stop(watch->context);
        }
    }
    return NULL;
}

int signals_watch(struct signal_watch *watch, void (*on_stop)(void *context), void (*on_hangup)(void *context),
                  void (*on_tick)(void *context), void *context)
{
    watch->on_stop = on_stop;
    watch->on_hangup = on_hangup;
    watch->on_tick = on_tick;
    watch->context = context;
    atomic_store(&watch->ended, false);
    return pthread_create(&watch->thread, NULL, watch_main, watch);
}

void signals_unwatch(struct signal_watch *watch)
{
    atomic_store(&watch->ended, true);
    pthread_kill(watch->thread, UNWATCH_SIGNAL);
    pthread_join(watch->thread, NULL);
}
