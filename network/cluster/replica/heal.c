#include "network/cluster/replica/heal.h"

#include <errno.h>
#include <sys/param.h>

#include <walrus/walrus_compress.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/replica/clocks.h"
#include "network/cluster/replica/fetch.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/identity_store.h"
#include "network/cluster/replica/majority.h"
#include "network/cluster/replica/replaced_logs.h"
#include "network/cluster/replica/witness.h"
#include "service/core/points.h"

#define PAUSE_MIN_MS 100
#define PAUSE_MAX_MS 5000
#define ROLL_BACK_POLL_MS 10
#define REPAIRS_PER_MUTATION 3

static uint64_t next_pause_ms(struct healer *healer)
{
    uint64_t pause_ms = healer->pause_ms < PAUSE_MIN_MS ? PAUSE_MIN_MS : healer->pause_ms + healer->pause_ms / 2;
    healer->pause_ms = pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS;
    return healer->pause_ms;
}

/* Other threads also wake replica_wait(). */
static void pause_for(struct replica *replica, uint64_t ms)
{
    uint64_t end_ms = monotonic_ms() + ms;
    for (uint64_t now_ms = monotonic_ms(); now_ms < end_ms && replica_wait(replica, end_ms - now_ms);)
        now_ms = monotonic_ms();
}

/* ---- fetching ---- */

static struct fetch_order order_for(struct healer *healer)
{
    struct replica *replica = healer->replica;
    pthread_mutex_lock(&replica->mutex);
    struct fetch_order order = {
        .suspects = replica->repair.suspects, .keeps_nothing = replica->identity.keeps_nothing, .context = healer};
    pthread_mutex_unlock(&replica->mutex);
    return order;
}

/* The log goes on packing during a fetch, and must not free a block that the new image keeps. */
static struct held_point *hold_blocks(struct service *service, const struct fetch_order *order)
{
    struct walrus_compression_info info = {0};
    struct held_point *held = NULL;
    if (service->log != NULL)
        walrus_compression_info(service->log, &info);
    if (!info.may_have_packs && info.setting != WALRUS_COMPRESSION_ON)
        return NULL;
    /*
     * This waits for the packer's present round. That round frees its finished packs again if their topic was deleted
     * meanwhile, and no point can hold those.
     */
    (void)walrus_compress_due(service->log);
    /* A repair's own image already holds the blocks. */
    if (order->state == NULL && points_hold(service->points, service->log, &held, NULL) != WALRUS_OK)
        walrus_point_preserve(service->log);
    return held;
}

/*
 * Tries the peers, beginning with another one each time. For a repair, a peer's stored image comes first, because it
 * still holds what the peer has just trimmed.
 */
static struct image *fetch_from_any(struct healer *healer, struct fetch_order order)
{
    struct replica *replica = healer->replica;
    struct addresses peers;
    struct walrus_error error;
    struct image *image = NULL;
    saver_await(&healer->saver);
    struct held_point *held = hold_blocks(replica->service, &order);
    replica_peer_addresses(replica, true, &peers);
    for (unsigned i = 0; image == NULL && i < peers.count && !replica_is_stopping(replica); i++) {
        order.address = peers.items[healer->first_peer % peers.count];
        enum walrus_code code = fetch_image(replica, &order, &image, &error);
        if (code == WALRUS_E_RANGE && order.state != NULL) {
            struct fetch_order fresh = order;
            fresh.least_index = order.state->index;
            code = fetch_image(replica, &fresh, &image, &error);
        }
        if (code == WALRUS_E_NO_SPACE && !(order.keeps_nothing && replaced_logs_release(replica)))
            (void)space_release_bytes(replica, UINT64_MAX); /* a copy may need any amount */
        if (code == WALRUS_E_VERSION)
            replica_fail(replica, &error);
        else if (code != WALRUS_OK)
            replica_complain(replica, "cannot copy from %s, and will try again: %s", order.address, error.message);
        healer->first_peer += code != WALRUS_OK;
    }
    order.address = NULL;
    if (image == NULL && order.state != NULL)
        (void)fetch_image(replica, &order, &image, &error);
    if (held != NULL && image != NULL && replica->service->log != NULL)
        walrus_point_preserve(replica->service->log);
    held_point_release(held);
    return image;
}

