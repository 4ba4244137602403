/* Takes the place of bare_raft.c in a build without libraft. */
#include "tools/bench/cluster/sides.h"

bool bare_raft_side(bool many, struct bench_side *side)
{
    (void)many;
    (void)side;
    return false;
}
