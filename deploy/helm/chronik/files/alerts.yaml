# Alert rules for Prometheus; docs/operate/monitoring.md describes them. Each cluster is one scrape job whose
# name begins with "chronik". Test a change with: promtool test rules alerts.test.yaml
groups:
  - name: chronik
    rules:
      - alert: ChronikNodeDown
        expr: up{job=~"chronik.*"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} cannot be scraped."
          remedy: "Check its process, its log and /readyz."

      - alert: ChronikNoMetadataLeader
        expr: raft_metadata_has_leader == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} knows no metadata leader."
          remedy: "Bring back a majority of the nodes; /readyz names those that are unreachable."

      - alert: ChronikLeaderlessPartitions
        expr: max by (job) (chronik_leaderless_partitions) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions cannot serve."
          remedy: "Run chronik cluster health, and bring back the nodes that it names."

      - alert: ChronikUnderReplicatedPartitions
        expr: max by (job) (chronik_under_replicated_partitions) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} partitions have replicas that are not in sync."
          remedy: "Run chronik cluster health, and check the disk and network of the nodes that it names."

      - alert: ChronikDiskAlmostFull
        expr: chronik_disk_free_bytes / chronik_disk_total_bytes < 0.1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk free."
          remedy: "Enlarge the disk, add a node and rebalance, shorten retention or delete a topic. After the last two, free the space with chronik undo purge --topic TOPIC, which cannot be undone."

      - alert: ChronikDiskFillingUp
        expr: >-
          predict_linear(chronik_disk_free_bytes[1h], 6 * 3600) < 0
          and chronik_disk_free_bytes / chronik_disk_total_bytes < 0.4
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "The disk of node {{ $labels.instance }} will be full within six hours."
          remedy: "Find the growing topic in chronik_topic_size_bytes, and shorten its retention. Then free the space with chronik undo purge --topic TOPIC, which cannot be undone."

      - alert: ChronikSlowDisk
        expr: histogram_quantile(0.99, rate(chronik_wal_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A WAL commit on node {{ $labels.instance }} takes over 250 ms at the 99th percentile."
          remedy: "Check the device, and what else writes to it."

      - alert: ChronikDamagedSegments
        expr: chronik_damaged_segments > 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} has damaged segments that are not repaired."
          remedy: "Its log names the files; check the disk, and that another replica is up."

      - alert: ChronikConsumerGroupLag
        expr: >-
          max by (job, consumergroup, topic) (chronik_consumergroup_max_lag_seconds) > 300
          and on (job, consumergroup) kafka_consumergroup_members > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}."
          remedy: "Check that its consumers commit, or add consumers."

      # A queue's counters move with a partition's leader and restart at a reset, so these rules compare
      # each partition with its lowest value. No rule uses the oldest job's age: jobs may be meant to wait.
      - alert: ChronikQueueJobsLost
        expr: >-
          sum by (job, group, topic) (
            max by (job, group, topic, partition) (chronik_share_group_expired_records_total)
            - min by (job, group, topic, partition) (min_over_time(chronik_share_group_expired_records_total[1h]))
          ) > 0
        labels:
          severity: critical
        annotations:
          summary: "Group {{ $labels.group }} lost {{ $value }} unsettled jobs of {{ $labels.topic }} in the last hour."
          remedy: "Run chronik group describe; add workers, lengthen the retention, or give the group a dead-letter topic."

      - alert: ChronikQueueJobsDiscarded
        expr: >-
          sum by (job, group, topic) (
            max by (job, group, topic, partition) (chronik_share_group_discarded_records_total)
            - min by (job, group, topic, partition) (min_over_time(chronik_share_group_discarded_records_total[1h]))
          ) > 0
        labels:
          severity: info
        annotations:
          summary: "Group {{ $labels.group }} discarded {{ $value }} failed jobs of {{ $labels.topic }} in the last hour."
          remedy: "To keep such jobs, give the group a dead-letter topic."

      - alert: ChronikQueueDeadLetters
        expr: >-
          sum by (job, group, topic) (
            max by (job, group, topic, partition) (chronik_share_group_dead_letters_total)
            - min by (job, group, topic, partition) (min_over_time(chronik_share_group_dead_letters_total[1h]))
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} wrote {{ $value }} dead letters for {{ $labels.topic }} in the last hour."
          remedy: "Each letter names its reason; fix that, and run chronik group requeue."

      - alert: ChronikQueueDeadLettersBlocked
        expr: chronik_node_conditions{kind="dead_letters"} > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} cannot write dead letters."
          remedy: "Run chronik cluster health; it names the group and the cause."

      - alert: ChronikQueueDeadLettersIncomplete
        expr: >-
          max by (job, kind) (chronik_node_conditions{kind=~"dead_letter_incomplete|dead_letter_circle"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "A failed job got no whole dead letter in the last hour: {{ $labels.kind }}."
          remedy: "Run chronik cluster health; it names the job and the remedy."

      - alert: ChronikQueueUnattended
        expr: >-
          sum by (job, group, topic) (chronik_share_group_ready_records) > 0
          and sum by (job, group, topic) (chronik_share_group_in_flight_records) == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "No worker of group {{ $labels.group }} takes the {{ $value }} ready jobs of {{ $labels.topic }}."
          remedy: "Start its workers, or delete the group if it is no longer used."

      - alert: ChronikQueueRetentionHeld
        expr: chronik_node_conditions{kind="retention_held"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} cannot keep unsettled jobs beyond their retention much longer."
          remedy: "Run chronik cluster health; add workers or disk space, or raise share.retention.extension.ms."

      - alert: ChronikHangingTransaction
        expr: max by (job, topic, partition) (chronik_partition_oldest_transaction_age_seconds) > 1200
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A transaction in {{ $labels.topic }}-{{ $labels.partition }} has been open for over 20 minutes."
          remedy: "It blocks read_committed consumers; find and abort it with chronik txn."

      - alert: ChronikRecoveryPointOld
        expr: min by (job) (chronik_recovery_point_age_seconds) > 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The newest recovery point is over an hour old."
          remedy: "Run chronik cluster health; it says why the object store cannot be used."

      # Every error of the health that has no alert of its own.
      - alert: ChronikUnhealthy
        expr: >-
          max by (job, kind) (chronik_health_errors{kind!~"leaderless|awaits_replicas|under_replicated|damaged|link_failed"}) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The health has an error of kind {{ $labels.kind }}."
          remedy: "Run chronik cluster health; it names the cause and the remedy."

      - alert: ChronikLinkFailed
        expr: max by (job, link) (chronik_link_topics{state="failed"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Link {{ $labels.link }} has {{ $value }} failed topics."
          remedy: "Run chronik link status; it says why, and what to do."

      - alert: ChronikLinkLagUnknown
        expr: sum by (job, link) (chronik_link_unknown_lag_partitions) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Link {{ $labels.link }} has had no contact with its source in {{ $value }} partitions."
          remedy: "A failover would lose what was written since. Resume the link, or repair the source."

      - alert: ChronikLinkFallingBehind
        expr: >-
          sum by (job, link) (chronik_link_lag) > 1000
          and sum by (job, link) (chronik_link_lag) > sum by (job, link) (chronik_link_lag offset 15m)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Link {{ $labels.link }} copies more slowly than its source is written."
          remedy: "Raise its throttle, or check the network and the disks."

      - alert: ChronikLinkIssues
        expr: max by (job, link) (chronik_link_issues) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Something does not follow the source of link {{ $labels.link }}."
          remedy: "Run chronik link status; it lists what a cut-over would not carry."

      - alert: ChronikCachedWritesLost
        expr: time() - max by (job, topic) (chronik_cached_write_loss_timestamp_seconds) < 3600
        labels:
          severity: warning
        annotations:
          summary: "Topic {{ $labels.topic }} may have lost acknowledged records, because of write.caching."
          remedy: "chronik topic describe names the offsets; produce those records again."

      - alert: ChronikUndoYielded
        expr: max by (job) (increase(chronik_undo_yielded_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Deleted data was dropped before its time, and cannot be brought back."
          remedy: "The nodes' logs name the acts and the cause; add disk space, or lower undo.retention.ms."

      - alert: ChronikCertificateExpiring
        expr: >-
          min by (job, instance) ({__name__=~"chronik_tls_certificate_expiry_timestamp_seconds|chronik_admin_tls_certificate_expiry_timestamp_seconds|raft_tls_certificate_expiry_timestamp_seconds"}) - time() < 14 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A certificate of node {{ $labels.instance }} expires within 14 days."
          remedy: "Replace its files; the node reads them again without a restart."

      - alert: ChronikDescriptorsRunningOut
        expr: process_open_fds{job=~"chronik.*"} / process_max_fds > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} uses over 80% of its file descriptors."
          remedy: "Raise LimitNOFILE, or lower max.connections."

      - alert: ChronikMetricsOmitted
        expr: chronik_metrics_omitted_series > 0
        for: 15m
        labels:
          severity: info
        annotations:
          summary: "Node {{ $labels.instance }} leaves {{ $value }} series out of its metrics."
          remedy: "Raise metrics.max.series, or delete unused groups and topics."
