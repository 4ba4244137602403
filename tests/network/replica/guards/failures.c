/* A mutation fails on this node alone. The other nodes apply it, so this one must repeat it or give its state up. */
#include "rig.h"
#include "network/cluster/machine/rename.h"
#include "service/core/local.h"

#define TOKEN (UINT64_C(5) << 16)

static const struct holder_id worker = {2005, 1}; /* on the peer */

static struct {
    unsigned countdown; /* the call of mutation_apply() that fails, from 1; 0: none */
    enum walrus_code code;
    bool has_effect; /* the call fails only after it has done its work */
    enum mend_outcome outcome;
    unsigned mend_count;
} fault;

// NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap
REPLACE(enum walrus_code, mutation_apply, struct service *service, struct mutation *mutation)
{
    if (fault.countdown == 0 || --fault.countdown > 0)
        return REAL(mutation_apply)(service, mutation);
    if (fault.has_effect)
        (void)REAL(mutation_apply)(service, mutation);
    return service_fail(mutation->result.error, fault.code, EIO, "a planted failure");
}

static enum mend_outcome mend(void *context, const struct walrus_error *failure, unsigned attempt)
{
    (void)context, (void)attempt;
    assert_int_equal(failure->code, fault.code);
    fault.mend_count++;
    return fault.outcome;
}

static void fail_next(enum walrus_code code, enum mend_outcome outcome)
{
    fault = (__typeof__(fault)){.countdown = 1, .code = code, .outcome = outcome};
    machine->mend = mend;
}

static void a_failure_of_this_node_is_no_result(void **state)
{
    const enum walrus_code codes[] = {WALRUS_E_IO, WALRUS_E_DAMAGED, WALRUS_E_NO_SPACE, WALRUS_E_NO_MEMORY};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(codes); i++) {
        OK(rig_restart());
        fail_next(codes[i], MEND_FAILED);
        FAILS(WALRUS_E_TIMED_OUT, change(append_of(1)));
        assert_non_null(strstr(error.message, "the outcome is unknown"));
        assert_int_equal(rig.apply_code, codes[i]);
        assert_true(machine->applied_index < rig.index);
    }
}

static void nothing_is_applied_after_a_failure(void **state)
{
    struct buffer stream = {0};
    (void)state;
    put_mutation(&stream, append_of(1));
    put_mutation(&stream, append_of(1));
    fail_next(WALRUS_E_IO, MEND_FAILED);
    FAILS(WALRUS_E_IO, commit_of_peer(&stream));
    assert_int_equal(info_of("a").next_sequence, 0);
}

static void a_refusal_is_a_result(void **state)
{
    (void)state;
    fail_next(WALRUS_E_BUSY, MEND_AGAIN);
    FAILS(WALRUS_E_BUSY, change(append_of(1)));
    assert_string_equal(error.message, "a planted failure");
    assert_int_equal(fault.mend_count, 0);
    assert_int_equal(machine->applied_index, rig.index);
}

static void a_mended_mutation_gives_its_usual_result(void **state)
{
    (void)state;
    OK(change(append_of(1)));
    fail_next(WALRUS_E_NO_SPACE, MEND_AGAIN);
    OK(change(append_of(1)));
    assert_int_equal(rig.receipts[0].sequence, 1);
    assert_int_equal(info_of("a").next_sequence, 2);
}

/* The submitter has returned by then, and its memory may be anybody's. */
static void a_late_mutation_is_applied_without_its_submitter(void **state)
{
    (void)state;
    OK(change(append_of(1)));
    fail_next(WALRUS_E_NO_SPACE, MEND_AGAIN_LATE);
    FAILS(WALRUS_E_TIMED_OUT, change(append_of(1)));
    assert_int_equal(rig.receipts[0].sequence, 0);
    assert_int_equal(info_of("a").next_sequence, 2);
    assert_int_equal(machine->applied_index, rig.index);
}

/* It has given its job back before it fails, so a repeat after a repair would be refused here and nowhere else. */
static void a_rejection_is_not_repeated(void **state)
{
    const enum mutation_kind kinds[] = {MUTATION_REJECT, MUTATION_DELAY};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(kinds); i++) {
        OK(rig_restart());
        OK(change(append_of(1)));
        OK(change(open_of(worker)));
        assert_int_equal(take_one(worker, 0), 1);
        fail_next(WALRUS_E_IO, MEND_AGAIN);
        fault.has_effect = true;
        FAILS(WALRUS_E_IO, mutation_of_peer((struct mutation){kinds[i], .holder = worker, .count = 1}));
    }
}

