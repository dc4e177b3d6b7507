# Fields that no other valid example in the repository uses; see TestSchemasAgreeWithParsers.
notifications:
  statuses: {forge: github, repository: acme/fleet, token: forge-token, insecure: false,
    api: "https://git.example.com/api/v1", link: "https://status.example.com"}
  channels:
    ops: {type: slack, url_secret: ops-url, insecure: false}
    alive: {type: heartbeat, url_secret: ping-url}
    pager: {type: webhook, url: "https://pager.example.com/jaco", secret: pager-secret, events: [degraded, node-down]}
upgrade:
  version: v1.5.0
  url: https://example.com/jacod-{arch}
  sha256: {amd64: abcdef0123456789abcdef0123456789abcdef0123456789abcdef0123456789}
  insecure: false
backup:
  cluster:
    to: bucket
    schedule: {cron: "15 3 * * *", timezone: UTC, missed_fires: skip}
    keep: {last: 5, weekly: 4, monthly: 6, yearly: 1}
  recovery_keys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILnD073/LaAZGfGollySDp+0KxgKGpTLRmdpbBSpb/Q6]
  targets:
    disk: {path: /srv/backups, local: true}
    bucket:
      s3: {endpoint: s3.example.com, bucket: backups, prefix: jaco/, region: eu, access_key: id, secret_key: "-----BEGIN AGE ENCRYPTED FILE-----", insecure: false}
      password: "-----BEGIN AGE ENCRYPTED FILE-----"
      previous_passwords: ["-----BEGIN AGE ENCRYPTED FILE-----"]
      generation: 1
    server:
      sftp:
        host: nas.example.com
        port: 2222
        user: jaco
        path: /backups
        key: "-----BEGIN AGE ENCRYPTED FILE-----"
        host_key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILnD073/LaAZGfGollySDp+0KxgKGpTLRmdpbBSpb/Q6
oidc: {issuer: "https://id.example.com", client_id: jaco, client_secret: oidc, scopes: [email, roles], groups_claim: roles, dashboard_users: {groups: [ops], emails: ["*@example.com"]},
  personal_accounts: [guest@example.org], dashboard_readers: [{groups: [qa], emails: [qa@example.com], deployments: ["*@staging"], logs: true}]}
ingress:
  webhook_secret: webhook
  acme: {ca: "https://ca.example.com/acme/directory", eab: {key_id: kid-1, mac_key: acme-mac}}
dashboard: {domain: status.example.com, login: oidc}
metrics: {enabled: true, port: 7081}
