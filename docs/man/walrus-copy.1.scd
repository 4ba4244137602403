walrus-copy(1)

# NAME

walrus-copy - copy topics or log files to another log, exactly once

# DESCRIPTION

Either log can be a data directory, a mount, a backup or a server. The target stores how far each topic has come
together with its entries, so no kill, outage or power cut repeats or skips one.

A server needs *--credential*, with the right to write for a target and the right to read for a source. Entries are compressed
on their way to a server, so run the command on the source's machine. A remote mount
needs the right _admin_ to create the topics, so prefer its server's address.

A new topic gets the source's framing and partitions, and the target's retention. Groups and other settings are not copied, and
neither are deletions. An entry that is up to a minute older than the one before it in the target gets that one's time, and so
does an older one from before 2025.

*--exclude* leaves out what a directory or a pattern would include. A GLOB without a slash is compared with each component of a
name, and any other with the start of the name or of a file's path. The rotations of an excluded name are left out too.

If lines are gone before they were copied, the command says where, and how many if the source knows. It goes on, and a single run
exits with 65.

# PLAIN FILES

With *--files*, a file goes to the topic with its base name. The files of a directory keep their paths below it, and those of a
pattern their paths from its first wildcard on. Quote a pattern, so that it also finds later files; \*\* matches any depth. Hidden
files and links to directories are left out. Two files that would share a topic are refused.

The target keeps a ledger with each file's inode and birth time, and with the length and checksum of what was sent. A file's text
is its content after unpacking. Five rules decide what is sent:

. A file goes on in its first topic, under any name, while it begins with the bytes that were sent.
. If it is gone or has other bytes, a new file that begins with them goes on in its place, as after gzip, copytruncate or rsync.
  Logs can share a banner, so a file that is written anew under another log's name replaces no deleted file of under 64 KiB.
  The command then mentions that lines may be repeated.
  If the other rotations show that a log repeats its lines, a later one does not replace an expired one.
. A copy is not sent: an archive, a _.tmp_, _.bak_, _.backup_ or _~_, or a rotation whose text is only the start of another file.
  A file with only a banner looks the same, so the command names a copy once, unless it is the archive of a rotation or has 1 KiB
  of lines with times.
. Any other file is sent from its start. It joins the topic of a log file if it has that name with _.N_, _.old_ or a date after
  it, or a date before the extension; the rotations of svlogd, multilog and s6-log join _current_. Such a file, or its archive,
  needs no argument, unless it is from before the first start. All others get topics of their own, if an argument matches them.
. What the files do not show is reported, and a single run exits with 65: a log file that is gone or rewritten, a new file beside
  one that was renamed outside rule 4, a short file that has the same bytes again or whose next file only begins alike, and an
  archive that is cut short. A file that is gone or begun anew after an idle day fails no run, and neither does an empty lock
  file. A loss at which the files only hint, such as a deleted rotation that was still written, is mentioned and fails no run.

Rotated files are looked for in the log file's directory and three levels below it, beside the target of a link, and in the
_olddir_ that _/etc/logrotate.conf_ or _/etc/logrotate.d_ gives at the start. They go by the dates in their names, or else by
their numbers or times. Archives can be gzip or zstd, or need the programs *xz*, *bzip2* or *lz4*.

With *--from-end*, the command leaves out the lines that are there when an argument is first used for this target. Half a line
waits for its newline, unless its file is rotated or has rested for a day. Zeros before a line are dropped, and a line of more
than 16 MiB becomes several entries. A file that is unreadable, binary, in UTF-16 or with CR or NUL line ends is named, and the
others go on. What a topic's name may not have, such as a first _@_, is written as %XX.

The command syncs a file before it sends its lines. With *--follow*, it keeps a deleted file open until it has rested for ten
seconds, or for ten minutes while the target is down. It says so if a file's rotation is out of its sight. Where inotify reports
nothing, as on NFS, it looks every two seconds.

# TIMES OF LINES

With *--files*, a line gets the time that it states, in one of the forms that *walrus-grep*(1) lists. Local times are in the zone
of this command, so set TZ if the file has another. With *--arrival-time*, lines get the time of the copy instead.

- A line without a time has that of the line before it. At the start of a file, it has the first time that follows.
- A time counts only if the line can have been written then: not after the file's last write, and at most 30 minutes before the
  copy last saw the file's end. So copy old lines as a file of their own, and do not append them to one that is being copied.
- That limit is a day for lines that come late, as from a buffer or by rsync, if they are from after the file's earlier write.
  They must state their zone, or the line before them must have been on time, because a wrong zone makes lines seem late too.
- Any other line has the time of the file's last write.

*grep*, *cat* and *tail* search, sort and print by these times, and find every line of a range, in whatever order the lines came.
As an offset or a cursor, a time means the first line that was logged then or later, so older lines can follow it. Age limits and
*walrus trim* go by the time of the copy, so a stated time never frees a line sooner or keeps it longer.

The time is stored as the line's producer's time, which Kafka clients see too, and stays with it in backups and further copies. A
target of 0.4.0, or a cluster below level 9, gets only the time of the copy.

# FOLLOWING

With *--follow*, the source's daemon wakes the command for each append and each new topic. A source that is a server
does so for appends to 1,000 topics. The command looks for any other change four times a second, or less often among
many thousand topics, and so it does for a user who has only the mount. It says at once when a log refuses the connection, waits
for it, and reconnects to a server that has been silent for 30 seconds, or for *--remote-timeout*. A topic that fails is reported
once and tried again, while the others go on.

The source's group _copy:LOG:DIRECTORY_ has a cursor after the entries that are durable in the target, so *walrus top*, the status
page and the metrics show the lag, also before the target has ever answered. The group keeps unsent entries from the retentions
_default_ and _consumed_, and keeps a deleted topic while the disk has room. Remove it with *walrus group rm* when you end the
copy for good. A user who has only the mount gets no such group.

