# A three-member etcd cluster as one service. It needs three nodes, because each member has its own
# copy of the volume. Clients on the same network connect to http://etcd:2379.
services:
  etcd:
    image: ${ETCD_IMAGE:-gcr.io/etcd-development/etcd:v3.5.21}
    hostname: "etcd-{{.Task.Slot}}"
    environment:
      ETCD_NAME: "etcd-{{.Task.Slot}}"
      ETCD_DATA_DIR: /data
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://etcd-{{.Task.Slot}}:2380"
      ETCD_ADVERTISE_CLIENT_URLS: "http://etcd-{{.Task.Slot}}:2379"
      # etcd reads this list only on the first start. To change the number of members later, also
      # run etcdctl member add or etcdctl member remove.
      ETCD_INITIAL_CLUSTER: etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
      ETCD_LOG_LEVEL: ${ETCD_LOG_LEVEL:-info}
    # The check needs a quorum, so an update continues only when the new member has joined.
    healthcheck:
      test: [CMD, etcdctl, endpoint, health]
      interval: 10s
      timeout: 10s
      start_period: 2m
    volumes: [data:/data]
    deploy:
      replicas: 3

volumes:
  data:
