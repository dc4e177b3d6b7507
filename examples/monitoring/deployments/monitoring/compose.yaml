# Prometheus and Grafana. See docs/operate/monitoring.md.
services:
  # Prometheus has no login, so it has no published port and no route.
  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=30d
      - --storage.tsdb.retention.size=10GB
    volumes:
      - ./prometheus:/etc/prometheus:ro
      - prometheus:/prometheus
    labels:
      prometheus.io/scrape: "true"
      prometheus.io/port: "9090"

  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.1.1}
    # The first start generates the password of the user admin, and stores it in the volume.
    entrypoint:
      - /bin/sh
      - -ec
      - |
        file=/var/lib/grafana/admin-password
        [ -s $$file ] || (umask 077; head -c 18 /dev/urandom | base64 >$$file)
        [ -s $$file ]
        GF_SECURITY_ADMIN_PASSWORD=$$(cat $$file) exec /run.sh
    environment:
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/jaco.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/etc/grafana/dashboards:ro
      - grafana:/var/lib/grafana

volumes:
  prometheus:
  grafana:
