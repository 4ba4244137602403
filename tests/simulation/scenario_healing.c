/*
 * scenario_healing.c - one node's copy is damaged, or differs. It must heal, and no client may see the harm.
 *
 * Each run harms only one node, because two nodes that lose the same entry may leave no copy of it.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "network/cluster/replica/applier.h"
#include "network/cluster/replica/entry_sums.h"
#include "network/cluster/replica/fetch.h"
#include "network/cluster/replica/health.h"
#include "tests/simulation/apply_faults.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/majority_checks.h"
#include "tests/simulation/packs.h"
#include "tests/simulation/stored_checks.h"

#define TOPIC "kept"
#define SOUND_TEXT "this entry is sound"
#define WRONG_TEXT "this entry is wrong"
#define PAGE_BYTES 4096
#define DIGEST_WAIT_MS 30000 /* the leader asks for a digest every ten seconds */

static struct sim_node *victim;

static void choose_victim(void)
{
    victim = &sim.nodes[sim_below(sim.settings.first_node_count)];
    drill_create_topic(TOPIC, (struct walrus_retention){WALRUS_RETAIN_ALL});
    for (unsigned i = 0; i < 4; i++)
        (void)drill_append(node_pick_running(), TOPIC, SOUND_TEXT);
}

static void append_more(void)
{
    struct sim_node *node = node_pick_running();
    if (node != NULL)
        (void)drill_append(node, TOPIC, SOUND_TEXT);
}

static void read_everywhere(void)
{
    uint64_t count = drill_info(victim, TOPIC).next_sequence;
    FOR_EACH_NODE(node)
    SIM_CHECK(drill_read(node, TOPIC, SOUND_TEXT) >= count, "node %" PRIu64 " has lost entries", node->id);
}

/* ---- damage ---- */

/* A random byte that is not zero, because most of a segment file is unused. -1 if there is none. */
static off_t pick_used_byte(int fd)
{
    uint8_t page[PAGE_BYTES];
    uint64_t count = 0;
    off_t chosen = -1;
    for (off_t at = lseek(fd, 0, SEEK_DATA); at >= 0; at = lseek(fd, at + PAGE_BYTES, SEEK_DATA)) {
        ssize_t size = pread(fd, page, sizeof page, at);
        while (size > 0 && page[size - 1] == 0)
            size--;
        if (size > 0 && sim_below(count += (uint64_t)size) < (uint64_t)size)
            chosen = at + (off_t)sim_below((uint64_t)size);
    }
    return chosen;
}

static void harm_file(const char *name)
{
    static const uint8_t zeros[PAGE_BYTES];
    char path[PATH_MAX];
    uint8_t byte = 0;
    (void)snprintf(path, sizeof path, "%s/%s", victim->dir, name);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    off_t at = fd >= 0 ? pick_used_byte(fd) : -1;
    if (at >= 0 && pread(fd, &byte, 1, at) == 1) {
        bool flips = sim_percent(75);
        uint8_t page[PAGE_BYTES];
        byte ^= 1U << sim_below(8);
        if (!flips && pread(fd, page, PAGE_BYTES, at - at % PAGE_BYTES) == PAGE_BYTES)
            packs_note_zeroed_page(page, PAGE_BYTES);
        SIM_CHECK((flips ? pwrite(fd, &byte, 1, at) : pwrite(fd, zeros, PAGE_BYTES, at - at % PAGE_BYTES)) > 0,
                  "cannot damage %s", path);
        sim_note("%s at %jd of %s", flips ? "a bit flips" : "a page is zeroed", (intmax_t)at, path);
        sim_count("damages");
    }
    if (fd >= 0)
        close(fd);
}

static int is_segment(const struct dirent *entry)
{
    return strncmp(entry->d_name, "segment-", strlen("segment-")) == 0;
}

static void damage_entries(void)
{
    struct dirent **names = NULL;
    int count = scandir(victim->dir, &names, is_segment, alphasort);
    if (count > 0)
        harm_file(names[sim_below((uint64_t)count)]->d_name);
    while (count > 0)
        free(names[--count]);
    free(names);
}

static void damage_while_down(void)
{
    static const char *const names[] = {".shard-1/image", ".shard-1/identity", ".shard-1/witness"};
    node_crash(victim);
    if (sim_percent(50))
        damage_entries();
    else
        harm_file(names[sim_below(sizeof names / sizeof names[0])]);
}

static void fail_mutations(void)
{
    apply_faults_fail_mutations(victim);
}

/* The victim falls behind the Raft log, so it needs a peer's image. */
static void fail_catch_up(void)
{
    network_divide(NODE_BIT(victim), false);
    for (unsigned i = 0; i < 24 && !sim.is_calm; i++)
        (void)drill_append(drill_next(victim), TOPIC, SOUND_TEXT);
    apply_faults_fail_image(victim);
    network_heal();
}

