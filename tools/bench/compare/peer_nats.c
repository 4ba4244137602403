/*
 * NATS JetStream: a server of ours on a port of the loopback interface that it chooses, with a stream in files for each
 * topic; its text protocol from each thread. It acknowledges without a sync, whatever is asked for.
 */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/bench/compare/jobs.h"
#include "tools/bench/compare/peers.h"
#include "tools/bench/compare/wire.h"

#define SUBJECT_BYTES 256
#define FILL_JOBS 1000U /* in flight */

/* ---- its protocol ------------------------------------------------------------------------------------------------ */

/*
 * The payload of the next message, as text; NULL and the reason in `answer`. A job's line also has the subject that
 * acknowledges the job. That goes to `ack_subject` (SUBJECT_BYTES), which may be NULL.
 */
static const char *take_message(struct wire *wire, char answer[PEER_ANSWER_BYTES], char *ack_subject)
{
    for (;;) {
        char *line = wire_line(wire);
        const char *last;
        uint64_t length;

        if (line == NULL) {
            snprintf(answer, PEER_ANSWER_BYTES, "%s", strerror(errno));
            return NULL;
        }
        if (strcmp(line, "PING") == 0) {
            if (!wire_queuef(wire, "PONG\r\n") || !wire_send(wire)) {
                snprintf(answer, PEER_ANSWER_BYTES, "%s", strerror(errno));
                return NULL;
            }
            continue;
        }
        if (strncmp(line, "INFO ", 5) == 0 || strcmp(line, "+OK") == 0 || strcmp(line, "PONG") == 0)
            continue;
        last = strrchr(line, ' ');
        if (strncmp(line, "MSG ", 4) != 0 || !cli_parse_u64(last + 1, &length)) {
            snprintf(answer, PEER_ANSWER_BYTES, "%s", line); /* -ERR and the reason */
            return NULL;
        }
        const char *subject = ack_subject != NULL ? strstr(line, "$JS.ACK.") : NULL;
        if (subject != NULL)
            (void)snprintf(ack_subject, SUBJECT_BYTES, "%.*s", (int)(last - subject), subject);
        if (!wire_take_answer(wire, (size_t)length, answer, PEER_ANSWER_BYTES)) {
            snprintf(answer, PEER_ANSWER_BYTES, "%s", strerror(errno));
            return NULL;
        }
        return answer;
    }
}

/* Asks the server's JetStream interface; the answer is JSON. NULL: the reason is in `answer`. */
json_t *peer_nats_ask(struct wire *wire, unsigned reply_to, const char *subject, const char *body,
                      char answer[PEER_ANSWER_BYTES])
{
    json_t *object = NULL;

    if (!wire_queuef(wire, "PUB $JS.API.%s _INBOX.%u %zu\r\n%s\r\n", subject, reply_to, strlen(body), body) ||
        !wire_send(wire))
        snprintf(answer, PEER_ANSWER_BYTES, "%s", strerror(errno));
    else if (take_message(wire, answer, NULL) != NULL)
        object = json_loads(answer, 0, NULL);
    if (object != NULL && json_object_get(object, "error") != NULL) {
        json_decref(object);
        object = NULL;
    }
    return object;
}

/* ---- its life ---------------------------------------------------------------------------------------------------- */

/* The server writes where it listens into NAME.ports: {"nats":["nats://127.0.0.1:4711"]}. 0: not yet. */
static uint16_t read_port(const char *dir)
{
    DIR *files = opendir(dir);
    struct dirent *file;
    uint16_t port = 0;

    while (files != NULL && port == 0 && (file = readdir(files)) != NULL) {
        const char *ending = strrchr(file->d_name, '.');
        char path[BENCH_PATH_BYTES + 300];
        json_t *ports;
        const char *address;

        if (ending == NULL || strcmp(ending, ".ports") != 0)
            continue;
        snprintf(path, sizeof(path), "%s/%s", dir, file->d_name);
        ports = json_load_file(path, 0, NULL);
        address = json_string_value(json_array_get(json_object_get(ports, "nats"), 0));
        if (address != NULL && strrchr(address, ':') != NULL)
            port = (uint16_t)strtoul(strrchr(address, ':') + 1, NULL, 10);
        json_decref(ports);
    }
    if (files != NULL)
        closedir(files);
    return port;
}

static uint16_t wait_for_port(const char *dir)
{
    for (unsigned waited = 0; waited < WIRE_START_MS; waited++) {
        uint16_t port = read_port(dir);

        if (port != 0 || peer_server_has_ended() || cli_stop_signal() != 0)
            return port;
        usleep(1000);
    }
    return 0;
}

struct wire *peer_nats_connect(uint16_t port, unsigned inbox)
{
    struct wire *wire = wire_connect_loopback(port);

