#include "lagging_cluster.h"

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <walrus/walrus_replica.h>

#include "service/base/clock.h"
#include "network/cluster/shards/directory_requests.h"
#include "service/core/local.h"
#include "service/core/mutation_codec.h"
#include "network/remote/router/router.h"

#define CHANGES_MAX 512
#define TIMEOUT_MS 1000
#define DAY_MS 86400000

struct lagging_node *near;
struct lagging_node *far;
uint64_t lagging_age_ns;
uint64_t lagging_slow_ns[LAGGING_SHARDS + 1];
uint8_t lagging_level;
unsigned lagging_old_shard_count;
struct neighbors lagging_neighbors;

static char folder[64];

/* What Raft has committed in each shard. */
static struct history {
    struct walrus_slice changes[CHANGES_MAX];
    size_t count;
} histories[LAGGING_SHARDS + 1];

/* The copies of `near` that get the rival's changes by themselves. */
enum arrival { ARRIVES_NOWHERE, ARRIVES_IN_DIRECTORY, ARRIVES_IN_SHARDS };

static struct trial {
    const struct race *race; /* NULL unless its work is running */
    enum mishap mishap;
    enum arrival arrival;
    unsigned calls_left;
    bool has_struck;
    bool has_read_stale; /* after the mishap */
    bool is_past_barrier;
} trial;

/* ---- replication ---- */

static enum walrus_code apply(struct lagging_copy *copy, struct mutation *mutation)
{
    struct replica *replica = &copy->replica;
    copy->applied_count++;
    replica->machine.mutation_count++;
    mutation->cluster_level = lagging_level;
    if (mutation->kind == MUTATION_RETIRE)
        return fence_retire(&replica->machine.fence, replica->service->log, mutation);

    enum walrus_code code = fence_check(&replica->machine.fence, replica->service->log, mutation);
    return code == WALRUS_OK ? mutation_apply(replica->service, mutation) : code;
}

static void catch_up(struct lagging_copy *copy)
{
    const struct history *history = &histories[copy->replica.id];
    while (!copy->is_cut_off && copy->applied_count < history->count) {
        const struct walrus_slice *change = &history->changes[copy->applied_count];
        struct decoded_mutation decoded;
        OK(mutation_decode(change->data, change->length, &decoded, &error));
        (void)apply(copy, &decoded.mutation);
        decoded_mutation_free(&decoded);
    }
}

void lagging_catch_up(struct lagging_node *node)
{
    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++)
        catch_up(&node->copies[shard]);
}

static void commit(const struct lagging_copy *copy, struct mutation *mutation)
{
    const uint64_t shard = copy->replica.id;
    struct history *history = &histories[shard];
    mutation_resolve(mutation, realtime_ns() - lagging_age_ns - lagging_slow_ns[shard]);
    if (shard > FIRST_SHARD && mutation->stamp.first_id < (shard - 1) << SHARD_ID_BITS)
        mutation->stamp.first_id = (shard - 1) << SHARD_ID_BITS;

    void *bytes = malloc(mutation_encoded_size(mutation));
    assert_true(bytes != NULL && history->count < CHANGES_MAX);
    history->changes[history->count++] = (struct walrus_slice){bytes, mutation_encode(mutation, bytes)};
}

static void shorten(struct history *history, size_t count)
{
    while (history->count > count)
        free((void *)history->changes[--history->count].data);
}

void lagging_set_back(uint64_t shard)
{
    shorten(&histories[shard], near->copies[shard].applied_count);
    far->copies[shard].is_cut_off = true;
}

/* ---- mishaps ---- */

static void cut_off_near(bool is_cut_off)
{
    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++)
        near->copies[shard].is_cut_off = is_cut_off;
}

/* Counts a call of the work, and returns whether the mishap has struck there. */
static bool strikes(unsigned mishaps)
{
    const struct race *race = trial.race;
    if (race == NULL || trial.has_struck || (trial.mishap & mishaps) == 0 || trial.calls_left-- > 0)
        return false;

    trial.has_struck = true;
    trial.race = NULL;
    cut_off_near(trial.mishap == MISHAP_DEATH);
    race->rival(far);
    trial.race = race;

    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++) {
        if (trial.arrival == (shard == DIRECTORY_SHARD ? ARRIVES_IN_DIRECTORY : ARRIVES_IN_SHARDS))
            catch_up(&near->copies[shard]);
    }
    return true;
}

/* ---- the back end of a copy ---- */