/* All nodes must agree on the version, or a later trim would pass on some of them only. */
static void a_repeated_commit_cancels_the_trims_once(void **state)
{
    const uint8_t offset[COMMIT_OFFSET_BYTES] = {0};
    const struct service_batch_entry commit = {&rig.topic, offset, sizeof offset};
    const uint64_t before = machine->policy_version;
    (void)state;
    fail_next(WALRUS_E_NO_SPACE, MEND_AGAIN);
    fault.has_effect = true;
    OK(change((struct mutation){MUTATION_OFFSETS_COMMIT, .name = "kafka", .batch = &commit, .count = 1}));
    assert_int_equal(machine->policy_version, before + 1);
}

/* ---- remote clients ---- */

static void put_client_command(struct buffer *stream, enum session_verb verb, uint64_t number)
{
    struct buffer body = {0};
    session_command_encode(&(struct session_command){verb, worker.session, number, "app"}, &body);
    put_command(stream, COMMAND_CLIENTS, body.bytes, body.length);
    buffer_free(&body);
}

static void create_client(void)
{
    struct buffer stream = {0};
    put_client_command(&stream, SESSION_CREATE, TOKEN);
    OK(commit_of_peer(&stream));
}

static struct mutation append_of_client(void)
{
    struct mutation append = append_of(1);
    append.session = TOKEN;
    append.serial = 1;
    return append;
}

static void the_change_of_a_client_is_mended_too(void **state)
{
    enum walrus_code kept = WALRUS_E_IO;
    (void)state;
    create_client();
    fail_next(WALRUS_E_DAMAGED, MEND_AGAIN);
    OK(mutation_of_peer(append_of_client()));
    assert_int_equal(info_of("a").next_sequence, 1);
    rig_save();
    OK(rig_restart());
    assert_int_equal(sessions_recall(&machine->clients, TOKEN, 1, &kept, NULL), RECALL_KEPT);
    assert_int_equal(kept, WALRUS_OK);
}

/* ---- commands of several steps ---- */

enum command { RELEASE, FORGET, NEW_RUN, RENAME, PURGE, CLIENT_CHANGE, CLIENT_RELEASE, CLIENT_END, COMMAND_COUNT };

static enum walrus_code commit(enum command command)
{
    struct buffer stream = {0};
    struct buffer body = {0};
    switch (command) {
    case RELEASE:
        return command_of_peer(COMMAND_RELEASE, worker.session);
    case FORGET:
        return command_of_peer(COMMAND_FORGET, worker.session);
    case NEW_RUN:
        put_command(&stream, COMMAND_BARRIER, NULL, 0);
        return commit_chunk((struct origin){PEER_ID, peer_origin.epoch + 1, 77}, 1, &stream);
    case RENAME:
        rename_encode(&(struct renaming){rig.topic.id, 0, "a", "b"}, &body);
        put_command(&stream, COMMAND_RENAME, body.bytes, body.length);
        buffer_free(&body);
        return commit_of_peer(&stream);
    case PURGE:
        return mutation_of_peer((struct mutation){.kind = MUTATION_TOPIC_PURGE});
    case CLIENT_CHANGE:
        return mutation_of_peer(append_of_client());
    default:
        put_client_command(&stream, command == CLIENT_END ? SESSION_END : SESSION_RELEASE, 0);
        return commit_of_peer(&stream);
    }
}

static void no_step_of_a_command_fails_unnoticed(void **state)
{
    (void)state;
    create_client();
    OK(mutation_of_peer(open_of(worker)));
    OK(mutation_of_peer(open_of((struct holder_id){worker.session, 2})));
    rig_save();
    for (enum command command = 0; command < COMMAND_COUNT; command++) {
        for (unsigned step = 1;; step++) {
            OK(rig_replace_state());
            fault = (__typeof__(fault)){.countdown = step, .code = WALRUS_E_IO};
            const enum walrus_code code = commit(command);
            const bool has_failed = fault.countdown == 0;
            fault.countdown = 0;
            if (code != (has_failed ? WALRUS_E_IO : WALRUS_OK) || (!has_failed && step == 1))
                fail_msg("command %d gives code %d with a fault in step %u", command, code, step);
            if (!has_failed)
                break;
        }
    }
}

int run_failure_tests(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_failure_of_this_node_is_no_result),
        CASE(nothing_is_applied_after_a_failure),
        CASE(a_refusal_is_a_result),
        CASE(a_mended_mutation_gives_its_usual_result),
        CASE(a_late_mutation_is_applied_without_its_submitter),
        CASE(a_rejection_is_not_repeated),
        CASE(a_repeated_commit_cancels_the_trims_once),
        CASE(the_change_of_a_client_is_mended_too),
        CASE(no_step_of_a_command_fails_unnoticed),
    };
    return cmocka_run_group_tests_name("failures", tests, NULL, NULL);
}
