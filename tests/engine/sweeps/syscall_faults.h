/*
 * syscall_faults.h - the system calls of the engine on real files, and the completions of its io_uring, counted, and
 * made to fail. The linker sends the engine's calls here (--wrap). What is synced is not: nobody cuts the power.
 */
#ifndef WALRUS_TESTS_SYSCALL_FAULTS_H
#define WALRUS_TESTS_SYSCALL_FAULTS_H

#include <stdbool.h>
#include <stdint.h>

enum syscall_faults_of {
    FAULTS_OF_CALLS,       /* any system call */
    FAULTS_OF_TRANSFERS,   /* reads and writes that come back short */
    FAULTS_OF_DESCRIPTORS, /* calls that make one */
    FAULTS_OF_ROOM,        /* calls that a full disk may refuse: they write, reserve, sync or make a name */
    FAULTS_OF_COMPLETIONS, /* of an io_uring: `error` is the result, negated; 0: half of it */
    FAULTS_OF_SUBMISSIONS  /* to one: nothing is taken */
};

/* Counts from 0, and has the nth one from now (1: the next; 0: none) fail with `error`, with `for_good` all later ones
 * too. For FAULTS_OF_TRANSFERS `error` has no meaning. */
void syscall_faults_arm(enum syscall_faults_of what, uint64_t nth, int error, bool for_good);

/* How many there were of what was armed. */
uint64_t syscall_faults_disarm(void);

bool syscall_faults_hit(void);

/* A sync was among what failed. */
bool syscall_faults_hit_sync(void);

/* Names of the calls that have failed so far, each once, with a space behind; and how many. */
unsigned syscall_faults_names(char *text, unsigned size);

#endif
