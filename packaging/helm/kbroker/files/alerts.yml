# Alert rules for kbroker; docs/running/monitoring.md explains them. A cluster is one job, whose name begins with "kbroker".
groups:
  - name: kbroker-brokers
    rules:
      - alert: KbrokerNotScraped
        expr: absent(up{job=~"kbroker.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus knows no broker, so no other alert can fire.
          action: Check the targets and the job's name.
      - alert: KbrokerDown
        expr: up{job=~"kbroker.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} doesn't answer Prometheus."
          action: Run kbroker status there, and read its log. If it runs, check that --http can be reached.
      - alert: KbrokerFenced
        expr: max by (job) (kbroker_fenced_brokers{job=~"kbroker.*"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} misses {{ $value }} of its brokers."
          action: kbroker cluster status names them. Start them, or unregister those that are gone for good.
      - alert: KbrokerNoController
        expr: max by (job) (kbroker_active_controller{job=~"kbroker.*"}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} that answers is the controller."
          action: More than half of the voters must run and reach one another. kbroker cluster status names the missing.
      - alert: KbrokerCertificateEnds
        expr: kbroker_certificate_end_timestamp_seconds{job=~"kbroker.*"} - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The certificate of {{ $labels.listener }} at {{ $labels.instance }} ends in {{ humanizeDuration $value }}.
          action: Replace its file. The broker reads it without a restart.

  - name: kbroker-partitions
    rules:
      - alert: KbrokerPartitionsOffline
        expr: max by (job) (kbroker_offline_partitions{job=~"kbroker.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} have no leader, and can't be read or written."
          action: kbroker cluster status lists them. Start a broker that has their replicas.
      - alert: KbrokerUnderMinISR
        expr: sum by (job) (kbroker_under_min_isr_partitions{job=~"kbroker.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} refuse producers with acks=all."
          action: kbroker cluster status lists them. Bring their replicas back, or lower min.insync.replicas.
      - alert: KbrokerUnderReplicated
        expr: sum by (job) (kbroker_under_replicated_partitions{job=~"kbroker.*"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} have a replica that isn't in sync."
          action: kbroker cluster status shows whether a broker is missing or full. Don't stop another one meanwhile.
      - alert: KbrokerUncleanElection
        expr: max by (job) (increase(kbroker_unclean_leader_elections_total{job=~"kbroker.*"}[5m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "A replica of {{ $labels.job }} that wasn't in sync became a leader. Records may be lost."
          action: Tell those who write to topics with unclean.leader.election.enable.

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
      # Between --disk-budget-soft (85 %), where a busy broker stays, and the reserve, which begins at 93.75 % or later.
      - alert: KbrokerDiskBudgetNearlyUsed
        expr: kbroker_disk_used_bytes{job=~"kbroker.*"} / (kbroker_disk_budget_bytes{job=~"kbroker.*"} > 0) > 0.9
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
          summary: "{{ $labels.instance }} has no room for records."
          action: Delete topics or records, lower retention, or enlarge the disk. It goes on without a restart.
      - alert: KbrokerDataDirOffline
        expr: kbroker_disk_offline_directories{job=~"kbroker.*"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can't use {{ $value }} of its data directories."
          action: The broker's log names the directory and the error. Mend or replace the disk, and restart the broker.

  - name: kbroker-clients
    rules:
      # Without the instance, so that a group's history goes on when another broker coordinates it.
      - record: consumergroup_topic:kbroker_lag:max
        expr: max by (job, consumergroup, topic) (kafka_consumergroup_lag_sum{job=~"kbroker.*"})
      # Compares the lowest points: lag that rises and falls with each commit or burst doesn't count.
      - alert: KbrokerLagGrows
        expr: >-
          min_over_time(consumergroup_topic:kbroker_lag:max{job=~"kbroker.*", consumergroup!~"console-consumer-.*"}[5m])
          > 1000
          > min_over_time(consumergroup_topic:kbroker_lag:max{job=~"kbroker.*"}[5m] offset 5m)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            Group {{ $labels.consumergroup }} is {{ humanize $value }} records behind in {{ $labels.topic }}, and falls
            further behind.
          action: kbroker group show tells more. Start or add consumers, or delete a group that isn't used.
      - alert: KbrokerTransactionOpen
        expr: kbroker_transaction_oldest_open_seconds{job=~"kbroker.*"} > 5 * 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            A transaction at {{ $labels.instance }} has been open for {{ humanizeDuration $value }}. Consumers with
            read_committed wait for it.
          action: kafka-transactions list names it. Restart its producer, which aborts it.

  - name: kbroker-links
    rules:
      - alert: KbrokerLinkBehind
        expr: >-
          max by (job, link, topic) (kbroker_follow_seconds_behind{job=~"kbroker.*"}) > 5 * 60
          and on (job, link, topic) kbroker_follow_topic_state{job=~"kbroker.*", state=~"following|promoting"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} is {{ humanizeDuration $value }} behind in {{ $labels.topic }}."
          action: kbroker follow status says why. The source may be away, or --rate too low.
      - alert: KbrokerLinkStopped
        expr: max by (job, link, topic) (kbroker_follow_topic_state{job=~"kbroker.*", state="stopped"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} has stopped copying {{ $labels.topic }}."
          action: kbroker follow status says why, and kbroker follow resume tries again.
      - alert: KbrokerLinkLateRecords
        expr: max by (job, link, topic) (kbroker_follow_late_records{job=~"kbroker.*"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "The source of link {{ $labels.link }} has got records in {{ $labels.topic }} after the promotion."
          action: A producer still writes there. Move it; kbroker follow status has the offsets that lack here.
