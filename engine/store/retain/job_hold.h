/*
 * job_hold.h - keeps unfinished jobs and dead letters from a limit by age or size that their topic only inherits.
 *
 * Such a limit is meant for logs. A limit of the topic's own frees them, because somebody has chosen it for this topic.
 * On a replica this changes only what walrus_expiry_list() reports. All calls need the topic's lock.
 */
#ifndef WALRUS_STORE_JOB_HOLD_H
#define WALRUS_STORE_JOB_HOLD_H

#include "store/topic/topic.h"

/* The first entry that the topic's limit must leave, as far as is known. UINT64_MAX if it may free all. */
uint64_t job_hold_locked(const struct walrus_topic *topic);

/*
 * For a limit that would free the entries before `end`. Searches them for dead letters, so that the hold can move on,
 * and gives notice if jobs keep some of them (walrus_retention_set_notice()). Gives up the lock meanwhile.
 */
void job_hold_examine_locked(struct walrus_topic *topic, uint64_t end);

/*
 * For a budget, which frees no job even of a topic with a limit of its own. The first call gives the oldest job or dead
 * letter that is known, or UINT64_MAX. The second searches the entries before `end`, and gives up the lock meanwhile.
 */
uint64_t job_hold_first_known_locked(const struct walrus_topic *topic);
void job_hold_search_letters_locked(struct walrus_topic *topic, uint64_t end);

#endif
