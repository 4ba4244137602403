/* Whom a recovery asks, what it makes of the answers, and how a node answers it. */
#include "tests/cluster/promises/rig.h"

#include "network/cluster/replica/generation.h"
#include "service/base/parallel.h"
#include "network/cluster/monitor/status.h"
#include "network/cluster/recovery/survey.h"

static struct answer {
    enum walrus_code code;
    int system_errno;
    bool is_sharded;
    bool is_starting;
    struct report report;
    const char *members;
} answers[RIG_NODES_MAX + 1];

static struct survey survey;
static struct peer_port *port;
static atomic_bool is_sharded;
static bool members_keep_changing;

static json_t *describe(void *context)
{
    (void)context;
    return json_object();
}

static const struct recovery_host host = {&rig.replica.config, &port, &is_sharded, .describe = describe};

STAND_IN(void, parallel_run, const struct parallel_calls *calls)
{
    for (size_t i = 0; i < calls->count; i++)
        calls->call((uint8_t *)calls->items + i * calls->item_bytes);
    if (members_keep_changing)
        answers[1].members = strlen(answers[1].members) == 3 ? "1234" : "123";
}

STAND_IN(enum walrus_code, recovery_call, const struct recovery_host *caller, const struct roster_member *member,
         const struct peer_call *call, json_t **reply, struct walrus_error *error)
{
    const struct answer *answer = &answers[member->id];
    (void)caller, (void)call;
    if (answer->code != WALRUS_OK)
        return service_fail(error, answer->code, answer->system_errno, "no answer");
    struct status status = {answer->report, rig_roster(answer->members), .client_address = ""};
    status.report.id = member->id;
    status.report.level = LEVEL_NEWEST;
    status.report.answers = !answer->is_starting;
    json_t *copy = status_print(&status);
    (void)json_object_set_new(copy, "shard", json_integer(1));
    (void)json_object_set_new(copy, "group", json_integer(RIG_GROUP));
    *reply = json_pack("{s:[o], s:b}", "replicas", copy, "sharded", answer->is_sharded);
    return WALRUS_OK;
}

STAND_IN(enum walrus_code, generation_freeze, struct replica *replica, uint64_t number, struct walrus_error *error)
{
    (void)replica, (void)number, (void)error;
    return WALRUS_OK;
}

static void let_all_answer(void)
{
    members_keep_changing = false;
    is_sharded = false;
    for (unsigned id = 1; id <= RIG_NODES_MAX; id++)
        answers[id] = (struct answer){.report = {.last_term = 2, .last_index = 10}, .members = "123"};
}

/* The ids of the nodes in the survey, or NULL if it fails. */
static const char *take(void)
{
    static char ids[MEMBERS_MAX + 1];
    const enum walrus_code code = survey_take(&host, &survey, &rig.error);
    memset(ids, 0, sizeof ids);
    for (unsigned i = 0; i < survey.node_count; i++)
        ids[i] = (char)('0' + survey.nodes[i].member.id);
    survey_clear(&survey);
    return code == WALRUS_OK ? ids : NULL;
}

static void only_a_silent_node_can_be_given_up(void **state)
{
    static const struct answer living[] = {{WALRUS_E_IO, EMFILE},
                                           {WALRUS_E_WOULD_BLOCK, EAGAIN},
                                           {WALRUS_E_WOULD_BLOCK, ENXIO},
                                           {WALRUS_E_VERSION, ENOSYS},
                                           {WALRUS_E_PERMISSION, EPERM},
                                           {WALRUS_E_PERMISSION, PEER_REPLACED},
                                           {.is_sharded = true, .members = "123"}};
    const struct answer silent = {WALRUS_E_IO, ECONNREFUSED};
    (void)state;
    let_all_answer();
    for (unsigned id = 2; id <= 3; id++) {
        for (size_t i = 0; i < COUNT_OF(living); i++) {
            answers[id] = living[i];
            assert_null(take());
        }
        answers[id] = silent;
        assert_non_null(take());
    }
    answers[1] = silent;
    assert_null(take());
}

