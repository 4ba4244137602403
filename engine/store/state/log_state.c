#include "store/state/log_state.h"

#include <stdlib.h>
#include <string.h>

#define SPARE_BUFFER_MAX ((size_t)4 << 20)
#define SPARE_BUFFER_MIN ((size_t)256 << 10)
#define BUFFER_PREFIX 64u /* the capacity, and what follows stays aligned to a cache line */

void *log_take_buffer(struct walrus_log *log, size_t size, size_t *capacity)
{
    for (size_t i = 0; i < LOG_SPARE_BUFFERS; i++) {
        uint8_t *spare = atomic_exchange(&log->spare_buffers[i], NULL);
        if (!spare)
            continue;
        size_t have;
        memcpy(&have, spare, sizeof(have));
        if (have >= size) {
            *capacity = have;
            return spare + BUFFER_PREFIX;
        }
        free(spare);
    }
    size = size < SPARE_BUFFER_MIN ? SPARE_BUFFER_MIN : size;
    uint8_t *made = malloc(BUFFER_PREFIX + size);
    if (!made)
        return NULL;
    memcpy(made, &size, sizeof(size));
    *capacity = size;
    return made + BUFFER_PREFIX;
}

void log_give_buffer(struct walrus_log *log, void *buffer)
{
    uint8_t *spare = (uint8_t *)buffer - BUFFER_PREFIX;
    size_t have;
    memcpy(&have, spare, sizeof(have));
    for (size_t i = 0; i < LOG_SPARE_BUFFERS && have <= SPARE_BUFFER_MAX; i++) {
        void *none = NULL;
        if (atomic_compare_exchange_strong(&log->spare_buffers[i], &none, spare))
            return;
    }
    free(spare);
}

void log_free_spare_buffers(struct walrus_log *log)
{
    for (size_t i = 0; i < LOG_SPARE_BUFFERS; i++)
        free(atomic_exchange(&log->spare_buffers[i], NULL));
}

struct walrus_sync_policy log_sync_policy(const struct walrus_log *log)
{
    uint64_t word = atomic_load_explicit(&log->settings.sync, memory_order_relaxed);
    return (struct walrus_sync_policy){.mode = (enum walrus_sync_mode)(word >> 32), .interval_ms = (uint32_t)word};
}

struct walrus_retention log_retention(struct walrus_log *log)
{
    pthread_mutex_lock(&log->settings.lock);
    struct walrus_retention retention = log->settings.retention;
    pthread_mutex_unlock(&log->settings.lock);
    if (retention.mode == WALRUS_RETAIN_DEFAULT)
        retention.mode = WALRUS_RETAIN_CONSUMED;
    return retention;
}

bool log_retention_is_default(struct walrus_log *log)
{
    pthread_mutex_lock(&log->settings.lock);
    bool is_default = log->settings.retention.mode == WALRUS_RETAIN_DEFAULT;
    pthread_mutex_unlock(&log->settings.lock);
    return is_default;
}

enum walrus_code log_sync(struct walrus_log *log, struct walrus_error *error)
{
    uint64_t ticket = atomic_load(&log->catalog.sync.written);
    int broken = atomic_load(&log->syncs.broken);
    if (broken) /* what seems to be durable may not be, either */
        return error_system(error, broken, "%s", sync_figures_refusal(&log->syncs));
    enum walrus_code code = catalog_wait(&log->catalog, ticket, error);
    return code == WALRUS_OK ? segment_set_sync(&log->segments, error) : code;
}
