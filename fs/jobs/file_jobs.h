/* file_jobs.h - what a revival needs from .jobs. */
#ifndef WALRUS_FS_FILE_JOBS_H
#define WALRUS_FS_FILE_JOBS_H

struct open_file;

/* A write has failed, so the next one must not complete the unfinished line. */
void file_jobs_lose_line(struct open_file *file);

#endif
