/*
 * job_processes.h - finds and signals all processes of a job, through /proc.
 *
 * A process belongs to the job if it is the leader, is in the leader's own session, has the job's mark in its
 * environment, or is a child of a process that belongs to it. Once found, it stays known even if its parent exits.
 */
#ifndef WALRUS_TOOLS_JOB_PROCESSES_H
#define WALRUS_TOOLS_JOB_PROCESSES_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#define JOB_MARK_VARIABLE "WALRUS_JOB_ID"

struct job_identity {
    char mark[48];    /* the value of JOB_MARK_VARIABLE, unique to this job */
    bool own_session; /* the leader starts a session */
};

struct job_process;

/* Set `identity` and `leader`, and zero the rest. Release it with job_processes_free(). */
struct job_processes {
    struct job_identity identity;
    pid_t leader;        /* the job's first process */
    bool leader_is_gone; /* and its session too, so its pid may name another process by now */
    struct job_process *known;
};

/*
 * Sends `signal_number` (0: none) once to each running process of the job. Returns how many there are. Zombies and
 * processes that the caller may not signal do not count.
 */
size_t job_processes_signal(struct job_processes *processes, int signal_number);

/* Sends SIGKILL until no process of the job runs. */
void job_processes_kill(struct job_processes *processes);

void job_processes_free(struct job_processes *processes);

/*
 * For a forked process that serves a job and may outlive the worker. What kills the worker's process group, or all
 * processes of its name, spares it afterwards. It keeps only the descriptors 0 to 2.
 */
void job_processes_become_helper(const char *name);

#endif
