/*
 * test_io_overlay.c - an overlay shows what a disk would that got the same operations, and the disk below it gets none.
 */
#include "temp_log.h"

#include "base/bytes.h"
#include "io/io_overlay.h"

#define FILE_BYTES_MAX 20000u
#define NAME_COUNT 3u

static const char *const names[NAME_COUNT] = {"a", "b", "c"};

/* The operation that follows from the seed; its result. Places are few, so that they often meet exactly. */
static int operate(struct io *io, uint64_t seed)
{
    uint8_t bytes[FILE_BYTES_MAX / 4];
    uint64_t kind = random_next(&seed) % 20, which = random_next(&seed) % NAME_COUNT;
    uint64_t offset = random_next(&seed) % 30 * 500, length = (1 + random_next(&seed) % 10) * 500;
    struct io_file *file;
    if (kind == 0)
        return io->ops->unlink(io, names[which]);
    if (kind == 1)
        return io->ops->rename(io, names[which], names[(which + 1) % NAME_COUNT]);
    int rc = io->ops->open(io, names[which], kind < 8 ? IO_CREATE : 0, &file);
    if (rc < 0)
        return rc;
    payload_fill(bytes, length, seed);
    if (kind == 8)
        rc = file->ops->truncate(file, offset);
    else if (kind == 9)
        rc = file->ops->allocate(file, offset, length);
    else if (kind == 10 || kind == 11)
        rc = file->ops->punch(file, offset, length);
    else
        rc = io_full_write_bytes(file, bytes, length, offset);
    file->ops->close(file);
    return rc;
}

struct shown {
    uint64_t listed[NAME_COUNT], sizes[NAME_COUNT];
    uint8_t bytes[NAME_COUNT][FILE_BYTES_MAX];
};

static void note_name(const char *name, void *context)
{
    ((struct shown *)context)->listed[name[0] - 'a']++;
}

static void look(struct io *io, uint64_t from, struct shown *shown)
{
    memset(shown, 0, sizeof(*shown));
    assert_int_equal(io->ops->list(io, note_name, shown), 0);
    for (size_t i = 0; i < NAME_COUNT; i++) {
        struct io_file *file;
        uint64_t data = FILE_BYTES_MAX;
        assert_int_equal(io->ops->open(io, names[i], 0, &file), shown->listed[i] ? 0 : -ENOENT);
        if (!shown->listed[i])
            continue;
        assert_int_equal(file->ops->size(file, &shown->sizes[i]), 0);
        assert_int_equal(io_read_padded(file, shown->bytes[i] + from, FILE_BYTES_MAX - from, from), 0);
        int rc = file->ops->next_data(file, from, &data);
        assert_true((rc == 0 || rc == -ENXIO) && data >= from);
        assert_true(bytes_are_zero(shown->bytes[i] + from, data - from));
        file->ops->close(file);
    }
}

static void it_shows_what_a_disk_would(void **state)
{
    static struct shown wanted, got;
    uint64_t seed = random_seed("operations");
    (void)state;
    for (unsigned round = 0; round < 200; round++) {
        struct memory_disk *disk = memory_disk_create();
        struct io *plain = memory_disk_open(disk);
        for (unsigned i = 0; i < 20; i++)
            (void)operate(plain, random_next(&seed));
        struct memory_disk *below = memory_disk_clone(disk);
        struct io *overlay = io_overlay_open(memory_disk_open(below));
        for (unsigned i = 0; i < 40; i++) {
            uint64_t operation = random_next(&seed), from = i % 2 ? 0 : random_next(&seed) % FILE_BYTES_MAX;
            assert_int_equal(operate(overlay, operation), operate(plain, operation));
            look(plain, from, &wanted);
            look(overlay, from, &got);
            assert_int_equal(memcmp(&got, &wanted, sizeof(got)), 0);
        }
        assert_int_equal(memory_disk_operations(below, MEMORY_DISK_ANY_CHANGE), 0);
        overlay->ops->destroy(overlay);
        plain->ops->destroy(plain);
        memory_disk_destroy(below);
        memory_disk_destroy(disk);
    }
}

static void frozen_it_takes_nothing(void **state)
{
    struct memory_disk *disk = memory_disk_create();
    struct io *overlay = io_overlay_open(memory_disk_open(disk));
    struct io_file *file;
    char byte;
    (void)state;
    assert_int_equal(overlay->ops->open(overlay, "a", IO_CREATE, &file), 0);
    assert_int_equal(io_full_write_bytes(file, "x", 1, 0), 0);
    io_overlay_freeze(overlay);
    assert_int_equal(io_full_write_bytes(file, "y", 1, 0), -EROFS);
    assert_int_equal(file->ops->truncate(file, 0), -EROFS);
    assert_int_equal(overlay->ops->unlink(overlay, "a"), -EROFS);
    assert_int_equal(io_read_cached(file, &byte, 1, 0), 0);
    assert_int_equal(byte, 'x');
    file->ops->close(file);
    overlay->ops->destroy(overlay);
    memory_disk_destroy(disk);
}

/* Recovery removes a clean mark that it cannot open: in a snapshot nobody else can. */
static void what_cannot_be_opened_can_be_removed(void **state)
{
    char dir[] = "/tmp/walrus-overlay-XXXXXX", path[64];
    struct io *below;
    struct io_file *file;
    (void)state;
    assert_non_null(mkdtemp(dir));
    snprintf(path, sizeof(path), "%s/a", dir);
    assert_int_equal(symlink("elsewhere", path), 0);
    assert_int_equal(io_fd_open(dir, NULL, false, false, &below), 0);
    struct io *overlay = io_overlay_open(below);
    assert_int_equal(overlay->ops->open(overlay, "a", 0, &file), -ELOOP);
    assert_int_equal(overlay->ops->unlink(overlay, "a"), 0);
    assert_int_equal(overlay->ops->open(overlay, "a", 0, &file), -ENOENT);
    overlay->ops->destroy(overlay);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(rmdir(dir), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_shows_what_a_disk_would),
        cmocka_unit_test(frozen_it_takes_nothing),
        cmocka_unit_test(what_cannot_be_opened_can_be_removed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
