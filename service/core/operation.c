#include "service/core/operation.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <walrus/walrus_metadata.h>
#include <walrus/walrus_queue.h>
#include <walrus/walrus_replica.h>

_Static_assert(READ_OPERATION(QUERY_KIND_END) <= READ_OPERATIONS_END && MUTATION_TOPIC_RENAME == READ_OPERATIONS_END,
               "the reads lie between the two ranges of changes");

#define READ(kind) [READ_OPERATION(QUERY_##kind)]
#define CHANGE(kind) [MUTATION_##kind]
#define RUN (FIELD_CURSOR | FIELD_START | FIELD_COUNT)
#define TAKE (FIELD_CURSOR | FIELD_FLAGS | FIELD_LIMITS)
#define OPEN_OPTIONS (FIELD_CONSISTENCY | FIELD_WORKER | FIELD_KEEPS_KEYS)
#define GROUP_RIGHTS (RIGHT_WRITE | RIGHT_ADMIN) /* the first is enough only for a group with an owner */
#define METADATA (FIELD_METADATA | FIELD_DUE_TIME)
#define RULES(needs, way, first_level, effect, class)                                                                  \
    .permission = PERMIT_##needs, .route = ROUTE_##way, .level = (first_level), .retention = RETENTION_##effect,       \
    .heard_as = CHANGE_##class
#define READ_RULES(needs, way)                                                                                         \
    .permission = PERMIT_##needs, .route = ROUTE_##way, .level = 1, .retention = RETENTION_KEEPS_NO_MORE

