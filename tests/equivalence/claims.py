"""Which kind of step causes which operation of service/core/operation.c. coverage.py checks that on tour.py."""


def changes(names):
    return [f"MUTATION_{name}" for name in names.split()]


def reads(names):
    return [f"QUERY_{name}" for name in names.split()]


# By the set-up on which coverage.py looks for them. Those with shards also make calls of their own all the time.
STEPS = {
    "server": {
        "append": changes("APPEND TOPIC_CREATE TOPIC_SYNC") + reads("LOOKUP TOPIC_OPEN TOPIC_INFO"),
        "batch": changes("APPEND_TOPICS"),
        "read": reads("STREAM STREAM_AFTER STREAM_GONE ENTRIES"),
        "peek": reads("CURSOR_GET CURSOR_RUN SEEK_SEQUENCE"),
        "nonblock": changes("NOTE_READER") + reads("CURSOR_PEEK"),
        "drain": changes("CURSOR_OPEN CURSOR_READ TAKE_MISSED") + reads("MISSED"),
        "seek": changes("CURSOR_MOVE") + reads("SEEK_TIME"),
        "configure": changes("TOPIC_CONFIGURE TOPIC_SET_RULE TOPIC_SET_QUEUE"),
        "get": changes("CURSOR_TAKE TAKE_JOBS") + reads("GROUP_QUEUE JOB_RULES"),
        "answer": changes("ACKNOWLEDGE REJECT DELAY EXTEND SNOOZE FINISH"),
        "work_many": changes("PROGRESS"),
        "close": changes("CURSOR_CLOSE"),
        "list_names": reads("LIST GROUP_LIST LOG_INFO SPACE"),
        "chmod": changes("SET_ATTRIBUTES"),
        "mkdir": changes("NAMESPACE_CREATE NAMESPACE_REMOVE"),
        "unlink": changes("TOPIC_UNLINK"),
        "group_create": changes("GROUP_CREATE GROUP_DELETE") + reads("GROUP_FIND"),
        "grow": changes("PARTITIONS_GROW"),
        "split": changes("TOPIC_SPLIT"),
        "trim": changes("TOPIC_TRIM") + reads("SEEK_OFFSET"),
        "cat": reads("TOPIC_CLOSE FRAMES EXCERPTS SEEK_IN_ERA"),
        "consume": changes("END_SESSION") + reads("NAME_HOLDERS"),
        "copy_in": changes("COPY") + reads("COPY_PLACE"),
        "copy_file": reads("LOGGED"),
        "leave_job": changes("GIVE_BACK RELEASE"),
        "fail_job": changes("DEAD_LETTER") + reads("DELIVERIES GROUP_BACKOFF"),
        "describe": reads("CURSOR_REPORTS TOPIC_REPORTS TOPIC_SPACE GROUP_ORDERED TOPIC_RULE TOPIC_UNIQUE WORKERS"),
        "group_config": changes("GROUP_CONFIGURE GROUP_SET_QUEUE GROUP_SET_BACKOFF GROUP_SET_ORDERED"),
        "job_list": reads("JOBS GROUP_RULE OUTCOMES"),
        "job_cancel": changes("JOBS_CANCEL"),
        "job_run": changes("JOBS_RESCHEDULE"),
        "job_redrive": changes("REDRIVE"),
        "pause": changes("GROUP_SET_RULE"),
        "cursor_command": changes("CURSOR_DELETE FORGET_DAMAGED"),
        "rename": changes("TOPIC_RENAME TOPIC_REPLACE"),
        "directory_config": changes("DIRECTORY_CONFIGURE") + reads("DIRECTORY_SETTINGS"),
        "topic_rm": changes("TOPIC_UNLINK"),
        "undo": changes("TOPIC_RESTORE TOPIC_PURGE") + reads("DELETED"),
        "log_setting": changes("LOG_CONFIGURE UNDO_CONFIGURE COMPRESSION_SET"),
        "restart_mount": changes("CLAIM"),
    },
    "cluster": {
        "expire": changes("EXPIRE"),
        "kafka": changes("OFFSETS_COMMIT") + reads("OFFSETS BROKERS LOOKUP_CURRENT TOPIC_EXTRAS TOPIC_INFO_CURRENT"),
    },
}

WITHOUT_STEP = {name: reason for reason, names in {
    "a daemon does this by itself": changes("RELOADED BROKER_ANNOUNCE FENCE GROUPS_EXPIRE RETIRE MEMBERS_STORE") +
    reads("RELEASE_MEMORY MEMBERS"),
    "needs a damaged log, and a cluster heals one": changes("CURSOR_SKIP") + reads("SKIP_DAMAGE"),
    "needs members in a Kafka group, whose EBUSY can outlast them by 30 seconds": changes("GROUP_RESERVE") +
    reads("REPEATS"),
    "only a client of the control socket waits like this; the step wait uses the mount":
    reads("TOPIC_WAIT TOPIC_WATCH"),
    "only the next use of a file that was open during a rename causes it, on some set-ups": reads("TOPIC_LOCATE"),
    "only the metrics and the status page ask for it, and what a total keeps depends on when blocks are packed":
    reads("BUDGETS"),
    "only the Kafka port of a cluster asks for it, when a producer comes back to a partition": reads("PRODUCER"),
    "only a call that is repeated with its id causes it, and no step waits for an answer": reads("CALL_FIND"),
    "only a pipe with a backlog reads like this, and any other than a local log gets ENTRIES": reads("LINES"),
    "no front end asks a daemon for it": changes("SYNC CURSOR_SET TOPIC_DELETE") + reads("CURSOR_LIST"),
}.items() for name in names}
