#include "fs/transport/transport.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <fuse_lowlevel.h>
#include <linux/fuse.h>

#include "fs/process/device_hook.h"
#include "fs/process/mounter.h"
#include "fs/revive/ledger.h"
#include "fs/revive/notice_process.h"
#include "fs/revive/pending.h"
#include "fs/transport/expiry.h"
#include "fs/transport/fuse_uring_abi.h"
#include "fs/transport/uring_nudge.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/core/handover.h"

/* FUSE_DIRECT_IO_ALLOW_MMAP of Linux 6.6: bit 36 of the flags of INIT. */
#define SHARED_MAPPINGS_FLAG2 (1u << 4)

/* Between transport_begin_notice() and transport_end_notice(). libfuse passes nothing else on to its write. */
static _Thread_local bool notice_may_wait;

/* FUSE_REQUEST_TIMEOUT of Linux 6.15: bit 42. The seconds are 16 bits of the reply that older headers call unused. */
#define REQUEST_TIMEOUT_FLAG2 (1u << 10)
#define REQUEST_TIMEOUT_OFFSET 40

/* A notification takes longer only if the request that it waits for has arrived and waits itself. */
#define NOTICE_WAIT_MS 5000

#define SWITCH_FILE "/sys/module/fuse/parameters/enable_uring"

static void give_reason(struct transport *transport, const char *what, int status)
{
    if (status != 0) {
        snprintf(transport->reason, sizeof transport->reason, "%s: %s", what, strerror(status));
    } else {
        snprintf(transport->reason, sizeof transport->reason, "%s", what);
    }
}

static bool switched_on(struct transport *transport)
{
    char letter = 'N';
    FILE *file = fopen(SWITCH_FILE, "re");
    if (file == NULL) {
        give_reason(transport, "FUSE-over-io_uring needs Linux 6.14 or later", 0);
        return false;
    }
    if (fread(&letter, 1, 1, file) != 1 || letter != 'Y') {
        give_reason(transport, "switched off: " SWITCH_FILE " is N", 0);
        letter = 'N';
    }
    fclose(file);
    return letter == 'Y';
}

/* For read_device() and write_device(), which have the arguments of system calls. */
static struct transport *the_transport;

static loop_receive read_device;

void transport_init(struct transport *transport, const struct request_host *host, const struct fs_options *options)
{
    *transport = (struct transport){.host = *host, .options = options};
    loop_init(&transport->loop, &transport->host, read_device);
    the_transport = transport;
}

void transport_fini(struct transport *transport)
{
    device_hook_set(-1, NULL);
    loop_fini(&transport->loop);
}

int transport_prepare(struct transport *transport)
{
    enum transport_choice choice = transport->options->transport;
    if (choice == TRANSPORT_PLAIN) {
        give_reason(transport, "-o transport=plain", 0);
        return 0;
    }
    if (transport->options->revive) {
        give_reason(transport, "-o revive", 0);
        return 0;
    }
    int status = EOPNOTSUPP;
    if (switched_on(transport)) {
        status = uring_group_start(&transport->group, &transport->host);
        if (status != 0) {
            give_reason(transport, "io_uring", status);
        }
        transport->prepared = status == 0;
    }
    return choice == TRANSPORT_URING ? status : 0;
}

/* libfuse 3.18 would accept the offer of io_uring for a transport of its own, so it never sees the offer. */
static void note_init(struct transport *transport, struct fuse_in_header *in, size_t size)
{
    struct fuse_init_in *init = (struct fuse_init_in *)(in + 1);
    if (size >= sizeof *in + sizeof *init && (init->flags & FUSE_INIT_EXT) != 0) {
        transport->offered_flags2 = init->flags2;
        init->flags2 &= ~FUSE_URING_INIT_FLAG2;
    }
    if (!transport->resumed) {
        const struct kernel_settings settings = kernel_settings_read();
        transport->limits = kernel_limits_choose(&settings, (transport->offered_flags2 & REQUEST_TIMEOUT_FLAG2) != 0);
    }
    transport->init_unique = in->unique;
    transport->init_bytes = size < sizeof transport->init ? size : sizeof transport->init;
    memcpy(transport->init, in, transport->init_bytes);
}

