/* test_logged.c - walrus_logged.h against a list of times, through trims, packs, restarts, power cuts and damage. */
#include <walrus/walrus_compress.h>
#include <walrus/walrus_logged.h>

#include "checking.h"
#include "store/read/logged_index.h"
#include "undoing.h"

constexpr uint64_t SECOND_NS = LOGGED_SECOND_NS;
constexpr uint64_t START_NS = 1'500'000'000 * SECOND_NS;
constexpr size_t LOAD_MAX = 3 * SPAN_ENTRIES;
constexpr unsigned STEPS = 60;
constexpr size_t ENTRIES_MAX = STEPS * LOAD_MAX;
constexpr uint64_t NO_TIME = 0;

static uint64_t dice;
static uint64_t logged_ns[ENTRIES_MAX]; /* by sequence */

static uint64_t below(uint64_t limit)
{
    return random_next(&dice) % limit;
}

/* Sends the entries from the topic's end up to `end`, after `repeated` that it has. Each payload is its sequence. */
static void send_up_to(struct walrus_topic *topic, uint64_t end, uint64_t repeated)
{
    static struct walrus_slice entries[2 * LOAD_MAX];
    static struct walrus_slice metadata[2 * LOAD_MAX];
    static uint64_t arrivals_ns[2 * LOAD_MAX];
    static uint8_t fields[2 * LOAD_MAX][LOGGED_FIELD_BYTES];
    static char texts[2 * LOAD_MAX][32];
    const struct walrus_topic_info info = info_of(topic);
    struct walrus_copy_place place;
    walrus_copy_find(topic, &place);
    if (!place.is_open) {
        OK(walrus_copy_move(topic, place.version, place.copied, "a place", &failure));
        walrus_copy_find(topic, &place);
    }
    repeated = min_u64(repeated, place.copied);
    const uint64_t first = info.next_sequence - repeated;
    for (size_t i = 0; first + i < end; i++) {
        entries[i] = (struct walrus_slice){texts[i], (size_t)sprintf(texts[i], "line %" PRIu64 ".", first + i)};
        arrivals_ns[i] = info.appended_ns + 1;
        walrus_logged_field_write(logged_ns[first + i], fields[i]);
        metadata[i] = (struct walrus_slice){fields[i], logged_ns[first + i] != NO_TIME ? LOGGED_FIELD_BYTES : 0};
        if (logged_ns[first + i] == NO_TIME)
            logged_ns[first + i] = arrivals_ns[i];
    }
    struct walrus_copies copies = {place.version, place.copied - repeated, entries, metadata, arrivals_ns,
                                   end - first,   .has_logged_times = true};
    OK(walrus_copy_append(topic, &copies, &failure));
}

