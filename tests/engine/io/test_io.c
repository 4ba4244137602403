/*
 * test_io.c - the door to the operating system: short counts and interruptions over a fake table of operations, and on
 * real files what somebody may have planted in the directory, the lock, and instance keys.
 */
#include "temp_log.h"

#include <limits.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <liburing.h>

#include "io/io.h"
#include "io/io_fd.h"

/* ---- a file in memory that does what a script says ---- */

#define FAKE_BYTES 8192u
#define NORMAL INT_MAX

struct fake_file {
    struct io_file file;
    uint8_t bytes[FAKE_BYTES];
    uint64_t size;
    int script[32]; /* for the next calls: > 0 at most so many bytes, 0 none, < 0 an errno; NORMAL at the end */
    size_t next;
    size_t calls;
    int most_iov;
};

static ssize_t allowed(struct fake_file *fake, size_t size)
{
    fake->calls++;
    int says = fake->next < 32 && fake->script[fake->next] != 0 ? fake->script[fake->next] : NORMAL;
    if (says == INT_MIN)
        says = 0;
    fake->next++;
    return says < 0 ? says : (ssize_t)((size_t)says < size ? (size_t)says : size);
}

static ssize_t fake_read(struct io_file *file, void *buffer, size_t size, uint64_t offset)
{
    struct fake_file *fake = (struct fake_file *)file;
    size_t left = offset < fake->size ? (size_t)(fake->size - offset) : 0;
    ssize_t n = allowed(fake, size < left ? size : left);
    if (n > 0)
        memcpy(buffer, fake->bytes + offset, (size_t)n);
    return n;
}

static ssize_t fake_write(struct io_file *file, const struct iovec *iov, int iov_count, uint64_t offset)
{
    struct fake_file *fake = (struct fake_file *)file;
    size_t size = 0;
    if (iov_count > fake->most_iov)
        fake->most_iov = iov_count;
    for (int i = 0; i < iov_count; i++)
        size += iov[i].iov_len;
    ssize_t n = allowed(fake, size);
    for (size_t done = 0; n > 0 && done < (size_t)n; iov++) {
        size_t part = iov->iov_len < (size_t)n - done ? iov->iov_len : (size_t)n - done;
        assert_true(offset + done + part <= FAKE_BYTES);
        memcpy(fake->bytes + offset + done, iov->iov_base, part);
        done += part;
    }
    return n;
}

static int fake_submit(struct io *io, struct io_request *requests, size_t request_count)
{
    (void)io;
    for (size_t i = request_count; i-- > 0;) /* any order */
        requests[i].result = io_carry_out(&requests[i]);
    return 0;
}

static int failing_submit(struct io *io, struct io_request *requests, size_t request_count)
{
    (void)io;
    for (size_t i = 0; i < request_count; i++)
        requests[i].result = 0;
    return -EMFILE;
}

static const struct io_ops fake_ops = {.read = fake_read, .write = fake_write, .submit = fake_submit};
static const struct io_ops cached_ops = {.read_cached = fake_read};
static const struct io_ops failing_ops = {.read = fake_read, .write = fake_write, .submit = failing_submit};
static struct fake_file fake;
static uint8_t content[FAKE_BYTES];

/* `script` ends with a 0; INT_MIN stands for a call that moves nothing. */
static struct io_file *fake_with(uint64_t size, const int *script)
{
    memset(&fake, 0, sizeof(fake));
    fake.file.ops = &fake_ops;
    fake.size = size;
    for (size_t i = 0; script && script[i] != 0; i++)
        fake.script[i] = script[i];
    payload_fill(content, sizeof(content), 7);
    return &fake.file;
}

static struct io_file *cached_fake_with(const int *script)
{
    struct io_file *file = fake_with(1000, script);
    memcpy(fake.bytes, content, sizeof(content));
    file->ops = &cached_ops;
    return file;
}

