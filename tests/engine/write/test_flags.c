/* test_flags.c - the flags of appends, and masks of attributes. */
#include "store/log/log.h"
#include "store/write/append.h"
#include "temp_log.h"

static const struct io_ops *disk_ops;
static unsigned ring_submissions;

static int count_submission(struct io *io, struct io_request *requests, size_t request_count)
{
    ring_submissions += requests[0].use_ring;
    return disk_ops->submit(io, requests, request_count);
}

static void even_one_entry_asks_for_the_ring(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    disk_ops = temp->log->io->ops;
    struct io_ops counting = *disk_ops;
    counting.submit = count_submission;
    temp->log->io->ops = &counting;
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_slice slices[] = {{"a", 1}, {"b", 1}};
    struct walrus_batch_entry entry = {topic, "c", 1};
    OK(walrus_append_batch(topic, slices, 2, 0, NULL, &failure));
    assert_int_equal(ring_submissions, 0);
    OK(walrus_append_batch(topic, slices, 1, WALRUS_USE_RING, NULL, &failure));
    OK(walrus_append_batch_topics(temp->log, &entry, 1, WALRUS_USE_RING, NULL, &failure));
    assert_int_equal(ring_submissions, 2);
    FAILS(WALRUS_E_INVALID, walrus_append_batch(topic, slices, 2, APPEND_DEFERRED, NULL, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);

    file_remove(temp, "mark");
    temp_log_open(temp);
    topic = line_topic(temp, "t");
    assert_int_equal(info_of(topic).next_sequence, 4);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void only_the_named_attributes_change(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_node node;
    temp_log_open(temp);
    OK(walrus_namespace_create(temp->log, "n", &(struct walrus_attributes){0755, 1, 2}, &failure));
    OK(walrus_set_attributes(temp->log, "n", &(struct walrus_attributes){0700, 8, 8}, WALRUS_SET_MODE, &failure));
    OK(walrus_set_attributes(temp->log, "n", &(struct walrus_attributes){~0U, 9, 9}, WALRUS_SET_GID, &failure));
    FAILS(WALRUS_E_INVALID, walrus_set_attributes(temp->log, "n", &(struct walrus_attributes){0}, 8, &failure));
    OK(walrus_lookup(temp->log, "n", &node, &failure));
    assert_memory_equal(&node.attributes, (&(struct walrus_attributes){0700, 1, 9}), sizeof(node.attributes));
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(even_one_entry_asks_for_the_ring),
                                       LOG_TEST(only_the_named_attributes_change)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
