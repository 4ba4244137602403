walrus-mount(1)

# NAME

walrus-mount - mount a log, unmount it, or restart its daemon

# SYNOPSIS

@usages@
# DESCRIPTION

*walrus*(1) describes the common options, the exit codes and the environment. *walrusfs*(8) lists the mount options.

@command mount@
@command umount@
@command restart@
# EXAMPLES

```
$ mkdir mnt
$ walrus mount mnt
$ echo hello >>mnt/greetings
$ cat mnt/greetings
$ walrus umount mnt
```

# SEE ALSO

*walrus*(1), *walrusfs*(8)
