/*
 * ack_commit.pml - engine/store/consume/ack_commit.c: strict workers that share a sync, a thread that moves the cursor
 * back, and the end of a lease. Worker i holds job i, and acknowledges it once. One sync may fail.
 *
 * What must hold: an acknowledgement succeeds only if a power cut keeps it. A job counts as finished only if it is
 * durable. A failed acknowledgement leaves the job unfinished. Nobody else gets a job that a round finishes. A move of
 * the cursor voids everything before it. Nobody waits for ever.
 */
#ifndef WORKERS
#define WORKERS 3
#endif

mtype = { HELD, IN_ROUND, AVAILABLE, FINISHED, UNUSED, WAITING, ENDED };

bool locked;                  /* group_cursor.lock; it guards the next four */
mtype job[WORKERS] = HELD;
byte moves, awaited;
byte broadcasts;              /* of checkpoint.ended */

mtype ack[WORKERS] = UNUSED;  /* the lock of the queue guards these three; each use of it is one atomic step */
bool queued[WORKERS];
bool committing;
bool succeeded[WORKERS];

bool durable[WORKERS];        /* what a power cut leaves for sure */
bool moved;
byte failures_left = 1;

inline lock() { atomic { !locked -> locked = true } }
inline unlock() { locked = false }
inline wait_for_broadcast()
{
    atomic { seen = broadcasts; locked = false }
    atomic { broadcasts != seen && !locked -> locked = true; seen = 0 }
}

inline round()
{
    lock();
    if
    :: awaited > 0 -> wait_for_broadcast()
    :: else
    fi;
    atomic {
        for (i : 0 .. WORKERS - 1) {
            taken[i] = queued[i];
            queued[i] = false;
            held[i] = taken[i] && job[i] == HELD;
#ifndef BUG_LEASE_RUNS_ON
            job[i] = (held[i] -> IN_ROUND : job[i]);
#endif
#ifdef BUG_FINISHED_BEFORE_THE_SYNC
            job[i] = (held[i] -> FINISHED : job[i]);
#endif
        }
#ifndef BUG_MOVE_DOES_NOT_WAIT
        moves++
#endif
    }
    unlock();
    if
    :: atomic { for (i : 0 .. WORKERS - 1) { durable[i] = durable[i] || held[i] } ok = true }
    :: atomic { failures_left > 0 -> failures_left--; ok = false }
    fi;
    lock();
    atomic {
        for (i : 0 .. WORKERS - 1) {
            if
            :: held[i] ->
                assert(job[i] != AVAILABLE);
                job[i] = (ok -> FINISHED : HELD);
#ifdef BUG_ONLY_THE_LEADER_FAILS
                succeeded[i] = ok || i != me
#else
                succeeded[i] = ok
#endif
            :: else
            fi
        }
        moves = 0;
        broadcasts++
    }
    unlock();
    atomic {
        for (i : 0 .. WORKERS - 1) {
#ifdef BUG_LATECOMERS_END_TOO
            succeeded[i] = (queued[i] -> ok : succeeded[i]);
            taken[i] = taken[i] || queued[i];
#endif
            ack[i] = (taken[i] -> ENDED : ack[i]);
            taken[i] = false;
            held[i] = false
        }
        committing = false;
        ok = false
    }
}

proctype worker(byte me)
{
    bool taken[WORKERS], held[WORKERS], ok;
    byte i, seen;
    atomic { ack[me] = WAITING; queued[me] = true }
    do
    :: ack[me] == ENDED -> break
    :: atomic { ack[me] == WAITING && !committing -> committing = true }
       round()
    od;
    assert(moved || !succeeded[me] || durable[me]);
    assert(succeeded[me] || job[me] != FINISHED)
}

proctype mover()
{
    byte i, seen;
    lock();
    awaited++;
    do
    :: moves > 0 -> wait_for_broadcast()
    :: else -> break
    od;
    atomic {
        awaited--;
#ifndef BUG_ROUND_IS_NOT_WOKEN
        broadcasts++;
#endif
        for (i : 0 .. WORKERS - 1) { job[i] = AVAILABLE; durable[i] = false }
        moved = true
    }
    unlock()
}

/* Any other caller: it ends the lease of job 0, and looks at the jobs. */
proctype observer()
{
    byte i;
    lock();
    atomic {
        job[0] = (job[0] == HELD -> AVAILABLE : job[0]);
        for (i : 0 .. WORKERS - 1) {
            assert(job[i] != FINISHED || durable[i]);
            assert(!moved || (job[i] == AVAILABLE && !durable[i]))
        }
    }
    unlock()
}

init {
    byte i;
    atomic {
        for (i : 0 .. WORKERS - 1) { run worker(i) }
        run mover();
        run observer()
    }
}
