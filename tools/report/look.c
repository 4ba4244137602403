#include "tools/report/look.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "service/base/clock.h"

#define TICK_NS 100000000 /* far above the grain of a file's times */

/* A number that follows from what the file is and when it was written. */
static uint64_t sum_of_file(const struct stat *file)
{
    const uint64_t parts[] = {file->st_dev, file->st_ino, (uint64_t)file->st_size, (uint64_t)file->st_mtim.tv_sec,
                              (uint64_t)file->st_mtim.tv_nsec};
    uint64_t sum = UINT64_C(0xcbf29ce484222325);

    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
        sum = (sum ^ parts[i]) * UINT64_C(0x9e3779b97f4a7c15);
    return sum ^ sum >> 32;
}

/* The files that hold topics, entries and cursors (docs/internals/format.md); `lock` and `mark` are written by who only looks. */
static bool holds_the_log(const char *name)
{
    return strcmp(name, "catalog") == 0 || strcmp(name, "cursors") == 0 || strcmp(name, "queue.state") == 0 ||
           strncmp(name, "segment-", 8) == 0;
}

/*
 * The same number as long as nobody writes to the log. 0: not known, as when something was written so lately that its
 * file's time would not tell if more came.
 */
static uint64_t sum_of_log(const struct look *look)
{
    struct walrus_options options;
    struct walrus_error error;
    char path[4352];
    struct dirent *entry;
    uint64_t sum = 0;
    DIR *directory;

    if (cli_read_options(look->cli, &options, &error) != WALRUS_OK ||
        (size_t)snprintf(path, sizeof(path), "%s/%s", options.data_dir,
                         options.instance_key != NULL ? options.instance_key : "") >= sizeof(path))
        return 0;
    directory = opendir(path);
    int64_t now_ns = (int64_t)realtime_ns();
    while (directory != NULL && (entry = readdir(directory)) != NULL) {
        struct stat file;
        int64_t age_ns;

        if (!holds_the_log(entry->d_name))
            continue;
        if (fstatat(dirfd(directory), entry->d_name, &file, AT_SYMLINK_NOFOLLOW) < 0) {
            sum = 0;
            break;
        }
        age_ns = now_ns - (int64_t)file.st_mtim.tv_sec * 1000000000 - file.st_mtim.tv_nsec;
        if (age_ns < TICK_NS) {
            sum = 0;
            break;
        }
        sum += sum_of_file(&file);
    }
    if (directory != NULL)
        closedir(directory);
    return sum;
}

bool look_is_same(const struct look *look)
{
    return look->log == NULL && look->sum != 0 && sum_of_log(look) == look->sum;
}

enum walrus_code look_begin(struct look *look, bool first, struct walrus_error *error)
{
    struct walrus_options options;
    enum walrus_code code;

    if (look->log != NULL)
        return WALRUS_OK;
    code = cli_read_options(look->cli, &options, error);
    if (code != WALRUS_OK)
        return code;
    options.create = false;
    if (!first)
        options.lock_wait_ms = 0;
    code = cli_connect(&options, false, &look->log, error);
    /* Without its mount the log is out of reach for the moment. */
    if (!first && code == WALRUS_E_NOT_FOUND && cli_goes_through_mount())
        code = error->code = WALRUS_E_BUSY;
    return code;
}

bool look_is_served(const struct look *look)
{
    return look->log != NULL && service_is_remote(look->log) && !service_is_cut_off(look->log);
}

enum walrus_code look_rest(struct look *look, struct walrus_error *error)
{
    return look_is_served(look) ? WALRUS_OK : look_end(look, error);
}

enum walrus_code look_end(struct look *look, struct walrus_error *error)
{
    enum walrus_code code;

    if (look->log == NULL)
        return WALRUS_OK;
    look->sum = service_is_remote(look->log) ? 0 : sum_of_log(look); /* before anybody else can write */
    code = service_close(look->log, error);
    look->log = NULL;
    return code;
}
