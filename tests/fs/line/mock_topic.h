/*
 * mock_topic.h - one topic that is open for appending, with mocks for the kernel, /proc and the log. The requests go
 * through the handlers of file_kind_append, first as on the receiving thread and then as on a worker.
 */
#ifndef WALRUS_TESTS_MOCK_TOPIC_H
#define WALRUS_TESTS_MOCK_TOPIC_H

#include <stdbool.h>
#include <stddef.h>

#include "fs/line/line.h"
#include "fs/views/line_stamp.h"

/* A process's threads have the ids from its own up to the next multiple of this. */
#define MOCK_THREADS 100
#define MOCK_PRODUCERS 4

struct mock_topic {
    /* Set these before mock_open(). */
    bool is_cluster; /* appends end later, and an outage also hides the settings */
    bool drops_unfinished;
    bool is_unique;
    bool closes_late;
    enum walrus_framing framing;
    /* Change these at any time. */
    bool fails;         /* each append, with ENOSPC or ETIMEDOUT */
    bool fails_early;   /* each write, before it is cut */
    bool holds_outcome; /* a write on a cluster returns LINE_IN_FLIGHT; call mock_complete() or mock_revive() */
    bool hides_processes;
    bool is_behind; /* the node cannot confirm the settings, but its appends reach the leader */
    pid_t exiting;
    bool is_killed;  /* that thread */
    unsigned exited; /* a bit for each process id, divided by MOCK_THREADS */
    /* What has happened. */
    bool has_failed;  /* a call to the log */
    char stored[256]; /* each entry with a '|' after it; a long one is cut */
    bool was_durable; /* the last line without a delimiter */
    char noted[33];   /* the start of the line that a new mount would append if the daemon were killed now */
    struct line_stamp producers[MOCK_PRODUCERS]; /* the last stamp of each */
    size_t longest_entry;
    unsigned note_count; /* in .walrus/errors */
    char last_note[400];
    unsigned proc_reads;
    bool has_changed_ledger; /* the last request */
};

extern struct mock_topic mock;

void mock_open(void);
void mock_last_close(void);

/* Another way in appends an entry. */
void mock_append_elsewhere(const char *entry);

/* A last close in which the daemon is killed, if it appends. A new daemon continues; call a last close again. */
enum mock_kill { MOCK_NO_KILL, MOCK_KILL_BEFORE_APPEND, MOCK_KILL_AFTER_APPEND };
void mock_killed_last_close(enum mock_kill kill);

/* These return 0 or an errno. */
int mock_write(struct line_writer writer, const void *data, size_t length);
int mock_complete(void);
int mock_close(struct line_writer writer);
int mock_sync(struct line_writer writer);

/* A new daemon continues with the saved state: the whole, or the ledger's last version. An append in flight is lost. */
void mock_restart(void);
void mock_revive(void);
void mock_note_crash(enum line_event_type type, struct line_writer writer, const char *text);

/* Continues with a state of another version (mock_handover.h). */
struct handover;
void mock_restore(struct handover *state);

/* Visits the fields that a restart would save now, and then those in the ledger. */
void mock_visit_state(void (*visit)(const char *name, uint64_t value));

#endif
