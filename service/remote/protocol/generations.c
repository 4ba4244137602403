#include "service/remote/protocol/generations.h"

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

void gateway_generations_put(struct buffer *to, const struct gateway_generations *generations)
{
    put_one(to, generations->shard);
    put_one(to, generations->directory);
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

struct gateway_generations gateway_generations_get(struct wire_reader *from)
{
    struct gateway_generations generations = {0};
    generations.shard = get_one(from);
    generations.directory = get_one(from);
    return generations;
}

void gateway_generations_put_times(struct buffer *to, const struct gateway_generations *generations)
{
    wire_put_number(to, generations->shard.joined_ns);
    wire_put_number(to, generations->directory.joined_ns);
}

void gateway_generations_get_times(struct wire_reader *from, struct gateway_generations *generations)
{
    generations->shard.joined_ns = wire_number(from);
    generations->directory.joined_ns = wire_number(from);
}
