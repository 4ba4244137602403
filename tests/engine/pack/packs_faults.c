/* packs_faults.c - crashes, a full disk and damage while blocks are packed, and afterwards. All on the simulated disk.
 */
#include "packs.h"

#include <pthread.h>

#include "format/pack_index.h"
#include "store/block/pack_view.h"
#include "store/topic/topic.h"

#define ENTRIES 200U /* they take a block of 4 KiB, one of 16 KiB and a part of a third */
#define LAST (ENTRIES - 1)
#define STEPS_MAX 64U

static const uint8_t zeros[MEMORY_SECTOR_BYTES];

/* Opens a copy of a disk in place of the test's own. */
static struct walrus_topic *open_copy(struct temp_log *temp, struct memory_disk *copy)
{
    memory_disk_destroy(temp->disk);
    temp->disk = copy;
    return open_without_threads(temp);
}

/* Closes the log. Its segment files must then take the space of their headers and of its blocks, and no more. */
static void close_without_waste(struct temp_log *temp, struct walrus_topic *topic)
{
    uint64_t block_bytes = log_info_of(temp).block_bytes;
    uint64_t used_bytes = 0;
    close_compressed(temp, topic);
    for (uint64_t id = 1; id < 10; id++) {
        char name[SEGMENT_NAME_BYTES];
        segment_name(id, name);
        uint64_t bytes = file_disk_bytes(temp, name);
        used_bytes += bytes > SEGMENT_FIRST_BLOCK ? bytes - SEGMENT_FIRST_BLOCK : 0;
    }
    assert_int_equal(used_bytes, block_bytes);
}

/* Returns the disk of a closed log whose blocks are plain. */
static struct memory_disk *make_plain_log(struct temp_log *temp)
{
    struct walrus_topic *topic = open_without_threads(temp);
    append_texts(topic, TEXT_BYTES, ENTRIES);
    close_compressed(temp, topic);
    return memory_disk_clone(temp->disk);
}

/* The log has all entries and no damage. It can be packed, takes more entries, and wastes no space. */
static void assert_recovers(struct temp_log *temp, struct memory_disk *copy)
{
    struct walrus_topic *topic = open_copy(temp, copy);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    assert_text(topic, ENTRIES);
    pack_all(temp);
    assert_non_null(block_of(topic, LAST).pack);
    append_texts(topic, TEXT_BYTES, 1);
    assert_text(topic, ENTRIES + 1);
    close_without_waste(temp, topic);
}

/* ---- crashes and a full disk ---- */

struct steps {
    struct memory_disk *disks[STEPS_MAX];
    size_t count;
};

static void keep_step(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct steps *steps = context;
    (void)kind;
    REQUIRE(steps->count < STEPS_MAX);
    steps->disks[steps->count++] = memory_disk_clone(disk);
}

static void cut_at_every_step(struct temp_log *temp, bool has_mark)
{
    struct steps steps = {0};
    memory_disk_destroy(make_plain_log(temp));
    if (!has_mark)
        file_remove(temp, "mark");
    struct walrus_topic *topic = open_without_threads(temp);
    memory_disk_knobs(temp->disk)->on_operation = keep_step;
    memory_disk_knobs(temp->disk)->on_operation_context = &steps;
    pack_all(temp);
    close_compressed(temp, topic);
    for (size_t i = 0; i < steps.count; i++) {
        assert_recovers(temp, memory_disk_crash_as(steps.disks[i], i, MEMORY_CRASH_LOSES_ALL));
        assert_recovers(temp, memory_disk_crash_as(steps.disks[i], i, MEMORY_CRASH_FILES));
        assert_recovers(temp, steps.disks[i]); /* a kill */
    }
}

static void a_cut_at_any_step_loses_and_leaks_nothing(void **state)
{
    NEEDS_FAULTS((struct temp_log *)*state);
    cut_at_every_step(*state, true);
}

static void a_cut_without_a_mark_loses_and_leaks_nothing(void **state)
{
    NEEDS_FAULTS((struct temp_log *)*state);
    cut_at_every_step(*state, false);
}

