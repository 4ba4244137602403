/*
 * text_protocol.c - executes the requests of Distributed Walrus.
 *
 * Normal path: a request is a length of four bytes and a line of UTF-8. Each gets one reply, in order. Consecutive PUTs
 * to one topic are appended as one batch, before any other request runs. GET consumes one entry as the default group.
 * Equal GETs in a row share one read, and so one sync.
 *
 * A failed batch gives each of its PUTs the same error. So does a failed read with its GETs, because after a timeout it
 * may still consume an entry for each. A GET has consumed its entry before the reply is sent, so a client that
 * disconnects loses it. A length beyond the limit ends the connection, because the next request cannot be found. A
 * topic that was deleted while the session kept it open is looked up again by name. GET follows the name through
 * rotations.
 */
#include "network/tcp/text_protocol.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "service/consumer/follower.h"
#include "network/remote/gateway/access.h"
#include "network/tcp/utf8.h"

#define KEPT_TOPICS 16
#define REPLY_BYTES_ENOUGH ((size_t)256 << 10)
#define GATHERED_MAX 1024

/* Opening a topic costs a round trip in a cluster, so a session keeps those that it used last. */
struct kept_topic {
    struct service_topic *topic; /* NULL before the first PUT */
    struct follower *follower;   /* of the default group; NULL before the first GET */
};

struct request {
    struct walrus_slice verb;
    struct walrus_slice topic;   /* data is NULL if absent */
    struct walrus_slice payload; /* likewise */
};

/* PUTs to one topic that arrived together are appended as one batch. */
struct gathered {
    struct walrus_slice topic;
    struct walrus_slice payloads[GATHERED_MAX];
    size_t count;
};

struct text_session {
    struct service *service;
    const struct text_reports *reports;
    const struct credential *credential; /* NULL: everything is allowed */
    struct kept_topic kept[KEPT_TOPICS];
    unsigned next_kept;
    struct gathered puts;
    size_t equal_count;    /* the running request, and the equal GETs that follow it */
    size_t answered_count; /* of those */
    struct walrus_entries entries;
    struct buffer *replies;
};

struct text_session *text_session_create(struct service *service, const struct text_reports *reports)
{
    struct text_session *session = calloc(1, sizeof *session);
    if (session != NULL) {
        session->service = service;
        session->reports = reports;
    }
    return session;
}

void text_session_limit(struct text_session *session, const struct credential *credential)
{
    session->credential = credential;
}

static enum walrus_code permit(const struct text_session *session, unsigned operation, struct mutation *arguments,
                               struct walrus_error *error)
{
    return session->credential != NULL
               ? access_check(session->service, session->credential, operation, arguments, error)
               : WALRUS_OK;
}

static void drop(struct kept_topic *kept)
{
    follower_close(kept->follower, false);
    if (kept->topic != NULL)
        service_topic_close(kept->topic);
    *kept = (struct kept_topic){0};
}

void text_session_rest(struct text_session *session)
{
    for (unsigned i = 0; i < KEPT_TOPICS; i++)
        drop(&session->kept[i]);
    walrus_entries_free(&session->entries);
}

void text_session_destroy(struct text_session *session)
{
    if (session != NULL)
        text_session_rest(session);
    free(session);
}

/* ---- replies ---- */

static size_t begin_reply(struct buffer *replies, const char *text)
{
    size_t start = replies->length;
    (void)buffer_extend(replies, 4);
    buffer_append(replies, text, strlen(text));
    return start;
}

static void end_reply(struct buffer *replies, size_t start)
{
    if (!replies->failed)
        wire_store32(replies->bytes + start, (uint32_t)(replies->length - start - 4));
}

static void reply(struct buffer *replies, const char *text, struct walrus_slice more)
{
    size_t start = begin_reply(replies, text);
    utf8_put_lossy(replies, more.data, more.length);
    end_reply(replies, start);
}

static void reply_plain(struct buffer *replies, const char *text)
{
    end_reply(replies, begin_reply(replies, text));
}

void text_reply_error(struct buffer *replies, const char *text)
{
    reply(replies, "ERR ", (struct walrus_slice){text, strlen(text)});
}

/* ---- topics ---- */

static bool equals(struct walrus_slice slice, const char *text)
{
    return slice.length == strlen(text) && memcmp(slice.data, text, slice.length) == 0;
}

