walrus_watch(3)

# NAME

walrus\_watch\_create, walrus\_watch\_destroy, walrus\_topic\_wait - wait for a topic to grow

# SYNOPSIS

@synopsis walrus_watch_create walrus_watch_destroy walrus_topic_wait@
# DESCRIPTION

@functions walrus_watch_create walrus_watch_destroy walrus_topic_wait@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL,
and leave their outputs unchanged. Calls are thread-safe unless noted. See *walrus\_error*(3).

# EXAMPLES

```
walrus_topic_info(topic, &info, &error);
if (walrus_topic_wait(topic, info.next_sequence, 1000, &error) == WALRUS_E_TIMED_OUT)
    puts("nothing new for a second");
```

# SEE ALSO

*libwalrus*(3)
