/*
 * blot.pml - append_blot_unacknowledged() in engine/store/write/append.c, sync.c and journal_contents.c: what a failed sync
 * leaves is blotted out, so that the next open does not find it, also where the journal holds it.
 *
 * What must hold, whenever the power is cut: who was told that his entry is durable has it; and from where a blot came
 * to the disk for certain there is nothing, since somebody was told that it failed.
 *
 * One topic, in one file; an entry of each writer. journal.pml has when the journal may stand for a file, and
 * group_commit.pml who waits for whom: here one waits until the file is free.
 */
#ifndef ENTRIES
#define ENTRIES 3
#endif

/* What stands at the places of the file. */
#define NOTHING 0
#define RECORD 1
#define BLOT 2

byte cached[ENTRIES], disk[ENTRIES];
bool dirty[ENTRIES];
bool framed[ENTRIES]; /* a frame of the journal holds the record */
byte failures_left = 2;

/* The topic, and its file's sync point. */
byte next_entry, durable, blotted_from = ENTRIES;
bool append_lock, syncing, failed;
byte synced;

byte told, blot_place = ENTRIES;

/* A sync that fails may have written some of it, and the kernel forgets that the rest is not. */
inline sync_file()
{
    atomic {
        place = 0; ok = true;
        if
        :: failures_left > 0 -> failures_left--; ok = false
        :: true
        fi;
        do
        :: place < ENTRIES ->
            if
            :: dirty[place] -> disk[place] = cached[place]
            :: dirty[place] && !ok
            :: !dirty[place]
            fi;
            dirty[place] = false; place++
        :: else -> break
        od;
        place = 0
    }
}

/* The frame is there for certain, or the journal's own sync has failed. */
inline write_frame()
{
    atomic {
        if
        :: failures_left > 0 -> failures_left--; ok = false
        :: ok = true; place = synced;
           do
           :: place < covers -> framed[place] = true; place++
           :: else -> break
           od;
           place = 0
        fi
    }
}

/* sync_point_wait() */
inline wait_for_sync()
{
    atomic { !syncing -> syncing = true }
    if
    :: synced > mine -> ok = true
    :: else ->
        if
        :: failed -> ok = false
        :: else ->
            covers = next_entry;
            if
            :: write_frame()
            :: sync_file()
            fi;
            if
            :: ok -> synced = covers
            :: else -> failed = true
            fi
        fi
    fi;
    syncing = false
}

/* append_blot_unacknowledged() */
inline blot_unacknowledged()
{
    atomic { !append_lock -> append_lock = true }
    atomic {
        first = durable;
        if
        :: first < blotted_from -> blotted_from = first
        :: else
        fi
    }
    if
    :: first < next_entry ->
        atomic { cached[first] = BLOT; dirty[first] = true }
        sync_file();
        atomic {
            if
            :: ok && first < blot_place -> blot_place = first
            :: else
            fi
        }
    :: else
    fi;
    append_lock = false
}

proctype writer()
{
    byte mine, covers, first, place;
    bool ok;
    atomic { !append_lock -> append_lock = true }
    if
    :: failed -> append_lock = false; goto refused
    :: else
    fi;
    atomic { mine = next_entry; cached[mine] = RECORD; dirty[mine] = true; next_entry++ }
    append_lock = false;

    wait_for_sync();
    if
    :: !ok -> blot_unacknowledged()
    :: else ->
        atomic {
            if
#ifndef BUG_LATE_SYNC_IS_BELIEVED
            :: mine >= blotted_from /* a later sync failed before this one was noted */
#endif
            :: mine < blotted_from ->
                if
                :: mine >= durable -> durable = mine + 1; told = durable
                :: else
                fi
#ifdef BUG_LATE_SYNC_IS_BELIEVED
            :: mine >= blotted_from -> told = mine + 1
#endif
            fi
        }
    fi;
refused:
    skip
}

/* At any moment: what an open would find. */
proctype power_cut()
{
    byte found;
    atomic {
        do
#ifndef BUG_PUT_OVER_A_BLOT
        :: found < ENTRIES && (disk[found] == RECORD || (framed[found] && disk[found] != BLOT)) -> found++
#else
        :: found < ENTRIES && (disk[found] == RECORD || framed[found]) -> found++
#endif
        :: else -> break
        od;
        assert(found >= told);
        assert(found <= blot_place)
    }
}

init {
    byte i;
    atomic {
        run power_cut();
        do
        :: i < ENTRIES -> run writer(); i++
        :: else -> break
        od
    }
}
