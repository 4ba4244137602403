/*
 * client_state.h - what the files of the client share.
 *
 * A caller queues a call and waits for it. The link thread alone uses the connection: it sends what is queued, hands
 * out replies, and after a failure queues the unanswered calls again. The event thread tells listeners of changes.
 * One mutex guards everything shared, and is never held during I/O. Functions that end in _locked need it.
 */
#ifndef WALRUS_CLIENT_CLIENT_STATE_H
#define WALRUS_CLIENT_CLIENT_STATE_H

#include "service/base/wait_scope.h"
#include "network/remote/client/client.h"
#include "network/remote/client/client_nodes.h"
#include "service/request/connection.h"
#include "service/core/request.h"
#include "network/remote/protocol/generations.h"
#include "network/remote/protocol/protocol.h"
#include "service/net/link.h"

#define CLIENT_PING_MS_MAX 1000U
#define CLIENT_EARLY_CALLS 16U

struct client;

/* How a handle reads bytes. The mutex guards it, but while `is_busy` the reader owns the parts and the window. */
struct stream_reader {
    uint64_t last_start; /* the last read */
    uint64_t last_count;
    uint64_t last_end;         /* includes the rest of its entry, if that was read too */
    uint64_t run_start;        /* from where it has read in sequence */
    struct unpacker *unpacker; /* while its parts may be packed */
    struct stream_part *parts;
    unsigned part_count;
    uint64_t window_bytes; /* how far it asks ahead */
    uint64_t adapted_ns;   /* when that last changed */
    uint64_t used_ns;
    uint64_t topic_id;
    uint64_t connection; /* on which the parts were asked for */
    bool is_busy;
    bool is_outdated;
    bool refuses_frames;        /* some were of no use */
    struct stream_reader *prev; /* NULL unless it is among client->readers */
    struct stream_reader *next;
};

/* A handle. Its id may belong to another topic after a restore, so it points to what is known of its own. */
struct client_topic {
    struct service_topic face; /* first */
    struct known_topic *known;
    struct stream_reader reader;
};

struct call {
    const struct mutation *arguments; /* of an operation, until the call is started */
    struct buffer message;            /* the header and the body */
    struct buffer reply;              /* the body; of a failure, the row of an error */
    uint32_t kind;                    /* enum gateway_call */
    uint32_t number;
    uint32_t code;    /* of the reply */
    uint64_t serial;  /* of a change, from the moment at which it is first sent */
    uint64_t session; /* that owns the cursor which it uses, or 0 */
    uint64_t topic_id;
    uint64_t queued_ns;
    uint64_t round_trip; /* one more than the family had waited for at that time */
    uint64_t connection; /* the number of the one that brought the reply */
    uint32_t connect_ms; /* see struct query */
    bool is_change;
    bool is_packed; /* the reply has GATEWAY_PACKED */
    bool persists;  /* it is sent again even if nobody waits for it */
    bool is_sent;   /* it is in client->sent, not in client->queue */
    bool is_done;   /* it is in neither */
    bool is_orphan; /* nobody waits, and whoever ends it frees it */
    /* Gets the reply of an orphan. May be NULL. */
    void (*answered_locked)(struct client *client, struct call *call);
    pthread_cond_t done;
    struct call *prev;
    struct call *next;
};

struct client {
    struct connection face; /* first, for service_connection_fd() and service_is_cut_off() */
    struct client_config config;
    struct service *service;
    int wake_fd;
    pthread_t link_thread;
    pthread_t event_thread;
    bool has_link_thread;
    bool has_event_thread;

    pthread_mutex_t mutex;
    struct call *queue;
    struct call *sent;
    uint32_t last_number;
    uint64_t last_change;
    uint64_t used_slots; /* a bit for each slot whose change is unanswered */
    uint64_t session;
    bool is_closing;
    uint64_t doubted_ms;              /* since when the shard has been unavailable; or 0 */
    struct walrus_error end;          /* why no call can succeed any more; WALRUS_OK until then */
    struct walrus_error refusal;      /* why the nodes refuse the client at present; or WALRUS_OK */
    _Atomic uint64_t silent_since_ms; /* since when an answer has been due, with no byte from a node; or 0 */
    struct client_status status;

    struct known_topic *topics; /* by id */
    struct known_topic *names;  /* by name */
    struct known_topic *idle;   /* those without a handle, oldest first */
    unsigned idle_count;
    struct known_topic *gone;    /* those that a new history lacks, while they have handles */
    unsigned unconfirmed_count;  /* topics that it may lack. No operation is sent meanwhile */
    uint64_t names_changed_ns;   /* when it last heard that a live topic may have lost its name */
    uint64_t history_connection; /* the number of the first connection to the present history */
    pthread_cond_t topic_changed;
    struct known_cursor *cursors;  /* by holder number */
    struct stream_reader *readers; /* that read ahead */
    _Atomic uint64_t ahead_bytes;  /* without a family */
    uint64_t plain_connection;     /* the last one whose node did not know GATEWAY_READ_PACKED */
    struct call *early_calls[CLIENT_EARLY_CALLS];
    _Atomic uint64_t early_count; /* of all that were started */
    struct client_event *events;
    unsigned event_count;
    pthread_cond_t event_added;

