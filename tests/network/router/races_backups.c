/* A backup must hold all shards as they were at one moment after its start, although writes arrive during the hold. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "races.h"
#include "network/cluster/shards/node_calls.h"
#include "service/base/parallel.h"
#include "network/cluster/shards/backup_cut.h"
#include "network/cluster/shards/backup_points.h"
#include "service/core/backup.h"
#include "service/core/local.h"
#include "service/core/rows.h"

#define MOMENTS_MAX 4

/* The number of changes in each shard. */
struct moment {
    size_t counts[LAGGING_SHARDS + 1];
};

static struct moment moments[MOMENTS_MAX];
static size_t moment_count;
static struct moment taken;
static enum walrus_code outcome;

static struct holds {
    uint64_t ms[LAGGING_SHARDS + 1]; /* for which each shard holds its writes; 0: it does not */
    uint64_t longest_ms;
    void (*after_point)(uint64_t shard); /* may be NULL */
    bool has_large_points;
} holds;

/* Answers as a gateway does if the reply exceeds one message. */
static enum walrus_code refuse_reply(void *context, const char *name, const struct walrus_slice *argument,
                                     struct service_reply *reply, struct walrus_error *cause)
{
    (void)context, (void)name, (void)argument, (void)reply;
    return service_fail(cause, WALRUS_E_TOO_LARGE, EMSGSIZE, "the reply is too large to send");
}

/* ---- the connections of the cut ---- */

static enum walrus_code pass_request(struct service *client, const char *name, const struct walrus_slice *argument,
                                     struct service_reply *reply, struct walrus_error *cause)
{
    const struct lagging_copy *copy = client->own;
    if (strcmp(name, POINT_HOLD_REQUEST) == 0) {
        holds.ms[copy->replica.id] = wire_load64(argument->data);
        holds.longest_ms = MAX(holds.longest_ms, holds.ms[copy->replica.id]);
        return WALRUS_OK; /* the rival's writes were already under way */
    }
    if (holds.has_large_points && copy->replica.id == 2 && strcmp(name, POINT_TAKE_REQUEST) == 0)
        return refuse_reply(NULL, name, argument, reply, cause);

    enum walrus_code code = service_request(copy->replica.service, name, argument, reply, cause);
    if (code == WALRUS_OK && strcmp(name, POINT_TAKE_REQUEST) == 0) {
        taken.counts[copy->replica.id] = copy->applied_count;
        if (holds.after_point != NULL)
            holds.after_point(copy->replica.id);
    }
    return code;
}

STAND_IN(enum walrus_code, node_connect_same, struct cluster_node *node, uint64_t shard, struct service **client,
         struct walrus_error *cause)
{
    static const struct service_backend backend = {.reads = &local_reads, .request = pass_request};
    (void)node;
    return service_create(&backend, &near->copies[shard], NULL, 1, client, cause);
}

STAND_IN(void, parallel_run, const struct parallel_calls *calls)
{
    for (size_t i = 0; i < calls->count; i++)
        calls->call((char *)calls->items + i * calls->item_bytes);
}

/* ---- the race ---- */

static void note_moment(void)
{
    lagging_catch_up(far);
    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++)
        moments[moment_count].counts[shard] = far->copies[shard].applied_count;
    moment_count++;
}

static void set_up_topics(void)
{
    assert_true(put_letter(near, "first", 'a') && put_letter(far, "second", 'a') && put_letter(far, "first", 'b'));
    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++)
        OK(backup_points_offer(&near->copies[shard].replica, &error));
    OK(backup_cut_offer(&near->node, &error));
    holds = (struct holds){0};
    taken = (struct moment){0};
    moment_count = 0;
    note_moment();
}

static void take_cut(struct lagging_node *node)
{
    struct service_reply reply = {0};
    struct service_caller caller = {0};
    outcome = service_answer(node->router, &caller, BACKUP_CUT_REQUEST, &(struct walrus_slice){0}, &reply, &error);
    service_caller_end(&caller);
    free(reply.data);
}

