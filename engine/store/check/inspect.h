/* inspect.h - the calls of walrus_inspect.h on any I/O backend; they change nothing. */
#ifndef WALRUS_STORE_INSPECT_H
#define WALRUS_STORE_INSPECT_H

#include <walrus/walrus_inspect.h>

#include "io/io.h"

/* With the flags of walrus_inspect.h: the lock is the caller's, and nothing changes the log. */
#define INSPECT_LOCK_HELD (1u << 30)

/* The io stays the caller's. */
enum walrus_code inspect_on(struct io *io, unsigned flags, int (*visit)(const struct walrus_item *item, void *context),
                            void *context, struct walrus_inspect_summary *summary, struct walrus_error *error);

/* walrus_inspect_names(); the io stays the caller's. */
enum walrus_code inspect_names_on(struct io *io,
                                  int (*visit)(enum walrus_name_kind kind, const char *name, void *context),
                                  void *context, struct walrus_error *error);

#endif
