/*
 * scenario_strangers.c - folders of other Raft groups appear in a node's directory, and must stay as they are.
 *
 * One machine first runs a cluster of its own, whose folders are kept. A shard of the real cluster may also be
 * recovered, which leaves a folder of its earlier group.
 */
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/base/crc.h"
#include "network/cluster/replica/replica_files.h"
#include "network/cluster/shards/reconciler.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/shard_checks.h"
#include "tests/simulation/shard_faults.h"

#define SHARD_COUNT 4
#define STRANGERS_MAX SHARD_COUNT
#define PATH_BYTES 128
#define TEXT_BYTES 32
#define OPEN_FOLDERS_MAX 8

static struct stranger {
    uint64_t shard;
    char path[PATH_BYTES];  /* until it is placed */
    char text[TEXT_BYTES];  /* with which its entries begin */
    bool is_nameless;       /* it has lost its identity */
    struct sim_node *place; /* NULL until then */
    uint64_t sum;           /* of its files at that time */
} strangers[STRANGERS_MAX];

static unsigned stranger_count;
static struct sim_node *host; /* of the other cluster */
static bool is_own_cluster;   /* the other one has ended */

/* Version 0.2.3 keeps no list of a node's copies. After it, a stranger may run for a moment, but keeps its entries. */
static bool lacks_list;

/* ---- looking at a folder ---- */

static struct {
    size_t prefix_length;
    const char *text;
    uint64_t sum;
    bool has_text;
} scan;

static int scan_file(const char *path, const struct stat *status, int type, struct FTW *place)
{
    (void)place;
    uint64_t sum = crc64_sum(0, path + scan.prefix_length, strlen(path + scan.prefix_length));
    if (type == FTW_F) {
        const size_t size = (size_t)status->st_size;
        char *bytes = sim_allocate(size + 1);
        int fd = open(path, O_RDONLY | O_CLOEXEC);
        SIM_CHECK(fd >= 0 && pread(fd, bytes, size, 0) == (ssize_t)size, "cannot read %s", path);
        close(fd);
        sum = crc64_sum(sum, bytes, size);
        scan.has_text |= memmem(bytes, size, scan.text, strlen(scan.text)) != NULL;
        free(bytes);
    }
    scan.sum += sum;
    return 0;
}

static void scan_folder(const char *path, const char *text)
{
    scan = (typeof(scan)){strlen(path), text};
    SIM_CHECK(nftw(path, scan_file, OPEN_FOLDERS_MAX, FTW_PHYS) == 0, "cannot read %s", path);
}

static void name_folder(const struct sim_node *node, uint64_t shard, char path[PATH_BYTES])
{
    (void)snprintf(path, PATH_BYTES, "%s/.shard-%" PRIu64, node->dir, shard);
}

/* ---- making strangers ---- */

static struct stranger *add_stranger(uint64_t shard)
{
    struct stranger *stranger = &strangers[stranger_count++];
    stranger->shard = shard;
    (void)snprintf(stranger->path, PATH_BYTES, "%s/stranger-%u", sim.dir, stranger_count);
    (void)snprintf(stranger->text, TEXT_BYTES, "precious entry %u.", stranger_count);
    return stranger;
}

/* Many entries fill the Raft log, so the last image has the topic. With one entry, only the Raft log has it. */
static enum walrus_code fill_topic(struct sim_node *node, const struct stranger *stranger, struct walrus_error *error)
{
    const struct walrus_undo_settings undo = {WALRUS_UNDO_TIME_MS_DEFAULT, WALRUS_UNDO_BYTES_DEFAULT};
    char payload[DRILL_ENTRY_BYTES] = {0};
    char name[TEXT_BYTES];
    struct service_topic *topic = NULL;
    const bool is_old = sim_percent(50);
    memcpy(payload, stranger->text, TEXT_BYTES);
    (void)snprintf(name, sizeof name, "kept-%" PRIu64, stranger->shard);
    enum walrus_code code = operator_create_on(node, stranger->shard, name, &topic, error);
    for (unsigned left = is_old ? 12 : 1; code == WALRUS_OK && left > 0; left--)
        code = service_append(topic, payload, is_old ? sizeof payload : TEXT_BYTES, 0, NULL, error);
    service_topic_close(topic);
    if (code != WALRUS_OK || !sim_percent(25))
        return code;
    code = service_undo_configure(node->service, &undo, error);
    return code == WALRUS_OK ? service_topic_unlink(node->service, name, NULL, error) : code;
}

static void fill(struct sim_node *node, void *stranger)
{
    struct walrus_error error;
    DRILL_AWAIT(fill_topic(node, stranger, &error) == WALRUS_OK, sim.settings.settle_ms, "%s", error.message);
}

static bool takes_names(const struct sim_node *node, uint64_t shard)
{
    return node->state == NODE_RUNNING && node->node->layout.shards[shard].takes_names;
}

