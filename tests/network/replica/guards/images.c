/* A node that loads an image goes on exactly as one that has applied every entry. */
#include <fcntl.h>
#include <unistd.h>

#include <walrus/walrus_replica.h>

#include "rig.h"

/* ---- what the level and the fence turn on in the log ---- */

enum feature { PRIVATE = 1, LABELS = 2, SCHEDULES = 4, STEERS = 8, FORWARDS = 16, RULES_OF_5 = 32, RULES_OF_6 = 64 };

static unsigned features;
static _Thread_local uint64_t time_of_log_ns;

#define NOTE_FEATURE(name, feature)                                                                                    \
    REPLACE(void, name, struct walrus_log *log)                                                                        \
    {                                                                                                                  \
        features |= (feature);                                                                                         \
        REAL(name)(log);                                                                                               \
    }

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap
NOTE_FEATURE(walrus_replica_forward_dead_letters, FORWARDS)

REPLACE(void, walrus_replica_set_level, struct walrus_log *log, unsigned level)
{
    features |= (level >= LEVEL_2 ? PRIVATE | LABELS : 0) | (level >= LEVEL_3 ? SCHEDULES : 0);
    features |= level >= LEVEL_4 ? STEERS : 0;
    features |= (level >= LEVEL_5 ? RULES_OF_5 : 0) | (level >= LEVEL_6 ? RULES_OF_6 : 0);
    REAL(walrus_replica_set_level)(log, level);
}

