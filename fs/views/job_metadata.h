/*
 * job_metadata.h - after a worker has written `metadata` to .work, a line of JSON comes before each of its jobs.
 *
 * The line becomes part of the entry in the file's memory. So reading in pieces, a restart and a revival have no second
 * case, and a library that reads ahead cannot separate the line from its job. The file is locked in both calls.
 */
#ifndef WALRUSFS_JOB_METADATA_H
#define WALRUSFS_JOB_METADATA_H

#include <stdbool.h>

#include <walrus/walrus.h>

struct open_file;
struct request;

/* True if the write is that word. *status is then its result, 0 or an errno. */
bool job_metadata_take_word(struct request *request, struct open_file *file, int *status);

/* Puts the line before the job that the file has just taken. May wait. After a failure the job is given back. */
enum walrus_code job_metadata_prepend(struct open_file *file, struct walrus_entries *job, struct walrus_error *error);

#endif
