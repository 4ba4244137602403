#include "network/cluster/replica/roster.h"

const struct roster_member *roster_find(const struct roster *roster, uint64_t id)
{
    for (unsigned i = 0; i < roster->count; i++) {
        if (roster->members[i].id == id)
            return &roster->members[i];
    }
    return NULL;
}

unsigned roster_voters(const struct roster *roster)
{
    unsigned voters = 0;
    for (unsigned i = 0; i < roster->count; i++)
        voters += roster->members[i].is_voter;
    return voters;
}

void roster_of_view(const struct replica_view *view, struct roster *roster)
{
    roster->index = view->members_index;
    roster->count = view->member_count;
    for (unsigned i = 0; i < view->member_count; i++) {
        roster->members[i] = (struct roster_member){.id = view->members[i].id, .is_voter = view->members[i].is_voter};
        memcpy(roster->members[i].address, view->members[i].address, ADDRESS_MAX);
    }
}

bool roster_equals(const struct roster *a, const struct roster *b)
{
    bool same = a->index == b->index && a->count == b->count;
    for (unsigned i = 0; same && i < a->count; i++) {
        const struct roster_member *x = &a->members[i];
        const struct roster_member *y = &b->members[i];
        same = x->id == y->id && x->is_voter == y->is_voter && strcmp(x->address, y->address) == 0 &&
               strcmp(x->resolved, y->resolved) == 0;
    }
    return same;
}

void roster_save(const struct roster *roster, struct buffer *to)
{
    wire_put_number(to, roster->index);
    wire_put_number(to, roster->count);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        wire_put_number(to, member->id);
        wire_put_number(to, member->is_voter);
        wire_put_block(to, member->address, strlen(member->address));
        wire_put_block(to, member->resolved, strlen(member->resolved));
    }
}

void roster_load(struct roster *roster, struct wire_reader *from)
{
    roster->index = wire_number(from);
    uint64_t count = wire_number(from);
    for (uint64_t i = 0; i < count && i < MEMBERS_MAX; i++) {
        struct roster_member *member = &roster->members[i];
        member->id = wire_number(from);
        member->is_voter = wire_number(from) != 0;
        wire_text(from, member->address, sizeof member->address);
        wire_text(from, member->resolved, sizeof member->resolved);
    }
    roster->count = from->failed || count > MEMBERS_MAX ? 0 : (unsigned)count;
}

bool generation_lists(const struct generation *generation, uint64_t node)
{
    for (unsigned i = 0; i < generation->survivor_count; i++) {
        if (generation->survivors[i] == node)
            return true;
    }
    return false;
}

bool generation_includes(const struct generation *newest, uint64_t node, const struct generation *own,
                         uint64_t promised)
{
    if (own->id == newest->id)
        return true;
    return own->number < newest->number && promised >= newest->number && generation_lists(newest, node);
}

bool generation_replaces(const struct generation *later, const struct generation *earlier)
{
    bool is_related = earlier->id == 0;
    for (unsigned i = 0; i < ANCESTORS_KEPT; i++)
        is_related |= later->ancestors[i] == earlier->id;
    /* A survivor that froze for both may have missed the end of the earlier recovery. */
    for (unsigned i = 0; i < earlier->survivor_count; i++)
        is_related |= generation_lists(later, earlier->survivors[i]);
    return is_related && later->number > earlier->number;
}

void generation_save(const struct generation *generation, struct buffer *to)
{
    wire_put_number(to, generation->number);
    wire_put_number(to, generation->id);
    wire_put_number(to, generation->term);
    wire_put_number(to, generation->survivor_count);
    for (unsigned i = 0; i < generation->survivor_count; i++)
        wire_put_number(to, generation->survivors[i]);
    for (unsigned i = 0; i < ANCESTORS_KEPT; i++)
        wire_put_number(to, generation->ancestors[i]);
}

void generation_load(struct generation *generation, struct wire_reader *from)
{
    *generation = (struct generation){.number = wire_number(from)};
    generation->id = wire_number(from);
    generation->term = wire_number(from);
    uint64_t count = wire_number(from);
    from->failed |= count > MEMBERS_MAX;
    generation->survivor_count = from->failed ? 0 : (unsigned)count;
    for (unsigned i = 0; i < generation->survivor_count; i++)
        generation->survivors[i] = wire_number(from);
    for (unsigned i = 0; i < ANCESTORS_KEPT; i++)
        generation->ancestors[i] = wire_number(from);
}
