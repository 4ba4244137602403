/*
 * scripted_pool.h - in place of libuv's thread pool and the kernel's asynchronous writes, so that the test decides the
 * order of libraft's file operations. Everything runs on the test's thread. The files are real, but are never synced.
 */
#ifndef WALRUS_TESTS_SCRIPTED_POOL_H
#define WALRUS_TESTS_SCRIPTED_POOL_H

/* If set, a job calls this before it renames, links, removes or syncs a file. It may advance the other jobs. */
extern void (*pool_pause)(void);

/* The jobs whose end libraft has not seen. */
unsigned pool_jobs(void);

/* Does the work of a job, or tells libraft of its end if the work is done. The oldest job is 0. */
void pool_advance(unsigned job);

#endif
