/*
 * checkpoint_ahead.pml - engine/store/consume/checkpoint.c: the readers of a group, at least once (n), and the worker that
 * checkpoints ahead of time without their lock.
 *
 * What must hold: at every moment a power cut leaves a copy of the slot that is at or behind what the cursor claims to
 * be durable (retention goes by that); the claim never goes back; nobody waits for ever.
 *
 * A slot has two copies, used in turn. While one is written, and until its sync, a cut may leave nothing of it.
 */
#define READERS 3
#ifndef READS
#define READS 4
#endif
#define INTERVAL 2

mtype = { IDLE, UNDER_WAY, ENDED };

bool locked;             /* group_cursor.lock */
byte position;           /* guarded by it */
byte claimed;            /* durable_sequence */
byte generation, highest;
mtype ahead = IDLE;
byte ahead_place, ahead_generation;
bool ahead_ok;
byte awaited;
bool sleeping[READERS];  /* on checkpoint_ended */
bool asked;              /* the worker's queue */
byte done;
byte failures_left = 1;

/* On the disk: what a cut leaves for sure. */
bool whole[2];
byte place_of[2], generation_of[2];

inline lock() { atomic { !locked -> locked = true } }
inline unlock() { locked = false }

#define SURVIVES(copy, claim) (whole[copy] && place_of[copy] >= claim)
#define NEWER(a, b) (!whole[b] || generation_of[a] > generation_of[b])
/* Recovery takes the newest whole copy. */
#define RECOVERED ((whole[0] && NEWER(0, 1)) -> place_of[0] : (whole[1] -> place_of[1] : 0))

inline next_record(to, number)
{
    number = highest + 1;
    if
    :: number % 2 == generation % 2 -> number++
    :: else
    fi;
    highest = number
}

inline write_slot(to, number, success)
{
    whole[number % 2] = false;          /* a cut now leaves it torn, at worst */
    assert(RECOVERED >= claimed);
    atomic {
        if
        :: whole[number % 2] = true; place_of[number % 2] = to; generation_of[number % 2] = number; success = true
        :: failures_left > 0 -> failures_left--; success = false
        fi
    }
}

inline took_effect(to, number)
{
    assert(to >= claimed);
    generation = number;
    claimed = to
}

inline notice()
{
    if
    :: ahead == ENDED ->
        if
        :: ahead_ok -> took_effect(ahead_place, ahead_generation)
        :: else
        fi;
        ahead = IDLE
    :: else
    fi
}

inline await(who)
{
#ifdef BUG_AWAITED_BY_ONE
    awaited = 1;
#else
    awaited++;
#endif
    do
    :: ahead == UNDER_WAY ->
        atomic { sleeping[who] = true; locked = false }
        !sleeping[who];
        lock()
    :: else -> break
    od;
#ifdef BUG_AWAITED_BY_ONE
    awaited = 0;
#else
    awaited--;
#endif
    notice()
}

proctype reader(byte me)
{
    byte reads, gen, place;
    bool ok;
    do
    :: reads < READS ->
        lock();
again:
        notice();
        if
        :: position + 1 - claimed > INTERVAL ->
            if
#ifdef BUG_ENDED_IS_OVERLOOKED
            :: ahead == UNDER_WAY -> await(me); goto again
#else
            :: ahead != IDLE -> await(me); goto again
#endif
            :: else ->
                place = position;
                next_record(place, gen);
                write_slot(place, gen, ok);
                if
                :: ok -> took_effect(place, gen)
                :: else
                fi
            fi
        :: else ->
            if
            :: position - claimed >= INTERVAL / 2 && ahead == IDLE ->
                next_record(position, ahead_generation);
                ahead_place = position;
                ahead = UNDER_WAY;
                asked = true
            :: else
            fi;
            ok = true
        fi;
        if
        :: ok -> position++
        :: else
        fi;
        reads++;
        unlock()
    :: else -> break
    od;
    done++
}

proctype worker()
{
    bool ok;
    do
    :: asked ->
        asked = false;
        write_slot(ahead_place, ahead_generation, ok);
        ahead_ok = ok;
        ahead = ENDED;
        if
        :: awaited > 0 ->
            lock();
            d_step { sleeping[0] = false; sleeping[1] = false; sleeping[2] = false }
            unlock()
        :: else ->
            if
            :: atomic { !locked -> locked = true }
               notice();
               unlock()
            :: locked
            fi
        fi
    :: done == READERS && !asked -> break
    od;
    assert(RECOVERED >= claimed)
}

init {
    atomic {
        run reader(0);
        run reader(1);
        run reader(2);
        run worker()
    }
}
