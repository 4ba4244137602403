/* A backup must hold all shards as they were at one moment after its start, although writes arrive during the hold. */
#include <stdlib.h>
#include <string.h>

#include "races.h"
#include "service/base/parallel.h"
#include "service/cluster/shards/backup_cut.h"
#include "service/cluster/shards/backup_points.h"
#include "service/core/backup.h"
#include "service/core/local.h"

#define MOMENTS_MAX 4

/* The number of changes in each shard. */
struct moment {
    size_t counts[LAGGING_SHARDS + 1];
};

static struct moment moments[MOMENTS_MAX];
static size_t moment_count;
static struct moment taken;
static enum walrus_code outcome;

/* ---- the connections of the cut ---- */

static enum walrus_code pass_request(struct service *client, const char *name, const struct walrus_slice *argument,
                                     struct service_reply *reply, struct walrus_error *cause)
{
    const struct lagging_copy *copy = client->own;
    if (strcmp(name, POINT_HOLD_REQUEST) == 0)
        return WALRUS_OK; /* the rival's writes were already under way */

    enum walrus_code code = service_request(copy->replica.service, name, argument, reply, cause);
    if (code == WALRUS_OK && strcmp(name, POINT_TAKE_REQUEST) == 0)
        taken.counts[copy->replica.id] = copy->applied_count;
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

static void judge_cut(void)
{
    bool is_moment = false;
    OK(outcome);
    for (size_t i = 0; i < moment_count; i++)
        is_moment |= memcmp(&moments[i], &taken, sizeof taken) == 0;
    assert_true(is_moment);
}

void test_a_backup_has_one_moment_of_all_shards(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_PAUSE, set_up_topics, take_cut, write_in_turn, judge_cut});
}

void test_a_backup_needs_every_shard(void **state)
{
    (void)state;
    set_up_topics();
    near->copies[2].is_cut_off = true;
    take_cut(near);
    FAILS(WALRUS_E_TIMED_OUT, outcome);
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
