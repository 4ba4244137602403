/*
 * raft_disk.c - libraft's files, as one real file of records. So they are copied and deleted with the node's others.
 *
 * A request reaches the file only when it is complete, in the order of submission. A crash loses the rest.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <utlist.h>

#include "network/cluster/raft_log/raft_check.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/raft_io.h"
#include "tests/simulation/stored_checks.h"
#include "tests/simulation/stops.h"

#define DISK_RETRY_NS (500 * MS_NS)
#define FILE_NAME "metadata1" /* the product takes this name for a sign that a replica has run */

/* A record is its type, an index, a term, a number that depends on the type, and two blocks. */
enum record_type {
    RECORD_VOTE,     /* the number is the vote */
    RECORD_ENTRY,    /* the number is the entry's type, and the first block has its bytes */
    RECORD_TRUNCATE, /* removes the entries from the index on */
    RECORD_SNAPSHOT, /* the number is the index of its members; the blocks have those and the ticket */
    RECORD_COMPACT,  /* removes the entries before the index */
};

/* What the file says. */
struct contents {
    raft_term term;
    raft_id vote;
    raft_index first_index;
    struct raft_entry *entries;
    size_t count;
    struct raft_snapshot snapshot; /* its index is 0 if there is none; only the numbers are set */
    struct raft_buffer members;
    struct raft_buffer ticket;
};

struct request {
    struct request *prev, *next;
    uint64_t due_ns;
    struct buffer records;
    struct raft_io_append *append; /* at most one of these two is set */
    struct raft_io_snapshot_put *put;
};

struct raft_disk {
    struct sim_replica *own;
    char path[PATH_MAX];
    int fd; /* -1 until the first write */
    struct contents contents;
    raft_index next_index; /* with the requests that are not complete */
    struct request *requests;
};

/* ---- records ---- */

static void put_record(struct buffer *to, enum record_type type, raft_index index, raft_term term, uint64_t number,
                       struct raft_buffer first, struct raft_buffer second)
{
    const uint64_t numbers[] = {type, index, term, number};
    for (size_t i = 0; i < 4; i++)
        wire_put_number(to, numbers[i]);
    wire_put_block(to, first.base, first.len);
    wire_put_block(to, second.base, second.len);
}

static void put_mark(struct buffer *to, enum record_type type, raft_index index, raft_term term, uint64_t number)
{
    put_record(to, type, index, term, number, (struct raft_buffer){0}, (struct raft_buffer){0});
}

static struct raft_buffer copy_of(const void *bytes, size_t size)
{
    struct raft_buffer copy = {.base = raft_malloc(size + 1), .len = size};
    SIM_CHECK(copy.base != NULL, "out of memory");
    if (size > 0)
        memcpy(copy.base, bytes, size);
    return copy;
}

static void remove_from(struct contents *contents, raft_index index)
{
    while (contents->count > 0 && contents->first_index + contents->count > index)
        raft_free(contents->entries[--contents->count].buf.base);
}

static void remove_before(struct contents *contents, raft_index index)
{
    size_t count = 0;
    if (index <= contents->first_index)
        return;
    for (; count < contents->count && contents->first_index + count < index; count++)
        raft_free(contents->entries[count].buf.base);
    contents->count -= count;
    contents->first_index = index;
    if (contents->count > 0)
        memmove(contents->entries, contents->entries + count, contents->count * sizeof *contents->entries);
}

static void add_entry(struct contents *contents, raft_index index, struct raft_entry entry)
{
    if (contents->count == 0)
        contents->first_index = index;
    SIM_CHECK(index == contents->first_index + contents->count, "the Raft log gets a gap before entry %llu", index);
    contents->entries = reallocarray(contents->entries, (contents->count | 63) + 1, sizeof entry);
    SIM_CHECK(contents->entries != NULL, "out of memory");
    contents->entries[contents->count++] = entry;
}

/* Returns the bytes of the whole records. */
static size_t apply_records(struct contents *contents, const uint8_t *bytes, size_t size)
{
    struct wire_reader from = {.at = bytes, .left = size};
    for (size_t done = 0;; done = size - from.left) {
        uint64_t type = wire_number(&from);
        raft_index index = wire_number(&from);
        raft_term term = wire_number(&from);
        uint64_t number = wire_number(&from);
        const struct walrus_slice first = wire_block(&from);
        const struct walrus_slice second = wire_block(&from);
        if (from.failed)
            return done;
        if (type == RECORD_VOTE) {
            contents->term = term;
            contents->vote = number;
        } else if (type == RECORD_ENTRY) {
            struct raft_entry entry = {.term = term, .type = (int)number, .buf = copy_of(first.data, first.length)};
            add_entry(contents, index, entry);
        } else if (type == RECORD_TRUNCATE) {
            remove_from(contents, index);
        } else if (type == RECORD_COMPACT) {
            remove_before(contents, index);
        } else {
            contents->snapshot = (struct raft_snapshot){.index = index, .term = term, .configuration_index = number};
            contents->members = copy_of(first.data, first.length);
            contents->ticket = copy_of(second.data, second.length);
        }
    }
}

