/*
 * reserve.pml - engine/store/consume/reserve.c and checkpoint.c: a strict reader whose slot is ahead of it, the worker
 * that stores the next reservation or writes the position back, and a consumer that takes a job.
 *
 * What must hold at every moment:
 * - No crash leaves the cursor before an entry that was delivered.
 * - A kill loses at most the entries that are being read. A power cut loses at most WINDOW more.
 * - No crash leaves the cursor past a job that is held.
 *
 * A write of the slot or of its sync may fail. checkpoint_ahead.pml covers torn copies and the waking of readers.
 */
#ifndef READS
#define READS 5
#endif
#define WINDOW 2
#define BATCH_AT 1 /* this read may be a batch of two entries */

mtype = { IDLE, UNDER_WAY, ENDED };

bool locked;
byte position;              /* the entries before it were delivered */
byte reading;               /* so many entries from `position` on are in transit */
bool held;                  /* a consumer holds the entry at `position` */
byte highest;               /* generation */
bool is_stored;
byte end, older, newer;     /* struct reservation */
mtype ahead = IDLE;
byte ahead_place, ahead_generation;
bool ahead_ok;
byte failures_left = 2;

/* The slot's newest copy in the page cache and on the disk. A power cut leaves one of the two. */
byte cached_place, cached_generation, synced_place, synced_generation;
/* The position file in the page cache, and a state of it that the kernel has written to the disk. */
byte exact, exact_older, exact_newer, old_exact, old_newer;

#define CORRECTS (cached_generation > 0 && (cached_generation == exact_older || cached_generation == exact_newer))
#define AFTER_KILL ((CORRECTS && exact < cached_place) -> exact : cached_place)
#ifdef BUG_POSITIONS_OUTLIVE_A_CUT
#define AFTER_CUT ((synced_generation > 0 && synced_generation == old_newer) -> old_exact : synced_place)
#else
#define AFTER_CUT synced_place
#endif
#define WITHIN(place, more) (place >= position && place <= position + reading + (held -> 0 : more))

inline lock() { atomic { !locked -> locked = true } }
inline unlock() { locked = false }

inline next_record(number)
{
#ifndef BUG_RESERVATION_OUTLIVES_A_CHECKPOINT
    end = 0;
#endif
    highest++;
    number = highest
}

inline write_slot(to, number, success)
{
    if
    :: atomic { failures_left > 0 -> failures_left--; success = false }
    :: d_step { cached_place = to; cached_generation = number }
       if
       :: d_step { synced_place = to; synced_generation = number; success = true }
       :: atomic { failures_left > 0 -> failures_left--; success = false }
       fi
    fi
}

inline took_effect(to, number)
{
    if
    :: number == newer -> end = to
    :: else -> is_stored = false; end = 0; older = 0; newer = 0
    fi
}

inline store_exact(to, success)
{
    if
    :: d_step { exact = to; exact_older = older; exact_newer = newer; success = true }
    :: atomic { failures_left > 0 -> failures_left--; end = 0; success = false }
    fi
}

inline notice()
{
    if
    :: ahead == ENDED ->
        if
        :: ahead_ok -> took_effect(ahead_place, ahead_generation)
        :: else -> end = 0
        fi;
        ahead = IDLE
    :: else
    fi
}

/* An ordinary checkpoint. After a failure it puts the position back, which this model lets succeed. */
inline checkpoint(to, success)
{
    next_record(generation);
    write_slot(to, generation, success);
    if
    :: success -> took_effect(to, generation)
    :: else -> next_record(generation); d_step { cached_place = position; cached_generation = generation }
    fi
}

inline hand_over(to)
{
    ahead_place = to;
    ahead_generation = generation;
    ahead = UNDER_WAY
}

inline extend()
{
    end_so_far = end;
    next_record(generation);
#ifndef BUG_ONE_VERSION
    older = newer;
#endif
    newer = generation;
#ifdef BUG_SLOT_BEFORE_POSITION
    ok = true;
#else
    store_exact(position, ok);
#endif
    if
    :: ok && position + count <= end_so_far -> is_stored = true; end = end_so_far; hand_over(position + count + WINDOW)
    :: ok && position + count > end_so_far ->
        is_stored = true;
        write_slot(position + count + WINDOW, generation, ok);
        if
        :: ok -> took_effect(position + count + WINDOW, generation)
        :: else
        fi
    :: else
    fi
}

active proctype reader()
{
    byte reads, count, generation, end_so_far;
    bool ok;
end_idle:
    do
    :: atomic { reads < READS && !locked && !held -> locked = true;
                /* A read that has failed is repeated with the same entries. */
                if :: reading == 0 -> reading = 1 :: reading == 0 && reads == BATCH_AT -> reading = 2 :: else fi;
                count = reading }
        notice();
        if
#ifdef BUG_EXTENDS_AFTER_A_FAILURE
        :: ahead == IDLE -> extend()
#else
        :: ahead == IDLE && !(is_stored && end == 0) -> extend()
#endif
        :: true     /* the reader is slow, or has enough left */
        fi;
        if
        :: position + count <= end -> store_exact(position + count, ok)
        :: else -> ok = false
        fi;
        if
        :: !ok && ahead == IDLE -> checkpoint(position + count, ok)
        :: else     /* it is done, or waits for the worker and tries again */
        fi;
        /* A read that has failed may leave its entries lost to a power cut, like those that are in transit. */
        d_step { position = position + ok * count; reading = !ok * count; count = 0; reads++; locked = false }
    od
}

active proctype worker()
{
    byte generation;
    bool ok;
end_idle:
    do
    :: ahead == UNDER_WAY -> write_slot(ahead_place, ahead_generation, ok); ahead_ok = ok; ahead = ENDED
    :: atomic { ahead != UNDER_WAY && is_stored && !locked && highest < 2 * READS -> locked = true } /* a pause */
        notice();
        if
        :: is_stored -> next_record(generation); hand_over(position)
        :: else
        fi;
        unlock()
    od
}

active proctype taker()
{
    byte generation;
    bool ok = true;
end_idle:
    atomic { !locked && ahead != UNDER_WAY -> locked = true }
    notice();
#ifndef BUG_TAKES_A_RESERVED_JOB
    if
    :: is_stored -> checkpoint(position, ok)
    :: else
    fi;
#endif
    held = ok;
    unlock()
}

#ifdef BUG_POSITIONS_OUTLIVE_A_CUT
active proctype kernel()
{
    d_step { old_exact = exact; old_newer = exact_newer }
}
#endif

active proctype crash()
{
    d_step {
        assert(WITHIN(AFTER_KILL, 0));
        assert(WITHIN(AFTER_CUT, WINDOW));
        assert(WITHIN(cached_place, WINDOW))
    }
}
