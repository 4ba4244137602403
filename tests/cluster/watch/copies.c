/* copies.c - the copy of a peer's state, with a stand-in for the engine's part. */
#include <stdlib.h>

#include "network/cluster/replica/fetch.h"
#include "tests/cluster/watch/watch.h"

#define IMAGE_INDEX 20
#define READ_BYTES 100
#define READ_COUNT 4
#define BAD_SEGMENT 3

static struct donor {
    struct buffer image;
    size_t reply_bytes;
    bool is_damaged;
    uint64_t suspected_segment;
    unsigned distrusted; /* a bit for each segment that the engine was to verify */
    bool lacks_room;
} donor;

STAND_IN(enum walrus_code, peer_call, struct peer *peer, const struct peer_call *call, uint64_t timeout_ms,
         struct walrus_slice *result, struct walrus_error *error)
{
    static const uint8_t bytes[READ_BYTES + 1];
    (void)peer, (void)timeout_ms, (void)error;
    *result = (struct walrus_slice){bytes, donor.reply_bytes};
    if (call->operation == CALL_IMAGE)
        *result = (struct walrus_slice){donor.image.bytes, donor.image.length};
    if (call->operation == CALL_SUSPECT)
        donor.suspected_segment = call->arguments[0];
    return WALRUS_OK;
}

STAND_IN(enum walrus_code, walrus_point_merge, const struct walrus_merge *merge, void **manifest, size_t *size,
         struct walrus_error *error)
{
    const struct walrus_point_source *source = &merge->copy.source;
    uint8_t bytes[READ_BYTES];
    enum walrus_code code = WALRUS_OK;
    if (donor.lacks_room && !merge->gives_up(merge->copy.context))
        return service_fail(error, WALRUS_E_NO_SPACE, ENOSPC, "no room");
    for (unsigned segment = 0; code == WALRUS_OK && segment < READ_COUNT; segment++) {
        donor.distrusted |= (unsigned)merge->distrusts(merge->copy.context, segment) << segment;
        code = source->read(source->context, segment, 0, bytes, sizeof bytes, error);
        if (code == WALRUS_OK)
            code = merge->copy.progress(merge->copy.context, &(struct walrus_copy_progress){0}, error);
    }
    if (code == WALRUS_OK && donor.is_damaged) {
        code = service_fail(error, WALRUS_E_DAMAGED, EBADMSG, "a record is damaged");
        error->segment = BAD_SEGMENT;
    }
    *size = 1;
    *manifest = code == WALRUS_OK ? calloc(1, *size) : NULL;
    return code;
}

static void begin(void)
{
    rig_reset();
    rig_set_voters(3);
    donor = (struct donor){.reply_bytes = READ_BYTES};
}

static enum walrus_code fetch(struct fetch_order order)
{
    struct walrus_error error;
    struct image *image = NULL;
    wire_put_number(&donor.image, LEVEL_NEWEST);
    wire_put_number(&donor.image, IMAGE_INDEX);
    wire_put_block(&donor.image, "m", 1);
    order.address = "node2";
    enum walrus_code code = fetch_image(&rig.replica, &order, &image, &error);
    image_release(image);
    buffer_free(&donor.image);
    donor.image = (struct buffer){0};
    return code;
}

static void test_an_old_image_and_a_reply_of_the_wrong_size_are_refused(void **state)
{
    (void)state;
    begin();
    assert_int_equal(fetch((struct fetch_order){.least_index = IMAGE_INDEX}), WALRUS_OK);
    assert_int_equal(fetch((struct fetch_order){.least_index = IMAGE_INDEX + 1}), WALRUS_E_WOULD_BLOCK);
    donor.reply_bytes = READ_BYTES - 1;
    assert_int_equal(fetch((struct fetch_order){0}), WALRUS_E_IO);
    donor.reply_bytes = READ_BYTES + 1;
    assert_int_equal(fetch((struct fetch_order){0}), WALRUS_E_IO);
}

static void test_suspected_files_are_verified_and_a_damaged_donor_is_told(void **state)
{
    (void)state;
    begin();
    donor.is_damaged = true;
    assert_int_equal(fetch((struct fetch_order){.suspects = {.count = 1, .segments = {2}}}), WALRUS_E_DAMAGED);
    assert_int_equal(donor.distrusted, 1U << 2);
    assert_int_equal(donor.suspected_segment, BAD_SEGMENT);
}

static bool agree(void *context)
{
    (void)context;
    return true;
}

static void test_a_full_node_gives_its_state_up_only_if_the_order_allows_that(void **state)
{
    (void)state;
    begin();
    donor.lacks_room = true;
    assert_int_equal(fetch((struct fetch_order){0}), WALRUS_E_NO_SPACE);
    assert_int_equal(fetch((struct fetch_order){.gives_up = agree}), WALRUS_OK);
}

static void test_only_a_move_obeys_the_rate_and_a_stop_ends_it(void **state)
{
    (void)state;
    begin();
    rig.replica.config.order.is_placed = true;
    rig.replica.config.move_bytes_per_s = READ_BYTES;
    assert_int_equal(fetch((struct fetch_order){0}), WALRUS_OK);
    assert_int_equal(rig_waited_ms(), 0);
    rig.replica.identity.joined = false;
    assert_int_equal(fetch((struct fetch_order){0}), WALRUS_OK);
    assert_int_equal(rig_waited_ms() / 1000, READ_COUNT - 1);
    rig.replica.state.phase = PHASE_STOPPING;
    assert_int_equal(fetch((struct fetch_order){0}), WALRUS_E_TIMED_OUT);
}

int run_copies(void)
{
    const struct CMUnitTest tests[] = {
        WATCH_TEST(test_an_old_image_and_a_reply_of_the_wrong_size_are_refused),
        WATCH_TEST(test_suspected_files_are_verified_and_a_damaged_donor_is_told),
        WATCH_TEST(test_a_full_node_gives_its_state_up_only_if_the_order_allows_that),
        WATCH_TEST(test_only_a_move_obeys_the_rate_and_a_stop_ends_it),
    };
    return cmocka_run_group_tests_name("copies", tests, NULL, NULL);
}