/* A read that meets damage while no peer can help says so. */
static bool is_damage(const struct walrus_error *error)
{
    return error->code == WALRUS_E_DAMAGED;
}

static void configure_damage(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = settings->node_count = 3;
    settings->changes_members = settings->loses_files = false;
    settings->has_common_faults = sim_percent(70);
    settings->tolerates = is_damage;
}

static void check_only_victim_is_harmed(void)
{
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        SIM_CHECK(own->node == victim || own->node->may_differ || !own->replica->repair.has_diverged,
                  "node %" PRIu64 " gives up its state, although the majority has it", own->node->id);
        SIM_CHECK(own->node == victim || !suspects_exist(&own->replica->repair.suspects) ||
                      !replica_is_loaded(own->replica),
                  "the damage has spread to node %" PRIu64, own->node->id);
    }
}

static void finish_damage(void)
{
    drill_begin();
    damage_entries();
    read_everywhere();
    sim_settle();
}

const struct scenario damage_scenario = {.name = "damage",
                                         .weight = 3,
                                         .configure = configure_damage,
                                         .set_up = choose_victim,
                                         .faults = (const struct fault[]){{"damaged entries", 12, damage_entries},
                                                                          {"damage at a crash", 6, damage_while_down},
                                                                          {"large append", 6, append_more},
                                                                          {"failed mutations", 8, fail_mutations},
                                                                          {"failed catch-up", 3, fail_catch_up},
                                                                          {0}},
                                         .check = check_only_victim_is_harmed,
                                         .finish = finish_damage};

/* ---- a replica that differs ---- */

static bool falsifies; /* the victim's next entry of the topic */
static uint64_t falsified_index;
static bool has_spread;     /* another node has copied from one that may differ */
static bool has_sound_node; /* that the operator can keep */

/* As bad memory would, it changes an entry between Raft and the state machine. Every checksum then fits. */
REPLACE(void, applier_apply, struct applier *applier, uint64_t index, const void *bytes, size_t size)
{
    const char *text =
        falsifies && sim_own_node() == victim ? memmem(bytes, size, SOUND_TEXT, sizeof SOUND_TEXT) : NULL;
    if (text == NULL) {
        REAL(applier_apply)(applier, index, bytes, size);
        return;
    }
    char *copy = sim_allocate(size);
    memcpy(copy, bytes, size);
    memcpy(copy + (text - (const char *)bytes), WRONG_TEXT, sizeof WRONG_TEXT);
    falsifies = false;
    falsified_index = index;
    victim->may_differ = true;
    sim_note("entry %" PRIu64 " is falsified", index);
    sim_count("entries falsified");
    REAL(applier_apply)(applier, index, copy, size);
    free(copy);
}

static void falsify(void)
{
    falsifies = true;
    append_more();
}

/* Another node falls behind the Raft log meanwhile, so it may copy the victim's state before any digest. */
static void falsify_beside_laggard(void)
{
    network_divide(NODE_BIT(drill_next(victim)), false);
    falsifies = true;
    for (unsigned i = 0; i < 24 && !sim.is_calm; i++)
        (void)drill_append(victim, TOPIC, SOUND_TEXT);
    network_heal();
}

static uint64_t free_bytes; /* of the victim, while its disk is full; otherwise 0 */

static void empty_disk(void)
{
    if (free_bytes != 0)
        victim->free_bytes = free_bytes;
    free_bytes = 0;
}

/* The victim stops within a chunk, and then tries to replace its state by a peer's. */
static void fill_disk(void)
{
    if (free_bytes != 0)
        return;
    free_bytes = victim->free_bytes;
    victim->free_bytes = 0;
    for (unsigned i = 0; i < 12 && !sim.is_calm; i++)
        (void)drill_append(drill_next(victim), TOPIC, SOUND_TEXT);
    sim_sleep_ms(2 * sim_election_ms());
    empty_disk();
}

static void note_donor(const char *address)
{
    FOR_EACH_NODE(donor)
    {
        if (donor->may_differ && sim_own_node() != victim && strcmp(donor->config.address, address) == 0)
            sim_own_node()->may_differ = has_spread = true;
    }
}

/*
 * A copy of a large log takes minutes. Meanwhile the disk may get room, and late reports may outvote the node. If they
 * do not, it takes the peer's state before any digest has shown the difference.
 */