static void the_journal_does_not_fill_a_freed_block_again(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    char text[TEXT_BYTES];
    temp->options.journal_bytes = 60U << 10;
    temp->options.sync.mode = WALRUS_SYNC_EACH;
    struct walrus_topic *topics[2] = {open_without_threads(temp), line_topic(temp, "u")};
    for (uint64_t sequence = 0; sequence < ENTRIES; sequence++) {
        struct walrus_pending pending[2];
        text_fill(text, sizeof(text), sequence);
        for (size_t i = 0; i < 2; i++)
            OK(walrus_append_start(topics[i], &(struct walrus_slice){text, sizeof(text)}, 1, 0, &pending[i], NULL,
                                   &failure));
        for (size_t i = 0; i < 2; i++)
            OK(walrus_append_complete(topics[i], &pending[i], &failure));
    }
    struct walrus_topic *later = line_topic(temp, "v"); /* so the freed blocks are not at the end of their file */
    append_texts(later, TEXT_BYTES, 1);
    walrus_topic_close(later);
    pack_all(temp);
    assert_true(file_size(temp, "journal") > 0);
    struct memory_disk *killed = memory_disk_clone(temp->disk);
    walrus_topic_close(topics[1]);
    close_compressed(temp, topics[0]);
    assert_recovers(temp, killed);
}

static void any_amount_of_room_is_safe(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct memory_disk *plain = make_plain_log(temp);
    enum walrus_code code = WALRUS_E_NO_SPACE;
    uint64_t room = 0;
    for (; code == WALRUS_E_NO_SPACE; room += BLOCK_ALIGNMENT) {
        struct walrus_topic *topic = open_copy(temp, memory_disk_clone(plain));
        memory_disk_knobs(temp->disk)->capacity_bytes = memory_disk_used_bytes(temp->disk) + room;
        code = try_packing(temp->log, NULL);
        assert_text(topic, ENTRIES);
        append_texts(topic, TEXT_BYTES, 1); /* a last block that cannot be packed keeps its room */
        memory_disk_knobs(temp->disk)->capacity_bytes = 0;
        close_without_waste(temp, topic);
    }
    assert_int_equal(code, WALRUS_OK);
    assert_in_range(room, 2 * BLOCK_ALIGNMENT, BLOCK_BYTES);
    memory_disk_destroy(plain);
}

static void a_full_disk_at_any_step_loses_and_leaks_nothing(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct memory_disk *plain = make_plain_log(temp);
    bool was_hit = true;
    for (uint64_t nth = 1; was_hit; nth++) {
        struct walrus_topic *topic = open_copy(temp, memory_disk_clone(plain));
        memory_disk_fail(temp->disk, MEMORY_DISK_ANY_CHANGE, nth, ENOSPC, MEMORY_FAULT_FOR_GOOD);
        (void)try_packing(temp->log, NULL);
        was_hit = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY) > 0;
        assert_text(topic, ENTRIES);
        walrus_topic_close(topic);
        (void)walrus_close(temp->log, NULL);
        temp->log = NULL;
        assert_recovers(temp, memory_disk_clone(temp->disk));
    }
    memory_disk_destroy(plain);
}

static int refuse_holes(struct io_file *file, uint64_t offset, uint64_t length)
{
    (void)file;
    (void)offset;
    (void)length;
    return -EOPNOTSUPP;
}

static void without_holes_nothing_is_packed(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    static struct io_ops ops;
    struct walrus_topic *topic = open_without_threads(temp);
    append_texts(topic, TEXT_BYTES, ENTRIES);
    struct io_file *file = block_of(topic, LAST).segment->file;
    ops = *file->ops;
    ops.unreserve = refuse_holes;
    file->ops = &ops;
    FAILS(WALRUS_E_IO, try_packing(temp->log, &failure));
    assert_int_equal(failure.system_errno, EOPNOTSUPP);
    assert_int_equal(log_info_of(temp).segment_count, 1);
    assert_false(is_sealed(topic, LAST));
    close_compressed(temp, topic);
}

/* ---- twins and damage ---- */

struct place {
    char file[SEGMENT_NAME_BYTES];
    uint64_t offset;
    uint64_t bytes;
};

static struct place place_of(struct walrus_topic *topic, uint64_t sequence)
{
    const struct block block = block_of(topic, sequence);
    struct place place = {.offset = block.segment_offset, .bytes = block.disk_bytes};
    segment_name(block.segment->id, place.file);
    return place;
}

static void erase(struct memory_disk *disk, const struct place *place, uint64_t at, size_t size)
{
    assert_int_equal(memory_disk_corrupt(disk, place->file, place->offset + at, zeros, size), 0);
}

enum {
    PLAIN_RECORD = 1,
    PLAIN_HEADER = 2,
    PACK_FRAME = 4,
    PACK_HEADER = 8,
    FILE_HEADER = 16,
    NO_MARK = 32,
};

