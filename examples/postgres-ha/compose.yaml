# PostgreSQL on three nodes. Patroni elects the primary, and each commit waits for one standby.
# See docs/data/postgres-ha.md.
x-common: &common
  image: ${IMAGE}
  user: postgres
  stop_grace_period: 1m

x-scripts: &scripts ./bin:/usr/local/bin:ro

x-primary: &primary
  PRIMARY: postgres://app@db-1,db-2,db-3/app?target_session_attrs=read-write&connect_timeout=3&tcp_user_timeout=10000

services:
  etcd:
    <<: *common
    command: [sh, /usr/local/bin/start-etcd]
    hostname: "etcd-{{.Task.Slot}}"
    secrets: [etcd_password]
    environment:
      ETCD_NAME: "etcd-{{.Task.Slot}}"
      ETCD_LOG_LEVEL: info
    networks: [etcd]
    # The check needs a quorum, so an update continues only when the new member has joined.
    healthcheck:
      test: ETCDCTL_USER=root:$$(cat /run/secrets/etcd_password) etcdctl --dial-timeout 20s --command-timeout 20s endpoint health
      interval: 10s
      timeout: 45s # a login is slow on a busy node
      start_period: 15m # the other nodes may still be pulling the image
    volumes: [*scripts, "etcd:/var/lib/postgresql"]
    deploy: {replicas: 3}

  db:
    <<: *common
    command: [sh, /usr/local/bin/start-patroni]
    hostname: "db-{{.Task.Slot}}"
    secrets: [etcd_password, api_password, superuser_password, replication_password, app_password]
    environment:
      PATRONI_NAME: "db-{{.Task.Slot}}"
      PATRONI_LOG_LEVEL: INFO
    networks: [default, etcd]
    shm_size: 256m
    # The check passes on the primary, and on a standby that replicates. Patroni's /readiness also passes on one that does not.
    healthcheck:
      test: psql -h /tmp -Atc "select not pg_is_in_recovery() or exists (select from pg_stat_wal_receiver where status = 'streaming')" | grep -qx t
      interval: 10s
      timeout: 10s
      start_period: 30m # the time to copy the database to a new member
    volumes: [*scripts, "./patroni.yml:/etc/patroni.yml:ro", "data:/var/lib/postgresql"]
    deploy: {replicas: 3}

  # JACO cannot back up a volume of which each replica has a copy. This separate server stands in for the cluster: its
  # backup is a dump of the primary, which JACO verifies.
  backup:
    <<: *common
    command: [sh, /usr/local/bin/start-backup]
    secrets: [app_password]
    environment: {<<: *primary, PGHOST: /tmp, PGUSER: app}
    stop_signal: SIGINT
    healthcheck: {test: [CMD, psql, -c, ""], interval: 10s, timeout: 10s, start_period: 5m}
    volumes: [*scripts, "backup:/var/lib/postgresql"]

  # The service for one-off commands.
  admin:
    <<: *common
    secrets: [app_password]
    environment: *primary
    volumes: [*scripts]
    deploy: {replicas: 0}

networks:
  etcd: {internal: true}

volumes:
  # The dump below has the data, so the members' files need no backup.
  etcd: {x-jaco-backup: none}
  data: {x-jaco-backup: none}
  backup:
    x-jaco-backup:
      schedule: "15 3 * * *"
      dump: {command: [sh, /usr/local/bin/dump]}
      verify:
        restore: [pg_restore, --clean, --if-exists, --no-owner, --no-acl, -d, app]
        check: [psql, -At, -c, "select count(*) > 0 from pg_stat_user_tables"]
    # Backups continue on another node while this volume's node is down.
    x-jaco-failover: {max_age: 720h}

secrets:
  etcd_password: {file: etcd_password.sops.txt}
  api_password: {file: api_password.sops.txt}
  superuser_password: {file: superuser_password.sops.txt}
  replication_password: {file: replication_password.sops.txt}
  app_password: {file: app_password.sops.txt}