REPLACE(enum walrus_code, fetch_image, struct replica *replica, const struct fetch_order *order, struct image **image,
        struct walrus_error *error)
{
    if (sim_own_node() == victim && victim->may_differ && replica_is_blocked(replica)) {
        empty_disk();
        bool is_outvoted = sim_percent(40);
        if (is_outvoted)
            majority_impose_outvote(replica);
        sim_count(is_outvoted ? "nodes outvoted during a copy" : "copies by a node that may differ");
    }
    check_fetch_order(replica, order);
    majority_check_fetch(replica, order);
    enum walrus_code code = REAL(fetch_image)(replica, order, image, error);
    if (code == WALRUS_OK) {
        stored_note_fetch(replica, order, *image);
        majority_note_fetch(replica, order, *image);
    }
    if (code == WALRUS_OK && order->address != NULL)
        note_donor(order->address);
    if (code == WALRUS_OK && sim_own_node()->copy_ms > 0)
        sim_sleep_ms(sim_own_node()->copy_ms);
    return code;
}

static bool is_lack_of_space(const struct walrus_error *error)
{
    return error->code == WALRUS_E_NO_SPACE;
}

static void compare_digests(void)
{
    struct sim_node *node = node_pick_running();
    if (node != NULL)
        (void)node_request(node, CLUSTER_DIGEST_REQUEST, NULL, NULL, NULL);
}

static void configure_difference(void)
{
    configure_damage();
    sim.settings.tolerates = is_lack_of_space;
    sim.settings.large_per_mille = 0;
}

/* Whether each node has a state and copies none, and the victim has passed the falsified entry. */
static bool is_at_rest(void)
{
    FOR_EACH_NODE(node)
    {
        const struct replica *replica = drill_replica(node);
        if (node->state != NODE_RUNNING || replica->state.copy != COPY_SERVING || replica->repair.offered_index > 0 ||
            replica->identity.keeps_nothing || replica->space.is_starved)
            return false;
    }
    return drill_replica(victim)->machine.applied_index >= falsified_index;
}

static bool has_same_input(void)
{
    bool is_same = true;
    FOR_EACH_NODE(node)
    is_same &= drill_replica(node)->machine.input_sum == drill_replica(victim)->machine.input_sum;
    return is_same;
}

/* With a wrong node and a copy among three voters, no majority can show which state is right. */
static bool needs_operator(void)
{
    bool has_copy = false;
    bool is_disputed = false;
    FOR_EACH_NODE(node)
    {
        has_copy |= node != victim && drill_replica(node)->identity.copied_index != 0;
        is_disputed |= drill_replica(node)->repair.is_disputed;
    }
    return has_spread || (has_copy && is_disputed);
}

/*
 * A node that is behind a peer's image may need a copy, and an outvoted peer gives none. A real recovery leaves one
 * voter, which needs no copy.
 */
static bool all_have_passed_the_images(void)
{
    uint64_t least_applied = UINT64_MAX;
    uint64_t newest_image = 0;
    FOR_EACH_NODE(node)
    {
        const struct replica *replica = drill_replica(node);
        if (replica->machine.applied_index < least_applied)
            least_applied = replica->machine.applied_index;
        if (replica->stored_index > newest_image)
            newest_image = replica->stored_index;
    }
    return least_applied >= newest_image;
}

/* This stands for a recovery from the node that the operator chooses. It runs as an observation, so nothing interrupts
 * it. */
static const char *keep_one_state(void)
{
    const struct sim_node *kept = drill_next(victim);
    if (kept->may_differ)
        kept = drill_next(kept);
    has_sound_node &= !kept->may_differ;
    FOR_EACH_NODE(node)
    {
        if (node != kept && node->may_differ)
            majority_impose_outvote(drill_replica(node));
    }
    sim_count(has_sound_node ? "differences left to an operator" : "differences that all nodes may have copied");
    return NULL;
}

/* Mostly an operator compares the nodes, because the wait for the leader's own digest takes most of a run's time. */
static void await_agreement(void)
{
    bool is_verified = sim_percent(80);
    bool has_chosen = false;
    uint64_t end_ms = sim_now_ms() + DIGEST_WAIT_MS;
    falsifies = false;
    has_sound_node = true;
    while (!is_at_rest() || !has_same_input() || (has_spread && !has_chosen)) {
        SIM_CHECK(sim_now_ms() < end_ms, "node %" PRIu64 " goes on with a state that differs", victim->id);
        if (!has_chosen && is_at_rest() && needs_operator() && all_have_passed_the_images()) {
            (void)fiber_observe(keep_one_state);
            has_chosen = true;
            end_ms = sim_now_ms() + DIGEST_WAIT_MS;
        }
        if (is_verified)
            compare_digests();
        sim_sleep_ms(2 * sim_election_ms());
    }
    FOR_EACH_NODE(node)
    node->may_differ = !has_sound_node;
}

