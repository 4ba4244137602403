#include "network/cluster/raft_log/raft_check.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "network/cluster/raft_log/raft_files.h"
#include "network/cluster/raft_log/raft_segment.h"

#define METADATA_BYTES 32U
#define SNAPSHOT_HEAD_BYTES 32U
#define TERM_LEAP (UINT64_C(1) << 20) /* no node gets this far beyond its witness */
/*
 * An empty file, whose name ends in an index. A repair is dropping the segments from there on; with 0, the whole log.
 * The files that show the others to be wrong are among those, so a crash would otherwise leave a log that looks sound.
 */
#define CUT_PREFIX "tmp-cut-"
#define NO_CUT UINT64_MAX

struct check {
    const char *path;
    int fd;
    bool repairs;
    int status; /* the first errno of a repair */
    struct raft_listing listing;
    struct buffer file;
    uint64_t snapshot_index;
    uint64_t snapshot_term;
    uint64_t last_term;
    uint64_t stamp_ns; /* of the last chunk so far, or 0 */
    const struct raft_position *witness;
    bool is_original;  /* the witness is no copy */
    bool is_confirmed; /* the log has one of its landmarks */
    bool is_refuted;   /* the log has another entry in the place of one, or two snapshots contradict */
    bool is_replaced;  /* a crash has left the segments that an installed snapshot replaces */
    bool has_strange_snapshot;
    uint64_t cut_index; /* of an earlier repair that has not ended, or NO_CUT */
    struct raft_verdict *verdict;
};

__attribute__((format(printf, 2, 3))) static void note(char finding[RAFT_FINDING_MAX], const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (finding[0] == '\0')
        (void)vsnprintf(finding, RAFT_FINDING_MAX, format, arguments);
    va_end(arguments);
}

