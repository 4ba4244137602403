#include "tools/worker/job_processes.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <utlist.h>

#include "service/base/invariant.h"
#include "service/base/signals.h"
#include "service/host/proc.h"

#define KILL_POLL_MS 5

struct job_process {
    struct job_process *next;
    pid_t pid;
    pid_t parent;
    pid_t session;
    unsigned long long start; /* tells this process from a later one with its pid */
    bool running;
};

static bool read_process(pid_t pid, struct job_process *process)
{
    char stat[PROC_STAT_BYTES];

    if (!proc_read(pid, "stat", stat, sizeof(stat)))
        return false;
    uint64_t state = proc_field_in(stat, PROC_STATE, 0);
    *process =
        (struct job_process){.pid = pid,
                             .parent = (pid_t)proc_field_in(stat, PROC_PARENT, 0),
                             .session = (pid_t)proc_field_in(stat, PROC_SESSION, 0),
                             .start = proc_field_in(stat, PROC_START_TICKS, 0),
                             .running = (state != 'Z' && state != 'X') || proc_field_in(stat, PROC_THREADS, 0) > 1};
    return true;
}

static bool has_mark(pid_t pid, const char *mark)
{
    char text[sizeof(JOB_MARK_VARIABLE) + sizeof(struct job_identity)];
    char *variable = NULL;
    size_t capacity = 0;
    bool found = false;

    FILE *environment = proc_fopen(pid, "environ");
    if (environment == NULL)
        return false;
    snprintf(text, sizeof(text), JOB_MARK_VARIABLE "=%s", mark);
    while (!found && getdelim(&variable, &capacity, '\0', environment) > 0)
        found = strcmp(variable, text) == 0;
    free(variable);
    fclose(environment);
    return found;
}

static bool is_known(const struct job_processes *processes, pid_t pid)
{
    const struct job_process *process;

    LL_SEARCH_SCALAR(processes->known, process, pid, pid);
    return process != NULL;
}

static bool has_leaders_id(const struct job_processes *processes, const struct job_process *process)
{
    return process->pid == processes->leader ||
           (processes->identity.own_session && process->session == processes->leader);
}

static bool belongs(const struct job_processes *processes, const struct job_process *process)
{
    return (!processes->leader_is_gone && has_leaders_id(processes, process)) || is_known(processes, process->parent) ||
           is_known(processes, process->session) || has_mark(process->pid, processes->identity.mark);
}

/* The kernel gives the leader's pid to no other process while the leader or its session exists. */
static void note_if_leader_is_gone(struct job_processes *processes)
{
    struct job_process leader;

    for (const struct job_process *process = processes->known; process != NULL; process = process->next) {
        if (has_leaders_id(processes, process))
            return;
    }
    processes->leader_is_gone |= !read_process(processes->leader, &leader);
}

static void forget_exited(struct job_processes *processes)
{
    struct job_process **at = &processes->known;

    while (*at != NULL) {
        struct job_process *process = *at;
        struct job_process now;

        if (read_process(process->pid, &now) && now.running && now.start == process->start) {
            at = &process->next;
        } else {
            *at = process->next;
            free(process);
        }
    }
}

/* Returns whether it found a new process. */
static bool find_more(struct job_processes *processes, DIR *proc, unsigned long long not_before)
{
    const struct dirent *name;
    bool found = false;

    rewinddir(proc);
    while ((name = readdir(proc)) != NULL) {
        pid_t pid = (pid_t)strtol(name->d_name, NULL, 10);
        struct job_process process;

        if (pid <= 0 || pid == getpid() || is_known(processes, pid) || !read_process(pid, &process) ||
            !process.running || process.start < not_before || !belongs(processes, &process))
            continue;
        struct job_process *copy = malloc(sizeof(*copy));
        if (copy != NULL) {
            *copy = process;
            LL_APPEND(processes->known, copy);
            found = true;
        }
    }
    return found;
}

/* Without /proc, only the leader and its process group can be reached, and a zombie looks like a running process. */
static size_t signal_blindly(const struct job_processes *processes, int signal_number)
{
    bool reached =
        (processes->identity.own_session ? signal_group : signal_process)(processes->leader, signal_number) == 0;
    return reached && signal_number != SIGKILL;
}

size_t job_processes_signal(struct job_processes *processes, int signal_number)
{
    struct job_process self;
    size_t count = 0;
    char link[16] = "";

    /* As an id of a session, 0 would match many unrelated processes. */
    INVARIANT(processes->leader > 0);
    /* The /proc of another PID namespace would name other processes. */
    if (readlink("/proc/self", link, sizeof(link) - 1) < 0 || strtol(link, NULL, 10) != getpid() ||
        !read_process(getpid(), &self))
        return signal_blindly(processes, signal_number);
    DIR *proc = opendir("/proc");
    if (proc == NULL)
        return signal_blindly(processes, signal_number);
    forget_exited(processes);
    /* A child can be listed before its parent once pids have wrapped. A job that forks must not keep us here. */
    if (find_more(processes, proc, self.start))
        (void)find_more(processes, proc, self.start);
    closedir(proc);
    note_if_leader_is_gone(processes);
    /* Oldest first: a shell must not see its child die and start the next command. */
    for (const struct job_process *process = processes->known; process != NULL; process = process->next)
        count += signal_process(process->pid, signal_number) == 0;
    return count;
}

void job_processes_kill(struct job_processes *processes)
{
    while (job_processes_signal(processes, SIGKILL) > 0)
        poll(NULL, 0, KILL_POLL_MS);
}

void job_processes_free(struct job_processes *processes)
{
    while (processes->known != NULL) {
        struct job_process *process = processes->known;

        processes->known = process->next;
        free(process);
    }
}

void job_processes_become_helper(const char *name)
{
    sigset_t all;

    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    setsid();
    prctl(PR_SET_NAME, name);
    if (syscall(SYS_close_range, 3, ~0U, 0) != 0) {
        for (long fd = sysconf(_SC_OPEN_MAX); fd-- > 3;)
            close((int)fd);
    }
}