static ssize_t read_saved(struct transport *transport, void *buffer, size_t size)
{
    size_t length;
    const void *bytes = handover_bytes(transport->replayed, "bytes", &length);
    transport->replayed = handover_next(transport->replayed);
    if (length < sizeof(struct fuse_in_header) || length > size) {
        errno = EBADMSG;
        return -1;
    }
    memcpy(buffer, bytes, length);
    return (ssize_t)length;
}

static ssize_t read_device(int fd, void *buffer, size_t size)
{
    struct transport *transport = the_transport;
    struct fuse_in_header *in = buffer;
    ssize_t got = transport->replayed != NULL ? read_saved(transport, buffer, size) : read(fd, buffer, size);
    if (got >= (ssize_t)sizeof *in && in->opcode == FUSE_INIT) {
        note_init(transport, in, (size_t)got);
    } else if (got >= (ssize_t)(sizeof *in + sizeof(struct fuse_interrupt_in)) && in->opcode == FUSE_INTERRUPT) {
        uint64_t unique = ((const struct fuse_interrupt_in *)(in + 1))->unique;
        parked_interrupt(&transport->loop.parked, unique);
        requester_note_interrupt(unique);
    }
    return got;
}

/* Sets the flags that some versions of libfuse do not know, or choose differently. */
static void amend_init(const struct transport *transport, struct fuse_init_out *init)
{
    /*
     * Without this flag the kernel makes one lookup at a time in a directory, and no signal reaches the callers that
     * queue behind a stuck one. Every kernel since 4.7 offers it.
     */
    init->flags &= ~(uint32_t)FUSE_PARALLEL_DIROPS;
    init->flags |= transport->host.lookups_wait ? FUSE_PARALLEL_DIROPS : 0;
    uint32_t wanted = SHARED_MAPPINGS_FLAG2 | (transport->prepared ? FUSE_URING_INIT_FLAG2 : 0);
    const uint16_t timeout_s = (uint16_t)transport->limits.timeout_s;
    wanted |= timeout_s != 0 ? REQUEST_TIMEOUT_FLAG2 : 0;
    memcpy((char *)init + REQUEST_TIMEOUT_OFFSET, &timeout_s, sizeof timeout_s);
    init->max_pages = (uint16_t)transport->limits.page_count;
    init->flags2 |= transport->offered_flags2 & wanted;
    init->flags |= init->flags2 != 0 ? FUSE_INIT_EXT : 0;
}

static size_t payload_bytes_of(const struct fuse_init_out *init)
{
    size_t bytes = init->max_write > FUSE_MIN_READ_BUFFER ? init->max_write : FUSE_MIN_READ_BUFFER;
    size_t page_bytes = init->max_pages * (size_t)sysconf(_SC_PAGESIZE);
    return bytes > page_bytes ? bytes : page_bytes;
}

static ssize_t answer_init(struct transport *transport, int fd, const struct iovec *parts, int part_count)
{
    const struct fuse_out_header *out = parts[0].iov_base;
    struct fuse_init_out init;
    transport->init_unique = 0;
    transport->initialised = out->error == 0;
    if (transport->resumed) {
        return (ssize_t)out->len; /* the kernel has the first daemon's answer */
    }
    if (part_count != 2 || parts[1].iov_len != sizeof init) {
        return device_writev(fd, parts, part_count); /* an error, or a kernel before 3.15 */
    }
    memcpy(&init, parts[1].iov_base, sizeof init);
    amend_init(transport, &init);
    const struct iovec amended[] = {parts[0], {.iov_base = &init, .iov_len = sizeof init}};
    ssize_t written = device_writev(fd, amended, 2);
    transport->payload_bytes = payload_bytes_of(&init);
    transport->accepted = written >= 0 && (init.flags2 & FUSE_URING_INIT_FLAG2) != 0;
    return written;
}