static struct memory_disk *harm(struct memory_disk *twins, const struct place *plain, const struct place *pack,
                                unsigned faults)
{
    struct memory_disk *disk = memory_disk_crash_as(twins, 1, MEMORY_CRASH_KEEPS_ALL);
    if (faults & PLAIN_RECORD)
        erase(disk, plain, 4096, sizeof(zeros));
    if (faults & PLAIN_HEADER)
        erase(disk, plain, 0, sizeof(zeros));
    if (faults & PACK_FRAME)
        erase(disk, pack, 400, 64);
    if (faults & PACK_HEADER)
        erase(disk, pack, 0, BLOCK_HEADER_FIXED);
    if (faults & FILE_HEADER)
        assert_int_equal(memory_disk_corrupt(disk, pack->file, 0, zeros, 8), 0);
    if (faults & NO_MARK)
        file_remove(&(struct temp_log){.disk = disk}, "mark");
    return disk;
}

static void the_twin_with_all_entries_counts(void **state)
{
    static const struct {
        unsigned faults;
        bool pack_counts;
        bool is_damage;
    } cases[] = {
        {0, true, false},
        {PLAIN_RECORD, true, false},
        {PLAIN_HEADER, true, false},
        {PACK_FRAME, false, false},
        {PACK_HEADER, false, false},
        {PACK_HEADER | PACK_FRAME, false, false},
        {PLAIN_HEADER | PACK_HEADER, true, true},
        {PLAIN_HEADER | PACK_HEADER | FILE_HEADER, true, true},
    };
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct block *held = NULL;
    uint64_t end;
    memory_disk_destroy(make_plain_log(temp));
    struct walrus_topic *topic = open_without_threads(temp);
    const struct place plain = place_of(topic, LAST);
    assert_true(topic_find_block(topic, LAST, &held, &end));
    pack_all(temp);
    const struct place pack = place_of(topic, LAST);
    struct memory_disk *twins = memory_disk_clone(temp->disk);
    topic_block_release(topic, held);
    close_compressed(temp, topic);

    for (size_t i = 0; i < 2 * sizeof(cases) / sizeof(*cases); i++) {
        topic = open_copy(temp, harm(twins, &plain, &pack, cases[i / 2].faults | (i % 2 == 1 ? NO_MARK : 0)));
        assert_int_equal(block_of(topic, LAST).pack != NULL, cases[i / 2].pack_counts);
        assert_int_equal(log_info_of(temp).recovered_damages > 0, cases[i / 2].is_damage);
        /* A crash may bring the other twin back, so the new entry must not go into this one. */
        append_texts(topic, TEXT_BYTES, 1);
        assert_int_equal(block_of(topic, ENTRIES).first_sequence, ENTRIES);
        assert_text(topic, ENTRIES + 1);
        if (cases[i / 2].faults & PLAIN_HEADER)
            close_compressed(temp, topic);
        else
            close_without_waste(temp, topic);
    }
    memory_disk_destroy(twins);
}

static void one_wrong_bit_costs_no_entry(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    uint64_t random = random_seed("the bits");
    memory_disk_destroy(make_plain_log(temp));
    struct walrus_topic *topic = open_without_threads(temp);
    pack_all(temp);
    const struct place pack = place_of(topic, LAST);
    close_compressed(temp, topic);
    struct memory_disk *sound = memory_disk_clone(temp->disk);
    for (unsigned i = 0; i < 120; i++) {
        const uint64_t places[] = {random_next(&random) % 200, random_next(&random) % pack.bytes,
                                   pack.bytes - 1 - random_next(&random) % 200};
        struct temp_log copy = {.disk = memory_disk_clone(sound)};
        file_flip(&copy, pack.file, pack.offset + places[i % 3], random_next(&random) % 8);
        if (i % 2 == 0)
            file_remove(&copy, "mark");
        topic = open_copy(temp, copy.disk);
        assert_text(topic, ENTRIES);
        close_compressed(temp, topic);
    }
    memory_disk_destroy(sound);
}

/* Returns how many entries were skipped as damaged. */
static uint64_t read_around_damage(struct walrus_topic *topic, uint64_t end)
{
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    uint64_t lost = 0;
    while (position.sequence < end) {
        uint64_t skipped = 0;
        enum walrus_code code =
            walrus_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = 100000}, &entries, NULL);
        if (code != WALRUS_OK) {
            assert_int_equal(code, WALRUS_E_DAMAGED);
            OK(walrus_skip_damage(topic, &position, &skipped, &failure));
        }
        for (size_t i = 0; code == WALRUS_OK && i < entries.count; i++)
            assert_true(text_is(entries.items[i].data, entries.items[i].length, entries.items[i].sequence));
        lost += skipped;
    }
    walrus_entries_free(&entries);
    return lost;
}