static void reads_are_completed(void **state)
{
    (void)state;
    uint8_t buffer[200];
    struct io_file *file = fake_with(1000, (const int[]){-EINTR, 1, 30, -EINTR, -EINTR, 5, 0});
    memcpy(fake.bytes, content, sizeof(content));
    assert_int_equal(io_full_read(file, buffer, 200, 100), 0);
    assert_memory_equal(buffer, content + 100, 200);
    assert_int_equal(fake.calls, 7);

    file = fake_with(1000, NULL);
    assert_int_equal(io_full_read(file, buffer, 200, 801), -ENODATA);
    assert_int_equal(io_full_read(file, buffer, 200, 800), 0);
    assert_int_equal(io_full_read(file, buffer, 0, 5000), 0);

    file = fake_with(1000, (const int[]){10, -EIO, 0});
    assert_int_equal(io_full_read(file, buffer, 200, 0), -EIO); /* a read error is not the end */
    file = fake_with(1000, (const int[]){10, -EIO, 0});
    assert_int_equal(io_read_padded(file, buffer, 200, 0), -EIO);

    file = fake_with(1000, (const int[]){7, -EINTR, 0});
    memcpy(fake.bytes, content, sizeof(content));
    memset(buffer, 0xee, sizeof(buffer));
    assert_int_equal(io_read_padded(file, buffer, 200, 950), 0);
    assert_memory_equal(buffer, content + 950, 50);
    for (size_t i = 50; i < 200; i++)
        assert_int_equal(buffer[i], 0);
    assert_int_equal(io_read_padded(file, buffer, 200, 4000), 0);
    for (size_t i = 0; i < 200; i++)
        assert_int_equal(buffer[i], 0);
}

/* All of it at once, or it is not in memory: whatever came, nothing is asked for again. */
static void cached_reads_are_whole_or_not_at_all(void **state)
{
    (void)state;
    uint8_t buffer[200];
    struct io_file *file = cached_fake_with(NULL);
    assert_int_equal(io_read_cached(file, buffer, 200, 100), 0);
    assert_memory_equal(buffer, content + 100, 200);
    static const struct {
        int call, result;
    } cases[] = {{30, -EAGAIN}, {INT_MIN, -EAGAIN}, {-EINTR, -EAGAIN}, {-EAGAIN, -EAGAIN}, {-EIO, -EIO}};
    for (size_t i = 0; i < 5; i++) {
        file = cached_fake_with((const int[]){cases[i].call, 0});
        assert_int_equal(io_read_cached(file, buffer, 200, 0), cases[i].result);
        assert_int_equal(fake.calls, 1);
    }
    /* A backend that cannot. */
    assert_int_equal(io_read_cached(fake_with(1000, NULL), buffer, 200, 0), -EAGAIN);
}

/* An iovec array over content[0 .. sum of lengths). */
static size_t make_iov(struct iovec *iov, const size_t *lengths, size_t count)
{
    size_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        iov[i] = (struct iovec){.iov_base = content + sum, .iov_len = lengths[i]};
        sum += lengths[i];
    }
    return sum;
}

static void writes_are_completed(void **state)
{
    (void)state;
    static const size_t lengths[] = {0, 10, 0, 3, 100, 0, 1, 50, 0};
    struct iovec iov[9];
    /* Every place at which the first write can stop short, and the next one too. */
    for (int first = 1; first < 164; first++) {
        struct io_file *file = fake_with(0, (const int[]){-EINTR, first, 1 + first % 3, -EINTR, 0});
        size_t sum = make_iov(iov, lengths, 9);
        assert_int_equal(io_full_write(file, iov, 9, 300), 0);
        assert_memory_equal(fake.bytes + 300, content, sum);
        assert_int_equal(fake.bytes[299] | fake.bytes[300 + sum], 0);
    }
    struct io_file *file = fake_with(0, (const int[]){5, -ENOSPC, 0});
    make_iov(iov, lengths, 9);
    assert_int_equal(io_full_write(file, iov, 9, 0), -ENOSPC);
    assert_int_equal(fake.calls, 2); /* an error is not tried again */
    file = fake_with(0, (const int[]){5, INT_MIN, 0});
    make_iov(iov, lengths, 9);
    assert_int_equal(io_full_write(file, iov, 9, 0), -EIO); /* nothing written, no reason: no endless loop */
    file = fake_with(0, NULL);
    assert_int_equal(io_full_write(file, iov, 0, 0), 0);
    make_iov(iov, (const size_t[]){0, 0}, 2);
    assert_int_equal(io_full_write(file, iov, 2, 0), 0);
    assert_int_equal(fake.calls, 0);
    file = fake_with(0, (const int[]){3, 0});
    assert_int_equal(io_full_write_bytes(file, content, 77, 9), 0);
    assert_memory_equal(fake.bytes + 9, content, 77);
}

