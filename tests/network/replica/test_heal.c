/*
 * The healer against a model of its files and its peers. Damage, divergence and failures arrive at random between any
 * two of its steps, and each peer sends the oldest state that the healer would accept.
 *
 * The build renames the functions that this file defines, so that only heal.c and health.c call them.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/cluster/machine/image.h"
#include "network/cluster/machine/replicated.h"
#include "network/cluster/replica/fetch.h"
#include "network/cluster/replica/heal.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/identity_store.h"
#include "network/cluster/replica/replaced_logs.h"
#include "network/cluster/replica/space.h"
#include "service/core/points.h"

#define RUN_COUNT 3000
#define CHUNK_COUNT 12
#define SEGMENT_COUNT 4
#define ALL_SEGMENTS ((1U << SEGMENT_COUNT) - 1)
#define START_INDEX 10
#define WAITS_MAX 10000

#define RULE(condition, text)                                                                                          \
    do {                                                                                                               \
        if (!(condition))                                                                                              \
            fail_msg("run %u breaks a rule: %s", run_number, text);                                                    \
    } while (0)

/* The manifest of an image. */
struct contents {
    uint64_t serial;
    unsigned verified; /* a bit for each segment file */
    bool is_own_state;
    bool keeps_nothing;
};

static struct model {
    uint64_t random;
    uint64_t now_ms;
    unsigned wait_count;
    uint64_t fetch_count;
    uint64_t needed_index;   /* Raft delivers no entry up to here again */
    uint64_t snapshot_index; /* entries without a chunk can put it after the applied index */
    bool is_in_chunk;
    bool is_saving;    /* another thread stores an earlier image */
    bool is_preserved; /* the open log frees no block */
    bool is_held;      /* a point of the healer holds the log's blocks */
    bool is_packing;   /* a round has packs that it may free again */
    unsigned damaged;  /* a bit for each segment file */
    bool is_outvoted;
    bool knew_outvoted; /* before the healer's present call */

    /* What a start would find. */
    bool has_image;
    bool holds_image; /* the replica has it, so its blocks stay */
    uint64_t image_serial;
    bool stored_keeps_nothing;
    uint64_t stored_copied_index;
    bool is_unchecked;
    bool is_set_aside; /* the log, and no other has been loaded since */
} model;

static unsigned run_number;
static struct service service;
static struct replica replica;
static struct healer healer;

static uint64_t below(uint64_t bound)
{
    model.random = model.random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (model.random >> 33) % bound;
}

static bool percent(unsigned share)
{
    return below(100) < share;
}

static void encode_image(uint64_t index, const struct contents *contents, struct buffer *bytes)
{
    wire_put_number(bytes, LEVEL_NEWEST);
    wire_put_number(bytes, index);
    wire_put_block(bytes, contents, sizeof *contents);
}

static enum walrus_code make_image(uint64_t index, const struct contents *contents, struct image **image)
{
    struct buffer bytes = {0};
    encode_image(index, contents, &bytes);
    return image_wrap(&bytes, image, NULL);
}

static struct contents contents_of(const struct image *image)
{
    struct contents contents;
    memcpy(&contents, image->manifest.data, sizeof contents);
    return contents;
}

/* ---- the other threads ---- */

static void find_damage(void)
{
    const struct walrus_error error = {.code = WALRUS_E_DAMAGED, .segment = below(SEGMENT_COUNT)};
    model.damaged |= 1U << error.segment;
    health_report_damage(&replica, &error);
}

static void get_outvoted(void)
{
    model.is_outvoted = true;
    health_report_divergence(&replica, replica.machine.applied_index);
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *time); /* NOLINT(bugprone-reserved-identifier) */
int __wrap_clock_gettime(clockid_t clock, struct timespec *time)
{
    (void)clock;
    *time = timespec_of_ms(model.now_ms);
    return 0;
}

void say(enum say_level level, const char *format, ...)
{
    (void)level, (void)format;
}

void replica_complain(struct replica *own, const char *format, ...)
{
    (void)own, (void)format;
}

bool replica_wait(struct replica *waiter, uint64_t ms)
{
    (void)waiter;
    RULE(++model.wait_count < WAITS_MAX, "the healer comes to an end");
    model.now_ms += ms;
    return true;
}

