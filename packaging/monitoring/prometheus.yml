# A complete Prometheus configuration for one cluster. Replace the targets with your brokers' addresses.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
alerting:
  alertmanagers:
    - static_configs: [{targets: ["localhost:9093"]}]
scrape_configs:
  - job_name: kbroker # one job for each cluster: kbroker-staging, kbroker-shop
    static_configs: [{targets: ["broker-1:9644", "broker-2:9644", "broker-3:9644"]}]
