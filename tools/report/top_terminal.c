/* Apart from the rest of top, since term.h has macros with everyday names. */
#include "tools/report/top_terminal.h"

#include <curses.h>
#include <term.h>
#include <unistd.h>

bool top_terminal_moves(void)
{
    int found = 0;
    const char *moves = NULL;

    if (isatty(STDIN_FILENO) && isatty(STDOUT_FILENO) && setupterm(NULL, STDOUT_FILENO, &found) == OK)
        moves = tigetstr("cup");
    bool moved = moves != NULL && moves != (char *)-1;
    if (cur_term != NULL)
        del_curterm(cur_term);
    return moved;
}