static enum walrus_code time_out(struct walrus_error *cause)
{
    return service_fail(cause, WALRUS_E_TIMED_OUT, ETIMEDOUT, "the shard has no majority");
}

static enum walrus_code barrier(struct service *own, enum barrier_reason reason, struct walrus_error *cause)
{
    struct lagging_copy *copy = own->own;
    if (reason == BARRIER_FIGURES)
        return WALRUS_OK;

    if (reason == BARRIER_STRICT && strikes(MISHAP_TIMEOUT))
        return time_out(cause);

    (void)strikes(MISHAP_PAUSE);
    catch_up(copy);
    trial.is_past_barrier = true;
    return copy->is_cut_off && reason == BARRIER_STRICT ? time_out(cause) : WALRUS_OK;
}

/* A pause between a barrier and its read has the same outcome as one before the next call. */
static enum walrus_code answer(struct service *own, struct query *query, struct walrus_error *cause)
{
    const struct lagging_copy *copy = own->own;
    if (!trial.is_past_barrier)
        (void)strikes(MISHAP_PAUSE);
    trial.is_past_barrier = false;

    if (trial.race != NULL && trial.has_struck && copy->applied_count < histories[copy->replica.id].count)
        trial.has_read_stale = true;
    return local_reads.query(own, query, cause);
}

static enum submit_outcome submit(struct service *own, struct mutation *mutation)
{
    struct lagging_copy *copy = own->own;
    if (mutation_must_not_wait(mutation))
        return SUBMIT_WOULD_WAIT;

    (void)strikes(MISHAP_PAUSE | MISHAP_DEATH);
    if (strikes(MISHAP_TIMEOUT) || copy->is_cut_off || (copy->loses_trims && mutation->kind == MUTATION_TOPIC_TRIM)) {
        mutation->result.code = time_out(mutation->result.error);
        return SUBMIT_DONE;
    }

    catch_up(copy);
    commit(copy, mutation);
    mutation->result.code = apply(copy, mutation);
    if (strikes(MISHAP_LOST_REPLY)) {
        if (mutation->result.code == WALRUS_OK && mutation->result.topic != NULL) {
            service_topic_close(*mutation->result.topic);
            *mutation->result.topic = NULL;
        }
        mutation->result.code = time_out(mutation->result.error);
    }
    return SUBMIT_DONE;
}

/* ---- nodes ---- */

STAND_IN(void, node_neighbors, struct cluster_node *node, struct neighbors *neighbors)
{
    (void)node;
    *neighbors = lagging_neighbors;
}

STAND_IN(enum walrus_code, layout_read, struct service *directory, enum read_mode mode, struct layout *layout,
         struct walrus_error *cause)
{
    (void)cause;
    if (directory->backend->submit != submit) { /* a part of a backup */
        *layout = (struct layout){0};
        return WALRUS_OK;
    }

    *layout = near->node.layout;
    if (mode != READ_FRESH && lagging_old_shard_count != 0)
        layout->shard_count = lagging_old_shard_count;
    for (uint64_t shard = FIRST_SHARD; shard <= LAGGING_SHARDS; shard++)
        layout->shards[shard].takes_names = true;
    return WALRUS_OK;
}

void lagging_choose_shard(struct lagging_node *node, uint64_t shard)
{
    for (uint64_t id = FIRST_SHARD; id <= LAGGING_SHARDS; id++)
        node->node.layout.shards[id].takes_names = id == shard;
}

static enum walrus_code refuse_client(void *context, uint64_t shard, struct service **client,
                                      struct walrus_error *cause)
{
    (void)context, (void)shard, (void)client;
    return service_fail(cause, WALRUS_E_IO, ECONNREFUSED, "no node has the shard");
}

void lagging_hide_shard(struct lagging_node *node, uint64_t shard)
{
    router_detach(node->router, shard);
}

void lagging_show_shard(struct lagging_node *node, uint64_t shard)
{
    OK(router_attach(node->router, shard, copy_of(node, shard), &error));
}

void lagging_make_folder(const char *name, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/%s", folder, name);
    assert_int_equal(mkdir(path, 0700), 0);
}