/* The folder looks like that of a node that was still joining, or it loses its identity. */
static void disguise(struct stranger *stranger)
{
    char log_dir[PATH_MAX];
    struct replica_files found;
    struct node_files files;
    replica_files_examine(host->dir, stranger->shard, &found);
    replica_files_log_dir(host->dir, stranger->shard, log_dir);
    found.identity.joined = found.identity.is_founder = false;
    stranger->is_nameless = sim_percent(50);
    SIM_CHECK(node_files_open(&files, host->dir, stranger->shard, log_dir, NULL) == WALRUS_OK &&
                  node_files_write_identity(&files, &found.identity, NULL) == WALRUS_OK,
              "cannot change an identity");
    if (stranger->is_nameless)
        SIM_CHECK(unlinkat(files.shard_fd, "identity", 0) == 0 && unlinkat(files.shard_fd, "identity.copy", 0) == 0,
                  "cannot remove an identity");
    node_files_close(&files);
}

static void run_other_cluster(void)
{
    char path[PATH_BYTES];
    host = &sim.nodes[1 + sim_below(sim.settings.node_count - 1)];
    host->keeps_seeds = true;
    node_start(host);
    sim_settle();
    DRILL_AWAIT(operator_set_shards(SHARD_COUNT, 1) == WALRUS_OK, sim.settings.settle_ms, "cannot add shards");
    for (uint64_t shard = FIRST_SHARD + 1; shard <= SHARD_COUNT; shard++) {
        struct stranger *stranger = add_stranger(shard);
        DRILL_AWAIT(takes_names(host, shard) && node_run(host, fill, stranger), sim.settings.settle_ms,
                    "the other cluster gets no shard %" PRIu64, shard);
    }
    DRILL_AWAIT(host->state == NODE_RUNNING, sim.settings.settle_ms, "the other cluster does not run");
    sim_settle();
    drill_hold_down(host);
    power_sync_all(host);
    for (struct stranger *stranger = strangers; stranger < strangers + stranger_count; stranger++) {
        if (!lacks_list && sim_percent(30))
            disguise(stranger);
        name_folder(host, stranger->shard, path);
        SIM_CHECK(rename(path, stranger->path) == 0, "cannot move %s", path);
    }
    node_wipe(host);
    host->is_retired = true;
    host->keeps_seeds = false;
}

/* The shard has one copy. */
static void keep_earlier_group(uint64_t shard)
{
    char path[PATH_BYTES];
    const struct layout_shard *place = &shard_checks_layout()->shards[shard];
    const uint64_t group_id = place->group_id;
    struct sim_node *node = &sim.nodes[place->wanted[0] - 1];
    struct stranger *stranger = add_stranger(shard);
    SIM_CHECK(node_run(node, fill, stranger), "a node has ended");
    drill_hold_down(node);
    name_folder(node, shard, path);
    files_copy_tree(path, stranger->path);
    node->config.recover_from = group_id;
    node_start(node);
    DRILL_AWAIT(place->former_id == group_id, sim.settings.settle_ms, "shard %" PRIu64 " is not recovered", shard);
    shard_checks_await_balance();
    node->config.recover_from = 0;
    sim_count("strangers of an earlier Raft group");
}

/* ---- placing them ---- */

/* A node cannot tell a copy of its own that has lost its identity from a stranger that has. */
static bool may_have_begun_copy(const struct sim_node *node, uint64_t shard)
{
    char path[PATH_BYTES];
    uint64_t group_id = 0;
    (void)snprintf(path, sizeof path, "%s/" SHARDED_MARKER, node->dir);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    (void)!pread(fd, &group_id, sizeof group_id, (off_t)(shard * sizeof group_id));
    close(fd);
    return group_id != 0;
}

static void place_stranger(void)
{
    char path[PATH_BYTES];
    struct stranger *stranger = &strangers[sim_below(stranger_count)];
    struct sim_node *node = lacks_list || sim_percent(50) ? host : operator_pick_member();
    name_folder(node, stranger->shard, path);
    if (stranger->place != NULL || access(path, F_OK) == 0 ||
        (stranger->is_nameless && may_have_begun_copy(node, stranger->shard)))
        return;
    node_crash(node);
    power_sync_all(node);
    SIM_CHECK(rename(stranger->path, path) == 0, "cannot move %s", stranger->path);
    scan_folder(path, stranger->text);
    SIM_CHECK(scan.has_text, "%s has no entries", path);
    stranger->sum = scan.sum;
    stranger->place = node;
    sim_note("%s is a stranger", path);
    sim_count("strangers placed");
    (void)snprintf(path, sizeof path, "%s/" SHARDED_MARKER, node->dir);
    SIM_CHECK(!lacks_list || truncate(path, 0) == 0, "cannot empty %s", path);
}

