/*
 * api_backup_run.c - makes a directory a copy of a point.
 *
 * The destination is opened read-only, which locks it and shows its state. Then the point is checked against that state
 * and its bytes are fetched. Only the rollback to the point makes them count. If the source's hold ended meanwhile, the
 * same steps run again for a newer point, and reuse the fetched bytes that are still valid.
 *
 * A prepared backup stops before the rollback. It stores the point's manifest, so that any process can complete it.
 */
#include <walrus/walrus_backup.h>

#include <stdlib.h>

#include "api/api_backup.h"
#include "api/api_check.h"
#include "store/backup/succession.h"
#include "store/backup/transfer.h"
#include "store/backup/verification.h"
#include "store/files/file_names.h"
#include "store/files/rollback.h"
#include "store/log/log.h"

#define KNOWN_FLAGS (WALRUS_BACKUP_VERIFY | WALRUS_BACKUP_SUSPECT | WALRUS_BACKUP_WARN)

struct run {
    const struct walrus_backup *backup;
    struct walrus_copy copy; /* with the manifest of the newest point */
    bool verifies;
    uint64_t *prepared_id;         /* NULL: the run completes the backup itself */
    struct walrus_options options; /* with which the destination is read */
    struct io *io;
    struct walrus_log *log; /* NULL: the destination has no log that opens */
    struct walrus_point *point;
    uint8_t *received_bytes;
    struct manifest wanted, staged, present, received; /* log_id is 0 in those that do not exist */
    bool has_decided;                                  /* an open would roll back to `present` */
    struct transfer transfer;
    struct walrus_backup_report report;
    struct walrus_error warning;
};

static bool has_file(struct io *io, const char *name)
{
    struct io_file *file = NULL;
    if (io->ops->open(io, name, IO_READ_ONLY, &file) != 0)
        return false;
    file->ops->close(file);
    return true;
}

/* Verification goes on without a damaged record of the last point, and writes a new one. */
static enum walrus_code read_received(struct run *run, struct io *io, struct walrus_error *error)
{
    uint64_t size = 0;
    int rc = rollback_read_file(io, ROLLBACK_DONE_NAME, &run->received_bytes, &size);
    if (rc < 0)
        return rc == -ENOENT ? WALRUS_OK : error_system(error, rc, "read %s", ROLLBACK_DONE_NAME);
    enum walrus_code code = rollback_decode((struct walrus_slice){run->received_bytes, size}, &run->received, error);
    if (code != WALRUS_E_DAMAGED || !run->verifies)
        return code;
    manifest_free(&run->received);
    return WALRUS_OK;
}

/*
 * A copy that no longer opens is described by the point that it received, unless it may have entries of its own. An
 * open for writing leaves a clean mark or a journal, and a rollback leaves neither.
 */
static enum walrus_code describe_damaged(struct run *run, const struct walrus_error *damage, struct walrus_error *error)
{
    uint8_t *journal = NULL;
    uint64_t journal_bytes = 0;
    char holder[128] = "";
    int rc = run->io->ops->lock(run->io, BACKUP_LOCK_WAIT_MS, holder, sizeof(holder));
    if (rc < 0)
        return error_system(error, rc, "lock '%s'", run->copy.destination);
    enum walrus_code code = read_received(run, run->io, error);
    (void)rollback_read_file(run->io, JOURNAL_NAME, &journal, &journal_bytes);
    free(journal);
    if (code == WALRUS_OK && (run->received.log_id == 0 || journal_bytes > 0 || has_file(run->io, MARK_NAME)))
        return error_pass(error, WALRUS_E_DAMAGED, damage);
    return code;
}

static void set_options(struct run *run)
{
    walrus_options_defaults(&run->options);
    run->options.data_dir = run->copy.destination;
    run->options.access = WALRUS_READ_ONLY;
}

static enum walrus_code describe(struct run *run, struct walrus_error *error)
{
    struct walrus_point_source unused;
    struct walrus_error own;
    if (has_file(run->io, REPLICA_NAME))
        return error_set(error, WALRUS_E_EXISTS, 0, "'%s' belongs to a cluster node; copy to a new directory",
                         run->copy.destination);
    set_options(run);
    enum walrus_code code = walrus_open(&run->options, &run->log, &own);
    if (code == WALRUS_E_NOT_FOUND)
        return log_lock(run->io, true, BACKUP_LOCK_WAIT_MS, error);
    if (code == WALRUS_E_DAMAGED && run->verifies)
        return describe_damaged(run, &own, error);
    if (code != WALRUS_OK)
        return error_pass(error, code, &own);
    code = walrus_point_create_source(run->log, &run->point, &unused, error);
    if (code == WALRUS_OK)
        code = rollback_decode(walrus_point_manifest(run->point), &run->present, error);
    return code == WALRUS_OK ? read_received(run, run->log->io, error) : code;
}

