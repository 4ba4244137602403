#include "network/cluster/shards/letter_courier.h"

#include <inttypes.h>
#include <stdlib.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/shards/directory.h"
#include "network/cluster/shards/letters.h"
#include "service/core/local.h"

#define POLL_MS 50
#define PAUSE_MIN_MS 100
#define PAUSE_MAX_MS 5000

struct line {
    struct line *next;
    uint64_t topic_id;
    struct letter_line state;
    uint64_t active_ms; /* when it last had letters */
    uint64_t pause_ms;  /* after the last failure, or 0 */
    uint64_t retry_at_ms;
    bool is_listed;
    const char *complained_of; /* what the last complaint has called the letters; NULL: there is none */
};

struct courier {
    struct cluster_node *node;
    struct replica *replica;
    pthread_t thread;
    atomic_bool must_end;
    atomic_bool has_ended;
    struct line *lines;
    bool has_forwarded; /* in this turn */
};

static bool may_work(const struct courier *courier)
{
    return !courier->must_end && !courier->node->stopping && replica_leads(courier->replica);
}

static struct line *find_line(struct courier *courier, uint64_t topic_id)
{
    struct line *line = NULL;
    LL_SEARCH_SCALAR(courier->lines, line, topic_id, topic_id);
    if (line == NULL && (line = calloc(1, sizeof *line)) != NULL) {
        line->topic_id = topic_id;
        line->active_ms = monotonic_ms();
        LL_PREPEND(courier->lines, line);
    }
    return line;
}

/* A target that does not answer takes the thread's time, so its pause is longer than the attempt was. */
static void put_off(struct courier *courier, struct line *line, uint64_t waiting, const struct walrus_error *error)
{
    uint64_t now_ms = monotonic_ms();
    const char *noun = line->state.has_results ? "results" : "dead letters";
    line->complained_of = line->pause_ms != 0 && may_work(courier) ? noun : NULL;
    if (line->complained_of != NULL)
        replica_complain(courier->replica, "cannot forward %s to '%s' (%" PRIu64 " waiting, none is lost): %s", noun,
                         line->state.target, waiting, error->message);
    line->pause_ms = line->pause_ms == 0 ? PAUSE_MIN_MS : 2 * line->pause_ms;
    line->pause_ms = line->pause_ms < PAUSE_MAX_MS ? line->pause_ms : PAUSE_MAX_MS;
    line->retry_at_ms = now_ms + line->pause_ms + (now_ms - line->active_ms);
}

/* `cluster recover` leaves a generation, --recover a former id, and a restore skipped ids. */
static enum walrus_code was_set_back(void *context, bool *answer, struct walrus_error *error)
{
    const struct courier *courier = context;
    struct service *directory = courier->node->directory->service;
    struct identity identity;
    struct layout layout;
    uint32_t skipped = 0;
    replica_stored_identity(courier->replica, &identity);
    enum walrus_code code = service_barrier(directory, BARRIER_STRICT, error); /* a stale "no" could lose a letter */
    if (code == WALRUS_OK)
        code = layout_read(directory, READ_STALE, &layout, error);
    if (code == WALRUS_OK)
        code = directory_get_skipped_ids(directory, courier->replica->id, &skipped, error);
    if (code == WALRUS_OK)
        *answer = identity.generation.id != 0 || identity.former_id != 0 ||
                  layout.shards[courier->replica->id].former_id != 0 || skipped != 0;
    return code;
}

static void serve_line(struct service_topic *transit, const struct walrus_topic_info *info, void *context)
{
    struct courier *courier = context;
    struct line *line = find_line(courier, info->id);
    struct walrus_error error;
    uint64_t waiting = info->next_sequence - info->first_sequence;
    if (line == NULL)
        return;
    line->is_listed = true;
    if (!may_work(courier) || monotonic_ms() < line->retry_at_ms)
        return;
    if (waiting == 0) {
        /* The shard refuses this deletion if a letter has come meanwhile, but it checks only transit topics. */
        INVARIANT(name_is_transit(service_topic_name(transit)));
        if (monotonic_ms() - line->active_ms >= courier->node->config.retention_interval_ms)
            (void)service_topic_delete(courier->replica->service, service_topic_name(transit), NULL);
        return;
    }
    line->active_ms = monotonic_ms();
    const struct letter_source source = {was_set_back, courier};
    if (letters_forward(transit, source, courier->node->router, &line->state, &error) != WALRUS_OK) {
        put_off(courier, line, waiting, &error);
        return;
    }
    if (line->complained_of != NULL)
        say(SAY_INFO, "%s reach '%s' again", line->complained_of, line->state.target);
    line->complained_of = NULL;
    line->pause_ms = 0;
    courier->has_forwarded = true;
}

static void drop_unlisted(struct courier *courier)
{
    for (struct line **at = &courier->lines; *at != NULL;) {
        struct line *line = *at;
        if (line->is_listed) {
            line->is_listed = false;
            at = &line->next;
        } else {
            *at = line->next;
            free(line);
        }
    }
}

static void *run(void *argument)
{
    struct courier *courier = argument;
    do {
        courier->has_forwarded = false;
        letters_walk(courier->replica->service, serve_line, courier);
        drop_unlisted(courier);
        if (!courier->has_forwarded)
            sleep_ms(POLL_MS);
    } while (courier->lines != NULL && may_work(courier));
    drop_unlisted(courier); /* now all are */
    courier->has_ended = true;
    return NULL;
}

static void note_transit(struct service_topic *transit, const struct walrus_topic_info *info, void *exists)
{
    (void)transit, (void)info;
    *(bool *)exists = true;
}

void courier_send(struct cluster_node *node, struct replica *replica, struct courier **courier)
{
    struct walrus_error error;
    bool is_needed = false;
    if (*courier != NULL && !(*courier)->has_ended)
        return;
    courier_end(courier);
    letters_walk(replica->service, note_transit, &is_needed);
    struct courier *made = is_needed ? calloc(1, sizeof *made) : NULL;
    if (made == NULL)
        return;
    made->node = node;
    made->replica = replica;
    if (replica_start_thread(&made->thread, "walrus-letters", run, made, &error) == WALRUS_OK) {
        *courier = made;
    } else {
        replica_complain(replica, "cannot forward dead letters: %s; results for other shards wait too", error.message);
        free(made);
    }
}

void courier_end(struct courier **courier)
{
    if (*courier == NULL)
        return;
    (*courier)->must_end = true;
    pthread_join((*courier)->thread, NULL);
    free(*courier);
    *courier = NULL;
}
