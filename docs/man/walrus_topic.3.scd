walrus_topic(3)

# NAME

walrus\_topic\_settings\_init, walrus\_topic\_open, walrus\_topic\_close, walrus\_topic\_delete,
walrus\_topic\_rename, walrus\_topic\_info, walrus\_topic\_name, walrus\_topic\_sync,
walrus\_topic\_configure, walrus\_name\_is\_valid, walrus\_lookup, walrus\_list, walrus\_list\_topics,
walrus\_namespace\_create, walrus\_namespace\_remove, walrus\_partitions\_create, walrus\_partitions\_grow,
walrus\_set\_attributes - create, describe, rename and delete topics and namespaces

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# TYPES

@types walrus_topic_flags walrus_topic_settings walrus_attributes walrus_attribute walrus_framing walrus_topic_setting@
@types walrus_topic_extras walrus_topic_info walrus_node_kind walrus_node walrus_rename_flags walrus_space@
@types walrus_unique_info@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
walrus_topic_open(log, "shop/orders", WALRUS_CREATE | WALRUS_CREATE_PARENTS, NULL, &topic, &error);
walrus_topic_info(topic, &info, &error);
printf("%" PRIu64 " entries\n", info.next_sequence - info.first_sequence);
walrus_topic_close(topic);
```

# SEE ALSO

*libwalrus*(3)