/* ---- loading ---- */

/*
 * Call this before the log's files stop matching the stored image. A start then finds no image and asks a peer, instead
 * of rolling the log back to blocks that are gone.
 */
static void drop_image(struct replica *replica)
{
    if (replica->service->log != NULL)
        walrus_point_preserve(replica->service->log);
    replica_set_image(replica, NULL);
    (void)node_files_remove_image(&replica->files, NULL);
}

static bool give_up_state(void *context)
{
    struct replica *replica = ((struct healer *)context)->replica;
    health_lose_state(replica, replica->machine.applied_index, NULL);
    drop_image(replica);
    replica_unload(replica->service);
    return true;
}

/*
 * For a node that keeps nothing. Its identity says so first, so that a start after a crash does not load the outvoted
 * state or keep its blocks.
 */
static void give_up_log(struct healer *healer)
{
    struct replica *replica = healer->replica;
    struct walrus_error error;
    if (healer->has_given_up_log)
        return;
    healer->has_given_up_log = true;
    pthread_mutex_lock(&replica->mutex);
    const bool has_diverged = replica->repair.has_diverged;
    pthread_mutex_unlock(&replica->mutex);
    if (has_diverged) {
        saver_await(&healer->saver);
        (void)replica_store_identity(replica, NULL);
        (void)give_up_state(healer);
    }
    /* After a false start, the log is only the copy of a node that was given up. */
    if (!has_diverged && replica->false_start.group_id != 0)
        return;
    /* A failure does not delay the copy, because the peers have the log that counts. */
    if (replaced_logs_add(replica, &error) != WALRUS_OK)
        say(SAY_WARN, "this node cannot keep its previous log: %s", error.message);
}

/* The open reads the ends of the topics, and so may find damage that changes no number. */
static void report_findings(struct replica *replica)
{
    struct walrus_log_info info;
    struct walrus_error error;
    if (walrus_log_info(replica->service->log, &info, NULL) != WALRUS_OK || info.recovered_damages == 0)
        return;
    (void)service_fail(&error, WALRUS_E_DAMAGED, EBADMSG, "%s", info.recovery_note);
    health_report_damage(replica, &error);
}

static void note_healed(struct healer *healer, const struct fetch_order *order)
{
    struct replica *replica = healer->replica;
    struct repair_state *known = &replica->repair;
    bool was_damaged = false;
    INVARIANT(replica->service->log != NULL);
    healer->pause_ms = 0;
    healer->has_given_up_log = false;
    pthread_mutex_lock(&replica->mutex);
    /* What was reported meanwhile in other files is still to do. */
    if (order->suspects.all || (!known->suspects.all && known->suspects.count == order->suspects.count)) {
        was_damaged = known->repairs < known->damages;
        known->suspects = (struct suspects){0};
        known->repairs = known->damages;
    }
    if (order->keeps_nothing)
        known->has_diverged = replica->identity.keeps_nothing = false;
    known->retry_at_ms = 0;
    (void)replica_note(replica, COPY_LOADED);
    pthread_cond_broadcast(&replica->changed);
    pthread_mutex_unlock(&replica->mutex);
    /* Until this is stored, a start would set the new copy aside too. */
    if (order->keeps_nothing)
        (void)replica_store_identity(replica, NULL);
    health_set_full(replica, false);
    if (was_damaged)
        say(SAY_INFO, "this node's copy is healed");
    if (!order->suspects.all)
        report_findings(replica);
}

/* Whether a peer's copy can help after a failed load. Any other failure stops the replica. */
static bool is_damage(enum walrus_code code)
{
    return code == WALRUS_E_DAMAGED || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_IO || code == WALRUS_E_RANGE ||
           code == WALRUS_E_NO_SPACE;
}

enum load_kind { LOAD_ALL, LOAD_LOG, LOAD_LOG_IN_CHUNK };

static enum walrus_code load(struct replica *replica, struct image *image, enum load_kind kind,
                             struct walrus_error *error)
{
    struct space_draw draw = {.replica = replica};
    enum walrus_code code;
    do
        code = kind == LOAD_ALL ? machine_load(&replica->machine, image, monotonic_ms(), error)
                                : machine_load_log(&replica->machine, image, error);
    while (space_retry(&draw, code == WALRUS_E_NO_SPACE));
    if (code == WALRUS_OK && replica->machine.time_ns > replica->stamp_ns)
        clocks_note_stamp(replica, replica->machine.time_ns);
    return code;
}

