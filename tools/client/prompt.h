/* prompt.h - reads the lines of the walrus-cli shell, at a terminal with line editing and history. */
#ifndef WALRUS_TOOLS_PROMPT_H
#define WALRUS_TOOLS_PROMPT_H

/* From here on, SIGINT ends the program with exit code 0. */
void prompt_begin(const char *address);

/* The next line that is not blank, without surrounding white space, from malloc(). NULL at the end. */
char *prompt_read(void);

#endif
