/* top_terminal.h - what `walrus top` asks of its terminal. */
#ifndef WALRUS_TOOLS_TOP_TERMINAL_H
#define WALRUS_TOOLS_TOP_TERMINAL_H

#include <stdbool.h>

/* Standard input and output are a terminal on which the cursor can be put anywhere. */
bool top_terminal_moves(void);

#endif
