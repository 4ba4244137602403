#include "tests/cluster/node/mock_node.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "network/cluster/node/node_requests.h"
#include "network/cluster/replica/replica_files.h"
#include "network/cluster/runner/replica_runner.h"

#define STEPS_MAX 128
#define STEP_BYTES 80
#define HOUR_MS 3600000

struct mock mock;

static atomic_bool is_running;

static struct script {
    struct step {
        char name[STEP_BYTES];
        unsigned count;
    } steps[STEPS_MAX]; /* in the order of their first occurrences */
    unsigned step_count;
    const char *failing;
    enum walrus_code failure;
    int failure_errno;
    const char *awaited;
    void (*action)(void);
    uint64_t now_ms;
    unsigned waits_left;
    bool has_ended;
    void *(*last_thread)(void *);
    void *last_argument;
    struct service_offer offers[NODE_REQUEST_COUNT];
    unsigned offer_count;
    char reply[16384];
} script;

/* ---- steps ---- */

static unsigned find_step(const char *name)
{
    unsigned i = 0;
    while (i < script.step_count && strcmp(script.steps[i].name, name) != 0)
        i++;
    return i;
}

static void count_step(const char name[STEP_BYTES])
{
    const unsigned i = find_step(name);
    assert_true(i < STEPS_MAX);
    if (i == script.step_count) {
        memcpy(script.steps[i].name, name, STEP_BYTES);
        script.steps[i].count = 0;
        script.step_count++;
    }
    script.steps[i].count++;
}

enum walrus_code mock_step(struct walrus_error *error, const char *format, ...)
{
    char name[STEP_BYTES] = "";
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(name, sizeof name, format, arguments);
    va_end(arguments);
    if (script.has_ended)
        return WALRUS_OK;
    if (script.awaited != NULL && strcmp(script.awaited, name) == 0) {
        script.awaited = NULL;
        script.action();
    }
    count_step(name);
    if (script.failing != NULL && strcmp(script.failing, name) == 0)
        return service_fail(error, script.failure, script.failure_errno, "the step '%s' has failed", name);
    return WALRUS_OK;
}

void mock_fail_with(const char *step, enum walrus_code code, int system_errno)
{
    script.failing = step;
    script.failure = code;
    script.failure_errno = system_errno;
}

void mock_fail(const char *step)
{
    mock_fail_with(step, WALRUS_E_TIMED_OUT, ETIMEDOUT);
}

void mock_before(const char *step, void (*action)(void))
{
    script.awaited = step;
    script.action = action;
}

unsigned mock_count(const char *step)
{
    const unsigned i = find_step(step);
    return i < script.step_count ? script.steps[i].count : 0;
}

bool mock_in_order(const char *earlier, const char *later)
{
    return find_step(earlier) < find_step(later) && mock_count(later) > 0;
}

void mock_forget_steps(void)
{
    script.step_count = 0;
}

/* ---- threads and offers ---- */

bool mock_is_running(void)
{
    return is_running;
}

uint64_t mock_now_ms(void)
{
    return script.now_ms;
}

void mock_wait_until(uint64_t end_ms)
{
    if (end_ms > script.now_ms)
        script.now_ms = end_ms;
    (void)mock_step(NULL, "wait");
    if (script.waits_left > 0 && --script.waits_left == 0)
        mock.node->stopping = script.has_ended = true;
}

void mock_run(void *(*run)(void *), void *argument, unsigned wait_count)
{
    script.waits_left = wait_count;
    (void)run(argument);
    script.waits_left = 0;
    mock.node->stopping = script.has_ended = false;
}

void mock_add_thread(void *(*run)(void *), void *argument)
{
    script.last_thread = run;
    script.last_argument = argument;
}

void mock_run_last_thread(unsigned wait_count)
{
    mock_run(script.last_thread, script.last_argument, wait_count);
}

void mock_add_offer(const struct service_offer *offer)
{
    script.offers[script.offer_count++ % NODE_REQUEST_COUNT] = *offer;
}

enum walrus_code mock_request(const char *name, const char *text)
{
    struct service_reply reply = {0};
    const struct service_offer *offer = script.offers;
    OK(node_requests_offer(mock.node, &mock.error));
    while (strcmp(offer->name, name) != 0)
        offer++;
    assert_true(offer->changes || strcmp(name, CLUSTER_STATUS_REQUEST) == 0);
    enum walrus_code code =
        offer->handle(&(struct walrus_slice){text, strlen(text)}, &reply, offer->context, &mock.error);
    (void)snprintf(script.reply, sizeof script.reply, "%.*s", (int)reply.length,
                   reply.data != NULL ? (const char *)reply.data : "");
    free(reply.data);
    return code;
}

const char *mock_reply(void)
{
    return script.reply;
}

/* ---- files ---- */

void mock_write_file(const char *name, const char *text)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", mock.dir, name);
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

bool mock_has_file(const char *name)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", mock.dir, name);
    return access(path, F_OK) == 0;
}

void mock_make_folder(uint64_t shard, const struct identity *identity)
{
    char log_dir[PATH_MAX];
    struct node_files files;
    replica_files_log_dir(mock.dir, shard, log_dir);
    OK(node_files_open(&files, mock.dir, shard, log_dir, NULL));
    if (identity != NULL)
        OK(node_files_write_identity(&files, identity, NULL));
    assert_int_equal(close(openat(files.data_fd, "catalog", O_WRONLY | O_CREAT | O_CLOEXEC, 0600)), 0);
    node_files_close(&files);
}