    /* The link thread's own. */
    struct client_nodes nodes;
    struct link link;
    struct client_generation shard_generation; /* of a shard that the home has no place for */
    struct gateway_generation node_directory;  /* as the connected node has named it */
    uint64_t history;
    bool has_new_history; /* since the last connection */
    bool has_told_older;  /* likewise: that a node has an older generation */
    bool has_session;
    bool has_predecessor; /* `session` is a dead client's, and must end first */
    bool is_sharded;
    bool is_lazy;
    uint64_t dial_count;
    uint64_t ping_ms;
    uint64_t patience_ms; /* a node that is silent for this long has failed */
};

/* ---- client_calls.c ---- */

/* Why calls fail without being sent, or NULL. */
const struct walrus_error *client_failure_locked(const struct client *client);

/* An answer is due from now on, unless one is already. */
void client_expect_answer(struct client *client);
uint64_t client_silent_ms(const struct client *client);

/* NULL without memory. The caller adds the body to `message`. */
struct call *call_create(enum gateway_call kind);
void call_free(struct call *call);

/* Queues a call. It may be done at once, with a failure. */
void call_start_locked(struct client *client, struct call *call);

/* Queues a call that nobody waits for. NULL is allowed. */
void call_post_locked(struct client *client, struct call *call);

/* Waits for the reply, which may be a failure. If the wait itself fails, the call is no longer the caller's. */
enum walrus_code call_await(struct client *client, struct call *call, struct walrus_error *error);

/* call_start_locked() and call_await(). */
enum walrus_code call_start_and_await(struct client *client, struct call *call, struct walrus_error *error);

/* The failure that a reply reports, or WALRUS_OK. */
enum walrus_code call_outcome(uint32_t code, const struct buffer *reply, struct walrus_error *error);

/* Ends the caller's hold on a call that was started. */
void call_abandon_locked(struct client *client, struct call *call);

/* For the link thread: the next call to write, now among those sent; NULL if there is none. */
struct call *calls_take_next_locked(struct client *client);

/* Ends the sent call with this number, and takes `body` over. False if there is none. */
bool calls_answer_locked(struct client *client, struct gateway_header header, struct buffer *body);

/* The connection is lost: queues the sent calls again, in their order. */
void calls_rewind_locked(struct client *client);

/* Fails the queued calls: all, or those that depend on the session. */
void calls_fail_locked(struct client *client, bool all, const struct walrus_error *error);

/* Fails the queued operations that use a topic. */
void calls_fail_topic_locked(struct client *client, uint64_t id, const char *name);

/* ---- client_home.c ---- */

/* What a node has said of itself in its reply to HELLO. */
struct client_greeting {
    struct gateway_names names;
    struct gateway_generations generations;
};

/* Appends the log, the cluster and the generations to a HELLO. */
void home_put_wanted(struct client *client, struct buffer *hello);

/* Remembers what the node serves. False if that is an older generation; nothing changes then. */
bool home_accept(struct client *client, const struct client_greeting *greeting);

/* Whether the client of another shard has met a newer generation than the connected node has named. */
bool home_has_left_node(const struct client *client);

/* ---- client_link.c ---- */

/* Makes the first connection, before the link thread starts. */
enum walrus_code client_link_open(struct client *client, struct walrus_error *error);
void *client_link_main(void *client);

/* The link thread learns from a message's flags, from a list of client addresses, and from a node's silence. */
void client_note_flags(struct client *client, uint32_t flags);
void client_learn_nodes(struct client *client, const uint8_t *list, size_t length);
void client_grow_patience(struct client *client);

/* ---- client_traffic.c ---- */

/* Returns when the connection is over, and says why. False if the node has refused the credential. */
bool traffic_carry(struct client *client, struct walrus_error *error);

/* ---- client_operate.c ---- */

/* One operation and its reply. The control socket's client encodes the one and decodes the other. */
struct exchange {
    struct connection connection; /* first */
    struct client *client;
    const struct mutation *arguments; /* only its kind, its topics and its options count */
    uint64_t session;
    uint64_t asked_ns;
    uint64_t answered_by; /* the number of the connection */
    bool takes_packs;     /* it is a read of entries, whose payloads may come from the stream */
};

void exchange_begin(struct exchange *exchange, struct client *client, const struct mutation *arguments);
void exchange_end(struct exchange *exchange);

/* A call for a request without payloads. NULL without memory. */
struct call *client_operation_call(const struct operation_request *request);

/* Whether the node may know GATEWAY_READ_PACKED. */
bool client_takes_packs_locked(const struct client *client);

