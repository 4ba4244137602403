/* test_refusals.c - the daemon's messages about refused appends, and the troubles of a topic. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "service/core/refusals.h"
#include "service/report/topic_trouble.h"

#define HOUR_MS 3600000U
#define TOPICS 100U

static uint64_t now_ms = 1;
static int messages_fd;

static uint64_t fake_clock_ms(void)
{
    return now_ms;
}

/* Standard error is redirected only meanwhile, so that cmocka can report. */
static void append(uint64_t topic_id, enum walrus_code code, int system_errno)
{
    struct service_topic topic = {.id = topic_id, .name = "t"};
    const struct walrus_error error = {.code = code, .system_errno = system_errno, .message = "why"};
    const int saved_fd = dup(STDERR_FILENO);
    assert_true(saved_fd >= 0 && dup2(messages_fd, STDERR_FILENO) >= 0);
    refusals_note(&(struct mutation){.kind = MUTATION_APPEND, .topic = &topic, .count = 1}, code, &error);
    assert_true(dup2(saved_fd, STDERR_FILENO) >= 0);
    close(saved_fd);
}

static unsigned count_messages(const char *words)
{
    static char text[1 << 16];
    const ssize_t length = pread(messages_fd, text, sizeof text - 1, 0);
    unsigned count = 0;
    assert_true(length >= 0);
    text[length] = '\0';
    for (const char *at = text; (at = strstr(at, words)) != NULL; at++)
        count++;
    return count;
}

static int begin(void **state)
{
    (void)state;
    refusals_watch(fake_clock_ms);
    messages_fd = memfd_create("messages", MFD_CLOEXEC);
    return messages_fd < 0;
}

static int forget(void **state)
{
    (void)state;
    now_ms += HOUR_MS;
    append(0, WALRUS_OK, 0);
    now_ms += HOUR_MS;
    return close(messages_fd);
}

static void the_beginning_and_the_end_are_said_once(void **state)
{
    (void)state;
    append(1, WALRUS_E_TOO_LARGE, EMSGSIZE);
    append(1, WALRUS_E_TIMED_OUT, ETIMEDOUT);
    assert_int_equal(refusals_errno(1), 0);
    for (int i = 0; i < 50; i++) {
        append(1, WALRUS_E_NO_SPACE, ENOSPC);
        append(2, WALRUS_OK, 0);
    }
    assert_int_equal(refusals_errno(1), ENOSPC);
    assert_int_equal(refusals_errno(2), 0);
    assert_int_equal(count_messages("\n"), 1);
    assert_int_equal(count_messages("topic 't' refuses appends: why\n"), 1);
    append(1, WALRUS_OK, 0);
    append(1, WALRUS_OK, 0);
    assert_int_equal(refusals_errno(1), 0);
    assert_int_equal(count_messages("topic 't' accepts appends again\n"), 1);
}

static void an_almost_full_disk_does_not_flood(void **state)
{
    (void)state;
    for (int i = 0; i < 10000; i++, now_ms += 100) {
        append(1, WALRUS_E_NO_SPACE, ENOSPC);
        append(1, WALRUS_OK, 0);
    }
    assert_int_equal(count_messages("\n"), 3);
    assert_int_equal(refusals_errno(1), ENOSPC);
    now_ms += 1000;
    assert_int_equal(refusals_errno(1), 0);
    append(1, WALRUS_OK, 0);
    assert_int_equal(count_messages("accepts appends again"), 2);
}

static void many_topics_are_noted_but_few_are_named(void **state)
{
    (void)state;
    for (uint64_t id = 1; id <= TOPICS; id++)
        append(id, WALRUS_E_TOO_MANY, EDQUOT);
    assert_int_equal(refusals_errno(TOPICS), EDQUOT);
    assert_int_equal(count_messages("\n"), 8);
    now_ms += HOUR_MS;
    assert_int_equal(refusals_errno(TOPICS), 0);
    append(TOPICS + 1, WALRUS_OK, 0);
    assert_int_equal(count_messages("has refused no append"), 8);
}

static enum topic_trouble worst_of(struct service_topic_report report)
{
    const struct topic_troubles troubles = topic_troubles_of(&report);
    return topic_troubles_worst(&troubles);
}

#define WORST(...) worst_of((struct service_topic_report){__VA_ARGS__})

static void ids_need_attention_near_the_limit_of_one_partition(void **state)
{
    (void)state;
    const uint64_t tenth = WALRUS_UNIQUE_IDS_MAX / 10;
    assert_int_equal(WORST(.unique.ids = 8 * tenth - 1), TROUBLE_COUNT);
    assert_int_equal(WORST(.unique.ids = 8 * tenth), TROUBLE_MANY_IDS);
    assert_int_equal(WORST(.unique.ids = 9 * tenth, .ids_have_expired = true), TROUBLE_COUNT);
    assert_int_equal(WORST(.unique.ids = 9 * tenth, .refusal_errno = EDQUOT), TROUBLE_REFUSING);
    const struct topic_troubles half = topic_troubles_of(&(struct service_topic_report){.unique.ids = 5 * tenth});
    struct topic_troubles sum = half;
    topic_troubles_merge(&sum, &half);
    assert_int_equal(topic_troubles_worst(&sum), TROUBLE_COUNT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_beginning_and_the_end_are_said_once, begin, forget),
        cmocka_unit_test_setup_teardown(an_almost_full_disk_does_not_flood, begin, forget),
        cmocka_unit_test_setup_teardown(many_topics_are_noted_but_few_are_named, begin, forget),
        cmocka_unit_test(ids_need_attention_near_the_limit_of_one_partition)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