/* This comes first, because the destination may hold the only intact copy of what is damaged. */
static enum walrus_code verify_source(struct run *run, struct walrus_error *error)
{
    const struct verification verification = {.transfer = &run->transfer,
                                              .source = &run->copy.source,
                                              .options = &run->options,
                                              .subject = "the source",
                                              .consequence =
                                                  "the copy was not changed; keep an earlier copy, because a repair "
                                                  "does not bring entries back, and copy the source to a new directory",
                                              .warning = run->verifies ? NULL : &run->warning};
    uint64_t entries = 0;
    return verification_run(&verification, &entries, error);
}

static enum walrus_code verify_copy(struct run *run, struct walrus_error *error)
{
    struct walrus_point_source files = {0};
    const struct verification verification = {.transfer = &run->transfer,
                                              .source = &files,
                                              .options = &run->options,
                                              .subject = "the new copy",
                                              .consequence = "check the disks of the source and the copy"};
    enum walrus_code code = walrus_point_source_open(run->copy.destination, NULL, &files, error);
    if (code == WALRUS_OK)
        code = verification_run(&verification, &run->report.verified_entries, error);
    walrus_point_source_close(&files);
    return code;
}

/* ---- the steps ---- */

static enum walrus_code fetch(struct run *run, struct walrus_error *error)
{
    const struct manifest *present = run->log ? &run->present : &run->received;
    const struct succession succession = {.copy = &run->copy,
                                          .wanted = &run->wanted,
                                          .log = run->log,
                                          .present = present,
                                          .received = run->received.log_id != 0 ? &run->received : present};
    enum walrus_code code = present->log_id != 0 ? succession_check(&succession, error) : WALRUS_OK;
    if (code == WALRUS_OK && run->verifies)
        code = verify_source(run, error);
    int rc = code == WALRUS_OK && run->log ? io_fd_separate_links(run->io) : 0;
    if (rc < 0)
        return error_system(error, rc, "update a file in '%s'", run->copy.destination);
    /* A rollback to a damaged state may fail, so a copy that may be damaged gets new files instead. */
    bool in_place = run->log && !run->verifies && run->log->findings.damages == 0;
    if (code == WALRUS_OK && !run->has_decided)
        code = rollback_finish(run->io, error);
    /* Until the next decision, an open takes back whatever the transfer has written in place. */
    if (code == WALRUS_OK && in_place && !run->has_decided) {
        code = rollback_decide(run->io, walrus_point_manifest(run->point), error);
        run->has_decided = code == WALRUS_OK;
    }
    if (code != WALRUS_OK)
        return code;
    run->transfer.present = present;
    run->transfer.in_place = in_place;
    code = transfer_fetch(&run->transfer, error);
    /* The fetch has changed nothing that counts. What the copy is about to lose may be intact only there. */
    bool is_suspect = (run->backup->flags & WALRUS_BACKUP_SUSPECT) && transfer_drops_blocks(&run->wanted, present);
    if (code == WALRUS_OK && !run->verifies && (run->transfer.replaces || is_suspect))
        code = verify_source(run, error);
    return code;
}

/* A failure of fetch() counts only if the hold lasted. Otherwise the source may have freed what was read. */
static enum walrus_code fetch_while_held(struct run *run, struct walrus_error *error)
{
    for (;;) {
        struct walrus_slice newer = {0};
        struct walrus_error own;
        enum walrus_code code = fetch(run, error);
        enum walrus_code renewed = run->backup->renew ? run->backup->renew(run->copy.context, &newer, &own) : WALRUS_OK;
        if (renewed != WALRUS_OK || !newer.data)
            return code != WALRUS_OK ? code : error_pass(error, renewed, &own);
        manifest_free(&run->staged);
        run->staged = run->wanted;
        run->copy.manifest = newer;
        code = rollback_decode(newer, &run->wanted, error);
        if (code != WALRUS_OK)
            return code;
    }
}

/* An open for writing may add entries, which the prepared point would destroy. So that open must discard the point. */
static enum walrus_code prepare(struct run *run, struct walrus_error *error)
{
    const uint64_t point_id = run->transfer.wanted->point_id;
    enum walrus_code code = WALRUS_OK;
    if (!run->has_decided && run->log && run->log->findings.damages == 0)
        code = rollback_decide(run->io, walrus_point_manifest(run->point), error);
    if (code == WALRUS_OK)
        code = rollback_prepare(run->io, point_id, run->copy.manifest, error);
    if (code == WALRUS_OK)
        *run->prepared_id = point_id;
    return code;
}

