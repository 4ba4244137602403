/*
 * The clients of servers: walrus's TCP port, Redis streams and NATS JetStream. `place` is a port on loopback or the
 * path of a Unix socket. The driver creates the streams before, and counts their entries afterwards.
 */
#include <endian.h>
#include <err.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sysexits.h>
#include <unistd.h>

#include "tools/bench/loops/loop.h"

constexpr size_t BUFFER_BYTES = 256 << 10;
constexpr size_t LINE_BYTES = 4096;

struct connection {
    FILE *in;
    FILE *out;
    bool owes_reply; /* an acknowledgement is queued, and goes out with the next request */
    char line[LINE_BYTES];
    char body[LINE_BYTES];
    char buffers[2][BUFFER_BYTES];
};

/* ---- a connection ---- */

static int connect_to(const char *place)
{
    const uint16_t port = (uint16_t)strtoul(place, nullptr, 10);
    const struct sockaddr_in loopback = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr_un local = {.sun_family = AF_UNIX};
    const int fd = socket(port != 0 ? AF_INET : AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0)
        err(EX_OSERR, "cannot create a socket");
    (void)snprintf(local.sun_path, sizeof(local.sun_path), "%s", place);
    if (port != 0 ? connect(fd, (const struct sockaddr *)&loopback, sizeof(loopback)) != 0
                  : connect(fd, (const struct sockaddr *)&local, sizeof(local)) != 0)
        err(EX_IOERR, "cannot connect to %s", place);
    if (port != 0)
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return fd;
}

static FILE *stream_of(int fd, const char *mode, char *buffer)
{
    FILE *stream = fd >= 0 ? fdopen(fd, mode) : nullptr;

    if (stream == nullptr || setvbuf(stream, buffer, _IOFBF, BUFFER_BYTES) != 0)
        err(EX_OSERR, "cannot buffer a socket");
    (void)__fsetlocking(stream, FSETLOCKING_BYCALLER);
    return stream;
}

static void enter(struct thread *thread)
{
    struct connection *to = allocate(sizeof(*to));
    const int fd = connect_to(thread->plan->place);

    to->in = stream_of(fd, "r", to->buffers[0]);
    to->out = stream_of(dup(fd), "w", to->buffers[1]);
    thread->state = to;
}

static void leave(struct thread *thread)
{
    struct connection *to = thread->state;

    (void)fclose(to->in);
    (void)fclose(to->out);
    free(to);
}

/* send_queued() reports what these two could not write. */
[[gnu::format(printf, 2, 3)]] static void queue_text(struct connection *to, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vfprintf(to->out, format, arguments);
    va_end(arguments);
}

static void queue_body(struct connection *to, const void *data, size_t bytes, const char *ending)
{
    (void)fwrite(data, 1, bytes, to->out);
    (void)fputs(ending, to->out);
}

static void send_queued(struct connection *to)
{
    if (fflush(to->out) != 0 || ferror(to->out) != 0)
        err(EX_IOERR, "cannot send");
}

static const char *take_line(struct connection *to)
{
    if (fgets(to->line, sizeof(to->line), to->in) == nullptr)
        errx(EX_IOERR, "the server has closed the connection");
    return to->line;
}

/* The next line must begin with `start`. Returns the rest of it. */
static const char *expect(struct connection *to, const char *start)
{
    if (strncmp(take_line(to), start, strlen(start)) != 0)
        errx(EX_DATAERR, "the server sent %s instead of %s", to->line, start);
    return to->line + strlen(start);
}

static const char *take_body(struct connection *to, size_t bytes)
{
    if (bytes >= sizeof(to->body) || fread(to->body, 1, bytes, to->in) != bytes)
        errx(EX_IOERR, "cannot read a reply of %zu bytes", bytes);
    to->body[bytes] = '\0';
    return to->body;
}

/* Sends a batch of requests, and then takes their replies. */
static uint64_t exchange(struct thread *thread, void (*request)(struct thread *thread, size_t bytes),
                         void (*take_reply)(struct connection *to))
{
    for (uint64_t i = 0; i < thread->plan->batch; i++)
        request(thread, plan_next_bytes(thread->plan, &thread->seed));
    send_queued(thread->state);
    for (uint64_t i = 0; i < thread->plan->batch; i++)
        take_reply(thread->state);
    return thread->plan->batch;
}

