/*
 * shard_names.pml - the assignment of a name to a shard: network/cluster/machine/fence.c, network/cluster/shards/directory.c and
 * reconciler_names.c, and network/remote/router/creation.c.
 *
 * Raft is assumed, so each change of the directory or of a shard is one step. Any time may pass between two steps of a
 * process, which covers delayed requests and reconcilers that lead no more. The model follows one name. Other names
 * matter only because their retirement raises a shard's floor.
 *
 * What must hold:
 *  - a shard that has the name, or a deleted topic of it, is the one that the directory names; so no two shards have it;
 *  - a creator gets an answer after a bounded number of attempts.
 */
#ifndef CREATORS
#define CREATORS 2
#endif
#ifndef CHANGES
#define CHANGES 2 /* deletions, purges and retirements of other names, together */
#endif
#ifndef RECONCILERS
#define RECONCILERS 2
#endif
#define ATTEMPTS_MAX (CREATORS + RECONCILERS + CHANGES)
#define NONE 9

/* The directory. */
byte assigned = NONE, ticket, next_ticket = 1;

/* The shards. */
byte floor[2] = 1;
bool is_live[2], is_restorable[2];

#define HOLDS(shard) (is_live[shard] || is_restorable[shard])
#define MAX(a, b) (a > b -> a : b)

inline check()
{
    assert((!HOLDS(0) || assigned == 0) && (!HOLDS(1) || assigned == 1))
}

inline choose(shard)
{
    if
    :: shard = 0
    :: shard = 1
    fi
}

/* directory_put() */
inline put(shard)
{
    if
    :: assigned == NONE -> assigned = shard; ticket = next_ticket; next_ticket++
    :: else
    fi
}

/* directory_retire(): first fence_retire() on the shard, and then the removal from the directory. */
inline retire(shard, old, is_busy)
{
    atomic {
#ifdef BUG_FORGETS_DELETED_TOPICS
        is_busy = is_live[shard];
#else
        is_busy = HOLDS(shard);
#endif
#if defined(BUG_FLOOR_AT_THE_TICKET)
        floor[shard] = (is_busy -> floor[shard] : MAX(floor[shard], old))
#elif defined(BUG_FLOOR_GOES_DOWN)
        floor[shard] = (is_busy -> floor[shard] : old + 1)
#else
        floor[shard] = (is_busy -> floor[shard] : MAX(floor[shard], old + 1))
#endif
    }
    atomic {
        if
#ifdef BUG_REMOVES_ANY_TICKET
        :: !is_busy -> assigned = NONE; ticket = 0
#else
        :: !is_busy && ticket == old -> assigned = NONE; ticket = 0
#endif
        :: else
        fi;
        check()
    }
}

active [CREATORS] proctype creator()
{
    byte shard, own, refused, attempts;
    bool is_busy;

assign: /* assign() in directory.c */
    atomic { shard = assigned; own = ticket }
    if
    :: shard == NONE -> atomic { choose(shard); put(shard) }; goto assign
#ifndef BUG_NO_RENEWAL
    :: shard != NONE && own == refused ->
        retire(shard, own, is_busy);
        if
        :: !is_busy -> goto assign
        :: else
        fi
#endif
    :: else
    fi;
    atomic { /* fence_check() */
        if
#ifdef BUG_ANY_TICKET_CREATES
        :: true ->
#else
        :: own >= floor[shard] || HOLDS(shard) ->
#endif
            is_live[shard] = true;
            check();
            shard = 0; own = 0; refused = 0; attempts = 0; is_busy = false
        :: else ->
            refused = own;
            attempts++;
            assert(attempts <= ATTEMPTS_MAX);
            goto assign
        fi
    }
}

/* reconciler_check_names(). It spares young assignments only to save work, so the model spares none. */
active [RECONCILERS] proctype reconciler()
{
    byte shard, named, old;
    bool was_held, is_busy;

    atomic { choose(shard); was_held = HOLDS(shard) }
    atomic { named = assigned; old = ticket }
    if
    :: named == shard && !was_held -> retire(shard, old, is_busy)
    :: named == NONE && was_held -> atomic { put(shard); check() }
    :: else
    fi;
    atomic { shard = 0; named = 0; old = 0; was_held = false; is_busy = false }
}

active proctype user()
{
    byte changes, shard;

end:
    do
    :: atomic {
        changes < CHANGES ->
        changes++;
        choose(shard);
        if
        :: is_live[shard] -> is_live[shard] = false                              /* topic rm */
        :: is_live[shard] -> is_live[shard] = false; is_restorable[shard] = true /* unlink */
        :: is_restorable[shard] -> is_restorable[shard] = false                  /* purge */
        :: next_ticket++; floor[shard] = next_ticket                             /* another name comes and goes */
        fi;
        shard = 0
    }
    od
}
