#include "network/remote/protocol/generations.h"

#include "service/base/clock.h"

#define EARLIEST_NS 1
#define AGE_UNKNOWN 0
#define AGE_OF_EARLIEST UINT64_MAX

/* What --recover has replaced is certain, so it counts before the nodes' clocks. */
static bool is_earlier_group(struct gateway_generation offered, struct gateway_generation met)
{
    if (offered.group == met.former_group)
        return true;
    if (met.group == offered.former_group)
        return false;
    return offered.joined_ns != 0 && offered.joined_ns < met.joined_ns;
}

bool gateway_generation_is_behind(struct gateway_generation offered, struct gateway_generation met)
{
    if (offered.group == 0)
        return false;
    if (offered.group != met.group)
        return is_earlier_group(offered, met);
    if (offered.number != met.number)
        return offered.number < met.number;
    return offered.id != met.id;
}

bool gateway_generations_are_behind(const struct gateway_generations *offered, const struct gateway_generations *met)
{
    return gateway_generation_is_behind(offered->shard, met->shard) ||
           gateway_generation_is_behind(offered->directory, met->directory);
}

static void put_one(struct buffer *to, struct gateway_generation generation)
{
    wire_put_number(to, generation.group);
    wire_put_number(to, generation.number);
    wire_put_number(to, generation.id);
    wire_put_number(to, generation.former_group);
}

static struct gateway_generation get_one(struct wire_reader *from)
{
    struct gateway_generation generation = {0};
    generation.group = wire_number(from);
    generation.number = wire_number(from);
    generation.id = wire_number(from);
    generation.former_group = wire_number(from);
    return generation;
}

/* A time travels as its age, so the clocks of two machines are never compared. */
static void put_age(struct buffer *to, uint64_t joined_ns)
{
    const uint64_t now_ns = realtime_ns();
    if (joined_ns == EARLIEST_NS)
        wire_put_number(to, AGE_OF_EARLIEST);
    else if (joined_ns == 0 || joined_ns >= now_ns)
        wire_put_number(to, AGE_UNKNOWN);
    else
        wire_put_number(to, now_ns - joined_ns);
}

static uint64_t get_time(struct wire_reader *from)
{
    const uint64_t age_ns = wire_number(from);
    const uint64_t now_ns = realtime_ns();
    if (age_ns == AGE_OF_EARLIEST)
        return EARLIEST_NS;
    return age_ns == AGE_UNKNOWN || age_ns >= now_ns ? 0 : now_ns - age_ns;
}

void gateway_generations_put(struct buffer *to, const struct gateway_generations *generations)
{
    put_one(to, generations->shard);
    put_one(to, generations->directory);
    put_age(to, generations->shard.joined_ns);
    put_age(to, generations->directory.joined_ns);
}

struct gateway_generations gateway_generations_get(struct wire_reader *from)
{
    struct gateway_generations generations = {0};
    generations.shard = get_one(from);
    generations.directory = get_one(from);
    generations.shard.joined_ns = get_time(from);
    generations.directory.joined_ns = get_time(from);
    return generations;
}
