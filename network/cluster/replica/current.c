#include "network/cluster/replica/current.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "network/cluster/replica/health.h"

#define RETRY_MS 5

struct position {
    uint64_t term;
    bool leads;
    bool confirms; /* it remembers its votes */
    uint64_t change_index;
    uint64_t members_index;
};

enum outcome { ROUND_FAILED, ROUND_CONFIRMED, ROUND_UNSUPPORTED };

struct round {
    enum outcome outcome;
    uint64_t number; /* current.begun_count when it began */
    uint64_t term;
    uint64_t index;
};

struct line {
    uint64_t id; /* 0: not connected */
    struct peer peer;
};

struct current {
    struct line lines[MEMBERS_MAX]; /* for the thread that runs the round */
    pthread_mutex_t mutex;          /* guards the rest */
    pthread_cond_t ended;
    uint64_t begun_count;
    uint64_t ended_count;
    struct round last;
    _Atomic uint64_t missed_index; /* a majority had confirmed it, but a read has timed out before it was applied */
};

enum walrus_code current_create(struct replica *replica, struct walrus_error *error)
{
    replica->current = malloc(sizeof *replica->current);
    if (replica->current == NULL)
        return service_fail_memory(error, "start the node");
    *replica->current = (struct current){.mutex = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};
    return WALRUS_OK;
}

static void hang_up(struct line *line)
{
    if (line->id != 0)
        peer_close(&line->peer);
    line->id = 0;
}

void current_destroy(struct current *current)
{
    for (unsigned i = 0; current != NULL && i < MEMBERS_MAX; i++)
        hang_up(&current->lines[i]);
    free(current);
}

/* The term comes last: if it is still the leader's, so was the index. */
static struct position own_position(struct replica *replica)
{
    uint64_t leading_term = replica->leading_term;
    struct position position = {.change_index = replica->last_change_index, .members_index = replica->members_index};
    position.term = replica->term;
    position.leads = leading_term != 0 && leading_term == position.term;
    position.confirms = replica_is_running(replica) && !replica_in_doubt(replica);
    return position;
}

void current_answer(struct replica *replica, struct buffer *reply)
{
    const struct position position = own_position(replica);
    wire_put_number(reply, position.term);
    wire_put_number(reply, position.leads);
    wire_put_number(reply, position.confirms);
    wire_put_number(reply, position.change_index);
    wire_put_number(reply, position.members_index);
}

/* ---- one round ---- */

/* Whom a round asks. */
struct quorum {
    uint64_t leader;
    uint64_t members_index;
    unsigned voter_count;
    bool includes_self;
    unsigned count;
    struct line *lines[MEMBERS_MAX];
    uint64_t ids[MEMBERS_MAX];
    char addresses[MEMBERS_MAX][ADDRESS_MAX];
};

static void add_member(struct current *current, struct quorum *quorum, const struct replica_view *view, unsigned at)
{
    /* A member that counted twice could make a minority pass for a majority. */
    INVARIANT(view->members[at].id != view->id);
    for (unsigned i = 0; i < quorum->count; i++)
        INVARIANT(quorum->ids[i] != view->members[at].id);
    quorum->lines[quorum->count] = &current->lines[at];
    quorum->ids[quorum->count] = view->members[at].id;
    memcpy(quorum->addresses[quorum->count++], view->members[at].address, ADDRESS_MAX);
}

/* The leader, and as few other voters as make a majority. It takes only those that answered their last status call. */
static enum outcome choose(struct replica *replica, struct quorum *quorum)
{
    const struct replica_view *view = &replica->view;
    unsigned voters = 0;
    pthread_mutex_lock(&replica->mutex);
    const struct member *self = view_member(view, view->id);
    const struct member *leader = view_member(view, view->leader);
    quorum->leader = view->leader;
    quorum->members_index = view->members_index;
    /* A follower in doubt may have forgotten a later term, so it cannot confirm that there is none. */
    quorum->includes_self = self != NULL && self->is_voter && (self == leader || !replica_in_doubt(replica));
    quorum->count = 0;
    if (leader != NULL && leader != self)
        add_member(replica->current, quorum, view, (unsigned)(leader - view->members));
    for (unsigned i = 0; i < view->member_count; i++)
        voters += view->members[i].is_voter;
    for (unsigned i = 0; i < view->member_count && 2 * (quorum->count + quorum->includes_self) <= voters; i++) {
        const struct member *member = &view->members[i];
        const struct report *report = replica_report_locked(replica, member->id);
        if (member->is_voter && member != self && member != leader && report->answers && !report->in_doubt &&
            !report->is_slow)
            add_member(replica->current, quorum, view, i);
    }
    quorum->voter_count = voters;
    bool is_majority = 2 * (quorum->count + quorum->includes_self) > voters;
    pthread_mutex_unlock(&replica->mutex);
    if (leader == NULL)
        return ROUND_FAILED;
    /* A barrier command also finds a majority that the status calls have not found. */
    return is_majority ? ROUND_CONFIRMED : ROUND_UNSUPPORTED;
}