/* `text` gets one byte more than the limit, so that the engine refuses a name that is too long. */
static enum walrus_code copy_name(struct walrus_slice name, char text[WALRUS_NAME_MAX + 2], struct walrus_error *error)
{
    (void)snprintf(text, WALRUS_NAME_MAX + 2, "%.*s", (int)name.length, (const char *)name.data);
    if (memchr(name.data, '\0', name.length) != NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "a topic name cannot contain a NUL byte");
    return WALRUS_OK;
}

static enum walrus_code open_topic(struct text_session *session, struct walrus_slice name, unsigned flags,
                                   struct service_topic **topic, struct walrus_error *error)
{
    char text[WALRUS_NAME_MAX + 2];
    struct mutation open = {.name = text};
    enum walrus_code code = copy_name(name, text, error);
    if (code == WALRUS_OK)
        code = permit(session, flags != 0 ? MUTATION_TOPIC_CREATE : READ_OPERATION(QUERY_TOPIC_OPEN), &open, error);
    if (code == WALRUS_OK && session->credential != NULL && (flags & WALRUS_CREATE_PARENTS) != 0)
        code = access_create_parents(session->service, session->credential, text, error);
    if (code != WALRUS_OK)
        return code;
    return service_topic_open(session->service, text, flags, open.has_settings ? &open.settings : NULL, topic, error);
}

static bool means_unknown(enum walrus_code code)
{
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_NAMESPACE ||
           code == WALRUS_E_INVALID || code == WALRUS_E_NAME_TOO_LONG || code == WALRUS_E_DELETED;
}

static void reply_failure(struct text_session *session, struct walrus_slice name, enum walrus_code code,
                          const struct walrus_error *error, size_t requests)
{
    for (size_t i = 0; i < requests; i++) {
        if (means_unknown(code))
            reply(session->replies, "ERR unknown topic ", name);
        else
            text_reply_error(session->replies, error->message);
    }
}

/* What the session keeps for this name, or else an empty place. */
static struct kept_topic *find_kept(struct text_session *session, struct walrus_slice name)
{
    for (struct kept_topic *kept = session->kept; kept < session->kept + KEPT_TOPICS; kept++) {
        if ((kept->topic != NULL && equals(name, service_topic_name(kept->topic))) ||
            (kept->follower != NULL && equals(name, follower_name(kept->follower))))
            return kept;
    }
    struct kept_topic *oldest = &session->kept[session->next_kept++ % KEPT_TOPICS];
    drop(oldest);
    return oldest;
}

static enum walrus_code put(struct text_session *session, struct service_topic *topic, struct walrus_error *error)
{
    const struct gathered *puts = &session->puts;
    enum walrus_code code = permit(session, MUTATION_APPEND, &(struct mutation){.topic = topic}, error);
    return code == WALRUS_OK ? service_append_batch(topic, puts->payloads, puts->count, 0, NULL, error) : code;
}

static void flush_puts(struct text_session *session)
{
    struct gathered *puts = &session->puts;
    struct walrus_error error = {0};
    enum walrus_code code = WALRUS_E_DELETED;
    if (puts->count == 0)
        return;
    struct kept_topic *kept = find_kept(session, puts->topic);
    if (kept->topic != NULL && !service_topic_has_lost_name(kept->topic))
        code = put(session, kept->topic, &error);
    if (code == WALRUS_E_DELETED) { /* not open yet, or the name may belong to a new topic now */
        service_topic_close(kept->topic);
        kept->topic = NULL;
        code = open_topic(session, puts->topic, 0, &kept->topic, &error);
        if (code == WALRUS_OK)
            code = put(session, kept->topic, &error);
    }
    for (size_t i = 0; code == WALRUS_OK && i < puts->count; i++)
        reply_plain(session->replies, "OK");
    if (code != WALRUS_OK)
        reply_failure(session, puts->topic, code, &error, puts->count);
    puts->count = 0;
}

static enum walrus_code admit(void *session, struct service_topic *topic, struct walrus_error *error)
{
    return permit(session, MUTATION_CURSOR_READ, &(struct mutation){.topic = topic}, error);
}