/* Two recoveries must freeze in one order, so the ids are sorted. */
static void a_survey_asks_the_members_of_the_most_advanced_node(void **state)
{
    (void)state;
    let_all_answer();
    answers[2] = (struct answer){.report = {.last_term = 1, .last_index = 20}, .members = "1235"};
    assert_string_equal(take(), "123");
    answers[3] = (struct answer){.report = {.last_term = 2, .last_index = 11}, .members = "431"};
    assert_string_equal(take(), "134");
    answers[4] = (struct answer){.report = {.last_term = 1, .generation.number = 1}, .members = "1346"};
    assert_string_equal(take(), "1346");
    answers[4].members = "1344";
    assert_string_equal(take(), "134");
    answers[4].members = "346";
    assert_null(take());
}

static void a_survey_of_changing_members_fails(void **state)
{
    (void)state;
    let_all_answer();
    answers[1].members = "1234";
    members_keep_changing = true;
    assert_null(take());
}

static void a_survey_tells_voters_and_running_copies_from_others(void **state)
{
    (void)state;
    let_all_answer();
    answers[2].members = "123s";
    answers[3].is_starting = true;
    assert_int_equal(survey_take(&host, &survey, &rig.error), WALRUS_OK);
    assert_true(survey.nodes[1].copies[0].is_running);
    assert_int_equal(survey.nodes[1].copies[0].voter_count, 2);
    assert_int_equal(survey.nodes[2].copy_count, 1);
    assert_false(survey.nodes[2].copies[0].is_running);
    survey_clear(&survey);
}

static enum walrus_code freeze(uint64_t shard, uint64_t group_id)
{
    const struct peer_call call = {CALL_RECOVERY, {RECOVERY_FREEZE, shard, group_id, 1}};
    return recovery_answer(&host, &call, NULL, &rig.error);
}

static void a_recovery_reaches_only_the_running_copy_that_it_has_surveyed(void **state)
{
    (void)state;
    assert_int_equal(freeze(1, RIG_GROUP), WALRUS_E_WOULD_BLOCK);
    rig.replica.state.phase = PHASE_RUNNING;
    assert_int_equal(freeze(1, RIG_GROUP), WALRUS_OK);
    assert_int_equal(freeze(1, RIG_GROUP + 1), WALRUS_E_WOULD_BLOCK);
    assert_int_equal(freeze(2, RIG_GROUP), WALRUS_E_WOULD_BLOCK);

    const struct peer_call unknown = {CALL_RECOVERY, {RECOVERY_FOLLOW + 1, 1, RIG_GROUP}};
    assert_int_equal(recovery_answer(&host, &unknown, NULL, &rig.error), WALRUS_E_VERSION);
    rig.replica.state.phase = PHASE_STOPPING;
    assert_int_equal(freeze(1, RIG_GROUP), WALRUS_E_WOULD_BLOCK);
}

static size_t count_stored(void)
{
    struct buffer reply = {0};
    assert_int_equal(node_files_write_identity(&rig.replica.files, &rig.replica.identity, NULL), WALRUS_OK);
    assert_int_equal(recovery_answer(&host, &(struct peer_call){CALL_RECOVERY, {RECOVERY_SURVEY}}, &reply, NULL),
                     WALRUS_OK);
    json_t *answer = json_loadb(reply.chars, reply.length, 0, NULL);
    const size_t count = json_array_size(json_object_get(answer, "stored"));
    assert_true(json_is_true(json_object_get(answer, "sharded")));
    json_decref(answer);
    buffer_free(&reply);
    return count;
}

static void a_node_lists_each_closed_copy_that_is_not_given_up(void **state)
{
    (void)state;
    is_sharded = true;
    assert_int_equal(count_stored(), 1);
    rig.replica.identity.joined = false; /* the join may be committed all the same */
    assert_int_equal(count_stored(), 1);
    rig.replica.identity.given_up_by = 77;
    assert_int_equal(count_stored(), 0);
}

int test_surveying(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(only_a_silent_node_can_be_given_up),
        RIG_TEST(a_survey_asks_the_members_of_the_most_advanced_node),
        RIG_TEST(a_survey_of_changing_members_fails),
        RIG_TEST(a_survey_tells_voters_and_running_copies_from_others),
        RIG_TEST(a_recovery_reaches_only_the_running_copy_that_it_has_surveyed),
        RIG_TEST(a_node_lists_each_closed_copy_that_is_not_given_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