static bool send_call(struct replica *replica, struct line *line, uint64_t id, const char *address)
{
    enum walrus_code code = WALRUS_OK;
    if (line->id != id || strcmp(line->peer.address, address) != 0) {
        hang_up(line);
        line->id = id;
        code = peer_dial(replica, address, id, PURPOSE_CALLS, &line->peer, NULL);
    }
    return code == WALRUS_OK &&
           peer_send(&line->peer, &(struct peer_call){.operation = CALL_POSITION}, PEER_TIMEOUT_MS, NULL) == WALRUS_OK;
}

/* Another voter can answer for a slow one. A slow leader would only get the same question on a new connection. */
static uint64_t patience_ms(const struct replica *replica, bool is_leader)
{
    const uint64_t voter_ms = replica->config.election_timeout_ms / 2;
    return is_leader ? MAX(voter_ms, PEER_TIMEOUT_MS) : voter_ms;
}

static enum walrus_code receive_position(struct line *line, uint64_t timeout_ms, struct position *position)
{
    struct walrus_slice got = {0};
    enum walrus_code code = peer_receive(&line->peer, timeout_ms, &got, NULL);
    struct wire_reader from = {.at = got.data, .left = code == WALRUS_OK ? got.length : 0};
    position->term = wire_number(&from);
    position->leads = wire_number(&from) != 0;
    position->confirms = wire_number(&from) != 0;
    position->change_index = wire_number(&from);
    position->members_index = wire_number(&from);
    return code == WALRUS_OK && from.failed ? WALRUS_E_IO : code;
}

static void give_up_on(struct replica *replica, struct line *line)
{
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        replica->reports[i].is_slow |= replica->reports[i].id == line->id;
    pthread_mutex_unlock(&replica->mutex);
    hang_up(line);
}

static struct round run_round(struct replica *replica)
{
    struct quorum quorum;
    struct round round = {.outcome = choose(replica, &quorum)};
    if (round.outcome != ROUND_CONFIRMED)
        return round;
    struct position leader = own_position(replica);
    unsigned confirmed = quorum.includes_self;
    uint64_t highest_term = quorum.includes_self ? leader.term : 0;
    for (unsigned i = 0; i < quorum.count; i++) {
        if (!send_call(replica, quorum.lines[i], quorum.ids[i], quorum.addresses[i]))
            give_up_on(replica, quorum.lines[i]);
    }
    for (unsigned i = 0; i < quorum.count; i++) {
        struct position position = {0};
        const uint64_t timeout_ms = patience_ms(replica, quorum.ids[i] == quorum.leader);
        enum walrus_code code =
            quorum.lines[i]->id != 0 ? receive_position(quorum.lines[i], timeout_ms, &position) : WALRUS_E_IO;
        if (code != WALRUS_OK && quorum.lines[i]->id != 0)
            give_up_on(replica, quorum.lines[i]);
        if (code != WALRUS_OK || (!position.confirms && !position.leads))
            round.outcome = ROUND_FAILED;
        else
            confirmed++;
        if (quorum.ids[i] == quorum.leader)
            leader = position;
        highest_term = position.term > highest_term ? position.term : highest_term;
    }
    /*
     * A later leader needs the votes of a majority, so one of the voters that were asked would know its term. That
     * leader may have committed changes which this one lacks.
     */
    if (round.outcome == ROUND_CONFIRMED && (!leader.leads || highest_term > leader.term))
        round.outcome = ROUND_FAILED;
    else if (round.outcome == ROUND_CONFIRMED && leader.members_index != quorum.members_index)
        round.outcome = ROUND_UNSUPPORTED; /* this node does not know who makes a majority */
    if (round.outcome == ROUND_CONFIRMED) {
        INVARIANT(2 * confirmed > quorum.voter_count);
        INVARIANT(leader.leads && leader.term >= highest_term);
    }
    round.term = leader.term;
    round.index = leader.change_index;
    return round;
}

