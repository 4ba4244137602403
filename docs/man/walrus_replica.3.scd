walrus_replica(3)

# NAME

walrus\_stamp\_use, walrus\_code\_is\_refusal, walrus\_open\_replica, walrus\_replica\_restore, walrus\_open\_point, walrus\_replica\_label\_dead\_letters, walrus\_replica\_schedule\_jobs, walrus\_replica\_steer\_jobs, walrus\_replica\_enable\_level\_5, walrus\_replica\_enable\_level\_6, walrus\_replica\_forward\_dead\_letters, walrus\_letter\_read, walrus\_letter\_admit, walrus\_write\_back, walrus\_expiry\_list, walrus\_topic\_expire, walrus\_quota\_check\_append, walrus\_quota\_check\_create, walrus\_replica\_set\_time, walrus\_replica\_step\_back, walrus\_replica\_note\_outage, walrus\_replica\_keep\_dead\_letters\_private, walrus\_point\_merge, walrus\_point\_check, walrus\_scrub\_step, walrus\_replica\_free\_bytes, walrus\_group\_is\_unused, walrus\_replica\_note\_group\_used - make the same changes to several logs

# SYNOPSIS

@synopsis walrus_stamp_use walrus_code_is_refusal walrus_open_replica walrus_replica_restore walrus_open_point walrus_replica_label_dead_letters walrus_replica_schedule_jobs walrus_replica_steer_jobs walrus_replica_set_level walrus_replica_forward_dead_letters walrus_letter_read walrus_letter_admit walrus_write_back walrus_expiry_list walrus_topic_expire walrus_quota_check_append walrus_quota_check_create walrus_replica_set_time walrus_replica_step_back walrus_replica_note_outage walrus_replica_keep_dead_letters_private walrus_point_merge walrus_point_check walrus_scrub_step walrus_replica_free_bytes walrus_group_is_unused walrus_replica_note_group_used@
# DESCRIPTION

A change normally depends on the clock, the process's user and the local block layout. A stamp replaces the first two.
A log opened as a replica makes no decision that depends on the third. One node computes those decisions with the
calls below and sends them to every replica as ordinary changes.

A replica that is damaged or behind merges its own sound blocks with the entries of another.

@functions walrus_stamp_use walrus_code_is_refusal walrus_open_replica walrus_replica_restore walrus_open_point walrus_replica_label_dead_letters walrus_replica_schedule_jobs walrus_replica_steer_jobs walrus_replica_set_level walrus_replica_forward_dead_letters walrus_letter_read walrus_letter_admit walrus_write_back walrus_expiry_list walrus_topic_expire walrus_quota_check_append walrus_quota_check_create walrus_replica_set_time walrus_replica_step_back walrus_replica_note_outage walrus_replica_keep_dead_letters_private walrus_point_merge walrus_point_check walrus_scrub_step walrus_replica_free_bytes walrus_group_is_unused walrus_replica_note_group_used@
# TYPES

@types walrus_stamp walrus_letter walrus_expiry_kind walrus_expiry walrus_merge walrus_scrub@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL,
and leave their outputs unchanged. Calls are thread-safe unless noted. See *walrus\_error*(3).

# EXAMPLES

```
struct walrus_stamp stamp = {.time_ns = 1798256630000000000, .uid = 1000, .gid = 1000};
walrus_stamp_use(&stamp);
walrus_append(topic, "order-17", 8, 0, NULL, &error);
walrus_stamp_use(NULL);
```

# SEE ALSO

*libwalrus*(3), *walrus\_backup*(3)