void saver_work(struct saver *saver)
{
    (void)saver;
    RULE(!model.has_image || model.holds_image || service.log == NULL || model.is_preserved,
         "the packer frees no block of the stored image");
    model.is_saving = percent(50);
    model.is_packing = percent(50);
}

void saver_await(struct saver *saver)
{
    (void)saver;
    model.is_saving = false;
}

void cross_check_work(struct cross_check *check)
{
    (void)check;
    model.is_unchecked = false;
}

/* ---- the files ---- */

enum walrus_code node_files_read_image(const struct node_files *files, struct buffer *bytes, struct walrus_error *error)
{
    (void)files, (void)error;
    encode_image(START_INDEX, &(struct contents){.is_own_state = true}, bytes);
    return WALRUS_OK;
}

static void change_stored_image(void)
{
    RULE(!model.is_saving, "no earlier image is being stored while the healer changes that file");
    RULE(!model.knew_outvoted || model.stored_keeps_nothing,
         "a start after this step knows that the node was outvoted");
}

enum walrus_code saver_write(struct replica *own, const struct image *image, struct walrus_error *error)
{
    const struct contents contents = contents_of(image);
    (void)own;
    change_stored_image();
    RULE(!model.is_in_chunk, "no image from within a chunk is stored");
    RULE(contents.is_own_state || contents.keeps_nothing || model.is_unchecked,
         "a start from a peer's state knows that it must compare the entries that it has kept");
    RULE(contents.is_own_state || model.stored_copied_index == (image->index > 0 ? image->index : 1),
         "a start from a peer's state knows that it is a copy");
    if (percent(20))
        return service_fail(error, WALRUS_E_IO, EIO, "the image cannot be stored");
    model.has_image = true;
    model.image_serial = contents.serial;
    return WALRUS_OK;
}

enum walrus_code node_files_remove_image(const struct node_files *files, struct walrus_error *error)
{
    (void)files, (void)error;
    change_stored_image();
    model.has_image = false;
    return WALRUS_OK;
}

bool node_files_have_log(const struct node_files *files)
{
    (void)files;
    return true;
}

enum walrus_code replica_store_identity(struct replica *own, struct walrus_error *error)
{
    (void)error;
    model.stored_keeps_nothing = own->identity.keeps_nothing;
    model.stored_copied_index = own->identity.copied_index;
    return WALRUS_OK;
}

void cross_check_owe(struct cross_check *check)
{
    (void)check;
    model.is_unchecked = true;
}

enum walrus_code replaced_logs_add(struct replica *own, struct walrus_error *error)
{
    (void)own, (void)error;
    RULE(service.log == NULL && !model.has_image, "no open log and no image uses the files that are set aside");
    RULE(model.stored_keeps_nothing, "a start completes an interrupted move");
    RULE(!model.is_set_aside, "a log is set aside once, and the remains of a failed copy never");
    model.is_set_aside = true;
    return WALRUS_OK;
}

bool replaced_logs_release(struct replica *own)
{
    (void)own;
    return false;
}

bool space_release_bytes(struct replica *own, uint64_t bytes)
{
    (void)own, (void)bytes;
    return false;
}

bool space_retry(struct space_draw *draw, bool lacks_space)
{
    (void)draw, (void)lacks_space;
    return false;
}

/* ---- the log ---- */

void walrus_point_preserve(struct walrus_log *log)
{
    assert_non_null(log);
    model.is_preserved = true;
}

enum walrus_code walrus_log_info(struct walrus_log *log, struct walrus_log_info *info, struct walrus_error *error)
{
    (void)log, (void)error;
    *info = (struct walrus_log_info){0};
    return WALRUS_OK;
}

void walrus_compression_info(struct walrus_log *log, struct walrus_compression_info *info)
{
    assert_non_null(log);
    *info = (struct walrus_compression_info){.may_have_packs = true};
}

bool walrus_compress_due(struct walrus_log *log)
{
    assert_non_null(log);
    model.is_packing = false;
    return false;
}

