/*
 * memory.c - many connections each produce to their share of the partitions, and fetch from it. All have a request in
 * flight at once. A librdkafka client needs several threads, so this row speaks the protocol itself.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <time.h>

#include "network/kafka/wire/api.h"
#include "network/kafka/wire/codec.h"
#include "network/kafka/wire/records.h"
#include "tools/bench/compare/wire.h"
#include "tools/bench/kafka/rows.h"
#include "tools/bench/kafka/server.h"

#define TOPIC_PARTITIONS 100U
#define PARTITION_RECORDS 100U
#define READ_BYTES ((size_t)32 << 10)
#define TIMEOUT_MS (WIRE_ANSWER_S * 1000)
#define FILES_PER_CONNECTION 8U /* the server gives its Kafka connections an eighth of the limit */

struct crowd {
    struct bench *bench;
    struct wire **wires;
    unsigned connections;
    unsigned partitions; /* number N is partition N % TOPIC_PARTITIONS of topic N / TOPIC_PARTITIONS */
    struct buffer batch;
    struct buffer frame;
    struct kafka_writer out;
    struct kafka_reader in;
};

/* ---- frames ---- */

static int fail_connection(const struct crowd *crowd)
{
    return cli_error(crowd->bench->cli, CLI_UNAVAILABLE, "a connection to the Kafka port failed: %s", strerror(errno));
}

static void begin_request(struct crowd *crowd, int16_t key, int16_t version)
{
    buffer_clear(&crowd->frame);
    crowd->out = (struct kafka_writer){.buffer = &crowd->frame, .limit = INT32_MAX};
    kafka_put_i32(&crowd->out, 0); /* the length, which send_request() fills in */
    kafka_put_i16(&crowd->out, key);
    kafka_put_i16(&crowd->out, version);
    kafka_put_i32(&crowd->out, 0); /* the correlation id */
    kafka_put_text(&crowd->out, "walrus-bench");
}

static int send_request(struct crowd *crowd, struct wire *wire)
{
    struct buffer *frame = &crowd->frame;

    if (frame->failed)
        return cli_error(crowd->bench->cli, CLI_UNAVAILABLE, "out of memory");
    kafka_store32(frame->bytes, (uint32_t)(frame->length - sizeof(uint32_t)));
    return wire_queue(wire, frame->bytes, frame->length) && wire_send(wire) ? CLI_OK : fail_connection(crowd);
}

static int receive_reply(struct crowd *crowd, struct wire *wire)
{
    uint8_t length[4];

    if (!wire_read(wire, length, sizeof(length)))
        return fail_connection(crowd);
    buffer_clear(&crowd->frame);
    for (size_t left = kafka_load32(length); left > 0;) {
        size_t part = MIN(left, READ_BYTES);
        void *place = buffer_extend(&crowd->frame, part);

        if (place == NULL || !wire_read(wire, place, part))
            return fail_connection(crowd);
        left -= part;
    }
    crowd->in = (struct kafka_reader){.wire = {crowd->frame.bytes, crowd->frame.length}};
    (void)kafka_get_i32(&crowd->in); /* the correlation id */
    return CLI_OK;
}

static int check_reply(const struct crowd *crowd, const char *call, int16_t error, bool is_expected)
{
    if (error != 0)
        return cli_error(crowd->bench->cli, CLI_IO, "the server answered %s with Kafka's error %d", call, error);
    if (crowd->in.wire.failed || !is_expected)
        return cli_error(crowd->bench->cli, CLI_DATA, "the server's reply to %s is wrong", call);
    return CLI_OK;
}

static void put_topic(struct crowd *crowd, unsigned number)
{
    char name[32];

    snprintf(name, sizeof(name), "bench-%u", number / TOPIC_PARTITIONS);
    kafka_put_text(&crowd->out, name);
}

/* ---- the record batch ---- */

/* A zigzag varint. `value` is below 8,192. */
static void put_varint(struct kafka_writer *out, unsigned value)
{
    if (value >= 64)
        kafka_put_i8(out, (int8_t)(value << 1 | 0x80));
    kafka_put_i8(out, (int8_t)(value >= 64 ? value >> 6 : value << 1));
}

static void put_record(struct kafka_writer *out, unsigned index, const void *value)
{
    _Static_assert(KAFKA_VALUE_BYTES >= 64, "the length of a value takes two bytes");
    put_varint(out, 6 + (index >= 64 ? 2 : 1) + KAFKA_VALUE_BYTES);
    kafka_put_i8(out, 0); /* attributes */
    put_varint(out, 0);   /* the time after the batch's */
    put_varint(out, index);
    kafka_put_i8(out, 1); /* -1: no key */
    put_varint(out, KAFKA_VALUE_BYTES);
    kafka_put_raw(out, value, KAFKA_VALUE_BYTES);
    put_varint(out, 0); /* headers */
}

