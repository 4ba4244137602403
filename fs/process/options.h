/*
 * options.h - the settings of the daemon. They come from the environment, the configuration file and the command line;
 * a later source overrides an earlier one.
 */
#ifndef WALRUSFS_OPTIONS_H
#define WALRUSFS_OPTIONS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <fuse_opt.h>

#include <walrus/walrus.h>

#include "fs/process/sandbox.h"
#include "service/core/compression.h"

#define CONFIG_DEFAULT_PATH "/etc/walrus/walrusfs.conf"

/* What open(2) with O_NONBLOCK for reading does on a topic. */
enum nonblock_mode {
    NONBLOCK_CONSUME, /* takes entries through the default group's cursor */
    NONBLOCK_PEEK,    /* reads from that cursor on, and leaves it where it is */
    NONBLOCK_OFF,     /* nothing special: replay */
};

enum transport_choice { TRANSPORT_AUTO, TRANSPORT_URING, TRANSPORT_PLAIN };

/* A number that may have been left out. */
struct optional_number {
    bool given;
    uint64_t value;
};

/* An option that belongs to an extension of the daemon. */
struct extra_option {
    struct extra_option *next;
    char *name;
    char *value; /* "yes" if it was given without one */
};

/* The input of options_parse(). It must outlive the options. */
struct options_source {
    int argument_count;
    char **arguments;
    const char *config; /* if not NULL, this file is read instead of the one that the arguments name */
    bool (*is_extra)(const char *name); /* may be NULL */
};

struct fs_options {
    struct walrus_options log;           /* data_dir is absolute and points into this struct's own strings */
    _Atomic enum nonblock_mode nonblock; /* may change while the mount is served (reload.h), as the next three */
    _Atomic uint64_t batch_bytes_max;    /* staged by one open .batch */
    atomic_bool batch_uring;             /* a .batch commit uses io_uring also where that is slower, except to a queue */
    atomic_bool show_control_files;
    atomic_bool local_locks; /* grant file locks although other mounts of the log do not see them; may change too */
    /* Nothing that is asked for changes the log: neither what the kernel refuses, nor consuming. Follows the mount
     * (mount_watch.h). */
    atomic_bool read_only;
    bool is_remote;    /* data_dir is a walrus:// address */
    bool is_successor; /* started by a restart, with the descriptors of spawn.h */
    bool remount; /* change a mount that is there, and nothing else */
    enum transport_choice transport;
    enum sandbox_choice sandbox;
    uint64_t total_bytes; /* the part of the retention that `log` has no member for, or 0 */
    struct optional_number undo_ms; /* left out: what the log has stored, else the default */
    struct optional_number undo_bytes;
    struct compression_options compression;
    bool guard_mountpoint; /* the bare mount point stays unwritable between mounts */
    bool revive;
    bool revive_is_optional; /* revive=auto: `revive` is cleared where it cannot work */
    uint64_t revive_limit; /* of crashes in a row */
    struct optional_number revive_reset_ms; /* a daemon that served for so long ends such a row */
    int keeper_fd; /* in the first daemon of a keeper (fs/revive/keeper.h); else -1 */
    bool no_busy_poll;
    bool close_waits; /* even where that can block other processes: fs/views/late_close.h */
    bool foreground;
    bool debug;
    bool replaces_dead_mount; /* what lies at the mount point is the mount of a daemon that has died */
    int guard;                /* for the moment in which it is replaced (guard.h); -1: there is none */
    unsigned fuse_flags;      /* allow_other and the like, as bits of option_values.c */
    struct fuse_args fuse;    /* what is left for libfuse */
    bool has_config;          /* there is a configuration file, and it was read */
    struct options_source source;
    /* owned */
    char *mountpoint; /* as given until mountpoint_prepare() made it absolute; NULL with --no-mount */
    char *data_dir;
    char *key_text;
    char *config_text;     /* the file, absolute; or "none", or NULL */
    char *metrics_address; /* HOST:PORT, or NULL */
    char *log_file;        /* absolute, or NULL */
    struct extra_option *extras;
};

/* The last value of an extension's option, or NULL. Earlier values of the same name are in options->extras. */
const char *options_extra(const struct fs_options *options, const char *name);

void options_fini(struct fs_options *options);

#endif
