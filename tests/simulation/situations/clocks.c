/* clocks.c - the time by which a leader stamps entries and applies retention. */
#include "network/cluster/replica/clocks.h"
#include "tests/simulation/situations/situations.h"

#define HOUR_NS (INT64_C(3600000) * (int64_t)MS_NS)

/* Each voter's clock is right or an hour off. A voter that has never reported has none. */
void situations_of_clocks(void)
{
    struct replica *replica = situation_replica();
    const struct clock_pair asked_at = {.monotonic_ns = HOUR_NS, .wall_ns = 100 * HOUR_NS};
    const unsigned voter_count = roster_voters(&replica->identity.roster);
    const bool has_jumped = seldom(); /* this node's clock since the reports, or all nodes were suspended */
    struct clock_pair now = asked_at;
    unsigned known = 0;
    unsigned ahead = 0;
    unsigned behind = 0;
    now.wall_ns += has_jumped ? HOUR_NS : 0;
    for (uint64_t id = 1; id <= replica->view.member_count; id++) {
        struct report *report = situation_report(replica, id);
        const bool is_self = id == replica->config.node_id;
        const int64_t hours = is_self ? 0 : (int64_t)sim_below(3) - 1;
        report->level = report->is_asked ? LEVEL_NEWEST : 0;
        report->asked_at = asked_at;
        report->clock_ns = asked_at.wall_ns + hours * HOUR_NS - asked_at.monotonic_ns;
        if (!replica->view.members[id - 1].is_voter || (!is_self && !report->is_asked))
            continue;
        known++;
        ahead += hours > 0;
        behind += hours < 0;
    }
    const int64_t times_ns[] = {(int64_t)clocks_agreed_ns(replica, now), (int64_t)clocks_stamp_at(replica, now)};
    for (size_t i = 0; i < sizeof times_ns / sizeof times_ns[0]; i++) {
        const int64_t time_ns = times_ns[i];
        RULE(time_ns == 0 || 2 * known > voter_count, "there is no time until a majority has reported its clocks");
        RULE(time_ns != 0 || has_jumped || 2 * known <= voter_count, "the clocks of a majority give a time");
        RULE(time_ns == 0 || !has_jumped || voter_count == 1 || time_ns == now.wall_ns,
             "old reports do not overrule a clock that has jumped");
        if (time_ns == 0 || has_jumped)
            continue;
        RULE(time_ns <= now.wall_ns || 2 * ahead > voter_count, "a minority of fast clocks decides nothing");
        RULE(time_ns >= now.wall_ns || 2 * (known - behind) <= voter_count,
             "a minority of slow clocks decides nothing");
    }
}
