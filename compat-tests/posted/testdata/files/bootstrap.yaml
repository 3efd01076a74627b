default_topic_partitions: 4
enable_metrics_reporter: false
log_retention_ms: 3600000