static void long_iovecs_are_split(void **state)
{
    (void)state;
    enum { COUNT = 3 * IOV_MAX + 5 };
    struct iovec *iov = calloc(COUNT, sizeof(*iov));
    size_t *lengths = calloc(COUNT, sizeof(*lengths));
    for (size_t i = 0; i < COUNT; i++)
        lengths[i] = i % 3;
    struct io_file *file = fake_with(0, (const int[]){1000, 17, -EINTR, 0});
    size_t sum = make_iov(iov, lengths, COUNT);
    assert_int_equal(io_full_write(file, iov, COUNT, 0), 0);
    assert_memory_equal(fake.bytes, content, sum);
    assert_true(fake.most_iov <= IOV_MAX);
    free(lengths);
    free(iov);
}

static void submissions_are_completed(void **state)
{
    (void)state;
    static const int scripts[][8] = {
        {0}, {5, 0}, {-EINTR, -EAGAIN, 7, -EINTR, 3, 0}, {INT_MAX, 60, -EINTR, 1, 0}, {1, 1, 1, 1, 1, 1, 1, 0}};
    struct io io = {.ops = &fake_ops};
    for (size_t s = 0; s < 5; s++) {
        struct io_file *file = fake_with(0, scripts[s]);
        struct iovec iov[3][3];
        struct io_request requests[3];
        for (size_t i = 0; i < 3; i++) {
            for (size_t j = 0; j < 3; j++)
                iov[i][j] = (struct iovec){.iov_base = content + i * 1000 + j * 20, .iov_len = j == 1 ? 0 : 20};
            requests[i] = (struct io_request){.file = file, .iov = iov[i], .iov_count = 3, .offset = i * 1000};
        }
        assert_int_equal(io_full_submit(&io, requests, 3), 0);
        for (size_t i = 0; i < 3; i++) {
            assert_memory_equal(fake.bytes + i * 1000, content + i * 1000, 20);
            assert_memory_equal(fake.bytes + i * 1000 + 20, content + i * 1000 + 40, 20);
        }
    }
    struct iovec one = {.iov_base = content, .iov_len = 50};
    struct io_request request = {.file = fake_with(0, (const int[]){-EIO, 0}), .iov = &one, .iov_count = 1};
    assert_int_equal(io_full_submit(&io, &request, 1), -EIO);
    request.file = fake_with(0, (const int[]){10, -ENOSPC, 0});
    one = (struct iovec){.iov_base = content, .iov_len = 50};
    assert_int_equal(io_full_submit(&io, &request, 1), -ENOSPC);
    request.file = fake_with(0, (const int[]){INT_MIN, INT_MIN, 0});
    one = (struct iovec){.iov_base = content, .iov_len = 50};
    assert_int_equal(io_full_submit(&io, &request, 1), -EIO);
    io.ops = &failing_ops;
    assert_int_equal(io_full_submit(&io, &request, 1), -EMFILE);
}

