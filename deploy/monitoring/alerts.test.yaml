# Each alert is quiet at first, and then fires for the one series that deserves it.
rule_files:
  - alerts.yaml
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: 'up{job="chronik", instance="a"}'
        values: 0x60
      - series: 'up{job="chronik", instance="b"}'
        values: 1x60
      - series: 'up{job="other", instance="c"}'
        values: 0x60
    alert_rule_test:
      - {alertname: ChronikNodeDown, eval_time: 1m}
      - alertname: ChronikNodeDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a}
            exp_annotations:
              summary: "Node a cannot be scraped."
              remedy: "Check its process, its log and /readyz."
              runbook: "chronik runbook ChronikNodeDown"

  - interval: 1m
    input_series:
      - series: 'up{job="chronik-gone", instance="a"}'
        values: 1x10 stale
      - series: 'up{job="chronik-smaller", instance="b"}'
        values: 1x10 stale
      - series: 'up{job="chronik-smaller", instance="c"}'
        values: 1x60
    alert_rule_test:
      - {alertname: ChronikNodeMissing, eval_time: 15m}
      - alertname: ChronikNodeMissing
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik-gone}
            exp_annotations:
              summary: "Prometheus has no target for a cluster's nodes."
              remedy: "Check that the nodes or their pods exist, and that the scrape job finds them."
              runbook: "chronik runbook ChronikNodeMissing"

  - interval: 1m
    input_series:
      - series: 'up{job="other", instance="a"}'
        values: 1x60
    alert_rule_test:
      - alertname: ChronikNodeMissing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "Prometheus has no target for a cluster's nodes."
              remedy: "Check that the nodes or their pods exist, and that the scrape job finds them."
              runbook: "chronik runbook ChronikNodeMissing"

  - interval: 1m
    input_series:
      - series: 'raft_metadata_has_leader{job="chronik", instance="a"}'
        values: 0x60
      - series: 'raft_metadata_has_leader{job="chronik", instance="b"}'
        values: 0 1x60
    alert_rule_test:
      - {alertname: ChronikNoMetadataLeader, eval_time: 0m}
      - alertname: ChronikNoMetadataLeader
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a}
            exp_annotations:
              summary: "Node a knows no metadata leader."
              remedy: "Bring back a majority of the nodes; /readyz names those that are unreachable."
              runbook: "chronik runbook ChronikNoMetadataLeader"

  - interval: 1m
    input_series:
      - series: 'chronik_leaderless_partitions{job="chronik", instance="a"}'
        values: 3x60
      - series: 'chronik_leaderless_partitions{job="chronik", instance="b"}'
        values: 2x60
    alert_rule_test:
      - {alertname: ChronikLeaderlessPartitions, eval_time: 0m}
      - alertname: ChronikLeaderlessPartitions
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik}
            exp_annotations:
              summary: "3 partitions cannot serve."
              remedy: "Run chronik cluster health, and bring back the nodes that it names."
              runbook: "chronik runbook ChronikLeaderlessPartitions"

  - interval: 1m
    input_series:
      - series: 'chronik_under_replicated_partitions{job="chronik", instance="a"}'
        values: 7x60
      - series: 'chronik_under_replicated_partitions{job="chronik", instance="b"}'
        values: 0x60
    alert_rule_test:
      - {alertname: ChronikUnderReplicatedPartitions, eval_time: 9m}
      - alertname: ChronikUnderReplicatedPartitions
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: "7 partitions have replicas that are not in sync."
              remedy: "Run chronik cluster health, and check the disk and network of the nodes that it names."
              runbook: "chronik runbook ChronikUnderReplicatedPartitions"

  - interval: 1m
    input_series:
      - series: 'chronik_disk_free_bytes{job="chronik", instance="a"}'
        values: 50x60
      - series: 'chronik_disk_free_bytes{job="chronik", instance="b"}'
        values: 150x60
      - series: 'chronik_disk_total_bytes{job="chronik", instance="a"}'
        values: 1000x60
      - series: 'chronik_disk_total_bytes{job="chronik", instance="b"}'
        values: 1000x60
      - series: 'chronik_topics_disk_free_ratio{job="chronik", instance="a"}'
        values: 0.05x60
      - series: 'chronik_topics_disk_free_ratio{job="chronik", instance="c"}'
        values: 0.03x60
    alert_rule_test:
      - {alertname: ChronikDiskAlmostFull, eval_time: 4m}
      - alertname: ChronikDiskAlmostFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: c}
            exp_annotations:
              summary: "Node c has 3% of its disk free."
              remedy: "Enlarge the disk, add a node and rebalance, shorten retention or delete a topic. After the last two, free the space with chronik undo purge --topic TOPIC, which cannot be undone."
              runbook: "chronik runbook ChronikDiskAlmostFull"
          - exp_labels: {severity: critical, job: chronik, instance: a}
            exp_annotations:
              summary: "Node a has 5% of its disk free."
              remedy: "Enlarge the disk, add a node and rebalance, shorten retention or delete a topic. After the last two, free the space with chronik undo purge --topic TOPIC, which cannot be undone."
              runbook: "chronik runbook ChronikDiskAlmostFull"

  - interval: 1m
    input_series:
      - series: 'chronik_disk_free_bytes{job="chronik", instance="a"}'
        values: 390-2x60
      - series: 'chronik_disk_free_bytes{job="chronik", instance="b"}'
        values: 390x60
      - series: 'chronik_disk_total_bytes{job="chronik", instance="a"}'
        values: 1000x60
      - series: 'chronik_disk_total_bytes{job="chronik", instance="b"}'
        values: 1000x60
      - series: 'chronik_topics_disk_free_ratio{job="chronik", instance="c"}'
        values: 0.39-0.002x60
    alert_rule_test:
      - {alertname: ChronikDiskFillingUp, eval_time: 20m}
      - alertname: ChronikDiskFillingUp
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: c}
            exp_annotations:
              summary: "The disk of node c will be full within six hours."
              remedy: "Find the growing topic in chronik_topic_size_bytes, and shorten its retention. Then free the space with chronik undo purge --topic TOPIC, which cannot be undone."
              runbook: "chronik runbook ChronikDiskFillingUp"
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: "The disk of node a will be full within six hours."
              remedy: "Find the growing topic in chronik_topic_size_bytes, and shorten its retention. Then free the space with chronik undo purge --topic TOPIC, which cannot be undone."
              runbook: "chronik runbook ChronikDiskFillingUp"

  - interval: 1m
    input_series:
      - series: 'chronik_wal_commit_seconds_bucket{job="chronik", instance="a", le="0.1"}'
        values: 0+50x60
      - series: 'chronik_wal_commit_seconds_bucket{job="chronik", instance="a", le="1"}'
        values: 0+100x60
      - series: 'chronik_wal_commit_seconds_bucket{job="chronik", instance="a", le="+Inf"}'
        values: 0+100x60
      - series: 'chronik_wal_commit_seconds_bucket{job="chronik", instance="b", le="0.1"}'
        values: 0+100x60
      - series: 'chronik_wal_commit_seconds_bucket{job="chronik", instance="b", le="1"}'
        values: 0+100x60
      - series: 'chronik_wal_commit_seconds_bucket{job="chronik", instance="b", le="+Inf"}'
        values: 0+100x60
    alert_rule_test:
      - {alertname: ChronikSlowDisk, eval_time: 9m}
      - alertname: ChronikSlowDisk
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: "A WAL commit on node a takes over 250 ms at the 99th percentile."
              remedy: "Check the device, and what else writes to it."
              runbook: "chronik runbook ChronikSlowDisk"

  - interval: 1m
    input_series:
      - series: 'chronik_damaged_segments{job="chronik", instance="a"}'
        values: 1x60
      - series: 'chronik_damaged_segments{job="chronik", instance="b"}'
        values: 1x5 0x55
    alert_rule_test:
      - {alertname: ChronikDamagedSegments, eval_time: 14m}
      - alertname: ChronikDamagedSegments
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a}
            exp_annotations:
              summary: "Node a has damaged segments that are not repaired."
              remedy: "Its log names the files; check the disk, and that another replica is up."
              runbook: "chronik runbook ChronikDamagedSegments"

  - interval: 1m
    input_series:
      - series: 'chronik_consumergroup_max_lag_seconds{job="chronik", instance="a", consumergroup="slow", topic="t"}'
        values: 600x60
      - series: 'chronik_consumergroup_max_lag_seconds{job="chronik", instance="a", consumergroup="fast", topic="t"}'
        values: 2x60
      - series: 'chronik_consumergroup_max_lag_seconds{job="chronik", instance="a", consumergroup="stopped", topic="t"}'
        values: 9000x60
      - series: 'kafka_consumergroup_members{job="chronik", instance="a", consumergroup="slow"}'
        values: 2x60
      - series: 'kafka_consumergroup_members{job="chronik", instance="a", consumergroup="fast"}'
        values: 2x60
      - series: 'kafka_consumergroup_members{job="chronik", instance="a", consumergroup="stopped"}'
        values: 0x60
    alert_rule_test:
      - {alertname: ChronikConsumerGroupLag, eval_time: 9m}
      - alertname: ChronikConsumerGroupLag
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, consumergroup: slow, topic: t}
            exp_annotations:
              summary: "Group slow is 10m 0s behind in t."
              remedy: "Check that its consumers commit, or add consumers."
              runbook: "chronik runbook ChronikConsumerGroupLag"

  - interval: 1m
    input_series:
      - series: 'chronik_partition_oldest_transaction_age_seconds{job="chronik", instance="a", topic="t", partition="0"}'
        values: 900+60x60
      - series: 'chronik_partition_oldest_transaction_age_seconds{job="chronik", instance="b", topic="t", partition="0"}'
        values: 900+60x60
    alert_rule_test:
      - {alertname: ChronikHangingTransaction, eval_time: 9m}
      - alertname: ChronikHangingTransaction
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, topic: t, partition: "0"}
            exp_annotations:
              summary: "A transaction in t-0 has been open for over 20 minutes."
              remedy: "It blocks read_committed consumers; find and abort it with chronik txn."
              runbook: "chronik runbook ChronikHangingTransaction"

  - interval: 1m
    input_series:
      - series: 'chronik_recovery_point_age_seconds{job="chronik", instance="a"}'
        values: 3000+60x60
      - series: 'chronik_recovery_point_age_seconds{job="chronik", instance="b"}'
        values: 3000+60x60
    alert_rule_test:
      - {alertname: ChronikRecoveryPointOld, eval_time: 14m}
      - alertname: ChronikRecoveryPointOld
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: "The newest recovery point is over an hour old."
              remedy: "Run chronik cluster health; it says why the object store cannot be used."
              runbook: "chronik runbook ChronikRecoveryPointOld"

  - interval: 1m
    input_series:
      - series: 'chronik_bucket_replication_bytes_total{job="chronik", instance="a", path="bucket"}'
        values: 0+1000x60
      - series: 'chronik_bucket_replication_bytes_total{job="chronik", instance="a", path="fallback"}'
        values: 0+50x29 1500+1000x30
    alert_rule_test:
      - {alertname: ChronikBucketReplicationFallback, eval_time: 30m}
      - alertname: ChronikBucketReplicationFallback
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: "Over a tenth of the bytes that should go through the bucket cross racks."
              remedy: "No record is at risk, but the traffic costs money. Run chronik cluster health for the cause."
              runbook: "chronik runbook ChronikBucketReplicationFallback"

  - interval: 1m
    input_series:
      - series: 'chronik_undo_yielded_total{job="chronik", instance="a"}'
        values: 0x10 1x80
    alert_rule_test:
      - {alertname: ChronikUndoYielded, eval_time: 10m}
      - alertname: ChronikUndoYielded
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: "Deleted data was dropped before its time, and cannot be brought back."
              remedy: "The nodes' logs name the acts and the cause; add disk space, or lower undo.retention.ms."
              runbook: "chronik runbook ChronikUndoYielded"
      - {alertname: ChronikUndoYielded, eval_time: 75m}

  - interval: 1m
    input_series:
      - series: 'chronik_cached_write_loss_timestamp_seconds{job="chronik", instance="a", topic="clicks", partition="0"}'
        values: _x10 600x80
    alert_rule_test:
      - {alertname: ChronikCachedWritesLost, eval_time: 9m}
      - alertname: ChronikCachedWritesLost
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, topic: clicks}
            exp_annotations:
              summary: "Topic clicks may have lost acknowledged records, because of write.caching."
              remedy: "chronik topic describe names the offsets; produce those records again."
              runbook: "chronik runbook ChronikCachedWritesLost"
      - {alertname: ChronikCachedWritesLost, eval_time: 75m}

  - interval: 1m
    input_series:
      - series: 'raft_tls_certificate_expiry_timestamp_seconds{job="chronik", instance="a"}'
        values: 86400x60
      - series: 'chronik_admin_tls_certificate_expiry_timestamp_seconds{job="chronik", instance="a"}'
        values: 9000000x60
      - series: 'chronik_admin_tls_certificate_expiry_timestamp_seconds{job="chronik", instance="b"}'
        values: 9000000x60
    alert_rule_test:
      - {alertname: ChronikCertificateExpiring, eval_time: 4m}
      - alertname: ChronikCertificateExpiring
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: "A certificate of node a expires within 14 days."
              remedy: "Replace its files; the node reads them again without a restart."
              runbook: "chronik runbook ChronikCertificateExpiring"

  - interval: 1m
    input_series:
      - series: 'process_open_fds{job="chronik", instance="a"}'
        values: 900x60
      - series: 'process_open_fds{job="chronik", instance="b"}'
        values: 100x60
      - series: 'process_max_fds{job="chronik", instance="a"}'
        values: 1000x60
      - series: 'process_max_fds{job="chronik", instance="b"}'
        values: 1000x60
    alert_rule_test:
      - {alertname: ChronikDescriptorsRunningOut, eval_time: 9m}
      - alertname: ChronikDescriptorsRunningOut
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: "Node a uses over 80% of its file descriptors."
              remedy: "Raise LimitNOFILE, or lower max.connections."
              runbook: "chronik runbook ChronikDescriptorsRunningOut"

  - interval: 1m
    input_series:
      - series: 'chronik_metrics_omitted_series{job="chronik", instance="a"}'
        values: 40x60
      - series: 'chronik_metrics_omitted_series{job="chronik", instance="b"}'
        values: 0x60
    alert_rule_test:
      - {alertname: ChronikMetricsOmitted, eval_time: 14m}
      - alertname: ChronikMetricsOmitted
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: info, job: chronik, instance: a}
            exp_annotations:
              summary: "Node a leaves 40 series out of its metrics."
              remedy: "Raise metrics.max.series, or delete unused groups and topics."
              runbook: "chronik runbook ChronikMetricsOmitted"

  - interval: 1m
    input_series:
      - series: 'chronik_health_errors{job="chronik", instance="a", kind="object_store"}'
        values: 1x60
      - series: 'chronik_health_errors{job="chronik", instance="a", kind="disk_full"}'
        values: 0x60
      - series: 'chronik_health_errors{job="chronik", instance="a", kind="leaderless"}'
        values: 3x60
    alert_rule_test:
      - {alertname: ChronikUnhealthy, eval_time: 4m}
      - alertname: ChronikUnhealthy
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, kind: object_store}
            exp_annotations:
              summary: "The health has an error of kind object_store."
              remedy: "Run chronik cluster health; it names the cause and the remedy."
              runbook: "chronik runbook ChronikUnhealthy"

  - interval: 1m
    input_series:
      - series: 'chronik_link_topics{job="chronik", instance="a", link="standby", state="failed"}'
        values: 2x60
      - series: 'chronik_link_topics{job="chronik", instance="a", link="move", state="mirroring"}'
        values: 9x60
    alert_rule_test:
      - {alertname: ChronikLinkFailed, eval_time: 0m}
      - alertname: ChronikLinkFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, link: standby}
            exp_annotations:
              summary: "Link standby has 2 failed topics."
              remedy: "Run chronik link status; it says why, and what to do."
              runbook: "chronik runbook ChronikLinkFailed"

  - interval: 1m
    input_series:
      - series: 'chronik_link_unknown_lag_partitions{job="chronik", instance="a", link="standby"}'
        values: 2x60
      - series: 'chronik_link_unknown_lag_partitions{job="chronik", instance="b", link="standby"}'
        values: 1x60
      - series: 'chronik_link_unknown_lag_partitions{job="chronik", instance="a", link="move"}'
        values: 0x60
    alert_rule_test:
      - {alertname: ChronikLinkLagUnknown, eval_time: 9m}
      - alertname: ChronikLinkLagUnknown
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, link: standby}
            exp_annotations:
              summary: "Link standby has had no contact with its source in 3 partitions."
              remedy: "A failover would lose what was written since. Resume the link, or repair the source."
              runbook: "chronik runbook ChronikLinkLagUnknown"

  - interval: 1m
    input_series:
      - series: 'chronik_link_lag{job="chronik", instance="a", link="standby"}'
        values: 2000+500x60
      - series: 'chronik_link_lag{job="chronik", instance="a", link="move"}'
        values: 900000-500x60
    alert_rule_test:
      - {alertname: ChronikLinkFallingBehind, eval_time: 29m}
      - alertname: ChronikLinkFallingBehind
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, link: standby}
            exp_annotations:
              summary: "Link standby copies more slowly than its source is written."
              remedy: "Raise its throttle, or check the network and the disks."
              runbook: "chronik runbook ChronikLinkFallingBehind"

  - interval: 1m
    input_series:
      - series: 'chronik_link_issues{job="chronik", instance="a", link="standby"}'
        values: 1x60
      - series: 'chronik_link_issues{job="chronik", instance="a", link="move"}'
        values: 0x60
    alert_rule_test:
      - {alertname: ChronikLinkIssues, eval_time: 14m}
      - alertname: ChronikLinkIssues
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, link: standby}
            exp_annotations:
              summary: "Something does not follow the source of link standby."
              remedy: "Run chronik link status; it lists what a cut-over would not carry."
              runbook: "chronik runbook ChronikLinkIssues"

  # Neither a new leader nor a reset is a loss.
  - interval: 1m
    input_series:
      - series: 'chronik_share_group_expired_records_total{job="chronik", instance="a", group="mail", topic="jobs", partition="0"}'
        values: 0x10 3x80
      - series: 'chronik_share_group_expired_records_total{job="chronik", instance="a", group="mail", topic="jobs", partition="1"}'
        values: 5x10 7x80
      - series: 'chronik_share_group_expired_records_total{job="chronik", instance="a", group="moved", topic="jobs", partition="0"}'
        values: 9x10 stale
      - series: 'chronik_share_group_expired_records_total{job="chronik", instance="b", group="moved", topic="jobs", partition="0"}'
        values: _x11 9x80
      - series: 'chronik_share_group_expired_records_total{job="chronik", instance="a", group="reset", topic="jobs", partition="0"}'
        values: 9x10 0x80
    alert_rule_test:
      - {alertname: ChronikQueueJobsLost, eval_time: 10m}
      - alertname: ChronikQueueJobsLost
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, group: mail, topic: jobs}
            exp_annotations:
              summary: "Group mail lost 5 unsettled jobs of jobs in the last hour."
              remedy: "Run chronik group describe; add workers, lengthen the retention, or give the group a dead-letter topic."
              runbook: "chronik runbook ChronikQueueJobsLost"
      - {alertname: ChronikQueueJobsLost, eval_time: 75m}

  - interval: 1m
    input_series:
      - series: 'chronik_share_group_discarded_records_total{job="chronik", instance="a", group="mail", topic="jobs", partition="0"}'
        values: 0x10 2x80
      - series: 'chronik_share_group_dead_letters_total{job="chronik", instance="a", group="mail", topic="jobs", partition="0"}'
        values: 4x20 stale
      - series: 'chronik_share_group_dead_letters_total{job="chronik", instance="b", group="mail", topic="jobs", partition="0"}'
        values: _x21 5x80
    alert_rule_test:
      - {alertname: ChronikQueueJobsDiscarded, eval_time: 10m}
      - alertname: ChronikQueueJobsDiscarded
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: info, job: chronik, group: mail, topic: jobs}
            exp_annotations:
              summary: "Group mail discarded 2 failed jobs of jobs in the last hour."
              remedy: "To keep such jobs, give the group a dead-letter topic."
              runbook: "chronik runbook ChronikQueueJobsDiscarded"
      - {alertname: ChronikQueueDeadLetters, eval_time: 20m}
      - alertname: ChronikQueueDeadLetters
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, group: mail, topic: jobs}
            exp_annotations:
              summary: "Group mail wrote 1 dead letters for jobs in the last hour."
              remedy: "Each letter names its reason; fix that, and run chronik group requeue."
              runbook: "chronik runbook ChronikQueueDeadLetters"
      - {alertname: ChronikQueueDeadLetters, eval_time: 85m}

  - interval: 1m
    input_series:
      - series: 'chronik_node_conditions{job="chronik", instance="a", kind="dead_letters", severity="warning"}'
        values: 1x30
      - series: 'chronik_node_conditions{job="chronik", instance="b", kind="retention_held", severity="warning"}'
        values: _x10 1x20
      - series: 'chronik_node_conditions{job="chronik", instance="a", kind="dead_letter_incomplete", severity="warning"}'
        values: _x20 1x10
    alert_rule_test:
      - {alertname: ChronikQueueDeadLettersBlocked, eval_time: 4m}
      - alertname: ChronikQueueDeadLettersBlocked
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a, kind: dead_letters}
            exp_annotations:
              summary: "Node a cannot write dead letters."
              remedy: "Run chronik cluster health; it names the group and the cause."
              runbook: "chronik runbook ChronikQueueDeadLettersBlocked"
      - {alertname: ChronikQueueRetentionHeld, eval_time: 14m}
      - alertname: ChronikQueueRetentionHeld
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: b, kind: retention_held}
            exp_annotations:
              summary: "Node b cannot keep unsettled jobs beyond their retention much longer."
              remedy: "Run chronik cluster health; add workers or disk space, or raise share.retention.extension.ms."
              runbook: "chronik runbook ChronikQueueRetentionHeld"
      - {alertname: ChronikQueueDeadLettersIncomplete, eval_time: 19m}
      - alertname: ChronikQueueDeadLettersIncomplete
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, kind: dead_letter_incomplete}
            exp_annotations:
              summary: "A failed job got no whole dead letter in the last hour: dead_letter_incomplete."
              remedy: "Run chronik cluster health; it names the job and the remedy."
              runbook: "chronik runbook ChronikQueueDeadLettersIncomplete"

  # Jobs that only wait raise nothing, and neither do workers that are seldom seen with a lock.
  - interval: 1m
    input_series:
      - series: 'chronik_share_group_ready_records{job="chronik", instance="a", group="mail", topic="jobs", partition="0"}'
        values: 50x30
      - series: 'chronik_share_group_in_flight_records{job="chronik", instance="a", group="mail", topic="jobs", partition="0"}'
        values: 0x30
      - series: 'chronik_share_group_ready_records{job="chronik", instance="a", group="busy", topic="jobs", partition="0"}'
        values: 50x30
      - series: 'chronik_share_group_in_flight_records{job="chronik", instance="a", group="busy", topic="jobs", partition="0"}'
        values: 0x9 1 0x9 1 0x9
      - series: 'chronik_share_group_backlog_records{job="chronik", instance="a", group="later", topic="jobs", partition="0"}'
        values: 50x30
      - series: 'chronik_share_group_ready_records{job="chronik", instance="a", group="later", topic="jobs", partition="0"}'
        values: 0x30
      - series: 'chronik_share_group_in_flight_records{job="chronik", instance="a", group="later", topic="jobs", partition="0"}'
        values: 0x30
    alert_rule_test:
      - {alertname: ChronikQueueUnattended, eval_time: 14m}
      - alertname: ChronikQueueUnattended
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, group: mail, topic: jobs}
            exp_annotations:
              summary: "No worker of group mail takes the 50 ready jobs of jobs."
              remedy: "Start its workers, or delete the group if it is no longer used."
              runbook: "chronik runbook ChronikQueueUnattended"

  - interval: 1m
    input_series:
      - series: 'chronik_balancer_unhealable_nodes{job="chronik", instance="a"}'
        values: 2x60
      - series: 'chronik_balancer_unhealable_nodes{job="chronik2", instance="b"}'
        values: 0x60
    alert_rule_test:
      - {alertname: ChronikCannotHeal, eval_time: 29m}
      - alertname: ChronikCannotHeal
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik}
            exp_annotations:
              summary: "Nodes whose loss could not be healed: 2."
              remedy: "Run chronik cluster balancer; add a node or disk space, or delete data."
              runbook: "chronik runbook ChronikCannotHeal"

  - interval: 1m
    input_series:
      - series: 'chronik_disk_failed{job="chronik", instance="a"}'
        values: 0 0 1x10
      - series: 'chronik_disk_failed{job="chronik", instance="b"}'
        values: 0x12
    alert_rule_test:
      - {alertname: ChronikDiskFailed, eval_time: 2m}
      - alertname: ChronikDiskFailed
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: a}
            exp_annotations:
              summary: "The disk of a has failed or hangs."
              remedy: "Repair the disk and restart the node, or replace the disk."
              runbook: "chronik runbook ChronikDiskFailed"

  - interval: 1m
    input_series:
      - series: 'chronik_replicas_awaiting_space{job="chronik", instance="a"}'
        values: 2x60
      - series: 'chronik_replicas_awaiting_space{job="chronik", instance="b"}'
        values: 1x5 0x55
    alert_rule_test:
      - {alertname: ChronikReplicaDoesNotFit, eval_time: 9m}
      - alertname: ChronikReplicaDoesNotFit
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: "Node a has no space for 2 incoming replicas."
              remedy: "Free space or enlarge its disk, or run chronik cluster reassign --cancel."
              runbook: "chronik runbook ChronikReplicaDoesNotFit"

  - interval: 1m
    input_series:
      - series: 'chronik_replicas_filling{job="chronik", instance="a"}'
        values: 2x60
      - series: 'chronik_replica_filled_bytes_total{job="chronik", instance="a"}'
        values: 0x60
      - series: 'chronik_replicas_filling{job="chronik", instance="b"}'
        values: 1x60
      - series: 'chronik_replica_filled_bytes_total{job="chronik", instance="b"}'
        values: 0+1000x60
    alert_rule_test:
      - {alertname: ChronikReplicaFillingStalled, eval_time: 9m}
      - alertname: ChronikReplicaFillingStalled
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: "Node a copies nothing to 2 filling replicas."
              remedy: "Run chronik cluster health, which says what the copy waits for."
              runbook: "chronik runbook ChronikReplicaFillingStalled"

  - interval: 1m
    input_series:
      - series: 'chronik_cleaner_backlog_seconds{job="chronik", instance="a"}'
        values: 1860+60x60
      - series: 'chronik_cleaner_backlog_seconds{job="chronik", instance="b"}'
        values: 600x60
    alert_rule_test:
      - {alertname: ChronikCompactionBacklog, eval_time: 14m}
      - alertname: ChronikCompactionBacklog
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: "Compaction on node a is over 30 minutes late."
              remedy: "Raise log.background.bytes.per.second, or add nodes; if compaction fails, the log says why."
              runbook: "chronik runbook ChronikCompactionBacklog"

  - interval: 1m
    input_series:
      - series: 'chronik_node_conditions{job="chronik", instance="a", kind="certificate_refused", severity="warning"}'
        values: 1x60
      - series: 'chronik_node_conditions{job="chronik", instance="b", kind="clock", severity="warning"}'
        values: 1x60
    alert_rule_test:
      - {alertname: ChronikCertificateRefused, eval_time: 4m}
      - alertname: ChronikCertificateRefused
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: "Node a cannot use its changed certificate files."
              remedy: "Do not restart it. Run chronik cluster health, and correct the file that it names."
              runbook: "chronik runbook ChronikCertificateRefused"

  - interval: 1m
    input_series:
      - series: 'chronik_limit_used{job="chronik", instance="a", limit="connections"}'
        values: 7x60
      - series: 'chronik_limit_max{job="chronik", instance="a", limit="connections"}'
        values: 8x60
      - series: 'chronik_limit_used{job="chronik", instance="b", limit="connections"}'
        values: 6x60
      - series: 'chronik_limit_max{job="chronik", instance="b", limit="connections"}'
        values: 8x60
    alert_rule_test:
      - {alertname: ChronikNearLimit, eval_time: 9m}
      - alertname: ChronikNearLimit
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a, limit: connections}
            exp_annotations:
              summary: "Node a reports over 75% of the limit connections in use."
              remedy: "Run chronik cluster health; it names the limit and the remedy."
              runbook: "chronik runbook ChronikNearLimit"

  - interval: 1m
    input_series:
      - series: 'chronik_request_errors_total{job="chronik", instance="a", api="produce", error="KAFKA_STORAGE_ERROR", class="failed"}'
        values: 1+5x60
      - series: 'chronik_request_errors_total{job="chronik", instance="b", api="produce", error="MESSAGE_TOO_LARGE", class="refused"}'
        values: 1+5x60
    alert_rule_test:
      - {alertname: ChronikRequestsFail, eval_time: 14m}
      - alertname: ChronikRequestsFail
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a, api: produce, error: KAFKA_STORAGE_ERROR}
            exp_annotations:
              summary: "Node a keeps failing produce requests with KAFKA_STORAGE_ERROR."
              remedy: "Run chronik cluster health."
              runbook: "chronik runbook ChronikRequestsFail"

  - interval: 1m
    input_series:
      - series: 'chronik_topic_refused_batches_total{job="chronik", instance="a", topic="t", error="MESSAGE_TOO_LARGE"}'
        values: 1+5x60
      - series: 'chronik_topic_refused_batches_total{job="chronik", instance="a", topic="u", error="MESSAGE_TOO_LARGE"}'
        values: 1 9x60
    alert_rule_test:
      - {alertname: ChronikProducesRefused, eval_time: 9m}
      - alertname: ChronikProducesRefused
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, topic: t, error: MESSAGE_TOO_LARGE}
            exp_annotations:
              summary: "Batches for topic 't' keep being refused with MESSAGE_TOO_LARGE."
              remedy: "Correct the producer, or the topic's configuration or ACLs; for a storage error, run chronik cluster health."
              runbook: "chronik runbook ChronikProducesRefused"

  - interval: 1m
    input_series:
      - series: 'chronik_consumergroup_rebalances_total{job="chronik", instance="a", consumergroup="g"}'
        values: 0+12x60
      - series: 'chronik_consumergroup_rebalances_total{job="chronik", instance="a", consumergroup="deployed"}'
        values: 0 30x60
    alert_rule_test:
      - {alertname: ChronikGroupRebalancesOften, eval_time: 19m}
      - alertname: ChronikGroupRebalancesOften
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, consumergroup: g}
            exp_annotations:
              summary: "Group g rebalances more than once a minute."
              remedy: "Its coordinator's log says which members leave; check their max.poll.interval.ms and group.instance.id."
              runbook: "chronik runbook ChronikGroupRebalancesOften"

  - interval: 1m
    input_series:
      - series: 'chronik_http_requests_total{job="chronik", instance="a", route="produce", status="5xx"}'
        values: 0+5x60
      - series: 'chronik_http_requests_total{job="chronik", instance="a", route="read", status="4xx"}'
        values: 0+5x60
      - series: 'chronik_http_requests_total{job="chronik", instance="a", route="receive", status="5xx"}'
        values: 0 9x60
    alert_rule_test:
      - {alertname: ChronikHTTPRequestsFail, eval_time: 14m}
      - alertname: ChronikHTTPRequestsFail
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a, route: produce}
            exp_annotations:
              summary: "The HTTP port of node a keeps failing produce requests."
              remedy: "Read the message of a failed response, and run chronik cluster health."
              runbook: "chronik runbook ChronikHTTPRequestsFail"

  - interval: 1m
    input_series:
      - series: 'chronik_http_memory_bytes{job="chronik", instance="a"}'
        values: 95x60
      - series: 'chronik_http_memory_limit_bytes{job="chronik", instance="a"}'
        values: 100x60
      - series: 'chronik_http_memory_bytes{job="chronik", instance="b"}'
        values: 95x5 50x55
      - series: 'chronik_http_memory_limit_bytes{job="chronik", instance="b"}'
        values: 100x60
    alert_rule_test:
      - {alertname: ChronikHTTPMemoryFull, eval_time: 9m}
      - alertname: ChronikHTTPMemoryFull
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: "The HTTP port of node a uses over 90% of its memory."
              remedy: "Spread the clients over more nodes, or raise memory.bytes."
              runbook: "chronik runbook ChronikHTTPMemoryFull"

  - interval: 1m
    input_series:
      - series: 'chronik_node_conditions{job="chronik", instance="a", kind="table_stalled", severity="warning"}'
        values: 2x60
      - series: 'chronik_node_conditions{job="chronik", instance="b", kind="table_stalled", severity="warning"}'
        values: 1x5 stale
      - series: 'chronik_node_conditions{job="chronik", instance="c", kind="table_moved", severity="warning"}'
        values: 1x60
    alert_rule_test:
      - {alertname: ChronikTableStalled, eval_time: 9m}
      - alertname: ChronikTableStalled
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, instance: a}
            exp_annotations:
              summary: "Node a has a stalled Iceberg table."
              remedy: "Run chronik cluster health; it names the table and the cause."
              runbook: "chronik runbook ChronikTableStalled"

  - interval: 1m
    input_series:
      - series: 'chronik_table_overdue_seconds{job="chronik", instance="a", topic="t"}'
        values: 0+60x60
      - series: 'chronik_table_overdue_seconds{job="chronik", instance="a", topic="caught-up"}'
        values: 0+60x20 0x40
    alert_rule_test:
      - {alertname: ChronikTableBehind, eval_time: 29m}
      - alertname: ChronikTableBehind
        eval_time: 32m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, topic: t}
            exp_annotations:
              summary: "The table of t is over 30 minutes behind its target lag."
              remedy: "Run chronik table describe, and see whether its lag falls; retention waits for it."
              runbook: "chronik runbook ChronikTableBehind"

  # Both tables get a new writer. That of t records a gap, and the other has an old one.
  - interval: 1m
    input_series:
      - series: 'chronik_table_recent_gaps{job="chronik", instance="a", topic="t"}'
        values: 0x9 stale
      - series: 'chronik_table_recent_gaps{job="chronik", instance="b", topic="t"}'
        values: _x10 1x80
      - series: 'chronik_table_recent_gaps{job="chronik", instance="a", topic="old"}'
        values: 1x9 stale
      - series: 'chronik_table_recent_gaps{job="chronik", instance="b", topic="old"}'
        values: _x10 1x80
    alert_rule_test:
      - {alertname: ChronikTableGap, eval_time: 9m}
      - alertname: ChronikTableGap
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: chronik, topic: t}
            exp_annotations:
              summary: "The table of t recorded a gap in the last hour."
              remedy: "Run chronik table describe; chronik undo topic may bring deleted records back."
              runbook: "chronik runbook ChronikTableGap"
      - {alertname: ChronikTableGap, eval_time: 75m}
