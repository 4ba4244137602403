/*
 * peers.h - other logs that Debian packages, as sides of a scenario: RocksDB's write-ahead log, Redis streams, NATS
 * JetStream. Each is there only when it is installed; walrus links none of them. A side's prepare makes the peer empty
 * in the bench's directory, finish counts what it holds, and throws it away.
 */
#ifndef WALRUS_BENCH_PEERS_H
#define WALRUS_BENCH_PEERS_H

#include "tools/bench/compare/bench.h"

enum peer { PEER_ROCKSDB, PEER_REDIS, PEER_NATS, PEER_COUNT };

extern const char *const peer_names[PEER_COUNT];    /* as --peer has them */
extern const char *const peer_packages[PEER_COUNT]; /* Debian's */

#define PEER_PATH_BYTES (BENCH_PATH_BYTES + 16)

bool peer_is_there(enum peer peer);
bool peer_rocksdb_is_there(void);
void peer_directory(const struct bench *bench, enum peer peer, char dir[PEER_PATH_BYTES]);

/* Creates `dir` and starts the server. argv[0] is a buffer of BENCH_PATH_BYTES, which gets the program's path. */
int peer_server_start(struct bench *bench, enum peer peer, const char *dir, char *const argv[]);
bool peer_server_has_ended(void);

/* Closes the loads' connections, kills the server and removes its files. Returns `status`. */
int peer_server_end(struct bench *bench, enum peer peer, int status);

/* Tells the user which version of a server is measured. */
void peer_note_version(const struct bench *bench, enum peer peer);

/* bench->sync says whether each append is to be durable; `many`: options->batch_entries at a time. */
struct bench_side peer_rocksdb_side(const struct bench *bench, bool many);
struct bench_side peer_redis_side(const struct bench *bench, bool many);
struct bench_side peer_nats_side(const struct bench *bench, bool many);

/* Entries that all threads have had acknowledged. */
uint64_t peer_acknowledged(const struct bench *bench);

/* Compares that with what the peer says it holds; returns an exit code, having printed the reason. */
int peer_check_count(struct bench *bench, const char *name, uint64_t held);

/* Fills load->error; returns CLI_IO. */
int peer_error(struct bench_load *load, const char *name, const char *what);

/* The topic of a thread. */
static inline unsigned peer_topic(const struct bench_load *load)
{
    return load->index % load->bench->topic_count;
}

#define PEER_ANSWER_BYTES 4096u

/* A connection whose answers come to the inbox with that number. NULL: errno. */
struct wire *peer_nats_connect(uint16_t port, unsigned inbox);

/* Calls JetStream's API. Returns its answer, or NULL with the reason in `answer`. */
json_t *peer_nats_ask(struct wire *wire, unsigned reply_to, const char *subject, const char *body,
                      char answer[PEER_ANSWER_BYTES]);

/* A peer that is asked over a connection, load->wire. */
struct peer_protocol {
    const char *name;
    bool (*put)(struct bench_load *load, size_t length); /* load->payload, into what is to be sent; false: errno */
    /* One answer. NULL, or what is wrong, which may be in `answer` (PEER_ANSWER_BYTES). */
    const char *(*take)(struct bench_load *load, char *answer);
};

/* Sends `window` entries, then takes their answers, until the load's end. An exit code. */
int peer_exchange(struct bench_load *load, uint64_t window, const struct peer_protocol *protocol);

#endif
