walrus-grep(1)

# NAME

walrus-grep - search topics

# DESCRIPTION

*walrus grep* decompresses and searches on all cores, and finds a range of time without reading the rest. The patterns
run in the command, never in the daemon.

Patterns are those of GNU grep, with the letters, classes and ranges of your locale. In a UTF-8 locale they match
characters, and otherwise bytes. A search takes linear time, unless a pattern has a back reference. *-f* ignores blank
lines and a byte order mark, and a carriage return ends a pattern there. Other spaces are part of a pattern.

*--merge* orders the selected lines by time, and keeps each one together with its context. *--last* does that too, and
reads each topic from its end. To number a line, *-n* must also read all earlier lines of its topic.

With *--since* or *--until*, a topic that you name also stands for its rotated topics, even deleted ones that can still be
restored. They come first, and share its count and its *-m*. If you name one of its rotations too, as with _app.log\*_, none is
added.

A line that *walrus copy --files* has copied has the time that it states; see *walrus-copy*(1). *--merge* and *--last* sort such
lines within a topic too, unless they are less than a minute out of order.

Any other line has the time that the clock showed at its append, and *--since* and *--until* go by that. So a clock that was ahead
or behind affects only the lines of that period. While a line's time is still in the future, *--merge* puts it where the clock was
corrected, and a *--since* after that moment skips it. If the clock was set back by less than a minute, or to a year before 2025,
the times go on slowly from the line before, until the clock has caught up.

A topic that holds gzip data is searched as by *zgrep*, whatever its name, and also while it grows. A gzipped line has the
time at which it was appended, or that of the file that was compressed, if the data records one. *--until* leaves out none of
these lines, and *--merge* puts them all at the time of the last. *--follow* skips a compressed rotation of a plain topic, such
as a new _app.log.1.gz_, because it has seen those lines, and says so. With *--json* or *--format*, for other formats such as
_.xz_ and _.zst_, and for gzip data that is damaged or has lost its start to retention, the command says what it cannot
search, searches the rest, and exits with 65.

*--follow* goes on after that message. It also goes on if you may not read a topic of a directory, and searches that topic
as soon as you may. With *-q*, a selected line gives the exit code 0 even after a failure.

# RECORDS

With *--records*, a line with a time and the lines without one after it form a record, such as a message and its stack trace. A
record matches if one of its lines does. *-c*, *-m* and *--last* count records. *--since* and *--until* keep a record whole if
one of its lines is in the period, and *--merge* goes by its first line. A record ends with its topic, at damage, or after 4 MiB.
Lines that belong to no record are selected one by one, so a topic without times is searched as usual. syslog and container
runtimes put a time before every line, so use *-A* for their stack traces.

*--follow* prints a record as soon as its lines so far select it, and its later lines as they come. So with *-v*, it prints a
record whose only match is written later.

# TIMES IN LINES

A line has a time if it begins in one of these ways, with or without colours. A date anywhere else is part of the message.

```
2026-01-31T10:00:00.5+01:00                    RFC 3339, RFC 5424 after <13>1, CRI
[2026-01-31 10:00:00,500]                      also without brackets, or with a zone
2026/01/31 10:00:00                            nginx's error log
INFO [main] 2026-01-31 10:00:00                any of those after a level
Jan 31 10:00:00                                syslog, also after <13>
[Sat Jan 31 10:00:00.5 2026]                   Apache's error log
HOST - USER [31/Jan/2026:10:00:00 +0100] "     the common log format
I0131 10:00:00.500000                          klog
1769850000.500000                              Zeek and Squid
{"level":"info","time":"2026-01-31T09:00:00Z"  JSON
level=info ts=1769850000500                    logfmt
```

In JSON and logfmt, the first of these fields counts that has a date, or the seconds, milliseconds, microseconds or nanoseconds
since 1970: time, ts, t, @t, timestamp, Timestamp, @timestamp, datetime, asctime, timeMillis, time_local, time_iso8601 and
\_\_REALTIME_TIMESTAMP. Nested objects do not count.

A time is local unless it has an offset, Z, UTC or GMT. In the hour that repeats when summer time ends, the line before it
decides. A date without a year gets the latest year that puts it at most a day after the file's last write.

# COMMANDS

@command grep@
# EXAMPLES

```
$ printf 'GET /cart 500\\nGET /logo.png 200\\n' | walrus produce logs/web
$ echo 'Timeout for /cart' | walrus produce logs/api
$ walrus grep --since 1h -i timeout logs
$ walrus grep --last 50 -n -C 2 /cart
$ walrus grep --records Timeout logs
$ walrus grep --merge --format '%I %t %s\\n' /cart logs
```

# SEE ALSO

*walrus*(1), *walrus-cat*(1), *grep*(1)