static ssize_t write_device(int fd, const struct iovec *parts, int part_count)
{
    struct transport *transport = the_transport;
    struct fuse_out_header *out = parts[0].iov_base;
    if (out->unique == 0) { /* a notification */
        bool needs_child = notice_may_wait && (ledger_is_on() || transport->has_lock_holders);
        return (needs_child ? notice_process_write : device_writev)(fd, parts, part_count);
    }
    struct request *request = request_current();
    if (request != NULL && request->opcode == FUSE_WRITE && request->requester.unique == out->unique &&
        transport->before_write_answer != NULL) {
        transport->before_write_answer(request);
    }
    struct ring_entry *entry = transport->active ? uring_find_entry(&transport->group, out->unique) : NULL;
    if (entry != NULL) {
        return ring_entry_answer(entry, parts, part_count);
    }
    if (out->unique == transport->init_unique) {
        return answer_init(transport, fd, parts, part_count);
    }
    if (parked_intercept(&transport->loop.parked, out->unique, &out->error)) {
        return (ssize_t)out->len;
    }
    return ledger_is_on() ? pending_answer(fd, parts, part_count) : device_writev(fd, parts, part_count);
}

void transport_attach(struct transport *transport)
{
    device_hook_set(fuse_session_fd(transport->host.session), write_device);
}

static void drop_group(struct transport *transport)
{
    transport->prepared = false;
    uring_group_stop(&transport->group);
}

static int start_rings(struct transport *transport)
{
    if (!transport->prepared) {
        return 0;
    }
    bool wanted = transport->options->transport == TRANSPORT_URING;
    if (!transport->accepted) {
        give_reason(transport, "the kernel did not offer FUSE-over-io_uring", 0);
        drop_group(transport);
        return wanted ? EOPNOTSUPP : 0;
    }
    int device_fd = fuse_session_fd(transport->host.session);
    /* Before the first request may come: it is answered through here. */
    transport->active = true;
    int status =
        uring_group_serve(&transport->group, transport->options->mountpoint, device_fd, transport->payload_bytes);
    if (status == 0) {
        return 0;
    }
    transport->active = false;
    give_reason(transport, "an entry could not be registered", status);
    /* A thread that is late may still register the entry that the kernel waits for: then there is no way back. */
    bool gave_up = status != ETIMEDOUT && uring_make_kernel_give_up(device_fd);
    drop_group(transport);
    if (!gave_up) {
        report("FUSE-over-io_uring: %s; mount with -o transport=plain", transport->reason);
        return status;
    }
    return wanted ? status : 0;
}

/* INIT is the kernel's first request, and libfuse answers it at once. */
static int handle_init(struct transport *transport)
{
    int status = loop_step(&transport->loop);
    if (status != 0 || transport->initialised) {
        return status;
    }
    if (transport->init_unique == 0) {
        return EPROTO;
    }
    report("libfuse %s did not reply through the writev() of walrusfs; use a libfuse that links the C library "
           "dynamically",
           fuse_pkgversion());
    return ENOTSUP;
}

int transport_start(struct transport *transport)
{
    int status = handle_init(transport);
    if (status == 0) {
        kernel_limits_report(&transport->limits);
        requester_limit_waits(kernel_limits_wait_ms(&transport->limits));
        status = start_rings(transport);
    }
    /* With io_uring, nobody waits for what comes from the device. */
    transport->loop.polls = !transport->options->no_busy_poll && !transport->active;
    return status;
}

static void list_parked(void *context, uint64_t until_ms, struct buffer *uniques)
{
    struct transport *transport = context;
    parked_list(&transport->loop.parked, until_ms, uniques);
    if (transport->active) {
        uring_list_parked(&transport->group, until_ms, uniques);
    }
}

