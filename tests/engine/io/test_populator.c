/* test_populator.c - the mmap backend populates pages ahead of a fast writer, and only then. */
#include "temp_log.h"

#include <glob.h>
#include <sys/mman.h>

#include "io/populator.h"

#define MIB ((uint64_t)1 << 20)
#define VIEW_BYTES (128 * MIB)
#define PIECE_BYTES (MIB / 4)
#define ENTRY_BYTES 8000u

/* Tests keep it static: after a failed assertion, the thread still uses it. */
struct rig {
    struct populator populator;
    struct populated_file file;
    uint8_t *view;
};

static void rig_open(struct rig *rig, const struct temp_log *temp, uint64_t file_bytes, uint64_t reserved_bytes)
{
    if (madvise(NULL, 0, MADV_POPULATE_WRITE) != 0)
        SKIP("no MADV_POPULATE_WRITE before Linux 5.14");
    rig->file = (struct populated_file){.fd = open(temp->dir, O_RDWR | O_TMPFILE | O_CLOEXEC, 0600)};
    assert_int_equal(ftruncate(rig->file.fd, (off_t)file_bytes), 0);
    rig->view = mmap(NULL, VIEW_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, rig->file.fd, 0);
    assert_true(rig->view != MAP_FAILED);
    populator_advise(rig->view, VIEW_BYTES);
    populator_init(&rig->populator);
    populator_note_reserved(&rig->populator, &rig->file, 0, reserved_bytes);
}

static void rig_close(struct rig *rig)
{
    populator_remove(&rig->populator, &rig->file);
    populator_fini(&rig->populator);
    munmap(rig->view, VIEW_BYTES);
    close(rig->file.fd);
}

/* How many bytes of the range are in the process's page tables. */
static uint64_t mapped_bytes(const struct rig *rig, uint64_t from, uint64_t end)
{
    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t count = (end - from) / page;
    uint64_t *pages = calloc(count, sizeof(*pages));
    uint64_t bytes = 0;
    int fd = open("/proc/self/pagemap", O_RDONLY | O_CLOEXEC);

    REQUIRE(pages != NULL);
    assert_int_equal(pread(fd, pages, count * 8, (off_t)(((uintptr_t)rig->view + from) / page * 8)), count * 8);
    for (uint64_t i = 0; i < count; i++)
        bytes += (pages[i] >> 63) * page;
    close(fd);
    free(pages);
    return bytes;
}

static bool expect(struct rig *rig, uint64_t offset, uint64_t length)
{
    return populator_expect(&rig->populator, &rig->file, rig->view, VIEW_BYTES, offset, length);
}

/* Looks like a fast writer at 8 MiB, however slowly the test runs. */
static bool fast_writer_has(struct rig *rig, uint64_t from, uint64_t end)
{
    (void)expect(rig, 0, 8 * MIB);
    return mapped_bytes(rig, from, end) == end - from;
}

static unsigned mappings_in_view(const struct rig *rig)
{
    FILE *maps = fopen("/proc/self/maps", "re");
    char line[1024];
    unsigned count = 0;

    while (fgets(line, sizeof(line), maps) != NULL)
        count += strtoull(line, NULL, 16) - (uintptr_t)rig->view < VIEW_BYTES;
    fclose(maps);
    return count;
}

static void a_fast_writer_gets_pages_and_loses_them_when_idle(void **state)
{
    static struct rig rig;
    char bytes[4];

    rig_open(&rig, *state, VIEW_BYTES, VIEW_BYTES);
    assert_int_equal(pwrite(rig.file.fd, "kept", 4, 20 * MIB), 4);
    EVENTUALLY(fast_writer_has(&rig, 12 * MIB, 8 * MIB + POPULATOR_AHEAD_BYTES));
    assert_int_equal(mapped_bytes(&rig, 8 * MIB + POPULATOR_AHEAD_BYTES, VIEW_BYTES), 0);
    EVENTUALLY(fast_writer_has(&rig, 12 * MIB, 14 * MIB) && expect(&rig, 12 * MIB, PIECE_BYTES));

    EVENTUALLY(mapped_bytes(&rig, 12 * MIB, VIEW_BYTES) == 0);
    assert_false(expect(&rig, 16 * MIB, PIECE_BYTES));
    assert_int_equal(mappings_in_view(&rig), 1);
    assert_int_equal(pread(rig.file.fd, bytes, 4, 20 * MIB), 4);
    assert_memory_equal(bytes, "kept", 4);
    rig_close(&rig);
}