void mock_make_member(uint64_t shard, uint64_t group_id)
{
    mock_make_folder(shard, &(struct identity){.group_id = group_id, .node_id = 1, .joined = true});
}

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *place)
{
    (void)status, (void)type, (void)place;
    return remove(path);
}

/* ---- the cluster ---- */

void mock_set_members(uint64_t shard, const char *nodes)
{
    struct replica *replica = &mock.copies[shard].replica;
    struct replica_view *view = &replica->view;
    view->member_count = (unsigned)strlen(nodes);
    view->membership_settled = true;
    for (unsigned i = 0; i < view->member_count; i++) {
        const uint64_t id = (uint64_t)(nodes[i] - '0');
        view->members[i] = (struct member){.id = id, .is_voter = true};
        (void)snprintf(view->members[i].address, ADDRESS_MAX, "node%c:1", nodes[i]);
        replica->reports[id] = (struct report){.id = id, .is_asked = true, .answers = true, .is_sound = true};
    }
    roster_of_view(view, &replica->identity.roster);
}

void mock_publish_layout(void)
{
    mock.node->layout = mock.layout;
    mock.node->layout_is_current = true;
    mock.node->is_ready = mock.layout.is_ready;
}

void mock_want(uint64_t shard, const char *nodes)
{
    struct layout_shard *place = &mock.layout.shards[shard];
    place->wanted_count = (unsigned)strlen(nodes);
    for (unsigned i = 0; i < place->wanted_count; i++)
        place->wanted[i] = (uint64_t)(nodes[i] - '0');
    mock_publish_layout();
}

void mock_lead(uint64_t shard)
{
    struct replica *replica = &mock.copies[shard].replica;
    replica->leading_term = 1;
    replica->view.role = ROLE_LEADER;
    replica->view.leader = 1;
}

void mock_stop_peer(uint64_t id)
{
    mock.peers[id].refusal = (struct walrus_error){.code = WALRUS_E_IO, .system_errno = ECONNREFUSED};
}

static void note_end(void *context, const struct walrus_error *error)
{
    (void)context;
    (void)mock_step(NULL, error != NULL ? "node fails" : "node leaves");
}

static void prepare_copy(uint64_t shard)
{
    struct mock_copy *copy = &mock.copies[shard];
    struct replica *replica = &copy->replica;
    copy->has_begun = true;
    replica->id = shard;
    replica->config = mock.node->config;
    replica->service = &copy->service;
    replica->outbox = (struct outbox *)copy;
    replica->group_id = GROUP_OF(shard);
    replica->machine.level = LEVEL_NEWEST;
    replica->state.phase = PHASE_RUNNING;
    replica->state.copy = COPY_SERVING;
    replica->view = (struct replica_view){.id = 1, .role = ROLE_FOLLOWER, .leader = 2};
    mock_set_members(shard, "123");
}

int mock_end(void **state)
{
    (void)state;
    if (!is_running)
        return 0;
    is_running = false;
    script.has_ended = true;
    for (uint64_t id = FIRST_SHARD; id <= SHARDS_MAX; id++)
        (void)runner_free(mock.node->runners[id], NULL);
    free(mock.node);
    assert_int_equal(nftw(mock.dir, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
    for (uint64_t id = 0; id <= MOCK_SHARDS; id++)
        assert_int_equal(mock.copies[id].borrower_count, 0);
    return 0;
}

void mock_begin(void)
{
    (void)mock_end(NULL);
    memset(&mock, 0, sizeof mock);
    script = (struct script){.now_ms = HOUR_MS};
    (void)snprintf(mock.dir, sizeof mock.dir, "/tmp/walrus-mock-node.XXXXXX");
    assert_non_null(mkdtemp(mock.dir));
    mock.node = calloc(1, sizeof *mock.node);
    assert_non_null(mock.node);
    mock.node->dir = mock.dir;
    mock.node->config = (struct cluster_config){.log.data_dir = mock.dir,
                                                .node_id = 1,
                                                .election_timeout_ms = 1000,
                                                .write_timeout_ms = 5000,
                                                .retention_interval_ms = HOUR_MS,
                                                .failed = note_end};
    mock.layout = (struct layout){.version = 1,
                                  .directory_id = GROUP_OF(DIRECTORY_SHARD),
                                  .cluster_id = GROUP_OF(FIRST_SHARD),
                                  .copies = 2,
                                  .shard_count = MOCK_SHARDS};
    for (uint64_t id = 0; id <= MOCK_SHARDS; id++)
        prepare_copy(id);
    is_running = true;
}

void mock_begin_unsharded(void)
{
    mock_begin();
    mock.copies[FIRST_SHARD].is_open = true;
}

void mock_begin_sharded(void)
{
    mock_begin();
    OK(replica_files_mark(mock.dir, NULL));
    mock.copies[DIRECTORY_SHARD].is_open = true;
    mock_set_members(DIRECTORY_SHARD, "1234");
    mock.node->directory = &mock.copies[DIRECTORY_SHARD].replica;
    mock.node->has_directory = mock.node->is_marked = true;
    mock.layout.is_ready = true;
    for (uint64_t id = 1; id <= MOCK_NODES; id++)
        mock.layout.nodes[mock.layout.node_count++].id = id;
    for (uint64_t id = FIRST_SHARD; id <= MOCK_SHARDS; id++) {
        mock.layout.shards[id] = (struct layout_shard){.group_id = GROUP_OF(id), .takes_names = true};
        mock.shards[id] = (struct mock_shard){.voters = "23", .leader = 2, .level = LEVEL_NEWEST};
        mock_want(id, "23");
    }
    mock_forget_steps();
}
