/*
 * handover.c - writes a daemon's state to a memory file, and passes the file and the saved descriptors on.
 *
 * The old daemon writes records, seals the state and sends each descriptor over a socket, the memory file first. The
 * successor maps the file and indexes its records. Writing can run out of memory or descriptors, which sealing reports.
 * Receiving fails if the sender exits, if the successor has too few descriptors, or if an item is malformed.
 */
#include "service/core/handover.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/base/buffer.h"

/* A memory file holds items: this header, a name with its NUL, and a value. */
struct item_header {
    uint32_t is_record;
    uint32_t name_bytes;
    uint64_t value_bytes;
};

struct item {
    bool is_record;
    const char *name;
    const char *value;
    size_t value_bytes;
};

struct handover_record {
    const struct handover *state;
    const char *type;
    size_t fields_offset;
};

struct handover {
    FILE *stream; /* NULL once sealed */
    int status;
    int *fds; /* the first is the memory file */
    size_t fd_count;
    char *bytes;
    size_t size;
    struct handover_record *records;
    size_t record_count;
    bool is_draft;
    struct buffer draft;
    size_t draft_limit;
};

void handover_fail(struct handover *state, int status)
{
    if (state->status == 0) {
        state->status = status;
    }
}

/* Takes `fd` over, also on failure. A negative one stands for the failure in errno. */
static bool add_fd(struct handover *state, int fd)
{
    int *fds = fd >= 0 ? reallocarray(state->fds, state->fd_count + 1, sizeof *fds) : NULL;
    if (fds == NULL) {
        handover_fail(state, errno);
        if (fd >= 0) {
            close(fd);
        }
        return false;
    }
    state->fds = fds;
    state->fds[state->fd_count++] = fd;
    return true;
}

struct handover *handover_create(void)
{
    struct handover *state = calloc(1, sizeof *state);
    if (state == NULL) {
        return NULL;
    }
    int copy =
        add_fd(state, memfd_create("walrus-handover", MFD_CLOEXEC)) ? fcntl(state->fds[0], F_DUPFD_CLOEXEC, 0) : -1;
    state->stream = copy >= 0 ? fdopen(copy, "w") : NULL;
    if (state->stream == NULL) {
        int status = errno;
        if (copy >= 0) {
            close(copy);
        }
        handover_free(state);
        errno = status;
        return NULL;
    }
    return state;
}

void handover_free(struct handover *state)
{
    if (state == NULL) {
        return;
    }
    if (state->stream != NULL) {
        (void)fclose(state->stream);
    }
    if (state->bytes != NULL) {
        munmap(state->bytes, state->size);
    }
    for (size_t i = 0; i < state->fd_count; i++) {
        close(state->fds[i]);
    }
    buffer_free(&state->draft);
    free(state->fds);
    free(state->records);
    free(state);
}

struct handover *handover_draft_create(void)
{
    struct handover *draft = calloc(1, sizeof *draft);
    if (draft != NULL) {
        draft->is_draft = true;
    }
    return draft;
}

void handover_draft_reset(struct handover *draft, size_t limit)
{
    buffer_clear(&draft->draft);
    draft->draft_limit = limit;
    draft->status = 0;
}

const void *handover_draft_bytes(const struct handover *draft, size_t *length)
{
    *length = draft->draft.length;
    if (draft->status != 0) {
        return NULL;
    }
    return *length > 0 ? draft->draft.chars : "";
}

bool handover_is_brief(const struct handover *state)
{
    return state->is_draft;
}

void handover_put_draft(struct handover *state, const void *bytes, size_t length)
{
    if (state->status == 0 && length > 0 && fwrite(bytes, length, 1, state->stream) != 1) {
        handover_fail(state, errno);
    }
}

static void put_draft_item(struct handover *draft, const struct item_header *header, const char *name,
                           const void *value)
{
    size_t size = sizeof *header + header->name_bytes + header->value_bytes;
    bool fits = draft->status == 0 && size <= draft->draft_limit - draft->draft.length;
    char *at = fits ? buffer_extend(&draft->draft, size) : NULL;
    if (at == NULL) {
        handover_fail(draft, ENOMEM);
        return;
    }
    at = mempcpy(mempcpy(at, header, sizeof *header), name, header->name_bytes);
    if (value != NULL) {
        memcpy(at, value, header->value_bytes);
    }
}

