/* remote_outage.h - tells the log and the service manager when a remote mount has no node, and when one is back. */
#ifndef WALRUSFS_REMOTE_OUTAGE_H
#define WALRUSFS_REMOTE_OUTAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "service/base/buffer.h"

/* As `tell_outage` of struct client_config. Any thread. */
void remote_outage_note(uint64_t shard, uint64_t since_ns, const char *reason);

/* Adds a line about the oldest outage. False if there is none. */
bool remote_outage_describe(struct buffer *text);

#endif
