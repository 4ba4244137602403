#include "tests/tools/copy/file_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>
#include <zstd.h>

#include <cmocka.h>

#include "tools/copy/copy_names.h"
#include "tools/copy/file_plan.h"

constexpr uint64_t MS = 1'000'000;

struct world world;

void world_begin(uint64_t seed, void (*hear)(const struct plan_report *report))
{
    for (size_t i = 0; i < FILES_MAX; i++) {
        if (i < world.file_count)
            close(world.files[i].source.fd);
        free((void *)world.logs[i].rows);
        buffer_free(&world.topics[i]);
    }
    world = (struct world){seed, {seed}, UINT64_C(1'800'000'000) * FILE_SECOND_NS, .hear = hear};
}

static uint64_t tick(void)
{
    return world.now_ns += MS;
}

/* ---- the disk ---- */

struct disk_file *disk_find(const char *path)
{
    for (struct disk_file *file = world.files; file < world.files + world.file_count; file++) {
        if (strcmp(file->path, path) == 0)
            return file;
    }
    return nullptr;
}

struct file_status *disk_status(struct disk_file *file)
{
    file->source.has_text[0] = file->source.has_text[1] = false;
    return &file->source.listed.status;
}

struct disk_file *disk_create(const char *path)
{
    assert_true(world.file_count < FILES_MAX);
    struct disk_file *file = &world.files[world.file_count++];
    const uint64_t id = world.free_id != 0 && world.freer != world.actor ? world.free_id : world.file_count;
    const uint64_t now_ns = tick();

    *file = (struct disk_file){
        {.listed.status = {id, 1, 0, world.has_births ? now_ns : 0, now_ns}, .fd = memfd_create("log", 0)},
        .maker = world.actor};
    world.free_id = 0;
    disk_rename(file, "%s", path);
    return file;
}

void disk_rename(struct disk_file *file, const char *format, ...)
{
    char path[PATH_BYTES];
    va_list arguments;

    va_start(arguments);
    (void)vsnprintf(path, sizeof path, format, arguments);
    va_end(arguments);
    if (path[0] != '\0' && disk_find(path) != nullptr)
        disk_find(path)->path[0] = '\0';
    memcpy(file->path, path, sizeof path);
    disk_status(file)->changed_ns = tick();
    world.olddir_ns = strstr(path, "/old/") != nullptr ? world.now_ns : world.olddir_ns;
}

void disk_delete(struct disk_file *file)
{
    if (file->path[0] != '\0' && world.reuses_ids) {
        world.free_id = disk_status(file)->id;
        world.freer = world.actor;
    }
    disk_rename(file, "%s", "");
}

void disk_append(struct disk_file *file, const void *bytes, size_t length)
{
    struct file_status *status = disk_status(file);

    assert_int_equal(pwrite(file->source.fd, bytes, length, (off_t)status->size), length);
    status->size += length;
    status->modified_ns = status->changed_ns = tick();
}

void disk_truncate(struct disk_file *file)
{
    struct file_status *status = disk_status(file);

    assert_int_equal(ftruncate(file->source.fd, 0), 0);
    status->size = 0;
    status->modified_ns = status->changed_ns = tick();
}

void disk_copy(struct disk_file *from, struct disk_file *to, bool packs, bool is_whole)
{
    static char text[1 << 20];
    static char packed[ZSTD_COMPRESSBOUND(sizeof text)];
    size_t length = (size_t)pread(from->source.fd, text, sizeof text, 0);
    const size_t done = disk_status(to)->size;

    assert_true(length < sizeof text);
    length = packs ? ZSTD_compress(packed, sizeof packed, text, length, 1) : length;
    /* The first write of a compressor has at least its header. */
    const size_t end = is_whole ? length : packs && length < 32 ? 0 : length / 2;
    if (end > done)
        disk_append(to, (packs ? packed : text) + done, end - done);
    if (packs && is_whole)
        disk_status(to)->modified_ns = disk_status(from)->modified_ns;
}

/* ---- the copier ---- */

static void want_log(const char *path)
{
    const size_t bytes = name_unpacked_bytes(path);

    for (size_t i = 0; i < world.log_count; i++) {
        if (strlen(world.paths[i]) == bytes && strncmp(world.paths[i], path, bytes) == 0)
            return;
    }
    (void)snprintf(world.paths[world.log_count], PATH_BYTES, "%.*s", (int)bytes, path);
    world.logs[world.log_count] =
        (struct ledger_log){world.paths[world.log_count], .directory = "", .standing = LOG_NEW, .is_searched = true};
    world.log_count++;
}

void copier_name_log(const char *path)
{
    want_log(path);
    world.named_count = world.log_count;
}

void copier_begin_run(void)
{
    while (world.log_count > world.named_count && world.logs[world.log_count - 1].standing == LOG_NEW)
        world.log_count--;
}

static void list_directory(struct file_listing *listing, const char *directory)
{
    const size_t first = random_below(&world.random, world.file_count);

    for (size_t i = 0; i < world.file_count; i++) {
        struct disk_file *file = &world.files[(first + i) % world.file_count];
        struct listed_file *listed = &file->source.listed;

        if (strncmp(file->path, directory, strlen(directory)) != 0 ||
            basename(file->path) != file->path + strlen(directory))
            continue;
        bool is_matched = world.matches_all;
        for (size_t k = 0; k < world.named_count; k++)
            is_matched |= strcmp(file->path, world.paths[k]) == 0;
        struct listed_name *other = listed->names;
        listed->names = calloc(1, sizeof *listed->names + PATH_BYTES);
        *listed->names = (struct listed_name){.next = other, listed, is_matched ? NAME_MATCHED : NAME_NEAR};
        memcpy(listed->names->path, file->path, PATH_BYTES);
        HASH_ADD_KEYPTR(hh, listing->names, listed->names->path, strlen(file->path), listed->names);
        if (is_matched)
            want_log(file->path);
        if (other != nullptr)
            continue;
        /* NOLINTNEXTLINE(clang-analyzer-security.PointerSub): the table measures the offset of its handle */
        HASH_ADD(hh, listing->files, status.id, sizeof(uint64_t), listed);
        listed->number = HASH_COUNT(listing->files);
    }
}

static void free_listing(struct file_listing *listing)
{
    HASH_CLEAR(hh, listing->names);
    for (struct listed_file *file = listing->files; file != nullptr; file = file->hh.next) {
        for (struct listed_name *first; (first = file->names) != nullptr; free(first))
            file->names = first->next;
    }
    HASH_CLEAR(hh, listing->files);
}

/* False if it has stopped early. */
static bool send_row(const struct file_listing *listing, struct ledger_row *row, struct buffer *topic, bool may_stop)
{
    const struct listed_file *file = nullptr;
    const bool stops = may_stop && chance(15);
    struct copy_load load = {};
    struct file_reader reader;

    HASH_FIND(hh, listing->files, &row->id, sizeof row->id, file);
    if (file == nullptr || row->file == 0 || row->state > ROW_ROTATED ||
        (row->is_finished && row->size == file->status.size))
        return true;
    assert_int_equal(row->uncounted, 0);
    file_reader_open(&reader, file);
    if (row->mark.first_bytes == 0)
        (void)file_mark_start(&reader, &row->mark, false);
    struct file_mark mark = row->mark;
    uint64_t count = 0;
    for (uint64_t most = stops ? random_below(&world.random, 4) : UINT64_MAX; count < most && mark.first_bytes > 0;
         count++) {
        copy_load_clear(&load);
        if (file_take_lines(&reader, &mark, 1, false, &load) == 0)
            break;
        buffer_printf(topic, "%.*s\n", (int)load.bytes.length, load.bytes.chars);
    }
    const bool is_killed = may_stop && chance(30);
    row->size = file->status.size;
    row->modified_ns = file->status.modified_ns;
    row->is_finished = !stops && !(is_killed && count > 0) && (reader.unpacker != nullptr || mark.offset == row->size);
    row->uncounted = is_killed ? count : 0;
    row->mark = is_killed ? row->mark : mark;
    file_reader_close(&reader);
    copy_load_free(&load);
    return !stops && !is_killed;
}

bool copier_look(bool may_stop, void (*meanwhile)(void))
{
    static const char *const directories[] = {"/l/", "/l/old/"};
    const bool is_reversed = chance(50);
    struct file_listing listing = {};
    struct file_plan plan;
    bool lacks_listing = false;

    list_directory(&listing, directories[is_reversed]);
    if (meanwhile != nullptr)
        meanwhile();
    list_directory(&listing, directories[!is_reversed]);
    for (size_t i = 0; i < world.named_count; i++)
        world.logs[i].olddir_ns = world.has_olddir_time[i] ? world.olddir_ns : 0;
    assert_true(file_plan_make(
        &(struct plan_input){world.logs, world.log_count, &listing, &file_texts_on_disk, tick(), world.follows},
        &plan));
    for (const struct plan_report *report = plan.reports; report < plan.reports + plan.report_count; report++) {
        if (!plan.logs[report->log].is_held || (report->kind >= REPORT_UNORDERED && !plan.logs[report->log].is_unsure))
            world.hear(report);
    }
    for (size_t i = 0; i < world.log_count; i++) {
        struct ledger_log *log = &world.logs[i];
        struct log_plan *own = &plan.logs[i];

        log->notes = own->notes;
        lacks_listing |= own->lacks_listing;
        if (own->is_held || (own->row_count == 0 && log->standing == LOG_NEW))
            continue;
        free((void *)log->rows);
        log->rows = own->rows;
        log->row_count = own->row_count;
        log->standing = LOG_OURS;
        for (size_t k = 0; k < own->row_count; k++) {
            const struct listed_file *file = file_listing_find(&listing, own->rows[k].id);

            if (file != nullptr && own->rows[k].state <= ROW_ROTATED && strstr(file->names->path, "/old/") != nullptr)
                log->directory = directories[1];
        }
        for (size_t k = 0; k < own->row_count && send_row(&listing, &own->rows[k], &world.topics[i], may_stop); k++)
            continue;
        own->rows = nullptr;
    }
    file_plan_free(&plan);
    free_listing(&listing);
    return lacks_listing;
}
