walrus-copy(1)

# NAME

walrus-copy - copy topics to another log, exactly once

# DESCRIPTION

Either log can be a data directory, a mount, a backup or a server. The target stores how far each topic has come
together with its entries, so no kill, outage or power cut repeats or skips one.

A server needs *--credential*, with the right to write for a target and the right to read for a source. Entries are compressed
on their way to a server, so run the command on the source's machine. A cluster needs level 7. A remote mount
needs the right _admin_ to create the topics, so prefer its server's address.

A new topic gets the source's framing and partitions, and the target's retention. Groups and other settings are not copied, and
neither are deletions. An entry that is up to a minute older than the one before it in the target gets that one's time, and so
does an older one from before 2025.

# FOLLOWING

With *--follow*, the source's daemon wakes the command for each append and each new topic. A source that is a server
does so for appends to 1,000 topics. The command looks for any other change four times a second, or less often among
many thousand topics, and so it does for a user who has only the mount. It waits for a log that is down, and reconnects
to a server that has been silent for 30 seconds, or for *--remote-timeout*. A topic that fails is reported once and
tried again, while the others go on.

The source's group _copy:LOG:DIRECTORY_ has a cursor after the entries that are durable in the target, so *walrus top*, the status
page and the metrics show the lag, also before the target has ever answered. Like any group it keeps unfinished entries from the
retentions _default_ and _consumed_. Remove it with *walrus group rm* when you end the copy for good. A user who has only the
mount gets no such group.

A log without a daemon is opened twice a second. Other commands wait for it meanwhile, so mount or serve a log that has writers.

If the source has freed entries before they were copied, the command says how many, and goes on.

# ROTATION

All topics that have had a name go to the one topic of that name in the target, oldest first. That includes what a late writer
adds to any of the last twelve, and a topic that logrotate has compressed and deleted, as long as it can be restored.

In a directory, the older parts of a copied log are therefore left out:

- a renamed topic whose old name has a successor, unless the rename only dropped an ending, as from _app.tmp_ to _app_;
- a topic that was renamed from _app.log_ to a name such as _app.log.1_, _app-20270105.log_ or _old/app.log.1_;
- an archive with a number or a date, such as _app.log.2.gz_ beside _app.log_.

Any other renamed topic is copied anew under its new name, and its old copy stays. With *--follow*, that begins after two seconds.

If the target's topic is renamed, a new one continues the copy. If it is deleted, the copy starts again with the source's first
entry.

# CONFLICTS

The command leaves a topic alone, says why, and exits with 65 in these cases:

- The target's topic has entries of its own, or is the copy of another log or name. Choose another *--into*.
- The source lacks entries that were copied, because it was restored from a backup or is a clone of another machine. Rename the
  target's topic. It keeps the old history, and a new topic gets all that the source has.

If the user may not read a topic or list a directory, the command copies the others and exits with 77.

If another writer appends to a copy, the command says so and goes on after those entries.

# PERMISSIONS

A copy admits nobody whom its source, or a directory above that, keeps out. If root copies between two logs of one machine, the
owner and group stay. Otherwise the copy belongs to the user of the credential or of the command, and its group gets no more than
everybody. A credential without a uid stands for root.

You can give a copy further permissions. When the source loses one, the copy loses it too. That needs the right _admin_ on a
server; without it, the topic waits until you have changed its mode there.

# COMMANDS

@command copy@
# EXAMPLES

Bring a deleted topic back from a backup:

```
walrus -D /backups/main copy --to mnt orders
```

# FILES

_walrus-copy@NAME.service_
	runs *--follow* for the log in _/var/lib/walrus/NAME_, with the words of WALRUS_COPY_OPTIONS and the credential
	_/etc/walrus/NAME-copy.credential_.

# SEE ALSO

*walrus*(1), *walrus-grep*(1), *walrus-backup*(1), *walrus-credential*(1)
