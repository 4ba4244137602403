#include "network/cluster/replica/replica_state.h"

#include "service/base/invariant.h"

#define STATES_MAX 5

struct transition {
    bool is_legal;
    unsigned char to;
};

#define GO(from, next) [from] = {true, next}
#define STAY(from) GO(from, from)

/* By event and state. An event that another thread can overtake is legal in the later state, and changes nothing. */
static const struct transition transitions[REPLICA_EVENT_COUNT][STATES_MAX] = {
    [PHASE_STARTED] = {GO(PHASE_OPENING, PHASE_RUNNING), STAY(PHASE_STOPPING), STAY(PHASE_FAILED)},
    [PHASE_STOP_BEGAN] = {GO(PHASE_OPENING, PHASE_STOPPING), GO(PHASE_RUNNING, PHASE_STOPPING), STAY(PHASE_STOPPING),
                          STAY(PHASE_FAILED)},
    [PHASE_GAVE_UP] = {GO(PHASE_OPENING, PHASE_FAILED), GO(PHASE_RUNNING, PHASE_FAILED),
                       GO(PHASE_STOPPING, PHASE_FAILED), STAY(PHASE_FAILED)},

    /* The applier causes all of these, but the Raft loop can also find that the copy is lost. */
    [COPY_LOADED] = {GO(COPY_ABSENT, COPY_SERVING), STAY(COPY_SERVING), STAY(COPY_REPAIRING), STAY(COPY_BLOCKED)},
    [COPY_LOST] = {STAY(COPY_ABSENT), GO(COPY_SERVING, COPY_ABSENT), GO(COPY_REPAIRING, COPY_ABSENT),
                   GO(COPY_BLOCKED, COPY_ABSENT)},
    [COPY_REPAIR_BEGAN] = {STAY(COPY_ABSENT), GO(COPY_SERVING, COPY_REPAIRING)},
    [COPY_REPAIR_ENDED] = {STAY(COPY_ABSENT), STAY(COPY_SERVING), GO(COPY_REPAIRING, COPY_SERVING)},
    [COPY_STUCK] = {STAY(COPY_ABSENT), GO(COPY_SERVING, COPY_BLOCKED), STAY(COPY_BLOCKED)},
    [COPY_UNSTUCK] = {STAY(COPY_ABSENT), STAY(COPY_SERVING), GO(COPY_BLOCKED, COPY_SERVING)},

    [VOTE_DOUBTED] = {GO(VOTE_CAUTIOUS, VOTE_IN_DOUBT), STAY(VOTE_IN_DOUBT), STAY(VOTE_CATCHING_UP),
                      GO(VOTE_CLEARED, VOTE_CATCHING_UP), STAY(VOTE_TRUSTED)},
    [VOTE_TERM_KNOWN] = {GO(VOTE_CAUTIOUS, VOTE_CLEARED), GO(VOTE_IN_DOUBT, VOTE_CATCHING_UP), STAY(VOTE_CATCHING_UP),
                         STAY(VOTE_CLEARED), STAY(VOTE_TRUSTED)},
    [VOTE_WON] = {GO(VOTE_CATCHING_UP, VOTE_CLEARED), STAY(VOTE_CLEARED)},
    [VOTE_FOUNDED] = {STAY(VOTE_CAUTIOUS), GO(VOTE_IN_DOUBT, VOTE_CAUTIOUS), GO(VOTE_CATCHING_UP, VOTE_CLEARED),
                      STAY(VOTE_CLEARED), STAY(VOTE_TRUSTED)},
    [VOTE_CAUGHT_UP] = {GO(VOTE_CAUTIOUS, VOTE_TRUSTED), GO(VOTE_IN_DOUBT, VOTE_TRUSTED),
                        GO(VOTE_CATCHING_UP, VOTE_TRUSTED), GO(VOTE_CLEARED, VOTE_TRUSTED), STAY(VOTE_TRUSTED)},
};

static _Atomic unsigned char *part_of(struct replica_state *state, enum replica_event event)
{
    if (event >= VOTE_DOUBTED)
        return &state->vote;
    return event >= COPY_LOADED ? &state->copy : &state->phase;
}

bool replica_state_note(struct replica_state *state, enum replica_event event)
{
    _Atomic unsigned char *part = part_of(state, event);
    unsigned char from = *part;
    for (;;) {
        const struct transition transition = transitions[event][from];
        INVARIANT(transition.is_legal);
        if (transition.to == from)
            return false;
        if (atomic_compare_exchange_weak(part, &from, transition.to))
            return true;
    }
}

const char *replica_phase_name(enum replica_phase phase)
{
    static const char *const names[] = {"opening", "running", "stopping", "failed"};
    return names[phase];
}

const char *copy_state_name(enum copy_state copy)
{
    static const char *const names[] = {"absent", "serving", "repairing", "blocked"};
    return names[copy];
}

const char *vote_state_name(enum vote_state vote)
{
    static const char *const names[] = {"cautious", "in doubt", "catching up", "cleared", "trusted"};
    return names[vote];
}