/* Puts a staged image into effect, and takes its reference over. An image from within a chunk cannot be stored. */
static bool install(struct healer *healer, struct image *image, enum load_kind kind, const struct fetch_order *order)
{
    struct replica *replica = healer->replica;
    struct walrus_error error;
    if (image == NULL)
        return false;
    /* The applier has dropped the entries that it has applied, so an older state would lack them for good. */
    INVARIANT(image->index >= replica->machine.applied_index);
    /* The thread that saves would overwrite this image with an older one. */
    INVARIANT(!healer->saver.is_running);
    /* The new image uses blocks of the present log. The log must not free them when the old image is released. */
    if (replica->service->log != NULL)
        walrus_point_preserve(replica->service->log);
    const bool is_stored = kind != LOAD_LOG_IN_CHUNK && saver_write(replica, image, &error) == WALRUS_OK;
    if (!is_stored) {
        drop_image(replica);
        kind = kind == LOAD_LOG ? LOAD_LOG_IN_CHUNK : kind;
    } else {
        replica_set_image(replica, NULL);
        healer->saver.is_owed &= healer->saver.owed_index > image->index;
    }
    enum walrus_code code = load(replica, image, kind, &error);
    /* Only now: after a failure the node may load an older state, and would store that under this index. */
    if (code == WALRUS_OK && !is_stored)
        saver_owe(&healer->saver, image->index);
    /* Also if a later image is owed, because only this hold keeps the packer from the stored image's blocks. */
    if (code == WALRUS_OK && is_stored)
        replica_set_image(replica, image_share(image));
    if (code == WALRUS_OK) {
        note_healed(healer, order);
    } else {
        healer->first_peer++;
        health_lose_state(replica, replica->machine.applied_index, error.message);
    }
    image_release(image);
    return code == WALRUS_OK;
}

/* ---- the two ways ---- */

static bool repair(struct healer *healer, enum load_kind kind)
{
    struct replica *replica = healer->replica;
    struct fetch_order order = order_for(healer);
    struct walrus_error error;
    struct image *present = NULL;
    /* A repair keeps this node's state and its intact blocks. After a majority has outvoted them, both may be wrong. */
    if (order.keeps_nothing)
        return false;
    saver_await(&healer->saver);
    if (machine_save(&replica->machine, replica->stored_index, &present, &error) != WALRUS_OK) {
        replica_complain(replica, "cannot repair this node's copy: %s", error.message);
        return false;
    }
    order.state = present;
    struct image *image = fetch_from_any(healer, order);
    /* Only the log is loaded, so its entries must be those of the state that stays in memory. */
    INVARIANT(image == NULL || image->index == present->index);
    bool healed = install(healer, image, kind, &order);
    image_release(present);
    return healed;
}

static struct fetch_order order_replacement(struct healer *healer, uint64_t index)
{
    struct replica *replica = healer->replica;
    struct fetch_order order = order_for(healer);
    pthread_mutex_lock(&replica->mutex);
    order.least_index = index > replica->repair.required_index ? index : replica->repair.required_index;
    pthread_mutex_unlock(&replica->mutex);
    order.gives_up = give_up_state;
    return order;
}

/* The mark is stored before the state, so that a restart does not forget it. agreement.h says what it is for. */
static void mark_as_copy(struct replica *replica, uint64_t index)
{
    pthread_mutex_lock(&replica->mutex);
    replica->identity.copied_index = MAX(index, 1); /* a founder's first image has the index 0 */
    pthread_mutex_unlock(&replica->mutex);
    (void)replica_store_identity(replica, NULL);
}