static void name_file(const char *folder, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/" FILE_NAME, folder);
}

/* Returns the bytes of the whole records. */
static size_t read_file(const char *path, struct contents *contents)
{
    struct stat status;
    *contents = (struct contents){.first_index = 1};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    SIM_CHECK(fstat(fd, &status) == 0, "cannot read %s", path);
    uint8_t *bytes = sim_allocate((size_t)status.st_size + 1);
    SIM_CHECK(pread(fd, bytes, (size_t)status.st_size, 0) == status.st_size, "cannot read %s", path);
    close(fd);
    size_t size = apply_records(contents, bytes, (size_t)status.st_size);
    free(bytes);
    return size;
}

/* All requests are completed by one caller. So their first record and the node's role tell them apart. */
static struct durable_write begin_write(const struct raft_disk *disk, const struct buffer *records)
{
    static const char *const names[] = {[RECORD_VOTE] = "a vote",
                                        [RECORD_ENTRY] = "a Raft append",
                                        [RECORD_TRUNCATE] = "a truncation",
                                        [RECORD_SNAPSHOT] = "a snapshot"};
    struct wire_reader from = {.at = records->bytes, .left = records->length};
    const uint64_t type = wire_number(&from);
    (void)wire_number(&from);
    (void)wire_number(&from);
    const uint64_t entry_type = type == RECORD_ENTRY ? wire_number(&from) : 0;
    const uint64_t role = disk->own != NULL && disk->own->runs_raft ? raft_state(&disk->own->raft->raft) : 0;
    return stops_before(names[type], type << 16 | entry_type << 8 | role);
}

static void write_records(struct raft_disk *disk, struct buffer *records)
{
    const struct durable_write durable = begin_write(disk, records);
    if (disk->fd < 0)
        disk->fd = open(disk->path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    /* A fault may delete the folder of a running replica. */
    if (disk->fd >= 0 || errno != ENOENT)
        SIM_CHECK(write(disk->fd, records->bytes, records->length) == (ssize_t)records->length, "cannot write %s",
                  disk->path);
    (void)apply_records(&disk->contents, records->bytes, records->length);
    buffer_free(records);
    stops_after(durable);
}

static raft_index last_index_of(const struct contents *contents)
{
    raft_index last = contents->count > 0 ? contents->first_index + contents->count - 1 : 0;
    return last > contents->snapshot.index ? last : contents->snapshot.index;
}

/* ---- calls that return at once ---- */

static struct raft_disk *disk_of(const struct raft_io *io)
{
    return sim_replica_of(io)->disk;
}

static int store_vote(struct raft_io *io, raft_term term, raft_id vote)
{
    struct raft_disk *disk = disk_of(io);
    struct buffer records = {0};
    check_vote_change(disk->own, disk->contents.term, disk->contents.vote, term, vote);
    fiber_sleep_ns(files_sync_ns(disk->own->node));
    put_mark(&records, RECORD_VOTE, 0, term, vote);
    write_records(disk, &records);
    return 0;
}

static int set_term(struct raft_io *io, raft_term term)
{
    return store_vote(io, term, 0);
}

static int set_vote(struct raft_io *io, raft_id vote)
{
    return store_vote(io, disk_of(io)->contents.term, vote);
}

static int store_members(struct raft_disk *disk, const struct raft_configuration *members, raft_term term)
{
    struct buffer records = {0};
    struct raft_buffer encoded;
    SIM_CHECK(raft_configuration_encode(members, &encoded) == 0, "out of memory");
    put_record(&records, RECORD_ENTRY, last_index_of(&disk->contents) + 1, term, RAFT_CHANGE, encoded,
               (struct raft_buffer){0});
    raft_free(encoded.base);
    write_records(disk, &records);
    return 0;
}

static int bootstrap(struct raft_io *io, const struct raft_configuration *members)
{
    if (disk_of(io)->contents.term != 0)
        return RAFT_CANTBOOTSTRAP;
    (void)set_term(io, 1);
    return store_members(disk_of(io), members, 1);
}

static int recover(struct raft_io *io, const struct raft_configuration *members)
{
    const struct contents *contents = &disk_of(io)->contents;
    raft_term term = contents->count > 0 ? contents->entries[contents->count - 1].term : contents->snapshot.term;
    SIM_CHECK(term != 0, "raft_recover() gives the first entry of an empty Raft log the term 0");
    return store_members(disk_of(io), members, term);
}

static struct raft_snapshot *copy_snapshot(const struct contents *contents)
{
    if (contents->snapshot.index == 0)
        return NULL;
    const struct raft_buffer ticket = copy_of(contents->ticket.base, contents->ticket.len);
    struct raft_snapshot *snapshot = copy_of(&contents->snapshot, sizeof *snapshot).base;
    snapshot->bufs = copy_of(&ticket, sizeof ticket).base;
    snapshot->n_bufs = 1;
    SIM_CHECK(raft_configuration_decode(&contents->members, &snapshot->configuration) == 0, "a snapshot is invalid");
    return snapshot;
}

static int load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
                raft_index *start_index, struct raft_entry *entries[], size_t *count)
{
    struct raft_disk *disk = disk_of(io);
    const struct contents *contents = &disk->contents;
    *term = contents->term;
    *vote = contents->vote;
    *snapshot = copy_snapshot(contents);
    *start_index = contents->count > 0 ? contents->first_index : contents->snapshot.index + 1;
    *count = contents->count;
    *entries = *count > 0 ? copy_of(contents->entries, *count * sizeof **entries).base : NULL;
    for (size_t i = 0; i < *count; i++) {
        struct raft_entry *entry = &(*entries)[i];
        entry->buf = copy_of(entry->buf.base, entry->buf.len);
        entry->batch = entry->buf.base;
    }
    disk->next_index = *start_index + *count;
    disk->own->has_new_members = true;
    return 0;
}

