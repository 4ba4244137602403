/* What a node concludes from its peers' answers and from its own files. This file has the rig. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "network/cluster/monitor/status.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "tests/cluster/watch/watch.h"

struct rig rig;

/* ---- time ---- */

static void pass_time(uint64_t ms)
{
    rig.now_ms += ms;
    if (rig_waited_ms() >= PATIENCE_MS)
        rig.replica.state.phase = PHASE_STOPPING;
    if (rig.on_wait != NULL)
        rig.on_wait();
}

uint64_t rig_waited_ms(void)
{
    return rig.now_ms - BEGIN_MS;
}

STAND_IN(int, clock_gettime, clockid_t clock, struct timespec *time)
{
    (void)clock;
    *time = timespec_of_ms(rig.now_ms);
    return 0;
}

STAND_IN(int, nanosleep, const struct timespec *time, struct timespec *left)
{
    (void)left;
    pass_time((uint64_t)time->tv_sec * 1000 + (uint64_t)time->tv_nsec / 1000000);
    return 0;
}

STAND_IN(bool, replica_wait, struct replica *replica, uint64_t ms)
{
    pass_time(ms);
    return !replica_is_stopping(replica);
}

STAND_IN(void, say, enum say_level level, const char *format, ...)
{
    (void)level, (void)format;
}

/* ---- peers ---- */

static enum walrus_code reach(const char *address, struct walrus_error *error)
{
    rig.dialed_id = strtoull(address + strlen("node"), NULL, 10);
    const struct fake_peer *peer = &rig.peers[rig.dialed_id];
    return peer->code == WALRUS_OK ? WALRUS_OK : service_fail(error, peer->code, peer->system_errno, "no answer");
}

STAND_IN(enum walrus_code, status_fetch, struct replica *replica, const char *address, uint64_t id,
         struct report *report, struct roster *roster, uint64_t *group_id, struct walrus_error *error)
{
    (void)replica, (void)id;
    enum walrus_code code = reach(address, error);
    const struct fake_peer *peer = &rig.peers[rig.dialed_id];
    if (group_id != NULL)
        *group_id = peer->group_id;
    if (code == WALRUS_OK)
        *report = peer->report;
    if (code == WALRUS_OK && roster != NULL)
        *roster = peer->roster;
    return code;
}

STAND_IN(enum walrus_code, peer_dial, struct replica *replica, const char *address, uint64_t id,
         enum peer_purpose purpose, struct peer *peer, struct walrus_error *error)
{
    (void)replica, (void)id, (void)purpose;
    *peer = (struct peer){.link.fd = -1};
    return reach(address, error);
}

STAND_IN(void, peer_close, struct peer *peer)
{
    (void)peer;
}

struct roster rig_roster(unsigned count, uint64_t index)
{
    struct roster roster = {.index = index, .count = count};
    for (unsigned i = 0; i < count; i++) {
        roster.members[i] = (struct roster_member){.id = i + 1, .is_voter = true};
        (void)snprintf(roster.members[i].address, ADDRESS_MAX, "node%u", i + 1);
    }
    return roster;
}

struct fake_peer *rig_answer(uint64_t id, uint64_t group_id)
{
    struct fake_peer *peer = &rig.peers[id];
    *peer = (struct fake_peer){.group_id = group_id};
    peer->report = (struct report){.id = id, .answers = true, .level = LEVEL_NEWEST, .is_empty = group_id == 0};
    if (group_id != 0)
        peer->roster = rig.replica.identity.roster;
    return peer;
}

void rig_fail(uint64_t id, enum walrus_code code, int system_errno)
{
    rig.peers[id] = (struct fake_peer){.code = code, .system_errno = system_errno};
}

void rig_set_voters(unsigned count)
{
    rig.replica.identity.roster = rig_roster(count, MEMBERS_INDEX);
    for (uint64_t id = 2; id <= count; id++)
        rig.replica.reports[id] = rig_answer(id, GROUP_ID)->report;
}

void rig_add_seed(uint64_t id)
{
    static const char *const addresses[NODE_COUNT] = {"node1", "node2", "node3", "node4", "node5", "node6"};
    struct cluster_config *config = &rig.replica.config;
    config->seeds[config->seed_count++] = addresses[id - 1];
}

/* ---- the replica ---- */

void rig_reset(void)
{
    struct replica *replica = &rig.replica;
    const int folder_fd = replica->files.shard_fd;
    outbox_destroy(replica->outbox);
    memset(replica, 0, sizeof *replica);
    replica->files.shard_fd = folder_fd;
    replica->id = 1;
    replica->config = (struct cluster_config){
        .node_id = 1, .address = "node1", .election_timeout_ms = 1000, .write_timeout_ms = 5000};
    replica->wake_pending = true; /* there is no loop to wake */
    replica->outbox = outbox_create(&(struct outbox_config){.origin = {1, 1, 1}});
    replica->state = (struct replica_state){PHASE_RUNNING, COPY_SERVING, VOTE_TRUSTED};
    replica->group_id = GROUP_ID;
    replica->identity = (struct identity){.group_id = GROUP_ID, .node_id = 1, .joined = true};
    replica->identity.roster = rig_roster(3, MEMBERS_INDEX);
    for (uint64_t id = 1; id <= NODE_COUNT; id++)
        rig_fail(id, WALRUS_E_IO, ECONNREFUSED);
    rig.now_ms = BEGIN_MS;
    rig.on_wait = NULL;
}

int rig_set_up(void **state)
{
    const char *parent = getenv("TMPDIR");
    (void)state;
    (void)snprintf(rig.folder, sizeof rig.folder, "%s/walrus-watch.XXXXXX", parent != NULL ? parent : "/tmp");
    if (mkdtemp(rig.folder) == NULL)
        return -1;
    rig.replica.files.shard_fd = open(rig.folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    rig_reset();
    return 0;
}

int rig_tear_down(void **state)
{
    static const char *const names[] = {"unchecked", "witness", "link"};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(names); i++)
        (void)unlinkat(rig.replica.files.shard_fd, names[i], 0);
    close(rig.replica.files.shard_fd);
    outbox_destroy(rig.replica.outbox);
    rig.replica.outbox = NULL;
    return rmdir(rig.folder);
}

int main(void)
{
    int failure_count = run_starts() + run_comparisons() + run_copies() + run_healths() + run_rounds();
    failure_count += run_witnesses() + run_forwarding() + run_lives();
    return failure_count > 0;
}
