#include "store/files/sync_figures.h"

#include "io/io.h"

static unsigned bucket_of(uint64_t duration_ns)
{
    unsigned exponent;

    if (duration_ns < 8)
        return (unsigned)duration_ns;
    exponent = 63u - (unsigned)__builtin_clzll(duration_ns);
    return (exponent - 2) * 8 + (unsigned)(duration_ns >> (exponent - 3) & 7);
}

/* The longest duration that falls into a bucket. */
static uint64_t bucket_end(unsigned bucket)
{
    if (bucket < 8)
        return bucket;
    return ((uint64_t)(8 + bucket % 8 + 1) << (bucket / 8 - 1)) - 1;
}

int sync_figures_note_error(struct sync_figures *figures, int rc)
{
    int none = 0;
    if (rc < 0 && !io_lacks_room(rc))
        (void)atomic_compare_exchange_strong(&figures->broken, &none, rc);
    return rc;
}

void sync_figures_note_lost_files(struct sync_figures *figures)
{
    atomic_store(&figures->has_lost_files, true);
    atomic_store(&figures->any_failed, true);
    (void)sync_figures_note_error(figures, -EIO);
}

const char *sync_figures_refusal(const struct sync_figures *figures)
{
    if (atomic_load(&figures->has_lost_files))
        return "the log's files were deleted, replaced or moved away; read the entries out before the log is closed";
    return "an earlier sync failed; check the disk, then reopen the log";
}

void sync_figures_note(struct sync_figures *figures, uint64_t duration_ns, int rc)
{
    uint64_t longest_ns = atomic_load_explicit(&figures->longest_ns, memory_order_relaxed);

    while (duration_ns > longest_ns &&
           !atomic_compare_exchange_weak_explicit(&figures->longest_ns, &longest_ns, duration_ns, memory_order_relaxed,
                                                  memory_order_relaxed))
        ;
    atomic_fetch_add_explicit(&figures->durations[bucket_of(duration_ns)], 1, memory_order_relaxed);
    atomic_fetch_add(&figures->count, 1);
    if (sync_figures_note_error(figures, rc) < 0)
        atomic_fetch_add(&figures->failures, 1);
}

uint64_t sync_figures_quantile(const struct sync_figures *figures, double quantile)
{
    uint64_t longest_ns = atomic_load_explicit(&figures->longest_ns, memory_order_relaxed);
    uint64_t counts[SYNC_FIGURES_BUCKETS];
    uint64_t total = 0;
    uint64_t seen = 0;

    for (unsigned i = 0; i < SYNC_FIGURES_BUCKETS; i++) {
        counts[i] = atomic_load_explicit(&figures->durations[i], memory_order_relaxed);
        total += counts[i];
    }
    for (unsigned i = 0; i < SYNC_FIGURES_BUCKETS; i++) {
        seen += counts[i];
        if (counts[i] > 0 && (double)seen >= quantile * (double)total)
            return bucket_end(i) < longest_ns ? bucket_end(i) : longest_ns;
    }
    return 0;
}
