/*
 * journal.pml - engine/store/files/journal.c, journal_replay.c and what sync_point.c has to do with them: syncs of several
 * files that may go to one journal instead.
 *
 * What must hold: whenever the power is cut, what somebody was told to be durable is in its file on the disk, or in the
 * journal, from which the next open puts it there; and nobody waits for ever.
 *
 * The disk is that of group_commit.pml, which has who waits for whom at one file; here one simply waits until the file
 * is free. Frames that are left from before do no harm: they put into a place what is there already.
 */
#ifndef ROUNDS
#define ROUNDS 2
#endif
#ifndef FRAMES
#define FRAMES 1
#endif

/* The files: a bit for each write. The last life left 1 and 2 in the journal only. */
byte cached[2], durable[2];
byte told = 3;
byte failures_left = 1;

/* sync_point, journal_home */
byte written[2], synced[2], kept[2], kept_count[2];
bool syncing[2], failed[2], behind[2];

/* The journal: what its frames hold for certain. */
byte frame[2] = 0;
byte end_frame;
bool locked, given_up, is_home[2];

byte writers_left = 2;

/* SPIN puts in the arguments as text, again and again: no parameter may have the name of an argument. */
inline sync_file(synced_file)
{
    taken = cached[synced_file];          /* the sync begins */
    atomic {                    /* it ends */
        if
        :: durable[synced_file] = durable[synced_file] | taken; ok = true
        :: failures_left > 0 -> failures_left--; cached[synced_file] = cached[synced_file] & (255 - taken); ok = false
        fi
    }
    if
    :: ok -> behind[synced_file] = false
    :: else
    fi
}

inline take_grip(taken_file)
{
    atomic { !syncing[taken_file] -> syncing[taken_file] = true }
}

/* sync_point_settle() */
inline settle(settled)
{
    take_grip(settled);
    ok = true;
    if
#ifndef BUG_FAILED_FILE_SYNCED_AGAIN
    :: behind[settled] && failed[settled] -> ok = false
    :: behind[settled] && !failed[settled] ->
#else
    :: behind[settled] ->
#endif
        sync_file(settled);
        failed[settled] = failed[settled] || !ok
    :: else
    fi;
    syncing[settled] = false
}

/* start_anew_locked() */
inline start_anew(starter)
{
    others = true;
#ifndef BUG_OTHERS_NOT_SYNCED
    if
    :: is_home[1 - starter] -> other = 1 - starter; settle(other); others = ok
    :: else
    fi;
#endif
#ifdef BUG_REUSED_AFTER_FAILURE
    others = true;
#endif
    sync_file(starter);
    if
    :: ok && others -> end_frame = 0; is_home[0] = false; is_home[1] = false
    :: else -> given_up = true
    fi
}

/* write_frame_locked(): what stood there is gone before the new frame is there for certain. */
inline write_frame(home)
{
    frame[end_frame] = 0;
    atomic {
        if
        :: frame[end_frame] = bits; ok = true
        :: failures_left > 0 -> failures_left--; ok = false
        fi
    }
    if
    :: ok -> end_frame++; behind[home] = true; is_home[home] = true
    :: else -> given_up = true
    fi
}

/* sync_written(). Whether the journal is worth it is anybody's guess. */
inline lead(led)
{
    atomic {
        covers = written[led];
        bits = kept[led]; count = kept_count[led];
        kept[led] = 0; kept_count[led] = 0
    }
    has_journal = false;
    if
#ifndef BUG_UNKNOWN_WRITES_LEFT_OUT
    :: count == covers - synced[led] ->
#else
    :: true ->
#endif
#ifndef BUG_WAITS_FOR_THE_JOURNAL
        atomic { has_journal = !locked; locked = true }
#else
        atomic { !locked -> has_journal = true; locked = true }
#endif
    :: true
    fi;
    if
    :: has_journal && !given_up ->
        if
        :: end_frame < FRAMES -> write_frame(led)
        :: else -> start_anew(led)
        fi;
        locked = false
    :: else ->
        if
        :: has_journal -> locked = false
        :: else
        fi;
        sync_file(led)
    fi;
    if
    :: ok -> synced[led] = covers
    :: else -> failed[led] = true
    fi
}

/* A write of a writer; 1 and 2 are the last life's. */
#define BIT(f, i) (4 << (f * ROUNDS + i))

proctype writer(byte f)
{
    byte i, taken, covers, bits, count, other;
    bool ok, others, has_journal;
    do
    :: i < ROUNDS && !failed[f] ->
        cached[f] = cached[f] | BIT(f, i);
        atomic {
            written[f]++;
            if
            :: kept[f] = kept[f] | BIT(f, i); kept_count[f]++
            :: true             /* a new block's header, a batch, no room */
            fi
        }
        if
        :: take_grip(f);
           if
           :: !failed[f] -> lead(f)
           :: else -> ok = false
           fi;
           syncing[f] = false;
           if
           :: ok -> told = told | (BIT(f, i) * 2 - BIT(f, 0)) /* and all before it */
           :: else
           fi
        :: true                 /* waits for no sync; the next one is for both */
        fi;
        i++
    :: else -> break
    od;
    writers_left--
}

/* At any moment: what an open would find. */
proctype power_cut()
{
    assert((told & (255 - (durable[0] | durable[1] | frame[0] | frame[1]))) == 0)
}

init {
    byte taken;
    bool ok, whole;
    atomic { frame[0] = 3; run power_cut() }

    /* journal_replay() */
    cached[0] = 1;
    cached[1] = 2;
#ifdef BUG_REMOVED_BEFORE_SYNC
    frame[0] = 0;
#endif
    sync_file(0);
    if
    :: ok -> sync_file(1)
    :: else
    fi;
    if
    :: ok ->
        frame[0] = 0;
        atomic { run writer(0); run writer(1) }
        writers_left == 0;

        /* journal_clear() */
        settle(0);
        whole = ok;
        settle(1);
        if
        :: ok && whole -> frame[0] = 0; frame[1] = 0
        :: else
        fi
    :: else                     /* the open fails, and the journal stays */
    fi
}
