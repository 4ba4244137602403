/*
 * group_commit.pml - engine/store/files/sync_point.c and engine/base/wait_word.h: many wait, one syncs for all.
 *
 * What must hold: who is told that his write is durable finds it on the disk, whatever fails and when; and nobody
 * sleeps for ever (an end state in which a process is not done is an error by itself).
 *
 * The disk is Linux's: a sync takes what had been written when it began; a failed one loses that, and the next one
 * succeeds without it.
 */
#ifndef WRITERS
#define WRITERS 3
#endif
#ifndef ROUNDS
#define ROUNDS 1
#endif

byte written, synced;
bool failed, syncing, retired;
byte failures_left = 1;

/* The wait word. */
byte round, sleepers;
bool asleep[WRITERS + 1];

/* The file: a bit for each write. */
byte cached, durable;

inline wake_all()
{
    round++;
    if
    :: sleepers > 0 ->
        d_step { asleep[0] = false; asleep[1] = false; asleep[2] = false; asleep[WRITERS] = false }
    :: else
    fi
}

/* The kernel compares the word and puts to sleep in one step. */
inline sleep_on(me, seen)
{
    sleepers++;
    atomic {
        if
#ifdef BUG_NO_COMPARISON
        :: true -> asleep[me] = true
#else
        :: round == seen -> asleep[me] = true
        :: else
#endif
        fi
    }
    !asleep[me];
    sleepers--
}

inline lead()
{
#ifndef BUG_COVERS_TOO_MUCH
    covers = written;
#endif
    taken = cached;             /* the sync begins */
    atomic {                    /* it ends */
        if
        :: durable = durable | taken; ok = true
        :: failures_left > 0 -> failures_left--; cached = cached & (255 - taken); ok = false
        fi
    }
#ifdef BUG_COVERS_TOO_MUCH
    covers = written;
#endif
    if
    :: ok -> synced = covers
#ifndef BUG_FAILURE_FORGOTTEN
    :: else -> failed = true
#else
    :: else
#endif
    fi;
    syncing = false;
    wake_all()
}

inline wait_for(ticket)
{
    do
    :: seen = round;
       if
       :: synced >= ticket -> told = true; break
       :: else
       fi;
       if
       :: failed -> told = false; break
       :: else
       fi;
       atomic {
           free = !syncing;
           syncing = true
       }
       if
       :: !free -> sleep_on(me, seen)
       :: else ->
           if
           :: synced >= ticket || failed ->
               syncing = false;
#ifndef BUG_NO_WAKE_AFTER_GRIP
               wake_all()
#endif
           :: else -> lead()
           fi
       fi
    od
}

proctype writer(byte me)
{
    byte i, mine, seen, covers, taken;
    bool free, ok, told;
    do
    :: i < ROUNDS ->
#ifdef BUG_NOTED_TOO_EARLY
        atomic { written++; mine = written }
        cached = cached | (1 << (me * ROUNDS + i));
#else
        cached = cached | (1 << (me * ROUNDS + i));
        atomic { written++; mine = written }
#endif
        wait_for(mine);
        assert(!told || retired || (durable & (1 << (me * ROUNDS + i))));
        i++
    :: else -> break
    od
}

/* sync_point_retire(): whoever waits, now or later, need not. */
proctype closer(byte me)
{
    byte seen;
    bool free;
    do
    :: seen = round;
       atomic { free = !syncing; syncing = true }
       if
       :: free -> break
       :: else -> sleep_on(me, seen)
       fi
    od;
    retired = true;
    synced = 255;
    syncing = false;
    wake_all()
}

init {
    atomic {
        run writer(0);
        run writer(1);
#if WRITERS > 2
        run writer(2);
#endif
#ifdef WITH_CLOSER
        run closer(WRITERS)
#endif
    }
}
