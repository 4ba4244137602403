/* empty_id.h - keeps entries with an empty id out of the unique topics of a replicated log. */
#ifndef WALRUS_SERVICE_EMPTY_ID_H
#define WALRUS_SERVICE_EMPTY_ID_H

#include "service/core/mutation.h"

/*
 * Call it before the mutation is replicated. The engine refuses such entries only in other logs, because a replica must
 * give the same result as older versions. Checking here needs no cluster level.
 */
enum walrus_code empty_id_check(struct service *service, const struct mutation *mutation);

#endif
