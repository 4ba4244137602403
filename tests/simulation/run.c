/* run.c - one seed: its settings, its script, and what it prints. */
#include "tests/simulation/run.h"

#include <execinfo.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/time.h>
#include <unistd.h>

#include "service/base/say.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/nodes.h"
#include "tests/simulation/packs.h"
#include "tests/simulation/situations/situations.h"
#include "tests/simulation/stops.h"

#define START_NS (1000000 * MS_NS)
#define FRAMES_MAX 32
#define CPU_SECONDS_MAX 30

struct simulation sim;

/* ---- chance and time ---- */

uint64_t sim_below(uint64_t bound)
{
    return random_below(&sim.random, bound);
}

bool sim_percent(unsigned percent)
{
    return percent != 0 && sim_below(100) < percent;
}

uint64_t sim_spread(uint64_t most)
{
    return sim_below((most >> sim_below(10)) + 1);
}

static uint64_t one_of(uint64_t a, uint64_t b, uint64_t c)
{
    return (const uint64_t[]){a, b, c}[sim_below(3)];
}

uint64_t sim_now_ms(void)
{
    return sim.now_ns / MS_NS;
}

uint64_t sim_election_ms(void)
{
    return sim.settings.config.election_timeout_ms;
}

void sim_trace(uint64_t number)
{
    sim.trace = (sim.trace ^ number) * UINT64_C(0x9e3779b97f4a7c15) + (sim.trace >> 29);
}

void *sim_allocate(size_t size)
{
    void *memory = calloc(1, size);
    SIM_CHECK(memory != NULL, "out of memory");
    return memory;
}

/* ---- messages ---- */

static void print_place(void)
{
    const struct sim_node *node = sim_own_node();
    int shard = say_of_shard(SAY_NO_SHARD);
    (void)say_of_shard(shard);
    (void)printf("%10.3f ", (double)(sim.now_ns - START_NS) / (double)MS_NS);
    if (node != NULL)
        (void)printf("node %" PRIu64 " ", node->id);
    if (shard >= 0)
        (void)printf("shard %d ", shard);
    if (fiber_self() != NULL)
        (void)printf("%s: ", fiber_name(fiber_self()));
}

__attribute__((format(printf, 1, 0))) static void print_line(const char *format, va_list arguments)
{
    print_place();
    (void)vprintf(format, arguments);
    (void)putchar('\n');
    (void)fflush(stdout);
}

void sim_note(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (sim.is_verbose)
        print_line(format, arguments);
    va_end(arguments);
}

void sim_fail(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    bool is_split = strncmp(format, "split:", strlen("split:")) == 0;
    if (!sim.lacks_members_guard || is_split || sim.is_verbose)
        print_line(format, arguments);
    va_end(arguments);
    _exit(is_split ? RUN_SPLIT : RUN_FAILED);
}

REPLACE(void, say, enum say_level level, const char *format, ...)
{
    va_list arguments;
    (void)level;
    va_start(arguments, format);
    if (sim.is_verbose)
        print_line(format, arguments);
    va_end(arguments);
}

/* A failed assertion has printed its condition already. `addr2line -fe` on this program explains the addresses. */
static void on_fatal_signal(int number)
{
    void *frames[FRAMES_MAX];
    if (!sim.lacks_members_guard)
        backtrace_symbols_fd(frames, backtrace(frames, FRAMES_MAX), STDOUT_FILENO);
    sim_fail("%s", number == SIGVTALRM ? "the run does not end" : strsignal(number));
}

static void catch_fatal_signals(void)
{
    static char stack[1 << 16];
    static const int numbers[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGVTALRM};
    const struct sigaction action = {.sa_handler = on_fatal_signal, .sa_flags = SA_ONSTACK | SA_RESETHAND};
    (void)sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        (void)sigaction(numbers[i], &action, NULL);
    (void)setitimer(ITIMER_VIRTUAL, &(struct itimerval){.it_value.tv_sec = CPU_SECONDS_MAX}, NULL);
}

/* ---- the control ---- */

REPLACE(int, raft_members_correct, struct raft_members *members, struct raft *raft)
{
    return sim.lacks_members_guard ? 0 : REAL(raft_members_correct)(members, raft);
}

/* ---- the script ---- */

static void choose_config(struct cluster_config *config)
{
    walrus_options_defaults(&config->log);
    config->log.backend = WALRUS_BACKEND_FD;
    config->log.io_uring_disabled = true;
    config->log.segment_bytes = 1 << 20;
    config->election_timeout_ms = one_of(100, 150, 250);
    config->write_timeout_ms = config->election_timeout_ms * one_of(3, 6, 10);
    config->claim_timeout_ms = sim_percent(50) ? SIM_LONG_MS : 3 * config->election_timeout_ms;
    config->retention_interval_ms = 1000;
    config->raft_log_bytes = one_of(4096, 8192, 1 << 20);
    config->segment_entries = sim_percent(20) ? 16 : 0; /* each full segment rotates the leader */
    packs_choose_config(config);
}