static void open_copy(struct lagging_copy *copy, uint64_t node_id, uint64_t shard)
{
    static struct service_reads reads;
    static const struct service_backend backend = {.reads = &reads, .submit = submit, .barrier = barrier};
    struct walrus_options options;
    struct walrus_log *log = NULL;
    char path[sizeof folder + 32];
    reads = local_reads;
    reads.query = answer;

    (void)snprintf(path, sizeof path, "%s/%u-%u", folder, (unsigned)node_id, (unsigned)shard);
    assert_int_equal(mkdir(path, 0700), 0);
    OK(walrus_options_init(&options, &error));
    options.data_dir = path;
    options.sync.mode = WALRUS_SYNC_NONE;
    OK(walrus_open_replica(&options, &log, &error));
    walrus_replica_set_level(log, 4);
    if (shard != DIRECTORY_SHARD)
        walrus_replica_forward_dead_letters(log);

    copy->replica.id = shard;
    copy->replica.machine.fence.floor = shard != DIRECTORY_SHARD;
    OK(service_create(&backend, copy, log, node_id + 1, &copy->replica.service, &error));
    local_set_directory(copy->replica.service, path);
}

static struct lagging_node *open_node(uint64_t id)
{
    struct lagging_node *made = calloc(1, sizeof *made);
    assert_non_null(made);
    struct cluster_node *node = &made->node;
    const struct router_config config = {.connect = refuse_client,
                                         .is_sharded = node_is_sharded,
                                         .context = node,
                                         .timeout_ms = TIMEOUT_MS,
                                         .idle_ms = DAY_MS};
    node->config.write_timeout_ms = TIMEOUT_MS;
    node->is_marked = true;
    node->is_ready = true;
    node->layout_is_current = true;
    node->layout.is_ready = true;
    node->layout.shard_count = LAGGING_SHARDS;
    node->directory = &made->copies[DIRECTORY_SHARD].replica;
    lagging_choose_shard(made, id);

    OK(router_open(&config, &made->router, &error));
    node->router = made->router;
    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++) {
        open_copy(&made->copies[shard], id, shard);
        OK(router_attach(made->router, shard, copy_of(made, shard), &error));
    }
    OK(directory_offer(node, copy_of(made, DIRECTORY_SHARD), &error));
    return made;
}

static void close_node(struct lagging_node *node)
{
    OK(service_close(node->router, &error));
    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++)
        OK(service_close(copy_of(node, shard), &error));
    free(node);
}

int lagging_open(void **state)
{
    (void)state;
    (void)snprintf(folder, sizeof folder, "%s/walrus-races-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    assert_non_null(mkdtemp(folder));
    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++)
        shorten(&histories[shard], 0);
    trial.race = NULL;
    lagging_age_ns = 0;
    memset(lagging_slow_ns, 0, sizeof lagging_slow_ns);
    lagging_level = LEVEL_NEWEST;
    lagging_old_shard_count = 0;
    lagging_neighbors.roster.count = 0;
    near = open_node(1);
    far = open_node(2);
    return 0;
}

static int remove_file(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)status, (void)kind, (void)place;
    return remove(path);
}

int lagging_close(void **state)
{
    (void)state;
    close_node(near);
    close_node(far);
    return nftw(folder, remove_file, 16, FTW_DEPTH | FTW_PHYS);
}

/* ---- races ---- */

/* Returns false if the work makes too few calls for the mishap. */
static bool run_trial(const struct race *race, enum mishap mishap, unsigned call, enum arrival arrival)
{
    (void)lagging_open(NULL);
    race->set_up();
    trial = (struct trial){race, mishap, arrival, call};
    race->work(near);
    trial.race = NULL;

    cut_off_near(false);
    if (!trial.has_struck)
        race->rival(far);
    race->judge();
    assert_int_equal(lagging_close(NULL), 0);
    return trial.has_struck;
}

void race_run(struct race race)
{
    for (enum mishap mishap = MISHAP_PAUSE; mishap <= MISHAP_TIMEOUT; mishap *= 2) {
        unsigned call = 0;
        if ((race.mishaps & mishap) == 0)
            continue;

        for (; run_trial(&race, mishap, call, ARRIVES_NOWHERE); call++) {
            if (mishap != MISHAP_PAUSE || !trial.has_read_stale)
                continue;
            (void)run_trial(&race, mishap, call, ARRIVES_IN_DIRECTORY);
            (void)run_trial(&race, mishap, call, ARRIVES_IN_SHARDS);
        }
        if (call == 0)
            fail_msg("the work has no call at which mishap %d can strike", (int)mishap);
    }
}

void race_run_both_ways(struct race race)
{
    race_run(race);
    race_run((struct race){race.mishaps, race.set_up, race.rival, race.work, race.judge});
}
