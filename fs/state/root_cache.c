#include "fs/state/root_cache.h"

#include "fs/state/fs_state.h"

/* A daemon has one mount. */
static struct root_cache {
    pthread_mutex_t mutex;
    uint64_t change_count;
    bool has_answered;
    bool may_be_cached;
} cache = {.mutex = PTHREAD_MUTEX_INITIALIZER};

void root_cache_inherit(void)
{
    pthread_mutex_lock(&cache.mutex);
    cache.has_answered = cache.may_be_cached = true;
    pthread_mutex_unlock(&cache.mutex);
}

uint64_t root_cache_begin(void)
{
    pthread_mutex_lock(&cache.mutex);
    uint64_t begun = cache.change_count;
    pthread_mutex_unlock(&cache.mutex);
    return begun;
}

bool root_cache_admit(uint64_t begun)
{
    pthread_mutex_lock(&cache.mutex);
    /* The kernel applies an answer only when its caller runs again. No withdrawal may get ahead of the first ones. */
    if (!cache.has_answered) {
        cache.has_answered = true;
        cache.change_count++;
    }
    bool is_current = begun == cache.change_count;
    cache.may_be_cached = cache.may_be_cached || is_current;
    pthread_mutex_unlock(&cache.mutex);
    return is_current;
}

void root_cache_withdraw(struct fs *fs)
{
    pthread_mutex_lock(&cache.mutex);
    cache.change_count++;
    if (cache.may_be_cached) {
        cache.may_be_cached = false;
        (void)fuse_lowlevel_notify_inval_inode(fs->session, NODE_ROOT_ID, -1, 0);
    }
    pthread_mutex_unlock(&cache.mutex);
}