static bool replace(struct healer *healer, uint64_t index)
{
    struct fetch_order order = order_replacement(healer, index);
    struct image *image = healer->staged;
    healer->staged = NULL;
    if (order.keeps_nothing) {
        /* The node was outvoted after it had begun that copy, so the copy includes blocks that may be wrong. */
        image_release(image);
        image = NULL;
        give_up_log(healer);
        order = order_replacement(healer, index);
    }
    if (image == NULL)
        image = fetch_from_any(healer, order);
    /* The peer's state takes the place of the sums that would have shown a wrong block. A new node has no blocks. */
    if (image != NULL && !order.keeps_nothing && node_files_have_log(&healer->replica->files))
        cross_check_owe(&healer->cross_check);
    if (image != NULL)
        mark_as_copy(healer->replica, image->index);
    return install(healer, image, LOAD_ALL, &order);
}

/* The node's own image may be the newest that any running node has. */
static bool restore_own(struct healer *healer)
{
    struct fetch_order order = order_replacement(healer, 0);
    /* Raft does not deliver the entries up to `least_index` again, so an older image would lack them for good. */
    if (healer->own == NULL || healer->own->index < order.least_index)
        return false;
    order = order_for(healer);
    /* The comparison of the kept entries can outvote a node just before its rollback fails. */
    if (order.keeps_nothing)
        return false;
    order.state = healer->own;
    struct image *image = fetch_from_any(healer, order);
    if (image == NULL)
        return false;
    image_release(healer->own);
    healer->own = NULL;
    return install(healer, image, LOAD_ALL, &order);
}

static void recover_state(struct healer *healer)
{
    struct replica *replica = healer->replica;
    struct addresses peers;
    struct walrus_error error;
    while (!replica_is_loaded(replica) && !replica_is_stopping(replica) && !restore_own(healer) &&
           !replace(healer, 0)) {
        replica_peer_addresses(replica, false, &peers);
        (void)service_fail(&error, WALRUS_E_DAMAGED, EBADMSG,
                           "this node's copy of the log is damaged, and it has no peer to heal it; restore a backup");
        if (peers.count == 0)
            replica_fail(replica, &error);
        pause_for(replica, next_pause_ms(healer) / 4);
    }
    image_release(healer->own);
    healer->own = NULL;
}

static void note_repair(struct replica *replica, enum replica_event event, uint64_t retry_at_ms)
{
    pthread_mutex_lock(&replica->mutex);
    (void)replica_note(replica, event);
    replica->repair.retry_at_ms = retry_at_ms;
    pthread_cond_broadcast(&replica->changed);
    pthread_mutex_unlock(&replica->mutex);
}

static void take_care(struct healer *healer)
{
    struct replica *replica = healer->replica;
    pthread_mutex_lock(&replica->mutex);
    const struct repair_state known = replica->repair;
    replica->repair_pending = known.has_diverged || suspects_exist(&known.suspects);
    pthread_mutex_unlock(&replica->mutex);
    if (known.has_diverged)
        give_up_log(healer);
    if (replica_is_loaded(replica) && known.offered_index > replica->machine.applied_index)
        (void)replace(healer, known.offered_index);
    else if (replica_is_loaded(replica) && known.offered_index > 0)
        saver_owe(&healer->saver, 0);
    else if (replica_is_loaded(replica) && suspects_exist(&known.suspects) && monotonic_ms() >= known.retry_at_ms) {
        note_repair(replica, COPY_REPAIR_BEGAN, 0);
        note_repair(replica, COPY_REPAIR_ENDED,
                    repair(healer, LOAD_LOG) ? 0 : monotonic_ms() + 4 * next_pause_ms(healer));
    }
    /* A peer's newer state may need less space. */
    if (replica_is_loaded(replica) && replica->space.is_starved && monotonic_ms() >= healer->fetch_at_ms) {
        (void)replace(healer, replica->machine.applied_index + 1);
        healer->fetch_at_ms = monotonic_ms() + next_pause_ms(healer);
    }
    recover_state(healer);
    pthread_mutex_lock(&replica->mutex);
    if (known.offered_index > 0)
        replica->repair.offered_index = 0;
    pthread_mutex_unlock(&replica->mutex);
    if (known.offered_index > 0)
        replica_wake_loop(replica);
}

/* Only a majority can commit the newest entries again. A leader that has lost it still sends its old commit index. */
static bool may_roll_back(struct replica *replica)
{
    return majority_is_present(replica) && (replica->may_roll_back == NULL || replica->may_roll_back(replica));
}

