/* Threads that start together, a watcher that samples them every second, and the pairs of a scenario. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/clock.h"
#include "tools/cli/progress.h"
#include "tools/bench/compare/bench.h"
#include "tools/bench/compare/bench_plot.h"
#include "tools/bench/common/live.h"

struct start {
    pthread_barrier_t barrier;
    pthread_mutex_t mutex;
    pthread_cond_t ended;
    unsigned running; /* guarded by mutex */
    struct bench_side *side;
};

struct worker {
    pthread_t thread;
    struct start *start;
    struct bench_load *load;
    int status;
};

int bench_system_error(struct bench_load *load, const char *what)
{
    load->error.code = WALRUS_E_IO;
    load->error.system_errno = errno;
    snprintf(load->error.message, sizeof(load->error.message), "%s: %s", what, strerror(errno));
    return CLI_IO;
}

static void *run_worker(void *context)
{
    struct worker *worker = context;
    struct start *start = worker->start;

    pthread_barrier_wait(&start->barrier);
    worker->status = start->side->work(worker->load);
    pthread_mutex_lock(&start->mutex);
    start->running--;
    pthread_cond_signal(&start->ended);
    pthread_mutex_unlock(&start->mutex);
    return NULL;
}

static void sum(const struct bench *bench, uint64_t *entries, uint64_t *bytes)
{
    *entries = 0;
    *bytes = 0;
    for (unsigned i = 0; i < bench->threads; i++) {
        *entries += atomic_load_explicit(&bench->loads[i].entries, memory_order_relaxed);
        *bytes += atomic_load_explicit(&bench->loads[i].bytes, memory_order_relaxed);
    }
}

/* Waits for the workers; tells them to stop when time is over; writes a CSV row per second for walrus itself. */
static void watch(struct bench *bench, const struct bench_scenario *scenario, struct start *start, uint64_t begin_ns)
{
    bool recorded = start->side == &scenario->sides[0];
    uint64_t sample_ns = begin_ns;
    uint64_t tick_ns = begin_ns;
    uint64_t live_ns = begin_ns;
    uint64_t live_entries = 0;
    uint64_t sample_entries = 0;
    uint64_t row_ns = begin_ns;
    uint64_t entries_before = 0;
    uint64_t bytes_before = 0;
    bool running = true;

    while (running) {
        uint64_t entries;
        uint64_t bytes;

        pthread_mutex_lock(&start->mutex);
        if (start->running > 0)
            wait_ms(&start->ended, &start->mutex, 10);
        running = start->running > 0;
        pthread_mutex_unlock(&start->mutex);
        uint64_t now_ns = monotonic_ns();
        if (now_ns - begin_ns >= scenario->duration_ns || cli_stop_signal() != 0)
            atomic_store(&bench->stop, true);
        sum(bench, &entries, &bytes);
        if (bench->plot != NULL && now_ns - sample_ns >= BENCH_PLOT_SAMPLE_NS) {
            bench_plot_sample(bench, (unsigned)(start->side - scenario->sides), (double)(now_ns - begin_ns) / 1e9,
                              (double)(entries - sample_entries) / ((double)(now_ns - sample_ns) / 1e9));
            sample_ns = now_ns;
            sample_entries = entries;
        }
        if (bench->live != NULL && now_ns - live_ns >= LIVE_SAMPLE_NS) {
            live_add(bench->live, scenario->name, start->side->name,
                     (double)(entries - live_entries) / ((double)(now_ns - live_ns) / 1e9));
            live_ns = now_ns;
            live_entries = entries;
        }
        if (scenario->tick != NULL && now_ns - tick_ns >= BENCH_TICK_NS) {
            tick_ns += BENCH_TICK_NS;
            scenario->tick(bench, (double)(tick_ns - begin_ns) / 1e9, entries, bytes);
        }
        if (recorded && (now_ns - row_ns >= 1000000000u || !running)) {
            bench_csv_row(bench, scenario->name, (double)(now_ns - begin_ns) / 1e9, (double)(now_ns - row_ns) / 1e9,
                          entries, bytes, entries_before, bytes_before);
            row_ns = now_ns;
            entries_before = entries;
            bytes_before = bytes;
        }
    }
}

static int join(struct bench *bench, struct worker *workers, unsigned count)
{
    int status = CLI_OK;

    for (unsigned i = 0; i < count; i++) {
        pthread_join(workers[i].thread, NULL);
        if (workers[i].status != CLI_OK && status == CLI_OK) {
            status = workers[i].status;
            cli_fail(bench->cli, &workers[i].load->error, NULL);
        }
    }
    return status;
}

