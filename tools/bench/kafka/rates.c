/*
 * rates.c - one librdkafka client produces to walrus, produces to librdkafka's mock broker, and consumes from walrus.
 * Each side has a new client and a new server. A record's value starts with its offset. Record 0 is not timed: it makes
 * the producer connect and create the topic.
 */
#include <stdlib.h>
#include <time.h>

#include "service/base/clock.h"
#include "tools/bench/compare/peers.h"
#include "tools/bench/compare/wire.h"
#include "tools/bench/kafka/librdkafka.h"
#include "tools/bench/kafka/rows.h"
#include "tools/bench/kafka/server.h"

#define TOPIC "bench"
#define RECORDS_PER_CALL 1000U /* of a consumer; a producer takes its acknowledgements as often */
#define POLL_MS 100
#define SILENCE_MS (WIRE_ANSWER_S * 1000)
#define LATENCY_SAMPLE_MASK 63U

enum { PRODUCING, MOCK, CONSUMING, SIDE_COUNT };

struct cpu_times {
    double server_s[BENCH_RUNS_MAX];
    double client_s[BENCH_RUNS_MAX];
};

struct rates {
    struct bench_scenario scenario;
    struct cpu_times producing, consuming;
    /* of the running side */
    struct bench_load *load;
    struct rdkafka_client *client;
    struct rdkafka_topic *topic;
    bool is_consuming;
    uint64_t sent;
    uint64_t done; /* acknowledged or consumed */
    uint64_t progress_ms;
    int status;
};

static struct rates *rates_of(const struct bench *bench)
{
    return ((struct servers *)bench->context)->side;
}

/* Keeps the first failure. */
static void fail(struct rates *rates, const char *problem)
{
    if (rates->status == CLI_OK)
        rates->status = peer_error(rates->load, "the Kafka client failed", problem);
}

/* ---- the client ---- */

static void take_record(struct rates *rates, const struct rdkafka_message *message)
{
    uint8_t *expected = rates->load->payload;

    memcpy(expected, &rates->done, sizeof(rates->done));
    if (message->error != 0)
        fail(rates, rdkafka.err2str(message->error));
    else if (message->offset != (int64_t)rates->done)
        fail(rates, "a record has the wrong offset");
    else if (message->value_bytes != KAFKA_VALUE_BYTES || memcmp(message->value, expected, KAFKA_VALUE_BYTES) != 0)
        fail(rates, "a record has the wrong value");
    rates->done++;
}

static void on_delivery(struct rdkafka_client *client, const struct rdkafka_message *message, void *context)
{
    struct rates *rates = context;

    (void)client;
    take_record(rates, message);
    if ((rates->done & LATENCY_SAMPLE_MASK) == 0)
        histogram_add(&rates->load->latency, (uint64_t)rdkafka.message_latency(message) * 1000);
}

/* `settings` are pairs of a name and a value, and end with NULL. */
static void open_client(struct rates *rates, int type, const char *const *settings)
{
    struct rdkafka_config *config = rdkafka.conf_new();
    const struct rdkafka_metadata *metadata = NULL;
    char problem[256];
    bool is_valid = rdkafka.conf_set(config, "log_level", "3", problem, sizeof(problem)) == 0;

    for (; is_valid && *settings != NULL; settings += 2)
        is_valid = rdkafka.conf_set(config, settings[0], settings[1], problem, sizeof(problem)) == 0;
    rdkafka.conf_set_opaque(config, rates);
    if (type == RDKAFKA_PRODUCER)
        rdkafka.conf_set_dr_msg_cb(config, on_delivery);
    rates->sent = rates->done = 0;
    rates->client = is_valid ? rdkafka.create(type, config, problem, sizeof(problem)) : NULL;
    if (rates->client == NULL) {
        rdkafka.conf_destroy(config);
        fail(rates, problem);
        return;
    }
    rates->topic = rdkafka.topic_new(rates->client, TOPIC, NULL);
    int error = rates->topic == NULL ? rdkafka.last_error()
                                     : rdkafka.metadata(rates->client, 0, rates->topic, &metadata, SILENCE_MS);
    if (error != 0)
        fail(rates, rdkafka.err2str(error));
    else
        rdkafka.metadata_destroy(metadata);
}

static void close_client(struct rates *rates)
{
    if (rates->is_consuming)
        (void)rdkafka.consume_stop(rates->topic, 0);
    if (rates->topic != NULL)
        rdkafka.topic_destroy(rates->topic);
    if (rates->client != NULL)
        rdkafka.destroy(rates->client);
    rates->is_consuming = false;
    rates->topic = NULL;
    rates->client = NULL;
}

static bool may_continue(const struct rates *rates)
{
    return rates->status == CLI_OK && cli_stop_signal() == 0;
}