/* Only a round that begins after the read counts for it. */
static struct round share_round(struct replica *replica)
{
    struct current *current = replica->current;
    pthread_mutex_lock(&current->mutex);
    uint64_t begun_before = current->begun_count;
    for (uint64_t wanted = current->begun_count + 1; current->ended_count < wanted;) {
        if (current->begun_count > current->ended_count) {
            pthread_cond_wait(&current->ended, &current->mutex);
            continue;
        }
        uint64_t number = ++current->begun_count;
        INVARIANT(number == current->ended_count + 1); /* the lines serve one round at a time */
        pthread_mutex_unlock(&current->mutex);
        struct round round = run_round(replica);
        pthread_mutex_lock(&current->mutex);
        round.number = number;
        current->last = round;
        current->ended_count++;
        pthread_cond_broadcast(&current->ended);
    }
    struct round round = current->last;
    INVARIANT(round.number > begun_before);
    pthread_mutex_unlock(&current->mutex);
    return round;
}

/* A later leader may not have the entry, so a new term needs a new round. */
static bool await_applied(struct replica *replica, const struct round *round, uint64_t deadline_ms)
{
    bool applied = replica->machine.applied_index >= round->index;
    if (applied)
        return true;
    replica->reader_count++;
    pthread_mutex_lock(&replica->mutex);
    while (!(applied = replica->machine.applied_index >= round->index || replica->view.applied_index >= round->index) &&
           replica->term <= round->term && !replica_is_stopping(replica) && monotonic_ms() < deadline_ms)
        wait_ms(&replica->applied, &replica->mutex, RETRY_MS);
    pthread_mutex_unlock(&replica->mutex);
    replica->reader_count--;
    return applied;
}

bool current_await(void *context)
{
    struct replica *replica = context;
    uint64_t deadline_ms = monotonic_ms() + replica->config.write_timeout_ms;
    uint64_t confirmed_index = 0;
    INVARIANT(!wait_scope_is_loop());
    do {
        const struct round round = share_round(replica);
        if (round.outcome == ROUND_UNSUPPORTED)
            return false;
        if (round.outcome == ROUND_CONFIRMED && await_applied(replica, &round, deadline_ms))
            return true;
        if (round.outcome == ROUND_CONFIRMED)
            confirmed_index = round.index;
    } while (monotonic_ms() < deadline_ms && !outbox_is_stalled(replica->outbox) && replica_wait(replica, RETRY_MS));
    if (confirmed_index != 0)
        replica->current->missed_index = confirmed_index;
    outbox_stall(replica->outbox);
    return true;
}

/* The view does not show it if the Raft loop waits for the disk. */
static bool has_leading_peer(struct replica *replica)
{
    bool found = false;
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        found |= replica->reports[i].answers && replica->reports[i].is_leader;
    pthread_mutex_unlock(&replica->mutex);
    return found;
}

enum walrus_code current_check_stale(void *context, struct walrus_error *error)
{
    struct replica *replica = context;
    pthread_mutex_lock(&replica->mutex);
    const struct report *leader = replica_report_locked(replica, replica->view.leader);
    bool others_go_on = leader->answers && leader->is_leader && leader->room_bytes > 0;
    pthread_mutex_unlock(&replica->mutex);
    if (health_is_stalled(replica) && has_leading_peer(replica))
        return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                            "this node has fallen behind, because its disk has stalled; use another node");
    if (others_go_on && (replica->is_full || replica->space.is_starved || replica_is_blocked(replica)))
        return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                            "this node has fallen behind, because its disk is full or it is healing; use another node");
    /* A read may be out of date only for want of a majority. */
    if ((replica_in_doubt(replica) || replica->machine.applied_index < replica->current->missed_index) &&
        has_leading_peer(replica))
        return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                            "this node has fallen behind, and is still catching up; use another node");
    if (replica_has_siblings(replica))
        return service_fail(error, WALRUS_E_TIMED_OUT, EIO,
                            "shard %" PRIu64 " has no majority; see 'walrus cluster status'", replica->id);
    return WALRUS_OK;
}