/* ---- requests ---- */

/* Requests that wait for the same sync share the next one. */
static struct request *submit(struct raft_disk *disk)
{
    struct request *request = sim_allocate(sizeof *request);
    const struct request *first = disk->requests;
    request->due_ns = (first != NULL ? first->due_ns : sim.now_ns) + files_sync_ns(disk->own->node);
    if (first != NULL && first->prev != first)
        request->due_ns = first->prev->due_ns;
    DL_APPEND(disk->requests, request);
    return request;
}

static int append(struct raft_io *io, struct raft_io_append *asked, const struct raft_entry entries[], unsigned count,
                  raft_io_append_cb appended)
{
    struct raft_disk *disk = disk_of(io);
    struct request *request = submit(disk);
    asked->cb = appended;
    request->append = asked;
    for (unsigned i = 0; i < count; i++) {
        check_new_entry(disk->own, disk->next_index, &entries[i]);
        disk->own->has_new_members |= entries[i].type == RAFT_CHANGE;
        put_record(&request->records, RECORD_ENTRY, disk->next_index++, entries[i].term, entries[i].type,
                   entries[i].buf, (struct raft_buffer){0});
    }
    return 0;
}

static int truncate_log(struct raft_io *io, raft_index index)
{
    struct raft_disk *disk = disk_of(io);
    if (index >= disk->next_index)
        return 0;
    sim_count("truncations of a Raft log");
    sim_note("the Raft log loses its entries from %llu on", index);
    sim.truncated = disk->own->node;
    sim_wake(&sim.truncated);
    disk->next_index = index;
    disk->own->has_new_members = true;
    put_mark(&submit(disk)->records, RECORD_TRUNCATE, index, 0, 0);
    return 0;
}

static int put_snapshot(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *asked,
                        const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb stored)
{
    struct raft_disk *disk = disk_of(io);
    struct request *request = submit(disk);
    struct raft_buffer members;
    asked->cb = stored;
    request->put = asked;
    SIM_CHECK(raft_configuration_encode(&snapshot->configuration, &members) == 0, "out of memory");
    check_snapshot(disk->own, snapshot, &members);
    sim_count(trailing == 0 ? "snapshots installed" : "snapshots taken");
    put_record(&request->records, RECORD_SNAPSHOT, snapshot->index, snapshot->term, snapshot->configuration_index,
               members, snapshot->bufs[0]);
    raft_free(members.base);
    if (trailing == 0) {
        put_mark(&request->records, RECORD_TRUNCATE, 0, 0, 0);
        disk->next_index = snapshot->index + 1;
        disk->own->has_new_members = true;
    } else if (snapshot->index > trailing) {
        put_mark(&request->records, RECORD_COMPACT, snapshot->index - trailing + 1, 0, 0);
    }
    return 0;
}

