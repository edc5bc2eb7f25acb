---
- name: Back up to a bucket every day. Set enabled to true once the bucket and keys are your own
  ballast.lb.backup_schedule:
    name: daily
    enabled: false
    kept_count: 30
    passphrase: replace this with a secret from your vault
    s3:
      endpoint: https://s3.example
      bucket: backups
      prefix: ballast/prod
      access_key_id: EXAMPLEID
      secret_access_key: replace this too