enum walrus_code points_hold(struct points *points, struct walrus_log *log, struct held_point **held,
                             struct walrus_error *error)
{
    (void)points, (void)log;
    if (percent(10))
        return service_fail_memory(error, "capture a point");
    model.is_held = true;
    *held = (struct held_point *)&model;
    return WALRUS_OK;
}

void held_point_release(struct held_point *held)
{
    if (held != NULL)
        model.is_held = false;
}

void replica_set_image(struct replica *own, struct image *image)
{
    RULE(image != NULL || service.log == NULL || model.is_preserved,
         "the log keeps its blocks when the stored image is released, because the next image uses them");
    RULE(image == NULL || (model.has_image && model.image_serial == contents_of(image).serial),
         "only an image that is stored lets Raft drop entries");
    model.holds_image = image != NULL;
    if (image != NULL)
        own->stored_index = image->index;
    image_release(image);
}

void replica_unload(struct service *own)
{
    RULE(!model.has_image, "the stored image goes before the blocks that it names");
    own->log = NULL;
}

enum walrus_code machine_save(struct machine *machine, uint64_t index, struct image **image, struct walrus_error *error)
{
    (void)error;
    assert_non_null(service.log);
    index = index > machine->applied_index ? index : machine->applied_index;
    return make_image(index, &(struct contents){.is_own_state = true}, image);
}

enum walrus_code machine_load_log(struct machine *machine, struct image *image, struct walrus_error *error)
{
    const struct contents contents = contents_of(image);
    (void)machine;
    RULE(!model.has_image || model.image_serial == contents.serial, "the stored image fits the log's files");
    RULE(!model.knew_outvoted || contents.keeps_nothing, "an outvoted node keeps none of its blocks");
    service.log = NULL;
    if (percent(20))
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG, "the image cannot be loaded");
    service.log = (struct walrus_log *)&model;
    model.is_preserved = model.is_set_aside = false;
    model.damaged &= ~contents.verified;
    if (contents.keeps_nothing)
        model.is_outvoted = model.knew_outvoted = model.stored_keeps_nothing = false;
    return WALRUS_OK;
}

enum walrus_code machine_load(struct machine *machine, struct image *image, uint64_t now_ms, struct walrus_error *error)
{
    (void)now_ms;
    RULE(!model.is_in_chunk, "the state is not replaced within a chunk");
    RULE(image->index >= model.needed_index, "a state has every entry that Raft does not deliver again");
    enum walrus_code code = machine_load_log(machine, image, error);
    if (code == WALRUS_OK)
        machine->applied_index = model.needed_index = image->index;
    return code;
}

/* ---- the peers ---- */

enum walrus_code fetch_image(struct replica *own, const struct fetch_order *order, struct image **image,
                             struct walrus_error *error)
{
    struct contents contents = {
        .serial = ++model.fetch_count, .is_own_state = order->state != NULL, .keeps_nothing = order->keeps_nothing};
    (void)own;
    RULE(order->state == NULL || !order->keeps_nothing, "an outvoted state is not repaired");
    RULE(!order->keeps_nothing || model.is_set_aside, "an outvoted log is set aside before a copy replaces it");
    RULE(service.log == NULL || !model.is_packing, "a fetch keeps no pack that the packer may free again");
    RULE(service.log == NULL || order->state != NULL || model.is_held || model.is_preserved,
         "the log frees no block during a fetch");
    for (unsigned segment = 0; segment < SEGMENT_COUNT; segment++)
        contents.verified |= (unsigned)suspects_include(&order->suspects, segment) << segment;
    /* After a replacement, the comparison with the peers reads every entry that the node has kept. */
    if (order->state == NULL)
        contents.verified = ALL_SEGMENTS;
    if (percent(20))
        find_damage();
    if (percent(5))
        get_outvoted();
    if (order->gives_up != NULL && percent(15))
        (void)order->gives_up(order->context);
    if (order->address == NULL || percent(40))
        return service_fail(error, WALRUS_E_IO, EIO, "the peer does not answer");
    return make_image(order->state != NULL ? order->state->index : order->least_index, &contents, image);
}

/* ---- the applier ---- */

