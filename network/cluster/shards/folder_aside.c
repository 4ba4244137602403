#include "network/cluster/shards/folder_aside.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "service/base/say.h"
#include "network/cluster/replica/replica_files.h"

static bool is_taken(const char *dir, uint64_t shard, uint64_t suffix)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/.shard-%" PRIu64 ".%016" PRIx64, dir, shard, suffix);
    return access(path, F_OK) == 0;
}

enum walrus_code folder_set_aside(const char *dir, uint64_t shard, uint64_t group_id, const char *subject,
                                  struct walrus_error *error)
{
    uint64_t suffix = group_id;
    while (is_taken(dir, shard, suffix))
        suffix++;
    say(SAY_WARN, "%s stays in .shard-%" PRIu64 ".%016" PRIx64 " until you delete it", subject, shard, suffix);
    return replica_files_set_aside(dir, shard, suffix, error);
}