static bool encode_batch(struct buffer *batch, const void *value)
{
    struct kafka_writer out = {.buffer = batch, .limit = INT32_MAX};
    int64_t now_ms = (int64_t)time(NULL) * 1000;

    kafka_put_i64(&out, 0); /* the first offset */
    size_t length_mark = kafka_begin_length(&out);
    size_t start = batch->length;
    kafka_put_i32(&out, -1); /* the leader's epoch */
    kafka_put_i8(&out, 2);   /* the format */
    size_t checksum_at = batch->length;
    kafka_put_i32(&out, 0);
    kafka_put_i16(&out, 0);                     /* attributes */
    kafka_put_i32(&out, PARTITION_RECORDS - 1); /* the last offset */
    kafka_put_i64(&out, now_ms);
    kafka_put_i64(&out, now_ms);
    kafka_put_i64(&out, -1); /* no producer's id, epoch or number */
    kafka_put_i16(&out, -1);
    kafka_put_i32(&out, -1);
    kafka_put_i32(&out, PARTITION_RECORDS);
    for (unsigned i = 0; i < PARTITION_RECORDS; i++)
        put_record(&out, i, value);
    kafka_end_length(&out, length_mark, batch->length - start);
    if (!batch->failed)
        kafka_store32(batch->bytes + checksum_at, kafka_batch_checksum(batch->bytes, batch->length));
    return !batch->failed;
}

/* ---- the calls ---- */

static int create_topic(struct crowd *crowd, unsigned first)
{
    begin_request(crowd, KAFKA_CREATE_TOPICS, 0);
    kafka_put_array(&crowd->out, 1);
    put_topic(crowd, first);
    kafka_put_i32(&crowd->out, (int32_t)MIN(TOPIC_PARTITIONS, crowd->partitions - first));
    kafka_put_i16(&crowd->out, 1);   /* the replication factor */
    kafka_put_array(&crowd->out, 0); /* assignments */
    kafka_put_array(&crowd->out, 0); /* configs */
    kafka_put_i32(&crowd->out, TIMEOUT_MS);
    int status = send_request(crowd, crowd->wires[0]);
    if (status == CLI_OK)
        status = receive_reply(crowd, crowd->wires[0]);
    if (status != CLI_OK)
        return status;
    bool has_topic = kafka_get_array(&crowd->in) == 1;
    (void)kafka_get_string(&crowd->in);
    return check_reply(crowd, "CreateTopics", kafka_get_i16(&crowd->in), has_topic);
}

static void put_produce_head(struct crowd *crowd)
{
    begin_request(crowd, KAFKA_PRODUCE, 3);
    kafka_put_text(&crowd->out, NULL); /* the transaction */
    kafka_put_i16(&crowd->out, 1);     /* acks */
    kafka_put_i32(&crowd->out, TIMEOUT_MS);
}

static void put_produce_partition(struct crowd *crowd)
{
    kafka_put_bytes(&crowd->out, (struct walrus_slice){crowd->batch.bytes, crowd->batch.length});
}

static int check_produce_partition(struct crowd *crowd)
{
    int16_t error = kafka_get_i16(&crowd->in);
    int64_t offset = kafka_get_i64(&crowd->in);

    (void)kafka_get_i64(&crowd->in); /* the time of the append */
    return check_reply(crowd, "Produce", error, offset == 0);
}

static void put_fetch_head(struct crowd *crowd)
{
    begin_request(crowd, KAFKA_FETCH, 4);
    kafka_put_i32(&crowd->out, -1);       /* the replica */
    kafka_put_i32(&crowd->out, 500);      /* the wait; this and the limits are librdkafka's defaults */
    kafka_put_i32(&crowd->out, 1);        /* the fewest bytes */
    kafka_put_i32(&crowd->out, 50 << 20); /* the most bytes */
    kafka_put_i8(&crowd->out, 0);         /* the isolation level */
}

static void put_fetch_partition(struct crowd *crowd)
{
    kafka_put_i64(&crowd->out, 0);
    kafka_put_i32(&crowd->out, 1 << 20);
}

/* A server that is short of memory may leave out records, so their number is not checked. */
static int check_fetch_partition(struct crowd *crowd)
{
    int16_t error = kafka_get_i16(&crowd->in);
    int64_t end = kafka_get_i64(&crowd->in);

    (void)kafka_get_i64(&crowd->in);   /* the last stable offset */
    (void)kafka_get_array(&crowd->in); /* aborted transactions */
    (void)kafka_get_bytes(&crowd->in);
    return check_reply(crowd, "Fetch", error, end == PARTITION_RECORDS);
}