/* Returns how many of the entries that it tries cannot be read by their offsets. */
static unsigned stream_around_damage(struct walrus_topic *topic, uint64_t end, size_t length)
{
    char bytes[4000];
    unsigned failures = 0;
    for (uint64_t sequence = 0; sequence < end; sequence += 37) {
        size_t got = 0;
        enum walrus_code code =
            walrus_read_stream(topic, &(struct walrus_position){0}, sequence * (length + 1), bytes, length, &got, NULL);
        assert_true(code == WALRUS_E_DAMAGED || (code == WALRUS_OK && got == length && text_is(bytes, got, sequence)));
        failures += code != WALRUS_OK;
    }
    return failures;
}

static void a_bad_frame_costs_its_entries_and_gives_no_wrong_bytes(void **state)
{
    enum { LENGTH = 4000, COUNT = 300, FRAMES = 3 };
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_slice slices[COUNT];
    static char texts[COUNT][LENGTH];
    struct pack_frame frames[FRAMES];
    struct cached_part *part;
    const struct pack_contents *contents;
    struct walrus_topic *topic = open_without_threads(temp);
    for (size_t i = 0; i < COUNT; i++) {
        text_fill(texts[i], LENGTH, i);
        slices[i] = (struct walrus_slice){texts[i], LENGTH};
    }
    OK(walrus_append_batch(topic, slices, COUNT, 0, NULL, &failure));
    pack_all(temp);
    const struct place pack = place_of(topic, 0);
    assert_int_equal(pack_view_contents(block_of(topic, 0).pack, &part, &contents), 0);
    assert_int_equal(contents->frame_count, FRAMES);
    memcpy(frames, contents->frames, sizeof(frames));
    frame_cache_release(&temp->log->frames, part);
    close_compressed(temp, topic);
    struct memory_disk *sound = memory_disk_clone(temp->disk);

    for (unsigned i = 0; i < 2 * FRAMES; i++) {
        const struct pack_frame *bad = &frames[i / 2];
        struct temp_log copy = {.disk = memory_disk_clone(sound)};
        erase(copy.disk, &pack, bad->position + bad->stored_bytes / 2, 64);
        if (i % 2 == 1)
            file_remove(&copy, "mark");
        topic = open_copy(temp, copy.disk);
        assert_int_equal(info_of(topic).next_sequence, COUNT);
        assert_int_equal(info_of(topic).next_offset, COUNT * (LENGTH + 1));
        append_texts(topic, LENGTH, 1);
        assert_int_equal(read_around_damage(topic, COUNT + 1),
                         (i / 2 + 1 < FRAMES ? bad[1].index : COUNT) - bad->index);
        assert_in_range(stream_around_damage(topic, COUNT, LENGTH), 1, 4);
        close_compressed(temp, topic);
    }
    memory_disk_destroy(sound);
}

/* A pack would drop the evidence of the damage, and a repair may still mend the block. */
static void a_damaged_block_stays_plain(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    static char text[20000];
    const struct walrus_slice slices[] = {{text, sizeof(text)}, {text, sizeof(text)}};
    struct walrus_topic *topic = open_without_threads(temp);
    for (uint64_t first = 0; first < 4; first += 2) {
        OK(walrus_append_batch(topic, slices, 2, 0, NULL, &failure));
        const struct place place = place_of(topic, first + 1);
        uint64_t in_mark = block_of(topic, first + 1).end_place - 1;
        file_flip(temp, place.file, place.offset + (first == 0 ? 1000 : in_mark), 0);
        pack_all(temp);
        assert_null(block_of(topic, first + 1).pack);
        assert_int_equal(info_of(topic).damages, 1); /* the wrong mark costs no entry */
        assert_int_equal(info_of(topic).last_error, WALRUS_E_DAMAGED);
    }
    assert_int_equal(compression_of(temp).space.waiting_bytes, 0);
    close_compressed(temp, topic);
}

static void damage_is_reported_wherever_it_is_in_the_block(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_without_threads(temp);
    for (uint64_t i = 0; i < 3; i++) {
        append_texts(topic, TEXT_BYTES, ENTRIES);
        uint64_t last = i * ENTRIES + LAST;
        const struct block block = block_of(topic, last);
        const struct place place = place_of(topic, last);
        const uint64_t spots[] = {block_header_bytes(1) + TEXT_BYTES / 2, block.end_place / 2,
                                  block.end_place - TEXT_BYTES / 2};
        assert_true(last - block.first_sequence >= 4);
        file_flip(temp, place.file, place.offset + spots[i], 0);
        pack_all(temp);
        assert_int_equal(info_of(topic).damages, i + 1);
    }
    close_compressed(temp, topic);
}

