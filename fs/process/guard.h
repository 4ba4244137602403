/*
 * guard.h - keeps writers out of the directory below a dead mount while that is replaced by a new one: nobody else sees
 * the moment between, but who opens files all the time would make them there, and go on writing to them unseen.
 *
 * The directory is immutable (chattr +i) for that moment, reached through a copy of the mount that it lies in. A
 * process of its own sets that back when it is told to or the daemon ends, since the daemon has given up the capability
 * by then. Only root can do so, on file systems that know the flag; elsewhere there is no guard, and the moment is
 * short.
 */
#ifndef WALRUSFS_GUARD_H
#define WALRUSFS_GUARD_H

/* Has a guard made ready, which guard_end() ends. Returns its descriptor; -1: there is none, which the others take,
 * too. */
int guard_begin(const char *mountpoint);
/* From now on nobody gets in. */
void guard_raise(int guard);
void guard_end(int guard);

/* Where nothing is mounted: sets back what a guard left that was killed together with its daemon. */
void guard_clear(const char *mountpoint);

#endif