void heal_roll_back(struct healer *healer)
{
    struct replica *replica = healer->replica;
    struct walrus_error error;
    struct image *image = NULL;
    if (!replica->keeps_files)
        return;
    while (!may_roll_back(replica) && replica_wait(replica, ROLL_BACK_POLL_MS)) {
    }
    if (replica_is_stopping(replica))
        return;
    /* A load changes the image's hold, which a peer that is copying may use. */
    struct image *stored = replica_image(replica);
    enum walrus_code code = image_with_manifest(stored, stored->manifest, &image, &error);
    image_release(stored);
    replica_keep_files(replica->service, false);
    if (code == WALRUS_OK)
        code = load(replica, image, LOAD_LOG, &error);
    replica->keeps_files = false;
    replica_set_image(replica, code == WALRUS_OK ? image : NULL);
    if (code == WALRUS_OK)
        return;
    healer->own = image;
    if (!is_damage(code))
        replica_fail(replica, &error);
    health_lose_state(replica, replica->machine.applied_index, is_damage(code) ? error.message : NULL);
}

/* A repair would roll the files back. Without a peer it would gain nothing, and this copy may be the last one. */
static bool must_put_off_repair(struct replica *replica)
{
    bool has_peer = false;
    if (!replica->keeps_files || !replica_is_loaded(replica))
        return false;
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        has_peer |= replica->reports[i].answers;
    has_peer |= replica->repair.offered_index > 0;
    pthread_mutex_unlock(&replica->mutex);
    return !has_peer || !majority_is_present(replica);
}

void heal_work(struct healer *healer)
{
    if (healer->replica->repair_pending && !must_put_off_repair(healer->replica)) {
        heal_roll_back(healer);
        if (!healer->replica->keeps_files)
            take_care(healer);
    }
    /* The caller applies the next entry now. */
    INVARIANT(healer->replica->service->log != NULL || replica_is_stopping(healer->replica));
    if (replica_is_stopping(healer->replica))
        return;
    saver_work(&healer->saver);
    cross_check_work(&healer->cross_check);
}

/* ---- within a chunk ---- */

/* The chunk cannot be left and taken up again, so the node gives it up only once it has a peer's state beyond it. */
static enum mend_outcome mend(void *context, const struct walrus_error *error, unsigned attempt)
{
    struct healer *healer = context;
    struct replica *replica = healer->replica;
    bool lacks_space = error->code == WALRUS_E_NO_SPACE;
    /* A replacement must reach this index, and one that is staged ends the chunk. */
    INVARIANT(healer->applying_index > replica->machine.applied_index && healer->staged == NULL);
    if (attempt == 0) {
        healer->draw = (struct space_draw){.replica = replica};
        healer->stuck_since_ms = monotonic_ms();
        healer->fetch_at_ms = healer->stuck_since_ms + (lacks_space ? replica->config.election_timeout_ms : 0);
    }
    if (lacks_space && space_retry(&healer->draw, true))
        return MEND_AGAIN;
    (void)replica_note(replica, COPY_STUCK);
    health_set_full(replica, lacks_space);
    if (!lacks_space && error->code != WALRUS_E_NO_MEMORY) {
        struct walrus_error suspected = *error;
        suspected.segment = attempt == 0 ? error->segment : WALRUS_NOWHERE;
        health_report_damage(replica, &suspected);
    }
    if (monotonic_ms() >= healer->fetch_at_ms) {
        if (!lacks_space && attempt < REPAIRS_PER_MUTATION && repair(healer, LOAD_LOG_IN_CHUNK))
            return MEND_AGAIN;
        const struct fetch_order order = order_replacement(healer, healer->applying_index);
        /* An outvoted state is lost anyway, and its log must be set aside before a fetch can free its blocks. */
        if (order.keeps_nothing)
            return MEND_FAILED;
        healer->staged = fetch_from_any(healer, order);
        healer->fetch_at_ms = monotonic_ms() + next_pause_ms(healer);
    }
    if (healer->staged != NULL || !replica_is_loaded(replica) || !replica_wait(replica, PAUSE_MIN_MS))
        return MEND_FAILED;
    return monotonic_ms() < healer->stuck_since_ms + replica->config.write_timeout_ms ? MEND_AGAIN : MEND_AGAIN_LATE;
}

static void make_room(void *context)
{
    space_release_little(((struct healer *)context)->replica);
}