A log without a daemon is opened twice a second. Other commands wait for it meanwhile, so mount or serve a log that has writers.

The target has a hidden topic for each source, _DIRECTORY/copy:source.record_, or without *--into* _copy:HOST.record_. Its last
entry says when the source was last heard from: a follower adds one every ten seconds, and a single run with *--into* adds one. A
follower that meets another copy there also reports to _copy:source+ARGUMENT.record_, named after its first argument. Remove these
topics when you retire a source or a copy. The first also remembers the first start, and which archives are dealt with. Leave the
hidden topics _copy:ledger.\*.record_ alone while the copy is in use, because they hold a part of the ledger.

# ROTATION

A topic and its rotations go to the one topic of that name in the target, oldest first. That includes what a late writer adds to
any of the last twelve, and a deleted topic, as long as it can be restored. A topic that gets any other name is copied anew under
that, and its old copy stays.

In a directory, the command leaves out two more kinds of topics, and says so. Name such a topic to copy it anyway.

- An archive that has replaced a topic whose lines are copied: _app.log.1.gz_, if _app.log.1_ was there while it was written and
  was then deleted. The _app.log.1_ that logrotate's _renamecopy_ makes of _app.log.tmp_ counts as such an archive. Once the
  source has forgotten that topic, an archive that the copy has not seen yet is copied as it is.
- A copy whose lines have come from the target, so two logs can copy to each other.

If the target's topic is rotated, a new one continues the copy. If it gets another name or is deleted, the copy starts again with
the source's first entry.

# CONFLICTS

The command leaves a topic alone, says why, and exits with 65 in these cases:

- The target's topic has entries of its own, or is the copy of another log or name. For plain files, that is a copy from another
  machine or path of which no file is here. Choose another *--into*.
- The source lacks entries that were copied, because it was restored from a backup or is a clone of another machine. Rename the
  target's topic. It keeps the old history, and a new topic gets all that the source has.

If the user may not read a topic or list a directory, the command copies the others and exits with 77.

If another writer appends to a copy, the command says so and goes on after those entries.

# PERMISSIONS

A copy admits nobody whom its source, or a directory above that, keeps out. If root copies within one machine, the
owner and group stay. Otherwise the copy belongs to the user of the credential or of the command, and its group gets no more than
everybody. A credential without a uid stands for root.

You can give a copy further permissions. When the source loses one, the copy loses it too, unless the source is a new log
that is still empty. That needs the right _admin_ on a
server; without it, the topic waits until you have changed its mode there.

# LIMITS

The manual's page _limits.md_ has those that ordinary use can meet. These are rarer:

- An empty or short file that was only touched is reported, because a file that was truncated can have the same bytes and times.
  Create logs with *touch -a*, which is not reported, or leave the file out with *--exclude*.
- A short file that was replaced is reported, because it may be the service's next file with the same banner. Keep its rotations
  beside it.
- A rotation with only a banner, or with the same lines as another day, can look like a copy. It is then named and not sent. That
  is common after a truncation, and rare if the log is renamed and several rotations are kept. A time in each line prevents it.
- A snapshot under a rotation's name, such as _app.log.old_, is sent too if no run has seen it before its original was packed or
  copied. The command mentions that, with rare exceptions such as a single line without a time. End the names of snapshots in
  _.bak_.
- If an editor leaves _NAME~_ or _NAME.bak_, the log is sent again and the command mentions it.
- If lines have no times, a rotation that is copied without its time is mentioned, because it may be a later one with the same
  lines. Use *cp -p* or *rsync -t*.
- A link leads to one file at a time. If it has been switched twice between two runs, the file in between is sent only if its name
  is that of a rotation of the link, or an argument matches it. The run reports that file.
- A rotation that has been gone for ten minutes is forgotten. If you restore it beside its log, it is sent again, so restore it
  elsewhere. The command mentions a file that seems older than those that were sent, but a restore without its time can hide that.
- An archive of over 64 KiB from before the first start is not read. If *cp* or rsync makes a new file of it, that one is sent
  after later lines.
- A live file that is a copy of a rotation is sent too. The command mentions that only if its lines have times.
- logrotate's _compress_ deletes a file that a slow writer may still use. Only a follower gets those lines, and only until the
  file has rested for ten seconds. Add _delaycompress_.
- A ring of names, as with *rotatelogs -n*, is reported each time that the log is written over. Its lines may then be out of
  order.
- If a log was missing, empty or only a banner, its next rotation can go unnoticed under a name that neither rule 4 nor an
  argument matches. A single run mentions such a file if its name begins with the log's.
- An edit can be noticed late. A file of over 64 KiB that has also grown is compared in full only when it has doubled, is rotated
  or is idle for a day. So append corrections.
- The hidden topics _copy:ledger.\*.record_ stay after a copied topic is deleted, because the command has no right to delete them.
  They have no entries.
- A user who has only the mount cannot see what an archive has replaced, so the command sends a rotated topic and its _.gz_ too.
  Add *--exclude '\*.gz'*.

# COMMANDS

@command copy@
# EXAMPLES

Bring a deleted topic back from a backup:

```
walrus -D /backups/main copy --to mnt orders
```

# FILES

_walrus-copy@NAME.service_
	runs *--follow* for the log in _/var/lib/walrus/NAME_ or for *--files*, with the words of WALRUS_COPY_OPTIONS and the credential
	_/etc/walrus/NAME-copy.credential_.

# SEE ALSO

*walrus*(1), *walrus-grep*(1), *walrus-backup*(1), *walrus-credential*(1)
