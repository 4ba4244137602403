/* Apart from the rest of top, since term.h has macros with everyday names. */
#include "tools/report/top_terminal.h"

#include <curses.h>
#include <stdlib.h>
#include <term.h>
#include <unistd.h>

bool top_terminal_moves(void)
{
    int found = 0;
    const char *moves = NULL;
    int status = setupterm(NULL, STDOUT_FILENO, &found);

    /* A server often lacks the description of a new terminal program. All of those understand these two. */
    static const char *const substitutes[] = {"xterm", "vt100"};
    for (size_t i = 0; i < 2 && status != OK && found != 1; i++) {
        status = setupterm(substitutes[i], STDOUT_FILENO, &found);
        if (status == OK)
            setenv("TERM", substitutes[i], 1);
    }
    if (status == OK)
        moves = tigetstr("cup");
    bool moved = moves != NULL && moves != (char *)-1;
    if (cur_term != NULL)
        del_curterm(cur_term);
    return moved;
}