static void a_block_that_could_not_be_read_is_packed_after_the_next_open(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_without_threads(temp);
    append_texts(topic, TEXT_BYTES, 30);
    memory_disk_fail(temp->disk, MEMORY_DISK_READ, 1, EIO, MEMORY_FAULT_ONCE);
    pack_all(temp);
    assert_null(block_of(topic, 29).pack);
    assert_int_equal(compression_of(temp).space.waiting_bytes, 0);
    close_compressed(temp, topic);
    topic = open_without_threads(temp);
    pack_all(temp);
    assert_non_null(block_of(topic, 29).pack);
    close_compressed(temp, topic);
}

/* ---- a slow disk ---- */

/* A thread that asks for the space of a block. */
struct asker {
    struct segment_set *set;
    unsigned lane;
    pthread_t thread;
    struct segment *segment;
    uint64_t offset;
    enum walrus_code code;
    atomic_bool is_done;
};

struct askers {
    struct asker with_file;
    struct asker without_file;
    atomic_bool have_started;
    bool has_passed; /* the one with a file was done before the sync */
};

static void *ask(void *argument)
{
    struct asker *asker = argument;
    asker->code =
        segment_set_allocate(asker->set, asker->lane, BLOCK_ALIGNMENT, 0, true, &asker->segment, &asker->offset, NULL);
    asker->is_done = true;
    return NULL;
}

static void ask_during_sync(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct askers *askers = context;
    (void)disk;
    if (kind != MEMORY_DISK_SYNC_DIRECTORY || atomic_exchange(&askers->have_started, true))
        return;
    REQUIRE(pthread_create(&askers->without_file.thread, NULL, ask, &askers->without_file) == 0);
    REQUIRE(pthread_create(&askers->with_file.thread, NULL, ask, &askers->with_file) == 0);
    askers->has_passed = COMES_TRUE(askers->with_file.is_done);
}

static void end_asking(struct asker *asker)
{
    assert_int_equal(pthread_join(asker->thread, NULL), 0);
    assert_int_equal(asker->code, WALRUS_OK);
    assert_true(segment_set_release(asker->set, asker->segment, asker->offset, BLOCK_ALIGNMENT));
}

static void a_lane_with_room_does_not_wait_for_the_file_of_the_packs(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_without_threads(temp);
    struct segment_set *set = &temp->log->segments;
    append_texts(topic, TEXT_BYTES, ENTRIES);
    unsigned lane = 0;
    while (set->active[lane] != block_of(topic, LAST).segment)
        lane++;
    struct askers askers = {.with_file = {.set = set, .lane = lane},
                            .without_file = {.set = set, .lane = (lane + 1) % SEGMENT_PLAIN_LANES}};
    memory_disk_knobs(temp->disk)->on_operation = ask_during_sync;
    memory_disk_knobs(temp->disk)->on_operation_context = &askers;
    pack_all(temp);
    assert_true(askers.have_started);
    end_asking(&askers.with_file);
    end_asking(&askers.without_file);
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    assert_true(askers.has_passed);
    assert_true(set->active[askers.without_file.lane]->id > set->active[SEGMENT_LANE_PACKS]->id);
    assert_text(topic, ENTRIES);
    close_without_waste(temp, topic);
}

int run_fault_tests(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_cut_at_any_step_loses_and_leaks_nothing),
        LOG_TEST(a_cut_without_a_mark_loses_and_leaks_nothing),
        LOG_TEST(the_journal_does_not_fill_a_freed_block_again),
        LOG_TEST(any_amount_of_room_is_safe),
        LOG_TEST(a_full_disk_at_any_step_loses_and_leaks_nothing),
        LOG_TEST(without_holes_nothing_is_packed),
        LOG_TEST(the_twin_with_all_entries_counts),
        LOG_TEST(one_wrong_bit_costs_no_entry),
        LOG_TEST(a_bad_frame_costs_its_entries_and_gives_no_wrong_bytes),
        LOG_TEST(a_damaged_block_stays_plain),
        LOG_TEST(damage_is_reported_wherever_it_is_in_the_block),
        LOG_TEST(a_block_that_could_not_be_read_is_packed_after_the_next_open),
        LOG_TEST(a_lane_with_room_does_not_wait_for_the_file_of_the_packs),
    };
    return cmocka_run_group_tests_name("faults", tests, NULL, NULL);
}