static void submitted_reads_are_completed(void **state)
{
    (void)state;
    static const int scripts[][8] = {
        {0}, {5, 0}, {-EINTR, -EAGAIN, 7, -EINTR, 3, 0}, {INT_MAX, 60, -EINTR, 1, 0}, {1, 1, 1, 1, 1, 1, 1, 0}};
    struct io io = {.ops = &fake_ops};
    for (size_t s = 0; s < 5; s++) {
        struct io_file *file = fake_with(2030, scripts[s]); /* the third ends in the midst of its second buffer */
        struct iovec iov[3][3];
        struct io_request requests[3];
        uint8_t back[3][40];
        memcpy(fake.bytes, content, sizeof(content));
        memset(back, 0xee, sizeof(back));
        for (size_t i = 0; i < 3; i++) {
            for (size_t j = 0; j < 3; j++)
                iov[i][j] = (struct iovec){.iov_base = back[i] + (j == 2 ? 20 : 0), .iov_len = j == 1 ? 0 : 20};
            requests[i] = (struct io_request){
                .direction = IO_READ, .file = file, .iov = iov[i], .iov_count = 3, .offset = i * 1000};
        }
        assert_int_equal(io_full_submit(&io, requests, 3), 0);
        for (size_t i = 0; i < 3; i++)
            assert_memory_equal(back[i], content + i * 1000, i < 2 ? 40 : 30);
        for (size_t i = 30; i < 40; i++)
            assert_int_equal(back[2][i], 0);
    }
    uint8_t back[50];
    struct iovec one = {.iov_base = back, .iov_len = 50};
    struct io_request request = {.direction = IO_READ, .iov = &one, .iov_count = 1};
    request.file = fake_with(1000, (const int[]){-EIO, 0});
    assert_int_equal(io_full_submit(&io, &request, 1), -EIO);
    request.file = fake_with(1000, (const int[]){10, -EIO, 0});
    assert_int_equal(io_full_submit(&io, &request, 1), -EIO);
}

/* ---- keys and backends ---- */

static void instance_keys_keep_logs_apart(void **state)
{
    struct temp_log *temp = *state;
    static const char *const bad[] = {"", ".", "..", "a/b", "/", "../x", "a/..", ".hidden", "@x", "a\nb", "\x7f"};
    static const char *const good[] = {"a", "b", "A", "a b", "a..b", "\xc3\xa4"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        temp->options.instance_key = bad[i];
        FAILS(WALRUS_E_INVALID, walrus_open(&temp->options, &temp->log, &failure));
    }
    char long_key[300];
    memset(long_key, 'k', sizeof(long_key));
    long_key[256] = '\0';
    temp->options.instance_key = long_key;
    FAILS(WALRUS_E_NAME_TOO_LONG, walrus_open(&temp->options, &temp->log, &failure));
    assert_int_equal(access(temp->options.data_dir, F_OK), -1); /* nothing was made */
    struct walrus_log *logs[7];
    for (size_t i = 0; i < 7; i++) { /* all open at once, the keyless one too */
        temp->options.instance_key = i < 6 ? good[i] : NULL;
        OK(walrus_open(&temp->options, &logs[i], &failure));
        struct walrus_topic *topic = NULL;
        OK(walrus_topic_open(logs[i], "t", WALRUS_CREATE | WALRUS_EXCLUSIVE, NULL, &topic, &failure));
        OK(walrus_append(topic, good[i % 6], strlen(good[i % 6]), 0, NULL, &failure));
        assert_int_equal(info_of(topic).next_sequence, 1);
        walrus_topic_close(topic);
    }
    for (size_t i = 0; i < 7; i++)
        OK(walrus_close(logs[i], &failure));
    temp->options.instance_key = "never";
    temp->options.create = false;
    FAILS(WALRUS_E_NOT_FOUND, walrus_open(&temp->options, &temp->log, &failure));
    struct stat st;
    assert_int_equal(stat(temp->options.data_dir, &st), 0);
    assert_int_equal(st.st_mode & 07777, 0700);
}

