# Alerts for walrus. Add this file to rule_files in prometheus.yml. The scrape job must be called walrus.
groups:
  - name: walrus
    rules:
      - alert: WalrusDown
        expr: up{job="walrus"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The walrus daemon on {{ $labels.instance }} does not answer."

      # Space that is kept for undo is freed before an append fails, so it counts as free.
      - alert: WalrusDiskAlmostFull
        expr: (walrus_disk_free_bytes + walrus_undo_bytes) / walrus_disk_size_bytes < 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Less than 5% of the disk on {{ $labels.instance }} is free. 'walrus stat --space' shows what takes it."

      - alert: WalrusDiskFilling
        expr: >-
          predict_linear(walrus_disk_free_bytes[1h], 4 * 3600) + walrus_undo_bytes < 0
          and walrus_disk_free_bytes / walrus_disk_size_bytes < 0.4
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk on {{ $labels.instance }} will be full within four hours."

      - alert: WalrusLagGrowing
        expr: >-
          walrus_group_lag_entries > 1000 and deriv(walrus_group_lag_entries[10m]) > 0
          unless ignoring (condition) walrus_group_condition{condition="limited"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is falling behind on topic {{ $labels.topic }}. Run 'walrus group describe'."

      # A delayed job counts as unconsumed, so raise the limit for groups that delay jobs for longer.
      - alert: WalrusLagOld
        expr: walrus_group_lag_seconds > 3600 unless ignoring (condition) walrus_group_condition{condition="limited"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An entry of {{ $labels.topic }} has waited more than an hour for group {{ $labels.group }}."

      # A queue that waits for its limit is healthy, as long as its backlog shrinks.
      - alert: WalrusLimitTooLow
        expr: >-
          deriv(walrus_group_lag_entries[10m]) > 0
          and ignoring (condition) walrus_group_condition{condition="limited"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Jobs of {{ $labels.topic }} arrive faster than the limits of group {{ $labels.group }} allow."

      - alert: WalrusPartitionsUnread
        expr: walrus_missing_cursors > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A group on {{ $labels.instance }} holds back partitions that it does not read. Run 'walrus group describe'."

      - alert: WalrusManyJobsDelayed
        expr: walrus_group_delayed_entries - walrus_group_due_later_entries > 1000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} keeps delaying jobs of {{ $labels.topic }}. Check why they fail."

      - alert: WalrusGroupAtLimit
        expr: walrus_group_at_limit == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "So many jobs of {{ $labels.topic }} wait that group {{ $labels.group }} starts no later ones."

      - alert: WalrusGroupPaused
        expr: walrus_group_paused == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is still paused, so no job of {{ $labels.topic }} starts."

      - alert: WalrusEntriesMissed
        expr: increase(walrus_group_missed_entries_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Retention removed entries of {{ $labels.topic }} before group {{ $labels.group }} read them."

      - alert: WalrusSyncFailed
        expr: walrus_sync_failures_total > 0
        labels: {severity: critical}
        annotations:
          summary: "A sync failed on {{ $labels.instance }}. Check the disk, then restart the daemon."

      - alert: WalrusAppendsRefused
        expr: sum by (instance) (walrus_topic_refuses_appends) > 0
        labels: {severity: critical}
        annotations:
          summary: "The log on {{ $labels.instance }} refuses appends. Read the reason in /healthz before you restart it."

      - alert: WalrusTopicRefusesAppends
        expr: walrus_topic_attention{reason="refuses appends"} unless ignoring (reason) walrus_topic_refuses_appends > 0
        labels: {severity: critical}
        annotations:
          summary: "Topic {{ $labels.topic }} refuses appends on {{ $labels.instance }}. The daemon's messages say why."

      - alert: WalrusManyIds
        expr: walrus_topic_attention{reason="many ids"}
        labels: {severity: warning}
        annotations:
          summary: "Topic {{ $labels.topic }} is near its limit of ids, at which appends fail. Shorten its setting unique."

      - alert: WalrusDeadLettersWaiting
        expr: walrus_topic_attention{reason="dead letters"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Dead letters wait in {{ $labels.topic }}. List them with 'walrus job ls TOPIC', then redrive or cancel them."

      - alert: WalrusNoWorkerYet
        expr: walrus_topic_attention{reason="no worker yet"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Jobs in {{ $labels.topic }} wait for a first worker. 'walrus job ls TOPIC' lists them."

      - alert: WalrusSourceSilent
        expr: walrus_topic_attention{reason="silent"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The source of {{ $labels.topic }} has stopped copying. Check that machine and its walrus copy."

      - alert: WalrusDamage
        expr: walrus_topic_damages > 0 or walrus_damaged_cursors > 0 or walrus_lost_cursors > 0
        labels: {severity: critical}
        annotations:
          summary: "The log on {{ $labels.instance }} is damaged. Stop the daemon, and run 'walrus check'."

      - alert: WalrusNoLeader
        expr: walrus_cluster_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} knows no leader, so its writes fail. Check the other nodes."

      - alert: WalrusReplicationLag
        expr: walrus_cluster_replication_lag_entries > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Replication is more than 1000 entries behind on {{ $labels.instance }}."

      - alert: WalrusNodeUnhealthy
        expr: walrus_cluster_health{state!="ok"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} is still {{ $labels.state }}. Check its messages and its peers."

      - alert: WalrusReplicasDiffer
        expr: walrus_cluster_replicas_differ == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} and a peer have different data. Run 'walrus cluster verify'."

      - alert: WalrusNodeRepaired
        expr: increase(walrus_cluster_damages_total[1h]) > 0 or increase(walrus_shard_damages_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} found damage in its files. It heals by itself; check its disk."

      - alert: WalrusNodeCannotVote
        expr: walrus_cluster_votes == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has not caught up, so the cluster survives one failure less."

      - alert: WalrusNodeFull
        expr: walrus_cluster_room_bytes == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} refuses appends. Free some disk space, or trim topics."

      - alert: WalrusClockWrong
        expr: abs(walrus_cluster_clock_offset_seconds) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the majority's, so that node does not lead."

      # These four combine the nodes of a cluster. With several clusters, give the targets of each a label of their own.
      - alert: WalrusShardUnavailable
        expr: >-
          max without (instance) (walrus_shard_has_leader) == 0
          or max without (instance) (walrus_shard_copies) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Shard {{ $labels.shard }} has no leader, so its topics fail. Run 'walrus cluster status'."

      - alert: WalrusShardMissingCopies
        expr: max without (instance) (walrus_shard_missing_copies) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Shard {{ $labels.shard }} lacks copies. Run 'walrus cluster status'. If a node is down, start it or remove it."

      # The partition has fewer cursors than there are groups with a cursor in any partition of its topic.
      - alert: WalrusShardPartitionUnread
        expr: >-
          max without (instance) (walrus_shard_partition_cursors) < ignoring (topic) group_left
          count without (group) (count without (instance, topic) (
            label_replace(walrus_group_cursor, "parent", "$1", "topic", "(.+)/[0-9]+")))
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A group of {{ $labels.parent }} holds back {{ $labels.topic }}, which it does not read."

      - alert: WalrusDeadLettersStuck
        expr: min without (instance) (walrus_shard_transit_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "Dead letters or results are waiting on shard {{ $labels.shard }}. The messages of its leader say why."
