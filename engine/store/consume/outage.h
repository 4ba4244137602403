/* outage.h - gives the holders of jobs the time back in which a replica could not get their answers. */
#ifndef WALRUS_STORE_OUTAGE_H
#define WALRUS_STORE_OUTAGE_H

#include <walrus/walrus.h>

/* See walrus_replica_note_outage(). False when out of memory, and nothing has changed then. */
bool outage_extend_jobs(struct walrus_log *log, uint64_t from_ns, uint64_t to_ns);

#endif
