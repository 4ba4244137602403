/* The load of the reference's benchmarks. */
#include <inttypes.h>
#include <string.h>

#include "service/base/clock.h"
#include "tools/bench/reference/reference.h"

#define BURST_FIRST 50000u
#define BURST_LAST 500000u
#define BURST_PAUSE_MS 500u
#define RAMP_SHARE 0.15
#define RAMP_PAUSE_MS 50.0
#define READ_BYTES ((size_t)5 << 30)

/* Sleeps, but no longer than the benchmark goes on. */
static void pause_ms(const struct bench_load *load, unsigned milliseconds)
{
    uint64_t until_ns = monotonic_ns() + milliseconds * (uint64_t)1000000;

    while (!bench_stopped(load) && monotonic_ns() < until_ns)
        sleep_ms(milliseconds < 10 ? milliseconds : 10);
}

static bool append(struct bench_load *load, uint64_t *entries, uint64_t *bytes)
{
    struct walrus_topic *topic = load->bench->topics[load->index % load->bench->topic_count];
    uint64_t begin_ns = monotonic_ns();
    size_t length = bench_next_size(load);
    uint64_t number = (uint64_t)load->index << 48 | *entries;

    memcpy(load->payload, &number, sizeof(number));
    if (walrus_append(topic, load->payload, length, 0, NULL, &load->error) != WALRUS_OK)
        return false;
    *bytes += length;
    bench_count(load, ++*entries, *bytes);
    histogram_add(&load->latency, monotonic_ns() - begin_ns);
    return true;
}

static int append_bursts(struct bench_load *load)
{
    uint64_t entries = 0;
    uint64_t bytes = 0;

    for (uint64_t burst = BURST_FIRST; !bench_stopped(load); burst += burst < BURST_LAST ? BURST_FIRST : 0) {
        for (uint64_t i = 0; i < burst && !bench_stopped(load); i++) {
            if (!append(load, &entries, &bytes))
                return cli_exit_code(load->error.code);
        }
        pause_ms(load, BURST_PAUSE_MS);
    }
    return CLI_OK;
}

static int append_ramp(struct bench_load *load)
{
    double ramp_ns = RAMP_SHARE * (double)load->bench->options->write_duration_ns;
    uint64_t begin_ns = monotonic_ns();
    uint64_t entries = 0;
    uint64_t bytes = 0;
    bool ramping = true;

    while (!bench_stopped(load)) {
        double done = ramping ? (double)(monotonic_ns() - begin_ns) / ramp_ns : 1;

        ramping = done < 1;
        if (ramping)
            pause_ms(load, (unsigned)(RAMP_PAUSE_MS * (1 - done)));
        if (!append(load, &entries, &bytes))
            return cli_exit_code(load->error.code);
    }
    return CLI_OK;
}

/* All entries of all batches are the same bytes: what counts is how many come back, whole. */
static int append_large(struct bench_load *load)
{
    struct walrus_topic *topic = load->bench->topics[load->index % load->bench->topic_count];
    struct walrus_slice slices[WALRUS_BATCH_ENTRIES_MAX];
    size_t count = (size_t)load->bench->options->batch_entries;
    uint64_t entries = 0;
    uint64_t bytes = 0;

    for (size_t i = 0; i < count; i++)
        slices[i] = (struct walrus_slice){load->payload, (size_t)load->bench->options->max_bytes};
    while (!bench_stopped(load)) {
        uint64_t begin_ns = monotonic_ns();

        if (walrus_append_batch(topic, slices, count, 0, NULL, &load->error) != WALRUS_OK)
            return cli_exit_code(load->error.code);
        entries += count;
        bytes += count * slices[0].length;
        bench_count(load, entries, bytes);
        histogram_add(&load->latency, monotonic_ns() - begin_ns);
    }
    return CLI_OK;
}

/* Until it has all that its topic holds, or time is over. */
static int read_large(struct bench_load *load)
{
    struct bench *bench = load->bench;
    struct walrus_read_limits limits = {.max_bytes = READ_BYTES};
    struct walrus_entries batch = {0};
    uint64_t entries = 0;
    uint64_t bytes = 0;
    int status = CLI_OK;

    do {
        uint64_t begin_ns = monotonic_ns();

        if (walrus_cursor_read(bench->cursors[load->index], &limits, 0, &batch, &load->error) != WALRUS_OK) {
            status = cli_exit_code(load->error.code);
            break;
        }
        for (size_t i = 0; i < batch.count && status == CLI_OK; i++) {
            if (batch.items[i].length != bench->options->max_bytes ||
                memcmp(batch.items[i].data, load->payload, batch.items[i].length) != 0) {
                load->error.code = WALRUS_E_DAMAGED;
                snprintf(load->error.message, sizeof(load->error.message),
                         "verification failed: sequence %" PRIu64 " differs from what was appended",
                         batch.items[i].sequence);
                status = CLI_DATA;
            }
            bytes += batch.items[i].length;
        }
        entries += batch.count;
        bench_count(load, entries, bytes);
        if (batch.count > 0)
            histogram_add(&load->latency, monotonic_ns() - begin_ns);
    } while (status == CLI_OK && batch.count > 0 && !bench_stopped(load));
    walrus_entries_free(&batch);
    return status;
}

/* ---- sides ------------------------------------------------------------------------------------------------------- */

struct bench_side reference_bursts(void)
{
    struct bench_side side = bench_side_append("walrus append");

    side.work = append_bursts;
    return side;
}

struct bench_side reference_ramp(void)
{
    struct bench_side side = bench_side_append("walrus append");

    side.work = append_ramp;
    return side;
}

struct bench_side reference_fill(void)
{
    return (struct bench_side){.name = "walrus append_batch", .prepare = bench_log_open, .work = append_large};
}

struct bench_side reference_consume(void)
{
    return (struct bench_side){
        .name = "walrus cursor_read", .prepare = bench_cursors_open, .work = read_large, .finish = bench_close_all};
}