static enum walrus_code replace(struct run *run, struct walrus_error *error)
{
    run->transfer = (struct transfer){
        .io = run->io, .copy = &run->copy, .wanted = &run->wanted, .staged = &run->staged, .distrusts = run->verifies};
    enum walrus_code code = transfer_end(&run->transfer, fetch_while_held(run, error), error);
    if (code != WALRUS_OK) {
        if (run->has_decided)
            (void)rollback_finish(run->io, NULL);
        return code;
    }
    run->report.repaired_bytes = run->transfer.repaired_bytes;
    if (run->prepared_id)
        return prepare(run, error);
    /* A decision that failed may be visible but not durable, so nothing may act on it now. */
    code = rollback_decide(run->io, run->copy.manifest, error);
    if (code == WALRUS_OK)
        code = rollback_finish(run->io, error);
    if (code == WALRUS_OK && run->verifies)
        code = verify_copy(run, error);
    return code;
}

static void end_run(struct run *run)
{
    walrus_point_release(run->point);
    (void)walrus_close(run->log, NULL);
    if (run->io)
        run->io->ops->destroy(run->io);
    manifest_free(&run->wanted);
    manifest_free(&run->staged);
    manifest_free(&run->present);
    manifest_free(&run->received);
    free(run->received_bytes);
}

static enum walrus_code back_up(const struct walrus_backup *backup, uint64_t *prepared_id,
                                struct walrus_backup_report *report, struct walrus_error *error)
{
    enum walrus_code code = backup_check_copy(backup ? &backup->copy : NULL, error);
    if (!backup || code != WALRUS_OK)
        return code;
    struct run run = {.backup = backup, .copy = backup->copy, .verifies = (backup->flags & WALRUS_BACKUP_VERIFY) != 0};
    run.prepared_id = prepared_id;
    code = api_check_flags(backup->flags, KNOWN_FLAGS, error);
    if (code == WALRUS_OK)
        code = rollback_decode(run.copy.manifest, &run.wanted, error);
    if (code == WALRUS_OK)
        code = backup_open_directory(run.copy.destination, &run.io, error);
    if (code == WALRUS_OK)
        code = describe(&run, error);
    if (code == WALRUS_OK)
        code = replace(&run, error);
    if (code == WALRUS_OK && report)
        *report = run.report;
    if (code == WALRUS_OK && error && (backup->flags & WALRUS_BACKUP_WARN)) {
        *error = run.warning;
        error->code = WALRUS_OK;
        error->system_errno = 0;
    }
    end_run(&run);
    return code;
}

enum walrus_code walrus_backup_run(const struct walrus_backup *backup, struct walrus_backup_report *report,
                                   struct walrus_error *error)
{
    return back_up(backup, NULL, report, error);
}

enum walrus_code walrus_backup_prepare(const struct walrus_backup *backup, uint64_t *point_id,
                                       struct walrus_backup_report *report, struct walrus_error *error)
{
    if (!point_id)
        return error_set(error, WALRUS_E_INVALID, 0, "a prepared backup needs a place for the id of its point");
    return back_up(backup, point_id, report, error);
}

static enum walrus_code verify_completed(struct run *run, struct walrus_error *error)
{
    enum walrus_code code = read_received(run, run->io, error);
    set_options(run);
    run->transfer = (struct transfer){.io = run->io, .copy = &run->copy, .wanted = &run->received};
    return code == WALRUS_OK ? verify_copy(run, error) : code;
}

enum walrus_code walrus_backup_complete(const struct walrus_backup *backup, uint64_t point_id,
                                        struct walrus_backup_report *report, struct walrus_error *error)
{
    if (!backup || !backup->copy.destination)
        return error_set(error, WALRUS_E_INVALID, 0, "a backup needs a destination");
    struct run run = {.backup = backup, .copy = backup->copy};
    enum walrus_code code = api_check_flags(backup->flags, KNOWN_FLAGS, error);
    if (code == WALRUS_OK)
        code = backup_lock_directory(run.copy.destination, &run.io, error);
    if (code == WALRUS_OK)
        code = rollback_decide_prepared(run.io, point_id, error);
    if (code == WALRUS_OK)
        code = rollback_finish(run.io, error);
    if (code == WALRUS_OK && (backup->flags & WALRUS_BACKUP_VERIFY))
        code = verify_completed(&run, error);
    if (code == WALRUS_OK && report)
        report->verified_entries = run.report.verified_entries;
    end_run(&run);
    return code;
}

enum walrus_code walrus_point_copy(const struct walrus_copy *copy, struct walrus_error *error)
{
    return walrus_backup_run(copy ? &(struct walrus_backup){.copy = *copy} : NULL, NULL, error);
}