void heal_after_apply(struct healer *healer, enum walrus_code code, const struct walrus_error *error)
{
    struct replica *replica = healer->replica;
    bool is_reported = replica->state.copy != COPY_SERVING;
    (void)space_retry(&healer->draw, false);
    /* A chunk that was given up half way must not count as applied. */
    INVARIANT(code != WALRUS_OK || healer->staged == NULL);
    INVARIANT((code == WALRUS_OK) == (replica->machine.applied_index >= healer->applying_index));
    /*
     * After a failure the state may have a part of the chunk. It can neither skip the rest, which the other nodes
     * apply, nor apply the beginning twice. So it must be replaced by a state that includes the whole chunk.
     */
    if (code == WALRUS_E_VERSION)
        replica_fail(replica, error);
    else if (code != WALRUS_OK && !replica_is_stopping(replica))
        health_lose_state(replica, healer->applying_index, is_reported ? NULL : error->message);
    else if (replica_is_blocked(replica))
        health_set_full(replica, false);
    (void)replica_note(replica, COPY_UNSTUCK);
}

/* ---- the start ---- */

static enum walrus_code load_at_start(struct replica *replica, struct image *image, bool keeps_files,
                                      struct walrus_error *error)
{
    if (keeps_files) {
        replica_keep_files(replica->service, true);
        enum walrus_code code = load(replica, image, LOAD_ALL, error);
        replica->keeps_files = code == WALRUS_OK;
        replica_keep_files(replica->service, replica->keeps_files);
        /* Only the usual way repairs files. It would meet the same refusal, but after the rollback. */
        if (code == WALRUS_OK || code == WALRUS_E_PERMISSION)
            return code;
    }
    return load(replica, image, LOAD_ALL, error);
}

/* An only voter usually elects itself at once. With files that may be old it waits first, perhaps for ever. */
static bool is_doubtful_only_voter(struct replica *replica)
{
    struct raft_position stored;
    pthread_mutex_lock(&replica->mutex);
    const bool has_one_voter = roster_voters(&replica->identity.roster) == 1;
    const bool has_witness = replica->identity.has_witness;
    pthread_mutex_unlock(&replica->mutex);
    if (!has_one_voter || replica->config.recover_from == replica->group_id)
        return false;
    return replica_in_doubt(replica) || (has_witness && witness_read(&replica->files, &stored) != WITNESS_SOUND);
}

static bool has_peers(struct replica *replica)
{
    struct addresses peers;
    replica_peer_addresses(replica, false, &peers);
    return peers.count > 0;
}

enum walrus_code heal_begin(struct healer *healer, struct replica *replica, struct walrus_error *error)
{
    struct buffer bytes = {0};
    struct walrus_error own;
    *healer = (struct healer){.replica = replica, .saver.replica = replica, .draw.replica = replica};
    cross_check_init(&healer->cross_check, replica);
    const bool keeps_files = atomic_exchange(&replica->keeps_files, false) || is_doubtful_only_voter(replica);
    replica->machine.mend = mend;
    replica->machine.make_room = make_room;
    replica->machine.context = healer;
    if (order_for(healer).keeps_nothing) {
        health_lose_state(replica, 0, NULL);
        return node_files_remove_image(&replica->files, error);
    }
    enum walrus_code code = node_files_read_image(&replica->files, &bytes, &own);
    if (code == WALRUS_OK)
        code = image_wrap(&bytes, &healer->own, &own);
    buffer_free(&bytes);
    if (code == WALRUS_OK)
        code = load_at_start(replica, healer->own, keeps_files, &own);
    if (code == WALRUS_OK) {
        replica_set_image(replica, healer->own);
        healer->own = NULL;
        (void)replica_note(replica, COPY_LOADED);
        report_findings(replica);
    } else if (is_damage(code) && (code != WALRUS_E_NO_SPACE || has_peers(replica))) {
        health_lose_state(replica, 0, own.message);
    } else {
        return service_fail(error, code, own.system_errno, "%s", own.message);
    }
    return WALRUS_OK;
}

void heal_end(struct healer *healer)
{
    saver_await(&healer->saver);
    cross_check_end(&healer->cross_check);
    image_release(healer->own);
    image_release(healer->staged);
}
