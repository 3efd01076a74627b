# For promtool test rules. Each value of a series is a minute.
rule_files: [../../../packaging/monitoring/alerts.yml]
tests:
  - name: only other jobs are scraped
    interval: 1m
    input_series: [{series: 'up{job="node"}', values: 0x10}]
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [{value: 1}]}
      - {expr: 'count(ALERTS{alertstate="firing", alertname="KbrokerNotScraped"})', eval_time: 6m, exp_samples: [{value: 1}]}

  - name: a restart, bursts, lag that stays, and a group that catches up
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x5 0 0 1x40}
      - {series: 'kbroker_fenced_brokers{job="kbroker"}', values: 0x5 1 1 0x40}
      - {series: 'kbroker_under_replicated_partitions{job="kbroker"}', values: 0x5 9x6 0x40}
      - series: kafka_consumergroup_lag_sum{job="kbroker", consumergroup="bursts", topic="t"}
        values: 2000+9000x3 2000+9000x3 2000+9000x3 2000+9000x3 2000+9000x3 2000+9000x3 2000+9000x3 2000+9000x3
      - {series: 'kafka_consumergroup_lag_sum{job="kbroker", consumergroup="late", topic="t"}', values: 900000-9000x40}
      - {series: 'kafka_consumergroup_lag_sum{job="kbroker", consumergroup="idle", topic="t"}', values: 5000x40}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 40m, exp_samples: []}

  - name: lag grows while the group moves to another coordinator
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x30}
      - series: kafka_consumergroup_lag_sum{job="kbroker", instance="a", consumergroup="g", topic="t"}
        values: 2000+100x12 stale
      - series: kafka_consumergroup_lag_sum{job="kbroker", instance="b", consumergroup="g", topic="t"}
        values: _x13 3300+100x17
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing", alertname="KbrokerLagGrows"})', eval_time: 25m, exp_samples: [{value: 1}]}

  - name: a disk fails, and a replica that was behind is elected
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x20}
      - {series: 'kbroker_disk_offline_directories{job="kbroker"}', values: 0x5 1x15}
      - {series: 'kbroker_unclean_leader_elections_total{job="kbroker"}', values: 0x5 1x15}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 5m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="KbrokerDataDirOffline"}', value: 1}
          - {labels: '{alertname="KbrokerUncleanElection"}', value: 1}

  - name: a replica that was behind is elected before the first scrape of a new process
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x20}
      - {series: 'process_start_time_seconds{job="kbroker", instance="elects"}', values: _x10 590x10}
      - {series: 'kbroker_unclean_leader_elections_total{job="kbroker", instance="elects"}', values: _x10 1x10}
      - {series: 'process_start_time_seconds{job="kbroker", instance="healthy"}', values: 0x20}
      - {series: 'kbroker_unclean_leader_elections_total{job="kbroker", instance="healthy"}', values: 0x20}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 2m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing", alertname="KbrokerUncleanElection"})', eval_time: 11m, exp_samples: [{value: 1}]}
      - {expr: 'count(ALERTS)', eval_time: 16m, exp_samples: []}

  - name: one broker repairs a replica, and another one can't
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x20}
      - {series: 'kbroker_log_damaged_replicas{job="kbroker", instance="repairs"}', values: 0x5 1x2 0x12}
      - {series: 'kbroker_log_damaged_replicas{job="kbroker", instance="cannot"}', values: 0x5 1x15}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="KbrokerReplicaDamaged", instance="cannot"}', value: 1}

  - name: consumers that have lag and commit nothing
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x40}
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="rare-input", topic="t", partition="0"}
        values: 50x9 100x9 150x9 200x10
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="rare-input", topic="t", partition="0"}
        values: 7x40
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="constant-lag", topic="t", partition="0"}
        values: 5000000x40
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="constant-lag", topic="t", partition="0"}
        values: 7x40
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="never-committed", topic="t", partition="0"}
        values: 9x40
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="never-committed", topic="t", partition="0"}
        values: -1x40
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="one-partition", topic="t", partition="0"}
        values: 20+5x40
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="one-partition", topic="t", partition="0"}
        values: 7x40
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="one-partition", topic="t", partition="1"}
        values: 3x40
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="one-partition", topic="t", partition="1"}
        values: 7+5x40
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="moved", topic="t", partition="0", instance="a"}
        values: 9x7 stale
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="moved", topic="t", partition="0", instance="a"}
        values: 7x7 stale
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="moved", topic="t", partition="0", instance="b"}
        values: _x8 9x32
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="moved", topic="t", partition="0", instance="b"}
        values: _x8 7x32
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - expr: count by (consumergroup) (ALERTS{alertstate="firing", alertname="KbrokerConsumerStalled"})
        eval_time: 16m
        exp_samples:
          - {labels: '{consumergroup="rare-input"}', value: 1}
          - {labels: '{consumergroup="constant-lag"}', value: 1}
          - {labels: '{consumergroup="never-committed"}', value: 1}
          - {labels: '{consumergroup="one-partition"}', value: 1}
          - {labels: '{consumergroup="moved"}', value: 1}

  - name: consumers that are idle, slow or far behind, but commit
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x40}
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="idle", topic="t", partition="0"}
        values: 0x40
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="idle", topic="t", partition="0"}
        values: 7x40
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="transaction-marker", topic="t", partition="0"}
        values: 1x40
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="transaction-marker", topic="t", partition="0"}
        values: 7x40
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="far-behind", topic="t", partition="0"}
        values: 5000000x40
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="far-behind", topic="t", partition="0"}
        values: 7+1000x40
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="commits-every-ten-minutes", topic="t", partition="0"}
        values: 9x40
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="commits-every-ten-minutes", topic="t", partition="0"}
        values: 0x9 9x9 18x9 27x10
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="rare-input", topic="t", partition="0"}
        values: 0x8 50 0x8 50 0x8 50 0x10
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="rare-input", topic="t", partition="0"}
        values: 0x9 50x9 100x9 150x10
      - series: kafka_consumergroup_lag{job="kbroker", consumergroup="console-consumer-1", topic="t", partition="0"}
        values: 9x40
      - series: kafka_consumergroup_current_offset{job="kbroker", consumergroup="console-consumer-1", topic="t", partition="0"}
        values: 7x40
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 40m, exp_samples: []}

  - name: a disk hangs, and one rack has most of the voters
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x20}
      - {series: 'kbroker_disk_stalled_seconds{job="kbroker"}', values: 0x5 20+60x15}
      - {series: 'kbroker_raft_majority_rack{job="kbroker", rack="a", avoidable="true"}', values: 1x20}
      - {series: 'kbroker_raft_majority_rack{job="kbroker-repaired", rack="a", avoidable="true"}', values: 1x3 stale}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="KbrokerDiskStalled"}', value: 1}
          - {labels: '{alertname="KbrokerRackHoldsMajority"}', value: 1}

  - name: syncs queue in bursts on one broker, and all the time on another
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x10}
      - {series: 'kbroker_disk_sync_backlog_seconds{job="kbroker", instance="bursts"}', values: 0 4 29 0 12x6}
      - {series: 'kbroker_disk_sync_backlog_seconds{job="kbroker", instance="slow"}', values: 0 0 30+60x8}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="KbrokerDiskTooSlow", instance="slow"}', value: 1}]

  - name: a nightly backup is missed
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x20}
      - {series: 'kbroker_backup_last_success_timestamp_seconds{job="kbroker"}', values: -93300x20} # 26 h less 5 min
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 4m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing", alertname="KbrokerBackupTooOld"})', eval_time: 12m, exp_samples: [{value: 1}]}

  - name: the object store fails, a copy lag stays or grows, and an object is missing
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x40}
      - {series: 'kbroker_tier_store_failing{job="kbroker", instance="a"}', values: 0x5 1x35}
      - {series: 'kbroker_tier_copy_lag_bytes{job="kbroker", topic="grows"}', values: 0x5 1000+1000x35}
      - {series: 'kbroker_tier_copy_lag_bytes{job="kbroker", topic="stuck"}', values: 0x5 1000x35}
      - {series: 'kbroker_tier_unreadable_segments{job="kbroker", instance="a", topic="t"}', values: 0x20 1x20}
      - {series: 'kbroker_tier_unreadable_segments{job="kbroker", instance="b", topic="t"}', values: 0x20 2x20}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="KbrokerTierFailing"}', value: 1}
          - {labels: '{alertname="KbrokerTierCopyLag"}', value: 2}
          - {labels: '{alertname="KbrokerTierObjectUnreadable"}', value: 1}

  - name: a short outage of the object store, a backlog that shrinks and a busy topic fire nothing
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x40}
      - {series: 'kbroker_tier_store_failing{job="kbroker", instance="a"}', values: 0x5 1x8 0x25}
      - {series: 'kbroker_tier_copy_lag_bytes{job="kbroker", topic="backlog"}', values: 90000-1000x40}
      - series: kbroker_tier_copy_lag_bytes{job="kbroker", topic="busy"}
        values: 9x2 0 9x2 0 9x2 0 9x2 0 9x2 0 9x2 0 9x2 0 9x2 0 9x2 0 9x2 0 9
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 40m, exp_samples: []}

  - name: one broker is cut off, and later the others lose their majority
    interval: 1m
    input_series:
      - {series: 'up{job="kbroker"}', values: 1x20}
      - {series: 'kbroker_offline_partitions{job="kbroker", instance="a"}', values: 51x20}
      - {series: 'kbroker_active_controller{job="kbroker", instance="a"}', values: 0x20}
      - {series: 'kbroker_offline_partitions{job="kbroker", instance="b"}', values: 0x10 51x10}
      - {series: 'kbroker_active_controller{job="kbroker", instance="b"}', values: 1x10 0x10}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 9m, exp_samples: []}
      - expr: 'count(ALERTS{alertstate="firing", alertname="KbrokerPartitionsOffline"})'
        eval_time: 15m
        exp_samples: [{value: 1}]
