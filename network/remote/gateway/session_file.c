/*
 * session_file.c - the file starts with the whole table, which is synced. Records follow for each command, and before
 * and after each change. These are not synced: they outlive a crash of the process, as the log's own writes do. After a
 * restart of the machine they prove nothing, so all sessions have then expired and only the revocations remain.
 *
 * The log stores the revocations. A file from before 0.2.5 may have some that the log lacks.
 *
 * A full disk must not keep clients from reading, consuming and deleting. If a record does not fit, the server takes
 * the write permission off the file, which needs no room, and goes on in memory until a new file fits. Such a file is
 * incomplete, so its sessions have expired too.
 *
 * Changes share the lock. A command or a new file takes it alone, so no change is between its two records then.
 */
#include "network/remote/gateway/session_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include <walrus/walrus_broker.h>

#include "service/base/clock.h"
#include "service/base/crc.h"
#include "service/core/holders.h"
#include "service/core/mutation_codec.h"
#include "network/remote/gateway/intents.h"
#include "network/remote/protocol/revocations.h"
#include "service/host/replace_file.h"

#define NEW_NAME SESSION_FILE_NAME ".new"
#define VERSION 1
#define RECORDS_BYTES_MAX ((uint64_t)16 << 20)
#define RECORD_HEADER_BYTES 16 /* the length and the CRC-64 of what follows */
#define RETRY_MS 1000U         /* between attempts to replace an incomplete file */

/* The numbers are stored. */
enum record_kind {
    RECORD_TABLE = 1,   /* version, boot id, the table, and a block for each cursor handle */
    RECORD_COMMAND = 2, /* a session command */
    RECORD_INTENT = 3,  /* token, serial, and the intent of intents.h */
    RECORD_RESULT = 4   /* token, serial, code, the reply; and the change if it opens or closes a cursor */
};

struct session_file {
    struct service *service;
    struct client_sessions sessions;
    struct session_effects effects;
    char boot_id[WALRUS_BOOT_NAME_MAX + 1];
    int directory_fd;
    pthread_rwlock_t lock;
    pthread_mutex_t mutex;     /* for writing a record */
    int fd;                    /* -1 before the first command, and while the file is incomplete */
    _Atomic uint64_t retry_ms; /* when to replace an incomplete file; otherwise 0 */
    uint64_t table_bytes;
    _Atomic uint64_t end;
};

struct client_sessions *session_file_sessions(struct session_file *stored)
{
    return &stored->sessions;
}

/* ---- the log ---- */

static void put_mutation(struct buffer *to, const struct mutation *mutation)
{
    size_t size = mutation_encoded_size(mutation);
    wire_put_number(to, size);
    uint8_t *bytes = buffer_extend(to, size);
    if (bytes != NULL)
        (void)mutation_encode(mutation, bytes);
}

struct handles {
    uint64_t session; /* 0: all clients */
    uint64_t local_session;
    struct buffer *to;
};

static int put_handle(const struct mutation *open, struct walrus_cursor *cursor, void *context)
{
    const struct handles *handles = context;
    uint64_t sequence = 0;
    if (open->holder.session != handles->local_session &&
        (handles->session == 0 || open->holder.session == handles->session) &&
        walrus_cursor_get(cursor, &sequence, NULL) != WALRUS_E_DELETED)
        put_mutation(handles->to, open);
    return 0;
}

static void put_handles(struct session_file *stored, uint64_t session, struct buffer *to)
{
    (void)holders_list(stored->service->holders, put_handle, &(struct handles){session, stored->service->session, to});
}

/* A handle whose topic or group is gone stays closed, and its client gets WALRUS_E_DELETED. */
static void submit_all(struct session_file *stored, struct wire_reader mutations)
{
    while (mutations.left > 0 && !mutations.failed) {
        struct decoded_mutation decoded;
        struct walrus_slice bytes = wire_block(&mutations);
        if (mutation_decode(bytes.data, bytes.length, &decoded, NULL) != WALRUS_OK)
            continue;
        (void)service_submit(stored->service, &decoded.mutation, NULL);
        decoded_mutation_free(&decoded);
    }
}