static void space_that_was_freed_or_never_reserved_stays_free(void **state)
{
    static struct rig rig;

    rig_open(&rig, *state, VIEW_BYTES, 20 * MIB);
    populator_note_freed(&rig.populator, &rig.file, 10 * MIB, 5 * MIB);
    EVENTUALLY(fast_writer_has(&rig, 16 * MIB, 20 * MIB));
    populator_remove(&rig.populator, &rig.file);
    assert_int_equal(lseek(rig.file.fd, 0, SEEK_DATA), 16 * MIB);
    assert_int_equal(mapped_bytes(&rig, 20 * MIB, VIEW_BYTES), 0);
    rig_close(&rig);
}

static void pages_that_cannot_be_had_raise_no_signal(void **state)
{
    static struct rig rig;

    rig_open(&rig, *state, 15 * MIB, VIEW_BYTES);
    EVENTUALLY(fast_writer_has(&rig, 12 * MIB, 15 * MIB));
    rig_close(&rig);
}

/* ---- through the library ---- */

static bool populator_runs(void)
{
    glob_t threads;
    bool found = false;

    REQUIRE(glob("/proc/self/task/*/comm", 0, NULL, &threads) == 0);
    for (size_t i = 0; i < threads.gl_pathc; i++) {
        char name[32] = "";
        int fd = open(threads.gl_pathv[i], O_RDONLY | O_CLOEXEC);

        found = found || (read(fd, name, sizeof(name) - 1) > 0 && strcmp(name, "walrus-populate\n") == 0);
        close(fd);
    }
    globfree(&threads);
    return found;
}

static void idle_and_synced_topics_get_no_pages(void **state)
{
    struct temp_log *temp = *state;

    temp_log_open(temp);
    struct walrus_topic *idle = line_topic(temp, "idle");
    struct walrus_topic *synced = open_topic(temp, "synced", WALRUS_FRAMING_LINE, WALRUS_SYNC_EACH);
    append_keyed(idle, 100, 100);
    append_keyed(synced, MIB, 12);
    assert_false(populator_runs());
    walrus_topic_close(idle);
    walrus_topic_close(synced);
    temp_log_close(temp);
}

/* Appends `*count` entries from the moment at which the populator runs, or until it fails; then `*count` is the total.
 */
static enum walrus_code append_fast(struct temp_log *temp, uint64_t *count)
{
    static uint8_t payload[ENTRY_BYTES];
    struct walrus_topic *topic;
    struct walrus_error error;
    uint64_t left = *count;
    bool runs = false;
    enum walrus_code code = walrus_topic_open(temp->log, "t", WALRUS_CREATE, NULL, &topic, &error);

    REQUIRE(code == WALRUS_OK);
    for (*count = 0; left > 0 && *count < 100000; left -= runs) {
        payload_fill(payload, sizeof(payload), *count);
        code = walrus_append(topic, payload, sizeof(payload), 0, NULL, &error);
        if (code != WALRUS_OK)
            break;
        if (++*count % 128 == 0)
            runs = runs || populator_runs();
    }
    walrus_topic_close(topic);
    return code;
}

static void append_and_die(struct temp_log *temp, void *count)
{
    REQUIRE(append_fast(temp, count) == WALRUS_OK && populator_runs());
}

static void assert_whole_after_reopening(struct temp_log *temp, uint64_t count)
{
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 1);
    assert_keyed(topic, 0, count + 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_kill_loses_nothing(void **state)
{
    uint64_t *count = shared_memory(sizeof(*count));

    *count = 3000;
    in_child(*state, append_and_die, count);
    assert_whole_after_reopening(*state, *count);
    shared_memory_free(count, sizeof(*count));
}

static void a_full_disk_is_an_error(void **state)
{
    struct temp_log *temp = *state;
    uint64_t count = UINT64_MAX;

    temp_limit_disk(temp, 40 * MIB);
    temp_log_open(temp);
    assert_int_equal(append_fast(temp, &count), WALRUS_E_NO_SPACE);
    assert_true(count * ENTRY_BYTES > 20 * MIB);
    temp_limit_disk(temp, 0);
    temp_log_close(temp);
    assert_whole_after_reopening(temp, count);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_fast_writer_gets_pages_and_loses_them_when_idle),
        LOG_TEST(space_that_was_freed_or_never_reserved_stays_free),
        LOG_TEST(pages_that_cannot_be_had_raise_no_signal),
        LOG_TEST(idle_and_synced_topics_get_no_pages),
        LOG_TEST(a_kill_loses_nothing),
        LOG_TEST(a_full_disk_is_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
