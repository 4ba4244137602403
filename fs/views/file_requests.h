/* file_requests.h - the files through which the `walrus` command of any user sends requests. */
#ifndef WALRUSFS_FILE_REQUESTS_H
#define WALRUSFS_FILE_REQUESTS_H

#include "fs/state/open_file.h"
#include "service/mounted/request_file.h"

extern const struct file_kind file_kind_requests;

/* The handler of REQUEST_FILE_IOCTL on such a file. request->data must be a whole struct request_frame. */
bool file_requests_ioctl(struct request *request, bool may_wait);

/* Likewise for REQUEST_FILE_DAEMON_IOCTL. */
bool file_requests_ask_daemon(struct request *request, bool may_wait);

#endif
