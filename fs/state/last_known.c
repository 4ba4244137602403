#include "fs/state/last_known.h"

#include "fs/state/fs_state.h"
#include "service/base/wait_scope.h"

/* A daemon has one mount. */
static struct last_known {
    pthread_mutex_t mutex;
    bool has_root;
    bool has_log;
    struct stat root;
    struct walrus_log_info info;
    struct service_space space;
} known = {.mutex = PTHREAD_MUTEX_INITIALIZER};

void last_known_keep_root(const struct stat *st)
{
    pthread_mutex_lock(&known.mutex);
    known.root = *st;
    known.has_root = true;
    pthread_mutex_unlock(&known.mutex);
}

/* Without an earlier answer there is nothing to repeat, so the caller waits as usual. */
static void begin_asking(struct wait_optional *optional, const bool *has_answer)
{
    wait_optional_begin(optional);
    pthread_mutex_lock(&known.mutex);
    wait_scope_current()->is_optional = *has_answer || optional->was_optional;
    pthread_mutex_unlock(&known.mutex);
}

int last_known_root(struct fs *fs, last_known_source *source, struct stat *st, bool *is_fresh)
{
    struct wait_optional optional;
    begin_asking(&optional, &known.has_root);
    int status = source(fs, node_table_find(&fs->nodes, NODE_ROOT_ID), st);
    wait_optional_end(&optional);
    *is_fresh = status == 0;
    if (status == 0) {
        last_known_keep_root(st);
        return 0;
    }
    pthread_mutex_lock(&known.mutex);
    if (known.has_root) {
        *st = known.root;
        status = 0;
    }
    pthread_mutex_unlock(&known.mutex);
    return status;
}

static enum walrus_code ask_log(struct fs *fs, struct walrus_log_info *info, struct service_space *space,
                                struct walrus_error *error)
{
    enum walrus_code code = service_log_info(fs->log, info, error);
    return code == WALRUS_OK ? service_space_info(fs->log, space, error) : code;
}

enum walrus_code last_known_log(struct fs *fs, struct walrus_log_info *info, struct service_space *space,
                                struct walrus_error *error)
{
    struct wait_optional optional;
    if (!fs->options->is_remote) {
        return ask_log(fs, info, space, error);
    }
    begin_asking(&optional, &known.has_log);
    enum walrus_code code = ask_log(fs, info, space, error);
    wait_optional_end(&optional);
    pthread_mutex_lock(&known.mutex);
    if (code == WALRUS_OK) {
        known.info = *info;
        known.space = *space;
        known.has_log = true;
    } else if (known.has_log) {
        *info = known.info;
        *space = known.space;
        code = WALRUS_OK;
    }
    pthread_mutex_unlock(&known.mutex);
    return code;
}

void last_known_start(struct fs *fs, last_known_source *source)
{
    struct walrus_log_info info;
    struct service_space space;
    struct walrus_error error;
    struct wait_optional optional;
    struct stat st;
    bool is_fresh;
    if (!fs->options->is_remote) {
        return;
    }
    wait_optional_begin(&optional); /* an unavailable shard must not delay the start */
    (void)last_known_root(fs, source, &st, &is_fresh);
    (void)last_known_log(fs, &info, &space, &error);
    wait_optional_end(&optional);
}