/* In the log's directory: a file, or with a slash at its end a directory. */
static void put(struct temp_log *temp, const char *name)
{
    char path[300];
    snprintf(path, sizeof(path), "%s/%s", temp->options.data_dir, name);
    if (name[0] == '\0' || name[strlen(name) - 1] == '/') {
        assert_int_equal(mkdir(path, 0700), 0);
        return;
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL, 0600);
    assert_true(fd >= 0);
    close(fd);
}

static void take_away(struct temp_log *temp, const char *name)
{
    char path[300];
    snprintf(path, sizeof(path), "%s/%s", temp->options.data_dir, name);
    assert_int_equal(remove(path), 0);
}

static void a_new_log_takes_a_directory_of_its_own(void **state)
{
    struct temp_log *temp = *state;
    put(temp, "");
    /* None of these says that the directory is for something else. */
    put(temp, "lost+found/");
    put(temp, "lost+found/#1");
    put(temp, ".gitignore");
    put(temp, ".snapshot/");
    put(temp, ".snapshot/x");
    put(temp, "empty/");
    put(temp, "catalog.new"); /* of one that was killed */
    temp->options.instance_key = "key";
    OK(walrus_open(&temp->options, &temp->log, &failure));
    temp->options.instance_key = NULL;

    put(temp, "thesis.txt");
    FAILS(WALRUS_E_NOT_EMPTY, walrus_open(&temp->options, &temp->log, &failure));
    assert_non_null(strstr(failure.message, "'thesis.txt'"));
    char path[300];
    snprintf(path, sizeof(path), "%s/lock", temp->options.data_dir);
    assert_int_equal(access(path, F_OK), -1); /* it has left nothing */
    take_away(temp, "thesis.txt");
    put(temp, "empty/picture");
    FAILS(WALRUS_E_NOT_EMPTY, walrus_open(&temp->options, &temp->log, &failure));
    assert_non_null(strstr(failure.message, "'empty'"));
    take_away(temp, "empty/picture");

    struct walrus_log *keyed = temp->log;
    OK(walrus_open(&temp->options, &temp->log, &failure));
    OK(walrus_close(temp->log, &failure));
    OK(walrus_close(keyed, &failure));
    /* A log that is there stays one, whatever comes to it; and one that has lost its catalogue is not made anew. */
    put(temp, "thesis.txt");
    OK(walrus_open(&temp->options, &temp->log, &failure));
    OK(walrus_close(temp->log, &failure));
    take_away(temp, "catalog");
    FAILS(WALRUS_E_DAMAGED, walrus_open(&temp->options, &temp->log, &failure));
}

static void both_ways_of_submitting_write_the_same(void **state)
{
    struct temp_log *temp = *state;
    uint8_t big[40000];
    payload_fill(big, sizeof(big), 3);
    for (int wanted = 0; wanted < 2; wanted++) {
        char path[300];
        struct io *io = NULL;
        struct io_file *file = NULL;
        snprintf(path, sizeof(path), "%s/io%d", temp->dir, wanted);
        assert_int_equal(io_fd_open(path, NULL, true, wanted != 0, &io), 0);
        assert_int_equal(io->uring_active, io->uring_reason[0] == '\0');
        if (wanted)
            print_message("io_uring: %s\n", io->uring_active ? "active" : io->uring_reason);
        assert_int_equal(io->ops->open(io, "f", IO_CREATE, &file), 0);
        struct iovec iov[200];
        struct io_request requests[200]; /* more than a ring has room for */
        for (size_t i = 0; i < 200; i++) {
            iov[i] = (struct iovec){.iov_base = big + i * 200, .iov_len = 200};
            requests[i] = (struct io_request){.file = file, .iov = &iov[i], .iov_count = 1, .offset = i * 200};
        }
        assert_int_equal(io_full_submit(io, requests, 200), 0);
        uint8_t back[40000];
        assert_int_equal(io_full_read(file, back, sizeof(back), 0), 0);
        assert_memory_equal(back, big, sizeof(big));
        file->ops->close(file);
        assert_int_equal(io->ops->open(io, "f", IO_READ_ONLY, &file), 0);
        iov[0] = (struct iovec){.iov_base = big, .iov_len = 10};
        requests[0] = (struct io_request){.file = file, .iov = iov, .iov_count = 1};
        assert_int_equal(io_full_submit(io, requests, 1), -EBADF); /* the error of a request is its own */
        file->ops->close(file);
        io->ops->destroy(io);
    }
}