static void write_in_turn(struct lagging_node *node)
{
    assert_true(put_letter(node, "first", 'c'));
    note_moment();
    assert_true(put_letter(node, "second", 'd'));
    note_moment();
}

static void expect_no_hold(void)
{
    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++)
        assert_int_equal(holds.ms[shard], 0);
}

static void judge_cut(void)
{
    bool is_moment = false;
    OK(outcome);
    for (size_t i = 0; i < moment_count; i++)
        is_moment |= memcmp(&moments[i], &taken, sizeof taken) == 0;
    assert_true(is_moment);
    expect_no_hold();
    assert_in_range(holds.longest_ms, 1, near->node.config.write_timeout_ms - 1); /* so no writer times out */
}

void test_a_backup_has_one_moment_of_all_shards(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_PAUSE, set_up_topics, take_cut, write_in_turn, judge_cut});
}

void test_a_backup_explains_a_large_point(void **state)
{
    char path[PATH_MAX];
    (void)state;
    set_up_topics();
    holds.has_large_points = true;
    take_cut(near);
    assert_int_equal(outcome, WALRUS_E_TOO_LARGE);
    assert_non_null(strstr(error.message, "shard 2"));
    assert_non_null(strstr(error.message, "'unique'"));
    expect_no_hold();

    lagging_make_folder("copy", path);
    const struct service_backup backup = {.destination = path, .request = refuse_reply};
    assert_int_equal(service_backup(near->router, &backup, &error), WALRUS_E_TOO_LARGE);
    assert_non_null(strstr(error.message, "'unique'"));
}

void test_a_backup_needs_every_shard(void **state)
{
    (void)state;
    set_up_topics();
    near->copies[2].is_cut_off = true;
    take_cut(near);
    FAILS(WALRUS_E_TIMED_OUT, outcome);
    assert_int_equal(holds.longest_ms, 0); /* the other shards go on with their writes */
    near->copies[2].is_cut_off = false;

    near->node.layout.shards[2].awaits_restore = true;
    take_cut(near);
    FAILS(WALRUS_E_TIMED_OUT, outcome);
    near->node.layout.shards[2].awaits_restore = false;

    near->node.layout.is_ready = false;
    take_cut(near);
    FAILS(WALRUS_E_TIMED_OUT, outcome);
}

static void judge_failed_cut(void)
{
    expect_no_hold();
    if (outcome == WALRUS_OK)
        judge_cut();
}

void test_a_failed_backup_holds_no_writes(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_TIMEOUT, set_up_topics, take_cut, write_in_turn, judge_failed_cut});
}

static void write_to_first_shard(uint64_t shard)
{
    if (shard == 1)
        assert_true(put_letter(far, "first", 'w'));
}

void test_a_backup_fails_if_writes_never_pause(void **state)
{
    (void)state;
    set_up_topics();
    near->node.config.write_timeout_ms = 0; /* each attempt has time for one point */
    holds.after_point = write_to_first_shard;
    take_cut(near);
    FAILS(WALRUS_E_TIMED_OUT, outcome);
}

static void add_second_shard(uint64_t shard)
{
    (void)shard;
    near->node.layout.shard_count = 2;
}

void test_a_backup_has_a_shard_that_is_added_meanwhile(void **state)
{
    (void)state;
    set_up_topics();
    near->node.layout.shard_count = 1;
    lagging_old_shard_count = 1;
    holds.after_point = add_second_shard;
    take_cut(near);
    judge_cut();
}

/* ---- the copy ---- */

struct copying {
    struct service_caller caller;
    uint64_t shard;
};