static void work(void)
{
    model.knew_outvoted = model.is_outvoted;
    heal_work(&healer);
    RULE(service.log != NULL && replica_is_loaded(&replica), "the next entry finds a usable state");
    RULE(replica.machine.applied_index >= model.needed_index, "the state lacks no entry");
    RULE(!model.knew_outvoted, "an outvoted node applies nothing to its old state");
    RULE(!model.is_outvoted || (replica.identity.keeps_nothing && replica.repair.has_diverged),
         "a node that is outvoted during a copy does not forget that");
    for (unsigned segment = 0; segment < SEGMENT_COUNT; segment++)
        RULE((model.damaged & (1U << segment)) == 0 || suspects_include(&replica.repair.suspects, segment),
             "damage that is found during a repair is not forgotten");
    RULE((!model.is_outvoted && model.damaged == 0) || replica.repair_pending, "the healer looks at what is left");
    RULE(model.has_image || healer.saver.is_owed, "a node without an image stores one");
    RULE(healer.saver.owed_index <= replica.machine.applied_index || healer.saver.owed_index == model.snapshot_index,
         "no state is stored under a later index");
    RULE(replica.repair.offered_index == 0, "the Raft loop hears that its snapshot has been dealt with");
}

/* One mutation of the chunk may fail several times. */
static enum walrus_code run_chunk(struct walrus_error *error)
{
    static const enum walrus_code codes[] = {WALRUS_E_DAMAGED, WALRUS_E_NO_SPACE, WALRUS_E_NO_MEMORY};
    const uint64_t failure_count = percent(50) ? below(8) : 0;
    (void)service_fail(error, codes[below(3)], EIO, "the mutation has failed");
    for (unsigned attempt = 0; attempt < failure_count; attempt++) {
        if (percent(5) || replica.machine.mend(replica.machine.context, error, attempt) == MEND_FAILED)
            return error->code;
        RULE(service.log != NULL, "a mutation is repeated only with a log");
    }
    return WALRUS_OK;
}

static void apply_next_chunk(void)
{
    struct walrus_error error;
    healer.applying_index = model.needed_index = replica.machine.applied_index + 1;
    model.is_in_chunk = true;
    enum walrus_code code = run_chunk(&error);
    model.is_in_chunk = false;
    if (code == WALRUS_OK)
        replica.machine.applied_index = healer.applying_index;
    heal_after_apply(&healer, code, &error);
    RULE(!replica_is_blocked(&replica), "a node serves again after the chunk");
}

static void start(void)
{
    struct walrus_error error;
    model = (struct model){.random = run_number, .now_ms = 1, .has_image = true};
    service.log = NULL;
    replica = (struct replica){.service = &service, .wake_pending = true, .mutex = PTHREAD_MUTEX_INITIALIZER};
    replica.config = (struct cluster_config){.node_id = 1, .election_timeout_ms = 100, .write_timeout_ms = 400};
    replica.identity = (struct identity){.joined = true, .roster = {.count = 3, .members = {{1, true}, {2}, {3}}}};
    replica.identity.roster.members[0].is_voter = percent(80); /* a standby's copy is a copy too */
    if (percent(10))
        replica.identity.keeps_nothing = model.stored_keeps_nothing = model.is_outvoted = model.knew_outvoted = true;
    assert_int_equal(heal_begin(&healer, &replica, &error), WALRUS_OK);
    /* The Raft snapshot is newer than the image. */
    if (percent(30)) {
        model.needed_index = START_INDEX + 1;
        health_lose_state(&replica, model.needed_index, NULL);
    }
}

static void test_the_healer_loses_nothing(void **state)
{
    (void)state;
    for (run_number = 0; run_number < RUN_COUNT; run_number++) {
        start();
        for (unsigned i = 0; i < CHUNK_COUNT; i++) {
            work();
            apply_next_chunk();
            if (percent(25))
                find_damage();
            if (percent(8))
                get_outvoted();
            if (percent(15)) {
                replica.repair.offered_index = replica.machine.applied_index + below(4);
                replica.repair_pending = true;
            }
            if (percent(10)) {
                model.snapshot_index = replica.machine.applied_index + 1;
                saver_owe(&healer.saver, model.snapshot_index);
            }
            replica.space.is_starved = percent(10);
            replica.repair_pending |= replica.space.is_starved;
            model.now_ms += below(1000);
        }
        heal_end(&healer);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_healer_loses_nothing)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
