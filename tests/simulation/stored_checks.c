#include "tests/simulation/stored_checks.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "network/cluster/machine/image.h"
#include "tests/simulation/kernel.h"

/* ---- the Raft log ---- */

void check_doubt_is_stored(const char *raft_path)
{
    char path[PATH_MAX];
    struct identity identity;
    bool is_damaged = false;
    (void)snprintf(path, sizeof path, "%s/..", raft_path);
    const struct node_files files = {.shard_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    SIM_CHECK(node_files_read_identity(&files, &identity, &is_damaged, NULL) == WALRUS_OK && identity.in_doubt,
              "the Raft log is repaired before the doubt is stored, so a crash would hide the loss");
    close(files.shard_fd);
}

static bool is_synced(int fd)
{
    struct stat status;
    return !power_is_watching() || fstat(fd, &status) != 0 || !power_has_unsynced_writes(status.st_ino);
}

/* A power cut would otherwise leave a witness that makes a sound directory look like a copy. */
REPLACE(enum walrus_code, witness_create, struct witness *witness, const struct node_files *files,
        struct walrus_error *error)
{
    enum walrus_code code = REAL(witness_create)(witness, files, error);
    SIM_CHECK(code != WALRUS_OK || is_synced(witness->fd), "a new witness is not synced");
    return code;
}

/* Whether a start would take the present Raft log for a damaged or foreign one, if it found the earlier witness. */
static bool is_contradicted(const struct raft_position *earlier, const struct raft_position *present)
{
    for (size_t i = 0; i < LANDMARKS; i++) {
        const struct landmark *was = &earlier->landmarks[i];
        if (present->landmarks[i].index < was->index || present->landmarks[i].stamp_ns < was->stamp_ns)
            return true;
    }
    return present->last_index < earlier->last_index || present->snapshot_limit > earlier->snapshot_limit ||
           present->group_id != earlier->group_id || present->log_id != earlier->log_id;
}

void check_witness_change(const struct witness *witness, const struct raft_position *before)
{
    SIM_CHECK(!is_contradicted(before, &witness->stored) || is_synced(witness->fd),
              "a power cut could bring back a witness that is no longer true");
}

/* ---- images ---- */

/* A start rolls the log back to the stored image. After this load, the blocks of any other image may be gone. */
void check_image_fits_log(const struct service *service, struct walrus_slice manifest)
{
    const struct sim_replica *own = sim.replicas;
    struct buffer bytes = {0};
    struct image *stored = NULL;
    while (own != NULL && own->replica->service != service)
        own = own->next;
    if (own == NULL || !replica_is_running(own->replica))
        return;
    SIM_CHECK(!folders_has_unsynced_change(own->replica->files.shard_fd, "image"),
              "the log is replaced while a power cut could bring the earlier image back");
    if (node_files_read_image(&own->replica->files, &bytes, NULL) == WALRUS_OK &&
        image_wrap(&bytes, &stored, NULL) == WALRUS_OK)
        SIM_CHECK(stored->manifest.length == manifest.length &&
                      memcmp(stored->manifest.data, manifest.data, manifest.length) == 0,
                  "the log is replaced while the stored image still names the earlier one");
    image_release(stored);
    buffer_free(&bytes);
}

/* By node: its last fetched image, if that is a peer's state with blocks of the node's own. */
static const struct image *mixed_images[SIM_NODES_MAX + 1];

void stored_note_fetch(const struct replica *replica, const struct fetch_order *order, const struct image *image)
{
    const bool is_mixed = order->state == NULL && !order->keeps_nothing && node_files_have_log(&replica->files);
    mixed_images[replica->config.node_id] = is_mixed ? image : NULL;
}

/* No digest shows a wrong block after the peer's state is stored, so a restart must know that it has to compare. */
void check_fetched_image(const struct replica *replica, const struct image *image)
{
    const struct node_files *files = &replica->files;
    if (mixed_images[replica->config.node_id] != image)
        return;
    SIM_CHECK(node_files_are_unchecked(files) && !folders_has_unsynced_change(files->shard_fd, "unchecked"),
              "a peer's state is stored before the node has noted that it must compare the entries that it keeps");
}