static void choose_settings(struct sim_settings *settings)
{
    choose_config(&settings->config);
    uint64_t election_ms = settings->config.election_timeout_ms;
    settings->changes_members = sim_percent(50);
    settings->first_node_count = sim_percent(75) ? 3 : 1 + (unsigned)sim_below(5);
    settings->node_count = settings->changes_members ? 5 : settings->first_node_count;
    settings->has_common_faults = true;
    settings->loses_files = sim_percent(40);
    settings->loses_unsynced_writes = sim_percent(60);
    settings->fault_ms = 28 * election_ms;
    settings->fault_gap_ms = election_ms * one_of(1, 3, 5) / 2;
    settings->settle_ms = 60000;
    settings->topic_count = 2;
    settings->topics[0] = "a";
    settings->topics[1] = "b";
    settings->client_gap_ms = election_ms / one_of(1, 2, 4);
    settings->remote_client_count = sim_percent(40);
    settings->has_jobs = sim_percent(60);
    settings->lease_ms = sim_percent(30) ? (uint32_t)election_ms : 0;
    settings->has_batches = true;
    settings->large_per_mille = sim_percent(5) ? 15 : 0;
    settings->sync_ns = one_of(50000, 500000, 3000000);
    settings->pause_odds = (unsigned)one_of(0, 2000, 200);
    settings->stop_odds = (unsigned)one_of(15, 40, 150);
    settings->hold_odds = (unsigned)one_of(25, 100, 600);
    settings->stops_in_founding = sim.scenario->found == NULL && sim_percent(30);
    settings->spike_percent = (unsigned)one_of(0, 2, 15);
    settings->mishap_percent = (unsigned)one_of(0, 2, 15);
    settings->situation_count = 40;
}

static const char *find_unsettled(void)
{
    if (!faults_have_ended())
        return "a fault or a request of the operator has not ended";
    const char *reason = check_health();
    return reason == NULL && sim.scenario->unsettled != NULL && sim.is_set_up ? sim.scenario->unsettled() : reason;
}

static const char *find_unfinished(void)
{
    return clients_have_ended() ? find_unsettled() : "a request of a client has not ended";
}

static void await(const char *(*find)(void))
{
    uint64_t began_ms = sim_now_ms();
    for (const char *reason; (reason = fiber_observe(find)) != NULL;) {
        SIM_CHECK(sim_now_ms() < began_ms + sim.settings.settle_ms, "not healthy after %" PRIu64 " ms: %s",
                  sim.settings.settle_ms, reason);
        sim_sleep_ms(5 + (sim_now_ms() - began_ms) / 16);
        if (sim.is_calm)
            faults_retire_removed();
    }
}

void sim_settle(void)
{
    await(find_unsettled);
}

static const char *compare_states(void)
{
    const char *reason = find_unsettled();
    if (reason == NULL)
        check_states();
    return reason;
}

static void run_script(void *argument)
{
    const struct scenario *scenario = sim.scenario;
    (void)argument;
    situations_run();
    nodes_create();
    stops_allow_in_calm(sim.settings.stops_in_founding);
    if (scenario->found != NULL)
        scenario->found();
    else if (sim.settings.first_node_count > 1 && sim_percent(10))
        sim_spawn_fault(faults_interrupt_founding, NULL);
    for (unsigned i = 0; scenario->found == NULL && i < sim.settings.first_node_count; i++) {
        node_start(&sim.nodes[i]);
        while (i == 0 && sim.nodes[0].state != NODE_RUNNING)
            (void)sim_wait(sim.nodes, SIM_NEVER);
    }
    sim_settle();
    stops_allow_in_calm(sim.settings.stops_in_set_up);
    if (scenario->set_up != NULL)
        scenario->set_up();
    stops_allow_in_calm(false);
    if (sim.settings.stops_in_set_up)
        sim_settle();
    sim.is_set_up = true;
    clients_begin();
    faults_run();
    faults_end();
    clients_end();
    if (scenario->calm != NULL)
        scenario->calm();
    await(find_unfinished);
    sim_note("the cluster is healthy");
    clients_check_topics();
    await(compare_states);
    if (scenario->finish != NULL)
        scenario->finish();
}

void run_seed(void)
{
    catch_fatal_signals();
    sim.random.state = random_mix(sim.seed, 1);
    sim.now_ns = START_NS;
    sim.is_calm = true;
    choose_settings(&sim.settings);
    if (sim.scenario->configure != NULL)
        sim.scenario->configure();
    fibers_run(run_script, check_event);
    sim_note("the run ends with the trace %016" PRIx64, sim.trace);
}
