#include "base/stamp.h"

#include <unistd.h>

_Thread_local const struct walrus_stamp *stamp_in_use __attribute__((tls_model("initial-exec")));

struct walrus_attributes stamp_attributes(uint32_t mode)
{
    if (stamp_in_use)
        return (struct walrus_attributes){.mode = mode, .uid = stamp_in_use->uid, .gid = stamp_in_use->gid};
    return (struct walrus_attributes){.mode = mode, .uid = geteuid(), .gid = getegid()};
}
