/* status_files.h - the files of the status page, which are part of the daemon. */
#ifndef WALRUSFS_STATUS_FILES_H
#define WALRUSFS_STATUS_FILES_H

/* Each ends with a NUL. */
extern const unsigned char status_html[];
extern const unsigned char status_css[];
extern const unsigned char status_js[];

#endif
