walrusfs(8)

# NAME

walrusfs - mount a message log: each topic is a file

# SYNOPSIS

*walrusfs* [_DATADIR_] _MOUNTPOINT_ [*-o* _OPTION_[,_OPTION_...]] [*-f*] [*-d*]

*walrusfs* *walrus://*_HOST_:_PORT_[,_HOST_:_PORT_...] _MOUNTPOINT_ *-o* *credential*=_FILE_[,_OPTION_...]

*walrusfs* *--no-mount* [_DATADIR_] [*-o* _OPTION_[,_OPTION_...]] [*-f*]

*mount* *-t* *walrusfs* _DATADIR_ _MOUNTPOINT_

# DESCRIPTION

Mounts the log in _DATADIR_ and returns when the mount is ready. Each topic is a file, and each line is an entry.
_DATADIR_ is created if it is missing. It defaults to *$WALRUS\_DATA\_DIR*, else wal\_files.

*walrus umount*, SIGTERM and SIGINT unmount and lose nothing.

# OPTIONS

A _SIZE_ is like 64K or 1.5GiB, and a _TIME_ like 500ms or 7d. Put a value that contains a comma in double quotes.

*-f*, *--foreground*
	Stay in the foreground.

*-d*, *--debug*
	Print every request. Implies *-f*.

*--no-mount*
	Serve the log to *walrus*(1) without mounting it.

*-h*, *--help*; *-V*, *--version*
	Show the help or the version.

*-o sync*=_POLICY_
	When appends reach the disk: each, none or every:_TIME_ (default every:200ms). *sync* alone means each.

*-o consistency*=_MODE_
	When cursors reach the disk: strict (default) or at-least-once:_N_. With strict, no crash repeats an entry that was
	read.

*-o retention*=_RULE_
	What topics without a setting of their own keep: default, consumed, all, bytes:_SIZE_ or age:_TIME_. total:_SIZE_
	limits the disk space of all topics together, alone or as in age:30d,total:100G. By default,
	finished jobs stay until the disk needs the room. With consumed, they go at once. Without this option, the
	log returns to default, unless it has all.

*-o undo*=_TIME_
	Keep deleted topics this long (default 24h). 0 keeps none, and makes the retention default free finished jobs at once.
	Without this option, a longer time of an earlier mount stays.

*-o undo\_bytes*=_SIZE_
	While less than 15 % of the disk is free, keep at most this much of finished jobs, and as much of deleted topics
	(default 1G, after compression). The jobs go first, and both before an append would fail. Without this option, a
	larger size of an earlier mount stays. At most 16,384 deleted topics are kept, or one for each 64K of _SIZE_ if that is more.

*-o compress*=on|off
	Pack finished blocks in the background. Stored in the log. Without this option, a new log is compressed and an existing
	one keeps its setting.

*-o compress\_delay*=_TIME_
	Leave a finished block uncompressed for this long (default 10s). A topic's last block waits at least six times as long.

*-o key*=_NAME_
	Use the separate log in _DATADIR_/_NAME_. The names of a log's own files, such as catalog, are not allowed.

*-o guard*
	Keep the bare mount point unwritable while nothing is mounted, until a mount without this option. If root
	mounts, the directory becomes immutable, so *rm*(1) fails on it with EPERM even for root. To remove it, mount once
	without this option, or run *chattr -i* on it.

*-o revive*=auto|yes|no
	Start a new daemon after a crash, so that open files go on. That is impossible with *transport*=uring, a network
	port, a cluster node or a file size limit. The default, auto, then runs without it, and yes (or *-o revive* alone)
	refuses to start.

*-o revive_limit*=_N_
	Exit with 70 and leave the mount dead after more than _N_ crashes in a row. Default: 10.

*-o revive_reset*=_TIME_
	A daemon that has served for _TIME_ ends such a row, and with it the growing delay between starts. Default: 10s.

*-o ro*
	Refuse writing, consuming and moving cursors. No file of the log changes, and retention frees nothing. This also
	mounts a log on a read-only or full file system.

