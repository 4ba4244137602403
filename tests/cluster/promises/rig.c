#include "tests/cluster/promises/rig.h"

#include <ftw.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "network/cluster/calls/peer_port.h"
#include "network/cluster/machine/replicated.h"
#include "network/cluster/monitor/status.h"
#include "tests/cluster/scripted_node.h"

#define HOUR_MS 3600000

struct rig rig;

/* ---- stand-ins ---- */

/* No test here cuts the power. */
STAND_IN(int, fsync, int fd)
{
    (void)fd;
    return 0;
}

STAND_IN(int, fdatasync, int fd)
{
    (void)fd;
    return 0;
}

int UvOsIoDestroy(unsigned long context); /* private to libraft */

/* libraft's io_destroy() waits about 25 ms each time. The exit frees all contexts at once. */
STAND_IN(int, UvOsIoDestroy, unsigned long context)
{
    (void)context;
    return 0;
}

/* The images of the tests are static. */
STAND_IN(struct image *, image_share, struct image *image)
{
    return image;
}

STAND_IN(void, image_release, struct image *image)
{
    (void)image;
}

STAND_IN(bool, replica_wait, struct replica *replica, uint64_t ms)
{
    (void)replica, (void)ms;
    return rig.on_wait != NULL && rig.on_wait();
}

STAND_IN(enum walrus_code, replicated_command, struct service *service, enum command_type kind, const void *body,
         size_t length, struct walrus_error *error)
{
    (void)service, (void)error;
    if (kind != COMMAND_BARRIER) {
        rig.command_count++;
        rig.command_end = length >= 8 ? wire_load64((const uint8_t *)body + length - 8) : 0;
        return WALRUS_OK;
    }
    rig.barrier_count++;
    if (rig.on_barrier != NULL)
        rig.on_barrier();
    return rig.barrier_code;
}

STAND_IN(enum walrus_code, status_fetch, struct replica *replica, const char *address, uint64_t id,
         struct report *report, struct roster *roster, uint64_t *group_id, struct walrus_error *error)
{
    const struct rig_peer *peer = &rig.peers[address[strlen("node-")] - '0'];
    (void)replica, (void)id;
    *report = peer->report;
    if (roster != NULL)
        *roster = peer->roster;
    if (group_id != NULL)
        *group_id = RIG_GROUP;
    return peer->is_silent ? service_fail(error, WALRUS_E_IO, ECONNREFUSED, "no answer") : WALRUS_OK;
}

STAND_IN(struct replica *, peer_port_borrow, struct peer_port *port, uint64_t shard_id, struct peer_visit *visit)
{
    (void)port, (void)visit;
    return shard_id == rig.replica.id ? &rig.replica : NULL;
}

STAND_IN(void, peer_port_return, struct peer_port *port, struct peer_visit *visit)
{
    (void)port, (void)visit;
}

/* ---- the replica ---- */

struct roster rig_roster(const char *members)
{
    struct roster roster = {0};
    for (; *members != '\0'; members++) {
        if (*members == 's')
            continue;
        struct roster_member *member = &roster.members[roster.count++];
        member->id = (uint64_t)(*members - '0');
        member->is_voter = members[1] != 's';
        (void)snprintf(member->address, sizeof member->address, "node-%c", *members);
    }
    return roster;
}

void rig_set_members(const char *members)
{
    const struct roster roster = rig_roster(members);
    struct replica_view *view = &rig.replica.view;
    rig.replica.identity.roster = roster;
    view->member_count = roster.count;
    for (unsigned i = 0; i < roster.count; i++) {
        view->members[i] = (struct member){.id = roster.members[i].id, .is_voter = roster.members[i].is_voter};
        memcpy(view->members[i].address, roster.members[i].address, ADDRESS_MAX);
    }
}

static void ignore_failure(void *context, const struct walrus_error *error)
{
    (void)context, (void)error;
}

int rig_set_up(void **state)
{
    struct replica *replica = &rig.replica;
    memset(&rig, 0, sizeof rig);
    (void)snprintf(rig.dir, sizeof rig.dir, "/dev/shm/walrus-promises-XXXXXX");
    assert_non_null(mkdtemp(rig.dir));
    replica->id = 1;
    replica->config = (struct cluster_config){.node_id = 1,
                                              .address = "node-1",
                                              .election_timeout_ms = HOUR_MS,
                                              .write_timeout_ms = HOUR_MS,
                                              .failed = ignore_failure};
    replica->config.log.data_dir = replica->config.order.node_dir = rig.dir;
    replica->identity = (struct identity){.group_id = RIG_GROUP, .node_id = 1, .joined = true, .address = "node-1"};
    replica->group_id = RIG_GROUP;
    replica->view.id = 1;
    replica->wake_fd = -1;
    replica->outbox = outbox_create(&(struct outbox_config){0});
    replica->state.copy = COPY_SERVING;
    replica->space.segment_bytes = 65536;
    replica->space.free_bytes = UINT64_MAX;
    rig_set_members("123");
    assert_int_equal(node_files_open(&replica->files, rig.dir, 1, rig.dir, NULL), WALRUS_OK);
    /* libraft's synchronous writes cost nothing in memory. */
    assert_int_equal(script_set_up(state), 0);
    assert_int_equal(rmdir(script.path), 0);
    (void)snprintf(script.path, sizeof script.path, "%s/scripted", rig.dir);
    return mkdir(script.path, 0700);
}

static int remove_file(const char *path, const struct stat *status, int type, struct FTW *place)
{
    (void)status, (void)type, (void)place;
    return remove(path);
}

int rig_tear_down(void **state)
{
    outbox_destroy(rig.replica.outbox);
    node_files_close(&rig.replica.files);
    return script_tear_down(state) == 0 ? nftw(rig.dir, remove_file, 8, FTW_DEPTH | FTW_PHYS) : -1;
}

void rig_reset(void)
{
    assert_int_equal(rig_tear_down(NULL), 0);
    assert_int_equal(rig_set_up(NULL), 0);
}

void rig_block_identity(void)
{
    assert_int_equal(mkdirat(rig.replica.files.shard_fd, "identity.copy.new", 0700), 0);
}

struct identity rig_read_identity(void)
{
    struct identity identity;
    bool is_damaged = false;
    assert_int_equal(node_files_read_identity(&rig.replica.files, &identity, &is_damaged, NULL), WALRUS_OK);
    assert_false(is_damaged);
    return identity;
}

void rig_put_file(const char *folder, const char *name, const char *text)
{
    char path[2 * PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", folder, name);
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

bool rig_has_file(const char *folder, const char *name)
{
    char path[2 * PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", folder, name);
    return access(path, F_OK) == 0;
}

int main(int argc, char **argv)
{
    int (*const files[])(void) = {test_calls,     test_enrolling, test_following, test_leading,  test_recovering,
                                  test_scrubbing, test_serving,   test_starting,  test_surveying};
    int failure_count = 0;
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    for (size_t i = 0; i < COUNT_OF(files); i++)
        failure_count += files[i]();
    return failure_count != 0;
}
