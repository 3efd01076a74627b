# Alert rules for kbroker; docs/running/monitoring.md explains them. A cluster is one job, whose name starts with "kbroker".
groups:
  - name: kbroker-brokers
    rules:
      - alert: KbrokerNotScraped
        expr: absent(up{job=~"kbroker.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus has no kbroker targets, so no other alert can fire.
          action: Check the scrape targets, and that the job name starts with kbroker.
      - alert: KbrokerDown
        expr: up{job=~"kbroker.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not respond to Prometheus."
          action: Run kbroker status on that node and check its log. If it is running, check that --http is reachable.
      - alert: KbrokerFenced
        expr: max by (job) (kbroker_fenced_brokers{job=~"kbroker.*"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has fenced {{ $value }} of its brokers."
          action: Run kbroker cluster status to list them. Restart them, or run kbroker cluster decommission if they are permanently lost.
      - alert: KbrokerNoController
        expr: max by (job) (kbroker_active_controller{job=~"kbroker.*"}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No reachable node of {{ $labels.job }} is the active controller."
          action: A majority of the voters must be running and connected. kbroker cluster status lists the missing ones.
      - alert: KbrokerRackHoldsMajority
        expr: max by (job, rack) (kbroker_raft_majority_rack{job=~"kbroker.*"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Losing rack {{ $labels.rack }} would leave the metadata quorum of {{ $labels.job }} without a majority."
          action: Run nodes in three racks. kbroker cluster status shows the voters.
      - alert: KbrokerBackupTooOld
        expr: time() - max by (job) (kbroker_backup_last_success_timestamp_seconds{job=~"kbroker.*"}) > 26 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The latest backup of {{ $labels.job }} is {{ humanizeDuration $value }} old."
          action: Check the log of the job that runs kbroker backup.
      - alert: KbrokerCertificateEnds
        expr: kbroker_certificate_end_timestamp_seconds{job=~"kbroker.*"} - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The certificate of {{ $labels.listener }} at {{ $labels.instance }} expires in {{ humanizeDuration $value }}.
          action: Replace the certificate file. The broker reloads it without a restart.

  - name: kbroker-partitions
    rules:
      # Prefers the controller's count, because a broker that is cut off from the others counts all partitions as offline.
      - alert: KbrokerPartitionsOffline
        expr: >-
          (
            max by (job) (
              kbroker_offline_partitions{job=~"kbroker.*"}
              and on (job, instance) kbroker_active_controller{job=~"kbroker.*"} == 1
            )
            or max by (job) (kbroker_offline_partitions{job=~"kbroker.*"})
          ) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} have no leader and cannot be read or written."
          action: Run kbroker cluster status to list them, and start a broker that has their replicas.
      - alert: KbrokerUnderMinISR
        expr: sum by (job) (kbroker_under_min_isr_partitions{job=~"kbroker.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} reject producers with acks=all."
          action: Run kbroker cluster status to list them. Restart the brokers that have their replicas, or lower min.insync.replicas.
      - alert: KbrokerUnderReplicated
        expr: sum by (job) (kbroker_under_replicated_partitions{job=~"kbroker.*"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} are under-replicated."
          action: kbroker cluster status shows whether a broker is down or has a full disk. Do not stop another broker until it recovers.
      - alert: KbrokerUncleanElection
        # After an election right at a start, the counter's first sample is already 1, so it shows no increase.
        expr: |
          max by (job) (
            increase(kbroker_unclean_leader_elections_total{job=~"kbroker.*"}[5m]) > 0
            or (kbroker_unclean_leader_elections_total{job=~"kbroker.*"} > 0
              and on (job, instance) time() - process_start_time_seconds < 300))
        labels: {severity: critical}
        annotations:
          summary: "An out-of-sync replica of {{ $labels.job }} became a leader. Records may have been lost."
          action: Notify the owners of topics with unclean.leader.election.enable.

  - name: kbroker-disks
    rules:
      - alert: KbrokerDiskNearlyFull
        expr: >-
          kbroker_data_dir_free_bytes{job=~"kbroker.*"} / (kbroker_data_dir_size_bytes{job=~"kbroker.*"} > 0) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.dir }} at {{ $labels.instance }} has {{ humanizePercentage $value }} free."
          action: Enlarge the disk, lower the retention of topics, or move partitions to other brokers.
      # Producers are rejected from 93.75% at the earliest. With --disk-budget-soft, a healthy broker's usage levels off at that limit.
      - alert: KbrokerDiskBudgetNearlyUsed
        expr: >-
          kbroker_disk_used_bytes{job=~"kbroker.*"} / (kbroker_disk_budget_bytes{job=~"kbroker.*"} > 0) > 0.8
          unless (kbroker_disk_used_bytes{job=~"kbroker.*"} - kbroker_disk_budget_soft_bytes{job=~"kbroker.*"})
          / kbroker_disk_budget_bytes{job=~"kbroker.*"} <= 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has used {{ humanizePercentage $value }} of --disk-budget."
          action: Raise the budget, lower the retention of topics, or move partitions to other brokers.
      - alert: KbrokerDiskFull
        expr: kbroker_disk_full{job=~"kbroker.*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is rejecting records because its disk is full."
          action: Delete topics or records, lower retention, or enlarge the disk. The broker recovers without a restart.
      - alert: KbrokerDiskStalled
        expr: kbroker_disk_stalled_seconds{job=~"kbroker.*"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A disk of {{ $labels.instance }} has not responded for {{ humanizeDuration $value }}."
          action: Check the disk and the kernel log. The broker recovers without a restart when the disk responds.
      - alert: KbrokerDiskTooSlow
        expr: kbroker_disk_sync_backlog_seconds{job=~"kbroker.*"} >= 30
        labels: {severity: warning}
        annotations:
          summary: "Syncs at {{ $labels.instance }} have waited over a second for their turn for {{ humanizeDuration $value }}."
          action: Use a disk with more IOPS, write to fewer partitions, or raise the producers' linger.ms.
      - alert: KbrokerReplicaDamaged
        expr: kbroker_log_damaged_replicas{job=~"kbroker.*"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not been able to repair {{ $value }} replicas with missing or corrupt records."
          action: Start any broker that is down, and run kbroker cluster scrub. It names the offsets, and what to do next.
      - alert: KbrokerDataDirOffline
        expr: kbroker_disk_offline_directories{job=~"kbroker.*"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use {{ $value }} of its data directories."
          action: The broker's log names the directory and the error. Repair or replace the disk, and restart the broker.

  - name: kbroker-clients
    rules:
      # Drops the instance label, so that a group's history continues when its coordinator changes.
      - record: consumergroup_topic:kbroker_lag:max
        expr: max by (job, consumergroup, topic) (kafka_consumergroup_lag_sum{job=~"kbroker.*"})
      # Compares minimums, so that lag that rises and falls with each commit or burst doesn't count.
      - alert: KbrokerLagGrows
        expr: >-
          min_over_time(consumergroup_topic:kbroker_lag:max{job=~"kbroker.*", consumergroup!~"console-consumer-.*"}[5m])
          > 1000
          > min_over_time(consumergroup_topic:kbroker_lag:max{job=~"kbroker.*"}[5m] offset 5m)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            Group {{ $labels.consumergroup }} is {{ humanize $value }} records behind in {{ $labels.topic }}, and its lag
            is growing.
          action: Check kbroker group describe. Start or add consumers, or delete the group if it is unused.
      # Evaluated per partition, to detect one stuck partition while others advance. A lag of 1 does not count: it is the
      # marker at the end of a transaction, which many consumers never commit.
      - alert: KbrokerConsumerStalled
        expr: >-
          sum by (job, consumergroup, topic) (
            min by (job, consumergroup, topic, partition) (
              min_over_time(kafka_consumergroup_lag{job=~"kbroker.*", consumergroup!~"console-consumer-.*"}[5m])
            ) > 1
            and
            max by (job, consumergroup, topic, partition) (kafka_consumergroup_current_offset{job=~"kbroker.*"})
            == max by (job, consumergroup, topic, partition) (kafka_consumergroup_current_offset{job=~"kbroker.*"} offset 5m)
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Group {{ $labels.consumergroup }} is {{ humanize $value }} records behind in {{ $labels.topic }}, and is not
            committing offsets.
          action: Check kbroker group describe. Start or restart its consumers, or delete the group if it is unused.
      - alert: KbrokerTransactionOpen
        expr: kbroker_transaction_oldest_open_seconds{job=~"kbroker.*"} > 5 * 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            A transaction at {{ $labels.instance }} has been open for {{ humanizeDuration $value }}. Consumers with
            read_committed are blocked until it ends.
          action: Find the transaction with kafka-transactions list. Restart its producer to abort it.

  - name: kbroker-tiered-storage
    rules:
      - alert: KbrokerTierFailing
        expr: kbroker_tier_store_failing{job=~"kbroker.*"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write to, read from or delete from its object store."
          action: kbroker status shows the error. Records stay on disk until they are copied.
      # Compares minimums, so that a shrinking backlog doesn't count.
      - alert: KbrokerTierCopyLag
        expr: >-
          min_over_time(kbroker_tier_copy_lag_bytes{job=~"kbroker.*"}[5m])
          > 0
          >= min_over_time(kbroker_tier_copy_lag_bytes{job=~"kbroker.*"}[5m] offset 5m)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} has {{ humanize1024 $value }}B of {{ $labels.topic }} to copy to tiered storage, and is
            not catching up.
          action: >-
            Check kbroker status, and remote.log.manager.copy.max.bytes.per.second. The disk fills until the records are
            copied.
      - alert: KbrokerTierObjectUnreadable
        expr: max by (job, topic) (kbroker_tier_unreadable_segments{job=~"kbroker.*"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Remote segments of {{ $labels.topic }} are missing or corrupt. Consumers cannot read past them."
          action: >-
            The brokers' logs name the objects. Restore them, or delete their records with kafka-delete-records. Remove
            lifecycle rules from the bucket.

  - name: kbroker-links
    rules:
      - alert: KbrokerLinkBehind
        expr: >-
          max by (job, link, topic) (kbroker_follow_seconds_behind{job=~"kbroker.*"}) > 5 * 60
          and on (job, link, topic) kbroker_follow_topic_state{job=~"kbroker.*", state=~"following|promoting"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster link {{ $labels.link }} is {{ humanizeDuration $value }} behind in {{ $labels.topic }}."
          action: kbroker follow status shows the cause. The source may be down, or --rate too low.
      - alert: KbrokerLinkStopped
        expr: max by (job, link, topic) (kbroker_follow_topic_state{job=~"kbroker.*", state="stopped"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Cluster link {{ $labels.link }} has stopped mirroring {{ $labels.topic }}."
          action: kbroker follow status shows the cause, and kbroker follow resume retries.
      - alert: KbrokerLinkLateRecords
        expr: max by (job, link, topic) (kbroker_follow_late_records{job=~"kbroker.*"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "The source of cluster link {{ $labels.link }} has received records in {{ $labels.topic }} after the promotion."
          action: Move the remaining producers to this cluster, then run kbroker follow recover to copy the missing records.