*-o remount*
	Make an existing mount read-only (with *ro*) or writable. Needs root, and fails while files are open for writing.

*-o allow\_other*, *allow\_root*, *auto\_unmount*, *noexec*, *nosuid*, *nodev*, *noatime*
	See *mount.fuse3*(8). With libfuse 3.14, *auto\_unmount* works only if root started the daemon.

*-o nonblock*=_ACTION_
	What reading a topic with O\_NONBLOCK does: consume (default), peek or off.

*-o showctl*
	List the control directories in the root, and walrus's own topics. *grep -r* on the mount then consumes entries.

*-o local\_locks*
	On a cluster or a remote mount, grant file locks although other mounts of the log do not see them. Without it, they
	fail with ENOLCK.

*-o batch\_bytes*=_SIZE_
	The largest batch (default 1G). One user may buffer this much plus 32M.

*-o topics\_max*=_N_
	The most topics and directories (default 1000000; 0 means no limit).

*-o topic\_bytes\_max*=_SIZE_
	The most disk space for one topic. Further appends fail with EDQUOT. The default, 0, means no limit.

*-o free\_bytes\_min*=_SIZE_
	Disk space that appends must leave free. Otherwise they fail with ENOSPC. The default is 0.

*-o credential*=_FILE_
	The credential for a walrus:// log, from *walrus credential create*. Such a mount stores nothing, and moves to
	another node when one fails. The log's settings and limits are the server's.

*-o remote\_timeout*=_TIME_
	Fail a call with ETIMEDOUT if no node of a walrus:// log answers in this time. The default, 0, means to wait.

*-o config*=_FILE_
	Read options from _FILE_, or from no file if it is *none*. The default is /etc/walrus/walrusfs.conf.

*-o metrics*=_HOST_:_PORT_
	Serve a status page, /metrics and /healthz over HTTP. On loopback, the page admits only the users of the mount.

*-o log\_file*=_PATH_
	Append messages to the file with this absolute path once the daemon is ready. SIGHUP reopens it.

*-o sandbox*=_MODE_
	Drop unneeded rights before reading the log: try (default), on (or refuse to start) or off.

*-o transport*=_KIND_
	How requests arrive: auto (default), uring or plain (/dev/fuse). uring needs Linux 6.14 with
	/sys/module/fuse/parameters/enable\_uring set to Y. It prevents revival and *walrus restart*, so auto chooses it
	only with *revive*=no.

*-o backend*=_KIND_
	How the log's files are accessed: fd (default) or mmap.

*-o batch\_io*=_KIND_
	How _.batch_ commits are written: uring (default), or auto, which uses io\_uring only where it is faster.

*-o no\_uring*
	Never use io\_uring for the log's files.

*-o no_busy_poll*, *busy_poll*=no
	Never spin while waiting for the next request.

*-o close_waits*
	On a remote mount before Linux 6.16, make *close*(2) return the errors of an unfinished line.

# DETAILS

@markdown man/walrusfs.8.md@
# EXIT STATUS

*0*
	The mount is ready, or with *-f* it ended normally.

*64*
	An option is invalid, the two directories contain each other, or _DATADIR_ holds other files and no log.

*65*
	The log is damaged or from a newer version.

*66*, *73*
	A directory is missing, or cannot be created.

*69*
	The mount is not possible, the mount point is in use, or the address of *-o metrics* is not available.

*70*
	With *-f*, the last daemon was killed, or *-o revive* gave up.

*71*, *74*
	The system or the disk reported an error.

*75*
	Another process has the log open.

*77*
	Permission was denied, or the file system is read-only and *-o ro* was not given.

# EXAMPLES

```
$ mkdir mnt
$ walrusfs data mnt -o sync=each
$ echo order-17 >> mnt/orders
$ cat mnt/.drain/orders
$ printf 'a\tone\nb\ttwo\nCOMMIT\n' > mnt/.batch
$ mkdir mnt/.consume/@billing
$ cat mnt/.drain/@billing/orders
$ walrus umount mnt
```

# SEE ALSO

*walrusfs*(5), *walrus*(1), *fusermount3*(1)