static void put_item(struct handover *state, bool is_record, const char *name, const void *value, size_t length)
{
    struct item_header header = {is_record, (uint32_t)strlen(name) + 1, length};
    if (state->is_draft) {
        put_draft_item(state, &header, name, value);
        return;
    }
    assert(state->stream != NULL); /* the successor would never see what is saved after sealing */
    if (state->status == 0 && (fwrite(&header, sizeof header, 1, state->stream) != 1 ||
                               fwrite(name, header.name_bytes, 1, state->stream) != 1 ||
                               (length > 0 && fwrite(value, length, 1, state->stream) != 1))) {
        handover_fail(state, errno);
    }
}

void handover_begin(struct handover *state, const char *type)
{
    put_item(state, true, type, NULL, 0);
}

void handover_put_bytes(struct handover *state, const char *name, const void *bytes, size_t length)
{
    put_item(state, false, name, bytes, length);
}

void handover_put_number(struct handover *state, const char *name, uint64_t value)
{
    handover_put_bytes(state, name, &value, sizeof value);
}

void handover_put_text(struct handover *state, const char *name, const char *text)
{
    if (text != NULL) {
        handover_put_bytes(state, name, text, strlen(text) + 1);
    }
}

static int copy_fd(int fd)
{
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
#if defined(__SANITIZE_THREAD__)
    /*
     * ThreadSanitizer orders a write to a descriptor before later reads of it, and so a FUSE reply before the requests
     * that follow it. But it must see where the descriptor came from, and it follows dup3() and not fcntl().
     */
    if (copy >= 0) {
        (void)dup3(fd, copy, O_CLOEXEC);
    }
#endif
    return copy;
}

void handover_put_fd(struct handover *state, const char *name, int fd)
{
    if (fd >= 0 && add_fd(state, copy_fd(fd))) {
        handover_put_number(state, name, state->fd_count - 1);
    }
}

/* Reads the item at *offset and moves past it. False at the end, or if the item is malformed. */
static bool read_item(const struct handover *state, size_t *offset, struct item *item)
{
    struct item_header header;
    size_t left = state->size - *offset;
    if (left < sizeof header) {
        return false;
    }
    memcpy(&header, state->bytes + *offset, sizeof header);
    left -= sizeof header;
    const char *name = state->bytes + *offset + sizeof header;
    if (header.name_bytes == 0 || header.name_bytes > left || header.value_bytes > left - header.name_bytes ||
        name[header.name_bytes - 1] != '\0') {
        return false;
    }
    *item = (struct item){header.is_record != 0, name, name + header.name_bytes, header.value_bytes};
    *offset += sizeof header + header.name_bytes + header.value_bytes;
    return true;
}

static int index_records(struct handover *state)
{
    struct item item;
    size_t offset = 0;
    size_t count = 0;
    while (read_item(state, &offset, &item)) {
        count += item.is_record;
    }
    if (offset != state->size) {
        return EBADMSG;
    }
    state->records = calloc(count + 1, sizeof *state->records);
    if (state->records == NULL) {
        return ENOMEM;
    }
    for (offset = 0; read_item(state, &offset, &item) && state->record_count < count;) {
        if (item.is_record) {
            state->records[state->record_count++] = (struct handover_record){state, item.name, offset};
        }
    }
    return 0;
}

static int load(struct handover *state)
{
    struct stat file;
    if (fstat(state->fds[0], &file) != 0) {
        return errno;
    }
    if (file.st_size > 0) {
        void *bytes = mmap(NULL, (size_t)file.st_size, PROT_READ, MAP_PRIVATE, state->fds[0], 0);
        if (bytes == MAP_FAILED) {
            return errno;
        }
        state->bytes = bytes;
        state->size = (size_t)file.st_size;
    }
    return index_records(state);
}

int handover_seal(struct handover *state)
{
    if (fclose(state->stream) != 0) {
        handover_fail(state, errno);
    }
    state->stream = NULL;
    if (state->status == 0) {
        state->status = load(state);
    }
    return state->status;
}