static bool has_checked_entries(const struct sim_node *node)
{
    const struct replica *replica = drill_replica(node);
    return replica != NULL && !node_files_are_unchecked(&replica->files);
}

static bool peers_disagree; /* with the victim, and with each other */
static bool fails_read;     /* the victim's next one for a sum */
static bool is_summing;

REPLACE(enum walrus_code, entry_sums_answer, struct replica *replica, struct topic_list *topics,
        const struct peer_call *call, struct buffer *reply, struct walrus_error *error)
{
    if (!peers_disagree)
        return REAL(entry_sums_answer)(replica, topics, call, reply, error);
    wire_put_number(reply, replica->config.node_id);
    return WALRUS_OK;
}

REPLACE(enum walrus_code, entry_sums_read, struct replica *replica, struct topic_list *topics, struct entry_range range,
        uint64_t most_bytes, struct entry_sum *result, struct walrus_error *error)
{
    is_summing = true;
    enum walrus_code code = REAL(entry_sums_read)(replica, topics, range, most_bytes, result, error);
    is_summing = false;
    return code;
}

REPLACE(enum walrus_code, walrus_seek_sequence, struct walrus_topic *topic, uint64_t sequence,
        struct walrus_position *position, struct walrus_error *error)
{
    if (!fails_read || !is_summing || sim_own_node() != victim)
        return REAL(walrus_seek_sequence)(topic, sequence, position, error);
    fails_read = false;
    return service_fail(error, WALRUS_E_IO, EIO, "cannot read a segment: %s", strerror(EIO));
}

static struct repair_state repair_of_victim(void)
{
    const struct replica *replica = drill_replica(victim);
    return replica != NULL ? replica->repair : (struct repair_state){0};
}

/*
 * A start compares only the entries of its image, because it applies the later ones anew. The fault is switched on
 * while the victim is down, so that it meets only that comparison.
 */
static void restart_unchecked(bool *fault)
{
    char path[PATH_MAX];
    const uint64_t index = drill_replica(victim)->machine.applied_index;
    drill_begin();
    DRILL_AWAIT(drill_replica(victim)->stored_index >= index, DIGEST_WAIT_MS, "the node stores no image");
    drill_hold_down(victim);
    (void)snprintf(path, sizeof path, "%s/.shard-1/unchecked", victim->dir);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    SIM_CHECK(fd >= 0, "cannot create %s", path);
    close(fd);
    *fault = true;
    node_start(victim);
}

static void dispute_entries(void)
{
    restart_unchecked(&peers_disagree);
    DRILL_AWAIT(repair_of_victim().has_disputed_entries, DIGEST_WAIT_MS, "a dispute about entries does not show");
    sim_sleep_ms(4 * sim_election_ms());
    SIM_CHECK(repair_of_victim().has_disputed_entries && !has_checked_entries(victim), "a dispute is forgotten");
    peers_disagree = false;
    DRILL_AWAIT(has_checked_entries(victim), DIGEST_WAIT_MS, "disputed entries are not compared again");
    SIM_CHECK(!repair_of_victim().has_disputed_entries, "a dispute shows after it has ended");
    sim_count("disputes about entries");
}

static void fail_read_of_entries(void)
{
    restart_unchecked(&fails_read);
    DRILL_AWAIT(!fails_read && has_checked_entries(victim), DIGEST_WAIT_MS, "a failed read ends a comparison");
    DRILL_AWAIT(repair_of_victim().repairs > 0, DIGEST_WAIT_MS, "a failed read does not reach the healer");
    sim_count("failed reads in a comparison");
}

/* A node that has taken a peer's state has the peer's sums, but may keep a wrong entry until it has compared it. */
static void finish_difference(void)
{
    FOR_EACH_NODE(node)
    {
        DRILL_AWAIT(has_checked_entries(node), DIGEST_WAIT_MS, "node %" PRIu64 " does not compare its entries",
                    node->id);
    }
    if (has_sound_node)
        read_everywhere();
    if (drill_info(victim, TOPIC).next_sequence == 0)
        return;
    if (sim_percent(15))
        dispute_entries();
    else if (sim_percent(15))
        fail_read_of_entries();
}

const struct scenario difference_scenario = {.name = "difference",
                                             .weight = 2,
                                             .configure = configure_difference,
                                             .set_up = choose_victim,
                                             .faults = (const struct fault[]){{"falsified entry", 12, falsify},
                                                                              {"digest", 12, compare_digests},
                                                                              {"full disk", 6, fill_disk},
                                                                              {"laggard", 4, falsify_beside_laggard},
                                                                              {0}},
                                             .check = check_only_victim_is_harmed,
                                             .calm = await_agreement,
                                             .finish = finish_difference};
