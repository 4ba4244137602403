walrus-check(1)

# NAME

walrus-check - verify, repair and inspect a log

# SYNOPSIS

@usages@
# DESCRIPTION

See *walrus*(1) for global options, exit codes and environment variables.

@command check@
@command dump@
# EXAMPLES

```
$ seq 10 | walrus produce orders
$ walrus check
$ walrus dump --topic orders --payload
$ walrus check --json | jq .clean
```

# AFTER A REPAIR

Damage to these needs more from you:

a cursor, or the file _queue.state_
	Expect jobs to run again. Move the cursor if you know its place.

the catalog
	The repair recovers the topics, and sets the retention to _all_. Check the groups, owners and settings, set the retention
	again, and run *walrus cursor rm --damaged*.

the file _.notes_
	Revoke credentials again. Unique topics and Kafka's producers may store a repeat.

_docs/internals/damage.md_ has every case.

# SEE ALSO

*walrus*(1)