/* A read error shortens the file. False if it cannot be opened. */
static bool load(struct check *check, const char *name)
{
    struct stat status;
    buffer_clear(&check->file);
    int fd = openat(check->fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    uint8_t *to = fd >= 0 && fstat(fd, &status) == 0 ? buffer_reserve(&check->file, (size_t)status.st_size) : NULL;
    if (to == NULL && errno != ENOENT && check->status == 0)
        check->status = errno;
    for (ssize_t got = 1; to != NULL && got > 0 && check->file.length < (size_t)status.st_size;) {
        got = read(fd, to + check->file.length, (size_t)status.st_size - check->file.length);
        check->file.length += got > 0 ? (size_t)got : 0;
    }
    if (fd >= 0) {
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
        close(fd);
    }
    return to != NULL;
}

/* A file that could not be read is no reason to change anything. */
static bool may_change(const struct check *check)
{
    return check->repairs && check->status == 0;
}

static void drop(struct check *check, const char *name)
{
    if (may_change(check) && unlinkat(check->fd, name, 0) != 0 && errno != ENOENT)
        check->status = errno;
}

static void shorten(struct check *check, const char *name, size_t bytes, const char *new_name)
{
    if (!may_change(check))
        return;
    int fd = openat(check->fd, name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || ftruncate(fd, (off_t)bytes) != 0 || fsync(fd) != 0 ||
        renameat(check->fd, name, check->fd, new_name) != 0)
        check->status = errno;
    if (fd >= 0)
        close(fd);
}

/* ---- a repair in several steps ---- */

static bool is_cut(const char *name)
{
    return strncmp(name, CUT_PREFIX, strlen(CUT_PREFIX)) == 0;
}

static uint64_t find_cut(const struct raft_listing *listing)
{
    uint64_t lowest = NO_CUT;
    for (int i = 0; i < listing->count; i++) {
        const char *name = listing->entries[i]->d_name;
        const uint64_t index = is_cut(name) ? strtoull(name + strlen(CUT_PREFIX), NULL, 10) : NO_CUT;
        lowest = MIN(lowest, index);
    }
    return lowest;
}

static void begin_cut(struct check *check, uint64_t index)
{
    char name[NAME_MAX];
    if (!may_change(check))
        return;
    (void)snprintf(name, sizeof name, CUT_PREFIX "%" PRIu64, index);
    int fd = openat(check->fd, name, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0 || fsync(check->fd) != 0)
        check->status = errno;
    if (fd >= 0)
        close(fd);
}

/* Call it once all other changes are durable. */
static void end_cuts(struct check *check)
{
    struct raft_listing listing = {.count = -1};
    check->status = raft_files_list(check->path, &listing);
    for (int i = 0; i < listing.count; i++) {
        if (!is_cut(listing.entries[i]->d_name))
            continue;
        drop(check, listing.entries[i]->d_name);
        if (may_change(check) && fsync(check->fd) != 0)
            check->status = errno;
    }
    raft_files_free_listing(&listing);
}

/* ---- snapshots ---- */

/* `name` is that of the snapshot. 1: sound, 0: damaged, -1: a crash has left only a part, which libraft ignores. */
static int judge_snapshot(struct check *check, const char *name, const char *meta)
{
    const struct buffer *file = &check->file;
    if (!load(check, name) || file->length == 0)
        return -1;
    bool sound = file->length == 16 && wire_load64(file->bytes) == raft_files_snapshot_index(name) &&
                 wire_load64(file->bytes + 8) == strtoull(strchr(name, '-') + 1, NULL, 10);
    if (!load(check, meta))
        return -1;
    return sound && file->length > SNAPSHOT_HEAD_BYTES && wire_load64(file->bytes) == RAFT_DISK_FORMAT &&
           wire_load64(file->bytes + 24) == file->length - SNAPSHOT_HEAD_BYTES &&
           wire_load64(file->bytes + 8) == raft_segment_sum(file->bytes + 16, file->length - 16);
}

/* libraft takes the snapshot with the highest term. In one log, that has the highest index too. */
static void accept_snapshot(struct check *check, uint64_t index, uint64_t term)
{
    check->is_refuted |= (index <= check->snapshot_index && term > check->snapshot_term) ||
                         (index >= check->snapshot_index && term < check->snapshot_term);
    if (index > check->snapshot_index) {
        check->snapshot_index = index;
        check->snapshot_term = check->last_term = term;
    }
}

/* Finds the newest sound snapshot. Returns the highest index of a damaged one, or 0. */
static uint64_t check_snapshots(struct check *check, char finding[RAFT_FINDING_MAX])
{
    uint64_t damaged = 0;
    for (int i = 0; i < check->listing.count; i++) {
        const char *name = check->listing.entries[i]->d_name;
        char meta[NAME_MAX + 8];
        uint64_t index = strchr(name, '.') == NULL ? raft_files_snapshot_index(name) : 0;
        (void)snprintf(meta, sizeof meta, "%s.meta", name);
        int sound = index > 0 ? judge_snapshot(check, name, meta) : -1;
        /* The node raises the limit before it stores a snapshot, so one at or above the limit is not its own. */
        bool has_limit = check->is_original && check->witness->snapshot_limit != 0;
        if (sound > 0 && has_limit && index >= check->witness->snapshot_limit) {
            check->has_strange_snapshot = true;
            sound = 0;
        }
        if (sound > 0) {
            accept_snapshot(check, index, strtoull(strchr(name, '-') + 1, NULL, 10));
        } else if (sound == 0) {
            damaged = index > damaged ? index : damaged;
            note(finding, "'%s' is damaged, or of another Raft log", name);
            drop(check, name);
            drop(check, meta);
        }
    }
    return damaged;
}

/* ---- segments ---- */

static struct segment_prefix sound_prefix(const struct check *check, uint64_t first_index)
{
    const struct segment_place place = {first_index, check->snapshot_index, check->snapshot_term,
                                        check->witness != NULL ? check->witness->landmarks : NULL};
    return raft_segment_read(&check->file, &place);
}

static void drop_closed_until(struct check *check, uint64_t index)
{
    if (may_change(check))
        check->status = raft_files_remove_until(check->path, index);
}

/* Makes a segment's entries the end of the log. */
static void accept_entries(struct check *check, const struct segment_prefix *prefix)
{
    struct raft_verdict *verdict = check->verdict;
    uint64_t last = prefix->first_index + prefix->entries - 1;
    if (last >= verdict->last_index) {
        verdict->last_index = last;
        check->last_term = prefix->last_term;
    }
    if (verdict->landmarks[LANDMARK_FIRST].index == 0)
        verdict->landmarks[LANDMARK_FIRST] = prefix->first_chunk;
    if (prefix->last_chunk.index != 0) {
        verdict->landmarks[LANDMARK_LAST] = prefix->last_chunk;
        check->stamp_ns = prefix->last_chunk.stamp_ns;
    }
    check->is_confirmed |= prefix->confirms;
    check->is_refuted |= prefix->refutes;
    check->is_replaced |= prefix->is_replaced;
}

/* The closed segments that count end from `least` to `most`. */
struct span {
    uint64_t least;
    uint64_t most;
};

/*
 * Judges the closed segments by their names. Those before the snapshot count only if they lead up to it, because
 * libraft would number the open segments after them. Of two that overlap, either may be the leftover.
 */
static struct span find_span(struct check *check)
{
    struct span span = {0, UINT64_MAX};
    uint64_t begin = 0;
    uint64_t end = 0;
    for (int i = 0; i < check->listing.count && span.most == UINT64_MAX; i++) {
        const char *name = check->listing.entries[i]->d_name;
        uint64_t first = 0;
        uint64_t last = 0;
        if (!raft_files_is_closed(name, &first, &last) || last >= check->cut_index)
            continue;
        if (first <= end && end > check->snapshot_index) {
            note(check->verdict->loss, "'%s' overlaps another segment", name);
            span.most = begin - 1;
            end = begin - 1;
            continue;
        }
        if (first != end + 1 && end <= check->snapshot_index)
            span.least = end + 1;
        begin = first;
        end = last > end ? last : end;
    }
    if (check->cut_index != NO_CUT) {
        note(check->verdict->loss, "a repair of the Raft log was interrupted");
        span.most = MIN(span.most, check->cut_index - 1);
    }
    if (end < check->snapshot_index)
        span.least = end + 1;
    return span;
}

/* Returns false if the log ends in the closed segments, so that the open ones cannot be numbered. */
static bool check_closed(struct check *check, struct span span)
{
    struct raft_verdict *verdict = check->verdict;
    for (int i = 0; i < check->listing.count; i++) {
        const char *name = check->listing.entries[i]->d_name;
        char shorter[NAME_MAX];
        uint64_t first = 0;
        uint64_t last = 0;
        if (!raft_files_is_closed(name, &first, &last) || last < span.least || last > span.most || !load(check, name))
            continue;
        struct segment_prefix prefix =
            first <= verdict->last_index + 1 ? sound_prefix(check, first) : (struct segment_prefix){0};
        /* Terms never go back within one log, so such a segment is left over from another. */
        if (first > check->snapshot_index && prefix.first_term < check->last_term)
            prefix = (struct segment_prefix){0};
        bool sound = prefix.entries == last - first + 1 && prefix.bytes == check->file.length;
        bool keeps = prefix.entries > 0 && first + prefix.entries > check->snapshot_index;
        if (keeps || sound)
            accept_entries(check, &prefix);
        if (sound)
            continue;
        note(last > verdict->last_index ? verdict->loss : verdict->damage,
             "'%s' is damaged, or does not follow the segment before it", name);
        /* The snapshot does not cover the damage. A Raft log cannot have a gap, so the later segments must go too. */
        if (last > verdict->last_index && may_change(check))
            check->status = raft_files_remove_from(check->path, last + 1);
        (void)snprintf(shorter, sizeof shorter, "%016" PRIu64 "-%016" PRIu64, first, first + prefix.entries - 1);
        if (keeps)
            shorten(check, name, prefix.bytes, shorter);
        else if (first > check->snapshot_index)
            drop(check, name);
        else
            drop_closed_until(check, last);
        if (last > verdict->last_index)
            return false;
    }
    return span.most == UINT64_MAX;
}

static bool is_open(const char *name)
{
    return strncmp(name, "open-", 5) == 0;
}

/* Durably removes the open segments from this place in the listing on. */
static void drop_open_from(struct check *check, int place)
{
    for (int i = place; i < check->listing.count; i++) {
        if (is_open(check->listing.entries[i]->d_name))
            drop(check, check->listing.entries[i]->d_name);
    }
    if (may_change(check) && fsync(check->fd) != 0)
        check->status = errno;
}

/* Terms never go back, and a leader's stamps only when it sets the time back. */
static bool is_older(const struct check *check, const struct segment_prefix *prefix)
{
    const struct landmark *last = &check->witness->landmarks[LANDMARK_LAST];
    uint64_t stamp_ns = check->stamp_ns;
    if (stamp_ns == 0 && last->index < prefix->first_index)
        stamp_ns = last->stamp_ns;
    if (prefix->first_term != check->last_term)
        return prefix->first_term < check->last_term;
    return prefix->first_stamp_ns != 0 && prefix->first_stamp_ns <= stamp_ns;
}

/* Whether an open segment with entries does not continue the log. */
static bool is_leftover(struct check *check, const char *name, const struct segment_prefix *prefix)
{
    const struct raft_position *witness = check->witness;
    struct raft_verdict *verdict = check->verdict;
    bool is_unknown = witness->last_index != 0 && prefix->first_index > witness->last_index;
    /* After a crash the witness may lag behind the log. A final one is exact: no later entry was acknowledged. */
    bool is_unsent = is_unknown && witness->is_final;
    /* Entries without a stamp may be repeated or new. A copy is in doubt anyway, and loses no chunk with them. */
    bool is_dispensable =
        is_unknown && !check->is_original && prefix->first_stamp_ns == 0 && prefix->last_term == check->last_term;
    if (prefix->confirms || !(is_older(check, prefix) || is_unsent || is_dispensable))
        return false;
    /* A final witness that is a copy may be from an earlier run. */
    bool is_harmless = is_dispensable || (is_unsent && (check->is_original || is_older(check, prefix)));
    note(is_harmless ? verdict->damage : verdict->loss, "'%s' is left over from another Raft log", name);
    return true;
}

/* With `usable`, keeps the entries up to the first fault. Returns true if that fault is visible damage. */
static bool check_open(struct check *check, bool usable)
{
    struct raft_verdict *verdict = check->verdict;
    bool is_damaged = false;
    for (int i = 0; i < check->listing.count; i++) {
        const char *name = check->listing.entries[i]->d_name;
        if (!is_open(name) || !load(check, name))
            continue;
        struct segment_prefix prefix = sound_prefix(check, verdict->last_index + 1);
        if (usable && prefix.entries > 0 && is_leftover(check, name, &prefix)) {
            drop(check, name);
            continue;
        }
        bool is_clean = raft_segment_is_zero(&check->file, prefix.bytes, SIZE_MAX);
        if (usable && !is_clean && !raft_segment_is_torn(&check->file, prefix.bytes)) {
            note(verdict->loss, "'%s' is damaged at byte %zu", name, prefix.bytes);
            is_damaged = true;
        } else if (!usable && prefix.entries > 0) {
            note(verdict->loss, "entries before '%s' are missing", name);
        }
        /* The later segments go before the repair hides the fault, or a crash would let them continue the log. */
        if (usable && !is_clean)
            drop_open_from(check, i + 1);
        if (usable && prefix.entries > 0) {
            accept_entries(check, &prefix);
            shorten(check, name, prefix.bytes, name);
        } else {
            drop(check, name);
        }
        /* Open segments are numbered by counting. After unreadable bytes, later entries could get wrong indexes. */
        usable &= is_clean;
    }
    return is_damaged;
}

/* ---- the term and the vote ---- */

/* False if the files contradict themselves. `*version` is that of the file that counts. */
static bool read_vote(struct check *check, struct raft_position *stored, uint64_t *version)
{
    static const char *const names[] = {"metadata1", "metadata2"};
    const struct buffer *file = &check->file;
    bool sound = true;
    for (unsigned i = 0; i < 2; i++) {
        if (!load(check, names[i]) || file->length < METADATA_BYTES)
            continue;
        uint64_t own = wire_load64(file->bytes + 8);
        sound &= file->length == METADATA_BYTES && wire_load64(file->bytes) == RAFT_DISK_FORMAT && own != 0 &&
                 own % 2 != i && (*version == 0 || own + 1 == *version || own == *version + 1);
        if (own > *version) {
            *version = own;
            *stored =
                (struct raft_position){.term = wire_load64(file->bytes + 16), .vote = wire_load64(file->bytes + 24)};
        }
    }
    return sound;
}

static void write_vote(struct check *check, uint64_t term, uint64_t vote)
{
    uint8_t bytes[METADATA_BYTES];
    if (!may_change(check))
        return;
    wire_store64(bytes, RAFT_DISK_FORMAT);
    wire_store64(bytes + 8, 1);
    wire_store64(bytes + 16, term);
    wire_store64(bytes + 24, vote);
    int fd = openat(check->fd, "metadata1", O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0 || write(fd, bytes, sizeof bytes) != sizeof bytes || fsync(fd) != 0)
        check->status = errno;
    if (fd >= 0)
        close(fd);
    drop(check, "metadata2");
}

static void check_vote(struct check *check, uint64_t node_id, const struct raft_position *witness)
{
    struct raft_position stored = {0};
    uint64_t version = 0;
    uint64_t least = witness->term > check->last_term ? witness->term : check->last_term;
    bool is_consistent = read_vote(check, &stored, &version);
    /* These files have no checksum. But a term never goes back, and a vote never changes within its term. */
    bool has_possible_term = stored.term >= least && stored.term < least + TERM_LEAP;
    bool has_possible_vote = stored.term > witness->term || witness->vote == 0 || stored.vote == witness->vote;
    if (is_consistent && has_possible_term && has_possible_vote)
        return;
    note(check->verdict->loss, "the stored term or vote is damaged");
    /* The real vote is unknown. A vote for itself keeps the node from giving a second one in that term. */
    write_vote(check, least, node_id);
}

/* ---- all of it ---- */

static int begin(struct check *check)
{
    check->listing.count = -1;
    check->fd = open(check->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return check->fd < 0 ? errno : raft_files_list(check->path, &check->listing);
}

static void end(struct check *check)
{
    raft_files_free_listing(&check->listing);
    buffer_free(&check->file);
    if (check->fd >= 0)
        close(check->fd);
}

/* Goes through the segments once. Returns true if the entries of the open ones can be numbered. */
static bool check_segments(struct check *check, bool trusts_open)
{
    struct raft_verdict *verdict = check->verdict;
    const struct span span = check->is_replaced ? (struct span){0, 0} : find_span(check);
    verdict->last_index = check->snapshot_index;
    if (span.most != UINT64_MAX && !check->is_replaced)
        begin_cut(check, span.most + 1);
    /* The open segments go first, so that a crash cannot leave them after other entries. */
    if (!trusts_open)
        drop_open_from(check, 0);
    if (span.most != UINT64_MAX && may_change(check))
        check->status = raft_files_remove_from(check->path, span.most + 1);
    if (span.least > 1)
        drop_closed_until(check, span.least - 1);
    bool usable = check_closed(check, span);
    bool is_refuted = check->is_refuted;
    bool is_explained = check_open(check, usable && trusts_open);
    if (verdict->last_index >= check->witness->last_index)
        return usable;
    note(verdict->loss, "the Raft log ends at entry %" PRIu64 ", but had reached %" PRIu64, verdict->last_index,
         check->witness->last_index);
    /* If entries are missing and no damage shows where, those of the open segments may have other numbers. */
    usable &= is_explained && !check->is_refuted;
    check->is_refuted = is_refuted;
    return usable;
}

/* The term and the vote stay. */
static void drop_log(struct check *check)
{
    note(check->verdict->loss, "the Raft log is not the one that this node has written");
    begin_cut(check, 0);
    /* The open segments go first, as in check_segments(). */
    for (int i = 0; i < 2 * check->listing.count; i++) {
        const char *name = check->listing.entries[i % check->listing.count]->d_name;
        uint64_t first = 0;
        uint64_t last = 0;
        bool is_closed_or_snapshot = raft_files_is_closed(name, &first, &last) || raft_files_snapshot_index(name) > 0;
        if (i < check->listing.count ? is_open(name) : is_closed_or_snapshot)
            drop(check, name);
    }
    check->snapshot_index = 0;
    check->last_term = 0;
}

/* A trial without changes comes first, because the end of the log decides what counts before it. */
static void check_log(struct check *check)
{
    struct raft_verdict *verdict = check->verdict;
    struct raft_verdict tried = *verdict;
    check->cut_index = find_cut(&check->listing);
    struct check trial = *check;
    trial.repairs = false;
    trial.verdict = &tried;
    (void)check_snapshots(&trial, tried.damage);
    bool trusts_open = check_segments(&trial, true);
    check->file = trial.file;
    check->status = trial.status;
    /*
     * Files of another log are here, and nothing shows which entries are this node's. A wrong entry could spread to
     * other nodes, whereas a leader sends missing ones again. So the whole log goes, and the node is in doubt.
     */
    if (check->cut_index == 0 || trial.is_refuted || (trial.has_strange_snapshot && !trial.is_confirmed)) {
        drop_log(check);
        return;
    }
    (void)check_snapshots(check, verdict->damage);
    check->is_replaced = trial.is_replaced;
    if (!check->is_replaced)
        note(verdict->loss, "%s", tried.loss);
    (void)check_segments(check, trusts_open && !check->is_replaced);
    verdict->snapshot_index = check->snapshot_index;
}

int raft_check(const char *path, uint64_t node_id, const struct raft_position *witness, enum witness_state state,
               bool repairs, struct raft_verdict *verdict)
{
    struct check check = {.path = path,
                          .repairs = repairs,
                          .witness = witness,
                          .is_original = state == WITNESS_SOUND,
                          .verdict = verdict};
    *verdict = (struct raft_verdict){0};
    check.status = begin(&check);
    if (check.status == 0) {
        check_log(&check);
        check_vote(&check, node_id, witness);
    }
    if (may_change(&check) && fsync(check.fd) != 0)
        check.status = errno;
    if (may_change(&check))
        end_cuts(&check);
    end(&check);
    return check.status;
}

uint64_t raft_check_closed(const char *path, char finding[RAFT_FINDING_MAX])
{
    struct check check = {.path = path};
    char older[RAFT_FINDING_MAX] = "";
    uint64_t previous = 0;
    finding[0] = '\0';
    uint64_t needed = begin(&check) == 0 ? check_snapshots(&check, older) : 0;
    needed = needed > check.snapshot_index ? needed + 1 : 0;
    if (needed > 0)
        note(finding, "%s", older);
    for (int i = 0; i < check.listing.count; i++) {
        const char *name = check.listing.entries[i]->d_name;
        uint64_t first = 0;
        uint64_t last = 0;
        if (!raft_files_is_closed(name, &first, &last) || !load(&check, name))
            continue;
        struct segment_prefix prefix = sound_prefix(&check, first);
        bool sound = prefix.entries == last - first + 1 && prefix.bytes == check.file.length;
        uint64_t through = 0;
        if (!sound)
            through = last;
        else if (previous != 0 && first > previous + 1)
            through = first - 1;
        if (through > 0)
            note(finding, "'%s' is damaged, or a segment before it is missing", name);
        needed = through > needed ? through : needed;
        previous = last;
    }
    end(&check);
    return needed;
}

bool raft_check_vote(const char *path, const struct raft_position *wanted)
{
    struct check check = {.path = path};
    struct raft_position stored = {0};
    uint64_t version = 0;
    bool sound = begin(&check) != 0 ||
                 (read_vote(&check, &stored, &version) && stored.term == wanted->term && stored.vote == wanted->vote);
    end(&check);
    return sound || check.status != 0;
}
