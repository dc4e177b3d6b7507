# bin/patroni-env adds the passwords and the addresses.
scope: pg
restapi: {listen: "0.0.0.0:8008"}
bootstrap:
  # Patroni reads this section only once. To change it later, run patronictl edit-config --set KEY=VALUE.
  dcs:
    ttl: 20 # seconds until a lost primary is replaced
    loop_wait: 2
    retry_timeout: 9
    failsafe_mode: true
    synchronous_mode: true
    synchronous_mode_strict: true # without a standby, writes wait
    postgresql:
      use_pg_rewind: true
      parameters: {max_slot_wal_keep_size: 10GB} # limits the WAL that is kept for a member that is down
  initdb: [data-checksums, {encoding: UTF8}]
  post_init: sh /usr/local/bin/create-app
postgresql:
  listen: "0.0.0.0:5432"
  data_dir: /var/lib/postgresql/data
  pgpass: /tmp/pgpass
  parameters: {unix_socket_directories: /tmp, jit: "off"}
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  pg_hba:
    - local all all trust
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256
