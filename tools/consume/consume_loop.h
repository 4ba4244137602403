/* consume_loop.h - runs consume over the partitions of its topic, and across the daemons that come and go. */
#ifndef WALRUS_TOOLS_CONSUME_LOOP_H
#define WALRUS_TOOLS_CONSUME_LOOP_H

#include "tools/consume/consume_turn.h"

/* Opens the log, consumes, and closes it. Returns an exit code, having printed the reason. */
int consume_log(struct consume *consume);

#endif
