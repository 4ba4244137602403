/* top_terminal.h - what `walrus top` asks of its terminal. */
#ifndef WALRUS_TOOLS_TOP_TERMINAL_H
#define WALRUS_TOOLS_TOP_TERMINAL_H

#include <stdbool.h>

/* True if the terminal can put the cursor anywhere. Replaces a $TERM that this machine does not know by a common one. */
bool top_terminal_moves(void);

#endif