/* Notes and returns whether the node has refused this call because it is too old to send packs. */
bool client_note_packs_refused(struct client *client, const struct call *call);

/* Queues the closing of a cursor handle of the session. */
void client_close_cursor_locked(struct client *client, uint64_t session, uint64_t number);

/* ---- client_topics.c ---- */

/* Makes the handle for a topic that was just opened, and frees `opened`. The rest of the reply is the topic's info. */
enum walrus_code topics_adopt(struct exchange *exchange, struct service_topic *opened, struct service_topic **topic,
                              struct walrus_error *error);

/* Makes a further handle, or NULL without memory. */
struct service_topic *topics_copy(const struct service_topic *topic);

/* WALRUS_E_DELETED if a new history lacks one of the operation's topics. */
enum walrus_code topics_check_locked(const struct mutation *arguments, struct walrus_error *error);

/* Opens a handle without asking. False if the name is not known. */
bool topics_open_known(struct client *client, const char *name, struct service_topic **topic);
void topics_forget_name(struct client *client, const char *name);
void topics_note_change_locked(struct client *client, uint64_t kind);
void topics_close(struct service_topic *topic);

/* Notes the infos in the rest of a reply. */
void topics_note_rest(struct exchange *exchange);
void topics_note_pushed_locked(struct client *client, const struct walrus_topic_info *info);

enum walrus_code topics_info(struct service_topic *topic, bool is_fresh, struct walrus_topic_info *info,
                             struct walrus_error *error);

/* False if the topic is known to have no bytes that a repair gave up, from this stream offset on. */
bool topics_may_have_gaps(struct service_topic *topic, uint64_t from);
void topics_note_no_gaps(struct service_topic *topic, uint64_t from, uint64_t to);
enum walrus_code topics_wait(const struct query *query, struct walrus_error *error);
enum walrus_code topics_watch(struct service_topic *topic, void (*wake)(void *context), void *context, void **own,
                              struct walrus_error *error);
void topics_unwatch(void *own);

/* This thread makes or has made a change, so it must not rely on earlier answers. */
void topics_outdate_for_thread(void);

/* True if an answer that was asked for at this time is fresh enough for this thread. */
bool topics_thread_accepts(uint64_t asked_ns);

/* The log may have lost topics. The answers to the next watches tell which. */
void topics_doubt_all_locked(struct client *client);

/* After a new connection; and once a second. */
void topics_watch_again_locked(struct client *client);
void topics_tidy_locked(struct client *client);
void topics_wake_all_locked(struct client *client);
void topics_free(struct client *client);

/* ---- client_cursors.c ---- */

enum walrus_code cursors_open(struct client *client, struct mutation *open);
enum walrus_code cursors_close(struct client *client, const struct mutation *close);

/* Fills `current` for a request on `cursor`, and opens the handle again if its session has expired. */
enum walrus_code cursors_resolve(struct exchange *exchange, const struct service_cursor *cursor,
                                 struct service_cursor *current, struct walrus_error *error);
void cursors_free(struct client *client);

/* Keeps the state that ends the reply to a change of the cursor. Without one, it forgets the previous state. */
void cursors_note_state(struct exchange *exchange, const struct service_cursor *cursor, bool has_entries);

/* Answers a query from that state, once. False if a node must be asked. */
bool cursors_recall(struct client *client, const struct query *query);

/* ---- client_early.c ---- */

void early_start(struct client *client, const struct query *query);

/* A started call that may stand in for `wanted`, or NULL. The caller must await it. */
struct call *early_take(struct client *client, const struct call *wanted);

/* Drops all early calls, or those that nobody has come for. */
void early_forget_locked(struct client *client, bool all);

/* ---- client_stream.c ---- */

/* A flag of its query: the node has said that these bytes are packed, so even a short read takes frames. */
constexpr uint32_t STREAM_IS_PACKED = 1;

enum walrus_code stream_read(const struct query *query, struct walrus_error *error);

/* Answers a QUERY_SEEK_OFFSET from the frames that were asked for. Sets `*is_found` to false if a node must be asked.
 */
enum walrus_code stream_seek(const struct query *query, bool *is_found, struct walrus_error *error);

/* These drop what was read ahead: for a handle, for idle readers, and for those that a mutation concerns. */
void stream_close_locked(struct client *client, struct service_topic *topic);
void stream_tidy_locked(struct client *client);
void stream_note_change_locked(struct client *client, uint64_t kind, uint64_t topic_id);

/* ---- client_entries.c ---- */

/* Turns a packed reply to a read of entries into the usual one. False if the node must be asked for that. */
[[nodiscard]] bool entries_add_payloads(struct client *client, struct service_topic *topic, struct call *call);

/* ---- client_events.c ---- */

/* Queues a pushed change and takes `body` over. NULL means that anything may have changed. */
void events_add_locked(struct client *client, struct buffer *body);
void *events_main(void *client);
void events_free(struct client *client);

#endif
