/* The applier's queue and the storing of images. A model stands in for the healer. */
#include "network/cluster/replica/applier.h"

#include "rig.h"
#include "network/cluster/replica/heal.h"
#include "network/cluster/replica/space.h"

/* The test reads these only after it has joined the thread that writes them. */
static struct {
    uint64_t last_index;       /* the replica stops once this entry is applied */
    bool is_behind;            /* heal_work() has not run since the last rollback */
    bool has_applied_too_soon; /* without a rollback, or without heal_work() after it */
    unsigned rollback_count;
    unsigned apply_count;
    uint64_t owed_index; /* at the end; 0: no image is owed */
} healing;

static struct {
    enum walrus_code sync_code;
    enum walrus_code write_code; /* of the next write only */
    unsigned write_count;
    bool preserves;
    uint64_t unsaved_bytes; /* that a new applier begins with */
} saving;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap
REPLACE(enum walrus_code, heal_begin, struct healer *healer, struct replica *own, struct walrus_error *failure)
{
    (void)failure;
    *healer = (struct healer){.replica = own, .saver = {.replica = own, .unsaved_bytes = saving.unsaved_bytes}};
    return WALRUS_OK;
}

REPLACE(void, heal_roll_back, struct healer *healer)
{
    (void)healer;
    healing.rollback_count++;
    healing.is_behind = true;
}

REPLACE(void, heal_work, struct healer *healer)
{
    healing.is_behind = false;
    if (healer->applying_index >= healing.last_index)
        replica_begin_stop(healer->replica);
}

REPLACE(void, heal_after_apply, struct healer *healer, enum walrus_code code, const struct walrus_error *failure)
{
    (void)healer, (void)code, (void)failure;
    healing.has_applied_too_soon |= healing.is_behind || healing.rollback_count == 0;
    healing.apply_count++;
}

REPLACE(void, heal_end, struct healer *healer)
{
    healing.owed_index = healer->saver.is_owed ? healer->saver.owed_index : 0;
}

REPLACE(enum walrus_code, walrus_sync, struct walrus_log *log, struct walrus_error *failure)
{
    if (saving.sync_code != WALRUS_OK)
        return service_fail(failure, saving.sync_code, EIO, "a planted failure");
    return REAL(walrus_sync)(log, failure);
}

REPLACE(enum walrus_code, node_files_write_image, const struct node_files *files, const struct buffer *bytes,
        struct walrus_error *failure)
{
    const enum walrus_code code = saving.write_code;
    saving.write_code = WALRUS_OK;
    saving.write_count++;
    if (code != WALRUS_OK)
        return service_fail(failure, code, EIO, "a planted failure");
    return REAL(node_files_write_image)(files, bytes, failure);
}

