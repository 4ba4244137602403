walrus_watch(3)

# NAME

walrus\_watch\_create, walrus\_watch\_destroy, walrus\_topic\_wait - wait for a topic to grow

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
walrus_topic_info(topic, &info, &error);
if (walrus_topic_wait(topic, info.next_sequence, 1000, &error) == WALRUS_E_TIMED_OUT)
    puts("nothing new for a second");
```

# SEE ALSO

*libwalrus*(3)