static enum walrus_code open_follower(struct text_session *session, struct walrus_slice name,
                                      struct follower **follower, struct walrus_error *error)
{
    static const struct follower_hooks hooks = {.admit = admit};
    char text[WALRUS_NAME_MAX + 2];
    const struct follower_config config = {.consumer = {.service = session->service, .style = CONSUMER_HOLDS},
                                           .name = text,
                                           .hooks = &hooks,
                                           .context = session};
    enum walrus_code code = copy_name(name, text, error);
    if (code == WALRUS_OK)
        code = permit(session, READ_OPERATION(QUERY_TOPIC_OPEN), &(struct mutation){.name = text}, error);
    return code == WALRUS_OK ? follower_open(&config, nullptr, follower, error) : code;
}

struct getting {
    struct text_session *session;
    struct follower *follower;
};

static enum walrus_code get_from_topic(void *context, bool *has_found, struct walrus_error *error)
{
    const struct getting *getting = context;
    struct text_session *session = getting->session;
    struct service_topic *topic = follower_topic(getting->follower);
    const size_t room = REPLY_BYTES_ENOUGH - MIN(session->replies->length, REPLY_BYTES_ENOUGH);
    const struct walrus_read_limits limits = {.max_bytes = session->equal_count > 1 ? room : 0,
                                              .max_entries = session->equal_count};
    struct walrus_topic_info info;
    enum walrus_code code = service_topic_info(topic, &info, error);
    if (code == WALRUS_OK && info.deleted && !follower_is_in_former(getting->follower))
        return WALRUS_E_DELETED; /* its cursor would go on reading what was there */
    if (code == WALRUS_OK)
        code = admit(session, topic, error);
    if (code == WALRUS_OK)
        code = consumer_read(follower_consumer(getting->follower), &limits, 0, &session->entries, error);
    *has_found = session->entries.count > 0;
    return code;
}

static enum walrus_code follow(struct text_session *session, struct follower *follower, enum follower_result *result,
                               struct walrus_error *error)
{
    struct getting getting = {session, follower};
    const struct follower_attempt attempt = {.run = get_from_topic, .context = &getting, .may_wait = true};
    enum walrus_code code = follower_next(follower, &attempt, result, error);
    return code == WALRUS_OK && *result == FOLLOWER_ENDED ? WALRUS_E_DELETED : code;
}

static void get(struct text_session *session, struct walrus_slice name)
{
    struct kept_topic *kept = find_kept(session, name);
    const struct walrus_entries *entries = &session->entries;
    struct walrus_error error = {0};
    enum follower_result result = FOLLOWER_NOTHING;
    enum walrus_code code =
        kept->follower != NULL ? follow(session, kept->follower, &result, &error) : WALRUS_E_DELETED;
    /* A name that nothing is left of gets the same answer as in a new session. */
    if (code == WALRUS_E_DELETED || (code == WALRUS_OK && result == FOLLOWER_NAMELESS)) {
        follower_close(kept->follower, false);
        kept->follower = NULL;
        code = open_follower(session, name, &kept->follower, &error);
        if (code == WALRUS_OK)
            code = follow(session, kept->follower, &result, &error);
    }
    session->answered_count = code == WALRUS_OK && result == FOLLOWER_FOUND ? entries->count : session->equal_count;
    for (size_t i = 0; code == WALRUS_OK && i < session->answered_count; i++) {
        if (result == FOLLOWER_FOUND)
            reply(session->replies, "OK ", (struct walrus_slice){entries->items[i].data, entries->items[i].length});
        else
            reply_plain(session->replies, "EMPTY");
    }
    if (code != WALRUS_OK)
        reply_failure(session, name, code, &error, session->equal_count);
}

/* A fresh open, because that waits for what other nodes have acknowledged. */
static void state(struct text_session *session, struct walrus_slice name)
{
    struct service_topic *topic = NULL;
    struct walrus_topic_info info;
    struct walrus_error error = {0};
    enum walrus_code code = open_topic(session, name, 0, &topic, &error);
    if (code == WALRUS_OK) {
        code = service_topic_info(topic, &info, &error);
        service_topic_close(topic);
    }
    if (code == WALRUS_OK) {
        size_t start = begin_reply(session->replies, "");
        session->reports->state(session->reports->context, info.id, info.next_sequence, session->replies);
        end_reply(session->replies, start);
    } else {
        reply_failure(session, name, code, &error, 1);
    }
}

