#include "rig.h"

#include <errno.h>
#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/core/mutation_codec.h"

#define FIRST_TIME_NS UINT64_C(1700000000000000000)
#define TICK_NS 1000

struct rig rig;
struct replica *replica;
struct machine *machine;
struct walrus_error error;
const struct origin peer_origin = {.node = PEER_ID, .epoch = 5, .session = 2005};
_Thread_local struct disk disk;

static uint64_t run_count;

/* ---- the disk ---- */

static bool step_fails(char step)
{
    if (disk.count < sizeof disk.steps - 1)
        disk.steps[disk.count] = step;
    if (++disk.count != disk.failing_step)
        return false;
    errno = disk.failure;
    return true;
}

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap
REPLACE(int, fsync, int fd)
{
    struct stat status;
    if (fstat(fd, &status) != 0)
        return -1;
    return step_fails(S_ISDIR(status.st_mode) ? 'd' : 'f') ? -1 : 0;
}

REPLACE(int, fdatasync, int fd)
{
    return fsync(fd);
}

REPLACE(int, renameat, int from_fd, const char *from, int to_fd, const char *to)
{
    return step_fails('r') ? -1 : REAL(renameat)(from_fd, from, to_fd, to);
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

const char *path_of(const char *name)
{
    static char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", rig.directory, name);
    return path;
}

bool exists(const char *name)
{
    return access(path_of(name), F_OK) == 0;
}

/* ---- commits ---- */

static enum walrus_code stamp_and_apply(struct buffer *chunk)
{
    rig.time_ns += TICK_NS;
    chunk_stamp(chunk->bytes, LEADER_ID, rig.time_ns);
    return machine_apply(machine, ++rig.index, chunk->bytes, chunk->length, rig.now_ms, &error);
}

/* The outbox calls this when it has something to send. No waiter is left afterwards, so no test can hang. */
static void commit_own_chunks(void *context)
{
    static bool is_committing;
    struct buffer chunk = {0};
    (void)context;
    if (is_committing)
        return;
    if (rig.late_commands > 0) {
        rig.late_commands--;
        return;
    }
    is_committing = true;
    rig.apply_code = WALRUS_OK;
    while (!rig.is_cut_off && rig.apply_code == WALRUS_OK && outbox_next(replica->outbox, 1, &chunk))
        rig.apply_code = stamp_and_apply(&chunk);
    buffer_free(&chunk);
    outbox_expire(replica->outbox, UINT64_MAX);
    is_committing = false;
}

void put_command(struct buffer *stream, enum command_type type, const void *body, size_t size)
{
    uint8_t header[COMMAND_HEADER_BYTES];
    wire_store32(header, (uint32_t)size);
    wire_store32(header + 4, type);
    buffer_append(stream, header, sizeof header);
    if (size > 0)
        buffer_append(stream, body, size);
}

void put_mutation(struct buffer *stream, struct mutation mutation)
{
    struct buffer body = {0};
    mutation_resolve(&mutation, 1);
    (void)mutation_encode(&mutation, buffer_extend(&body, mutation_encoded_size(&mutation)));
    put_command(stream, COMMAND_MUTATION, body.bytes, body.length);
    buffer_free(&body);
}

enum walrus_code commit_chunk(struct origin origin, uint64_t serial, struct buffer *stream)
{
    struct buffer chunk = {0};
    uint8_t *bytes = buffer_extend(&chunk, chunk_size(stream->length));
    memcpy(bytes + CHUNK_HEADER_BYTES, stream->bytes, stream->length);
    chunk_finish(bytes, &origin, serial, stream->length);
    buffer_free(stream);
    enum walrus_code code = stamp_and_apply(&chunk);
    buffer_free(&chunk);
    return code;
}

enum walrus_code commit_of_peer(struct buffer *stream)
{
    uint64_t serial = 0;
    for (size_t i = 0; i < machine->session_count; i++) {
        if (machine->sessions[i].origin.node == PEER_ID)
            serial = machine->sessions[i].serial;
    }
    return commit_chunk(peer_origin, serial + 1, stream);
}

enum walrus_code command_of_peer(enum command_type type, uint64_t number)
{
    struct buffer stream = {0};
    uint8_t body[8];
    wire_store64(body, number);
    put_command(&stream, type, body, sizeof body);
    return commit_of_peer(&stream);
}

enum walrus_code mutation_of_peer(struct mutation mutation)
{
    struct buffer stream = {0};
    put_mutation(&stream, mutation);
    return commit_of_peer(&stream);
}

static void count_completion(struct mutation *mutation)
{
    (void)mutation;
    rig.completions++;
}

enum walrus_code change(struct mutation mutation)
{
    struct walrus_error own = {0};
    mutation_resolve(&mutation, 1);
    struct proposal *proposal = proposal_create(COMMAND_MUTATION, mutation_encoded_size(&mutation));
    (void)mutation_encode(&mutation, proposal_body(proposal));
    walrus_entries_free(&rig.entries);
    memset(rig.receipts, 0, sizeof rig.receipts);
    rig.completions = 0;
    mutation.complete = count_completion;
    mutation.result = (struct mutation_result){
        .error = &own, .receipts = rig.receipts, .entries = &rig.entries, .number = &rig.number};
    outbox_add(replica->outbox, proposal, &mutation, false, 0);
    assert_int_equal(rig.completions, 1);
    error = own;
    return mutation.result.code;
}

/* ---- common changes and reads ---- */

struct mutation append_of(size_t count)
{
    static struct walrus_slice entries[2 * SEGMENT_ENTRIES];
    assert_true(count <= COUNT_OF(entries));
    for (size_t i = 0; i < count; i++)
        entries[i] = (struct walrus_slice){"entry", 5};
    return (struct mutation){MUTATION_APPEND, .topic = &rig.topic, .slices = entries, .count = count};
}

struct mutation open_of(struct holder_id holder)
{
    return (struct mutation){MUTATION_CURSOR_OPEN, .holder = holder, .topic = &rig.topic, .name = "default"};
}

size_t take_one(struct holder_id holder, uint32_t lease_ms)
{
    OK(change(
        (struct mutation){MUTATION_CURSOR_TAKE, .holder = holder, .lease_ms = lease_ms, .limits.max_entries = 1}));
    return rig.entries.count;
}

struct service_topic create_topic(const char *name)
{
    OK(mutation_of_peer((struct mutation){MUTATION_TOPIC_CREATE, .name = name, .flags = WALRUS_CREATE}));
    assert_int_not_equal(id_of(name), 0);
    return (struct service_topic){.id = id_of(name), .name = name};
}

uint64_t id_of(const char *name)
{
    struct walrus_node node;
    return walrus_lookup(replica->service->log, name, &node, NULL) == WALRUS_OK ? node.id : 0;
}

struct walrus_topic_info info_of(const char *name)
{
    struct walrus_topic *topic = NULL;
    struct walrus_topic_info info;
    OK(walrus_topic_open(replica->service->log, name, 0, NULL, &topic, &error));
    OK(walrus_topic_info(topic, &info, &error));
    walrus_topic_close(topic);
    return info;
}

struct report *report_of(uint64_t id)
{
    return &replica->reports[id - 1];
}

void set_voters(unsigned count)
{
    replica->view = (struct replica_view){.id = OWN_ID, .member_count = count};
    memset(replica->reports, 0, sizeof replica->reports);
    for (uint64_t id = 1; id <= count; id++) {
        struct member *member = &replica->view.members[id - 1];
        *member = (struct member){.id = id, .is_voter = true};
        (void)snprintf(member->address, sizeof member->address, "node%u:1", (unsigned)id);
        if (id != OWN_ID)
            *report_of(id) = (struct report){.id = id, .is_asked = true, .answers = true, .level = LEVEL_NEWEST};
    }
    roster_of_view(&replica->view, &replica->identity.roster);
}

/* ---- starts and stops ---- */

static void count_failure(void *context, const struct walrus_error *failure)
{
    (void)context, (void)failure;
    rig.failure_count++;
}

static void on_stop(void *context)
{
    (void)context;
    outbox_stop(replica->outbox);
    replica_set_image(replica, NULL);
    machine_fini(machine);
}

static void start(void)
{
    run_count++;
    replica = malloc(sizeof *replica);
    assert_non_null(replica);
    *replica = (struct replica){.id = FIRST_SHARD,
                                .config = {.node_id = OWN_ID, .election_timeout_ms = 1000, .failed = count_failure},
                                .identity = {.group_id = 7, .node_id = OWN_ID, .joined = true},
                                .wake_fd = -1,
                                .identity_mutex = PTHREAD_MUTEX_INITIALIZER,
                                .mutex = PTHREAD_MUTEX_INITIALIZER,
                                .changed = PTHREAD_COND_INITIALIZER,
                                .to_forward = PTHREAD_COND_INITIALIZER,
                                .applied = PTHREAD_COND_INITIALIZER};
    machine = &replica->machine;
    replica->outbox = outbox_create(
        &(struct outbox_config){.origin = {OWN_ID, run_count, 1000 + run_count}, .wake = commit_own_chunks});
    rig.config.outbox = replica->outbox;
    rig.config.level = &machine->level;
    OK(node_files_open(&replica->files, rig.directory, FIRST_SHARD, rig.directory, &error));
    OK(replicated_create(&rig.config, &replica->service, &error));
    machine_init(machine, replica->service, replica->outbox);
    (void)replica_note(replica, COPY_LOADED);
    (void)replica_note(replica, PHASE_STARTED);
}

static void stop(void)
{
    OK(service_close(replica->service, &error));
    outbox_destroy(replica->outbox);
    node_files_close(&replica->files);
    free(replica);
}

void rig_save(void)
{
    struct image *image = NULL;
    OK(machine_save(machine, rig.index, &image, &error));
    OK(walrus_sync(replica->service->log, &error));
    replica_set_image(replica, image);
}

static struct image *copy_stored_image(void)
{
    struct image *copy = NULL;
    OK(image_with_manifest(replica->image, replica->image->manifest, &copy, &error));
    return copy;
}

static enum walrus_code load(struct image *image)
{
    enum walrus_code code = machine_load(machine, image, 0, &error);
    replica_set_image(replica, image);
    return code;
}

enum walrus_code rig_restart(void)
{
    struct image *image = copy_stored_image();
    stop();
    start();
    return load(image);
}

enum walrus_code rig_replace_state(void)
{
    struct image *image = copy_stored_image();
    image->index = rig.index;
    return load(image);
}

static void found(uint64_t level)
{
    const struct replica_rules rules = {{WALRUS_AT_LEAST_ONCE, 5}, 100};
    /* Each test removes a log, which takes long on a busy disk. */
    const char *parent = access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp";
    rig = (struct rig){.time_ns = FIRST_TIME_NS, .config.stop = on_stop};
    disk = (struct disk){0};
    run_count = 0;
    (void)snprintf(rig.directory, sizeof rig.directory, "%s/walrus-guards.XXXXXX", parent);
    assert_non_null(mkdtemp(rig.directory));
    walrus_options_defaults(&rig.config.options);
    rig.config.options.data_dir = rig.directory;
    rig.config.options.block_bytes_max = 4096;
    start();
    OK(machine_found(machine, &rules, SEGMENT_ENTRIES, level, &error));
    machine_apply_level(machine);
    rig.topic = create_topic("a");
    rig_save();
    disk = (struct disk){0};
}

static int remove_file(const char *path, const struct stat *attributes, int type, struct FTW *walk)
{
    (void)attributes, (void)type, (void)walk;
    return remove(path);
}

int rig_set_up(void **state)
{
    (void)state;
    found(LEVEL_NEWEST);
    return 0;
}

int rig_tear_down(void **state)
{
    (void)state;
    disk = (struct disk){0};
    walrus_entries_free(&rig.entries);
    stop();
    return nftw(rig.directory, remove_file, 8, FTW_DEPTH | FTW_PHYS);
}

void rig_found(uint64_t level)
{
    assert_int_equal(rig_tear_down(NULL), 0);
    found(level);
}
