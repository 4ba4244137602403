#include "network/kafka/groups/group.h"

#include <assert.h>
#include <stdlib.h>

static uint64_t earlier(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

static bool is_static(const struct group_member *member)
{
    return member->profile->instance_id.length > 0;
}

static void keep_alive(struct group *group, struct group_member *member, uint64_t now_ms)
{
    member->expires_ms = now_ms + (uint64_t)member->profile->session_timeout_ms;
    group->due_ms = earlier(group->due_ms, member->expires_ms);
}

/* ---- answers ----------------------------------------------------------------------------------------------------- */

static void finish(struct group_answer *answer, enum kafka_error error)
{
    if (answer->member != NULL)
        answer->member->waiting = NULL;
    answer->member = NULL;
    answer->error = error;
    answer->is_done = true;
    if (answer->wake != NULL)
        answer->wake(answer);
}

/* A member that repeats a request on a new connection no longer listens on the old one. */
static void await(struct group_member *member, struct group_answer *answer)
{
    if (member->waiting != NULL)
        finish(member->waiting, KAFKA_E_REBALANCE_IN_PROGRESS);
    member->waiting = answer;
    answer->member = member;
}

static struct group_peer peer_of(const struct group *group, const struct group_member *member)
{
    return (struct group_peer){slice_of_text(member->id), member->profile->instance_id,
                               profile_protocol(member->profile, group_protocol(group))->metadata};
}

/* Answers the member's join or sync. The member leads if `leader_id` is its own. */
static void answer_member(struct group *group, struct group_member *member, const char *leader_id, uint64_t now_ms)
{
    struct group_answer *answer = member->waiting;
    size_t peer_count = strcmp(leader_id, member->id) == 0 ? HASH_COUNT(group->members) : 0;
    size_t bytes = 2 * (size_t)MEMBER_ID_SIZE + member->profile->protocol_type.length + group->protocol_length +
                   member->assignment.length;
    for (struct group_member *each = peer_count > 0 ? group->members : NULL; each != NULL; each = each->hh.next) {
        struct group_peer peer = peer_of(group, each);
        bytes += sizeof peer + peer.member_id.length + peer.instance_id.length + peer.metadata.length;
    }
    keep_alive(group, member, now_ms);
    answer->peers = malloc(bytes);
    if (answer->peers == NULL) {
        finish(answer, KAFKA_E_COORDINATOR_NOT_AVAILABLE);
        return;
    }
    char *end = (char *)(answer->peers + peer_count);
    for (struct group_member *each = peer_count > 0 ? group->members : NULL; each != NULL; each = each->hh.next) {
        struct group_peer *peer = &answer->peers[answer->peer_count++];
        *peer = peer_of(group, each);
        peer->member_id = slice_copy_to(&end, peer->member_id);
        peer->instance_id = slice_copy_to(&end, peer->instance_id);
        peer->metadata = slice_copy_to(&end, peer->metadata);
    }
    answer->generation = group->generation;
    answer->member_id = slice_copy_to(&end, slice_of_text(member->id));
    answer->leader_id = slice_copy_to(&end, slice_of_text(leader_id));
    answer->protocol_type = slice_copy_to(&end, member->profile->protocol_type);
    answer->protocol = slice_copy_to(&end, group_protocol(group));
    answer->assignment = slice_copy_to(&end, member->assignment);
    member->was_answered = true;
    finish(answer, KAFKA_E_NONE);
}

void group_answer_free(struct group_answer *answer)
{
    free(answer->peers);
    answer->peers = NULL;
}

/* ---- members ----------------------------------------------------------------------------------------------------- */

static struct group_member *find_member(const struct group *group, struct walrus_slice id)
{
    struct group_member *member = NULL;
    if (id.length > 0 && id.length < MEMBER_ID_SIZE)
        HASH_FIND(hh, group->members, id.data, (unsigned)id.length, member);
    return member;
}

static struct group_member *find_instance(const struct group *group, struct walrus_slice instance_id)
{
    if (instance_id.length == 0)
        return NULL;
    for (struct group_member *member = group->members; member != NULL; member = member->hh.next) {
        if (slices_equal(member->profile->instance_id, instance_id))
            return member;
    }
    return NULL;
}

static enum kafka_error identify(const struct group *group, struct walrus_slice member_id,
                                 struct walrus_slice instance_id, struct group_member **member)
{
    *member = find_member(group, member_id);
    if (*member != NULL && (instance_id.length == 0 || slices_equal((*member)->profile->instance_id, instance_id)))
        return KAFKA_E_NONE;
    return find_instance(group, instance_id) != NULL ? KAFKA_E_FENCED_INSTANCE_ID : KAFKA_E_UNKNOWN_MEMBER_ID;
}

static enum kafka_error admit(const struct group *group, const struct group_caller *caller,
                              struct group_member **member)
{
    enum kafka_error error = identify(group, caller->member_id, caller->instance_id, member);
    return error == KAFKA_E_NONE && caller->generation != group->generation ? KAFKA_E_ILLEGAL_GENERATION : error;
}

static void drop_assignment(struct group *group, struct group_member *member)
{
    group->pool->bytes -= member->assignment.length;
    free((void *)member->assignment.data);
    member->assignment = (struct walrus_slice){0};
}

static void remove_member(struct group *group, struct group_member *member, enum kafka_error error)
{
    if (member->waiting != NULL)
        finish(member->waiting, error);
    if (group->leader == member)
        group->leader = NULL;
    assert((member->hh.prev == NULL) == (group->members == member));
    HASH_DELETE(hh, group->members, member);
    drop_assignment(group, member);
    group->pool->members--;
    group->pool->bytes -= profile_bytes(member->profile);
    free(member->profile);
    free(member);
}

/* An empty `id` is replaced by a new one. */
static struct group_member *add_member(struct group *group, struct walrus_slice id,
                                       const struct member_profile *profile)
{
    struct group_member *member = calloc(1, sizeof *member);
    if (member == NULL)
        return NULL;
    if (id.length > 0)
        memcpy(member->id, id.data, id.length);
    else
        member_id_issue(&group->pool->ids, profile, member->id);
    member->profile = profile_copy(profile);
    if (member->profile != NULL)
        HASH_ADD_STR(group->members, id, member);
    if (member->hh.tbl == NULL) {
        free(member->profile);
        free(member);
        return NULL;
    }
    group->pool->members++;
    group->pool->bytes += profile_bytes(profile);
    return member;
}

static bool update_member(struct group *group, struct group_member *member, const struct member_profile *profile)
{
    struct member_profile *copy = profile_copy(profile);
    if (copy == NULL)
        return false;
    group->pool->bytes = group->pool->bytes - profile_bytes(member->profile) + profile_bytes(copy);
    free(member->profile);
    member->profile = copy;
    return true;
}

/* ---- protocols --------------------------------------------------------------------------------------------------- */

static bool all_support(const struct group *group, struct walrus_slice protocol, const struct group_member *except)
{
    for (struct group_member *member = group->members; member != NULL; member = member->hh.next) {
        if (member != except && profile_protocol(member->profile, protocol) == NULL)
            return false;
    }
    return true;
}

/* Keeps the invariant that all members have one protocol type and at least one protocol in common. */
static bool fits_in(const struct group *group, const struct member_profile *profile, const struct group_member *former)
{
    const struct group_member *other = former != NULL && group->members == former ? former->hh.next : group->members;
    if (other != NULL && !slices_equal(other->profile->protocol_type, profile->protocol_type))
        return false;
    for (size_t i = 0; i < profile->protocol_count; i++) {
        if (all_support(group, profile->protocols[i].name, former))
            return true;
    }
    return false;
}

/* Each member votes for its first protocol that all support. The leader's order breaks a tie. */
static void select_protocol(struct group *group)
{
    const struct member_profile *leader = group->leader->profile;
    bool is_common[MEMBER_PROTOCOLS_MAX] = {0};
    size_t votes[MEMBER_PROTOCOLS_MAX] = {0};
    for (size_t i = 0; i < leader->protocol_count; i++)
        is_common[i] = all_support(group, leader->protocols[i].name, NULL);
    for (struct group_member *member = group->members; member != NULL; member = member->hh.next) {
        for (size_t i = 0; i < member->profile->protocol_count; i++) {
            const struct member_protocol *choice = profile_protocol(leader, member->profile->protocols[i].name);
            if (choice != NULL && is_common[choice - leader->protocols]) {
                votes[choice - leader->protocols]++;
                break;
            }
        }
    }
    size_t best = 0;
    for (size_t i = 1; i < leader->protocol_count; i++)
        best = votes[i] > votes[best] ? i : best;
    group->protocol_length = leader->protocols[best].name.length;
    memcpy(group->protocol, leader->protocols[best].name.data, group->protocol_length);
}

/* ---- rebalancing ------------------------------------------------------------------------------------------------- */

static void start_timeout(struct group *group, uint64_t now_ms)
{
    int32_t longest_ms = 1;
    for (struct group_member *member = group->members; member != NULL; member = member->hh.next)
        longest_ms =
            member->profile->rebalance_timeout_ms > longest_ms ? member->profile->rebalance_timeout_ms : longest_ms;
    group->give_up_ms = now_ms + (uint64_t)longest_ms;
    group->due_ms = earlier(group->due_ms, group->give_up_ms);
}

static void start_joining(struct group *group, uint64_t now_ms)
{
    if (group->state == GROUP_JOINING)
        return;
    group->state = GROUP_JOINING;
    group->gathered_ms = 0;
    group->may_lack_topics = false;
    start_timeout(group, now_ms);
    for (struct group_member *member = group->members; member != NULL; member = member->hh.next) {
        drop_assignment(group, member);
        if (member->waiting != NULL) {
            finish(member->waiting, KAFKA_E_REBALANCE_IN_PROGRESS);
            keep_alive(group, member, now_ms);
        }
    }
}

static void start_generation(struct group *group, uint64_t now_ms)
{
    if (group->leader == NULL || group->leader->waiting == NULL) {
        group->leader = group->members;
        while (group->leader != NULL && group->leader->waiting == NULL)
            group->leader = group->leader->hh.next;
    }
    start_timeout(group, now_ms);
    if (group->leader == NULL)
        return; /* only absent static members are left: wait for one of them, or for their sessions to end */
    group->state = GROUP_SYNCING;
    group->generation = group->generation == INT32_MAX ? 1 : group->generation + 1;
    select_protocol(group);
    for (struct group_member *member = group->members; member != NULL; member = member->hh.next) {
        if (member->waiting != NULL)
            answer_member(group, member, group->leader->id, now_ms);
    }
}

/* Ends the joining if nobody is missing. */
static void advance(struct group *group, uint64_t now_ms)
{
    if (group->members == NULL) {
        group->state = GROUP_EMPTY;
        group->protocol_length = 0;
        group->may_lack_topics = false;
        return;
    }
    if (group->state != GROUP_JOINING)
        return;
    if (now_ms < group->gathered_ms) {
        group->due_ms = earlier(group->due_ms, group->gathered_ms);
        return;
    }
    for (struct group_member *member = group->members; member != NULL; member = member->hh.next) {
        if (member->waiting == NULL)
            return;
    }
    start_generation(group, now_ms);
}

static void expel(struct group *group, struct group_member *member, uint64_t now_ms)
{
    remove_member(group, member, KAFKA_E_UNKNOWN_MEMBER_ID);
    start_joining(group, now_ms);
    advance(group, now_ms);
}

void group_rebalance(struct group *group, uint64_t now_ms)
{
    assert(group->members != NULL);
    start_joining(group, now_ms);
}

void group_tick(struct group *group, uint64_t now_ms)
{
    bool is_late = (group->state == GROUP_JOINING || group->state == GROUP_SYNCING) && now_ms >= group->give_up_ms;
    bool has_lost = false;
    group->due_ms = GROUP_NEVER;
    for (struct group_member *member = group->members, *next = NULL; member != NULL; member = next) {
        next = member->hh.next;
        if (member->waiting != NULL)
            continue;
        /* A static member keeps its partitions through a rebalance that it misses. */
        if (now_ms >= member->expires_ms || (is_late && (group->state == GROUP_SYNCING || !is_static(member)))) {
            remove_member(group, member, KAFKA_E_UNKNOWN_MEMBER_ID);
            has_lost = true;
        } else {
            group->due_ms = earlier(group->due_ms, member->expires_ms);
        }
    }
    if (is_late && group->state == GROUP_JOINING)
        start_generation(group, now_ms);
    else if (has_lost || is_late)
        start_joining(group, now_ms);
    advance(group, now_ms);
    if (group->state == GROUP_JOINING || group->state == GROUP_SYNCING)
        group->due_ms = earlier(group->due_ms, group->give_up_ms);
}

/* ---- joining ----------------------------------------------------------------------------------------------------- */

static enum kafka_error check_profile(const struct member_profile *profile)
{
    if (profile->session_timeout_ms < SESSION_TIMEOUT_MS_MIN || profile->session_timeout_ms > SESSION_TIMEOUT_MS_MAX)
        return KAFKA_E_INVALID_SESSION_TIMEOUT;
    if (profile->protocol_type.length == 0 || profile->protocol_count == 0)
        return KAFKA_E_INCONSISTENT_GROUP_PROTOCOL;
    if (profile->protocol_count > MEMBER_PROTOCOLS_MAX || profile->protocol_type.length > MEMBER_NAME_BYTES_MAX ||
        profile->instance_id.length > MEMBER_NAME_BYTES_MAX || profile_bytes(profile) > MEMBER_BYTES_MAX)
        return KAFKA_E_INVALID_REQUEST;
    for (size_t i = 0; i < profile->protocol_count; i++) {
        if (profile->protocols[i].name.length == 0 || profile->protocols[i].name.length > MEMBER_NAME_BYTES_MAX)
            return KAFKA_E_INVALID_REQUEST;
    }
    return KAFKA_E_NONE;
}

/* `former` is the member that `profile` updates or replaces, or NULL. */
static enum kafka_error check_join(const struct group *group, const struct member_profile *profile,
                                   const struct group_member *former)
{
    const struct group_pool *pool = group->pool;
    if (!fits_in(group, profile, former))
        return KAFKA_E_INCONSISTENT_GROUP_PROTOCOL;
    if (former == NULL && (pool->members >= pool->members_max || HASH_COUNT(group->members) >= pool->group_members_max))
        return KAFKA_E_GROUP_MAX_SIZE_REACHED;
    size_t freed_bytes = former != NULL ? profile_bytes(former->profile) : 0;
    return pool->bytes - freed_bytes + profile_bytes(profile) > pool->bytes_max ? KAFKA_E_GROUP_MAX_SIZE_REACHED
                                                                                : KAFKA_E_NONE;
}

static void join_rebalance(struct group *group, struct group_member *member, struct group_answer *answer,
                           uint64_t now_ms)
{
    start_joining(group, now_ms);
    await(member, answer);
    advance(group, now_ms);
}

static void join_new(struct group *group, struct group_member *member, struct group_answer *answer, uint64_t now_ms)
{
    bool is_gathering = group->state == GROUP_EMPTY || (group->state == GROUP_JOINING && now_ms < group->gathered_ms);
    start_joining(group, now_ms);
    if (is_gathering)
        group->gathered_ms = earlier(now_ms + group->pool->gather_ms, group->give_up_ms);
    join_rebalance(group, member, answer, now_ms);
}

/* A static member that restarts takes over its assignment, and the others notice nothing. */
static void join_in_place(struct group *group, struct group_member *member, struct group_member *former,
                          struct group_answer *answer, uint64_t now_ms)
{
    bool continues = group->state == GROUP_STABLE &&
                     profiles_have_same_topics(member->profile, former->profile, group_protocol(group));
    char leader_id[MEMBER_ID_SIZE] = "";
    /* A leader must know that it leads, because it watches for new partitions. An old client would compute an
     * assignment that nobody gets, so it is given its former id as the leader's. */
    answer->skips_assignment = continues && group->leader == former && answer->can_skip_assignment;
    if (continues)
        memcpy(leader_id, answer->skips_assignment ? member->id : group->leader->id, sizeof leader_id);
    if (group->leader == former)
        group->leader = member;
    member->assignment = former->assignment;
    former->assignment = (struct walrus_slice){0};
    remove_member(group, former, KAFKA_E_FENCED_INSTANCE_ID);
    if (continues) {
        await(member, answer);
        answer_member(group, member, leader_id, now_ms);
    } else {
        join_rebalance(group, member, answer, now_ms);
    }
}

static void join_again(struct group *group, struct group_member *member, const struct member_profile *profile,
                       struct group_answer *answer, uint64_t now_ms)
{
    /* The leader of a stable group joins again when it sees new partitions. Any other repeat has lost its answer. */
    bool is_repeat = (group->state == GROUP_SYNCING || (group->state == GROUP_STABLE && member != group->leader)) &&
                     profiles_have_same_protocols(member->profile, profile);
    if (!update_member(group, member, profile)) {
        finish(answer, KAFKA_E_COORDINATOR_NOT_AVAILABLE);
    } else if (is_repeat) {
        await(member, answer);
        answer_member(group, member, group->leader->id, now_ms);
    } else {
        join_rebalance(group, member, answer, now_ms);
    }
}

void group_join(struct group *group, struct walrus_slice member_id, const struct member_profile *profile,
                struct group_answer *answer, uint64_t now_ms)
{
    struct group_member *former = NULL;
    enum kafka_error error = check_profile(profile);
    if (member_id.length == 0)
        former = find_instance(group, profile->instance_id);
    else if (error == KAFKA_E_NONE && !member_id_accept(&group->pool->ids, profile, member_id))
        error = identify(group, member_id, profile->instance_id, &former);
    if (error == KAFKA_E_NONE)
        error = check_join(group, profile, former);
    if (error != KAFKA_E_NONE) {
        finish(answer, error);
        return;
    }
    if (former != NULL && member_id.length > 0) {
        join_again(group, former, profile, answer, now_ms);
        return;
    }
    struct group_member *member = add_member(group, member_id, profile);
    if (member == NULL)
        finish(answer, KAFKA_E_COORDINATOR_NOT_AVAILABLE);
    else if (former != NULL)
        join_in_place(group, member, former, answer, now_ms);
    else
        join_new(group, member, answer, now_ms);
}

/* ---- the other requests ------------------------------------------------------------------------------------------ */

static enum kafka_error store_assignment(struct group *group, struct group_member *member, struct walrus_slice bytes)
{
    if (member == NULL || bytes.length == 0)
        return KAFKA_E_NONE;
    drop_assignment(group, member);
    if (bytes.length > MEMBER_BYTES_MAX || group->pool->bytes + bytes.length > group->pool->bytes_max)
        return KAFKA_E_GROUP_MAX_SIZE_REACHED;
    char *copy = malloc(bytes.length);
    if (copy == NULL)
        return KAFKA_E_COORDINATOR_NOT_AVAILABLE;
    member->assignment = slice_copy_to(&copy, bytes);
    group->pool->bytes += bytes.length;
    return KAFKA_E_NONE;
}

static bool is_other(struct walrus_slice stated, struct walrus_slice actual)
{
    return stated.length > 0 && !slices_equal(stated, actual);
}

void group_sync(struct group *group, const struct group_sync *sync, struct group_answer *answer, uint64_t now_ms)
{
    struct group_member *member = NULL;
    enum kafka_error error = admit(group, &sync->caller, &member);
    if (error == KAFKA_E_NONE && group->state == GROUP_JOINING)
        error = KAFKA_E_REBALANCE_IN_PROGRESS;
    if (error == KAFKA_E_NONE && (is_other(sync->protocol_type, member->profile->protocol_type) ||
                                  is_other(sync->protocol, group_protocol(group))))
        error = KAFKA_E_INCONSISTENT_GROUP_PROTOCOL;
    if (error != KAFKA_E_NONE) {
        finish(answer, error);
        return;
    }
    if (group->state == GROUP_SYNCING && member == group->leader) {
        for (size_t i = 0; error == KAFKA_E_NONE && i < sync->assignment_count; i++)
            error =
                store_assignment(group, find_member(group, sync->assignments[i].member_id), sync->assignments[i].bytes);
        if (error != KAFKA_E_NONE) {
            finish(answer, error);
            start_joining(group, now_ms);
            return;
        }
        group->state = GROUP_STABLE;
        for (struct group_member *each = group->members; each != NULL; each = each->hh.next) {
            if (each->waiting != NULL)
                answer_member(group, each, "", now_ms);
        }
    }
    await(member, answer);
    if (group->state == GROUP_STABLE)
        answer_member(group, member, "", now_ms);
}

enum kafka_error group_heartbeat(struct group *group, const struct group_caller *caller, uint64_t now_ms)
{
    struct group_member *member = NULL;
    enum kafka_error error = admit(group, caller, &member);
    if (error != KAFKA_E_NONE)
        return error;
    keep_alive(group, member, now_ms);
    return group->state == GROUP_JOINING ? KAFKA_E_REBALANCE_IN_PROGRESS : KAFKA_E_NONE;
}

enum kafka_error group_leave(struct group *group, const struct group_caller *caller, uint64_t now_ms)
{
    struct group_member *member = caller->member_id.length == 0 ? find_instance(group, caller->instance_id) : NULL;
    enum kafka_error error =
        member != NULL ? KAFKA_E_NONE : identify(group, caller->member_id, caller->instance_id, &member);
    if (error == KAFKA_E_NONE)
        expel(group, member, now_ms);
    return error;
}

enum kafka_error group_check_commit(struct group *group, const struct group_caller *caller, uint64_t now_ms)
{
    struct group_member *member = NULL;
    if (group->state == GROUP_EMPTY && caller->generation < 0)
        return KAFKA_E_NONE;
    enum kafka_error error = admit(group, caller, &member);
    if (error != KAFKA_E_NONE)
        return error;
    keep_alive(group, member, now_ms);
    /* Members commit before they join again. In a new generation they own nothing until the assignment arrives. */
    return group->state == GROUP_SYNCING ? KAFKA_E_REBALANCE_IN_PROGRESS : KAFKA_E_NONE;
}

void group_abandon(struct group *group, struct group_answer *answer, uint64_t now_ms)
{
    struct group_member *member = answer->member;
    if (member == NULL)
        return;
    finish(answer, KAFKA_E_COORDINATOR_NOT_AVAILABLE);
    if (member->was_answered)
        keep_alive(group, member, now_ms);
    else
        expel(group, member, now_ms);
}

void group_clear(struct group *group, enum kafka_error error)
{
    while (group->members != NULL)
        remove_member(group, group->members, error);
    advance(group, 0);
}

bool group_adopt(struct group *group, struct walrus_slice id, const struct member_profile *profile,
                 struct walrus_slice assignment, uint64_t now_ms)
{
    if (id.length == 0 || id.length >= MEMBER_ID_SIZE || check_profile(profile) != KAFKA_E_NONE ||
        check_join(group, profile, NULL) != KAFKA_E_NONE)
        return false;
    struct group_member *member = add_member(group, id, profile);
    if (member == NULL)
        return false;
    member->was_answered = true;
    keep_alive(group, member, now_ms);
    return store_assignment(group, member, assignment) == KAFKA_E_NONE;
}

void group_resume(struct group *group, int32_t generation, struct walrus_slice protocol, struct walrus_slice leader_id,
                  uint64_t now_ms)
{
    group->generation = generation;
    group->leader = find_member(group, leader_id);
    if (group->leader != NULL && all_support(group, protocol, NULL)) {
        group->state = GROUP_STABLE;
        group->protocol_length = protocol.length;
        memcpy(group->protocol, protocol.data, protocol.length);
    } else if (group->members != NULL) {
        start_joining(group, now_ms);
    }
}