/* librdkafka would retry for minutes, so this notices a server that has exited or is silent. */
static void watch_progress(struct rates *rates, bool has_progressed)
{
    pid_t server = kafka_server(rates->load->bench)->pid;

    if (has_progressed)
        rates->progress_ms = monotonic_ms();
    else if (server > 0 && cli_stop_signal() == 0 && wire_has_ended(server))
        fail(rates, "the server exited");
    else if (monotonic_ms() - rates->progress_ms > SILENCE_MS)
        fail(rates, "the server does not answer");
}

static void await_acknowledgements(struct rates *rates)
{
    watch_progress(rates, rdkafka.poll(rates->client, POLL_MS) > 0);
}

static void produce(struct rates *rates, uint64_t count)
{
    uint8_t *value = rates->load->payload;
    uint64_t end = rates->sent + count;

    rates->progress_ms = monotonic_ms();
    while (rates->sent < end && may_continue(rates)) {
        memcpy(value, &rates->sent, sizeof(rates->sent));
        if (rdkafka.produce(rates->topic, 0, RDKAFKA_COPY_VALUE, value, KAFKA_VALUE_BYTES, NULL, 0, NULL) == 0) {
            if (++rates->sent % RECORDS_PER_CALL == 0)
                watch_progress(rates, rdkafka.poll(rates->client, 0) > 0);
        } else if (rdkafka.last_error() == RDKAFKA_E_QUEUE_FULL) {
            await_acknowledgements(rates);
        } else {
            fail(rates, rdkafka.err2str(rdkafka.last_error()));
        }
    }
    while (rates->done < end && may_continue(rates))
        await_acknowledgements(rates);
}

static void consume(struct rates *rates, uint64_t count)
{
    struct rdkafka_message *messages[RECORDS_PER_CALL];

    rates->progress_ms = monotonic_ms();
    rates->is_consuming = rdkafka.consume_start(rates->topic, 0, 0) == 0;
    if (!rates->is_consuming)
        fail(rates, rdkafka.err2str(rdkafka.last_error()));
    while (rates->done < count && may_continue(rates)) {
        size_t wanted = count - rates->done < RECORDS_PER_CALL ? count - rates->done : RECORDS_PER_CALL;
        uint64_t begin_ns = monotonic_ns();
        ssize_t got = rdkafka.consume_batch(rates->topic, 0, POLL_MS, messages, wanted);

        histogram_add(&rates->load->latency, monotonic_ns() - begin_ns);
        if (got < 0)
            fail(rates, rdkafka.err2str(rdkafka.last_error()));
        for (ssize_t i = 0; i < got; i++) {
            take_record(rates, messages[i]);
            rdkafka.message_destroy(messages[i]);
        }
        watch_progress(rates, got > 0);
    }
}

/* ---- the sides ---- */

static int finish(struct bench *bench)
{
    close_client(rates_of(bench));
    return servers_end(bench, CLI_OK);
}

/* The benchmark calls no finish() after a failed prepare(). */
static int end_preparing(struct bench *bench, int status)
{
    struct rates *rates = rates_of(bench);

    if (status == CLI_OK && rates->status != CLI_OK) {
        cli_fail(bench->cli, &rates->load->error, NULL);
        status = rates->status;
    }
    if (status != CLI_OK)
        (void)finish(bench);
    return status;
}

static void open_walrus_client(struct rates *rates, int type)
{
    char address[32];

    snprintf(address, sizeof(address), "127.0.0.1:%u", kafka_server(rates->load->bench)->peer_port);
    /* With its default queue, a consumer that has fetched 100,000 records ahead sleeps for up to a second. */
    const char *const consumer[] = {
        "bootstrap.servers", address, "queued.min.messages", "10000000", "queued.max.messages.kbytes", "1048576", NULL};
    const char *const producer[] = {"bootstrap.servers", address, NULL};
    open_client(rates, type, type == RDKAFKA_CONSUMER ? consumer : producer);
}

static int prepare_producing(struct bench *bench)
{
    int status = kafka_server_start(bench, 1);

    if (status == CLI_OK) {
        open_walrus_client(rates_of(bench), RDKAFKA_PRODUCER);
        produce(rates_of(bench), 1);
    }
    return end_preparing(bench, status);
}

static int prepare_mock(struct bench *bench)
{
    open_client(rates_of(bench), RDKAFKA_PRODUCER, (const char *[]){"test.mock.num.brokers", "1", NULL});
    produce(rates_of(bench), 1);
    return end_preparing(bench, CLI_OK);
}