uint64_t raft_disk_due_ns(const struct raft_disk *disk)
{
    return disk->requests != NULL ? disk->requests->due_ns : SIM_NEVER;
}

bool raft_disk_work(struct raft_disk *disk, bool cancels)
{
    struct request *request = disk->requests;
    int status = cancels ? RAFT_CANCELED : 0;
    if (request == NULL || (!cancels && sim.now_ns < request->due_ns))
        return false;
    /* libraft tries again and again to create its next segment. */
    if (!cancels && request->append != NULL && disk->own->node->lacks_raft_segment) {
        request->due_ns = sim.now_ns + DISK_RETRY_NS;
        return false;
    }
    DL_DELETE(disk->requests, request);
    if (!cancels && request->records.length > 0)
        write_records(disk, &request->records);
    if (request->append != NULL)
        request->append->cb(request->append, status);
    if (request->put != NULL)
        request->put->cb(request->put, status);
    buffer_free(&request->records);
    free(request);
    return true;
}

raft_term raft_disk_stored_term(const struct raft_disk *disk)
{
    return disk->contents.term;
}

raft_id raft_disk_stored_vote(const struct raft_disk *disk)
{
    return disk->contents.vote;
}

raft_index raft_disk_stored_index(const struct raft_disk *disk)
{
    return last_index_of(&disk->contents);
}

const struct raft_buffer *raft_disk_snapshot_members(const struct raft_disk *disk)
{
    return disk->contents.snapshot.index != 0 ? &disk->contents.members : NULL;
}

void raft_disk_open(struct sim_replica *own, struct raft_io *io, const char *path)
{
    struct raft_disk *disk = sim_allocate(sizeof *disk);
    disk->own = own;
    disk->fd = -1;
    name_file(path, disk->path);
    (void)read_file(disk->path, &disk->contents);
    own->disk = disk;
    io->load = load;
    io->bootstrap = bootstrap;
    io->recover = recover;
    io->set_term = set_term;
    io->set_vote = set_vote;
    io->append = append;
    io->truncate = truncate_log;
    io->snapshot_put = put_snapshot;
}

/* ---- damage, in place of raft_check.c ---- */

void raft_disk_lose_tail(const char *path, unsigned percent)
{
    char file[PATH_MAX];
    struct stat status;
    name_file(path, file);
    if (stat(file, &status) == 0)
        SIM_CHECK(truncate(file, status.st_size * (100 - percent) / 100) == 0, "cannot truncate %s", file);
}

raft_index raft_disk_last_index(const char *path)
{
    char file[PATH_MAX];
    struct contents contents;
    name_file(path, file);
    (void)read_file(file, &contents);
    return last_index_of(&contents);
}

REPLACE(int, raft_check, const char *path, uint64_t node_id, const struct raft_position *witness,
        enum witness_state state, bool repairs, struct raft_verdict *verdict)
{
    struct raft_disk disk = {.fd = -1};
    const char *file = disk.path;
    name_file(path, disk.path);
    size_t size = read_file(file, &disk.contents);
    const struct contents contents = disk.contents;
    *verdict = (struct raft_verdict){.last_index = last_index_of(&contents), .snapshot_index = contents.snapshot.index};
    if (verdict->last_index < witness->last_index)
        (void)snprintf(verdict->loss, sizeof verdict->loss, "the Raft log ends before entry %" PRIu64,
                       witness->last_index);
    bool is_vote_old =
        contents.term < witness->term || (contents.term == witness->term && contents.vote == 0 && witness->vote != 0);
    if (is_vote_old)
        (void)snprintf(verdict->loss, sizeof verdict->loss, "the stored term or vote is damaged");
    if (verdict->loss[0] != '\0')
        check_loss(verdict->loss);
    if (state != WITNESS_SOUND)
        check_loss("its witness is lost");
    if (repairs && (verdict->loss[0] != '\0' || state != WITNESS_SOUND))
        check_doubt_is_stored(path);
    if (repairs && truncate(file, (off_t)size) != 0 && errno != ENOENT)
        return errno;
    if (repairs && is_vote_old) {
        struct buffer records = {0};
        put_mark(&records, RECORD_VOTE, 0, witness->term, node_id);
        write_records(&disk, &records);
    }
    return 0;
}

REPLACE(bool, raft_check_vote, const char *path, const struct raft_position *said)
{
    char file[PATH_MAX];
    struct contents contents;
    name_file(path, file);
    (void)read_file(file, &contents);
    return access(path, F_OK) != 0 || (contents.term == said->term && contents.vote == said->vote);
}
