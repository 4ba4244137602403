#include "tools/cli/programs.h"

#include <libgen.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static bool is_program(const char *path)
{
    struct stat attributes;

    return stat(path, &attributes) == 0 && S_ISREG(attributes.st_mode) && access(path, X_OK) == 0;
}

bool program_find(const char *name, const char *built_in, const char *installed_in, char path[PATH_MAX])
{
    const char *places[] = {built_in, installed_in};
    char self[PATH_MAX] = "";

    if (readlink("/proc/self/exe", self, sizeof(self) - 1) < 0) {
        snprintf(path, PATH_MAX, "%s", name);
        return false;
    }
    const char *directory = dirname(self);
    for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
        if (snprintf(path, PATH_MAX, "%s/%s/%s", directory, places[i], name) < PATH_MAX && is_program(path))
            return true;
    }
    return false;
}