REPLACE(void, walrus_replica_set_time, struct walrus_log *log, uint64_t now_ns)
{
    time_of_log_ns = now_ns;
    REAL(walrus_replica_set_time)(log, now_ns);
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static void assert_features_outlast_restart(unsigned expected)
{
    assert_int_equal(features, expected);
    rig_save();
    assert_int_equal(time_of_log_ns, machine->time_ns);
    features = 0;
    time_of_log_ns = 0;
    OK(rig_restart());
    assert_int_equal(time_of_log_ns, machine->time_ns); /* undo must not count by this node's clock */
    assert_int_equal(features, expected);
}

static void command_fence(enum fence_verb verb)
{
    uint8_t body[16];
    wire_store64(body, verb);
    wire_store64(body + 8, 99);
    OK(replicated_command(replica->service, COMMAND_FENCE, body, sizeof body, &error));
}

/* See the table of levels in docs/internals/format.md. */
static void a_log_behaves_as_its_level_says_also_after_a_restart(void **state)
{
    const unsigned of_level_2 = PRIVATE | LABELS;
    const unsigned of_level_4 = of_level_2 | SCHEDULES | STEERS;
    const unsigned of_level_5 = of_level_4 | RULES_OF_5;
    const unsigned of_level[] = {
        0, 0, of_level_2, of_level_2 | SCHEDULES, of_level_4, of_level_5, of_level_5 | RULES_OF_6};
    (void)state;
    features = 0;
    rig_found(LEVEL_1);
    for (uint64_t level = LEVEL_1; level <= LEVEL_6; level++) {
        OK(command_of_peer(COMMAND_LEVEL, level));
        assert_features_outlast_restart(of_level[level]);
        assert_int_equal(machine->level, level);
    }
    command_fence(FENCE_CHOOSE);
    assert_features_outlast_restart(of_level[LEVEL_6]);
    command_fence(FENCE_CLOSE);
    assert_features_outlast_restart(of_level[LEVEL_6] | FORWARDS);
}

/* ---- the state beside the log ---- */

static struct buffer describe_machine(void)
{
    const uint64_t numbers[] = {machine->applied_index,
                                machine->level,
                                machine->time_ns,
                                machine->policy_version,
                                machine->input_sum,
                                machine->partial_bytes,
                                machine->fence.floor,
                                machine->fence.directory_id,
                                machine->rules.consistency.mode,
                                machine->rules.consistency.interval_entries,
                                machine->rules.batch_entries_max,
                                sessions_digest(&machine->clients)};
    struct buffer all = {0};
    buffer_append(&all, numbers, sizeof numbers);
    for (size_t i = 0; i < machine->session_count; i++) {
        const struct session *session = &machine->sessions[i];
        buffer_append(&all, &session->origin, sizeof session->origin);
        wire_put_number(&all, session->serial);
        wire_put_number(&all, session->commands);
        wire_put_number(&all, session->state);
        wire_put_block(&all, session->partial.bytes, session->partial.length);
    }
    segments_save(&machine->segments, &all);
    machine_save_handles(machine, 0, &all);
    sessions_save(&machine->clients, &all);
    if (machine->level >= LEVEL_3)
        sessions_save_histories(&machine->clients, &all);
    return all;
}

/* Frees `before`. */
static void assert_machine_is(struct buffer *before)
{
    struct buffer after = describe_machine();
    assert_int_equal(after.length, before->length);
    assert_memory_equal(after.bytes, before->bytes, after.length);
    buffer_free(&after);
    buffer_free(before);
}

static void fill_machine(void)
{
    struct buffer stream = {0};
    struct buffer body = {0};
    OK(change(append_of(SEGMENT_ENTRIES + 1)));
    OK(change(open_of((struct holder_id){9, 1})));
    if (machine->level >= LEVEL_2) {
        session_command_encode(&(struct session_command){SESSION_CREATE, 9, UINT64_C(5) << 16, "app"}, &body);
        if (machine->level >= LEVEL_3)
            wire_put_number(&body, 33); /* its history */
        put_command(&stream, COMMAND_CLIENTS, body.bytes, body.length);
        buffer_free(&body);
        command_fence(FENCE_CHOOSE);
        command_fence(FENCE_CLOSE);
        OK(change((struct mutation){MUTATION_RETIRE, .name = "other", .ticket = 20}));
    }
    put_mutation(&stream, append_of(1));
    put_mutation(&stream, append_of(1));
    put_mutation(&stream, append_of(1));
    stream.length -= 3;
    OK(commit_of_peer(&stream));
    uint8_t silent[8];
    wire_store64(silent, peer_origin.session);
    OK(replicated_command(replica->service, COMMAND_RELEASE, silent, sizeof silent, &error));
}

static void an_image_of_each_level_has_the_whole_state(void **state)
{
    (void)state;
    for (uint64_t level = LEVEL_1; level <= LEVEL_NEWEST; level++) {
        rig_found(level);
        fill_machine();
        struct buffer before = describe_machine();
        rig_save();
        OK(rig_restart());
        assert_machine_is(&before);
    }
}

static void a_replacement_leaves_nothing_of_the_old_state(void **state)
{
    (void)state;
    fill_machine();
    struct image *empty = replica_image(replica);
    rig_save();
    replica_set_image(replica, empty);
    OK(rig_replace_state());
    struct buffer replaced = describe_machine();
    OK(rig_restart());
    machine->applied_index = rig.index;
    assert_machine_is(&replaced);
}

/* A repair does this within a chunk, while the machine has pointers into its sessions. */
static void a_load_of_the_log_leaves_the_rest_alone(void **state)
{
    (void)state;
    fill_machine();
    rig_save();
    machine->policy_version++;
    struct buffer before = describe_machine();
    OK(machine_load_log(machine, replica->image, &error));
    assert_machine_is(&before);
}

static void an_image_has_the_index_of_its_state(void **state)
{
    const uint64_t applied_index = machine->applied_index;
    (void)state;
    rig.index = applied_index - 1; /* the state came from a peer, and is ahead of Raft */
    rig_save();
    assert_int_equal(replica->stored_index, applied_index);
    rig.index = applied_index + 3; /* the last entries were libraft's own */
    rig_save();
    assert_int_equal(replica->stored_index, applied_index + 3);
    assert_int_equal(replica_state_index(replica), applied_index + 3);
    OK(command_of_peer(COMMAND_BARRIER, 0));
    assert_int_equal(replica_state_index(replica), applied_index + 4);
}

static void count_call(struct mutation *mutation)
{
    (void)mutation;
    rig.completions++;
}

static void a_command_that_comes_with_a_copied_state_is_not_sent_again(void **state)
{
    struct outbox *own = outbox_create(&(struct outbox_config){.origin = peer_origin});
    struct mutation waiters[2] = {{.complete = count_call}, {.complete = count_call}};
    struct buffer chunk = {0};
    (void)state;
    /* The image has the first chunk of this session, with one command. */
    for (size_t i = 0; i < COUNT_OF(waiters); i++) {
        outbox_add(own, proposal_create(COMMAND_BARRIER, 0), &waiters[i], false, 0);
        assert_true(outbox_next(own, 1, &chunk));
    }
    machine->outbox = own;
    OK(rig_replace_state());
    machine->outbox = replica->outbox;
    assert_int_equal(rig.completions, 1);
    assert_int_equal(waiters[0].result.code, WALRUS_E_TIMED_OUT);
    assert_true(outbox_next(own, 2, &chunk));
    assert_false(outbox_next(own, 2, &chunk));
    buffer_free(&chunk);
    outbox_destroy(own);
}

/* ---- the log ---- */

static size_t count_readable(void)
{
    struct walrus_topic *topic = NULL;
    struct walrus_position position = {0};
    size_t count = 0;
    OK(walrus_topic_open(replica->service->log, "a", 0, NULL, &topic, &error));
    OK(walrus_seek_sequence(topic, 0, &position, &error));
    do {
        OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){0}, &rig.entries, &error));
        count += rig.entries.count;
    } while (rig.entries.count > 0);
    walrus_topic_close(topic);
    return count;
}