    if (wire != NULL &&
        wire_queuef(wire, "CONNECT {\"verbose\":false,\"pedantic\":false}\r\nSUB _INBOX.%u 1\r\n", inbox) &&
        wire_send(wire))
        return wire;
    wire_close(wire);
    return NULL;
}

static int greet(struct bench *bench, struct bench_load *load, uint16_t port)
{
    load->wire = peer_nats_connect(port, load->index);
    if (load->wire == NULL)
        return cli_error(bench->cli, CLI_UNAVAILABLE, "cannot talk to nats-server on port %u: %s", port,
                         strerror(errno));
    return CLI_OK;
}

static int make_stream(struct bench *bench, unsigned topic)
{
    char subject[64];
    char body[256];
    char answer[PEER_ANSWER_BYTES];
    json_t *made;

    snprintf(subject, sizeof(subject), "STREAM.CREATE.topic-%u", topic);
    snprintf(body, sizeof(body),
             "{\"name\":\"topic-%u\",\"subjects\":[\"topic-%u\"],\"storage\":\"file\",\"retention\":\"limits\"}", topic,
             topic);
    made = peer_nats_ask(bench->loads[0].wire, 0, subject, body, answer);
    if (made == NULL)
        return cli_error(bench->cli, CLI_UNAVAILABLE, "nats-server did not create a stream: %s", answer);
    json_decref(made);
    return CLI_OK;
}

static int prepare(struct bench *bench)
{
    char dir[PEER_PATH_BYTES];
    char program[BENCH_PATH_BYTES];
    char store[BENCH_PATH_BYTES + 32];
    char *argv[] = {program, "-a", "127.0.0.1", "-p", "-1", "-js", "-sd", store, "--ports_file_dir", dir, NULL};

    peer_directory(bench, PEER_NATS, dir);
    snprintf(store, sizeof(store), "%s/store", dir);
    int status = peer_server_start(bench, PEER_NATS, dir, argv);
    uint16_t port = status == CLI_OK ? wait_for_port(dir) : 0;
    if (status == CLI_OK && port == 0)
        status = cli_error(bench->cli, CLI_UNAVAILABLE, "%s did not start", program);
    for (unsigned i = 0; status == CLI_OK && i < bench->threads; i++)
        status = greet(bench, &bench->loads[i], port);
    for (unsigned i = 0; status == CLI_OK && i < bench->topic_count; i++)
        status = make_stream(bench, i);
    return status == CLI_OK ? CLI_OK : peer_server_end(bench, PEER_NATS, status);
}

static int finish(struct bench *bench)
{
    uint64_t held = 0;
    int status = CLI_OK;

    for (unsigned i = 0; status == CLI_OK && i < bench->topic_count; i++) {
        char subject[64];
        char answer[PEER_ANSWER_BYTES];
        json_t *info;

        snprintf(subject, sizeof(subject), "STREAM.INFO.topic-%u", i);
        info = peer_nats_ask(bench->loads[0].wire, 0, subject, "", answer);
        if (info == NULL)
            status = cli_error(bench->cli, CLI_IO, "nats-server did not report the length of topic-%u: %s", i, answer);
        held += (uint64_t)json_integer_value(json_object_get(json_object_get(info, "state"), "messages"));
        json_decref(info);
    }
    return peer_server_end(bench, PEER_NATS, status == CLI_OK ? peer_check_count(bench, "NATS", held) : status);
}

/* ---- the work ---------------------------------------------------------------------------------------------------- */

static bool put_message(struct bench_load *load, const void *payload, size_t length)
{
    struct wire *wire = load->wire;

    return wire_queuef(wire, "PUB topic-%u _INBOX.%u %zu\r\n", peer_topic(load), load->index, length) &&
           wire_queue(wire, payload, length) && wire_queue(wire, "\r\n", 2);
}

static bool put_publish(struct bench_load *load, size_t length)
{
    return put_message(load, load->payload, length);
}

/* That it was stored: {"stream":"topic-0","seq":1}. */
static const char *take_acknowledgement(struct bench_load *load, char *answer)
{
    bool stored = take_message(load->wire, answer, NULL) != NULL && strstr(answer, "\"seq\":") != NULL &&
                  strstr(answer, "\"error\":") == NULL;

    return stored ? NULL : answer;
}

static const struct peer_protocol nats = {.name = "NATS", .put = put_publish, .take = take_acknowledgement};

static int publish_each(struct bench_load *load)
{
    return peer_exchange(load, 1, &nats);
}

static int publish_window(struct bench_load *load)
{
    return peer_exchange(load, load->bench->options->batch_entries, &nats);
}

struct bench_side peer_nats_side(const struct bench *bench, bool many)
{
    (void)bench;
    return (struct bench_side){.name = many ? "NATS JetStream, a window" : "NATS JetStream",
                               .prepare = prepare,
                               .work = many ? publish_window : publish_each,
                               .finish = finish};
}