/* ---- walrus ---- */

static void queue_put(struct thread *thread, size_t bytes)
{
    static constexpr char words[] = "PUT t0 ";
    const uint32_t frame = htole32((uint32_t)(strlen(words) + bytes));

    queue_body(thread->state, &frame, sizeof(frame), words);
    queue_body(thread->state, payload, bytes, "");
}

static void take_ok(struct connection *to)
{
    uint32_t frame;

    memcpy(&frame, take_body(to, sizeof(frame)), sizeof(frame));
    if (strcmp(take_body(to, le32toh(frame)), "OK") != 0)
        errx(EX_DATAERR, "a PUT failed: %s", to->body);
}

static uint64_t put(struct thread *thread)
{
    return exchange(thread, queue_put, take_ok);
}

/* ---- Redis. Commands are arrays, as client libraries send them, because a line of words takes longer to parse. ----
 */

static void queue_xadd_to(struct connection *to, const char *stream, const char *data, size_t bytes)
{
    queue_text(to, "*5\r\n$4\r\nXADD\r\n$%zu\r\n%s\r\n$1\r\n*\r\n$1\r\np\r\n$%zu\r\n", strlen(stream), stream, bytes);
    queue_body(to, data, bytes, "\r\n");
}

static void queue_xadd(struct thread *thread, size_t bytes)
{
    char stream[16];

    (void)snprintf(stream, sizeof(stream), "t%u", thread->topic);
    queue_xadd_to(thread->state, stream, payload, bytes);
}

static const char *take_string(struct connection *to)
{
    return take_body(to, strtoul(expect(to, "$"), nullptr, 10) + strlen("\r\n"));
}

static void take_id(struct connection *to)
{
    (void)take_string(to);
}

static uint64_t xadd(struct thread *thread)
{
    return exchange(thread, queue_xadd, take_id);
}

static void add_job(struct thread *thread)
{
    (void)xadd(thread);
}

static void expect_count(struct connection *to, const char *start, uint64_t count)
{
    if (strtoull(expect(to, start), nullptr, 10) != count)
        errx(EX_DATAERR, "Redis sent %s instead of %s%" PRIu64, to->line, start, count);
}

/* Sends what is queued, and takes the replies to the last jobs' XACK or transaction. */
static void settle_with_redis(struct thread *thread)
{
    const struct plan *plan = thread->plan;
    struct connection *to = thread->state;

    send_queued(to);
    if (!to->owes_reply)
        return;
    if (plan->has_results) {
        (void)expect(to, "+OK");
        (void)expect(to, "+QUEUED");
        (void)expect(to, "+QUEUED");
        (void)expect(to, "*2");
    }
    expect_count(to, ":", plan->batch);
    if (plan->has_results)
        take_id(to);
}

/* A worker sends each XACK together with its next XREADGROUP, so that a job costs one round trip and one sync. */
static uint64_t take_from_redis(struct thread *thread)
{
    const struct plan *plan = thread->plan;
    struct connection *to = thread->state;
    char count[24];
    const int count_length = snprintf(count, sizeof(count), "%" PRIu64, plan->batch);

    queue_text(to,
               "*%u\r\n$10\r\nXREADGROUP\r\n$5\r\nGROUP\r\n$1\r\ng\r\n$5\r\nw%04u\r\n%s"
               "$5\r\nCOUNT\r\n$%d\r\n%s\r\n$7\r\nSTREAMS\r\n$2\r\nt0\r\n$1\r\n>\r\n",
               plan->is_live ? 11U : 9U, thread->index, plan->is_live ? "$5\r\nBLOCK\r\n$1\r\n0\r\n" : "", count_length,
               count);
    settle_with_redis(thread);
    (void)expect(to, "*1");
    (void)expect(to, "*2");
    (void)take_string(to); /* the stream's name */
    expect_count(to, "*", plan->batch);
    queue_text(to, "%s*%" PRIu64 "\r\n$4\r\nXACK\r\n$2\r\nt0\r\n$1\r\ng\r\n",
               plan->has_results ? "*1\r\n$5\r\nMULTI\r\n" : "", 3 + plan->batch);
    for (uint64_t i = 0; i < plan->batch; i++) {
        (void)expect(to, "*2");
        const char *id = take_string(to);
        queue_body(to, to->line, strlen(to->line), id);
        (void)expect(to, "*2");
        (void)take_string(to); /* the field's name */
        (void)take_string(to);
    }
    if (plan->has_results) {
        queue_xadd_to(to, "results", to->body, strlen(to->body) - strlen("\r\n"));
        queue_text(to, "*1\r\n$4\r\nEXEC\r\n");
    }
    to->owes_reply = true;
    return plan->batch;
}