static void the_stored_image_outlasts_a_deletion_of_its_entries(void **state)
{
    const struct mutation deletion = {MUTATION_TOPIC_DELETE, .name = "a"};
    (void)state;
    OK(mutation_of_peer(append_of(3)));
    rig_save();
    for (unsigned i = 0; i < 4; i++) {
        OK(mutation_of_peer(deletion));
        OK(i < 2 ? rig_restart() : rig_replace_state());
        assert_int_equal(count_readable(), 3);
    }
}

static void the_options_of_a_node_change_no_result(void **state)
{
    struct walrus_log_info before;
    struct walrus_log_info after;
    (void)state;
    OK(walrus_log_info(replica->service->log, &before, &error));
    rig.config.options.batch_entries_max = 1;
    rig.config.options.retention = (struct walrus_retention){WALRUS_RETAIN_BYTES, 1};
    OK(rig_restart());
    OK(change(append_of(2)));
    OK(walrus_log_info(replica->service->log, &after, &error));
    assert_int_equal(after.retention.mode, before.retention.mode);
}

/* ---- bad images ---- */

static enum walrus_code wrap_with_level(uint64_t level)
{
    struct buffer bytes = {0};
    struct image *image = NULL;
    buffer_append(&bytes, replica->image->bytes.bytes, replica->image->bytes.length);
    wire_store64(bytes.bytes, level);
    enum walrus_code code = image_wrap(&bytes, &image, &error);
    image_release(image);
    return code;
}

static void a_newer_image_stops_the_node_and_a_damaged_one_is_healed(void **state)
{
    (void)state;
    FAILS(WALRUS_E_VERSION, wrap_with_level(LEVEL_NEWEST + 1));
    FAILS(WALRUS_E_DAMAGED, wrap_with_level(0));
    rig_found(LEVEL_1);
    replica->image->bytes.length--;
    FAILS(WALRUS_E_DAMAGED, rig_replace_state());
}

static void a_log_that_has_lost_its_entries_is_not_served(void **state)
{
    struct service_topic *topic = NULL;
    (void)state;
    OK(mutation_of_peer(append_of(3)));
    rig_save();
    replica_unload(replica->service);
    FAILS(WALRUS_E_IO, service_topic_open_with(replica->service, "a", 0, NULL, &topic, READ_NO_WAIT, NULL));
    assert_int_equal(remove(path_of("segment-0000000000000001")), 0);
    assert_int_not_equal(rig_replace_state(), WALRUS_OK);
    FAILS(WALRUS_E_IO, service_topic_open_with(replica->service, "a", 0, NULL, &topic, READ_NO_WAIT, NULL));
}

/* A log that is no replica would take this for a torn tail, and drop it. */
static void a_damaged_last_entry_is_not_dropped(void **state)
{
    static char bytes[1 << 16];
    (void)state;
    OK(mutation_of_peer(append_of(1)));
    rig_save();
    replica_unload(replica->service);
    int fd = open(path_of("segment-0000000000000001"), O_RDWR | O_CLOEXEC);
    ssize_t length = read(fd, bytes, sizeof bytes);
    assert_true(length > 0);
    const char *payload = memmem(bytes, (size_t)length, "entry", 5);
    assert_non_null(payload);
    assert_int_equal(pwrite(fd, "?", 1, payload - bytes), 1);
    close(fd);
    const enum walrus_code code = rig_replace_state();
    assert_true(code == WALRUS_E_DAMAGED || (code == WALRUS_OK && info_of("a").next_sequence == 1));
}

int run_image_tests(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_log_behaves_as_its_level_says_also_after_a_restart),
        CASE(an_image_of_each_level_has_the_whole_state),
        CASE(a_replacement_leaves_nothing_of_the_old_state),
        CASE(a_load_of_the_log_leaves_the_rest_alone),
        CASE(an_image_has_the_index_of_its_state),
        CASE(a_command_that_comes_with_a_copied_state_is_not_sent_again),
        CASE(the_stored_image_outlasts_a_deletion_of_its_entries),
        CASE(the_options_of_a_node_change_no_result),
        CASE(a_newer_image_stops_the_node_and_a_damaged_one_is_healed),
        CASE(a_log_that_has_lost_its_entries_is_not_served),
        CASE(a_damaged_last_entry_is_not_dropped),
    };
    return cmocka_run_group_tests_name("images", tests, NULL, NULL);
}
