/* test_messages.c - what a failure says: of which topic, where, and why, however long its name is. */
#include "temp_log.h"

#include <errno.h>

/* A program with many topics wants to know which. */
static void a_failure_names_what_was_to_be_made(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    const struct walrus_attributes attributes = {0700, 1, 2};
    struct walrus_topic *topic = NULL;
    temp_log_open(temp);
    OK(walrus_namespace_create(temp->log, "name", &attributes, &failure));
    for (int call = 0; call < 4; call++) {
        memory_disk_fail(temp->disk, call == 3 ? MEMORY_DISK_SYNC : MEMORY_DISK_WRITE, 1, ENOSPC, MEMORY_FAULT_ONCE);
        if (call == 0)
            FAILS(WALRUS_E_NO_SPACE, walrus_topic_open(temp->log, "name/new", WALRUS_CREATE, NULL, &topic, &failure));
        else if (call == 1)
            FAILS(WALRUS_E_NO_SPACE, walrus_set_attributes(temp->log, "name", &attributes, WALRUS_SET_ALL_ATTRIBUTES,
                                                           &failure));
        else
            FAILS(WALRUS_E_NO_SPACE, walrus_namespace_create(temp->log, "name/new", NULL, &failure));
        memory_disk_clear_faults(temp->disk);
        assert_non_null(strstr(failure.message, call == 1 ? "'name'" : "'name/new'"));
    }
    assert_null(topic);
    (void)walrus_close(temp->log, NULL); /* its catalogue could not be synced */
    temp->log = NULL;
}

static size_t count_of(const char *text, char c)
{
    size_t count = 0;
    for (; *text; text++)
        count += *text == c;
    return count;
}

/* A message has 400 bytes and a name up to 1023: what is cut is the name's middle, between two letters. */
static void a_long_name_does_not_hide_the_reason(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    char name[WALRUS_NAME_MAX + 1] = "";
    for (size_t length = 0; length < WALRUS_NAME_MAX - 1; length += 2)
        strcat(name, length % 256 == 254 ? "x/" : "\xc3\xa4");
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, name);
    append_keyed(topic, 10, 1);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_append(topic, "x", 1, 0, NULL, &failure));
    memory_disk_clear_faults(temp->disk);
    const struct walrus_topic_info info = info_of(topic);
    const char *const messages[] = {failure.message, info.last_error_message};
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(strncmp(messages[i], "append to '\xc3\xa4", 13), 0);
        assert_non_null(strstr(messages[i], "of segment 1: Input/output error"));
        assert_int_equal(count_of(messages[i], '\xc3'), count_of(messages[i], '\xa4'));
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_failure_names_what_was_to_be_made),
        LOG_TEST(a_long_name_does_not_hide_the_reason),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