static const struct call {
    const char *name;
    bool starts_with_throttle;
    void (*put_head)(struct crowd *crowd);
    void (*put_partition)(struct crowd *crowd);
    int (*check_partition)(struct crowd *crowd);
} calls[] = {
    {"Produce", false, put_produce_head, put_produce_partition, check_produce_partition},
    {"Fetch", true, put_fetch_head, put_fetch_partition, check_fetch_partition},
};

/* Connection C has the partitions C, C + connections, and so on. */
static int32_t share_of(const struct crowd *crowd, unsigned connection)
{
    return (int32_t)((crowd->partitions - connection - 1) / crowd->connections + 1);
}

static int send_call(struct crowd *crowd, const struct call *call, unsigned connection)
{
    call->put_head(crowd);
    kafka_put_array(&crowd->out, share_of(crowd, connection));
    for (unsigned number = connection; number < crowd->partitions; number += crowd->connections) {
        put_topic(crowd, number);
        kafka_put_array(&crowd->out, 1);
        kafka_put_i32(&crowd->out, (int32_t)(number % TOPIC_PARTITIONS));
        call->put_partition(crowd);
    }
    return send_request(crowd, crowd->wires[connection]);
}

static int check_call(struct crowd *crowd, const struct call *call, unsigned connection)
{
    int status = receive_reply(crowd, crowd->wires[connection]);

    if (status != CLI_OK)
        return status;
    if (call->starts_with_throttle)
        (void)kafka_get_i32(&crowd->in);
    status = check_reply(crowd, call->name, 0, kafka_get_array(&crowd->in) == share_of(crowd, connection));
    for (int32_t i = 0; status == CLI_OK && i < share_of(crowd, connection); i++) {
        (void)kafka_get_string(&crowd->in);
        (void)kafka_get_array(&crowd->in);
        (void)kafka_get_i32(&crowd->in);
        status = call->check_partition(crowd);
    }
    return status;
}

/* ---- the row ---- */

static int raise_file_limit(const struct bench *bench, unsigned connections)
{
    struct rlimit files = {0};
    unsigned needed = (connections + 1) * FILES_PER_CONNECTION;

    (void)getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    if (files.rlim_max < needed || setrlimit(RLIMIT_NOFILE, &files) != 0)
        return cli_error(bench->cli, CLI_UNAVAILABLE,
                         "%u connections need a limit of %u open files; raise `ulimit -Hn` or lower --connections",
                         connections, needed);
    return CLI_OK;
}

static int unless_stopped(int status)
{
    return status == CLI_OK && cli_stop_signal() != 0 ? CLI_TIMEOUT : status;
}

static int load_server(struct crowd *crowd)
{
    int status = CLI_OK;

    for (unsigned i = 0; status == CLI_OK && i < crowd->connections; i++) {
        crowd->wires[i] = wire_connect_loopback(kafka_server(crowd->bench)->peer_port);
        status = crowd->wires[i] != NULL ? CLI_OK : fail_connection(crowd);
    }
    for (unsigned first = 0; status == CLI_OK && first < crowd->partitions; first += TOPIC_PARTITIONS)
        status = unless_stopped(create_topic(crowd, first));
    for (const struct call *call = calls; call < calls + sizeof(calls) / sizeof(calls[0]); call++) {
        for (unsigned i = 0; status == CLI_OK && i < crowd->connections; i++)
            status = unless_stopped(send_call(crowd, call, i));
        for (unsigned i = 0; status == CLI_OK && i < crowd->connections; i++)
            status = unless_stopped(check_call(crowd, call, i));
    }
    return status;
}

static void report(const struct crowd *crowd)
{
    uint64_t peak_kib = server_statistic(kafka_server(crowd->bench), "status", "VmHWM:");
    char detail[96];

    snprintf(detail, sizeof(detail), "%u connections, %u partitions", crowd->connections, crowd->partitions);
    bench_report_figure(crowd->bench, "server memory, peak", (double)peak_kib / 1024, "MiB", detail);
}

int kafka_memory_run(struct bench *bench, unsigned connections, unsigned partitions)
{
    struct crowd crowd = {.bench = bench, .connections = connections, .partitions = partitions};
    int status = raise_file_limit(bench, connections);

    if (status != CLI_OK)
        return status;
    crowd.wires = calloc(connections, sizeof(*crowd.wires));
    if (crowd.wires == NULL || !encode_batch(&crowd.batch, bench->loads[0].payload)) {
        free(crowd.wires);
        buffer_free(&crowd.batch);
        return cli_error(bench->cli, CLI_UNAVAILABLE, "out of memory");
    }
    status = kafka_server_start(bench, connections);
    if (status == CLI_OK)
        status = load_server(&crowd);
    if (status == CLI_OK)
        report(&crowd);
    for (unsigned i = 0; i < connections; i++)
        wire_close(crowd.wires[i]);
    free(crowd.wires);
    buffer_free(&crowd.batch);
    buffer_free(&crowd.frame);
    return servers_end(bench, status);
}