/* ---- jobs -------------------------------------------------------------------------------------------------------- */

/* NULL, or what is wrong, which may be in `answer`. */
static const char *fill_stream(struct bench_load *load, uint64_t count, char answer[PEER_ANSWER_BYTES])
{
    const struct bench_options *options = load->bench->options;
    size_t place = 0;

    for (uint64_t done = 0; done < count; done += FILL_JOBS) {
        uint64_t window = count - done < FILL_JOBS ? count - done : FILL_JOBS;
        bool is_queued = true;

        for (uint64_t i = 0; is_queued && i < window; i++) {
            struct walrus_slice line = bench_next_line(options->jobs, options->jobs_bytes, &place);

            is_queued = put_message(load, line.data, line.length - 1);
        }
        if (!is_queued || !wire_send(load->wire))
            return strerror(errno);
        for (uint64_t i = 0; i < window; i++) {
            if (take_acknowledgement(load, answer) != NULL)
                return answer;
        }
    }
    json_t *consumer = peer_nats_ask(
        load->wire, load->index, "CONSUMER.DURABLE.CREATE.topic-0.workers",
        "{\"stream_name\":\"topic-0\",\"config\":{\"durable_name\":\"workers\",\"ack_policy\":\"explicit\"}}", answer);
    const char *wrong = consumer == NULL ? answer : NULL;
    json_decref(consumer);
    return wrong;
}

static int prepare_jobs(struct bench *bench)
{
    char answer[PEER_ANSWER_BYTES];
    int status = prepare(bench);
    const char *wrong = status == CLI_OK ? fill_stream(&bench->loads[0], jobs_queued(bench), answer) : NULL;

    if (wrong != NULL) {
        status = cli_error(bench->cli, CLI_IO, "cannot fill the stream of NATS: %s", wrong);
        (void)peer_server_end(bench, PEER_NATS, status);
    }
    return status;
}

/*
 * A worker sends each acknowledgement together with its next pull, so that a job costs one round trip. The server
 * confirms the acknowledgement with an empty message, which may come before or after the job.
 */
static int take_and_acknowledge(struct bench_load *load, uint64_t *bytes)
{
    struct wire *wire = load->wire;
    unsigned messages = wire->put.length > 0 ? 2 : 1;
    char ack_subject[SUBJECT_BYTES] = "";
    char answer[PEER_ANSWER_BYTES];

    if (!wire_queuef(wire, "PUB $JS.API.CONSUMER.MSG.NEXT.topic-0.workers _INBOX.%u 1\r\n1\r\n", load->index) ||
        !wire_send(wire))
        return bench_system_error(load, "cannot take a job from NATS");
    for (unsigned i = 0; i < messages; i++) {
        if (take_message(wire, answer, ack_subject) == NULL)
            return peer_error(load, "NATS", answer);
        *bytes += strlen(answer);
    }
    if (ack_subject[0] == '\0')
        return peer_error(load, "NATS", "it delivered no job");
    *bytes += 1; /* the newline, as on the other sides */
    if (!wire_queuef(wire, "PUB %s _INBOX.%u 4\r\n+ACK\r\n", ack_subject, load->index))
        return bench_system_error(load, "cannot acknowledge a job to NATS");
    return CLI_OK;
}

static int run_worker(struct bench_load *load)
{
    char answer[PEER_ANSWER_BYTES];
    int status = jobs_work(load, take_and_acknowledge, NULL);

    if (status != CLI_OK || load->wire->put.length == 0)
        return status;
    if (!wire_send(load->wire)) /* the acknowledgement of the last job */
        return bench_system_error(load, "cannot acknowledge a job to NATS");
    return take_message(load->wire, answer, NULL) != NULL ? CLI_OK : peer_error(load, "NATS", answer);
}

/* The jobs that are neither waiting nor held must be those that the workers have finished. */
static int finish_jobs(struct bench *bench)
{
    char answer[PEER_ANSWER_BYTES];
    json_t *info = peer_nats_ask(bench->loads[0].wire, 0, "CONSUMER.INFO.topic-0.workers", "", answer);

    (void)peer_server_end(bench, PEER_NATS, CLI_OK);
    if (info == NULL)
        return cli_error(bench->cli, CLI_IO, "nats-server did not report on its consumer: %s", answer);
    json_int_t unfinished = json_integer_value(json_object_get(info, "num_pending")) +
                            json_integer_value(json_object_get(info, "num_ack_pending"));
    json_decref(info);
    return peer_check_count(bench, "NATS", jobs_queued(bench) - (uint64_t)unfinished);
}

struct bench_side jobs_nats_side(void)
{
    return (struct bench_side){
        .name = "NATS pull, ack, no sync", .prepare = prepare_jobs, .work = run_worker, .finish = finish_jobs};
}