static void space_is_reserved_and_given_back(void **state)
{
    struct temp_log *temp = *state;
    struct io *io = NULL;
    struct io_file *file = NULL;
    uint8_t bytes[8192];
    uint64_t size = 0, data = 0;
    assert_int_equal(io_fd_open(temp->options.data_dir, NULL, true, false, &io), 0);
    assert_int_equal(io->ops->open(io, "f", IO_CREATE, &file), 0);
    assert_int_equal(file->ops->allocate(file, 0, 1u << 20), 0);
    assert_int_equal(file->ops->size(file, &size), 0);
    assert_int_equal(size, 1u << 20);
    payload_fill(bytes, sizeof(bytes), 1);
    assert_int_equal(io_full_write_bytes(file, bytes, sizeof(bytes), 65536), 0);
    assert_int_equal(file->ops->next_data(file, 65536, &data), 0);
    assert_int_equal(data, 65536);
    uint64_t before = file_disk_bytes(temp, "f");
    assert_int_equal(file->ops->punch(file, 65536, 4096), 0);
    assert_true(file_disk_bytes(temp, "f") < before);
    assert_int_equal(io_full_read(file, bytes, 8192, 65536), 0);
    for (size_t i = 0; i < 4096; i++)
        assert_int_equal(bytes[i], 0);
    assert_int_not_equal(bytes[4096], 0);
    assert_int_equal(file->ops->size(file, &size), 0);
    assert_int_equal(size, 1u << 20);
    file->ops->close(file);
    io->ops->destroy(io);
}

/* Whoever gets hold of a ring can read and write with it, and nothing else: not open, not send, not even do nothing. */
static void a_ring_reads_and_writes_only(void **state)
{
    (void)state;
    static const uint8_t forbidden[] = {IORING_OP_NOP, IORING_OP_OPENAT, IORING_OP_UNLINKAT, IORING_OP_SOCKET};
    int failed = 0, pipes[2];
    struct io_uring *ring = uring_ring_create(&failed);
    if (!ring)
        SKIP("no io_uring here: %s", strerror(failed));
    assert_int_equal(pipe(pipes), 0);
    for (size_t i = 0; i <= sizeof(forbidden); i++) {
        struct iovec iov = {.iov_base = "x", .iov_len = 1};
        struct io_uring_sqe *sqe = io_uring_get_sqe(ring);
        struct io_uring_cqe *cqe;
        io_uring_prep_writev(sqe, pipes[1], &iov, 1, 0);
        if (i < sizeof(forbidden))
            sqe->opcode = forbidden[i];
        assert_int_equal(io_uring_submit_and_wait(ring, 1), 1);
        assert_int_equal(io_uring_peek_cqe(ring, &cqe), 0);
        assert_int_equal(cqe->res, i < sizeof(forbidden) ? -EACCES : 1);
        io_uring_cqe_seen(ring, cqe);
    }
    close(pipes[0]);
    close(pipes[1]);
    uring_ring_destroy(ring);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_are_completed),
        cmocka_unit_test(cached_reads_are_whole_or_not_at_all),
        cmocka_unit_test(writes_are_completed),
        cmocka_unit_test(long_iovecs_are_split),
        cmocka_unit_test(submissions_are_completed),
        cmocka_unit_test(submitted_reads_are_completed),
        cmocka_unit_test(a_ring_reads_and_writes_only),
        LOG_TEST(instance_keys_keep_logs_apart),
        LOG_TEST(a_new_log_takes_a_directory_of_its_own),
        LOG_TEST(both_ways_of_submitting_write_the_same),
        LOG_TEST(space_is_reserved_and_given_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
