/* test_excerpts.c - the limits of the request that reads many topics. A text is whole or absent. */
#include "service/consumer/consumer_rig.h"
#include "service/core/excerpts.h"

#define NAMES_MAX 8U
#define LINE_BYTES ((size_t)1024)

struct answer {
    size_t count;
    struct topic_excerpt rows[NAMES_MAX]; /* their texts are gone, but for the length */
};

static int keep(const void *row, void *context)
{
    const struct topic_excerpt *excerpt = row;
    struct answer *answer = context;

    answer->rows[excerpt->index] = *excerpt;
    answer->count++;
    return 0;
}

static struct answer ask(char *const *names, size_t count, struct excerpt_choice choice)
{
    struct answer answer = {0};

    OK(service_read_excerpts(rig_log, names, count, &choice, keep, &answer, NULL));
    assert_int_equal(answer.count, count);
    return answer;
}

static struct topic_excerpt ask_for(char *name, struct excerpt_choice choice)
{
    return ask(&name, 1, choice).rows[0];
}

static void create_lines(const char *name, size_t count)
{
    static char line[LINE_BYTES - 1];
    struct service_topic *topic = NULL;

    memset(line, 'x', sizeof(line));
    OK(service_topic_open(rig_log, name, WALRUS_CREATE, NULL, &topic, NULL));
    for (size_t i = 0; i < count; i++)
        OK(service_append(topic, line, sizeof(line), 0, NULL, NULL));
    service_topic_close(topic);
}

static void expect_text(struct topic_excerpt excerpt, size_t bytes, bool has_times)
{
    assert_int_equal(excerpt.has_text, bytes > 0);
    assert_int_equal(excerpt.text.length, bytes);
    assert_int_equal(excerpt.has_times, has_times);
}

static void a_text_may_reach_its_limit(void **state)
{
    (void)state;
    create_lines("u", 3);
    expect_text(ask_for("u", (struct excerpt_choice){.bytes_max = 3 * LINE_BYTES}), 3 * LINE_BYTES, false);
    expect_text(ask_for("u", (struct excerpt_choice){.bytes_max = 3 * LINE_BYTES - 1}), 0, false);
    expect_text(ask_for("u", (struct excerpt_choice){0}), 0, false);
}

static void only_the_chosen_entries_count(void **state)
{
    (void)state;
    create_lines("u", 5);
    const struct topic_excerpt last =
        ask_for("u", (struct excerpt_choice){.entries_max = 2, .bytes_max = 2 * LINE_BYTES});
    expect_text(last, 2 * LINE_BYTES, false);
    assert_int_equal(last.skipped, 3);
}

static void times_count_too(void **state)
{
    const size_t with_times = 3 * (EXCERPT_HEAD_BYTES + LINE_BYTES - 1);

    (void)state;
    create_lines("u", 3);
    expect_text(ask_for("u", (struct excerpt_choice){.bytes_max = 2 * with_times, .wants_times = true}), with_times,
                true);
    expect_text(ask_for("u", (struct excerpt_choice){.bytes_max = with_times - 1, .wants_times = true}), 3 * LINE_BYTES,
                false);
}

/* A client chooses the limit of a text, but not how much memory its answer takes. */
static void all_texts_share_one_limit(void **state)
{
    const size_t lines = EXCERPTS_BYTES_MAX / LINE_BYTES / 4 + 1;
    char *const names[] = {"large", "large", "large", "large", "small"};

    (void)state;
    create_lines("large", lines);
    create_lines("small", 1);
    const struct answer answer = ask(names, 5, (struct excerpt_choice){.bytes_max = SIZE_MAX});
    for (size_t i = 0; i < 4; i++)
        expect_text(answer.rows[i], i < 3 ? lines * LINE_BYTES : 0, false);
    expect_text(answer.rows[4], LINE_BYTES, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_text_may_reach_its_limit),
        RIG_TEST(only_the_chosen_entries_count),
        RIG_TEST(times_count_too),
        RIG_TEST(all_texts_share_one_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
