/*
 * refusal.h - explains in .walrus/errors why the mount refuses a request, and what to do instead. A refusal is the
 * caller's mistake, so it does not replace the last error of the topic in .stat.
 */
#ifndef WALRUSFS_REFUSAL_H
#define WALRUSFS_REFUSAL_H

struct request;

/*
 * Notes "PATH: reason" and returns `error_number`. PATH is the request's node, followed by `name` if the request is
 * about a name in that directory; otherwise `name` is NULL.
 */
__attribute__((format(printf, 4, 5))) int refusal(const struct request *request, const char *name, int error_number,
                                                  const char *format, ...);

#endif