static const struct handover_record *find_record(const struct handover *state, size_t from, const char *type)
{
    for (size_t i = from; i < state->record_count; i++) {
        if (strcmp(state->records[i].type, type) == 0) {
            return &state->records[i];
        }
    }
    return NULL;
}

const struct handover_record *handover_first(const struct handover *state, const char *type)
{
    return find_record(state, 0, type);
}

const struct handover_record *handover_next(const struct handover_record *record)
{
    return find_record(record->state, (size_t)(record - record->state->records) + 1, record->type);
}

const struct handover_record *handover_following(const struct handover_record *record, const char *type)
{
    const struct handover_record *next = record + 1;
    return next->type != NULL && strcmp(next->type, type) == 0 ? next : NULL;
}

const void *handover_bytes(const struct handover_record *record, const char *name, size_t *length)
{
    struct item item;
    size_t offset = record != NULL ? record->fields_offset : 0;
    while (record != NULL && read_item(record->state, &offset, &item) && !item.is_record) {
        if (strcmp(item.name, name) == 0) {
            *length = item.value_bytes;
            return item.value;
        }
    }
    *length = 0;
    return NULL;
}

uint64_t handover_number(const struct handover_record *record, const char *name)
{
    uint64_t value = 0;
    size_t length;
    const void *bytes = handover_bytes(record, name, &length);
    if (bytes != NULL && length == sizeof value) {
        memcpy(&value, bytes, sizeof value);
    }
    return value;
}

const char *handover_text(const struct handover_record *record, const char *name)
{
    size_t length;
    const char *text = handover_bytes(record, name, &length);
    return length > 0 && text[length - 1] == '\0' ? text : NULL;
}

int handover_fd(const struct handover_record *record, const char *name)
{
    uint64_t index = handover_number(record, name);
    return index > 0 && index < record->state->fd_count ? copy_fd(record->state->fds[index]) : -1;
}

/* Each descriptor travels with one byte, which says whether another one follows. */
union fd_message {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(sizeof(int))];
};

int handover_send(const struct handover *state, int socket_fd)
{
    assert(state->stream == NULL && state->status == 0); /* a successor must not start from half of the state */
    for (size_t i = 0; i < state->fd_count;) {
        unsigned char more = i + 1 < state->fd_count;
        union fd_message control = {.bytes = {0}};
        struct iovec part = {&more, 1};
        struct msghdr message = {
            .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
        control.header.cmsg_len = CMSG_LEN(sizeof(int));
        control.header.cmsg_level = SOL_SOCKET;
        control.header.cmsg_type = SCM_RIGHTS;
        memcpy(CMSG_DATA(&control.header), &state->fds[i], sizeof(int));
        if (sendmsg(socket_fd, &message, MSG_NOSIGNAL) == 1) {
            i++;
        } else if (errno != EINTR) {
            return errno;
        }
    }
    return 0;
}

static int receive_fds(struct handover *state, int socket_fd)
{
    unsigned char more = 1;
    while (more != 0 || state->fd_count == 0) {
        union fd_message control = {.bytes = {0}};
        struct iovec part = {&more, 1};
        struct msghdr message = {
            .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
        ssize_t got = recvmsg(socket_fd, &message, MSG_CMSG_CLOEXEC);
        if (got < 0 && errno == EINTR) {
            continue;
        }
        if (got <= 0) {
            return got == 0 ? EPIPE : errno;
        }
        if (message.msg_controllen < CMSG_LEN(sizeof(int)) || control.header.cmsg_type != SCM_RIGHTS) {
            return (message.msg_flags & MSG_CTRUNC) != 0 ? EMFILE : EBADMSG;
        }
        int fd;
        memcpy(&fd, CMSG_DATA(&control.header), sizeof fd);
        if (!add_fd(state, fd)) {
            return ENOMEM;
        }
    }
    return load(state);
}

int handover_receive(int socket_fd, struct handover **state)
{
    *state = calloc(1, sizeof **state);
    int status = *state != NULL ? receive_fds(*state, socket_fd) : ENOMEM;
    if (status != 0) {
        handover_free(*state);
        *state = NULL;
    }
    return status;
}