/* ---- NATS ---- */

static void enter_nats(struct thread *thread)
{
    enter(thread);
    (void)expect(thread->state, "INFO ");
    queue_text(thread->state, "CONNECT {\"verbose\":false}\r\nSUB _INBOX.%u 1\r\n", thread->index);
    send_queued(thread->state);
}

/* Returns the body of the next message, and leaves its head in `line`. */
static const char *take_message(struct connection *to)
{
    while (strncmp(take_line(to), "PING", strlen("PING")) == 0) {
        queue_text(to, "PONG\r\n");
        send_queued(to);
    }
    if (strncmp(to->line, "MSG ", strlen("MSG ")) != 0)
        errx(EX_DATAERR, "NATS sent %s", to->line);
    return take_body(to, strtoul(strrchr(to->line, ' '), nullptr, 10) + strlen("\r\n"));
}

static void queue_publish(struct thread *thread, size_t bytes)
{
    queue_text(thread->state, "PUB t%u _INBOX.%u %zu\r\n", thread->topic, thread->index, bytes);
    queue_body(thread->state, payload, bytes, "\r\n");
}

static void take_stored(struct connection *to)
{
    if (strstr(take_message(to), "\"error\"") != nullptr)
        errx(EX_DATAERR, "NATS did not store a message: %s", to->body);
}

static uint64_t publish(struct thread *thread)
{
    return exchange(thread, queue_publish, take_stored);
}

/* A worker sends each acknowledgement with its next pull. The confirmation may come before or after the next job. */
static uint64_t take_from_nats(struct thread *thread)
{
    struct connection *to = thread->state;
    char subject[256] = "";

    queue_text(to, "PUB $JS.API.CONSUMER.MSG.NEXT.t0.g _INBOX.%u 1\r\n1\r\n", thread->index);
    send_queued(to);
    for (unsigned messages = to->owes_reply ? 2 : 1; messages > 0; messages--) {
        (void)take_message(to);
        const char *found = strstr(to->line, "$JS.ACK.");
        if (found != nullptr)
            (void)snprintf(subject, sizeof(subject), "%.*s", (int)strcspn(found, " "), found);
    }
    if (subject[0] == '\0')
        errx(EX_DATAERR, "NATS delivered no job");
    queue_text(to, "PUB %s _INBOX.%u 4\r\n+ACK\r\n", subject, thread->index);
    to->owes_reply = true;
    return 1;
}

static void settle_with_nats(struct thread *thread)
{
    send_queued(thread->state);
    (void)take_message(thread->state);
}

const struct loop walrus_put = {.name = "walrus-put", .enter = enter, .step = put, .leave = leave};
const struct loop redis_append = {.name = "redis-append", .enter = enter, .step = xadd, .leave = leave};
const struct loop redis_jobs = {.name = "redis-jobs",
                                .enter = enter,
                                .step = take_from_redis,
                                .add = add_job,
                                .last_step = settle_with_redis,
                                .leave = leave};
const struct loop nats_append = {.name = "nats-append", .enter = enter_nats, .step = publish, .leave = leave};
const struct loop nats_jobs = {
    .name = "nats-jobs", .enter = enter_nats, .step = take_from_nats, .last_step = settle_with_nats, .leave = leave};
