walrus_broker(3)

# NAME

walrus\_topic\_split, walrus\_topic\_split\_with, walrus\_append\_once, walrus\_announcer\_use, walrus\_log\_id, walrus\_boot\_name, walrus\_offsets\_commit, walrus\_offsets\_commit\_with, walrus\_offset\_find, walrus\_offset\_resume, walrus\_group\_reserve, walrus\_groups\_expire, walrus\_coordinator\_fence, walrus\_broker\_announce, walrus\_broker\_list, walrus\_members\_store, walrus\_members\_load, walrus\_revocation\_add, walrus\_revocation\_list, walrus\_broker\_digest - idempotent producers, committed offsets and brokers

# SYNOPSIS

@synopsis walrus_topic_split walrus_topic_split_with walrus_append_once walrus_announcer_use walrus_log_id walrus_boot_name walrus_offsets_commit walrus_offsets_commit_with walrus_offset_find walrus_offset_resume walrus_group_reserve walrus_groups_expire walrus_coordinator_fence walrus_broker_announce walrus_broker_list walrus_members_store walrus_members_load walrus_revocation_add walrus_revocation_list walrus_broker_digest@
# DESCRIPTION

These calls keep the state of a server for Kafka clients, and the names of revoked credentials. Backups and replicas include it. Times are those of the stamp:
see *walrus\_replica*(3).

A log remembers WALRUS\_PRODUCERS\_MAX (65,536) pairs of a topic and a producer. Beyond that, and after a day, it forgets
the oldest. A producer's batch has metadata, so versions before 0.2.2 refuse to open the log after the first one.

@functions walrus_topic_split walrus_topic_split_with walrus_append_once walrus_announcer_use walrus_log_id walrus_boot_name walrus_offsets_commit walrus_offsets_commit_with walrus_offset_find walrus_offset_resume walrus_group_reserve walrus_groups_expire walrus_coordinator_fence walrus_broker_announce walrus_broker_list walrus_members_store walrus_members_load walrus_revocation_add walrus_revocation_list walrus_broker_digest@
# TYPES

@types walrus_producer walrus_numbered_batch walrus_append_place walrus_announcer walrus_commit walrus_offset@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL.
Calls are thread-safe. See *walrus\_error*(3).

# EXAMPLES

```
struct walrus_slice order = {"order-17", 8};
struct walrus_numbered_batch once = {.producer = {.id = 42}, .entries = &order, .entry_count = 1};
walrus_append_once(topic, &once, WALRUS_DURABLE, NULL, &receipt, &error);
walrus_append_once(topic, &once, WALRUS_DURABLE, NULL, &receipt, &error); /* appends nothing */

struct walrus_commit commit = {.topic = topic, .offset = (int64_t)receipt.sequence + 1};
walrus_offsets_commit(log, "billing", 0, &commit, 1, NULL, &error);
```

# SEE ALSO

*libwalrus*(3), *walrus\_append*(3), *walrus\_cursor*(3), *walrus\_metadata*(3)
