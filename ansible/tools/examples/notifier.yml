---
- name: Send critical problems to Slack. Set enabled to true once the URL is that of your webhook
  ballast.lb.notifier:
    name: ops
    enabled: false
    min_severity: critical
    webhook:
      format: slack
      url: https://hooks.slack.example/services/T000/B000/XXXX