static void send_random(struct walrus_topic *topic)
{
    static const uint64_t units_ns[] = {1, 1000, 1'000'000, SECOND_NS};
    static const uint64_t jitters_s[] = {1, 1, 1, 50, 100, 1'000'000};
    const uint64_t first = info_of(topic).next_sequence;
    const uint64_t end = first + 1 + below(below(3) > 0 ? LOAD_MAX : 10);
    const uint64_t unit_ns = units_ns[below(4)];
    const uint64_t jitter_ns = jitters_s[below(6)] * SECOND_NS;
    const bool has_strays = below(4) == 0;
    uint64_t time_ns = first > 0 && below(2) > 0 ? logged_ns[first - 1] : START_NS + below(100'000) * SECOND_NS;
    for (uint64_t sequence = first; sequence < end; sequence++) {
        time_ns = time_ns % (2 * START_NS) + below(SECOND_NS);
        logged_ns[sequence] = (time_ns + below(jitter_ns)) / unit_ns * unit_ns;
        if (has_strays && below(1000) == 0)
            logged_ns[sequence] = below(2) > 0 ? NO_TIME : 1 + below(INT64_MAX);
    }
    send_up_to(topic, end, below(2) * below(LOAD_MAX));
}

static void send_rising(struct walrus_topic *topic, uint64_t count, uint64_t from_ns)
{
    const uint64_t first = info_of(topic).next_sequence;
    for (uint64_t i = 0; i < count; i++)
        logged_ns[first + i] = from_ns + i * SECOND_NS;
    send_up_to(topic, first + count, 0);
}

static void pack_all(struct temp_log *temp)
{
    OK(walrus_compression_set(temp->log, true, &failure));
    for (struct walrus_packing packing = {}; !packing.complete;)
        OK(walrus_compress_step(temp->log, nullptr, &packing, &failure));
}

/* ---- searching ---- */

struct found {
    struct walrus_logged_search search;
    bool has[ENTRIES_MAX];
    uint64_t count;
    uint64_t done;
    bool has_more;
};

static int take_piece(const void *row, void *context)
{
    const struct walrus_piece *piece = row;
    struct found *found = context;
    uint64_t newest_s = 0;
    assert_true(piece->first >= found->done && piece->end <= ENTRIES_MAX);
    found->done = piece->end;
    found->has_more = piece->first == piece->end;
    found->count += piece->end - piece->first;
    for (uint64_t sequence = piece->first; sequence < piece->end; sequence++) {
        found->has[sequence] = true;
        if (found->search.flags & WALRUS_PIECES_IN_ORDER)
            assert_true(logged_ns[sequence] / SECOND_NS + 60 >= newest_s);
        newest_s = max_u64(newest_s, logged_ns[sequence] / SECOND_NS);
    }
    return 0;
}

static const struct found *find(struct walrus_topic *topic, struct walrus_logged_search search)
{
    static struct found found;
    memset(&found, 0, sizeof found);
    found.search = search;
    found.done = search.from;
    do {
        found.has_more = false;
        search.from = found.done;
        OK(walrus_logged_find(topic, search, take_piece, &found, &failure));
    } while (found.has_more);
    return &found;
}

static void expect_search(struct walrus_topic *topic, struct walrus_logged_search search)
{
    const struct walrus_topic_info info = info_of(topic);
    const struct found *found = find(topic, search);
    for (uint64_t sequence = 0; sequence < info.next_sequence; sequence++) {
        const bool is_wanted = sequence >= max_u64(search.from, info.first_sequence) &&
                               logged_ns[sequence] >= search.since_ns && logged_ns[sequence] < search.until_ns;
        if (found->has[sequence] != is_wanted)
            fail_msg("entry %" PRIu64 " is %s", sequence, is_wanted ? "missed" : "not wanted");
        if (is_wanted && (search.flags & WALRUS_PIECES_FIRST))
            return;
    }
}

/* Mostly the time of an entry, or next to one, because the mistakes are at the edges. */
static uint64_t some_time(uint64_t end)
{
    return logged_ns[below(end)] + below(3) - 1 + (below(4) == 0 ? below(1000 * SECOND_NS) : 0);
}

static void expect_random_searches(struct walrus_topic *topic)
{
    const uint64_t end = info_of(topic).next_sequence;
    for (unsigned i = 0; i < 4 && end > 0; i++) {
        const uint64_t one_ns = below(8) > 0 ? some_time(end) : 0;
        const uint64_t other_ns = below(8) > 0 ? some_time(end) : UINT64_MAX;
        expect_search(topic, (struct walrus_logged_search){below(2) * below(end), min_u64(one_ns, other_ns),
                                                           max_u64(one_ns, other_ns), (unsigned)below(3)});
    }
}

/* ---- tests ---- */

/* The notes are durable and the entries may not be, which is the order in which old bounds could stay. */
static void cut_power(struct temp_log *temp)
{
    OK(notes_sync(&temp->log->notes, &failure));
    struct memory_disk *after = memory_disk_crash(temp->disk, random_next(&dice));
    temp_log_close(temp);
    memory_disk_destroy(temp->disk);
    temp->disk = after;
    temp_log_open(temp);
}

static void searches_agree_with_the_list_of_times(void **state)
{
    struct temp_log *temp = *state;
    dice = random_seed("logged times");
    temp_log_open(temp);
    for (unsigned step = 0; step < STEPS; step++) {
        struct walrus_topic *topic = line_topic(temp, "t");
        const struct walrus_topic_info info = info_of(topic);
        const uint64_t choice = step == 0 ? 0 : below(10);
        if (choice < 7) {
            send_random(topic);
        } else if (choice == 7) {
            OK(walrus_append(topic, "x", 1, 0, nullptr, &failure));
            logged_ns[info.next_sequence] = info_of(topic).appended_ns;
        } else if (choice == 8) {
            OK(walrus_topic_trim(topic, info.first_sequence + below(info.next_sequence - info.first_sequence + 1) / 2,
                                 &failure));
        } else {
            pack_all(temp);
        }
        assert_true(info_of(topic).has_logged_times);
        expect_random_searches(topic);
        walrus_topic_close(topic);
        if (below(4) == 0)
            (below(3) > 0 ? cut_power : reopen)(temp);
    }
    temp_log_close(temp);
}

static bool is_indexed(struct walrus_topic *topic, uint64_t span)
{
    const struct span_bounds bounds = logged_index_get(&(struct logged_index){topic}, span);
    return span_is_known(&bounds);
}

static void appends_and_searches_fill_the_index(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_false(info_of(topic).has_logged_times);
    send_rising(topic, SPAN_ENTRIES * 3 / 2 - 10, START_NS);
    send_rising(topic, 10, START_NS + SECOND_NS);
    assert_int_equal(logged_index_get_begun(topic, 1).entry_count, SPAN_ENTRIES / 2);
    walrus_topic_close(topic);
    reopen(temp);
    topic = line_topic(temp, "t");
    assert_true(info_of(topic).has_logged_times && is_indexed(topic, 0) && !is_indexed(topic, 1));
    send_rising(topic, SPAN_ENTRIES * 3 / 2 - 1, START_NS);
    assert_true(is_indexed(topic, 1));

    OK(walrus_append(topic, "x", 1, 0, nullptr, &failure));
    assert_false(is_indexed(topic, 2));
    assert_int_equal(find(topic, (struct walrus_logged_search){0, START_NS, START_NS + 1})->count, 2);
    assert_true(is_indexed(topic, 2));
    walrus_topic_close(topic);

    OK(walrus_topic_delete(temp->log, "t", &failure));
    reopen(temp);
    size_t count;
    free(notes_keys(&temp->log->notes, NOTE_LOGGED, &count));
    assert_int_equal(count, 0);
    temp_log_close(temp);
}

static void bounds_of_lost_entries_are_forgotten(void **state)
{
    struct temp_log *temp = *state;
    unsigned losses = 0;
    dice = 1;
    temp_log_open(temp);
    for (unsigned round = 0; losses < 3; round++) {
        struct walrus_topic *topic = line_topic(temp, "t");
        const uint64_t end = info_of(topic).next_sequence + LOAD_MAX;
        assert_true(round < STEPS / 2);
        send_rising(topic, LOAD_MAX, START_NS);
        walrus_topic_close(topic);
        cut_power(temp);
        topic = line_topic(temp, "t");
        /* Another writer's entries leave the index as it is. */
        losses += info_of(topic).next_sequence + SPAN_ENTRIES < end;
        for (uint64_t sequence = info_of(topic).next_sequence; sequence < end; sequence++) {
            OK(walrus_append(topic, "x", 1, 0, nullptr, &failure));
            logged_ns[sequence] = info_of(topic).appended_ns;
        }
        expect_search(topic, (struct walrus_logged_search){0, START_NS + LOAD_MAX * SECOND_NS, UINT64_MAX});
        walrus_topic_close(topic);
    }
    temp_log_close(temp);
}

static void damage_is_shown_and_a_repair_keeps_the_other_times(void **state)
{
    struct temp_log *temp = *state;
    const char *const segment = "segment-0000000000000001";
    const struct walrus_logged_search search = {0, START_NS + 100 * SECOND_NS, START_NS + 110 * SECOND_NS};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    send_rising(topic, LOAD_MAX, START_NS);
    walrus_topic_close(topic);
    temp_log_close(temp);
    const uint64_t at = file_find(temp, segment, "line 105.", strlen("line 105."));
    file_write(temp, segment, "damaged", strlen("damaged"), at);

    temp_log_open(temp);
    topic = line_topic(temp, "t");
    expect_search(topic, search);
    walrus_topic_close(topic);
    temp_log_close(temp);

    assert_true(repair_log(temp) > 0);
    temp_log_open(temp);
    topic = line_topic(temp, "t");
    const struct found *found = find(topic, search);
    assert_true(info_of(topic).has_logged_times && found->count == 9 && !found->has[105]);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_step_leads_to_its_time_or_is_refused(void **)
{
    uint64_t step;
    dice = random_seed("steps");
    for (unsigned i = 0; i < 100'000; i++) {
        const uint64_t from_ns = random_next(&dice) >> below(64);
        const uint64_t to_ns = from_ns + (uint64_t)((int64_t)random_next(&dice) >> below(64)) * (below(2) ? 1000 : 1);
        if (walrus_logged_step(from_ns, to_ns, &step))
            assert_int_equal(walrus_logged_after(from_ns, step), to_ns);
        else
            assert_true(min_u64(to_ns - from_ns, from_ns - to_ns) >= UINT64_C(1) << 61);
    }
    assert_true(walrus_logged_step(START_NS, START_NS - 16 * SECOND_NS, &step) && step < 128);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(searches_agree_with_the_list_of_times),
        LOG_TEST(appends_and_searches_fill_the_index),
        LOG_TEST(bounds_of_lost_entries_are_forgotten),
        LOG_TEST(damage_is_shown_and_a_repair_keeps_the_other_times),
        cmocka_unit_test(a_step_leads_to_its_time_or_is_refused),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