static enum walrus_code ask_for_part(void *context, const char *name, const struct walrus_slice *argument,
                                     struct service_reply *reply, struct walrus_error *cause)
{
    struct copying *copying = context;
    struct buffer request = {0};
    wire_put_number(&request, copying->shard);
    row_put_text(&request, name);
    if (argument != NULL && argument->length > 0)
        buffer_append(&request, argument->data, argument->length);
    enum walrus_code code = service_answer(near->router, &copying->caller, BACKUP_SHARD_REQUEST,
                                           &(struct walrus_slice){request.bytes, request.length}, reply, cause);
    buffer_free(&request);
    return code;
}

static void expect_part(struct copying *copying, uint64_t shard, const char *name, const char *letters)
{
    char path[PATH_MAX];
    struct walrus_options options;
    struct service *part = NULL;
    lagging_make_folder(name, path);
    copying->shard = shard;
    const struct service_backup backup = {.destination = path, .context = copying, .request = ask_for_part};
    OK(service_backup(near->router, &backup, &error));

    OK(walrus_options_init(&options, &error));
    options.data_dir = path;
    options.access = WALRUS_READ_ONLY;
    OK(service_open_local(&options, &part, &error));
    assert_string_equal(read_letters(part, name), letters);
    OK(service_close(part, &error));
}

static void write_once(uint64_t shard)
{
    write_to_first_shard(shard);
    if (shard == 1)
        holds.after_point = NULL;
}

void test_a_backup_copies_the_last_points(void **state)
{
    struct client_sessions *clients = &near->node.directory->machine.clients;
    struct copying copying = {0};
    struct service_reply reply = {0};
    (void)state;
    set_up_topics();
    sessions_init(clients);
    OK(sessions_command(clients, &(struct session_command){SESSION_REVOKE, .text = "eve"}, &(struct session_effects){0},
                        &error));
    holds.after_point = write_once;
    OK(service_answer(near->router, &copying.caller, BACKUP_CUT_REQUEST, &(struct walrus_slice){0}, &reply, &error));
    assert_non_null(memmem(reply.data, reply.length, "eve", 3));
    free(reply.data);
    sessions_fini(clients);

    assert_true(put_letter(near, "first", 'x') && put_letter(near, "second", 'x'));
    expect_part(&copying, 1, "first", "abw");
    expect_part(&copying, 2, "second", "a");

    /* The points end with their connection. */
    service_caller_end(&copying.caller);
    copying = (struct copying){.shard = 1};
    reply = (struct service_reply){0};
    FAILS(WALRUS_E_IO, ask_for_part(&copying, BACKUP_CONFIRM_REQUEST, NULL, &reply, &error));
    service_caller_end(&copying.caller);
}

/* ---- a change that has waited for the point ---- */

static bool writes_at_resume;

// NOLINTNEXTLINE(bugprone-reserved-identifier): the linker chooses this name
__typeof__(service_resume) __real_service_resume;

STAND_IN(void, service_resume, struct service *paused)
{
    __real_service_resume(paused);
    if (writes_at_resume) {
        writes_at_resume = false;
        assert_true(put_letter(near, "first", 'w'));
    }
}

static enum walrus_code ask_first_shard(struct service_caller *caller, const char *request)
{
    struct service_reply reply = {0};
    enum walrus_code code =
        service_answer(copy_of(near, 1), caller, request, &(struct walrus_slice){0}, &reply, &error);
    free(reply.data);
    return code;
}

void test_a_point_that_lacks_a_change_is_outdated(void **state)
{
    struct service_caller caller = {0};
    (void)state;
    set_up_topics();
    OK(ask_first_shard(&caller, POINT_TAKE_REQUEST));
    OK(ask_first_shard(&caller, POINT_COMPARE_REQUEST));
    assert_true(put_letter(far, "first", 'c'));
    FAILS(WALRUS_E_BUSY, ask_first_shard(&caller, POINT_COMPARE_REQUEST));

    writes_at_resume = true;
    OK(ask_first_shard(&caller, POINT_TAKE_REQUEST));
    assert_false(writes_at_resume);
    FAILS(WALRUS_E_BUSY, ask_first_shard(&caller, POINT_COMPARE_REQUEST));
    service_caller_end(&caller);
}