REPLACE(void, walrus_point_preserve, struct walrus_log *log)
{
    saving.preserves = true;
    REAL(walrus_point_preserve)(log);
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

/* ---- the queue ---- */

static uint64_t queued_serial;

static void create_applier(void)
{
    memset(&healing, 0, sizeof healing);
    queued_serial = 0;
    OK(applier_create(replica, &error));
}

/* Frees `stream`. */
static void queue(struct buffer *stream)
{
    struct buffer chunk = {0};
    uint8_t *bytes = buffer_extend(&chunk, chunk_size(stream->length));
    memcpy(bytes + CHUNK_HEADER_BYTES, stream->bytes, stream->length);
    chunk_finish(bytes, &(struct origin){4, 1, 41}, ++queued_serial, stream->length);
    chunk_stamp(bytes, OWN_ID, ++rig.time_ns);
    applier_apply(replica->applier, ++rig.index, bytes, chunk.length);
    buffer_free(&chunk);
    buffer_free(stream);
}

static void queue_command(enum command_type type, uint8_t number)
{
    const uint8_t body[8] = {number};
    struct buffer stream = {0};
    put_command(&stream, type, body, sizeof body);
    queue(&stream);
}

static void queue_append(size_t count)
{
    struct buffer stream = {0};
    put_mutation(&stream, append_of(count));
    queue(&stream);
}

static void work_through_queue(void)
{
    healing.last_index = rig.index;
    assert_true(applier_backlog_bytes(replica->applier) > 0);
    OK(applier_start(replica->applier, &error));
    while (replica_wait(replica, HOUR_MS)) {
    }
    const uint64_t backlog_bytes = applier_backlog_bytes(replica->applier);
    applier_stop(replica->applier);
    assert_int_equal(backlog_bytes, 0);
    assert_false(healing.has_applied_too_soon);
    assert_int_equal(replica->state.progress.marks[PROGRESS_APPLIER], 0);
}

/* Only an image keeps an older version from starting on this directory. */
static void a_new_level_is_stored_at_once(void **state)
{
    (void)state;
    rig_found(LEVEL_1);
    create_applier();
    queue_command(COMMAND_LEVEL, LEVEL_2);
    const uint64_t index = rig.index;
    queue_command(COMMAND_LEVEL, LEVEL_2);
    work_through_queue();
    assert_int_equal(healing.owed_index, index);
}

static void a_snapshot_gets_its_image(void **state)
{
    const uint64_t index = ++rig.index;
    (void)state;
    create_applier();
    applier_save(replica->applier, index);
    queue_append(1);
    work_through_queue();
    assert_int_equal(healing.owed_index, index);
}

static void only_a_new_seal_of_its_own_makes_a_leader_rotate(void **state)
{
    enum { NEW_SEAL, NO_SEAL, REPLAYED, DEPOSED, CASE_COUNT };
    (void)state;
    for (unsigned i = NEW_SEAL; i < CASE_COUNT; i++) {
        OK(rig_restart());
        create_applier();
        queue_append(i == NO_SEAL ? 1 : SEGMENT_ENTRIES);
        replica->start_index = i == REPLAYED ? rig.index : 0;
        replica->leading_term = i != DEPOSED;
        work_through_queue();
        assert_int_equal(replica->leader_requests.rotate, i == NEW_SEAL);
    }
}

/* It may never start again, and may be the last copy with what its rollback has taken out of the log. */
static void a_replica_ends_its_replay_before_it_stops(void **state)
{
    enum { ALONE, ONE_FAILS, HAS_PEERS, KEEPS_FILES, IS_LOST, CASE_COUNT };
    const unsigned apply_counts[CASE_COUNT] = {[ALONE] = 3, [ONE_FAILS] = 2, [HAS_PEERS] = 3};
    (void)state;
    for (unsigned i = ALONE; i < CASE_COUNT; i++) {
        OK(rig_restart());
        set_voters(i == HAS_PEERS ? 2 : 1);
        replica->keeps_files = i == KEEPS_FILES;
        replica->state.copy = i == IS_LOST ? COPY_ABSENT : COPY_SERVING;
        create_applier();
        queue_append(1);
        applier_save(replica->applier, rig.index);
        queue_command(i == ONE_FAILS ? (enum command_type)100 : COMMAND_BARRIER, 0);
        queue_append(1);
        replica->start_index = rig.index;
        queue_append(1);
        replica_begin_stop(replica);
        applier_stop(replica->applier);
        assert_int_equal(healing.apply_count, apply_counts[i]);
    }
}

/* A start frees the entries after its image and writes them again, which a full disk may not allow. */
static void a_stop_stores_an_image_after_many_bytes(void **state)
{
    enum { FEW, ONE_FAILS, IS_DAMAGED, KEEPS_FILES, MANY, CASE_COUNT };
    (void)state;
    for (unsigned i = FEW; i < CASE_COUNT; i++) {
        OK(rig_restart());
        saving.unsaved_bytes = i == FEW ? 0 : MIB - 1;
        create_applier();
        saving.unsaved_bytes = 0;
        queue_append(1);
        queue_command(i == ONE_FAILS ? (enum command_type)100 : COMMAND_BARRIER, 0);
        replica->repair_pending = i == IS_DAMAGED;
        replica->keeps_files = i == KEEPS_FILES;
        const uint64_t stored_index = replica->stored_index;
        work_through_queue();
        assert_int_equal(replica->stored_index, i == MANY ? rig.index : stored_index);
    }
}

/* ---- the saver ---- */

static void save_now(struct saver *saver)
{
    saver->retry_at_ms = 0;
    saver_work(saver);
    saver_await(saver);
}

static void a_failed_image_is_stored_later(void **state)
{
    const enum walrus_code codes[] = {WALRUS_E_NO_SPACE, WALRUS_E_IO, WALRUS_E_REFUSED, WALRUS_E_PERMISSION};
    (void)state;
    for (size_t i = 0; i < 2 * COUNT_OF(codes); i++) {
        const enum walrus_code code = codes[i / 2];
        const bool sync_fails = i % 2;
        const bool is_uncertain = code == WALRUS_E_IO || code == WALRUS_E_REFUSED;
        const uint64_t stored_index = replica->stored_index;
        struct saver saver = {.replica = replica};
        memset(&saving, 0, sizeof saving);
        replica->repair = (struct repair_state){0};
        *(sync_fails ? &saving.sync_code : &saving.write_code) = code;
        saver_owe(&saver, stored_index + 2);
        saver_owe(&saver, stored_index + 1);
        save_now(&saver);
        saving.sync_code = WALRUS_OK;
        assert_int_equal(saving.write_count, !sync_fails);
        assert_int_equal(replica->stored_index, stored_index);
        assert_int_equal(replica->is_full, code == WALRUS_E_NO_SPACE);
        assert_int_equal(suspects_exist(&replica->repair.suspects), is_uncertain);
        assert_int_equal(saving.preserves, is_uncertain); /* either image may be the stored one */
        save_now(&saver);
        assert_int_equal(replica->stored_index, stored_index + 2);
        assert_false(replica->is_full || saver.is_owed);
    }
}

static void an_image_that_is_owed_during_a_save_follows_it(void **state)
{
    struct saver saver = {.replica = replica};
    (void)state;
    saver_owe(&saver, 10);
    saver_work(&saver);
    saver_owe(&saver, 20);
    saver_await(&saver);
    assert_int_equal(replica->stored_index, 10);
    save_now(&saver);
    assert_int_equal(replica->stored_index, 20);
}

static void a_stop_repeats_an_image_that_has_failed(void **state)
{
    struct saver saver = {.replica = replica, .unsaved_bytes = MIB};
    (void)state;
    saving.write_code = WALRUS_E_NO_SPACE;
    saver_owe(&saver, 10);
    save_now(&saver);
    assert_int_not_equal(replica->stored_index, 10);
    saver_finish(&saver);
    assert_int_equal(replica->stored_index, 10);
}

static void a_full_disk_takes_an_image_after_many_bytes(void **state)
{
    (void)state;
    for (unsigned is_full = 0; is_full < 2; is_full++) {
        struct saver saver = {.replica = replica, .unsaved_bytes = MIB};
        replica->space.free_bytes = is_full ? 0 : UINT64_MAX;
        save_now(&saver);
        assert_int_equal(saver.unsaved_bytes, is_full ? 0 : MIB);
    }
}

static void the_ballast_makes_room_for_an_image(void **state)
{
    (void)state;
    replica->space.ballast_bytes = 4096;
    space_change_ballast(replica, BALLAST_CREATE);
    saving.write_code = WALRUS_E_NO_SPACE;
    OK(saver_write(replica, replica->image, &error));
    assert_true(exists(".shard-1/image") && !exists(".shard-1/ballast"));
}

int run_applier_tests(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_new_level_is_stored_at_once),
        CASE(a_snapshot_gets_its_image),
        CASE(only_a_new_seal_of_its_own_makes_a_leader_rotate),
        CASE(a_replica_ends_its_replay_before_it_stops),
        CASE(a_stop_stores_an_image_after_many_bytes),
        CASE(a_failed_image_is_stored_later),
        CASE(an_image_that_is_owed_during_a_save_follows_it),
        CASE(a_stop_repeats_an_image_that_has_failed),
        CASE(a_full_disk_takes_an_image_after_many_bytes),
        CASE(the_ballast_makes_room_for_an_image),
    };
    return cmocka_run_group_tests_name("applier", tests, NULL, NULL);
}
