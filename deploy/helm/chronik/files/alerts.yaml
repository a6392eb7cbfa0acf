# Alert rules for Prometheus; docs/operate/runbooks.md describes them. Each cluster is one scrape job whose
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
          runbook: "chronik runbook ChronikNodeDown"

      # The other rules need a target. While a node is left, it reports the missing ones as down.
      - alert: ChronikNodeMissing
        expr: >-
          group by (job) (max_over_time(up{job=~"chronik.*"}[1d])) unless on (job) up
          or on () absent(up{job=~"chronik.*"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus has no target for a cluster's nodes."
          remedy: "Check that the nodes or their pods exist, and that the scrape job finds them."
          runbook: "chronik runbook ChronikNodeMissing"

      - alert: ChronikNoMetadataLeader
        expr: raft_metadata_has_leader == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} knows no metadata leader."
          remedy: "Bring back a majority of the nodes; /readyz names those that are unreachable."
          runbook: "chronik runbook ChronikNoMetadataLeader"

      - alert: ChronikLeaderlessPartitions
        expr: max by (job) (chronik_leaderless_partitions) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions cannot serve."
          remedy: "Run chronik cluster health, and bring back the nodes that it names."
          runbook: "chronik runbook ChronikLeaderlessPartitions"

      - alert: ChronikUnderReplicatedPartitions
        expr: max by (job) (chronik_under_replicated_partitions) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} partitions have replicas that are not in sync."
          remedy: "Run chronik cluster health, and check the disk and network of the nodes that it names."
          runbook: "chronik runbook ChronikUnderReplicatedPartitions"

      - alert: ChronikDiskAlmostFull
        expr: >-
          chronik_disk_free_bytes / chronik_disk_total_bytes < 0.1
          or chronik_topics_disk_free_ratio < 0.1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk free."
          remedy: "Enlarge the disk, add a node and rebalance, shorten retention or delete a topic. After the last two, free the space with chronik undo purge --topic TOPIC, which cannot be undone."
          runbook: "chronik runbook ChronikDiskAlmostFull"

      - alert: ChronikDiskFillingUp
        expr: >-
          predict_linear(chronik_disk_free_bytes[1h], 6 * 3600) < 0
          and chronik_disk_free_bytes / chronik_disk_total_bytes < 0.4
          or predict_linear(chronik_topics_disk_free_ratio[1h], 6 * 3600) < 0
          and chronik_topics_disk_free_ratio < 0.4
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "The disk of node {{ $labels.instance }} will be full within six hours."
          remedy: "Find the growing topic in chronik_topic_size_bytes, and shorten its retention. Then free the space with chronik undo purge --topic TOPIC, which cannot be undone."
          runbook: "chronik runbook ChronikDiskFillingUp"

      - alert: ChronikSlowDisk
        expr: histogram_quantile(0.99, rate(chronik_wal_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A WAL commit on node {{ $labels.instance }} takes over 250 ms at the 99th percentile."
          remedy: "Check the device, and what else writes to it."
          runbook: "chronik runbook ChronikSlowDisk"

      - alert: ChronikDamagedSegments
        expr: chronik_damaged_segments > 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} has damaged segments that are not repaired."
          remedy: "Its log names the files; check the disk, and that another replica is up."
          runbook: "chronik runbook ChronikDamagedSegments"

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
          runbook: "chronik runbook ChronikConsumerGroupLag"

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
          runbook: "chronik runbook ChronikQueueJobsLost"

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
          runbook: "chronik runbook ChronikQueueJobsDiscarded"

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
          runbook: "chronik runbook ChronikQueueDeadLetters"

      - alert: ChronikQueueDeadLettersBlocked
        expr: chronik_node_conditions{kind="dead_letters"} > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} cannot write dead letters."
          remedy: "Run chronik cluster health; it names the group and the cause."
          runbook: "chronik runbook ChronikQueueDeadLettersBlocked"

      - alert: ChronikQueueDeadLettersIncomplete
        expr: >-
          max by (job, kind) (chronik_node_conditions{kind=~"dead_letter_incomplete|dead_letter_circle"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "A failed job got no whole dead letter in the last hour: {{ $labels.kind }}."
          remedy: "Run chronik cluster health; it names the job and the remedy."
          runbook: "chronik runbook ChronikQueueDeadLettersIncomplete"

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
          runbook: "chronik runbook ChronikQueueUnattended"

      - alert: ChronikQueueRetentionHeld
        expr: chronik_node_conditions{kind="retention_held"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} cannot keep unsettled jobs beyond their retention much longer."
          remedy: "Run chronik cluster health; add workers or disk space, or raise share.retention.extension.ms."
          runbook: "chronik runbook ChronikQueueRetentionHeld"

      - alert: ChronikHangingTransaction
        expr: max by (job, topic, partition) (chronik_partition_oldest_transaction_age_seconds) > 1200
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A transaction in {{ $labels.topic }}-{{ $labels.partition }} has been open for over 20 minutes."
          remedy: "It blocks read_committed consumers; find and abort it with chronik txn."
          runbook: "chronik runbook ChronikHangingTransaction"

      - alert: ChronikRecoveryPointOld
        expr: min by (job) (chronik_recovery_point_age_seconds) > 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The newest recovery point is over an hour old."
          remedy: "Run chronik cluster health; it says why the object store cannot be used."
          runbook: "chronik runbook ChronikRecoveryPointOld"

      - alert: ChronikBucketReplicationFallback
        expr: >-
          sum by (job) (rate(chronik_bucket_replication_bytes_total{path="fallback"}[5m]))
          > 0.1 * sum by (job) (rate(chronik_bucket_replication_bytes_total[5m]))
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Over a tenth of the bytes that should go through the bucket cross racks."
          remedy: "No record is at risk, but the traffic costs money. Run chronik cluster health for the cause."
          runbook: "chronik runbook ChronikBucketReplicationFallback"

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
          runbook: "chronik runbook ChronikUnhealthy"

      - alert: ChronikLinkFailed
        expr: max by (job, link) (chronik_link_topics{state="failed"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Link {{ $labels.link }} has {{ $value }} failed topics."
          remedy: "Run chronik link status; it says why, and what to do."
          runbook: "chronik runbook ChronikLinkFailed"

      - alert: ChronikLinkLagUnknown
        expr: sum by (job, link) (chronik_link_unknown_lag_partitions) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Link {{ $labels.link }} has had no contact with its source in {{ $value }} partitions."
          remedy: "A failover would lose what was written since. Resume the link, or repair the source."
          runbook: "chronik runbook ChronikLinkLagUnknown"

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
          runbook: "chronik runbook ChronikLinkFallingBehind"

      - alert: ChronikLinkIssues
        expr: max by (job, link) (chronik_link_issues) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Something does not follow the source of link {{ $labels.link }}."
          remedy: "Run chronik link status; it lists what a cut-over would not carry."
          runbook: "chronik runbook ChronikLinkIssues"

      - alert: ChronikCachedWritesLost
        expr: time() - max by (job, topic) (chronik_cached_write_loss_timestamp_seconds) < 3600
        labels:
          severity: warning
        annotations:
          summary: "Topic {{ $labels.topic }} may have lost acknowledged records, because of write.caching."
          remedy: "chronik topic describe names the offsets; produce those records again."
          runbook: "chronik runbook ChronikCachedWritesLost"

      - alert: ChronikUndoYielded
        expr: max by (job) (increase(chronik_undo_yielded_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Deleted data was dropped before its time, and cannot be brought back."
          remedy: "The nodes' logs name the acts and the cause; add disk space, or lower undo.retention.ms."
          runbook: "chronik runbook ChronikUndoYielded"

      - alert: ChronikCertificateExpiring
        expr: >-
          min by (job, instance) ({__name__=~"chronik_tls_certificate_expiry_timestamp_seconds|chronik_admin_tls_certificate_expiry_timestamp_seconds|chronik_link_tls_certificate_expiry_timestamp_seconds|raft_tls_certificate_expiry_timestamp_seconds"}) - time() < 14 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A certificate of node {{ $labels.instance }} expires within 14 days."
          remedy: "Replace its files; the node reads them again without a restart."
          runbook: "chronik runbook ChronikCertificateExpiring"

      - alert: ChronikDescriptorsRunningOut
        expr: process_open_fds{job=~"chronik.*"} / process_max_fds > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} uses over 80% of its file descriptors."
          remedy: "Raise LimitNOFILE, or lower max.connections."
          runbook: "chronik runbook ChronikDescriptorsRunningOut"

      - alert: ChronikMetricsOmitted
        expr: chronik_metrics_omitted_series > 0
        for: 15m
        labels:
          severity: info
        annotations:
          summary: "Node {{ $labels.instance }} leaves {{ $value }} series out of its metrics."
          remedy: "Raise metrics.max.series, or delete unused groups and topics."
          runbook: "chronik runbook ChronikMetricsOmitted"

      - alert: ChronikCannotHeal
        expr: max by (job) (chronik_balancer_unhealable_nodes) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Nodes whose loss could not be healed: {{ $value }}."
          remedy: "Run chronik cluster balancer; add a node or disk space, or delete data."
          runbook: "chronik runbook ChronikCannotHeal"

      - alert: ChronikDiskFailed
        expr: chronik_disk_failed > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} has failed or hangs."
          remedy: "Repair the disk and restart the node, or replace the disk."
          runbook: "chronik runbook ChronikDiskFailed"

      - alert: ChronikReplicaDoesNotFit
        expr: chronik_replicas_awaiting_space > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} has no space for {{ $value }} incoming replicas."
          remedy: "Free space or enlarge its disk, or run chronik cluster reassign --cancel."
          runbook: "chronik runbook ChronikReplicaDoesNotFit"

      - alert: ChronikReplicaFillingStalled
        expr: chronik_replicas_filling > 0 and increase(chronik_replica_filled_bytes_total[10m]) == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} copies nothing to {{ $value }} filling replicas."
          remedy: "Run chronik cluster health, which says what the copy waits for."
          runbook: "chronik runbook ChronikReplicaFillingStalled"

      - alert: ChronikCompactionBacklog
        expr: chronik_cleaner_backlog_seconds > 1800
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Compaction on node {{ $labels.instance }} is over 30 minutes late."
          remedy: "Raise log.background.bytes.per.second, or add nodes; if compaction fails, the log says why."
          runbook: "chronik runbook ChronikCompactionBacklog"

      - alert: ChronikCertificateRefused
        expr: max by (job, instance) (chronik_node_conditions{kind="certificate_refused"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} cannot use its changed certificate files."
          remedy: "Do not restart it. Run chronik cluster health, and correct the file that it names."
          runbook: "chronik runbook ChronikCertificateRefused"

      - alert: ChronikNearLimit
        expr: chronik_limit_used / chronik_limit_max > 0.75
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} reports over 75% of the limit {{ $labels.limit }} in use."
          remedy: "Run chronik cluster health; it names the limit and the remedy."
          runbook: "chronik runbook ChronikNearLimit"

      - alert: ChronikRequestsFail
        expr: sum by (job, instance, api, error) (rate(chronik_request_errors_total{class="failed"}[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} keeps failing {{ $labels.api }} requests with {{ $labels.error }}."
          remedy: "Run chronik cluster health."
          runbook: "chronik runbook ChronikRequestsFail"

      - alert: ChronikProducesRefused
        expr: sum by (job, topic, error) (rate(chronik_topic_refused_batches_total[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Batches for topic '{{ $labels.topic }}' keep being refused with {{ $labels.error }}."
          remedy: "Correct the producer, or the topic's configuration or ACLs; for a storage error, run chronik cluster health."
          runbook: "chronik runbook ChronikProducesRefused"

      - alert: ChronikHTTPRequestsFail
        expr: sum by (job, instance, route) (rate(chronik_http_requests_total{status="5xx"}[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The HTTP port of node {{ $labels.instance }} keeps failing {{ $labels.route }} requests."
          remedy: "Read the message of a failed response, and run chronik cluster health."
          runbook: "chronik runbook ChronikHTTPRequestsFail"

      - alert: ChronikHTTPMemoryFull
        expr: chronik_http_memory_bytes / chronik_http_memory_limit_bytes > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The HTTP port of node {{ $labels.instance }} uses over 90% of its memory."
          remedy: "Spread the clients over more nodes, or raise memory.bytes."
          runbook: "chronik runbook ChronikHTTPMemoryFull"

      - alert: ChronikGroupRebalancesOften
        # A restart can take a generation back by one, which increase() would read as a reset.
        expr: sum by (job, consumergroup) (delta(chronik_consumergroup_rebalances_total[10m])) > 10
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.consumergroup }} rebalances more than once a minute."
          remedy: "Its coordinator's log says which members leave; check their max.poll.interval.ms and group.instance.id."
          runbook: "chronik runbook ChronikGroupRebalancesOften"

      - alert: ChronikTableStalled
        expr: max by (job, instance) (chronik_node_conditions{kind="table_stalled"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} has a stalled Iceberg table."
          remedy: "Run chronik cluster health; it names the table and the cause."
          runbook: "chronik runbook ChronikTableStalled"

      - alert: ChronikTableBehind
        expr: max by (job, topic) (chronik_table_overdue_seconds) > 1800
        labels:
          severity: warning
        annotations:
          summary: "The table of {{ $labels.topic }} is over 30 minutes behind its target lag."
          remedy: "Run chronik table describe, and see whether its lag falls; retention waits for it."
          runbook: "chronik runbook ChronikTableBehind"

      - alert: ChronikTableGap
        # The series moves with the table's writer, and counts a gap for a week.
        expr: >-
          max by (job, topic) (chronik_table_recent_gaps)
          > min by (job, topic) (min_over_time(chronik_table_recent_gaps[1h]))
        labels:
          severity: warning
        annotations:
          summary: "The table of {{ $labels.topic }} recorded a gap in the last hour."
          remedy: "Run chronik table describe; chronik undo topic may bring deleted records back."
          runbook: "chronik runbook ChronikTableGap"
