walrusfs(8)

# NAME

walrusfs - mount a message log: each topic is a file

# SYNOPSIS

*walrusfs* [_DATADIR_] _MOUNTPOINT_ [*-o* _OPTION_[,_OPTION_...]] [*-f*] [*-d*]

*mount* *-t* *walrusfs* _DATADIR_ _MOUNTPOINT_

# DESCRIPTION

Serves the log in _DATADIR_ (made if it is missing; default *$WALRUS\_DATA\_DIR*, else wal\_files) as a file system: a topic is a file, to
which lines are appended, and from which they are read or consumed. It returns when the mount answers. *fusermount3 -u* _MOUNTPOINT_,
SIGTERM and SIGINT unmount, and lose nothing; SIGHUP reads the configuration file again.

A directory is a namespace of topics. Beside them the root has control names, which are not listed: _.consume_, _.drain_, _.peek_,
_.cursor_ (each with _@GROUP_/ below it for a group), _.follow_, _.records_, _.config_, _.stat_, _.batch_, and _.walrus_ with _version_,
_options_, _stats.json_, _metrics_ and _errors_.

# OPTIONS

*-f*, *--foreground*
	Stays in the foreground.

*-d*, *--debug*
	Prints every request; implies *-f*.

*-h*, *--help*; *-V*, *--version*
	All options, also those of libfuse; the version.

*-o sync*=_POLICY_
	each, none, every:Nms (default every:200ms, or *$WALRUS\_FSYNC*); *sync* alone: each.

*-o consistency*=_MODE_
	strict or at-least-once:N: how cursors are persisted (default strict).

*-o retention*=_WHAT_
	consumed, all, bytes:N[KMGT], age:N(s|m|h|d): what topics without a setting of their own keep; stored in the log.

*-o backend*=_HOW_
	fd or mmap.

*-o nonblock*=_WHAT_
	consume, peek or off: what opening a topic with O\_NONBLOCK for reading does (default consume).

*-o transport*=_HOW_
	auto, uring or plain: how requests come from the kernel.

*-o no_colocation*
	A thread that one caller keeps busy does not run as SCHED\_IDLE, by which the two stay on one CPU and are several times as fast
	on an idle machine. It does so only where the mount is made with CAP\_SYS\_NICE or *ulimit -e 20*.

*-o no_busy_poll*
	The thread that reads /dev/fuse does not look for the next request for up to 0.1 ms before it sleeps. That makes callers who
	come back at once up to three times as fast, and takes a CPU for as long as they do.

*-o sandbox*=_HOW_
	*try* (default), *on* or *off*: whether the daemon gives up, before it reads the log, root's capabilities, system calls that it
	does not need, and writing to files outside of _DATADIR_, and sets no_new_privs. With *on* it does not start without. _MOUNTPOINT_/.walrus/options says what holds.

*-o showctl*
	Lists the control names in the root directory, where *grep -r* then consumes.

*-o key*=_INSTANCE_
	The log of this instance, in a sub-directory of _DATADIR_. No name that a log's own files have, as _catalog_ or _journal_.

*-o no\_uring*
	Writes batches without io\_uring.

*-o batch\_bytes*=_N_
	Most bytes that one open _.batch_ may stage, and one user keep unfinished beside 32 MiB (default 1073741824).

*-o topics\_max*=_N_
	How many topics and directories may be made; 0: any number (default 1000000).

*-o topic\_bytes\_max*=_N_
	Most bytes of the disk that one topic may take: what needs more fails with EDQUOT until some are freed. 0 (default): any number.

*-o free\_bytes\_min*=_N_
	Bytes of the file system that appends leave free: what would need them fails with ENOSPC. 0 (default): none.

*-o ro*
	Nothing that is asked for changes the log: no writing, no consuming, no moving of cursors. Also mounts a log that cannot be
	written, on a snapshot or a full btrfs.

*-o remount*
	Makes a mount that is there read-only (with *ro*) or writable; the rest stays as it is. Needs root.

*-o config*=_FILE_
	Reads options from _FILE_; none: reads no file. See *walrusfs*(5).

*-o allow\_other*, *allow\_root*, *auto\_unmount*, ...
	As *mount.fuse3*(8). On Debian 12 *auto\_unmount* works only for a daemon that root has started.

# EXIT STATUS

0 ok; 64 usage; 65 damaged data; 66 no such directory; 69 cannot mount; 74 I/O; 75 another process holds the log; 77 permission.

# EXAMPLES

```
$ mkdir mnt
$ walrusfs data mnt -o sync=each
$ echo order-17 >> mnt/orders
$ cat mnt/.drain/orders
$ printf 'a\tone\nb\ttwo\nCOMMIT\n' > mnt/.batch
$ mkdir mnt/.consume/@billing
$ cat mnt/.drain/@billing/orders
$ fusermount3 -u mnt
```

# SEE ALSO

*walrusfs*(5), *walrus*(1), *fusermount3*(1)
