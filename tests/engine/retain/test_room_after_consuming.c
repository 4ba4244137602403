/* test_room_after_consuming.c - a full disk has room once its entries are consumed, however late the janitor is. */
#include "undoing.h"

static enum walrus_code try_append(struct walrus_topic *topic, unsigned flags)
{
    static const char data[ENTRY_BYTES];
    return walrus_append(topic, data, sizeof(data), flags, NULL, &failure);
}

/* The mount appends with WALRUS_NONBLOCK first, and waits only after WALRUS_E_WOULD_BLOCK. */
static void an_append_that_cannot_wait_is_not_refused(void **state)
{
    struct temp_log *temp = *state;
    memory_disk_knobs(temp->disk)->threads = false; /* so the janitor is always late */
    temp_limit_disk(temp, 512 << 10);
    undo_log(state, WALRUS_UNDO_BYTES_DEFAULT);
    struct walrus_topic *topic = filled_topic(temp, "t", 1);
    consume_to(topic, 1);
    while (try_append(topic, 0) == WALRUS_OK)
        ;
    assert_int_equal(failure.code, WALRUS_E_NO_SPACE);
    consume_to(topic, info_of(topic).next_sequence);

    enum walrus_code code = try_append(topic, WALRUS_NONBLOCK);
    OK(try_append(topic, 0)); /* the room is there */
    walrus_topic_close(topic);
    temp_log_close(temp);
    if (code != WALRUS_OK && code != WALRUS_E_WOULD_BLOCK)
        fail_msg("an append right after consuming gives %s", walrus_code_name(code));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(an_append_that_cannot_wait_is_not_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