static int prepare_consuming(struct bench *bench)
{
    struct rates *rates = rates_of(bench);
    int status = prepare_producing(bench);

    if (status != CLI_OK)
        return status;
    produce(rates, bench->limit_per_thread - 1);
    close_client(rates);
    if (may_continue(rates))
        open_walrus_client(rates, RDKAFKA_CONSUMER);
    return end_preparing(bench, may_continue(rates) || rates->status != CLI_OK ? CLI_OK : CLI_TIMEOUT);
}

/* User and system time of all threads. The pid 0 is this process. */
static double cpu_seconds(struct rates *rates, pid_t pid)
{
    struct timespec time = {0};
    clockid_t clock;

    if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &time) != 0)
        fail(rates, "cannot read the server's CPU time");
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static int work(struct bench_load *load, void (*transfer)(struct rates *rates, uint64_t count), struct cpu_times *times)
{
    struct rates *rates = rates_of(load->bench);
    pid_t server = kafka_server(load->bench)->pid;
    double server_s = cpu_seconds(rates, server);
    double client_s = cpu_seconds(rates, 0);
    uint64_t before = rates->done;

    transfer(rates, load->limit);
    if (times != NULL) {
        times->server_s[load->bench->run] = cpu_seconds(rates, server) - server_s;
        times->client_s[load->bench->run] = cpu_seconds(rates, 0) - client_s;
    }
    bench_count(load, rates->done - before, (rates->done - before) * KAFKA_VALUE_BYTES);
    return rates->status;
}

static int work_producing(struct bench_load *load)
{
    return work(load, produce, &rates_of(load->bench)->producing);
}

static int work_mock(struct bench_load *load)
{
    return work(load, produce, NULL);
}

static int work_consuming(struct bench_load *load)
{
    return work(load, consume, &rates_of(load->bench)->consuming);
}

/* ---- the results ---- */

static void report_ratio(const struct bench *bench, const char *what, const char *unit, const double *dividends,
                         const double *divisors, const char *remark)
{
    double ratios[BENCH_RUNS_MAX];
    double low, high;
    char detail[160];

    for (unsigned i = 0; i < bench->options->runs; i++)
        ratios[i] = divisors[i] > 0 ? dividends[i] / divisors[i] : 0;
    double median = bench_median(ratios, bench->options->runs, &low, &high);
    snprintf(detail, sizeof(detail), "(%.2f .. %.2f) %s", low, high, remark);
    bench_report_figure(bench, what, median, unit, detail);
}

static void report_cpu(const struct bench *bench, const char *what, const struct cpu_times *times)
{
    double ns_per_record = 1e9 / (double)bench->limit_per_thread;
    char remark[96];

    snprintf(remark, sizeof(remark), "%.0f ns against %.0f ns for a record",
             bench_median(times->server_s, bench->options->runs, NULL, NULL) * ns_per_record,
             bench_median(times->client_s, bench->options->runs, NULL, NULL) * ns_per_record);
    report_ratio(bench, what, "of the client's", times->server_s, times->client_s, remark);
}

static void report(const struct bench *bench, const struct rates *rates)
{
    const struct bench_side *sides = rates->scenario.sides;
    char version[64];

    snprintf(version, sizeof(version), "librdkafka %s", rdkafka.version_str());
    report_ratio(bench, "producing", "of the mock's rate", sides[PRODUCING].rates, sides[MOCK].rates, version);
    report_ratio(bench, "consuming", "times producing", sides[CONSUMING].rates, sides[PRODUCING].rates, version);
    report_cpu(bench, "server CPU, producing", &rates->producing);
    report_cpu(bench, "server CPU, consuming", &rates->consuming);
}

static void add_side(struct bench_scenario *scenario, unsigned index, const char *name,
                     int (*prepare)(struct bench *bench), int (*work_side)(struct bench_load *load))
{
    scenario->sides[index] = (struct bench_side){.name = name, .prepare = prepare, .work = work_side, .finish = finish};
}

int kafka_rates_run(struct bench *bench)
{
    struct rates *rates = calloc(1, sizeof(*rates));

    if (rates == NULL)
        return cli_error(bench->cli, CLI_UNAVAILABLE, "out of memory");
    struct bench_scenario *scenario = &rates->scenario;
    scenario->name = "kafka";
    scenario->latency_of = "produced record or consuming call";
    scenario->duration_ns = UINT64_MAX;
    scenario->side_count = SIDE_COUNT;
    add_side(scenario, PRODUCING, "walrus, producing", prepare_producing, work_producing);
    add_side(scenario, MOCK, "librdkafka's mock, producing", prepare_mock, work_mock);
    add_side(scenario, CONSUMING, "walrus, consuming", prepare_consuming, work_consuming);
    rates->load = &bench->loads[0];
    ((struct servers *)bench->context)->side = rates;
    int status = bench_scenario_run(bench, scenario);
    if (status == CLI_OK)
        report(bench, rates);
    free(rates);
    return status;
}
