/* test_samples.c - a large block is judged by samples, which must find its text wherever that is. */
#include <walrus/walrus_compress.h>

#include "temp_log.h"
#include "../../support/short_calls.h"

#define BLOCK_BYTES 1000000U

/* Appends BLOCK_BYTES of noise as one entry, with text in `text_bytes` of every `period` bytes, from `from` on. */
static struct walrus_topic *append_mixture(struct temp_log *temp, size_t from, size_t text_bytes, size_t period)
{
    static const char words[] = "walrus stores this sentence again and again; ";
    static char entry[BLOCK_BYTES];
    char name[64];
    payload_fill(entry, sizeof(entry), from);
    for (size_t i = from; i < sizeof(entry); i++) {
        if ((i - from) % period < text_bytes)
            entry[i] = words[i % strlen(words)];
    }
    (void)snprintf(name, sizeof(name), "t-%zu-%zu-%zu", from, text_bytes, period);
    struct walrus_topic *topic = open_topic(temp, name, WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT);
    OK(walrus_append(topic, entry, sizeof(entry), 0, NULL, &failure));
    return topic;
}

static bool gets_packed(struct temp_log *temp, struct walrus_topic *topic)
{
    struct walrus_packing packing = {0};
    struct walrus_space space;
    while (!packing.complete)
        OK(walrus_compress_step(temp->log, topic, &packing, &failure));
    space = topic_info_now(topic).space;
    walrus_topic_close(topic);
    return space.packed_bytes > 0;
}

static void open_compressed(struct temp_log *temp)
{
    temp_log_open(temp);
    walrus_compression_set_delay(temp->log, UINT64_MAX);
    OK(walrus_compression_set(temp->log, true, &failure));
}

static void text_is_found_anywhere_among_noise(void **state)
{
    struct temp_log *temp = *state;
    open_compressed(temp);
    assert_true(gets_packed(temp, append_mixture(temp, 70000, BLOCK_BYTES, BLOCK_BYTES)));
    for (size_t fifth = 0; fifth < 5; fifth++)
        assert_true(gets_packed(temp, append_mixture(temp, fifth * BLOCK_BYTES / 5, BLOCK_BYTES / 5, BLOCK_BYTES)));
    /* Spots at equal distances would each see the noise with which a sixteenth begins. */
    assert_true(gets_packed(temp, append_mixture(temp, BLOCK_BYTES * 3 / 32, BLOCK_BYTES / 32, BLOCK_BYTES / 16)));
    assert_false(gets_packed(temp, append_mixture(temp, 0, 0, BLOCK_BYTES)));
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(text_is_found_anywhere_among_noise),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