int transport_run(struct transport *transport)
{
    struct expiry expiry = {.session = transport->host.session,
                            .wait_ms = kernel_limits_wait_ms(&transport->limits),
                            .list_parked = list_parked,
                            .context = transport};
    int status = expiry_start(&expiry);
    if (status != 0) {
        return status;
    }
    status = loop_run(&transport->loop);
    expiry_stop(&expiry);
    int failure = atomic_load(&transport->group.failure);
    return failure != 0 ? failure : status;
}

bool transport_begin_notice(struct transport *transport)
{
    transport->notice_count++;
    if (transport->is_ending) {
        transport->notice_count--;
        return false;
    }
    notice_may_wait = true;
    return true;
}

void transport_note_lock_holder(struct transport *transport)
{
    if (!transport->has_lock_holders)
        transport->has_lock_holders = true;
}

void transport_end_notice(struct transport *transport)
{
    notice_may_wait = false;
    transport->notice_count--;
}

void transport_interrupt(struct transport *transport)
{
    const uint64_t end_ms = monotonic_ms() + NOTICE_WAIT_MS;
    transport->is_ending = true;
    while (transport->notice_count > 0 && monotonic_ms() < end_ms) {
        sleep_ms(1);
    }
    loop_interrupt(&transport->loop);
}

void transport_save(struct transport *transport, struct handover *state)
{
    handover_begin(state, "transport");
    handover_put_fd(state, "device", fuse_session_fd(transport->host.session));
    handover_put_bytes(state, "bytes", transport->init, transport->init_bytes);
    handover_put_text(state, "reason", transport->reason);
    handover_put_number(state, "request_pages", transport->limits.page_count);
    handover_put_number(state, "request_timeout_s", transport->limits.timeout_s);
    handover_put_number(state, "has_lock_holders", transport->has_lock_holders);
    parked_save(&transport->loop.parked, state);
}

/* The settings may have changed since the mount was made. */
static struct kernel_limits restore_limits(const struct handover_record *saved)
{
    const struct kernel_settings settings = kernel_settings_read();
    const struct kernel_limits limits = {settings.page_bytes, handover_number(saved, "request_pages"),
                                         handover_number(saved, "request_timeout_s")};
    return limits.page_count != 0 ? limits : kernel_limits_guess(&settings);
}

int transport_resume(struct transport *transport, const struct handover *state)
{
    const struct handover_record *saved = handover_first(state, "transport");
    const char *reason = handover_text(saved, "reason");
    int device_fd = handover_fd(saved, "device");
    if (device_fd < 0) {
        return EBADF;
    }
    (void)fcntl(device_fd, F_SETFL, fcntl(device_fd, F_GETFL) & ~O_NONBLOCK);
    give_reason(transport, reason != NULL ? reason : "", 0);
    transport->limits = restore_limits(saved);
    transport->has_lock_holders = handover_number(saved, "has_lock_holders") != 0;
    transport->resumed = true;
    transport->replayed = saved;
    int status = mounter_adopt(transport->host.session, device_fd);
    if (status != 0) {
        close(device_fd);
        return status;
    }
    transport_attach(transport);
    return 0;
}

int transport_replay(struct transport *transport, const struct handover *state)
{
    int status = 0;
    transport->replayed = handover_first(state, "request");
    while (status == 0 && transport->replayed != NULL) {
        transport->loop.replays = true;
        transport->loop.replayed_parked_ms = handover_number(transport->replayed, "since_ms");
        status = loop_step(&transport->loop);
    }
    transport->loop.replays = false;
    return status;
}

bool transport_asks_itself(const struct transport *transport, pid_t thread_id)
{
    return transport->active && uring_nudge_is(transport->group.nudge, thread_id);
}

void transport_drain(struct transport *transport)
{
    if (transport->prepared) {
        uring_group_drain(&transport->group);
    }
}

void transport_stop(struct transport *transport)
{
    if (transport->prepared) {
        drop_group(transport);
    }
}

void transport_describe(const struct transport *transport, char *text, size_t size)
{
    if (transport->active) {
        snprintf(text, size, "io_uring, %u queues", transport->group.queue_count);
    } else {
        snprintf(text, size, "/dev/fuse (%s)", transport->reason);
    }
}
