# A complete Alertmanager configuration. Replace the receiver with your own: a webhook, email, chat or pager.
route:
  receiver: operators
  group_by: [job, alertname]
  group_wait: 30s
receivers:
  - name: operators
    webhook_configs: [{url: "http://alerts.example.com/"}]
