/* test_packing_costs.c - packing makes nobody wait, and wastes neither space nor work. The files are real ones. */
#include "cases.h"

#include <sched.h>
#include <sys/syscall.h>
#include <zstd.h>

#include "support/deny_syscall.h"

#define STARVED_MS 1000U

/* ---- threads that the scheduler may starve ---- */

static atomic_bool has_read_while_idle;
static atomic_bool starves_idle_threads;
static atomic_bool has_begun_encoding;
static atomic_bool is_closing;
static atomic_bool is_closed;
static atomic_bool close_has_waited;

static bool is_idle_thread(void)
{
    return sched_getscheduler(0) == SCHED_IDLE;
}

/* Does what a busy processor does. Without privileges, a process cannot give the thread its priority back. */
static void starve_until_closed(void)
{
    for (unsigned waited_ms = 0; !is_closed && waited_ms < STARVED_MS; waited_ms += is_closing)
        usleep(1000);
    if (!is_closed)
        close_has_waited = true;
    starves_idle_threads = false;
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
ssize_t __real_pread64(int fd, void *buffer, size_t size, off_t offset);
ssize_t __wrap_pread64(int fd, void *buffer, size_t size, off_t offset);
size_t __real_ZSTD_compressCCtx(ZSTD_CCtx *context, void *to, size_t room, const void *from, size_t size, int level);
size_t __wrap_ZSTD_compressCCtx(ZSTD_CCtx *context, void *to, size_t room, const void *from, size_t size, int level);

ssize_t __wrap_pread64(int fd, void *buffer, size_t size, off_t offset)
{
    if (is_idle_thread())
        has_read_while_idle = true;
    return __real_pread64(fd, buffer, size, offset);
}

size_t __wrap_ZSTD_compressCCtx(ZSTD_CCtx *context, void *to, size_t room, const void *from, size_t size, int level)
{
    /* Asked first, because a close by root raises the thread's priority. */
    bool is_starved = starves_idle_threads && is_idle_thread();
    has_begun_encoding = true;
    if (is_starved)
        starve_until_closed();
    return __real_ZSTD_compressCCtx(context, to, room, from, size, level);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Returns once the log's own thread encodes a block. */
static struct walrus_topic *begin_packing(struct temp_log *temp)
{
    if (is_idle_thread()) {
        print_message("skipped: the test itself runs at SCHED_IDLE\n");
        exit(77);
    }
    has_begun_encoding = false;
    open_compressed(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(append_visits(topic, VISITS_MAX, &failure));
    walrus_compression_set_delay(temp->log, 0);
    EVENTUALLY(has_begun_encoding);
    return topic;
}

/* On XFS a read holds a lock that a write to the same file needs, so appends wait while that thread is starved. */
static void no_thread_reads_a_file_at_the_lowest_priority(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = begin_packing(temp);
    EVENTUALLY(has_read_while_idle || space_of(topic).packed_bytes > 0);
    close_with_topic(temp, topic);
    if (has_read_while_idle)
        fail_msg("a thread has read a file at SCHED_IDLE");
}

static void a_close_waits_for_no_starved_thread(void **state)
{
    struct temp_log *temp = *state;
    starves_idle_threads = true;
    struct walrus_topic *topic = begin_packing(temp);
    is_closing = true;
    close_with_topic(temp, topic);
    is_closed = true;
    if (close_has_waited)
        fail_msg("the close has waited for a thread at SCHED_IDLE");
}

/* ---- waste ---- */

static void text_after_noise_is_packed(void **state)
{
    enum { NOISE_BYTES = 70000, ENTRY_BYTES = 2000000 };
    static const char words[] = "the order has been paid and shipped; ";
    static char entry[ENTRY_BYTES];
    struct temp_log *temp = *state;
    payload_fill(entry, NOISE_BYTES, 1);
    for (size_t i = NOISE_BYTES; i < ENTRY_BYTES; i++)
        entry[i] = words[i % strlen(words)];
    open_compressed(temp);
    struct walrus_topic *topic = open_topic(temp, "t", WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT);
    OK(walrus_append(topic, entry, sizeof(entry), 0, NULL, &failure));
    OK(compress_all(temp, &failure));
    uint64_t disk_bytes = space_of(topic).disk_bytes;
    close_with_topic(temp, topic);
    if (disk_bytes > ENTRY_BYTES / 4)
        fail_msg("the text stays plain: %" PRIu64 " KiB on disk", disk_bytes / KIB);
}

/* What this process has given to write(2) and its relatives. */
static uint64_t written_bytes(void)
{
    char text[512] = {0};
    int fd = open("/proc/self/io", O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        print_message("skipped: the kernel has no /proc/self/io\n");
        exit(77);
    }
    assert_true(read(fd, text, sizeof(text) - 1) > 0);
    close(fd);
    const char *field = strstr(text, "wchar:");
    REQUIRE(field);
    return strtoull(field + strlen("wchar:"), NULL, 10);
}

/* Without O_DIRECT, the log reserves nothing. */
static void require_direct_writes(const struct temp_log *temp)
{
    char path[600];
    file_path(temp, "catalog", path);
    int fd = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (fd < 0) {
        print_message("skipped: the file system of TMPDIR has no O_DIRECT\n");
        exit(77);
    }
    close(fd);
}

/* This case must be the last, because the process never gets fallocate(2) back. */
static void a_line_writes_little_without_fallocate(void **state)
{
    struct temp_log *temp = *state;
    open_compressed(temp);
    require_direct_writes(temp);
    struct walrus_topic *topic = line_topic(temp, "big");
    append_keyed(topic, MIB, 16);
    close_with_topic(temp, topic);

    assert_int_equal(deny_syscall(SYS_fallocate, EOPNOTSUPP), 0);
    uint64_t before = written_bytes();
    temp_log_open(temp);
    topic = line_topic(temp, "small");
    OK(append_visits(topic, 1, &failure));
    close_with_topic(temp, topic);
    uint64_t bytes = written_bytes() - before;
    if (bytes > 2 * MIB)
        fail_msg("one line has written %" PRIu64 " KiB", bytes / KIB);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(no_thread_reads_a_file_at_the_lowest_priority),
        LOG_TEST(a_close_waits_for_no_starved_thread),
        LOG_TEST(text_after_noise_is_packed),
        LOG_TEST(a_line_writes_little_without_fallocate),
    };
    choose_case(argc, argv);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