static void register_topic(struct text_session *session, struct walrus_slice name)
{
    struct service_topic *topic = NULL;
    struct walrus_error error = {0};
    if (open_topic(session, name, WALRUS_CREATE | WALRUS_CREATE_PARENTS, &topic, &error) != WALRUS_OK) {
        text_reply_error(session->replies, error.message);
        return;
    }
    service_topic_close(topic);
    reply_plain(session->replies, "OK");
}

/* ---- requests ---- */

/* Cuts the first word off `rest`. Without a space, that is all of it and `rest` becomes absent. */
static struct walrus_slice next_word(struct walrus_slice *rest)
{
    struct walrus_slice word = *rest;
    const char *space = rest->data != NULL ? memchr(rest->data, ' ', rest->length) : NULL;
    *rest = (struct walrus_slice){0};
    if (space != NULL) {
        size_t length = (size_t)(space - (const char *)word.data);
        *rest = (struct walrus_slice){space + 1, word.length - length - 1};
        word.length = length;
    }
    return word;
}

static void gather_put(struct text_session *session, const struct request *request)
{
    struct gathered *puts = &session->puts;
    if (puts->count > 0 && (puts->count == GATHERED_MAX || puts->topic.length != request->topic.length ||
                            memcmp(puts->topic.data, request->topic.data, puts->topic.length) != 0))
        flush_puts(session);
    puts->topic = request->topic;
    puts->payloads[puts->count++] = request->payload;
}

static void execute(struct text_session *session, const uint8_t *text, size_t size)
{
    struct buffer *replies = session->replies;
    bool is_text = utf8_valid_prefix(text, size) == size;
    struct request request = {.payload = {text, is_text ? utf8_trim_end(text, size) : 0}};
    request.verb = next_word(&request.payload);
    request.topic = next_word(&request.payload);
    bool is_put = equals(request.verb, "PUT");
    if (is_put && request.topic.data != NULL && request.payload.data != NULL) {
        gather_put(session, &request);
        return;
    }
    flush_puts(session);
    if (!is_text) {
        text_reply_error(replies, "invalid utf-8");
    } else if (equals(request.verb, "METRICS")) {
        size_t start = begin_reply(replies, "");
        session->reports->metrics(session->reports->context, replies);
        end_reply(replies, start);
    } else if (!is_put && !equals(request.verb, "GET") && !equals(request.verb, "STATE") &&
               !equals(request.verb, "REGISTER")) {
        text_reply_error(replies, "unknown command");
    } else if (request.topic.data == NULL || is_put) {
        char message[40];
        (void)snprintf(message, sizeof message, "%.*s requires a %s", (int)request.verb.length,
                       (const char *)request.verb.data, request.topic.data == NULL ? "topic" : "payload");
        text_reply_error(replies, message);
    } else if (equals(request.verb, "GET")) {
        get(session, request.topic);
    } else if (equals(request.verb, "STATE")) {
        state(session, request.topic);
    } else {
        register_topic(session, request.topic);
    }
}

/* The frame is the start of the `size` bytes that have arrived. It counts too, and alone if it is no GET. */
static size_t count_equal_gets(const uint8_t *frame, size_t frame_bytes, size_t size)
{
    const size_t most = frame_bytes > 8 && memcmp(frame + 4, "GET ", 4) == 0 ? size / frame_bytes : 1;
    size_t count = 1;
    while (count < MIN(most, WALRUS_BATCH_ENTRIES_MAX) && memcmp(frame, frame + count * frame_bytes, frame_bytes) == 0)
        count++;
    return count;
}

size_t text_session_run(struct text_session *session, const uint8_t *bytes, size_t size, struct buffer *replies,
                        bool *broken)
{
    size_t used = 0;
    session->replies = replies;
    while (!*broken && size - used >= 4 && replies->length < REPLY_BYTES_ENOUGH) {
        uint32_t length = wire_load32(bytes + used);
        if (length == 0 || length > TEXT_REQUEST_MAX) {
            flush_puts(session);
            text_reply_error(replies, "invalid frame length");
            *broken = length != 0;
            used += 4;
            continue;
        }
        if (size - used - 4 < length)
            break;
        session->equal_count = count_equal_gets(bytes + used, 4 + length, size - used);
        session->answered_count = 1;
        execute(session, bytes + used + 4, length);
        used += session->answered_count * (4 + length);
    }
    flush_puts(session);
    return used;
}
