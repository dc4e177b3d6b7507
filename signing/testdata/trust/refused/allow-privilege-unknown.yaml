# trust.yaml:9: allow: unknown privilege "root": the known privileges are annotation:, auth:, bind:, cap:, clear-secrets, cloud-metadata, command-secrets, devices, domain:, env-secrets, host-gateway, ipc:host, logging:, metrics, network:, network_mode:host, oom_score_adj, pid:host, port:, privileged, restore:, runtime:, security_opt, userns_mode:host, uts:host, volume-driver:, volume:
version: 1
root: {signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
allow:
  - deployment: backup
    privileges: [root]