int bench_work(struct bench *bench, struct bench_scenario *scenario, struct bench_side *side, double *elapsed_s)
{
    struct start start = {.mutex = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER, .side = side};
    struct worker *workers = calloc(bench->threads, sizeof(*workers));
    unsigned started = 0;
    uint64_t begin_ns;
    int status;

    if (workers == NULL)
        return cli_error(bench->cli, CLI_UNAVAILABLE, "out of memory");
    atomic_store(&bench->stop, false);
    for (unsigned i = 0; i < bench->threads; i++) {
        struct bench_load *load = &bench->loads[i];

        bench_count(load, 0, 0);
        memset(&load->latency, 0, sizeof(load->latency));
        load->limit = bench->limit_per_thread;
        load->sample_mask = scenario->sample_mask;
        load->seed = bench_seed(i);
        workers[i] = (struct worker){.start = &start, .load = load};
    }
    pthread_barrier_init(&start.barrier, NULL, bench->threads + 1);
    start.running = bench->threads;
    for (; started < bench->threads; started++) {
        if (pthread_create(&workers[started].thread, NULL, run_worker, &workers[started]) != 0) {
            cli_error(bench->cli, 0, "cannot start thread %u of %u", started + 1, bench->threads);
            exit(CLI_UNAVAILABLE); /* those that wait at the barrier would wait for ever */
        }
    }
    begin_ns = monotonic_ns();
    pthread_barrier_wait(&start.barrier);
    watch(bench, scenario, &start, begin_ns);
    *elapsed_s = (double)(monotonic_ns() - begin_ns) / 1e9;
    status = join(bench, workers, started);
    pthread_barrier_destroy(&start.barrier);
    free(workers);
    return status;
}

static int run_side(struct bench *bench, struct bench_scenario *scenario, struct bench_side *side)
{
    uint64_t entries;
    uint64_t bytes;
    double elapsed_s = 0;
    int finished = CLI_OK;
    int status = side->prepare(bench);

    if (status == CLI_OK)
        status = bench_touch_memory(bench->cli, bench->options->shared.touch_bytes);
    if (status != CLI_OK)
        return status;
    status = bench_work(bench, scenario, side, &elapsed_s);
    sum(bench, &entries, &bytes);
    side->rates[bench->run] = elapsed_s > 0 ? (double)entries / elapsed_s : 0;
    side->bytes_per_entry = entries > 0 ? (double)bytes / (double)entries : 0;
    for (unsigned i = 0; i < bench->threads; i++)
        histogram_merge(&side->latency, &bench->loads[i].latency);
    if (side->finish != NULL)
        finished = side->finish(bench);
    return status != CLI_OK ? status : finished;
}

int bench_scenario_run(struct bench *bench, struct bench_scenario *scenario)
{
    unsigned sides = bench->options->peer == BENCH_PEER_NONE ? 1 : scenario->side_count;
    struct progress progress = {0};
    int status = CLI_OK;

    scenario->side_count = sides;
    if (bench->live == NULL) /* which has the terminal */
        progress_begin(&progress, scenario->name, false, (uint64_t)bench->options->runs * sides);
    for (bench->run = 0; bench->run < bench->options->runs && status == CLI_OK; bench->run++) {
        for (unsigned i = 0; i < sides && status == CLI_OK; i++) {
            unsigned side = bench->run % 2 == 0 ? i : sides - 1 - i;

            status = run_side(bench, scenario, &scenario->sides[side]);
            progress_update(&progress, (uint64_t)bench->run * sides + i + 1);
            if (status == CLI_OK && cli_stop_signal() != 0)
                status = CLI_TIMEOUT; /* main() ends by the signal */
        }
    }
    progress_end(&progress);
    if (status == CLI_OK) {
        bench_report(bench, scenario);
        bench_plot_add(bench, scenario);
    }
    return status;
}

/* ---- the life of what threads share ---- */

int bench_allocate(struct bench *bench)
{
    unsigned files = bench->threads > bench->topic_count ? bench->threads : bench->topic_count;

    bench->topics = calloc(bench->topic_count, sizeof(*bench->topics));
    bench->cursors = calloc(bench->topic_count, sizeof(*bench->cursors));
    bench->topic_bytes = calloc(bench->topic_count, sizeof(*bench->topic_bytes));
    bench->files = calloc(files, sizeof(*bench->files));
    bench->loads = aligned_alloc(64, bench->threads * sizeof(*bench->loads));
    if (bench->loads != NULL) /* bench_release() frees the payloads, also after a failure */
        memset(bench->loads, 0, bench->threads * sizeof(*bench->loads));
    if (bench->topics == NULL || bench->cursors == NULL || bench->topic_bytes == NULL || bench->files == NULL ||
        bench->loads == NULL)
        return cli_error(bench->cli, CLI_UNAVAILABLE, "out of memory");
    for (unsigned i = 0; i < files; i++)
        bench->files[i] = -1;
    for (unsigned i = 0; i < bench->threads; i++) {
        struct bench_load *load = &bench->loads[i];

        load->bench = bench;
        load->index = i;
        load->payload = malloc(bench->options->max_bytes);
        if (load->payload == NULL)
            return cli_error(bench->cli, CLI_UNAVAILABLE, "out of memory");
        for (uint64_t j = 0; j < bench->options->max_bytes; j++)
            load->payload[j] = (uint8_t)(j * 31 + i + 'a');
    }
    return CLI_OK;
}

void bench_release(struct bench *bench)
{
    for (unsigned i = 0; bench->loads != NULL && i < bench->threads; i++)
        free(bench->loads[i].payload);
    free(bench->topics);
    free(bench->cursors);
    free(bench->topic_bytes);
    free(bench->files);
    free(bench->loads);
}
