/*
 * programs.h - finds the other programs of walrus, in a build tree or in an installation. Paths are relative to the
 * running program, so an installation still works after it is moved or unpacked somewhere else.
 */
#ifndef WALRUS_TOOLS_PROGRAMS_H
#define WALRUS_TOOLS_PROGRAMS_H

#include <limits.h>
#include <stdbool.h>

/*
 * Looks for the program `name` in two directories, both relative to that of the running program. Returns false if
 * neither has it; `path` then says where it should be installed.
 */
bool program_find(const char *name, const char *built_in, const char *installed_in, char path[PATH_MAX]);

#endif