/* The columns are name, rights, fields, results and optional fields. The rules come last. */
static const struct operation_type operations[OPERATIONS_END] = {
    CHANGE(APPEND) = {"append", RIGHT_WRITE, FIELD_TOPIC | FIELD_FLAGS | FIELD_PRODUCER | METADATA | FIELD_ENTRIES,
                      RESULT_RECEIPTS, FIELD_PRODUCER | METADATA, .haste = WALRUS_NONBLOCK,
                      RULES(WRITE, HANDLE, 1, KEEPS_NO_MORE, APPEND)},
    CHANGE(APPEND_TOPICS) = {"append a batch", RIGHT_WRITE, FIELD_FLAGS | METADATA | FIELD_BATCH, RESULT_RECEIPTS,
                             METADATA, .haste = WALRUS_NONBLOCK, RULES(WRITE, BATCH, 1, KEEPS_NO_MORE, APPEND)},
    CHANGE(SYNC) = {"sync the log", RIGHT_ANY, RULES(SURVEY, AVAILABLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(LOG_CONFIGURE) = {"configure the log", RIGHT_ADMIN,
                             FIELD_FLAGS | FIELD_DEFAULTS | FIELD_EXTRAS | FIELD_TICKET, 0, FIELD_EXTRAS | FIELD_TICKET,
                             RULES(ROOT, SETTING, 1, MAY_KEEP_MORE, OTHER)},
    CHANGE(NAMESPACE_CREATE) = {"create a namespace", RIGHT_WRITE,
                                FIELD_NAME | FIELD_SETTINGS | FIELD_PARTITIONS | FIELD_TICKET | FIELD_NAMESPACE_TIME, 0,
                                FIELD_SETTINGS | FIELD_PARTITIONS | FIELD_TICKET | FIELD_NAMESPACE_TIME,
                                RULES(CREATE, NEW_NAME, 1, MAY_KEEP_MORE, NAME)},
    CHANGE(NAMESPACE_REMOVE) = {"remove a namespace", RIGHT_ADMIN, FIELD_NAME,
                                RULES(DELETE, NAME, 1, MAY_KEEP_MORE, NAME)},
    CHANGE(SET_ATTRIBUTES) = {"set attributes", RIGHT_ADMIN,
                              FIELD_NAME | FIELD_ID | FIELD_FLAGS | FIELD_SETTINGS | FIELD_TICKET, 0, FIELD_TICKET,
                              RULES(ATTRIBUTES, NAME, 1, MAY_KEEP_MORE, NAME)},
    CHANGE(TOPIC_CREATE) = {"create a topic", RIGHT_WRITE,
                            FIELD_NAME | FIELD_FLAGS | FIELD_SETTINGS | FIELD_EXTRAS | FIELD_TICKET, RESULT_TOPIC,
                            FIELD_SETTINGS | FIELD_EXTRAS | FIELD_TICKET,
                            RULES(CREATE, NEW_NAME, 1, KEEPS_NO_MORE, NAME)},
    CHANGE(TOPIC_DELETE) = {"delete a topic", RIGHT_ADMIN, FIELD_NAME, RULES(DELETE, NAME, 1, MAY_KEEP_MORE, NAME)},
    CHANGE(TOPIC_CONFIGURE) = {"configure a topic", RIGHT_ADMIN,
                               FIELD_TOPIC | FIELD_FLAGS | FIELD_SETTINGS | FIELD_EXTRAS, 0, FIELD_EXTRAS,
                               RULES(WRITE, HANDLE, 1, MAY_KEEP_MORE, OTHER)},
    CHANGE(TOPIC_SYNC) = {"sync a topic", RIGHT_ANY, FIELD_TOPIC, RULES(REACH, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(TOPIC_TRIM) = {"trim a topic", RIGHT_ADMIN, FIELD_TOPIC | FIELD_START,
                          RULES(WRITE, HANDLE, 1, KEEPS_NO_MORE, OTHER)},
    CHANGE(GROUP_CREATE) = {"create a group", GROUP_RIGHTS,
                            FIELD_NAME | FIELD_CONSISTENCY | FIELD_SETTINGS | FIELD_TICKET, 0,
                            FIELD_CONSISTENCY | FIELD_SETTINGS | FIELD_TICKET,
                            RULES(GROUP, SETTING, 1, MAY_KEEP_MORE, OTHER)},
    CHANGE(GROUP_CONFIGURE) = {"configure a group", GROUP_RIGHTS, FIELD_NAME | FIELD_CONSISTENCY | FIELD_TICKET, 0,
                               FIELD_CONSISTENCY | FIELD_TICKET, RULES(GROUP, SETTING, 1, MAY_KEEP_MORE, OTHER)},
    CHANGE(GROUP_DELETE) = {"delete a group", GROUP_RIGHTS, FIELD_NAME | FIELD_TICKET, 0, FIELD_TICKET,
                            RULES(GROUP, SETTING, 1, MAY_KEEP_MORE, OTHER)},
    CHANGE(CURSOR_OPEN) = {"open a cursor", RIGHT_ANY, FIELD_TOPIC | FIELD_NAME | OPEN_OPTIONS, RESULT_CURSOR,
                           OPEN_OPTIONS, RULES(READ, HANDLE, 1, MAY_KEEP_MORE, ROUTINE)},
    CHANGE(CURSOR_CLOSE) = {"close a cursor", RIGHT_ANY, FIELD_CURSOR,
                            RULES(ANYONE, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(CURSOR_READ) = {"consume", RIGHT_WRITE, TAKE, RESULT_ENTRIES, .haste = WALRUS_NONBLOCK | WALRUS_AT_HAND,
                           RULES(CONSUME, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(CURSOR_TAKE) = {"take entries", RIGHT_WRITE, TAKE | FIELD_MILLISECONDS, RESULT_ENTRIES,
                           .haste = WALRUS_NONBLOCK | WALRUS_AT_HAND,
                           RULES(CONSUME, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(ACKNOWLEDGE) = {"acknowledge entries", RIGHT_WRITE, RUN, RULES(CONSUME, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(GIVE_BACK) = {"give entries back", RIGHT_ANY, RUN, RULES(ANYONE, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(CURSOR_SET) = {"move a cursor", RIGHT_WRITE, FIELD_CURSOR | FIELD_START,
                          RULES(CONSUME, HANDLE, 1, MAY_KEEP_MORE, ROUTINE)},
    CHANGE(CURSOR_SKIP) = {"skip damaged entries", RIGHT_WRITE, FIELD_CURSOR, RESULT_NUMBER,
                           RULES(CONSUME, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(CURSOR_DELETE) = {"delete a cursor", RIGHT_ADMIN, FIELD_TOPIC | FIELD_NAME,
                             RULES(OWNER, HANDLE, 1, MAY_KEEP_MORE, OTHER)},
    CHANGE(FORGET_DAMAGED) = {"forget damaged cursors", RIGHT_ADMIN, 0, RESULT_NUMBER,
                              RULES(ROOT, ALL, 1, MAY_KEEP_MORE, OTHER)},
    CHANGE(END_SESSION) = {"end a session", 0, 0, RESULT_NUMBER, RULES(ROOT, NONE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(RELOADED) = {"announce a reloaded log", 0, RULES(ROOT, NONE, 1, MAY_KEEP_MORE, RELOAD)},
    CHANGE(UNDO_CONFIGURE) = {"configure undo", RIGHT_ADMIN, FIELD_UNDO | FIELD_TICKET, 0, FIELD_TICKET,
                              RULES(ROOT, SETTING, 1, MAY_KEEP_MORE, OTHER)},
    CHANGE(TOPIC_UNLINK) = {"unlink a topic", RIGHT_ADMIN, FIELD_NAME | FIELD_NAMESPACE_TIME, RESULT_NUMBER,
                            FIELD_NAMESPACE_TIME, RULES(DELETE, NAME, 1, MAY_KEEP_MORE, NAME)},
    CHANGE(TOPIC_RESTORE) = {"restore a topic", RIGHT_ADMIN, FIELD_NAME | FIELD_OTHER_NAME | FIELD_ID | FIELD_TICKET, 0,
                             FIELD_NAME | FIELD_OTHER_NAME | FIELD_TICKET,
                             RULES(ROOT, NEW_NAME, 1, MAY_KEEP_MORE, MOVE)},
    CHANGE(TOPIC_PURGE) = {"purge deleted topics", RIGHT_ADMIN, FIELD_NAME | FIELD_ID, RESULT_NUMBER, FIELD_NAME,
                           RULES(ROOT, ALL, 1, MAY_KEEP_MORE, OTHER)},
    CHANGE(GROUP_SET_QUEUE) = {"configure a work queue", GROUP_RIGHTS, FIELD_NAME | FIELD_QUEUE | FIELD_TICKET, 0,
                               FIELD_TICKET, RULES(GROUP, SETTING, 1, MAY_KEEP_MORE, OTHER)},
    CHANGE(TAKE_JOBS) = {"take jobs", RIGHT_WRITE, TAKE | FIELD_QUEUE, RESULT_NUMBER | RESULT_ENTRIES, FIELD_QUEUE,
                         .haste = WALRUS_NONBLOCK, RULES(CONSUME, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(REJECT) = {"reject jobs", RIGHT_WRITE, RUN | FIELD_QUEUE | FIELD_DETAIL, RESULT_NUMBER,
                      FIELD_QUEUE | FIELD_DETAIL, RULES(CONSUME, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(RELEASE) = {"release jobs", RIGHT_WRITE, RUN, RULES(CONSUME, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(DEAD_LETTER) = {"move a job to a dead-letter topic", RIGHT_WRITE,
                           FIELD_CURSOR | FIELD_OTHER_NAME | FIELD_START | FIELD_DETAIL, 0, FIELD_DETAIL,
                           RULES(CONSUME, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(CLAIM) = {"claim entries", RIGHT_WRITE, RUN | FIELD_MILLISECONDS | FIELD_QUEUE, 0, FIELD_QUEUE,
                     RULES(CONSUME, HANDLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(TAKE_MISSED) = {"count missed entries", RIGHT_WRITE, FIELD_CURSOR, RESULT_NUMBER,
                           RULES(CONSUME, HANDLE, 1, KEEPS_NO_MORE, MISSED)},
    CHANGE(EXPIRE) = {"end expired leases", RIGHT_ADMIN, RULES(ROOT, AVAILABLE, 1, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(DELAY) = {"delay jobs", RIGHT_WRITE, RUN | FIELD_QUEUE | FIELD_DELAY | FIELD_DETAIL, RESULT_NUMBER,
                     FIELD_QUEUE | FIELD_DETAIL, RULES(CONSUME, HANDLE, 2, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(EXTEND) = {"extend a job timeout", RIGHT_WRITE, RUN | FIELD_MILLISECONDS,
                      RULES(CONSUME, HANDLE, 2, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(GROUP_SET_BACKOFF) = {"set a group's backoff", GROUP_RIGHTS, FIELD_NAME | FIELD_DELAY | FIELD_TICKET, 0,
                                 FIELD_TICKET, RULES(GROUP, SETTING, 2, MAY_KEEP_MORE, OTHER)},
    CHANGE(PARTITIONS_GROW) = {"add partitions", RIGHT_ADMIN, FIELD_NAME | FIELD_PARTITIONS,
                               RULES(OWNER, NAME, 2, MAY_KEEP_MORE, OTHER)},
    CHANGE(OFFSETS_COMMIT) = {"commit offsets", RIGHT_WRITE, FIELD_NAME | FIELD_START | FIELD_BATCH,
                              RULES(CONSUME, BATCH, 2, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(FENCE) = {"fence former coordinators", RIGHT_WRITE, FIELD_TOPIC | FIELD_START,
                     RULES(ROOT, HANDLE, 2, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(GROUP_RESERVE) = {"reserve a group", RIGHT_ADMIN, FIELD_NAME | FIELD_START | FIELD_MILLISECONDS,
                             RULES(ROOT, DIRECTORY, 2, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(GROUPS_EXPIRE) = {"delete idle groups", RIGHT_ADMIN, FIELD_MILLISECONDS, RESULT_NUMBER,
                             RULES(ROOT, AVAILABLE, 2, MAY_KEEP_MORE, ROUTINE)},
    CHANGE(BROKER_ANNOUNCE) = {"announce a broker", RIGHT_ADMIN, FIELD_NAME | FIELD_ID | FIELD_MILLISECONDS,
                               RESULT_NUMBER, RULES(ROOT, DIRECTORY, 2, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(RETIRE) = {"end an assignment", RIGHT_ADMIN, FIELD_NAME | FIELD_TICKET, RESULT_NUMBER,
                      RULES(ROOT, NONE, 2, MAY_KEEP_MORE, OTHER)},
    CHANGE(GROUP_SET_ORDERED) = {"order a group's jobs", GROUP_RIGHTS, FIELD_NAME | FIELD_FLAGS | FIELD_TICKET, 0,
                                 FIELD_TICKET, RULES(GROUP, SETTING, 3, KEEPS_NO_MORE, OTHER)},
    CHANGE(MEMBERS_STORE) = {"store the members of Kafka groups", 0, FIELD_START | FIELD_ENTRIES,
                             RULES(ROOT, DIRECTORY, 3, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(TOPIC_SPLIT) = {"add partitions to a plain topic", RIGHT_ADMIN, FIELD_NAME | FIELD_PARTITIONS,
                           RULES(OWNER, NAME, 3, MAY_KEEP_MORE, NAME)},
    CHANGE(GROUP_SET_RULE) = {"change this setting of a group", GROUP_RIGHTS,
                              FIELD_NAME | FIELD_ID | FIELD_START | FIELD_TICKET, 0, FIELD_TICKET,
                              RULES(GROUP, SETTING, 4, MAY_KEEP_MORE, OTHER)},
    CHANGE(CURSOR_MOVE) = {"move a cursor", RIGHT_WRITE, RUN, RESULT_NUMBER,
                           RULES(CONSUME, HANDLE, 4, MAY_KEEP_MORE, ROUTINE)},
    CHANGE(JOBS_CANCEL) = {"cancel jobs", RIGHT_WRITE, FIELD_CURSOR | FIELD_ENTRIES, RESULT_NUMBER,
                           RULES(CONSUME, HANDLE, 4, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(JOBS_RESCHEDULE) = {"reschedule jobs", RIGHT_WRITE, FIELD_CURSOR | FIELD_START | FIELD_ENTRIES,
                               RESULT_NUMBER, RULES(CONSUME, HANDLE, 4, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(SNOOZE) = {"snooze jobs", RIGHT_WRITE, RUN | FIELD_DELAY, RULES(CONSUME, HANDLE, 4, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(REDRIVE) = {"redrive dead letters", RIGHT_WRITE, RUN | FIELD_OTHER_NAME | FIELD_CHOICE, RESULT_NUMBER,
                       FIELD_CHOICE, RULES(CONSUME, HANDLE, 4, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(COMPRESSION_SET) = {"turn compression on or off", RIGHT_ADMIN, FIELD_FLAGS | FIELD_TICKET, 0, FIELD_TICKET,
                               RULES(ROOT, SETTING, 4, KEEPS_NO_MORE, OTHER)},
    CHANGE(TOPIC_RENAME) = {"rename a topic", RIGHT_ADMIN, FIELD_NAME | FIELD_OTHER_NAME | FIELD_TICKET, 0,
                            FIELD_TICKET, RULES(RENAME, NEW_NAME, 5, MAY_KEEP_MORE, MOVE)},
    CHANGE(TOPIC_SET_RULE) = {"change this setting of a topic", RIGHT_ADMIN, FIELD_TOPIC | FIELD_ID | FIELD_START,
                              RULES(WRITE, HANDLE, 5, MAY_KEEP_MORE, OTHER)},
    CHANGE(FINISH) = {"store results", RIGHT_WRITE, FIELD_CURSOR | FIELD_ENTRIES,
                      RULES(CONSUME, HANDLE, 5, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(TOPIC_REPLACE) = {"replace a topic", RIGHT_ADMIN, FIELD_NAME | FIELD_OTHER_NAME | FIELD_TICKET,
                             RESULT_NUMBER, FIELD_TICKET, RULES(RENAME, NEW_NAME, 6, MAY_KEEP_MORE, MOVE)},
    CHANGE(COPY) = {"copy entries", RIGHT_WRITE, FIELD_TOPIC | FIELD_ID | FIELD_FLAGS | FIELD_START | FIELD_ENTRIES,
                    RULES(WRITE, HANDLE, LEVEL_7, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(DIRECTORY_CONFIGURE) = {"configure a directory", RIGHT_ADMIN,
                                   FIELD_NAME | FIELD_FLAGS | FIELD_START | FIELD_DEFAULTS | FIELD_EXTRAS, 0,
                                   FIELD_EXTRAS, RULES(OWNER, NAME, LEVEL_7, MAY_KEEP_MORE, OTHER)},
    CHANGE(NOTE_READER) = {"note a read with O_NONBLOCK", RIGHT_WRITE,
                           FIELD_TOPIC | FIELD_NAME | FIELD_ID | FIELD_START | FIELD_DETAIL, 0, FIELD_DETAIL,
                           RULES(CONSUME, HANDLE, LEVEL_8, KEEPS_NO_MORE, ROUTINE)},
    CHANGE(TOPIC_SET_QUEUE) = {"configure a queue", RIGHT_ADMIN,
                               FIELD_TOPIC | FIELD_ID | FIELD_FLAGS | FIELD_START | FIELD_COUNT | FIELD_SETTINGS |
                                   FIELD_QUEUE | FIELD_DELAY | FIELD_EXTRAS,
                               0, FIELD_EXTRAS, RULES(WRITE, HANDLE, LEVEL_9, MAY_KEEP_MORE, OTHER)},
    CHANGE(PROGRESS) = {"report the progress of a job", RIGHT_WRITE, RUN | FIELD_DETAIL, 0, FIELD_DETAIL,
                        RULES(CONSUME, HANDLE, LEVEL_9, KEEPS_NO_MORE, ROUTINE)},

    READ(LOOKUP) = {"look a name up", RIGHT_ANY, FIELD_NAME, RESULT_ROW, .barrier = BARRIER_NAMES, &row_node,
                    READ_RULES(REACH, NAME)},
    READ(LIST) = {"list", RIGHT_READ, FIELD_NAME, RESULT_ROWS, FIELD_NAME, .barrier = BARRIER_NAMES, &row_node,
                  READ_RULES(READ, NAMESPACE)},
    READ(STREAM_AFTER) = {"find an offset", RIGHT_READ, FIELD_TOPIC | FIELD_START | FIELD_COUNT, RESULT_ROW,
                          .row = &row_number, READ_RULES(READ, HANDLE)},
    READ(STREAM_GONE) = {"count lost bytes", RIGHT_READ, FIELD_TOPIC | FIELD_START | FIELD_COUNT, RESULT_ROW,
                         .row = &row_number, READ_RULES(READ, HANDLE)},
    READ(CURSOR_REPORTS) = {"report on cursors", RIGHT_READ, FIELD_TOPIC | FIELD_NAME, RESULT_ROWS,
                            FIELD_TOPIC | FIELD_NAME, .barrier = BARRIER_NAMES, &row_report, READ_RULES(SURVEY, ALL)},
    READ(RELEASE_MEMORY) = {"release memory", RIGHT_READ, READ_RULES(SURVEY, LOCAL)},
    READ(SPACE) = {"report on space", RIGHT_READ, 0, RESULT_ROW, .barrier = BARRIER_FIGURES, &row_space,
                   READ_RULES(ANYONE, SUM)},
    READ(DELETED) = {"list deleted topics", RIGHT_READ, 0, RESULT_ROWS, .barrier = BARRIER_NAMES, &row_deleted,
                     READ_RULES(SURVEY, ALL)},
    READ(GROUP_QUEUE) = {"describe a work queue", RIGHT_ANY, FIELD_NAME, RESULT_ROW, FIELD_NAME,
                         .barrier = BARRIER_FIGURES, &row_queue, READ_RULES(ANYONE, SETTING)},
    READ(DELIVERIES) = {"count deliveries", RIGHT_ANY, FIELD_CURSOR | FIELD_START, RESULT_ROW, .row = &row_number,
                        READ_RULES(ANYONE, HANDLE)},
    READ(MISSED) = {"count missed entries", RIGHT_ANY, FIELD_CURSOR, RESULT_ROW, .row = &row_number,
                    READ_RULES(ANYONE, HANDLE)},
    READ(LOG_INFO) = {"describe the log", RIGHT_ANY, 0, RESULT_ROW, .barrier = BARRIER_FIGURES, &row_log_info,
                      READ_RULES(ANYONE, SUM)},
    READ(TOPIC_OPEN) = {"open a topic", RIGHT_ANY, FIELD_NAME | FIELD_FLAGS | FIELD_SETTINGS, RESULT_TOPIC,
                        FIELD_SETTINGS, .barrier = BARRIER_NAMES, READ_RULES(REACH, NAME)},
    READ(TOPIC_CLOSE) = {"close a topic", RIGHT_ANY, FIELD_TOPIC, READ_RULES(ANYONE, HANDLE)},
    READ(TOPIC_INFO) = {"describe a topic", RIGHT_ANY, FIELD_TOPIC, RESULT_ROW, .barrier = BARRIER_FIGURES,
                        &row_topic_info, READ_RULES(REACH, HANDLE)},
    READ(TOPIC_WAIT) = {"wait for entries", RIGHT_ANY, FIELD_TOPIC | FIELD_START | FIELD_MILLISECONDS,
                        READ_RULES(REACH, HANDLE)},
    READ(TOPIC_WATCH) = {"watch a topic", RIGHT_ANY, FIELD_TOPIC, READ_RULES(REACH, HANDLE)},
    READ(SEEK_SEQUENCE) = {"seek", RIGHT_READ, FIELD_TOPIC | FIELD_START, RESULT_POSITION, READ_RULES(READ, HANDLE)},
    READ(SEEK_OFFSET) = {"seek", RIGHT_READ, FIELD_TOPIC | FIELD_START, RESULT_POSITION, READ_RULES(READ, HANDLE)},
    READ(SEEK_TIME) = {"seek", RIGHT_READ, FIELD_TOPIC | FIELD_START, RESULT_POSITION, READ_RULES(READ, HANDLE)},
    READ(SEEK_IN_ERA) = {"seek", RIGHT_READ, FIELD_TOPIC | FIELD_START | FIELD_COUNT, RESULT_POSITION,
                         READ_RULES(READ, HANDLE)},
    READ(LOGGED) = {"search by time", RIGHT_READ, FIELD_TOPIC | FIELD_ID | FIELD_FLAGS | FIELD_START | FIELD_COUNT,
                    RESULT_ROWS, .row = &row_piece, READ_RULES(READ, HANDLE)},
    READ(ENTRIES) = {"read entries", RIGHT_READ, FIELD_TOPIC | FIELD_POSITION | FIELD_LIMITS,
                     RESULT_POSITION | RESULT_ENTRIES, READ_RULES(READ, HANDLE)},
    READ(LINES) = {"read entries", RIGHT_READ, FIELD_TOPIC | FIELD_POSITION | FIELD_LIMITS,
                   RESULT_POSITION | RESULT_ENTRIES, READ_RULES(READ, HANDLE)},
    READ(STREAM) = {"read", RIGHT_READ, FIELD_TOPIC | FIELD_START | FIELD_COUNT, RESULT_BYTES,
                    READ_RULES(READ, HANDLE)},
    READ(SKIP_DAMAGE) = {"skip damaged entries", RIGHT_READ, FIELD_TOPIC | FIELD_POSITION,
                         RESULT_POSITION | RESULT_NUMBER, READ_RULES(READ, HANDLE)},
    READ(GROUP_FIND) = {"find a group", RIGHT_ANY, FIELD_NAME, RESULT_ROW, .barrier = BARRIER_NAMES, &row_group,
                        READ_RULES(ANYONE, SETTING)},
    READ(GROUP_LIST) = {"list groups", RIGHT_READ, 0, RESULT_ROWS, .barrier = BARRIER_NAMES, &row_group,
                        READ_RULES(ANYONE, SETTING)},
    READ(CURSOR_PEEK) = {"peek", RIGHT_READ, TAKE, RESULT_ENTRIES, READ_RULES(READ, HANDLE)},
    READ(CURSOR_GET) = {"locate a cursor", RIGHT_ANY, FIELD_CURSOR, RESULT_NUMBER, .barrier = BARRIER_FIGURES,
                        READ_RULES(ANYONE, HANDLE)},
    READ(CURSOR_LIST) = {"list cursors", RIGHT_READ, FIELD_TOPIC, RESULT_ROWS, .barrier = BARRIER_NAMES, &row_cursor,
                         READ_RULES(READ, HANDLE)},
    READ(CURSOR_RUN) = {"find a run of entries", RIGHT_ANY, FIELD_CURSOR | FIELD_FLAGS | FIELD_START, RESULT_ROW,
                        .row = &row_run, READ_RULES(ANYONE, HANDLE)},
    READ(GROUP_BACKOFF) = {"get a group's backoff", RIGHT_ANY, FIELD_NAME, RESULT_ROW, FIELD_NAME,
                           .barrier = BARRIER_FIGURES, &row_number, READ_RULES(ANYONE, SETTING)},
    READ(GROUP_ORDERED) = {"ask whether a group is ordered", RIGHT_ANY, FIELD_NAME, RESULT_ROW, FIELD_NAME,
                           .barrier = BARRIER_FIGURES, &row_number, READ_RULES(ANYONE, SETTING)},
    READ(TOPIC_REPORTS) = {"report on topics", RIGHT_READ, FIELD_NAMES, RESULT_REPORTS, .barrier = BARRIER_NAMES,
                           READ_RULES(SURVEY, ALL)},
    READ(LOOKUP_CURRENT) = {"look a name up", RIGHT_ANY, FIELD_NAME, RESULT_ROW, .barrier = BARRIER_STRICT, &row_node,
                            READ_RULES(REACH, NAME)},
    READ(TOPIC_INFO_CURRENT) = {"describe a topic", RIGHT_ANY, FIELD_TOPIC, RESULT_ROW, .barrier = BARRIER_STRICT,
                                &row_topic_info, READ_RULES(REACH, HANDLE)},
    READ(OFFSETS) = {"list committed offsets", RIGHT_READ, FIELD_TOPIC | FIELD_NAME, RESULT_ROWS, FIELD_TOPIC,
                     .barrier = BARRIER_STRICT, &row_offset, READ_RULES(SURVEY, ALL)},
    READ(BROKERS) = {"list brokers", RIGHT_ANY, 0, RESULT_ROWS, .barrier = BARRIER_FIGURES, &row_broker,
                     READ_RULES(SURVEY, DIRECTORY)},
    READ(MEMBERS) = {"load the members of Kafka groups", 0, FIELD_COUNT, RESULT_BYTES, .barrier = BARRIER_STRICT,
                     READ_RULES(ROOT, DIRECTORY)},
    READ(REPEATS) = {"find entries that were finished out of order", RIGHT_READ, FIELD_NAME, RESULT_ROWS,
                     .barrier = BARRIER_NAMES, &row_offset, READ_RULES(SURVEY, AVAILABLE)},
    READ(TOPIC_EXTRAS) = {"get a topic's settings", RIGHT_ANY, FIELD_TOPIC, RESULT_ROW, .barrier = BARRIER_FIGURES,
                          &row_extras, READ_RULES(REACH, HANDLE)},
    READ(GROUP_RULE) = {"get a setting of a group", RIGHT_ANY, FIELD_NAME | FIELD_START, RESULT_ROW, FIELD_NAME,
                        .barrier = BARRIER_NAMES, &row_number, READ_RULES(ANYONE, SETTING)},
    READ(JOBS) = {"list jobs", RIGHT_READ, FIELD_TOPIC | FIELD_NAME | FIELD_FLAGS | FIELD_START | FIELD_COUNT,
                  RESULT_ROWS, .barrier = BARRIER_NAMES, &row_job, READ_RULES(READ, HANDLE)},
    READ(OUTCOMES) = {"tell how jobs have ended", RIGHT_READ,
                      FIELD_TOPIC | FIELD_NAME | FIELD_FLAGS | FIELD_START | FIELD_COUNT, RESULT_ROWS,
                      .barrier = BARRIER_NAMES, &row_outcome, READ_RULES(READ, HANDLE)},
    READ(CALL_FIND) = {"find a call by its id", RIGHT_READ, FIELD_TOPIC | FIELD_NAME | FIELD_START, RESULT_ROW,
                       .barrier = BARRIER_NAMES, &row_number, READ_RULES(READ, HANDLE)},
    READ(TOPIC_SPACE) = {"report on a topic's space", RIGHT_ANY, FIELD_TOPIC, RESULT_ROW, .row = &row_blocks,
                         READ_RULES(REACH, HANDLE)},
    READ(TOPIC_LOCATE) = {"find a topic by its id", RIGHT_READ, FIELD_START, RESULT_ROWS, .barrier = BARRIER_NAMES,
                          &row_node, READ_RULES(SURVEY, ID)},
    READ(TOPIC_RULE) = {"get a setting of a topic", RIGHT_ANY, FIELD_TOPIC | FIELD_START, RESULT_ROW,
                        .barrier = BARRIER_NAMES, &row_number, READ_RULES(REACH, HANDLE)},
    READ(TOPIC_UNIQUE) = {"report on a topic's ids", RIGHT_ANY, FIELD_TOPIC, RESULT_ROW, .barrier = BARRIER_FIGURES,
                          &row_unique, READ_RULES(REACH, HANDLE)},
    READ(WORKERS) = {"list workers", RIGHT_READ, FIELD_TOPIC | FIELD_NAME, RESULT_ROWS, .barrier = BARRIER_FIGURES,
                     &row_worker, READ_RULES(READ, HANDLE)},
    READ(NAME_HOLDERS) = {"list the topics of a name", RIGHT_ANY, FIELD_NAME | FIELD_OTHER_NAME | FIELD_START,
                          RESULT_ROWS, FIELD_OTHER_NAME, .barrier = BARRIER_NAMES, &row_holder,
                          READ_RULES(REACH, NAME)},
    READ(DIRECTORY_SETTINGS) = {"get a directory's settings", RIGHT_ANY, FIELD_NAME, RESULT_ROW,
                                .barrier = BARRIER_NAMES, &row_directory, READ_RULES(REACH, NAME)},
    READ(BUDGETS) = {"list the budgets", RIGHT_READ, 0, RESULT_ROWS, .barrier = BARRIER_FIGURES, &row_budget,
                     READ_RULES(SURVEY, AVAILABLE)},
    READ(FRAMES) = {"read frames", RIGHT_READ, FIELD_TOPIC | FIELD_START | FIELD_COUNT, RESULT_BYTES,
                    READ_RULES(READ, HANDLE)},
    READ(EXCERPTS) = {"read many topics", RIGHT_READ, FIELD_FLAGS | FIELD_START | FIELD_LIMITS | FIELD_NAMES,
                      RESULT_ROWS, .barrier = BARRIER_NAMES, &row_excerpt, READ_RULES(SURVEY, AVAILABLE)},
    READ(COPY_PLACE) = {"find the place of a copy", RIGHT_ANY, FIELD_TOPIC, RESULT_ROW, .barrier = BARRIER_NAMES,
                        &row_copy_place, READ_RULES(REACH, HANDLE)},
    READ(PRODUCER) = {"look a producer up", RIGHT_ANY, FIELD_TOPIC | FIELD_START, RESULT_ROW, .row = &row_number,
                      READ_RULES(REACH, HANDLE)},
    READ(JOB_RULES) = {"get the rules of jobs", RIGHT_ANY, FIELD_TOPIC | FIELD_CURSOR, RESULT_ROW,
                       FIELD_TOPIC | FIELD_CURSOR, .barrier = BARRIER_FIGURES, &row_job_rules,
                       READ_RULES(REACH, HANDLE)},
};

/* Static, so that the compiler may inline it in position-independent code. Each append looks up its row often. */
static bool has_row(uint64_t number)
{
    return number < sizeof operations / sizeof operations[0] && operations[number].name != NULL;
}

bool operation_is_known(uint64_t number)
{
    return has_row(number);
}

bool operation_is_change(uint64_t number)
{
    return has_row(number) && !operation_is_read(number);
}

const struct operation_type *operation_of(uint64_t number)
{
    static const struct operation_type unknown = {"make an unknown change"};
    return has_row(number) ? &operations[number] : &unknown;
}

/* ---- fields ------------------------------------------------------------------------------------------------------ */

#define AT(member) offsetof(struct mutation, member)
#define BYTES(member) sizeof(((struct mutation *)NULL)->member)

#define FIELD(name) [__builtin_ctz(FIELD_##name)]
#define NUMBER(member) PART_NUMBER, AT(member), BYTES(member)
#define TEXT(member) PART_TEXT, AT(member)
#define SHORT_TEXT(member, limit) PART_TEXT, AT(member), .length_max = (limit)
#define ROW(member, type) PART_ROW, AT(member), .row = &(type)
#define PRESENT(test, member) .presence = {PRESENT_##test, AT(member), BYTES(member)}

/* Each row starts with the parts of the field. */
const struct field_type field_types[FIELD_BITS] = {
    FIELD(TOPIC) = {{{PART_TOPIC}}, PRESENT(IF_POINTER, topic), .noun = "topic"},
    FIELD(CURSOR) = {{{PART_CURSOR}}, PRESENT(IF_NONZERO, holder.number), .noun = "cursor"},
    FIELD(NAME) = {{{TEXT(name)}}, PRESENT(IF_POINTER, name), .noun = "name"},
    FIELD(OTHER_NAME) = {{{TEXT(other_name)}}, PRESENT(IF_POINTER, other_name), .noun = "name"},
    FIELD(ID) = {{{NUMBER(id)}}},
    FIELD(FLAGS) = {{{NUMBER(flags)}}},
    FIELD(START) = {{{NUMBER(sequence)}}},
    FIELD(COUNT) = {{{NUMBER(count)}}},
    FIELD(MILLISECONDS) = {{{NUMBER(lease_ms)}}},
    FIELD(POSITION) = {{{PART_POSITION}}},
    FIELD(LIMITS) = {{{ROW(limits, row_limits)}}},
    FIELD(CONSISTENCY) = {{{ROW(consistency, row_consistency)}}, PRESENT(IF_FLAG, has_consistency)},
    FIELD(SETTINGS) = {{{ROW(settings, row_settings)}}, PRESENT(IF_FLAG, has_settings), .noun = "settings"},
    FIELD(DEFAULTS) = {{{ROW(settings, row_settings)}}},
    FIELD(QUEUE) = {{{NUMBER(lease_ms)}, {NUMBER(max_deliveries)}, {TEXT(other_name)}},
                    PRESENT(IF_FLAG, has_queue),
                    .noun = "settings"},
    FIELD(UNDO) = {{{ROW(undo, row_undo)}}},
    FIELD(DELAY) = {{{NUMBER(delay_ms)}}},
    FIELD(PARTITIONS) = {{{NUMBER(partitions)}}, PRESENT(IF_NONZERO, partitions)},
    FIELD(PRODUCER) = {{{NUMBER(producer.id)}, {NUMBER(producer.epoch)}, {NUMBER(producer.first_number)}},
                       PRESENT(IF_FLAG, has_producer)},
    FIELD(DUE_TIME) = {.presence = {PRESENT_IF_DUE_TIME}},
    FIELD(KEEPS_KEYS) = {PRESENT(IF_FLAG, keeps_keys)},
    FIELD(WORKER) = {{{NUMBER(worker_pid)}, {SHORT_TEXT(worker_machine, WALRUS_MACHINE_MAX)}},
                     PRESENT(IF_NONZERO, worker_pid)},
    FIELD(DETAIL) = {{{SHORT_TEXT(detail, WALRUS_DETAIL_MAX)}}, PRESENT(IF_FLAG, has_detail)},
    FIELD(CHOICE) = {{{SHORT_TEXT(choice, CHOICE_LENGTH_MAX)}}, PRESENT(IF_FLAG, has_choice)},
    FIELD(EXTRAS) = {{{NUMBER(retention_bytes)},
                      {NUMBER(extras_version)},
                      {SHORT_TEXT(annotation, WALRUS_ANNOTATION_MAX)}},
                     PRESENT(IF_FLAG, has_extras)},
    FIELD(TICKET) = {{{NUMBER(ticket)}}, PRESENT(IF_NONZERO, ticket)},
    FIELD(METADATA) = {{{PART_METADATA}}, PRESENT(IF_FLAG, has_metadata)},
    FIELD(NAMES) = {{{PART_NAMES}}},
    FIELD(ENTRIES) = {{{PART_SLICES}}},
    FIELD(BATCH) = {{{PART_BATCH}}},
    FIELD(NAMESPACE_TIME) = {{{NUMBER(namespace_ns)}}, PRESENT(IF_NONZERO, namespace_ns)},
};

static inline bool has_field(const struct mutation *arguments, const struct field_type *field)
{
    const void *member = (const char *)arguments + field->presence.offset;
    const void *pointer;
    switch (field->presence.test) {
    case PRESENT_ALWAYS:
        break;
    case PRESENT_IF_FLAG:
        return *(const bool *)member;
    case PRESENT_IF_NONZERO:
        return row_load_number(member, field->presence.bytes) != 0;
    case PRESENT_IF_POINTER:
        memcpy(&pointer, member, sizeof pointer);
        return pointer != NULL;
    case PRESENT_IF_DUE_TIME:
        return mutation_has_due_time(arguments);
    }
    return true;
}

unsigned operation_absent_fields(const struct mutation *arguments, unsigned fields)
{
    unsigned absent = 0;
    for (unsigned left = fields; left != 0; left &= left - 1) {
        if (!has_field(arguments, field_of(left)))
            absent |= left & -left;
    }
    return absent;
}

static enum walrus_code refuse(const struct operation_type *operation, const char *missing, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot %s: no %s given", operation->name, missing);
}

enum walrus_code operation_check(const struct operation_type *operation, unsigned absent, struct walrus_error *error)
{
    unsigned missing = operation->fields & ~operation->optional & absent;
    for (unsigned left = missing; left != 0; left &= left - 1) {
        if (field_of(left)->noun != NULL)
            return refuse(operation, field_of(left)->noun, error);
    }
    return missing != 0 ? refuse(operation, "value", error) : WALRUS_OK;
}

/* ---- mutations --------------------------------------------------------------------------------------------------- */

const char *mutation_name(enum mutation_kind kind)
{
    return operation_of(kind)->name;
}

void mutation_put_total(struct mutation *mutation, uint64_t total_bytes)
{
    mutation->has_extras = total_bytes != 0;
    mutation->retention_bytes = total_bytes;
    mutation->annotation = "";
}

uint64_t mutation_get_total(const struct mutation *mutation)
{
    const bool may_have = mutation->kind == MUTATION_LOG_CONFIGURE || mutation->kind == MUTATION_DIRECTORY_CONFIGURE;
    return may_have && mutation->has_extras ? mutation->retention_bytes : 0;
}

const struct walrus_topic_extras *mutation_get_extras(const struct mutation *mutation,
                                                      struct walrus_topic_extras *extras)
{
    if (!mutation->has_extras)
        return NULL;
    extras->retention_bytes = mutation->retention_bytes;
    extras->version = mutation->extras_version;
    (void)snprintf(extras->annotation, sizeof extras->annotation, "%s", mutation->annotation);
    return extras;
}

uint32_t mutation_haste_flags(const struct mutation *mutation)
{
    return mutation->flags & operation_of(mutation->kind)->haste;
}

bool mutation_must_not_wait(const struct mutation *mutation)
{
    return !mutation->deferred && mutation_haste_flags(mutation) != 0;
}

bool mutation_has_due_time(const struct mutation *mutation)
{
    for (uint64_t i = 0; mutation->has_metadata && i < mutation->count; i++) {
        uint64_t due_ns = 0;
        if (walrus_metadata_not_before(mutation->metadata[i], 0, &due_ns, NULL) != WALRUS_OK || due_ns != 0)
            return true;
    }
    return false;
}

static bool has_payloads(const struct mutation *mutation)
{
    if ((operation_of(mutation->kind)->fields & FIELD_ENTRIES) != 0) {
        for (uint64_t i = 0; i < mutation->count; i++) {
            if (mutation->slices == NULL || (mutation->slices[i].data == NULL && mutation->slices[i].length > 0))
                return false;
        }
    } else if ((operation_of(mutation->kind)->fields & FIELD_BATCH) != 0) {
        for (uint64_t i = 0; i < mutation->count; i++) {
            if (mutation->batch == NULL || mutation->batch[i].topic == NULL ||
                (mutation->batch[i].data == NULL && mutation->batch[i].length > 0))
                return false;
        }
    }
    return true;
}

static bool lacks_metadata(const struct mutation *mutation)
{
    if ((operation_of(mutation->kind)->fields & FIELD_METADATA) == 0 || mutation->metadata == NULL)
        return true;
    for (uint64_t i = 0; i < mutation->count; i++) {
        if (mutation->metadata[i].data == NULL && mutation->metadata[i].length > 0)
            return true;
    }
    return mutation->count == 0;
}

enum walrus_code mutation_check_choice(const struct mutation *mutation, struct walrus_error *error)
{
    if (mutation->has_choice && (mutation->choice == NULL || mutation->count > CHOICE_LENGTH_MAX ||
                                 strnlen(mutation->choice, CHOICE_LENGTH_MAX + 1) != mutation->count))
        return refuse(operation_of(mutation->kind), "valid choice", error);
    return WALRUS_OK;
}

enum walrus_code mutation_check(const struct mutation *mutation, struct walrus_error *error)
{
    const struct operation_type *operation = operation_of(mutation->kind);
    if (!operation_is_change(mutation->kind))
        return refuse(operation, "kind", error);
    if ((operation->results & RESULT_CURSOR) != 0 && mutation->holder.number == 0)
        return refuse(operation, "cursor", error);
    if (mutation->kind == MUTATION_END_SESSION && mutation->holder.session == 0)
        return refuse(operation, "session", error);
    if (!has_payloads(mutation))
        return refuse(operation, "data", error);
    if (mutation->has_metadata && lacks_metadata(mutation))
        return refuse(operation, "entry for the metadata", error);
    if (mutation->has_extras && (mutation->annotation == NULL ||
                                 strnlen(mutation->annotation, WALRUS_ANNOTATION_MAX + 1) > WALRUS_ANNOTATION_MAX))
        return refuse(operation, "valid annotation", error);
    if (mutation->worker_pid != 0 && mutation->worker_machine == NULL)
        return refuse(operation, "machine", error);
    if (mutation->has_detail && mutation->detail == NULL)
        return refuse(operation, "detail", error);
    if (mutation_check_choice(mutation, error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    if (mutation->kind == MUTATION_GROUP_SET_RULE || mutation->kind == MUTATION_TOPIC_SET_RULE) {
        enum walrus_code code = (mutation->kind == MUTATION_GROUP_SET_RULE ? group_rule_check : topic_rule_check)(
            mutation->id, mutation->sequence, error);
        if (code != WALRUS_OK)
            return code;
    }
    unsigned absent = operation_absent_fields(mutation, operation->fields & ~operation->optional);
    return absent != 0 ? operation_check(operation, absent, error) : WALRUS_OK;
}

/* The level of a change of settings depends on which of them it changes. */
static struct level_need need_of_settings(const struct mutation *mutation)
{
    struct level_need need = {0};
    if (mutation->kind == MUTATION_GROUP_SET_RULE) {
        const struct rule *rule = group_rule_of_tag(mutation->id);
        need = (struct level_need){rule->level, rule->action};
    } else if (mutation->kind == MUTATION_TOPIC_SET_RULE) {
        const struct rule *rule = topic_rule_of_tag(mutation->id);
        need = (struct level_need){rule->level, rule->action};
    } else if (mutation->kind == MUTATION_TOPIC_CREATE && (mutation->flags & WALRUS_CREATE_QUEUE) != 0) {
        need = (struct level_need){LEVEL_9, "create a queue"};
    } else if (mutation_get_total(mutation) != 0) {
        need = (struct level_need){LEVEL_9, "set a retention with total:SIZE"};
    }
    if (need.action == NULL)
        need.action = mutation_name(mutation->kind);
    return need;
}

/* The highest level that the mutation needs. Among equal needs, the last one names the action. */
static struct level_need need_of(const struct mutation *mutation)
{
    const struct operation_type *operation = operation_of(mutation->kind);
    struct level_need need = {operation->level, operation->name};
    struct level_need of_settings = need_of_settings(mutation);
    if (of_settings.level >= need.level)
        need = of_settings;
    /* The replicated bytes also carry fields that the operation does not use, so every field counts. */
    for (const struct field_type *field = field_types; field < field_types + FIELD_BITS; field++) {
        if (field->need.level >= need.level && has_field(mutation, field))
            need = field->need;
    }
    return need;
}

enum walrus_code mutation_check_level(const struct mutation *mutation, uint64_t level, struct walrus_error *error)
{
    if (level >= LEVEL_NEWEST) /* the usual case */
        return WALRUS_OK;
    struct level_need need = need_of(mutation);
    if (need.level <= LEVEL_OLDEST || need.level <= level)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_VERSION, EOPNOTSUPP,
                        "cannot %s before cluster level %u; run 'walrus cluster upgrade'", need.action, need.level);
}

void mutation_resolve(struct mutation *mutation, uint64_t time_ns)
{
    const struct operation_type *operation = operation_of(mutation->kind);
    mutation->stamp.time_ns = time_ns;
    /* Only these can create a name; the frequent kinds are spared two system calls. */
    if (mutation->name != NULL || mutation->other_name != NULL || operation_moves_letters(operation) ||
        operation->route == ROUTE_NEW_NAME || mutation->kind == MUTATION_EXPIRE || mutation->kind == MUTATION_FINISH) {
        mutation->stamp.uid = geteuid();
        mutation->stamp.gid = getegid();
    }
}

bool mutation_failed_locally(enum walrus_code code)
{
    return code != WALRUS_OK && !walrus_code_is_refusal(code);
}