static enum walrus_code let_go(void *context, uint64_t id, bool keeps_handles, struct walrus_error *error)
{
    struct session_file *stored = context;
    struct buffer opens = {0};
    if (keeps_handles)
        put_handles(stored, id, &opens);
    enum walrus_code code =
        service_submit(stored->service, &(struct mutation){.kind = MUTATION_END_SESSION, .holder.session = id}, error);
    submit_all(stored, (struct wire_reader){.at = opens.bytes, .left = opens.length});
    buffer_free(&opens);
    return code;
}

/* ---- the file ---- */

/* Returns 0 or an errno. */
static int read_file(int directory_fd, const char *name, struct buffer *bytes)
{
    const size_t step = 65536;
    ssize_t got = 0;
    int fd = openat(directory_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return errno;
    do {
        void *room = buffer_reserve(bytes, step);
        got = room != NULL ? read(fd, room, step) : 0;
        bytes->length += got > 0 ? (size_t)got : 0;
    } while (got > 0);
    int status = got < 0 ? errno : 0;
    if (status == 0 && bytes->failed)
        status = ENOMEM;
    close(fd);
    return status;
}

/* False at the end, which may be a record that a crash has cut short. */
static bool next_record(struct wire_reader *file, struct wire_reader *record)
{
    uint64_t size = wire_number(file);
    uint64_t crc = wire_number(file);
    *record = (struct wire_reader){.at = wire_take(file, size), .left = size};
    return !file->failed && size > 0 && crc64_sum(0, record->at, size) == crc;
}

/* ---- writing ---- */

static bool is_full(int number)
{
    return number == ENOSPC || number == EDQUOT;
}

static enum walrus_code fail(int number, struct walrus_error *error)
{
    return service_fail(error, is_full(number) ? WALRUS_E_NO_SPACE : WALRUS_E_IO, number,
                        "the server cannot use its file '" SESSION_FILE_NAME "': %s", strerror(number));
}

static struct buffer begin_record(enum record_kind kind)
{
    struct buffer record = {0};
    (void)buffer_extend(&record, RECORD_HEADER_BYTES);
    wire_put_number(&record, kind);
    return record;
}

/* Returns 0 or an errno. */
static int write_record(int fd, struct buffer *record, uint64_t at)
{
    if (record->failed)
        return ENOMEM;
    size_t size = record->length - RECORD_HEADER_BYTES;
    wire_store64(record->bytes, size);
    wire_store64(record->bytes + 8, crc64_sum(0, record->bytes + RECORD_HEADER_BYTES, size));
    for (size_t done = 0; done < record->length;) {
        ssize_t count = pwrite(fd, record->bytes + done, record->length - done, (off_t)(at + done));
        if (count <= 0)
            return count < 0 ? errno : EIO;
        done += (size_t)count;
    }
    return 0;
}

/* In its sandbox, root may change the owner of another user's file, but not its mode. Returns 0 or an errno. */
static int make_read_only(int fd)
{
    struct stat file;
    if (fchmod(fd, S_IRUSR) == 0)
        return 0;
    if (errno != EPERM || fstat(fd, &file) != 0 || fchown(fd, geteuid(), (gid_t)-1) != 0)
        return errno;
    int status = fchmod(fd, S_IRUSR) == 0 ? 0 : errno;
    return fchown(fd, file.st_uid, (gid_t)-1) == 0 ? status : errno;
}

/* Needs the mutex, or the lock alone. Returns 0 or an errno. */
static int mark_incomplete(struct session_file *stored)
{
    int fd = openat(stored->directory_fd, SESSION_FILE_NAME, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    int status = fd >= 0 ? make_read_only(fd) : errno;
    if (fd >= 0)
        close(fd);
    if (status != 0 && status != ENOENT)
        return status;
    if (stored->fd >= 0)
        close(stored->fd);
    stored->fd = -1;
    stored->retry_ms = monotonic_ms() + RETRY_MS;
    return 0;
}

/* Frees the record. The next one overwrites what a failure leaves. */
static enum walrus_code add_record(struct session_file *stored, struct buffer *record, struct walrus_error *error)
{
    pthread_mutex_lock(&stored->mutex);
    int status = 0;
    if (stored->retry_ms == 0) {
        status = write_record(stored->fd, record, stored->end);
        stored->end += status == 0 ? record->length : 0;
    }
    if (is_full(status))
        status = mark_incomplete(stored);
    pthread_mutex_unlock(&stored->mutex);
    buffer_free(record);
    return status == 0 ? WALRUS_OK : fail(status, error);
}

/* Needs the lock alone. The file gets the directory's owner, who may run the next server. */
static enum walrus_code start_file(struct session_file *stored, struct walrus_error *error)
{
    struct stat directory;
    struct buffer record = begin_record(RECORD_TABLE);
    wire_put_number(&record, VERSION);
    row_put_text(&record, stored->boot_id);
    sessions_save(&stored->sessions, &record);
    put_handles(stored, 0, &record);
    (void)unlinkat(stored->directory_fd, NEW_NAME, 0);
    int fd = openat(stored->directory_fd, NEW_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int status = fd >= 0 ? write_record(fd, &record, 0) : errno;
    if (status == 0 && geteuid() == 0 && fstat(stored->directory_fd, &directory) == 0 && directory.st_uid != 0 &&
        fchown(fd, directory.st_uid, directory.st_gid) != 0)
        status = errno;
    enum replace_result result =
        status == 0 ? replace_file(stored->directory_fd, fd, NEW_NAME, SESSION_FILE_NAME) : REPLACE_FAILED;
    if (status == 0 && result != REPLACE_DONE)
        status = errno;
    int unused = result != REPLACE_FAILED ? stored->fd : fd;
    if (result != REPLACE_FAILED) {
        stored->fd = fd;
        stored->retry_ms = 0;
        stored->end = stored->table_bytes = record.length;
    } else {
        (void)unlinkat(stored->directory_fd, NEW_NAME, 0);
    }
    if (unused >= 0)
        close(unused);
    buffer_free(&record);
    return status == 0 ? WALRUS_OK : fail(status, error);
}

static bool needs_new_file(const struct session_file *stored)
{
    uint64_t retry_ms = stored->retry_ms;
    if (retry_ms != 0)
        return monotonic_ms() >= retry_ms;
    return stored->end - stored->table_bytes > MAX(RECORDS_BYTES_MAX, stored->table_bytes);
}

/* As start_file(), but a full disk is no failure. */
static enum walrus_code renew_file(struct session_file *stored, struct walrus_error *error)
{
    enum walrus_code code = start_file(stored, error);
    return code == WALRUS_E_NO_SPACE && mark_incomplete(stored) == 0 ? WALRUS_OK : code;
}

/* Needs the lock alone. The file is renewed even if the log fails, so that the next start can still find the name. */
static enum walrus_code store_revocations(struct session_file *stored, struct walrus_error *error)
{
    enum walrus_code code = revocations_store(&stored->sessions, stored->service->log, error);
    if (code == WALRUS_OK)
        return renew_file(stored, error);
    (void)renew_file(stored, NULL);
    return code;
}

enum walrus_code session_file_command(struct session_file *stored, const struct session_command *command,
                                      struct walrus_error *error)
{
    struct session_command recorded = *command;
    bool is_touch = command->verb == SESSION_TOUCH;
    if (is_touch) /* it has no effect and adds no session, so it need not wait for changes */
        return sessions_command(&stored->sessions, command, &stored->effects, error);
    if (command->verb == SESSION_RELEASE || command->verb == SESSION_END)
        recorded.number = 0; /* beats are not recorded */
    pthread_rwlock_wrlock(&stored->lock);
    enum walrus_code code = sessions_command(&stored->sessions, command, &stored->effects, error);
    if (command->verb == SESSION_RELEASE || command->verb == SESSION_RESUME)
        holders_mark_away(stored->service->holders, sessions_is_released, &stored->sessions);
    bool lacks_file = stored->fd < 0 && stored->retry_ms == 0;
    if (code == WALRUS_OK && command->verb == SESSION_REVOKE) {
        code = store_revocations(stored, error);
    } else if (code == WALRUS_OK && (lacks_file || needs_new_file(stored))) {
        code = renew_file(stored, error);
    } else if (code == WALRUS_OK) {
        struct buffer record = begin_record(RECORD_COMMAND);
        session_command_encode(&recorded, &record);
        code = add_record(stored, &record, error);
    }
    pthread_rwlock_unlock(&stored->lock);
    return code;
}

static struct buffer begin_change_record(enum record_kind kind, const struct mutation *change)
{
    struct buffer record = begin_record(kind);
    wire_put_number(&record, change->session & ~SESSION_COUNT_MASK);
    wire_put_number(&record, change->serial);
    return record;
}

static enum walrus_code add_name_intent(struct session_file *stored, const struct mutation *change,
                                        struct walrus_error *error)
{
    struct buffer record = begin_change_record(RECORD_INTENT, change);
    size_t length = record.length;
    intent_put_name(stored->service, change, &record);
    if (record.length > length || record.failed)
        return add_record(stored, &record, error);
    buffer_free(&record);
    return WALRUS_OK;
}

struct append_intent {
    struct session_file *stored;
    const struct mutation *change;
    struct buffer record;
};

static enum walrus_code add_place(const struct walrus_append_place *place, void *context, struct walrus_error *error)
{
    struct append_intent *intent = context;
    if (intent->record.length == 0 && !intent->record.failed) {
        intent->record = begin_change_record(RECORD_INTENT, intent->change);
        intent_put_append(intent->change, place->time_ns, &intent->record);
    }
    intent_put_place(place, &intent->record);
    return place->is_last ? add_record(intent->stored, &intent->record, error) : WALRUS_OK;
}

/* The log applies the change on this thread. It recognizes the repeat of a producer's batch by itself. */
static enum walrus_code apply(void *context, struct mutation *change)
{
    struct session_file *stored = context;
    struct walrus_error *error = change->result.error;
    if ((operation_of(change->kind)->results & RESULT_RECEIPTS) == 0 || change->has_producer) {
        enum walrus_code code = add_name_intent(stored, change, error);
        return code == WALRUS_OK ? service_submit(stored->service, change, error) : code;
    }
    struct append_intent intent = {stored, change};
    const struct walrus_announcer announcer = {add_place, &intent};
    const struct walrus_announcer *before = walrus_announcer_use(&announcer);
    enum walrus_code code = service_submit(stored->service, change, error);
    (void)walrus_announcer_use(before);
    buffer_free(&intent.record);
    return code;
}

/* A failure here does not undo the change, so the client gets its result anyway. */
static void add_result(struct session_file *stored, const struct mutation *change)
{
    struct buffer reply = {0};
    enum walrus_code code = WALRUS_OK;
    if (session_change_grants_claims(change->kind) || /* claims end with the process */
        sessions_recall(&stored->sessions, change->session, change->serial, &code, &reply) != RECALL_KEPT)
        return;
    struct buffer record = begin_change_record(RECORD_RESULT, change);
    wire_put_number(&record, code);
    wire_put_block(&record, reply.bytes, reply.length);
    record.failed |= reply.failed;
    if (code == WALRUS_OK && (change->kind == MUTATION_CURSOR_OPEN || change->kind == MUTATION_CURSOR_CLOSE))
        put_mutation(&record, change);
    (void)add_record(stored, &record, NULL);
    buffer_free(&reply);
}

enum walrus_code session_file_change(struct session_file *stored, struct mutation *change, struct walrus_error *error)
{
    pthread_rwlock_rdlock(&stored->lock);
    bool is_new = sessions_recall(&stored->sessions, change->session, change->serial, NULL, NULL) == RECALL_NEW;
    enum walrus_code code = sessions_change(&stored->sessions, change, &stored->effects, error);
    if (code == WALRUS_OK && is_new)
        add_result(stored, change);
    bool is_due = needs_new_file(stored);
    pthread_rwlock_unlock(&stored->lock);
    if (is_due) {
        pthread_rwlock_wrlock(&stored->lock);
        if (needs_new_file(stored))
            (void)renew_file(stored, NULL);
        pthread_rwlock_unlock(&stored->lock);
    }
    return code;
}

/* ---- reading ---- */

/* A handle that was open when the records ended. Opening a closed one could bring a deleted cursor back. */
struct open_handle {
    struct holder_id holder;
    struct wire_reader open; /* one block */
};

static void note_handles(struct buffer *handles, struct wire_reader mutations)
{
    while (mutations.left > 0 && !mutations.failed) {
        struct decoded_mutation decoded;
        struct open_handle handle = {.open = mutations};
        struct walrus_slice bytes = wire_block(&mutations);
        if (mutation_decode(bytes.data, bytes.length, &decoded, NULL) != WALRUS_OK)
            continue;
        handle.holder = decoded.mutation.holder;
        handle.open.left -= mutations.left;
        if (decoded.mutation.kind == MUTATION_CURSOR_OPEN)
            buffer_append(handles, &handle, sizeof handle);
        for (size_t at = handles->length; decoded.mutation.kind == MUTATION_CURSOR_CLOSE && at > 0;
             at -= sizeof handle) {
            uint8_t *place = handles->bytes + at - sizeof handle;
            if (memcmp(place, &handle.holder, sizeof handle.holder) == 0) {
                handles->length -= sizeof handle;
                memmove(place, handles->bytes + handles->length, sizeof handle);
                break;
            }
        }
        decoded_mutation_free(&decoded);
    }
}

static void replay_result(struct session_file *stored, struct wire_reader record, struct buffer *handles)
{
    struct buffer reply = {0};
    uint64_t token = wire_number(&record);
    uint64_t serial = wire_number(&record);
    enum walrus_code code = (enum walrus_code)wire_number(&record);
    struct walrus_slice bytes = wire_block(&record);
    if (bytes.length > 0)
        buffer_append(&reply, bytes.data, bytes.length);
    sessions_keep(&stored->sessions, token, serial, code, &reply);
    note_handles(handles, record);
}

static void settle_intent(struct session_file *stored, struct wire_reader record)
{
    struct buffer reply = {0};
    enum walrus_code code = WALRUS_OK;
    uint64_t token = wire_number(&record);
    uint64_t serial = wire_number(&record);
    if (sessions_recall(&stored->sessions, token, serial, NULL, NULL) == RECALL_NEW &&
        intent_settle(stored->service, record, &code, &reply))
        sessions_keep(&stored->sessions, token, serial, code, &reply);
    buffer_free(&reply);
}

/* Intents are settled before each command, because that may replace their token. */
static void settle_intents(struct session_file *stored, struct wire_reader *records, const uint8_t *end)
{
    struct wire_reader record;
    while (records->at < end && next_record(records, &record)) {
        if (wire_number(&record) == RECORD_INTENT)
            settle_intent(stored, record);
    }
}

static void replay(struct session_file *stored, struct wire_reader opens, struct wire_reader file)
{
    struct buffer handles = {0};
    struct wire_reader unsettled = file;
    struct wire_reader record;
    struct session_command command;
    struct walrus_error error;
    const uint8_t *end = file.at;
    note_handles(&handles, opens);
    for (; next_record(&file, &record); end = file.at) {
        uint64_t kind = wire_number(&record);
        if (kind == RECORD_RESULT)
            replay_result(stored, record, &handles);
        if (kind == RECORD_COMMAND && session_command_decode(record.at, record.left, &command)) {
            settle_intents(stored, &unsettled, end);
            (void)sessions_command(&stored->sessions, &command, &stored->effects, &error);
        }
    }
    settle_intents(stored, &unsettled, end);
    for (size_t at = 0; at < handles.length; at += sizeof(struct open_handle)) {
        struct open_handle handle;
        memcpy(&handle, handles.bytes + at, sizeof handle);
        if (sessions_has(&stored->sessions, handle.holder.session))
            submit_all(stored, handle.open);
    }
    holders_mark_away(stored->service->holders, sessions_is_released, &stored->sessions);
    buffer_free(&handles);
}

/* Reads the first record into `sessions`. `*table` gets the rest of that record. */
static enum walrus_code load_table(struct client_sessions *sessions, struct wire_reader *file,
                                   struct wire_reader *table, const char **boot_id, struct walrus_error *error)
{
    bool is_whole = next_record(file, table) && wire_number(table) == RECORD_TABLE;
    if (is_whole && wire_number(table) != VERSION)
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "the file '" SESSION_FILE_NAME "' needs a newer version of walrus");
    *boot_id = is_whole ? row_get_text(table) : "";
    if (!is_whole || !sessions_load(sessions, table))
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "the file '" SESSION_FILE_NAME "' in the data directory is damaged; delete it, and "
                            "revoke again the credentials that a version before 0.2.5 has revoked");
    return WALRUS_OK;
}

static enum walrus_code load(struct session_file *stored, struct wire_reader file, struct walrus_error *error)
{
    struct wire_reader table;
    struct stat status;
    const char *boot_id = "";
    bool is_complete =
        fstatat(stored->directory_fd, SESSION_FILE_NAME, &status, 0) == 0 && (status.st_mode & S_IWUSR) != 0;
    enum walrus_code code = load_table(&stored->sessions, &file, &table, &boot_id, error);
    if (code != WALRUS_OK)
        return code;
    if (is_complete && boot_id[0] != '\0' && strcmp(boot_id, stored->boot_id) == 0) {
        sessions_drop_claims(&stored->sessions);
        replay(stored, table, file);
    } else {
        sessions_drop_all(&stored->sessions);
    }
    return WALRUS_OK;
}

enum walrus_code session_file_pass_revocations(int directory_fd, struct walrus_log *log, struct walrus_error *error)
{
    struct buffer bytes = {0};
    struct client_sessions sessions;
    struct wire_reader table;
    const char *boot_id = "";
    enum walrus_code code = WALRUS_OK;
    sessions_init(&sessions);
    int status = read_file(directory_fd, SESSION_FILE_NAME, &bytes);
    if (status == 0)
        code = load_table(&sessions, &(struct wire_reader){bytes.bytes, bytes.length}, &table, &boot_id, error);
    else if (status != ENOENT)
        code = fail(status, error);
    if (code == WALRUS_OK)
        code = revocations_store(&sessions, log, error);
    sessions_fini(&sessions);
    buffer_free(&bytes);
    return code;
}

enum walrus_code session_file_open(struct service *service, int directory_fd, struct session_file **stored,
                                   struct walrus_error *error)
{
    struct buffer bytes = {0};
    pthread_rwlockattr_t fair;
    struct session_file *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the server");
    *made = (struct session_file){.service = service,
                                  .effects = {.apply = apply, .let_go = let_go, .context = made},
                                  .directory_fd = directory_fd,
                                  .fd = -1};
    sessions_init(&made->sessions);
    pthread_mutex_init(&made->mutex, NULL);
    pthread_rwlockattr_init(&fair);
    pthread_rwlockattr_setkind_np(&fair, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&made->lock, &fair);
    walrus_boot_name(made->boot_id);
    int status = read_file(directory_fd, SESSION_FILE_NAME, &bytes);
    enum walrus_code code = WALRUS_OK;
    if (status == 0)
        code = load(made, (struct wire_reader){bytes.bytes, bytes.length}, error);
    else if (status != ENOENT)
        code = fail(status, error);
    buffer_free(&bytes);
    if (code == WALRUS_OK)
        code = revocations_load(&made->sessions, service->log, &made->effects, error);
    /* If this fails, the first command tries again, and no change runs before that. */
    if (code == WALRUS_OK && status == 0)
        (void)renew_file(made, NULL);
    if (code == WALRUS_OK)
        *stored = made;
    else
        session_file_close(made);
    return code;
}

void session_file_close(struct session_file *stored)
{
    if (stored == NULL)
        return;
    if (stored->fd >= 0)
        close(stored->fd);
    sessions_fini(&stored->sessions);
    pthread_rwlock_destroy(&stored->lock);
    pthread_mutex_destroy(&stored->mutex);
    free(stored);
}