/* ---- a name that another shard has too ---- */

static bool is_renaming;

static void turn_undo_off(struct sim_node *node, void *argument)
{
    (void)argument;
    while (is_renaming)
        (void)service_undo_configure(node->service, &(struct walrus_undo_settings){0}, NULL);
}

static void run_user(void *node)
{
    (void)node_run(node, turn_undo_off, NULL);
}

static void set_name_aside(struct sim_node *node, void *name)
{
    struct peer_visit visit;
    struct service_topic *topic = NULL;
    struct walrus_error error;
    DRILL_AWAIT(operator_create_on(node, FIRST_SHARD, name, &topic, &error) == WALRUS_OK, sim.settings.settle_ms, "%s",
                error.message);
    service_topic_close(topic);
    is_renaming = true;
    sim_spawn_fault(run_user, node);
    struct replica *replica = peer_port_borrow(node->node->port, FIRST_SHARD, &visit);
    if (reconciler_set_aside(node->node, replica, name, &error) == WALRUS_OK)
        sim_count("stray names set aside");
    peer_port_return(node->node->port, &visit);
    is_renaming = false;
}

static void find_either_name(struct sim_node *node, void *argument)
{
    struct walrus_node found;
    (void)argument;
    DRILL_AWAIT(service_lookup(node->service, "stray", &found, NULL) == WALRUS_OK ||
                    service_lookup(node->service, "stray.recovered", &found, NULL) == WALRUS_OK,
                10 * sim_election_ms(), "the reconciler has deleted a topic that it should set aside");
}

/* A user turns undo off while the reconciler renames a topic. */
static void check_stray_name(void)
{
    drill_begin();
    struct sim_node *node = drill_leader();
    SIM_CHECK(node_run(node, set_name_aside, "stray") && node_run(node, find_either_name, NULL), "a node has ended");
}

/* ---- the scenario ---- */

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->changes_members = settings->loses_files = false;
    settings->node_count = settings->first_node_count = 3;
    settings->config.segment_entries = 0;
    settings->fault_ms = 15 * sim_election_ms();
    settings->fault_gap_ms = sim_election_ms();
    settings->client_gap_ms = 4 * sim_election_ms();
    settings->has_batches = false;
    settings->large_per_mille = 0;
    lacks_list = sim_percent(35);
}

static void found(void)
{
    run_other_cluster();
    is_own_cluster = true;
    sim.nodes[0].keeps_seeds = true; /* it has none, and so founds a cluster */
    FOR_EACH_NODE(node)
    {
        node_start(node);
        while (sim.nodes[0].state != NODE_RUNNING)
            (void)sim_wait(sim.nodes, SIM_NEVER);
    }
    sim.nodes[0].keeps_seeds = false;
}

static void set_up(void)
{
    const bool recovers = !lacks_list && sim_percent(40);
    operator_convert(SHARD_COUNT, recovers ? 1 : 1 + (unsigned)sim_below(2));
    shard_checks_await_balance();
    if (recovers)
        keep_earlier_group(FIRST_SHARD + 1 + sim_below(SHARD_COUNT - 1));
}

static void check(void)
{
    if (is_own_cluster)
        shard_checks_follow();
}

static bool is_kept(const struct stranger *stranger)
{
    char pattern[PATH_BYTES];
    glob_t folders = {0};
    bool is_found = false;
    (void)snprintf(pattern, sizeof pattern, "%s/.shard-%" PRIu64 ".*", stranger->place->dir, stranger->shard);
    (void)glob(pattern, 0, NULL, &folders);
    for (size_t i = 0; i < folders.gl_pathc; i++) {
        scan_folder(folders.gl_pathv[i], stranger->text);
        is_found |= lacks_list ? scan.has_text : scan.sum == stranger->sum;
    }
    globfree(&folders);
    return is_found;
}

/* The shards are on their wanted nodes by now, so every stranger has made way. */
static void finish(void)
{
    for (const struct stranger *stranger = strangers; stranger < strangers + stranger_count; stranger++)
        SIM_CHECK(stranger->place == NULL || is_kept(stranger),
                  "node %" PRIu64 " has changed or deleted a stranger's folder of shard %" PRIu64, stranger->place->id,
                  stranger->shard);
    check_stray_name();
}

const struct scenario strangers_scenario = {.name = "strangers",
                                            .weight = 1,
                                            .configure = configure,
                                            .found = found,
                                            .set_up = set_up,
                                            .faults =
                                                (const struct fault[]){{"stranger", 50, place_stranger},
                                                                       {"drain", 5, operator_drain},
                                                                       {"short drain", 5, operator_drain_and_refill},
                                                                       {0}},
                                            .check = check,
                                            .unsettled = shard_checks_find_unbalanced,
                                            .finish = finish};
