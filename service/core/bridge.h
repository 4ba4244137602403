/* bridge.h - gives the engine's names to the service in files of the daemon that still use them. To be deleted. */
#if !defined(WALRUS_SERVICE_BRIDGE_H) && (defined(FUSE_USE_VERSION) || defined(WALRUS_BRIDGE))
#define WALRUS_SERVICE_BRIDGE_H

#include "service/core/service.h"

#define walrus_log service
#define walrus_topic service_topic
#define walrus_cursor service_cursor
#define walrus_watch service_watch
#define walrus_batch_entry service_batch_entry
#define walrus_open service_open_local
#define walrus_log_info(...) service_log_info(__VA_ARGS__)
#define walrus_topic_info(...) service_topic_info(__VA_ARGS__)
#define walrus_change_attributes(log, name, ...) service_change_attributes(log, name, 0, __VA_ARGS__)
#define walrus_close service_close
#define walrus_sync service_sync
#define walrus_log_configure service_log_configure
#define walrus_log_release_memory service_log_release_memory
#define walrus_lookup service_lookup
#define walrus_list service_list
#define walrus_list_topics service_list_topics
#define walrus_namespace_create service_namespace_create
#define walrus_namespace_remove service_namespace_remove
#define walrus_set_attributes service_set_attributes
#define walrus_topic_open service_topic_open
#define walrus_topic_close service_topic_close
#define walrus_topic_delete service_topic_delete
#define walrus_topic_name service_topic_name
#define walrus_topic_configure service_topic_configure
#define walrus_topic_sync service_topic_sync
#define walrus_topic_trim service_topic_trim
#define walrus_topic_wait service_topic_wait
#define walrus_watch_create service_watch_create
#define walrus_watch_destroy service_watch_destroy
#define walrus_append service_append
#define walrus_append_batch service_append_batch
#define walrus_append_batch_topics service_append_batch_topics
#define walrus_append_start service_append_start
#define walrus_append_complete service_append_complete
#define walrus_seek_sequence service_seek_sequence
#define walrus_seek_offset service_seek_offset
#define walrus_seek_time service_seek_time
#define walrus_read_entries service_read_entries
#define walrus_skip_damage service_skip_damage
#define walrus_read_stream service_read_stream
#define walrus_read_stream_cached service_read_stream_cached
#define walrus_stream_after service_stream_after
#define walrus_stream_gone service_stream_gone
#define walrus_group_create service_group_create
#define walrus_group_configure service_group_configure
#define walrus_group_delete service_group_delete
#define walrus_group_find service_group_find
#define walrus_group_list service_group_list
#define walrus_cursor_open service_cursor_open
#define walrus_cursor_close service_cursor_close
#define walrus_cursor_read service_cursor_read
#define walrus_cursor_take service_cursor_take
#define walrus_cursor_acknowledge service_cursor_acknowledge
#define walrus_cursor_give_back service_cursor_give_back
#define walrus_cursor_skip_damage service_cursor_skip_damage
#define walrus_cursor_get service_cursor_get
#define walrus_cursor_set service_cursor_set
#define walrus_cursor_list service_cursor_list
#define walrus_cursor_delete service_cursor_delete
#define walrus_cursors_forget_damaged service_cursors_forget_damaged

#endif
