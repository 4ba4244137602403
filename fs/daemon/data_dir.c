#include "fs/daemon/data_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "service/base/say.h"
#include "service/net/address_list.h"
#include "service/net/log_url.h"

/* How long to wait for the lock of a predecessor that is still closing the log after its mount is gone. */
#define LOCK_WAIT_MS 3000

static enum url_suspicion suspicion_of(const struct fs_options *options)
{
    if (options_extra(options, "credential") == NULL) {
        return SUSPECT_LOG;
    }
    /* The configuration file also applies to local logs. */
    for (int i = 1; i < options->source.argument_count; i++) {
        if (strstr(options->source.arguments[i], "credential=") != NULL) {
            return SUSPECT_TYPED_CREDENTIAL;
        }
    }
    return SUSPECT_SET_CREDENTIAL;
}

/* The mount shows its URL in files that have one line for each item. The result is never longer. */
static void join_lines(char *url)
{
    char address[ADDRESS_MAX];
    char *const start = url + strlen(CLIENT_SCHEME);
    char *end = start;
    if (strpbrk(start, "\r\n") == NULL) {
        return;
    }
    for (const char *list = start; address_list_next(&list, address);) {
        if (end > start) {
            *end++ = ',';
        }
        end = mempcpy(end, address, strlen(address));
    }
    *end = '\0';
}

int data_dir_prepare(struct fs_options *options, bool *created)
{
    struct walrus_error error;
    if (options->is_remote) {
        join_lines(options->data_dir);
        return 0;
    }
    if (mistaken_url_check(options->data_dir, suspicion_of(options), &error) != WALRUS_OK) {
        report("%s", error.message);
        return EX_USAGE;
    }
    *created = mkdir(options->data_dir, 0700) == 0;
    if (!*created && errno != EEXIST) {
        int status = errno;
        report("cannot create the data directory %s: %s", options->data_dir, strerror(status));
        return status == EACCES || status == EPERM ? EX_NOPERM : EX_CANTCREAT;
    }
    struct stat st;
    char *path = realpath(options->data_dir, NULL);
    bool found = path != NULL && stat(path, &st) == 0;
    if (!found || !S_ISDIR(st.st_mode)) {
        report("cannot use the data directory %s: %s", options->data_dir, found ? "not a directory" : strerror(errno));
        free(path);
        return EX_NOINPUT;
    }
    free(options->data_dir);
    options->data_dir = path;
    options->log.data_dir = path;
    options->log.lock_wait_ms = LOCK_WAIT_MS;
    return 0;
}

static bool has_key(const struct walrus_options *options)
{
    return options->instance_key != NULL && options->instance_key[0] != '\0';
}

const char *data_dir_log_path(const struct walrus_options *options, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s%s%s", options->data_dir, has_key(options) ? "/" : "",
             has_key(options) ? options->instance_key : "");
    return path;
}

int data_dir_open_log(const struct walrus_options *options)
{
    char path[PATH_MAX];
    return open(data_dir_log_path(options, path), O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
}

bool data_dir_is_foreign(const struct walrus_options *options)
{
    char path[PATH_MAX];
    struct stat st;
    bool known = lstat(data_dir_log_path(options, path), &st) == 0 || stat(options->data_dir, &st) == 0;
    return known && st.st_uid != geteuid();
}

static bool holds_log(const char *data_dir, const char *name)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s/catalog", data_dir, name);
    return access(path, F_OK) == 0;
}

bool data_dir_key_adds_log(const struct walrus_options *options)
{
    if (!has_key(options) || holds_log(options->data_dir, options->instance_key)) {
        return false;
    }
    bool found = false;
    DIR *directory = opendir(options->data_dir);
    if (directory != NULL) {
        for (const struct dirent *item = readdir(directory); item != NULL && !found; item = readdir(directory)) {
            found = strcmp(item->d_name, "..") != 0 && holds_log(options->data_dir, item->d_name);
        }
        closedir(directory);
    }
    return found;
}
