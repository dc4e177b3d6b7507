# Every field of trust.yaml; see TestSchemasAgreeWithParsers.
version: 3
root: {threshold: 1, signers: [alice]}
environments: [staging, prod]
clusters:
  test:
    id: fedcba9876543210
    environments: [staging]
    ca: ["sha256:abcdef0123456789abcdef0123456789abcdef0123456789abcdef0123456789"]
reserved:
  prod: {domains: [shop.example.com, "*.shop.example.com"], ports: [5432, 8000-8099]}
signers:
  hub:
    class: forge
    commits: propose
    keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIH2+y8y5f5h4spoSBE8erAi5xNSH+Ut+EWHsETMn6HrE hub"]
  alice:
    keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILnD073/LaAZGfGollySDp+0KxgKGpTLRmdpbBSpb/Q6 alice"]
    valid_until: 2027-12-31
  ci:
    class: bot
    keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMnwgSZHwzDGtr85WrVJMx/UmOGp1qcTln8JdKHdeT5k ci"]
    images: [shop@staging]
rules:
  - {paths: ["deployments/media-*/**"], approvals: 1, image_tags_by: [hub]}
  - {paths: ["deployments/shop/**"], environments: [prod], signers: [alice], verified_in: {environment: staging, for: 30m}}
revoked:
  - {key: ABCDEF0123456789ABCDEF0123456789ABCDEF01, since: 2026-10-01T00:00:00Z, compromised: true, reason: laptop lost}
allow:
  - {deployment: shop, environments: [prod], privileges: ["domain:shop.example.com"]}
unsigned_commits: wait
emergency_approvals: 1
rollback_approvals: 1
downgrade_approvals: 1
history: every-commit
combine_approvals: true
cloud_metadata: restricted
merges_approve: false
require_target: false
images: any
service_names: environment
freshness: {max_age: 72h}
cluster_keys: {ca: 1, secret: 1}
cluster_sections:
  upgrade: {signers: [alice], approvals: 1}
  backup: {signers: [alice], approvals: 1}
