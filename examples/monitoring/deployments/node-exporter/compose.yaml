# The CPU, memory, disk and network metrics of every node. See docs/operate/monitoring.md.
services:
  node-exporter:
    image: ${NODE_EXPORTER_IMAGE:-prom/node-exporter:v1.9.1}
    # The node's metrics listener fetches the metrics over loopback, so the port is closed to the LAN.
    command: [--web.listen-address=127.0.0.1:9100, --path.rootfs=/host]
    network_mode: host
    pid: host
    read_only: true
    cap_drop: [ALL]
    volumes: ["/:/host:ro"]
    labels:
      prometheus.io/scrape: "true"
      prometheus.io/port: "9100"
    deploy:
      mode: global
      update_config: {order: stop-first} # only one container on a node can have the port
